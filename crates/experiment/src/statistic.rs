//! The statistics of the samples of a measure, and the endings of their names. Pure.

use splay_model::statistics::{median, percentile};

use crate::interval::mean;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Statistic {
    Count,
    /// Samples per second.
    Rate,
    Median,
    P99,
    Mean,
}

impl Statistic {
    pub const ALL: [Statistic; 5] =
        [Statistic::Count, Statistic::Rate, Statistic::Median, Statistic::P99, Statistic::Mean];

    fn ending(self) -> &'static str {
        match self {
            Statistic::Count => ".count",
            Statistic::Rate => ".rate",
            Statistic::Median => ".median",
            Statistic::P99 => ".p99",
            Statistic::Mean => ".mean",
        }
    }

    /// The name of this statistic of a measure.
    pub fn name(self, measure: &str) -> String {
        format!("{measure}{}", self.ending())
    }

    /// Splits `hops.p99` into measure and statistic.
    pub fn split(name: &str) -> Option<(&str, Statistic)> {
        Statistic::ALL
            .into_iter()
            .find_map(|statistic| Some((name.strip_suffix(statistic.ending())?, statistic)))
    }

    /// Whether it is 0 without samples. The others have no value then.
    pub fn counts(self) -> bool {
        matches!(self, Statistic::Count | Statistic::Rate)
    }

    /// Computes it for the values of a time of this length. May sort them.
    pub fn of(self, values: &mut [f64], seconds: f64) -> Option<f64> {
        if matches!(self, Statistic::Median | Statistic::P99) {
            values.sort_by(f64::total_cmp);
        }
        match self {
            Statistic::Count => Some(values.len() as f64),
            Statistic::Rate => (seconds > 0.0).then(|| values.len() as f64 / seconds),
            Statistic::Median => median(values),
            Statistic::P99 => percentile(values, 0.99),
            Statistic::Mean => mean(values),
        }
    }
}
