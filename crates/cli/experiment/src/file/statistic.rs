//! The statistics of the samples of a measure, and the endings of their names. Pure.

use std::cmp::Ordering;

use splay_model::statistics::median;

use crate::file::decimal::ClockError;

/// The units of a percentile in one percent.
pub const PER_PERCENT: u32 = 10_000;

/// Parses a percentage such as `99.9` into millionths. It has only one spelling.
pub fn percent(text: &str) -> Option<u32> {
    let percent = text.parse::<f64>().ok().filter(|percent| (0.0..=100.0).contains(percent))?;
    let share = (percent * f64::from(PER_PERCENT)).round() as u32;
    ((f64::from(share) / f64::from(PER_PERCENT)).to_string() == text).then_some(share)
}

/// How many of `count` values make up at least this many millionths.
pub fn rank(count: usize, share: u32) -> usize {
    (count * share as usize).div_ceil(100 * PER_PERCENT as usize)
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Statistic {
    Count,
    /// Samples per second.
    Rate,
    Median,
    /// In millionths, so that its rank is exact.
    Percentile(u32),
    Mean,
    /// The share of the samples above a threshold.
    Above(f64),
    Below(f64),
}

impl Statistic {
    /// The statistics that each measure has. The others exist where the experiment names them.
    pub const STORED: [Statistic; 5] = [
        Statistic::Count,
        Statistic::Rate,
        Statistic::Median,
        Statistic::Percentile(99 * PER_PERCENT),
        Statistic::Mean,
    ];

    /// The name of this statistic of a measure.
    pub fn name(self, measure: &str) -> String {
        match self {
            Statistic::Count => format!("{measure}.count"),
            Statistic::Rate => format!("{measure}.rate"),
            Statistic::Median => format!("{measure}.median"),
            Statistic::Percentile(share) => {
                format!("{measure}.p{}", f64::from(share) / f64::from(PER_PERCENT))
            }
            Statistic::Mean => format!("{measure}.mean"),
            Statistic::Above(threshold) => format!("{measure}.above{threshold}"),
            Statistic::Below(threshold) => format!("{measure}.below{threshold}"),
        }
    }

    /// Splits `hops.p99.9` into measure and statistic.
    pub fn split(name: &str) -> Option<(&str, Statistic)> {
        let threshold = |word: &str, statistic: fn(f64) -> Statistic| {
            let (measure, number) = name.rsplit_once(word)?;
            Some((measure, statistic(number.parse().ok().filter(|number: &f64| number.is_finite())?)))
        };
        let (measure, word) = name.rsplit_once('.')?;
        let plain = match word {
            "count" => Some(Statistic::Count),
            "rate" => Some(Statistic::Rate),
            "median" => Some(Statistic::Median),
            "mean" => Some(Statistic::Mean),
            _ => None,
        };
        let percentile = || {
            let (measure, number) = name.rsplit_once(".p")?;
            Some((measure, Statistic::Percentile(percent(number)?)))
        };
        plain
            .map(|statistic| (measure, statistic))
            .or_else(percentile)
            .or_else(|| threshold(".above", Statistic::Above))
            .or_else(|| threshold(".below", Statistic::Below))
    }

    pub fn is_stored(self) -> bool {
        Statistic::STORED.contains(&self)
    }

    /// Whether it is 0 without samples. The others have no value then.
    pub fn counts(self) -> bool {
        matches!(self, Statistic::Count | Statistic::Rate)
    }

    /// A latency's count, rate and mean are those of the successful requests. Its distribution has all of them.
    pub fn is_of_successes(self) -> bool {
        matches!(self, Statistic::Count | Statistic::Rate | Statistic::Mean)
    }

    /// Computes it for the values of a time of this length. May sort them.
    pub fn of(self, values: &mut [f64], seconds: f64) -> Option<f64> {
        if matches!(self, Statistic::Median | Statistic::Percentile(_)) {
            splay_model::statistics::sort(values);
        }
        match self {
            Statistic::Count => Some(values.len() as f64),
            Statistic::Rate => (seconds > 0.0).then(|| values.len() as f64 / seconds),
            Statistic::Median => median(values),
            Statistic::Percentile(share) => values.get(rank(values.len(), share).saturating_sub(1)).copied(),
            Statistic::Mean => mean(values),
            Statistic::Above(threshold) => share(values, threshold, Ordering::Greater),
            Statistic::Below(threshold) => share(values, threshold, Ordering::Less),
        }
    }
}

/// The mean of equal values is that value, which a sum would round. `None`: there is no value.
pub fn mean(values: &[f64]) -> Option<f64> {
    let first = *values.first()?;
    let are_equal = values.iter().all(|value| *value == first);
    Some(if are_equal { first } else { values.iter().sum::<f64>() / values.len() as f64 })
}

/// The share of the values on one side of a threshold.
fn share(values: &[f64], threshold: f64, side: Ordering) -> Option<f64> {
    let error = ClockError::of(values);
    let is_counted = |value: &&f64| value.total_cmp(&threshold) == side && !error.is_same(**value, threshold);
    let count = values.iter().filter(is_counted).count();
    (!values.is_empty()).then(|| count as f64 / values.len() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_at_the_threshold_is_neither_above_nor_below() {
        for (ending, expected) in
            [("above0.50", 0.5), ("below5e-1", 0.25), ("above-1", 0.75), ("below-1", 0.0)]
        {
            let name = format!("delay.{ending}");
            let (measure, statistic) = Statistic::split(&name).unwrap();
            let share = statistic.of(&mut [-1.0, 0.5, 2.0, f64::INFINITY], 1.0);
            assert_eq!((measure, share), ("delay", Some(expected)), "{name}");
        }
        for name in ["a.above", "a.abovenan", "a.belowinf", "a.above5ms"] {
            assert_eq!(Statistic::split(name), None, "{name}");
        }
    }

    #[test]
    fn a_percentile_is_the_value_of_its_rank() {
        let mut values: Vec<f64> = (1..=1000).rev().map(f64::from).collect();
        for (ending, expected) in
            [("p0", 1.0), ("p7", 70.0), ("p99.9", 999.0), ("p99.95", 1000.0), ("p100", 1000.0)]
        {
            let name = format!("get.put.{ending}");
            let (measure, statistic) = Statistic::split(&name).unwrap();
            assert_eq!((measure, statistic.of(&mut values, 1.0)), ("get.put", Some(expected)), "{name}");
        }
        for name in ["a.p999", "a.p", "a.p1e1", "a.p-1", "a.pnan", "a.p99.99999"] {
            assert_eq!(Statistic::split(name), None, "{name}");
        }
    }
}
