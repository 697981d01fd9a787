//! Statistics of a trace: population over time, session times, downtimes, availability.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::schedule::NodeAction;
use super::{ChurnEvent, ChurnTrace};
use crate::statistics::{median, percentile};

/// Bound of the number of intervals where no length is set.
const MAX_INTERVALS: u128 = 24;

/// Statistics of a trace. Times are in seconds.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ChurnStatistics {
    /// Number of nodes.
    pub nodes: u32,
    /// End of the period that is counted: the last event, or a later time that was requested.
    pub until_seconds: f64,
    /// Number of starts.
    pub joins: u64,
    /// Number of stops.
    pub leaves: u64,
    /// Number of graceful stops.
    pub graceful: u64,
    /// Number of live nodes.
    pub population: PopulationStats,
    /// Length of the sessions that end within the period, in seconds.
    pub sessions: Option<Distribution>,
    /// Number of sessions that last beyond the period.
    pub open_sessions: u64,
    /// Time between two sessions of a node, in seconds.
    pub downtimes: Option<Distribution>,
    /// By node: share of the time since its first start in which it is live, 0 to 1.
    pub availability: Option<Distribution>,
    /// The same figures for parts of the period.
    pub intervals: Vec<IntervalStats>,
}

/// Number of live nodes.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct PopulationStats {
    /// Fewest live nodes at a time.
    pub min: u32,
    /// Mean over time.
    pub mean: f64,
    /// Most live nodes at a time.
    pub max: u32,
    /// Live nodes at the end of the period.
    pub end: u32,
}

/// Distribution of a figure, see [`crate::statistics`].
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Distribution {
    /// Number of values.
    pub count: u64,
    /// Least value.
    pub min: f64,
    /// Arithmetic mean.
    pub mean: f64,
    /// Median.
    pub p50: f64,
    /// 90th percentile.
    pub p90: f64,
    /// 99th percentile.
    pub p99: f64,
    /// Greatest value.
    pub max: f64,
}

impl Distribution {
    /// Computes the distribution of some values; `None`: there are none.
    pub fn of(mut figures: Vec<f64>) -> Option<Distribution> {
        figures.sort_by(f64::total_cmp);
        let (&min, &max) = (figures.first()?, figures.last()?);
        let count = figures.len();
        let mean = figures.iter().sum::<f64>() / count as f64;
        Some(Distribution {
            count: count as u64,
            min,
            mean,
            p50: median(&figures)?,
            p90: percentile(&figures, 0.9)?,
            p99: percentile(&figures, 0.99)?,
            max,
        })
    }
}

/// A part of the period without its end; the last part includes the end.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct IntervalStats {
    /// Beginning of the part.
    pub from_seconds: f64,
    /// End of the part.
    pub to_seconds: f64,
    /// Number of starts.
    pub joins: u64,
    /// Number of stops.
    pub leaves: u64,
    /// Mean number of live nodes.
    pub mean_population: f64,
    /// Live nodes at the end of the part.
    pub population: u32,
}

/// Returns the population as steps: from each time on, N nodes are live. The first time is 0.
pub fn population_steps(events: &[ChurnEvent]) -> Vec<(Duration, u32)> {
    let mut steps = vec![(Duration::ZERO, 0)];
    let mut up = 0;
    for event in events {
        up = if event.action.is_join() { up + 1 } else { up - 1 };
        match steps.last_mut() {
            Some(last) if last.0 == event.at => last.1 = up,
            _ => steps.push((event.at, up)),
        }
    }
    steps
}

/// Returns a round length that divides a period into at most 24 parts.
pub fn round_interval(whole: Duration) -> Duration {
    const LENGTHS: [u64; 7] = [1, 2, 5, 10, 15, 30, 60];
    let fits = |length: Duration| whole.as_micros().div_ceil(length.as_micros()) <= MAX_INTERVALS;
    let short = [50, 100, 200, 500].map(Duration::from_millis);
    let scales = [1u64, 60, 3600, 86400, 86400 * 60, 86400 * 3600];
    let long = scales.iter().flat_map(|scale| LENGTHS.iter().map(move |n| Duration::from_secs(scale * n)));
    short.into_iter().chain(long).find(|&length| fits(length)).unwrap_or(whole)
}

impl ChurnStatistics {
    /// Computes the statistics up to `until` (`None`: the last event), in intervals of this length (`None`: a
    /// round length).
    pub fn of(trace: &ChurnTrace, until: Option<Duration>, interval: Option<Duration>) -> ChurnStatistics {
        let schedule = trace.schedule();
        let until = until.unwrap_or_else(|| schedule.end());
        let events: Vec<ChurnEvent> =
            schedule.events().iter().copied().filter(|event| event.at <= until).collect();
        let steps = population_steps(&events);
        let count = |wanted: fn(NodeAction) -> bool| {
            events.iter().filter(|event| wanted(event.action)).count() as u64
        };
        let whole = mean(&steps, Duration::ZERO, until);
        let nodes = NodeFigures::of(trace, until);
        ChurnStatistics {
            nodes: trace.nodes(),
            until_seconds: until.as_secs_f64(),
            joins: count(NodeAction::is_join),
            leaves: count(|action| !action.is_join()),
            graceful: count(|action| action == NodeAction::Leave),
            population: PopulationStats {
                min: steps.iter().map(|step| step.1).min().unwrap_or(0),
                mean: whole,
                max: steps.iter().map(|step| step.1).max().unwrap_or(0),
                end: steps.last().map_or(0, |step| step.1),
            },
            sessions: Distribution::of(nodes.sessions),
            open_sessions: nodes.open,
            downtimes: Distribution::of(nodes.downtimes),
            availability: Distribution::of(nodes.availability),
            intervals: intervals(&events, &steps, until, interval.unwrap_or_else(|| round_interval(until))),
        }
    }
}

struct NodeFigures {
    sessions: Vec<f64>,
    open: u64,
    downtimes: Vec<f64>,
    availability: Vec<f64>,
}

impl NodeFigures {
    fn of(trace: &ChurnTrace, until: Duration) -> NodeFigures {
        let mut nodes = NodeFigures { sessions: vec![], open: 0, downtimes: vec![], availability: vec![] };
        for sessions in trace.lines() {
            let mut there = Duration::ZERO;
            let mut gone: Option<Duration> = None;
            for session in sessions.iter().filter(|session| session.start <= until) {
                nodes.downtimes.extend(gone.map(|at| (session.start - at).as_secs_f64()));
                match session.end.filter(|(at, _)| *at <= until) {
                    Some((at, _)) => {
                        nodes.sessions.push((at - session.start).as_secs_f64());
                        there += at - session.start;
                        gone = Some(at);
                    }
                    None => {
                        nodes.open += 1;
                        there += until - session.start;
                    }
                }
            }
            let known = sessions.first().map_or(until, |first| until.saturating_sub(first.start));
            if !known.is_zero() {
                nodes.availability.push(there.as_secs_f64() / known.as_secs_f64());
            }
        }
        nodes
    }
}

/// Returns the mean population of a period. For an empty period it is the population at that instant.
fn mean(steps: &[(Duration, u32)], from: Duration, to: Duration) -> f64 {
    let before = steps.partition_point(|step| step.0 <= from).max(1) - 1;
    if to <= from {
        return f64::from(steps[before].1);
    }
    let mut sum = 0.0;
    for (index, &(at, up)) in steps.iter().enumerate().skip(before) {
        if at >= to {
            break;
        }
        let end = steps.get(index + 1).map_or(to, |next| next.0.min(to));
        sum += f64::from(up) * (end - at.max(from)).as_secs_f64();
    }
    sum / (to - from).as_secs_f64()
}

fn intervals(
    events: &[ChurnEvent],
    steps: &[(Duration, u32)],
    until: Duration,
    length: Duration,
) -> Vec<IntervalStats> {
    let mut intervals = Vec::new();
    if length.is_zero() {
        return intervals;
    }
    let mut rest = events;
    let mut from = Duration::ZERO;
    let mut up = 0;
    while from < until || (from.is_zero() && intervals.is_empty()) {
        let to = (from + length).min(until);
        let last = to == until;
        let inside = rest.partition_point(|event| event.at < to || last);
        let (now, later) = rest.split_at(inside);
        let joins = now.iter().filter(|event| event.action.is_join()).count();
        let leaves = now.len() - joins;
        up = up + joins - leaves;
        intervals.push(IntervalStats {
            from_seconds: from.as_secs_f64(),
            to_seconds: to.as_secs_f64(),
            joins: joins as u64,
            leaves: leaves as u64,
            mean_population: mean(steps, from, to),
            population: up as u32,
        });
        rest = later;
        from += length;
    }
    intervals
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;

    #[test]
    fn figures_of_a_small_trace() {
        let trace = ChurnTrace::parse("0 10 15 20\n5\n").unwrap();
        let stats = ChurnStatistics::of(&trace, Some(S(25)), Some(S(10)));
        assert_eq!((stats.nodes, stats.joins, stats.leaves, stats.graceful), (2, 3, 2, 0));
        // 5 x 1, 5 x 2, 5 x 1, 5 x 2, 5 x 1
        assert_eq!(stats.population, PopulationStats { min: 1, mean: 1.4, max: 2, end: 1 });
        let sessions = stats.sessions.unwrap();
        assert_eq!((sessions.count, sessions.min, sessions.p50, sessions.max), (2, 5.0, 7.5, 10.0));
        assert_eq!((stats.open_sessions, stats.downtimes.unwrap().mean), (1, 5.0));
        let available = stats.availability.unwrap();
        assert_eq!((available.min, available.max), (0.6, 1.0));
        let rows: Vec<_> = stats
            .intervals
            .iter()
            .map(|row| (row.from_seconds, row.joins, row.leaves, row.mean_population, row.population))
            .collect();
        assert_eq!(rows, [(0.0, 2, 0, 1.5, 2), (10.0, 1, 1, 1.5, 2), (20.0, 0, 1, 1.0, 1)]);
    }

    #[test]
    fn trace_without_an_end() {
        let stats = ChurnStatistics::of(&ChurnTrace::parse("0\n0\n").unwrap(), None, None);
        assert_eq!((stats.population.max, stats.population.mean, stats.intervals.len()), (2, 2.0, 1));
        assert_eq!((stats.sessions, stats.availability, stats.open_sessions), (None, None, 2));
    }

    #[test]
    fn intervals_are_round() {
        assert_eq!(round_interval(S(1200)), S(60));
        assert_eq!(round_interval(S(20)), S(1));
        assert_eq!(round_interval(S(2)), Duration::from_millis(100));
        assert_eq!(round_interval(S(86400)), S(3600));
    }

    #[test]
    fn percentiles_are_figures() {
        let spread = Distribution::of((1..=100).map(f64::from).collect()).unwrap();
        assert_eq!((spread.p50, spread.p90, spread.p99, spread.mean), (50.5, 90.0, 99.0, 50.5));
    }
}
