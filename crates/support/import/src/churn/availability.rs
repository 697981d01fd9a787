//! Traces from measurements of real machines, such as those of the Overnet file-sharing network
//! (Bhagwan, Savage, Voelker: "Understanding Availability", IPTPS 2003).
//!
//! `observation.rs` parses the text. This file makes a trace of the observations.

use std::time::Duration;

use super::UptimeOptions;
use super::observation::{self, Observed};
use splay_model::churn::{ChurnTrace, NodeSession};
use splay_model::script::{LeaveMode, MAX_TIME, SourceError};
use splay_model::seed::{Purpose, Seed};

/// A measurement: the times at which each node was up.
#[derive(Debug, Clone, PartialEq)]
pub struct AvailabilityMeasurement {
    /// Periods of each node in ascending order, with gaps between them; `None`: up when the measurement
    /// ended.
    nodes: Vec<Vec<Period>>,
    first: Duration,
    last: Duration,
    note: String,
}

type Period = (Duration, Option<Duration>);

/// The part of a measurement that becomes a trace.
#[derive(Debug, Clone, PartialEq)]
pub struct TraceSelection {
    /// Number of nodes, chosen at random among those that are up in the window; `None`: all.
    pub nodes: Option<u32>,
    /// Seed of the choice.
    pub seed: Seed,
    /// Beginning of the window, counted from the measurement's beginning: time 0 of the trace.
    pub from: Duration,
    /// Length of the window; `None`: up to the measurement's end.
    pub length: Option<Duration>,
    /// Factor on the speed of time: 10 turns an hour into six minutes.
    pub speed: f64,
}

impl Default for TraceSelection {
    fn default() -> Self {
        TraceSelection { nodes: None, seed: Seed::new(1), from: Duration::ZERO, length: None, speed: 1.0 }
    }
}

/// An error that prevents a trace from being made.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum TraceSelectionError {
    /// The window begins after the measurement's end.
    #[error("the window begins at {from} s, and the measurement is {length} s long")]
    Window {
        /// Beginning of the window in seconds.
        from: f64,
        /// Length of the measurement in seconds.
        length: f64,
    },
    /// The window has fewer nodes than requested.
    #[error("{wanted} nodes are asked for, and {found} are there in the window")]
    Nodes {
        /// Requested nodes.
        wanted: u32,
        /// Nodes that are up in the window.
        found: u32,
    },
    /// No node is up in the window.
    #[error("no node is there in the window")]
    Nobody,
    /// The speed is not from 0 to 1000000.
    #[error("a speed is more than 0 and at most 1000000, not {0}")]
    Speed(f64),
}

impl AvailabilityMeasurement {
    /// Parses a measurement. Errors have commands for `file`.
    pub fn parse(
        text: &str,
        file: &str,
        options: &UptimeOptions,
    ) -> Result<AvailabilityMeasurement, SourceError> {
        let text = &*crate::text::composed(text);
        let (observations, note) = observation::read(text, file, options)?;
        let wrong = |message| SourceError::at(1, text.lines().next().unwrap_or(""), 0, 0, message);
        let times = || observations.iter().flatten().map(|observed| observed.times());
        let first = times().map(|(from, _)| from).min().ok_or_else(|| wrong("nothing was measured"))?;
        let last = times().map(|(_, to)| to).fold(first, Duration::max);
        if last - first > MAX_TIME {
            return Err(wrong(
                "the measurement is longer than a trace may be, 1000000000 seconds: are all times of one kind?",
            ));
        }
        let nodes = observations.into_iter().map(|seen| periods(seen, last)).collect();
        Ok(AvailabilityMeasurement { nodes, first, last, note })
    }

    /// How the table was understood, in one line.
    pub fn note(&self) -> &str {
        &self.note
    }

    /// Number of nodes.
    pub fn nodes(&self) -> u32 {
        self.nodes.len() as u32
    }

    /// Time from the first observation to the last.
    pub fn length(&self) -> Duration {
        self.last.saturating_sub(self.first)
    }

    /// Makes a trace of a part of the measurement. Nodes that are up at the beginning of the window start at
    /// time 0; those that are up at its end stay. Lines are in the order of first starts.
    pub fn trace(&self, selection: &TraceSelection) -> Result<ChurnTrace, TraceSelectionError> {
        let speed = selection.speed;
        if !(speed > 0.0 && speed <= 1e6) {
            return Err(TraceSelectionError::Speed(speed));
        }
        let from = self.first + selection.from;
        let to = selection.length.map_or(self.last, |length| (from + length).min(self.last));
        if from > self.last || (from == self.last && !self.length().is_zero()) {
            let length = self.length().as_secs_f64();
            return Err(TraceSelectionError::Window { from: selection.from.as_secs_f64(), length });
        }
        let scaled = |at: Duration| {
            Duration::from_millis(((at - from).as_secs_f64() / speed * 1e3).round() as u64).min(MAX_TIME)
        };
        let mut lines: Vec<Vec<NodeSession>> = self
            .nodes
            .iter()
            .map(|periods| cut(periods, from, to, to == self.last, scaled))
            .filter(|sessions| !sessions.is_empty())
            .collect();
        if let Some(wanted) = selection.nodes {
            let found = lines.len() as u32;
            if wanted > found {
                return Err(TraceSelectionError::Nodes { wanted, found });
            }
            let mut numbers = selection.seed.stream(Purpose::TraceNodes);
            for index in 0..wanted {
                lines.swap(index as usize, (index + numbers.below(found - index)) as usize);
            }
            lines.truncate(wanted as usize);
        }
        lines.sort_by_key(|sessions| sessions[0].start);
        ChurnTrace::new(lines).ok_or(TraceSelectionError::Nobody)
    }
}

/// Turns observations into periods in ascending order, and joins those that touch. A period of a line
/// `node, from, to` that ends with the measurement has no known end.
fn periods(mut seen: Vec<Observed>, last: Duration) -> Vec<Period> {
    let end_unknown = seen.iter().any(|one| matches!(one, Observed::During(_, to) if *to == last));
    // At one instant down comes before up: the machine restarted.
    seen.sort_by_key(|one| match one {
        Observed::Down(at) => (*at, 0),
        Observed::Up(at) | Observed::During(at, _) => (*at, 1),
    });
    let mut periods: Vec<Period> = Vec::new();
    for one in seen {
        let previous = periods.last_mut();
        match one {
            Observed::Up(at) => match previous {
                Some((_, None)) => {}
                Some((_, end)) if *end == Some(at) => *end = None,
                Some((_, Some(end))) if *end > at => {}
                _ => periods.push((at, None)),
            },
            Observed::Down(at) => {
                if let Some((_, end @ None)) = previous {
                    *end = Some(at);
                }
            }
            Observed::During(from, to) => match previous {
                Some((_, None)) => {}
                Some((_, Some(end))) if *end >= from => *end = to.max(*end),
                _ => periods.push((from, Some(to))),
            },
        }
    }
    periods.retain(|(from, to)| to.is_none_or(|to| to > *from));
    if end_unknown && let Some((_, end)) = periods.last_mut() {
        *end = None;
    }
    periods
}

/// Cuts periods to the window and scales them. Sessions and gaps that become shorter than a millisecond are
/// left out. `with_end`: a start or a stop at the end of the window counts.
fn cut(
    periods: &[Period],
    from: Duration,
    to: Duration,
    with_end: bool,
    scaled: impl Fn(Duration) -> Duration,
) -> Vec<NodeSession> {
    let mut sessions: Vec<NodeSession> = Vec::new();
    let is_within = |at: Duration| at < to || with_end && at == to;
    for &(begin, end) in periods {
        let end = end.filter(|&end| is_within(end));
        if end.is_some_and(|end| end <= from) || begin > from && !is_within(begin) {
            continue;
        }
        let start = scaled(begin.max(from));
        let end = end.map(|end| (scaled(end), LeaveMode::Crash));
        if end.is_some_and(|(at, _)| at <= start) {
            continue;
        }
        match sessions.last_mut() {
            Some(last) if last.end.is_some_and(|(at, _)| at >= start) => last.end = end,
            _ => sessions.push(NodeSession { start, end }),
        }
    }
    sessions
}

#[cfg(test)]
mod tests {
    use super::super::measurement_tests::parse;
    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;

    const MEASURED: &str = "node,time,state\n\
        a,1000,up\na,1100,up\na,1600,down\na,1900,down\na,2200,up\n\
        b;1300;2500\nb 2400 2800\n# c is polled once\nc, 3000, up\nd 1200 off\n";

    fn trace(selection: &TraceSelection) -> String {
        parse(MEASURED).unwrap().trace(selection).unwrap().to_string()
    }

    #[test]
    fn observations_become_a_trace() {
        let measured = parse(MEASURED).unwrap();
        assert_eq!((measured.nodes(), measured.length()), (4, S(2000)));
        // c is up only at the last moment, d never.
        assert_eq!(trace(&TraceSelection::default()), "0 600 1200\n300 1800\n2000\n");
    }

    fn whole(text: &str) -> String {
        let measured = parse(text).unwrap();
        measured.trace(&TraceSelection::default()).unwrap().to_string()
    }

    #[test]
    fn a_stop_at_the_last_moment_counts() {
        assert_eq!(whole("a,0,up\nb,0,up\na,40,down\nb,90,down\n"), "0 40\n0 90\n");
        // The end of a period that lasts as long as the measurement is unknown.
        assert_eq!(whole("a 0 40\nb 0 90\n"), "0 40\n0\n");
    }

    #[test]
    fn every_node_ends_in_the_state_of_its_last_observation() {
        assert_eq!(whole("a,0,up\nb,0,up\nb,30,down\nb,90,up\n"), "0\n0 30 90\n");
        assert_eq!(whole("a,0,up\na,30,down\na,30,up\nb,0,up\nb,90,down\n"), "0\n0 90\n");
        for seed in 0..50 {
            let mut random = splay_model::seed::SplitMix64::new(seed);
            let (mut text, mut live) = ("node,time,state\nfirst,0,up\n".to_owned(), 1);
            for node in 0..5 {
                let states = [0, 10, 20, 30].map(|at| (at, random.below(2) == 1));
                for (at, is_up) in states {
                    text += &format!("n{node},{at},{}\n", if is_up { "up" } else { "down" });
                }
                live += u32::from(states[3].1);
            }
            let trace = parse(&text).unwrap().trace(&TraceSelection::default()).unwrap();
            assert_eq!(trace.population(S(31)), live, "seed {seed}: {text}");
        }
    }

    #[test]
    fn comments_can_give_the_times_of_probes() {
        for (first, second, third) in [
            (
                "Timestamp of probe: 1100000000",
                "Timestamp of probe: 1100001200",
                "Timestamp of probe: 1100002400",
            ),
            ("time 0", "time 1200", "time 2400"),
            ("date: 2003-01-15 10:00:00", "date: 2003-01-15 10:20:00", "date: 2003-01-15 10:40:00"),
        ] {
            let text = format!(
                "# Hosts: 2\n# {first}\n\n17\t192.0.2.17\t1\n4\tXX.XX.XX.XX\t0\n\n\
                 # {second}\n17\tXX.XX.XX.XX\t0\n4\t198.51.100.4\t1\n\
                 # {third}\n17\t192.0.2.99\t1\n4\t198.51.100.4\t1\n"
            );
            assert_eq!(whole(&text), "0 1200 2400\n1200\n", "{text}");
        }
        assert_eq!(whole("# time: 5\na 0 up\n# time: 9\na 60 down\n"), "0 60\n", "the rows' own times win");
    }

    #[test]
    fn times_since_1970_count_from_the_first() {
        let expected = "0 60\n10 90.5\n";
        for text in [
            "a,1700000000,up\na,1700000060,down\nb,1700000010,up\nb,1700000090.5000001,down",
            "a,1700000000000,1700000060000\nb,1700000010000,up\nb,1700000090500,down",
            "a;2023-11-14 22:13:20;up\na;2023-11-14 22:14:20;down\nb;2023-11-14T22:13:30Z;up\nb;2023-11-14 22:14:50.5;down",
        ] {
            assert_eq!(whole(text), expected, "{text}");
        }
    }

    #[test]
    fn windows_and_speed() {
        let window =
            TraceSelection { from: S(500), length: Some(S(1000)), speed: 10.0, ..TraceSelection::default() };
        assert_eq!(trace(&window), "0 10 70\n0\n");
        let beyond = TraceSelection { from: S(5000), ..TraceSelection::default() };
        let error = parse(MEASURED).unwrap().trace(&beyond).unwrap_err();
        assert_eq!(error.to_string(), "the window begins at 5000 s, and the measurement is 2000 s long");
    }

    #[test]
    fn nodes_are_chosen_by_seed() {
        let text: String = (0..100).map(|n| format!("n{n} {n} {}\n", n + 1000)).collect();
        let measured = parse(&text).unwrap();
        let of = |seed| {
            measured.trace(&TraceSelection { nodes: Some(10), seed, ..TraceSelection::default() }).unwrap()
        };
        assert_eq!((of(Seed::new(1)).nodes(), of(Seed::new(1))), (10, of(Seed::new(1))));
        assert_ne!(of(Seed::new(1)), of(Seed::new(2)));
        let many = TraceSelection { nodes: Some(101), ..TraceSelection::default() };
        let error = measured.trace(&many).unwrap_err();
        assert_eq!(error.to_string(), "101 nodes are asked for, and 100 are there in the window");
        let stopped = TraceSelection { speed: 0.0, ..TraceSelection::default() };
        assert!(matches!(measured.trace(&stopped), Err(TraceSelectionError::Speed(_))));
    }

    #[test]
    fn high_speed_loses_what_is_too_short() {
        let measured = parse("a 0 100\na 100.5 200\nb 10 10.2\nb 50 90\n").unwrap();
        let fast = measured.trace(&TraceSelection { speed: 2000.0, ..TraceSelection::default() }).unwrap();
        assert_eq!(fast.to_string(), "0\n0.025 0.045\n");
    }

    #[test]
    fn errors_name_their_place() {
        for (text, line, column, part) in [
            ("a 0 up\nb 5", 2, 1, "has 2 fields where the first row has 3"),
            ("a 0 up\nb 5 gone", 2, 5, "`gone` is neither `up` nor `down`"),
            ("a 0 up\nb x up", 2, 3, "not a time in seconds"),
            ("a 10 5", 1, 6, "before it has begun"),
            ("# nothing", 1, 1, "has no rows"),
        ] {
            let error = parse(text).unwrap_err();
            assert_eq!((error.line, error.column), (line, column), "{text}: {error}");
            assert!(error.message.contains(part), "{error}");
        }
    }
}
