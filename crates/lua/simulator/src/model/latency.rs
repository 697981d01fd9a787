//! Distributions of one-way delays: `20ms`, `normal(40ms,10ms)`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use splay_model::quantity::{duration, short_duration_text};
use splay_model::seed::SplitMix64;

use crate::time::Time;

/// A distribution of delays.
#[derive(Debug, Clone, Copy, PartialEq)]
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
        }
    }
}

impl FromStr for Latency {
    type Err = String;

    fn from_str(text: &str) -> Result<Latency, String> {
        let text = text.trim();
        let Some((name, rest)) = text.split_once('(') else { return duration(text).map(Latency::Constant) };
        let inside =
            rest.strip_suffix(')').ok_or_else(|| format!("`{text}` is missing its closing parenthesis"))?;
        let parts: Vec<&str> = inside.split(',').map(str::trim).collect();
        match (name.trim(), &parts[..]) {
            ("normal", [mean, deviation]) => Ok(Latency::Normal(duration(mean)?, duration(deviation)?)),
            ("uniform", [least, most]) => {
                let (least, most) = (duration(least)?, duration(most)?);
                let fits = least <= most;
                fits.then_some(Latency::Uniform(least, most))
                    .ok_or_else(|| format!("`{text}` ends before it begins"))
            }
            ("pareto", [least, shape]) => match shape.parse::<f64>() {
                Ok(shape) if shape > 1.0 && shape.is_finite() => Ok(Latency::Pareto(duration(least)?, shape)),
                _ => Err(format!("`{shape}` is not a shape: a number greater than 1, such as 3")),
            },
            ("exponential", [mean]) => Ok(Latency::Exponential(duration(mean)?)),
            ("lognormal", [mean, deviation]) => match deviation.parse::<f64>() {
                Ok(sigma) => Err(sigma_advice(duration(mean)?, sigma)),
                Err(_) => Ok(Latency::LogNormal(duration(mean)?, duration(deviation)?)),
            },
            _ => Err(format!(
                "`{text}` is not one of uniform(LEAST,MOST), normal(MEAN,DEVIATION), lognormal(MEAN,DEVIATION), \
                 exponential(MEAN), pareto(LEAST,SHAPE)"
            )),
        }
    }
}

/// Papers often describe a log-normal distribution by its median, and the standard deviation of its logarithm.
fn sigma_advice(median: Duration, sigma: f64) -> String {
    let median_ms = median.as_secs_f64() * 1e3;
    let mean_ms = median_ms * (sigma * sigma / 2.0).exp();
    let deviation_ms = mean_ms * (sigma * sigma).exp_m1().sqrt();
    format!(
        "lognormal takes the mean and the standard deviation of the delay, each with a unit; for the median {} and \
         sigma {sigma}, write lognormal({mean_ms:.3}ms,{deviation_ms:.3}ms)",
        short_duration_text(median)
    )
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
        assert!(error.contains("write lognormal(56.657ms,30.195ms)"), "{error}");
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
        ] {
            assert!(bad.parse::<Latency>().is_err(), "{bad}");
        }
    }
}
