//! Distributions of one-way delays: `20ms`, `normal(40ms,10ms)`, `weibull(shape 2, median 40ms)`.
//!
//! Every packet draws a delay, so the usual distributions have faster formulas here than their quantile functions.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use splay_model::distribution::{Lengths, WrittenDistribution};
use splay_model::quantity::{duration, short_duration_text};
use splay_model::script::MAX_TIME;
use splay_model::seed::SplitMix64;

use crate::time::Time;

/// A distribution of delays.
#[derive(Debug, Clone, PartialEq)]
pub enum Latency {
    /// The same delay for all packets.
    Constant(Duration),
    /// Uniformly distributed between two delays.
    Uniform(Duration, Duration),
    /// Normal distribution with this mean and standard deviation. Negative delays become zero, which matters
    /// unless the mean is well above the deviation.
    Normal(Duration, Duration),
    /// Pareto distribution: the least delay, and a shape above 1 that makes the tail thinner. The mean is
    /// `least * shape / (shape - 1)`.
    Pareto(Duration, f64),
    /// Exponential distribution with this mean.
    Exponential(Duration),
    /// Log-normal distribution whose delays have this mean and standard deviation.
    LogNormal(Duration, Duration),
    /// Any other distribution of times.
    General(Arc<Lengths>),
}

impl Latency {
    /// No delay.
    pub const NONE: Latency = Latency::Constant(Duration::ZERO);

    /// Mean, for paths and timers.
    pub fn mean(&self) -> Duration {
        match *self {
            Latency::Constant(mean)
            | Latency::Normal(mean, _)
            | Latency::Exponential(mean)
            | Latency::LogNormal(mean, _) => mean,
            Latency::Uniform(least, most) => (least + most) / 2,
            Latency::Pareto(least, shape) => least.mul_f64(shape / (shape - 1.0)),
            Latency::General(ref lengths) => Duration::from_secs_f64(lengths.mean()),
        }
    }

    /// Returns a random delay in nanoseconds. A constant takes nothing from the generator.
    pub(super) fn draw(&self, random: &mut SplitMix64) -> Time {
        let nanoseconds = |of: Duration| of.as_nanos() as f64;
        // `as` saturates: negative delays become zero.
        match *self {
            Latency::Constant(delay) => delay.as_nanos() as Time,
            Latency::Uniform(least, most) => {
                (nanoseconds(least) + random.unit() * nanoseconds(most - least)) as Time
            }
            Latency::Normal(mean, deviation) => {
                (nanoseconds(mean) + nanoseconds(deviation) * random.normal()) as Time
            }
            // The inverse of the distribution function, at a number that is never 0.
            Latency::Pareto(least, shape) => {
                (nanoseconds(least) * (1.0 - random.unit()).powf(-1.0 / shape)) as Time
            }
            Latency::Exponential(mean) => (nanoseconds(mean) * -(1.0 - random.unit()).ln()) as Time,
            Latency::LogNormal(mean, deviation) => {
                // The variance of the logarithm.
                let variance = (nanoseconds(deviation) / nanoseconds(mean)).powi(2).ln_1p();
                (nanoseconds(mean) * (variance.sqrt() * random.normal() - variance / 2.0).exp()) as Time
            }
            Latency::General(ref lengths) => (lengths.quantile(random.unit()) * 1e9) as Time,
        }
    }
}

impl FromStr for Latency {
    type Err = String;

    fn from_str(text: &str) -> Result<Latency, String> {
        let text = text.trim();
        if !text.contains('(') {
            return duration(text).map(Latency::Constant);
        }
        let written = WrittenDistribution::parse(text)?;
        let general = || Lengths::of_any_mean(text);
        // Without names, a number is in seconds, as in the other options of a network. With them, it needs a unit.
        if written.has_names() {
            general()?;
        }
        match (written.family, written.usual_values().as_deref()) {
            ("normal", Some([mean, deviation])) => Ok(Latency::Normal(duration(mean)?, duration(deviation)?)),
            ("uniform", Some([least, most])) => {
                let (least, most) = (duration(least)?, duration(most)?);
                let fits = least <= most;
                fits.then_some(Latency::Uniform(least, most))
                    .ok_or_else(|| format!("`{text}` ends before it begins"))
            }
            ("pareto", Some([least, shape])) => match shape.parse::<f64>() {
                Ok(shape) if shape > 1.0 && shape.is_finite() => Ok(Latency::Pareto(duration(least)?, shape)),
                _ => Err(format!("`{shape}` is not a shape: a number greater than 1, such as 3")),
            },
            ("exponential", Some([mean])) => Ok(Latency::Exponential(duration(mean)?)),
            ("lognormal", Some([mean, deviation])) => {
                Ok(Latency::LogNormal(duration(mean)?, duration(deviation)?))
            }
            _ => {
                let lengths = general()?;
                if lengths.mean() > MAX_TIME.as_secs_f64() {
                    return Err(format!("the mean of `{text}` is longer than any run"));
                }
                Ok(Latency::General(Arc::new(lengths)))
            }
        }
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Latency::Constant(delay) => f.write_str(&short_duration_text(delay)),
            Latency::Uniform(least, most) => {
                write!(f, "uniform({},{})", short_duration_text(least), short_duration_text(most))
            }
            Latency::Normal(mean, deviation) => {
                write!(f, "normal({},{})", short_duration_text(mean), short_duration_text(deviation))
            }
            Latency::Exponential(mean) => write!(f, "exponential({})", short_duration_text(mean)),
            Latency::LogNormal(mean, deviation) => {
                write!(f, "lognormal({},{})", short_duration_text(mean), short_duration_text(deviation))
            }
            Latency::Pareto(least, shape) => write!(f, "pareto({},{shape})", short_duration_text(least)),
            Latency::General(ref lengths) => write!(f, "{lengths}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Mean and standard deviation of many delays, in milliseconds.
    fn measured(text: &str) -> (f64, f64) {
        let latency: Latency = text.parse().unwrap();
        assert_eq!(latency.to_string(), text);
        let mut random = SplitMix64::new(11);
        let draws: Vec<f64> = (0..200_000).map(|_| latency.draw(&mut random) as f64 / 1e6).collect();
        let mean = draws.iter().sum::<f64>() / draws.len() as f64;
        let variance = draws.iter().map(|draw| (draw - mean).powi(2)).sum::<f64>() / draws.len() as f64;
        assert!((mean / (latency.mean().as_secs_f64() * 1e3) - 1.0).abs() < 0.01, "{text}: mean {mean}");
        (mean, variance.sqrt())
    }

    #[test]
    fn means_and_deviations_are_those_of_the_formulas() {
        let near = |measured: f64, expected: f64| (measured / expected - 1.0).abs() < 0.02;
        let (mean, deviation) = measured("20ms");
        assert_eq!((mean, deviation < 1e-9), (20.0, true));
        // (b - a) / sqrt(12) = 20 / 3.4641
        let (mean, deviation) = measured("uniform(10ms,30ms)");
        assert!(near(mean, 20.0) && near(deviation, 5.7735), "{mean} {deviation}");
        let (mean, deviation) = measured("normal(40ms,10ms)");
        assert!(near(mean, 40.0) && near(deviation, 10.0), "{mean} {deviation}");
        // Shape 5: mean 20 * 5/4 = 25; deviation 20 / 4 * sqrt(5 / 3) = 6.455
        let (mean, deviation) = measured("pareto(20ms,5)");
        assert!(near(mean, 25.0) && near(deviation, 6.455), "{mean} {deviation}");
        let (mean, deviation) = measured("exponential(50ms)");
        assert!(near(mean, 50.0) && near(deviation, 50.0), "{mean} {deviation}");
        let (mean, deviation) = measured("lognormal(50ms,20ms)");
        assert!(near(mean, 50.0) && near(deviation, 20.0), "{mean} {deviation}");
    }

    #[test]
    fn quantiles_are_those_of_scipy() {
        // `expon(scale=50)` and `lognorm(s=0.385253, scale=46.42383)` at 0.1, 0.5 and 0.99
        for (text, expected) in [
            ("exponential(50ms)", [5.268, 34.657, 230.259]),
            ("lognormal(50ms,20ms)", [28.335, 46.424, 113.755]),
        ] {
            let (latency, mut random) = (text.parse::<Latency>().unwrap(), SplitMix64::new(11));
            let mut draws: Vec<Time> = (0..200_000).map(|_| latency.draw(&mut random)).collect();
            draws.sort_unstable();
            for (index, expected) in [20_000, 100_000, 198_000].into_iter().zip(expected) {
                let found = draws[index] as f64 / 1e6;
                assert!((found / expected - 1.0).abs() < 0.02, "{text}: {found}, not {expected}");
            }
        }
    }

    #[test]
    fn a_sigma_is_not_taken_for_seconds() {
        let error = "lognormal(50ms,0.5)".parse::<Latency>().unwrap_err();
        assert!(error.contains("`lognormal(median 50ms, sigma 0.5)`"), "{error}");
    }

    #[test]
    fn the_distributions_of_churn_are_latencies() {
        // The means and deviations follow from the formulas of each family.
        for (text, expected) in [
            ("lognormal(median 50ms, sigma 0.5)", [56.657, 30.195]),
            ("weibull(shape 2, scale 100us)", [0.088_623, 0.046_325]),
            ("quantiles(0% 10ms, 100% 30ms)", [20.0, 5.7735]),
            ("exponential(50ms, cap 50ms)", [31.606, 17.952]),
        ] {
            let (mean, deviation) = measured(text);
            for (found, expected) in [mean, deviation].into_iter().zip(expected) {
                assert!((found / expected - 1.0).abs() < 0.02, "{text}: {found}, not {expected}");
            }
        }
        for (short, named) in [
            ("normal(40ms,10ms)", "normal(sd 10ms, mean 40ms)"),
            ("pareto(20ms,3)", "pareto(shape 3, scale 20ms)"),
        ] {
            assert_eq!(short.parse::<Latency>().unwrap(), named.parse().unwrap());
        }
    }

    #[test]
    fn refuses_what_it_cannot_be() {
        for bad in [
            "",
            "fast",
            "normal(1ms)",
            "normal(1ms,2ms",
            "uniform(3ms,2ms)",
            "pareto(1ms,1)",
            "poisson(1ms,2ms)",
            "exponential(1ms,2ms)",
            "lognormal(1ms)",
            "exponential(mean 20)",
            "lomax(shape 1, scale 1ms)",
            "lognormal(median 1h, sigma 15)",
        ] {
            assert!(bad.parse::<Latency>().is_err(), "{bad}");
        }
    }
}
