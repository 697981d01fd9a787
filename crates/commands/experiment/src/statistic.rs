//! The statistics of the samples of a measure, and the endings of their names. Pure.

use splay_model::statistics::median;

use crate::interval::mean;

/// The units of a percentile in one percent.
const PER_PERCENT: u32 = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Statistic {
    Count,
    /// Samples per second.
    Rate,
    Median,
    /// In millionths, so that its rank is exact.
    Percentile(u32),
    Mean,
}

impl Statistic {
    /// The statistics that each measure has. Other percentiles exist where the experiment names them.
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
        }
    }

    /// Splits `hops.p99.9` into measure and statistic.
    pub fn split(name: &str) -> Option<(&str, Statistic)> {
        let percent = name.rsplit_once(".p").and_then(|(_, number)| number.parse::<f64>().ok());
        let percentile = percent
            .filter(|percent| (0.0..=100.0).contains(percent))
            .map(|percent| Statistic::Percentile((percent * f64::from(PER_PERCENT)).round() as u32));
        let mut statistics = Statistic::STORED.into_iter().chain(percentile);
        statistics.find_map(|statistic| Some((name.strip_suffix(&statistic.name(""))?, statistic)))
    }

    pub fn is_stored(self) -> bool {
        Statistic::STORED.contains(&self)
    }

    /// Whether it is 0 without samples. The others have no value then.
    pub fn counts(self) -> bool {
        matches!(self, Statistic::Count | Statistic::Rate)
    }

    /// Computes it for the values of a time of this length. May sort them.
    pub fn of(self, values: &mut [f64], seconds: f64) -> Option<f64> {
        if matches!(self, Statistic::Median | Statistic::Percentile(_)) {
            values.sort_by(f64::total_cmp);
        }
        match self {
            Statistic::Count => Some(values.len() as f64),
            Statistic::Rate => (seconds > 0.0).then(|| values.len() as f64 / seconds),
            Statistic::Median => median(values),
            Statistic::Percentile(share) => {
                let rank = (values.len() * share as usize).div_ceil(100 * PER_PERCENT as usize);
                values.get(rank.saturating_sub(1)).copied()
            }
            Statistic::Mean => mean(values),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
