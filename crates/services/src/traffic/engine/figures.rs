//! Rates, evenness and percentiles, computed from totals, samples and latencies.
//!
//! Flows start and finish at different times, so adding up their individual rates can exceed the link's
//! capacity. Every rate is therefore a total divided by one [`Period`] that all flows and threads share.

use std::time::Duration;

use hdrhistogram::Histogram;

use crate::traffic::engine::samples::Sample;

/// Significant digits of a latency.
const DIGITS: u8 = 3;

/// Duration of transactions in seconds.
#[derive(Debug, Clone, PartialEq)]
pub struct Latency {
    /// Minimum.
    pub min: f64,
    /// Maximum.
    pub max: f64,
    /// Mean.
    pub mean: f64,
    /// Standard deviation.
    pub stddev: f64,
    /// The requested percentiles, in their order.
    pub percentiles: Vec<f64>,
}

impl Latency {
    pub(crate) fn none(percentiles: usize) -> Latency {
        Latency { min: 0.0, max: 0.0, mean: 0.0, stddev: 0.0, percentiles: vec![0.0; percentiles] }
    }
}

/// Latencies in nanoseconds, with three significant digits.
#[derive(Debug, Clone)]
pub(crate) struct Latencies(Histogram<u64>);

impl Latencies {
    pub(crate) fn new() -> Latencies {
        Latencies(Histogram::new(DIGITS).expect("three digits are within what the histogram knows"))
    }

    #[inline]
    pub(crate) fn record(&mut self, nanoseconds: u64) {
        // The histogram grows as needed; only a latency of centuries is refused.
        let _ = self.0.record(nanoseconds.max(1));
    }

    pub(crate) fn add(&mut self, other: &Latencies) {
        let _ = self.0.add(&other.0);
    }

    pub(crate) fn clear(&mut self) {
        self.0.reset();
    }

    pub(crate) fn summary(&self, percentiles: &[f64]) -> Option<Latency> {
        if self.0.is_empty() {
            return None;
        }
        let seconds = |nanoseconds: f64| nanoseconds / 1e9;
        let at = |percentile: &f64| {
            // The greatest value of a bucket, but not above the greatest latency.
            seconds(self.0.value_at_percentile(*percentile).min(self.0.max()) as f64)
        };
        Some(Latency {
            min: seconds(self.0.min() as f64),
            max: seconds(self.0.max() as f64),
            mean: seconds(self.0.mean()),
            stddev: seconds(self.0.stdev()),
            percentiles: percentiles.iter().map(at).collect(),
        })
    }
}

/// The time during which flows were active, in nanoseconds of the monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Period {
    pub(crate) start: u64,
    pub(crate) end: u64,
}

/// The totals of one thread's flows.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Totals {
    pub(crate) thread: usize,
    pub(crate) bytes: u64,
    pub(crate) transactions: u64,
    period: Option<Period>,
}

impl Totals {
    pub(crate) fn new(thread: usize) -> Totals {
        Totals { thread, ..Totals::default() }
    }

    /// Extends the period to `now`, starting it if necessary.
    #[inline]
    pub(crate) fn extend_period(&mut self, now: u64) {
        self.period.get_or_insert(Period { start: now, end: now }).end = now;
    }

    /// Adds traffic. A UDP server's first datagram only starts the period, because it crossed the link
    /// before then.
    #[inline]
    pub(crate) fn add(&mut self, bytes: u64, transactions: u64, now: u64) {
        if self.period.is_some() {
            self.bytes += bytes;
            self.transactions += transactions;
        }
        self.extend_period(now);
    }
}

/// Returns the period that covers every thread's flows, or `None` if there were no flows.
pub(crate) fn common_period(threads: &[Totals]) -> Option<Period> {
    let periods = threads.iter().filter_map(|totals| totals.period);
    periods.reduce(|a, b| Period { start: a.start.min(b.start), end: a.end.max(b.end) })
}

/// Returns each thread's rate per second over the common period.
pub(crate) fn rates(threads: &[Totals], count: fn(&Totals) -> u64) -> Vec<f64> {
    let mut rates = vec![0.0; threads.len()];
    if let Some(Period { start, end }) = common_period(threads)
        && end > start
    {
        for totals in threads {
            rates[totals.thread] = count(totals) as f64 / Duration::from_nanos(end - start).as_secs_f64();
        }
    }
    rates
}

/// Correlation of the growing total of all flows with time; 1: a straight line.
pub(crate) fn evenness(samples: &[Sample], count: fn(&Sample) -> u64) -> f64 {
    let mut last = std::collections::HashMap::new();
    let mut total = 0u64;
    let points: Vec<(f64, f64)> = samples
        .iter()
        .map(|sample| {
            let now = count(sample);
            let before = last.insert((sample.thread, sample.flow), now).unwrap_or(0);
            total += now.saturating_sub(before);
            (sample.time.as_secs_f64(), total as f64)
        })
        .collect();
    correlation(&points)
}

/// Pearson's correlation coefficient; 0 where it is not defined.
pub fn correlation(points: &[(f64, f64)]) -> f64 {
    let n = points.len() as f64;
    let mean = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).sum::<f64>() / n;
    let (mean_x, mean_y) = (mean(|point| point.0), mean(|point| point.1));
    let (mut xy, mut xx, mut yy) = (0.0, 0.0, 0.0);
    for (x, y) in points {
        let (x, y) = (x - mean_x, y - mean_y);
        xy += x * y;
        xx += x * x;
        yy += y * y;
    }
    if xx > 0.0 && yy > 0.0 { xy / (xx * yy).sqrt() } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_that_take_turns_share_one_period() {
        const SECOND: u64 = 1_000_000_000;
        let [mut early, mut late, idle] = [0, 1, 2].map(Totals::new);
        early.extend_period(10 * SECOND);
        early.add(1000, 0, 11 * SECOND);
        late.extend_period(11 * SECOND);
        late.add(3000, 0, 14 * SECOND);
        assert_eq!(rates(&[late, idle, early], |totals| totals.bytes), [250.0, 750.0, 0.0]);
    }

    #[test]
    #[ignore = "full tier: slow"]
    fn a_straight_line_correlates() {
        let line: Vec<_> = (0..10).map(|x| (f64::from(x), 3.0 * f64::from(x) + 1.0)).collect();
        assert!((correlation(&line) - 1.0).abs() < 1e-12);
        assert_eq!(correlation(&[(1.0, 2.0)]), 0.0);
        assert!(correlation(&[(0.0, 0.0), (1.0, 5.0), (2.0, 0.0)]).abs() < 1e-12);
    }

    #[test]
    #[ignore = "full tier: slow"]
    fn percentiles_are_exact_to_three_digits() {
        let mut latencies = Latencies::new();
        (1..=100_000).for_each(|microseconds| latencies.record(microseconds * 1000));
        let summary = latencies.summary(&[0.0, 50.0, 99.0, 100.0]).unwrap();
        for (found, expected) in summary.percentiles.iter().zip([1e-6, 0.05, 0.099, 0.1]) {
            assert!((found / expected - 1.0).abs() < 2e-3, "{found} {expected}");
        }
        assert!((summary.mean / 0.0500005 - 1.0).abs() < 2e-3);
        assert!(Latencies::new().summary(&[]).is_none());
    }
}
