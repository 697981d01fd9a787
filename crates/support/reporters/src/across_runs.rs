//! What a mean over several runs needs beside its value: its confidence interval, and whether it may be shown at all. Pure.
//!
//! The runs that fail or measure nothing are usually the worst ones, so the mean of the others would flatter the protocol. Wherever
//! runs lack a value, a [`Shortfall`] takes the place of their mean.

use std::fmt;

use statrs::distribution::{ContinuousCDF, StudentsT};

/// Half the width of the confidence interval of a mean. If there are several `estimates`, all their intervals together have a
/// confidence of 95% (Bonferroni). `None`: there's only one value, or the mean is infinite.
pub fn margin(values: &[f64], mean: f64, estimates: usize) -> Option<f64> {
    if values.len() < 2 || !mean.is_finite() {
        return None;
    }
    let count = values.len() as f64;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0);
    let students = StudentsT::new(0.0, 1.0, count - 1.0).expect("one degree of freedom or more");
    Some(students.inverse_cdf(1.0 - 0.025 / estimates.max(1) as f64) * (variance / count).sqrt())
}

/// The spacing of the numbers that `misc.time()` returns in a simulation, in seconds.
pub const CLOCK_STEP: f64 = 1.0 / (1 << 23) as f64;

/// Whether the values of some runs differ only because readings of the clock were rounded, so that their margin is 0. Each value
/// comes with the number of samples whose mean it is.
///
/// A sum of differences of readings is a whole number of the clock's half steps. So is a share of 4,096 nodes, but that is a
/// multiple of many steps, and so keeps its margin however small that is.
pub fn differ_by_clock_error(means: &[(f64, f64)]) -> bool {
    let values = || means.iter().map(|(mean, _)| *mean);
    let spread = values().fold(f64::MIN, f64::max) - values().fold(f64::MAX, f64::min);
    let is_multiple = |&(mean, samples): &(f64, f64), unit: f64| {
        let units = mean * samples / unit;
        (units - units.round()).abs() <= 1e-15 * units.abs()
    };
    // In seconds, milliseconds and microseconds.
    [1.0, 1e3, 1e6].map(|scale| scale * CLOCK_STEP).into_iter().any(|step| {
        spread <= 2.0 * step
            && means.iter().all(|mean| is_multiple(mean, step / 2.0))
            && !means.iter().all(|mean| is_multiple(mean, 8.0 * step))
    })
}

/// The runs of a cell, of which some have produced no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shortfall {
    pub runs: usize,
    pub failed: usize,
    /// These have succeeded.
    pub without_value: usize,
}

impl Shortfall {
    /// `None`: every run has a value.
    pub fn of(runs: usize, failed: usize, with_value: usize) -> Option<Shortfall> {
        (with_value < runs).then(|| Shortfall { runs, failed, without_value: runs - failed - with_value })
    }

    pub fn with_value(&self) -> usize {
        self.runs - self.failed - self.without_value
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shortfall { runs, failed, without_value } = *self;
        let verb = if without_value == 1 { "has" } else { "have" };
        match (failed, without_value) {
            (_, 0) => write!(f, "{failed} of {runs} failed"),
            (0, _) => write!(f, "{without_value} of {runs} {verb} no value"),
            _ => write!(f, "{failed} of {runs} failed, {without_value} {verb} no value"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rounding_of_the_clock_has_no_margin() {
        let delay = |steps: f64, samples: f64| (steps * CLOCK_STEP / samples, samples);
        assert!(differ_by_clock_error(&[delay(838_860_801.0, 1000.0), delay(838_860_803.0, 1000.0)]));
        assert!(differ_by_clock_error(&[delay(838_860e3, 1.0), delay(838_861e3, 1.0)]));
        assert!(!differ_by_clock_error(&[delay(838_861.0, 1.0), delay(838_869.0, 1.0)]));
        assert!(!differ_by_clock_error(&[(0.999_999_9, 1.0), (0.999_999_95, 1.0)]));
        assert!(!differ_by_clock_error(&[(1.0, 1000.0), (1.0 - 1.0 / 16_384e3, 1000.0)]));
    }
}
