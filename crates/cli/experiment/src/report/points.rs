//! The points of a line from the samples and counters of its runs, before the axes scale them. Pure.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use splay_chart::{BOX_PERCENTILES, Point};

use crate::file::decimal::{ClockError, floor, product};
use crate::file::statistic::{Statistic, mean};
use crate::metrics::interval::Estimate;
use crate::metrics::samples::{CLOCK_TICK, Sample, nanoseconds};

/// Real instances take up to this time to stop, so the row before the last can lack some too.
const STOP_SECONDS: f64 = 0.1;

/// The values of one run, by the number of their interval or key.
pub type Values = BTreeMap<i64, f64>;

/// A point that is a mean over runs.
pub fn mean_point(x: f64, y: Estimate) -> Point {
    Point { margin: y.margin, n: Some(y.n), is_non_negative: y.is_non_negative, ..Point::new(x, y.mean) }
}

/// The mean over the runs that have a value, for each number. `x` gives its position.
pub fn over_runs(runs: impl Iterator<Item = Values>, x: impl Fn(i64) -> f64) -> Vec<Point> {
    let point = |(number, values): (i64, Vec<f64>)| Some(mean_point(x(number), Estimate::of(&values)?));
    grouped(runs.flatten()).into_iter().filter_map(point).collect()
}

/// The same with the lowest and the highest run instead of a confidence interval, which would hide that some runs collapse
/// while others don't.
pub fn with_spread(runs: impl Iterator<Item = Values>, x: impl Fn(i64) -> f64) -> Vec<Point> {
    let point = |(number, mut values): (i64, Vec<f64>)| {
        let mean = mean_point(x(number), Estimate::of(&values)?);
        values.sort_by(f64::total_cmp);
        let spread = if let [lowest, .., highest] = values[..] { Some([lowest, highest]) } else { None };
        Some(Point { margin: None, spread, ..mean })
    };
    grouped(runs.flatten()).into_iter().filter_map(point).collect()
}

/// The point of a box: the median of the values, with the percentiles of its edges and whiskers.
pub fn box_point(x: f64, mut values: Vec<f64>, runs: usize) -> Option<Point> {
    let median = Statistic::Median.of(&mut values, 0.0)?;
    let percentiles = BOX_PERCENTILES.map(|percent| values[(values.len() * percent).div_ceil(100) - 1]);
    Some(Point { n: Some(runs), percentiles: Some(percentiles), ..Point::new(x, median) })
}

/// For each number, the mean of the runs that have a value.
pub fn averaged(runs: Vec<Values>) -> Values {
    let groups = grouped(runs.into_iter().flatten());
    groups.into_iter().filter_map(|(number, values)| Some((number, mean(&values)?))).collect()
}

/// The points of the levels that have one. A level without one is a gap.
pub fn with_gaps(points: impl Iterator<Item = Option<Point>>) -> Vec<Point> {
    let mut is_missing = false;
    let marked = |point: Option<Point>| {
        let follows_gap = std::mem::replace(&mut is_missing, point.is_none());
        Some(Point { follows_gap, ..point? })
    };
    points.filter_map(marked).collect()
}

/// Marks the distances that are more than twice the median one as gaps. Samples need not come in every interval.
pub fn mark_pauses(points: &mut [Point]) {
    let distances: Vec<f64> = points.array_windows().map(|[before, next]| next.x - before.x).collect();
    let mut sorted = distances.clone();
    sorted.sort_by(f64::total_cmp);
    for (at, distance) in distances.iter().enumerate() {
        // Distances are whole intervals, but not exactly.
        points[at + 1].follows_gap = *distance > 2.01 * sorted[(sorted.len() - 1) / 2];
    }
}

fn grouped(values: impl Iterator<Item = (i64, f64)>) -> BTreeMap<i64, Vec<f64>> {
    let mut groups: BTreeMap<i64, Vec<f64>> = BTreeMap::new();
    for (number, value) in values {
        groups.entry(number).or_default().push(value);
    }
    groups
}

/// A statistic of each group of values, which took `seconds`. A count exists for exactly the groups `counted`.
pub fn statistics(
    values: impl Iterator<Item = (i64, f64)>,
    statistic: Statistic,
    counted: Range<i64>,
    seconds: f64,
) -> Values {
    let mut groups = grouped(values);
    if statistic.counts() {
        groups = counted.map(|number| (number, groups.remove(&number).unwrap_or_default())).collect();
    }
    let value = |(number, mut values): (i64, Vec<f64>)| Some((number, statistic.of(&mut values, seconds)?));
    groups.into_iter().filter_map(value).collect()
}

/// Intervals of time from the start of a run. Their bounds are whole nanoseconds, so no rounding moves a sample.
#[derive(Debug, Clone, Copy)]
pub struct Intervals {
    length: i64,
    warm_up: i64,
}

impl Intervals {
    pub fn new(every: Duration, warm_up: Duration) -> Intervals {
        let [length, warm_up] =
            [every, warm_up].map(|time| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX));
        Intervals { length, warm_up }
    }

    /// The seconds of N intervals.
    pub fn seconds(self, count: i64) -> f64 {
        count as f64 * self.length as f64 / 1e9
    }

    fn count_up(self, time: i64) -> i64 {
        -(-time).div_euclid(self.length)
    }

    /// The intervals that lie wholly between the warm-up and the end of a run.
    pub fn whole(self, duration: f64) -> Range<i64> {
        self.count_up(self.warm_up)..(nanoseconds(duration) + CLOCK_TICK) / self.length
    }

    /// A statistic of the samples in each interval, by the number of intervals before it.
    ///
    /// The moment in which a run stops is no interval: a percentile of its few samples would look like a sudden change. Only a
    /// measure that is always recorded at the start of an interval, such as once per round, keeps its last value.
    pub fn of_samples(
        self,
        samples: &[Sample],
        statistic: Statistic,
        duration: f64,
        is_real: bool,
    ) -> Values {
        let moment =
            if is_real { nanoseconds(STOP_SECONDS).min(self.length / 10) } else { 0 }.max(CLOCK_TICK);
        let are_rounds = samples.iter().all(|sample| sample.time().rem_euclid(self.length) <= moment);
        let last_start = nanoseconds(duration) + if are_rounds { CLOCK_TICK } else { -moment };
        let last = last_start.max(0) / self.length;
        let counted = samples.iter().filter(|sample| sample.counts_for(statistic));
        let values = counted.map(|sample| (sample.time().div_euclid(self.length), sample.value));
        statistics(
            values.filter(|(number, _)| *number <= last),
            statistic,
            self.whole(duration),
            self.seconds(1),
        )
    }

    /// The mean of the seconds that begin in each interval, from a value for each second of the run.
    pub fn of_seconds(self, values: &[f64]) -> Values {
        let starts = (0..).map(|second| nanoseconds(f64::from(second))).zip(values);
        let measured = starts.filter(|(start, _)| *start >= self.warm_up);
        statistics(measured.map(|(start, value)| (start / self.length, *value)), Statistic::Mean, 0..0, 0.0)
    }

    /// A counter per second in each interval, by the number of intervals before it. A row has the count since the row before,
    /// and belongs to the interval in which that time begins. The moment in which a run stops is too short for a rate.
    pub fn of_counter(self, rows: &[(f64, f64)]) -> Values {
        let shortest = if rows.len() > 1 { nanoseconds(STOP_SECONDS) } else { 0 };
        let rate = |rows: Vec<(i64, f64)>| {
            let time: i64 = rows.iter().map(|row| row.0).sum();
            (time > shortest).then(|| rows.iter().map(|row| row.1).sum::<f64>() / (time as f64 / 1e9))
        };
        self.rows_by_interval(rows, |covered| covered.start)
            .into_iter()
            .filter_map(|(number, rows)| Some((number, rate(rows)?)))
            .collect()
    }

    /// The sum of a counter's rows from the warm-up to the end of each interval.
    pub fn totals(self, rows: &[(f64, f64)]) -> Values {
        let (mut totals, mut total) = (Values::new(), 0.0);
        for (number, rows) in self.rows_by_interval(rows, |covered| covered.start) {
            total += rows.iter().map(|row| row.1).sum::<f64>();
            totals.insert(number, total);
        }
        totals
    }

    /// The mean of the live instances at the times of the rows in each interval. The last row counts them after they have been stopped.
    pub fn of_live_instances(self, rows: &[(f64, f64)], is_real: bool) -> Values {
        let is_stopping = is_real
            && matches!(rows, [.., before, row, last] if last.0 - row.0 < STOP_SECONDS && row.1 < before.1);
        let intervals = self
            .rows_by_interval(&rows[..rows.len().saturating_sub(1 + usize::from(is_stopping))], |covered| {
                covered.end
            });
        let live = |rows: Vec<(i64, f64)>| mean(&rows.iter().map(|row| row.1).collect::<Vec<_>>());
        intervals.into_iter().filter_map(|(number, rows)| Some((number, live(rows)?))).collect()
    }

    /// The length and the value of each row after the warm-up.
    fn rows_by_interval(
        self,
        rows: &[(f64, f64)],
        time: fn(Range<i64>) -> i64,
    ) -> BTreeMap<i64, Vec<(i64, f64)>> {
        let mut intervals: BTreeMap<i64, Vec<(i64, f64)>> = BTreeMap::new();
        let mut end = 0;
        for &(seconds, value) in rows {
            let start = std::mem::replace(&mut end, nanoseconds(seconds));
            if start >= self.warm_up {
                intervals
                    .entry((time(start..end) + CLOCK_TICK) / self.length)
                    .or_default()
                    .push((end - start, value));
            }
        }
        intervals
    }
}

/// The number of values up to each of them, as a fraction of `total`. For a tail, it's the rest of `total` instead. An
/// infinite value has no point, so the curve stops short by its share.
pub fn distribution(mut values: Vec<f64>, total: usize, is_tail: bool) -> Vec<Point> {
    values.retain(|value| value.is_finite());
    if values.is_empty() && total > 0 {
        // Reaching nobody is a result, so the line needs a point that the CSV and the references can show.
        return vec![Point::new(0.0, if is_tail { 1.0 } else { 0.0 })];
    }
    splay_model::statistics::sort(&mut values);
    let ranked = values.iter().enumerate();
    let last_of_each = ranked.filter(|(rank, value)| values.get(rank + 1) != Some(value));
    let count = |rank: usize| if is_tail { total - (rank + 1) } else { rank + 1 };
    last_of_each.map(|(rank, &x)| Point::new(x, count(rank) as f64 / total as f64)).collect()
}

/// The centre of the bar that contains a value. A bar includes its left edge.
pub fn bar_of(value: f64, bin: f64) -> f64 {
    product(floor(value / bin + 0.5), bin) + 0.0
}

/// The fraction of the values in each bar of this width.
pub fn histogram(mut values: Vec<f64>, bin: f64) -> Vec<Point> {
    let error = ClockError::of(&values);
    for value in &mut values {
        let edge = product((*value / bin).floor() + 0.5, bin);
        if error.is_same(*value, edge) {
            *value = edge;
        }
    }
    values.sort_by(f64::total_cmp);
    let bars = values.chunk_by(|one, next| floor(one / bin + 0.5) == floor(next / bin + 0.5));
    bars.filter(|bar| bar[0].is_finite())
        .map(|bar| Point::new(bar_of(bar[0], bin), bar.len() as f64 / values.len() as f64))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(points: &[Point]) -> Vec<(f64, f64)> {
        points.iter().map(|point| (point.x, point.y)).collect()
    }

    fn intervals(every_ms: u64, warm_up_ms: u64) -> Intervals {
        Intervals::new(Duration::from_millis(every_ms), Duration::from_millis(warm_up_ms))
    }

    fn samples(times: &[f64]) -> Vec<Sample> {
        let sample = |(value, &seconds): (u32, &f64)| Sample {
            seconds,
            instance: 1,
            value: f64::from(value),
            ..Sample::default()
        };
        (1..).zip(times).map(sample).collect()
    }

    #[test]
    fn a_distribution_has_every_value() {
        assert_eq!(distribution((0..10_000).rev().map(f64::from).collect(), 10_000, false).len(), 10_000);
        assert_eq!(
            pairs(&distribution(vec![2.0, 1.0, 2.0, 4.0], 4, false)),
            [(1.0, 0.25), (2.0, 0.75), (4.0, 1.0)]
        );
        assert_eq!(pairs(&distribution(vec![2.0, 1.0, 2.0], 10, false)), [(1.0, 0.1), (2.0, 0.3)]);
        assert_eq!(
            pairs(&distribution(vec![2.0, 1.0, 2.0, 4.0], 4, true)),
            [(1.0, 0.75), (2.0, 0.25), (4.0, 0.0)]
        );
    }

    #[test]
    fn a_bar_includes_its_left_edge() {
        assert_eq!(pairs(&histogram(vec![7.0, 3.0, 4.0, 3.0], 1.0)), [(3.0, 0.5), (4.0, 0.25), (7.0, 0.25)]);
        let edges = histogram(vec![-0.05, 0.15, 0.25, 0.35], 0.1);
        assert_eq!(pairs(&edges), [(0.0, 0.25), (0.2, 0.25), (0.3, 0.25), (0.4, 0.25)]);
    }

    #[test]
    fn each_round_has_its_own_interval() {
        let tenths = intervals(100, 0);
        let rounds =
            tenths.of_samples(&samples(&[0.1, 0.2, 0.299_999, 0.4, 0.6, 0.7]), Statistic::Mean, 1.0, false);
        let points = over_runs([rounds].into_iter(), |number| tenths.seconds(number));
        assert_eq!(pairs(&points), [(0.1, 1.0), (0.2, 2.0), (0.3, 3.0), (0.4, 4.0), (0.6, 5.0), (0.7, 6.0)]);
    }

    #[test]
    fn the_end_of_a_run_is_no_interval() {
        let numbers = |times: &[f64], duration, is_real| {
            Vec::from_iter(
                intervals(1000, 0)
                    .of_samples(&samples(times), Statistic::Mean, duration, is_real)
                    .into_keys(),
            )
        };
        assert_eq!(numbers(&[0.5, 1.5, 1.999_999, 2.0], 2.0, false), [0, 1]);
        assert_eq!(numbers(&[0.5, 1.5, 2.002], 2.004, true), [0, 1]);
        assert_eq!(numbers(&[0.5, 1.5, 2.002], 2.004, false), [0, 1, 2], "a simulation stops at once");
        assert_eq!(numbers(&[0.0, 1.0, 1.999_999], 1.999_999, false), [0, 1, 2], "rounds");
        assert_eq!(numbers(&[0.001, 1.002, 2.003], 2.004, true), [0, 1, 2], "real rounds");
    }

    #[test]
    fn a_rate_exists_for_each_whole_interval() {
        let rates = intervals(2000, 1000).of_samples(
            &samples(&[1.5, 2.0, 2.5, 3.9, 6.5]),
            Statistic::Rate,
            7.0,
            false,
        );
        assert_eq!(rates, [(1, 1.5), (2, 0.0)].into());
    }

    #[test]
    fn counters_are_rates_over_the_time_that_their_rows_cover() {
        let rows = [(1.0, 10.0), (2.0, 20.0), (3.0, 30.0), (4.0, 50.0), (4.25, 10.0)];
        assert_eq!(intervals(1000, 2000).of_counter(&rows), [(2, 30.0), (3, 50.0), (4, 40.0)].into());
        assert_eq!(intervals(2000, 0).of_counter(&rows), [(0, 15.0), (1, 40.0), (2, 40.0)].into());
        assert_eq!(intervals(1000, 0).of_counter(&[(0.25, 5.0)]), [(0, 20.0)].into());
        // After an hour, a row of a testbed covers a minute.
        assert_eq!(intervals(1000, 0).of_counter(&[(1.0, 5.0), (61.0, 300.0)]), [(0, 5.0), (1, 5.0)].into());
        assert_eq!(intervals(1000, 0).of_counter(&[(1.0, 5.0), (1.003, 0.0)]), [(0, 5.0)].into());
        assert_eq!(intervals(2000, 0).of_seconds(&[40.0, 40.0, 20.0, 10.0]), [(0, 40.0), (1, 15.0)].into());
        assert_eq!(
            intervals(1000, 0).of_live_instances(&[(1.0, 5.0), (2.0, 0.0), (2.001, 0.0)], true),
            [(1, 5.0)].into()
        );
        let live = [(1.0, 4.0), (2.0, 6.0), (3.0, 8.0), (4.0, 0.0)];
        assert_eq!(intervals(2000, 0).of_live_instances(&live, false), [(0, 4.0), (1, 7.0)].into());
    }

    #[test]
    fn missing_values_are_gaps() {
        let gaps = |points: &[Point]| {
            points.iter().filter(|point| point.follows_gap).map(|point| point.x).collect::<Vec<_>>()
        };
        let levels = [Some(1.0), None, Some(3.0), Some(4.0), None].map(|x| Some(Point::new(x?, 0.0)));
        assert_eq!(gaps(&with_gaps(levels.into_iter())), [3.0]);
        let mut times = [0.0, 5.0, 10.0, 20.0, 25.0, 40.0, 45.0].map(|x| Point::new(x, 0.0));
        mark_pauses(&mut times);
        assert_eq!(gaps(&times), [40.0]);
    }

    #[test]
    fn a_mean_knows_its_runs() {
        let runs = [Values::from([(0, 1.0), (1, 3.0)]), Values::from([(0, 3.0)])];
        let points = over_runs(runs.into_iter(), |number| number as f64);
        assert_eq!(pairs(&points), [(0.0, 2.0), (1.0, 3.0)]);
        assert_eq!([points[0].n, points[1].n], [Some(2), Some(1)]);
    }
}
