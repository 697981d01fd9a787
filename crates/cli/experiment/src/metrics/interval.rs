//! The mean of a metric over the seeds, with its confidence interval.

use std::collections::BTreeMap;

use splay_chart::{in_detail, with_margin};
use splay_reporters::across_runs::{Shortfall, differ_by_clock_error, margin};

use crate::file::statistic::{Statistic, mean};
use crate::metrics::row::RunRecord;

/// Mean of some runs, and half the width of its 95 % confidence interval.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Estimate {
    pub mean: f64,
    /// `None` for a single run, and for an infinite mean.
    pub margin: Option<f64>,
    /// Number of runs that have a value.
    pub n: usize,
    /// No run has a negative value, as with a rate or a time.
    pub is_non_negative: bool,
}

/// The independent values among those of some runs. If the levels of a factor are `pooled`, these are the levels' means, because
/// runs with the same trace or topology resemble each other. Counting each of them would make the interval too narrow.
pub fn independent<'a>(pooled: Option<&str>, runs: impl Iterator<Item = (&'a RunRecord, f64)>) -> Vec<f64> {
    let Some(factor) = pooled else { return runs.map(|(_, value)| value).collect() };
    let mut levels: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for (run, value) in runs {
        levels.entry(&run.levels[factor]).or_default().push(value);
    }
    levels.values().filter_map(|values| mean(values)).collect()
}

/// What the runs of a cell in a table or plot amount to.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Cell {
    Mean(Estimate),
    Incomplete(Shortfall),
    /// No run has finished.
    Empty,
}

/// `None`: all of these runs have succeeded, and have a value.
pub fn shortfall(runs: &[&RunRecord], has_value: impl Fn(&RunRecord) -> bool) -> Option<Shortfall> {
    let failed = runs.iter().filter(|run| !run.succeeded()).count();
    Shortfall::of(runs.len(), failed, runs.iter().filter(|run| run.succeeded() && has_value(run)).count())
}

/// Whether runs that all have a metric differ in it only by the rounding of the clock.
fn are_equal_times(runs: &[&RunRecord], metric: &str) -> bool {
    let count = Statistic::Count.name(metric.strip_suffix(".mean").unwrap_or(metric));
    // A percentile has no count, and is a single sample.
    let with_count =
        |run: &&RunRecord| (run.figures[metric], run.figures.get(&count).copied().unwrap_or(1.0));
    differ_by_clock_error(&Vec::from_iter(runs.iter().map(with_count)))
}

impl Cell {
    /// `runs` include those that failed.
    pub fn of(pooled: Option<&str>, runs: &[&RunRecord], metric: &str) -> Cell {
        if let Some(shortfall) = shortfall(runs, |run| run.figures.contains_key(metric)) {
            return Cell::Incomplete(shortfall);
        }
        let values = independent(pooled, runs.iter().map(|&run| (run, run.figures[metric])));
        let Some(mut estimate) = Estimate::of(&values) else { return Cell::Empty };
        if !runs.iter().any(|run| run.keeps_clock_error())
            && estimate.margin.is_some()
            && are_equal_times(runs, metric)
        {
            estimate.margin = Some(0.0);
        }
        Cell::Mean(estimate)
    }

    pub fn estimate(&self) -> Option<Estimate> {
        if let Cell::Mean(estimate) = self { Some(*estimate) } else { None }
    }
}

impl Estimate {
    pub fn of(values: &[f64]) -> Option<Estimate> {
        Estimate::among(values, 1)
    }

    /// One of several estimates. All of their intervals together have a confidence of 95 % (Bonferroni): of many intervals
    /// of 95 % each, some would be wrong.
    pub fn among(values: &[f64], estimates: usize) -> Option<Estimate> {
        let mean = mean(values)?;
        Some(Estimate {
            mean,
            margin: margin(values, mean, estimates),
            n: values.len(),
            is_non_negative: values.iter().all(|value| *value >= 0.0),
        })
    }

    /// The text with the digits of the summary.
    pub fn in_detail(&self) -> String {
        joined(in_detail(self.mean, self.margin))
    }
}

impl std::fmt::Display for Estimate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&joined(with_margin(self.mean, self.margin)))
    }
}

fn joined((mean, margin): (String, String)) -> String {
    let mean = mean.replace("inf", "∞");
    if margin.is_empty() { mean } else { format!("{mean} ± {margin}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_is_that_of_students_t() {
        // t = 2.776 for four degrees of freedom; deviation 1.5811.
        let estimate = Estimate::of(&[1.0, 2.0, 3.0, 4.0, 5.0]).unwrap();
        assert_eq!((estimate.to_string().as_str(), estimate.n), ("3.0 ± 2.0", 5));
        assert!((estimate.margin.unwrap() - 1.963).abs() < 0.0005);
        // One of five: t = 4.604.
        let margin = Estimate::among(&[1.0, 2.0, 3.0, 4.0, 5.0], 5).unwrap().margin;
        assert!((margin.unwrap() - 3.256).abs() < 0.0005);
        assert_eq!(
            Estimate::of(&[0.1; 3]),
            Some(Estimate { mean: 0.1, margin: Some(0.0), n: 3, is_non_negative: true })
        );
        assert_eq!(Estimate::of(&[7.0]).unwrap().to_string(), "7");
        assert_eq!(Estimate::of(&[]), None);
    }
}
