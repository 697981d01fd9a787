//! Probability distributions as papers print them, such as `weibull(shape 0.59, median 40m)`. Latencies, churn scripts and Lua
//! programs all draw from these.
//!
//! A draw turns one uniform number into a value through the quantile function, so the caller decides which stream it comes from.
//! The maths comes from `pxfm`, which rounds correctly. The client, the controller and each splayd expand a script separately,
//! and the last bit of the C library's results would differ between their machines.

mod parse;
mod syntax;
#[cfg(test)]
pub(crate) mod tests;

use std::f64::consts::{SQRT_2, TAU};
use std::fmt;

use pxfm::{f_erfc, f_erfcinv, f_exp, f_expm1, f_log, f_log1p, f_pow, f_tgamma};

pub use syntax::WrittenDistribution;

/// Newton's method gains a constant factor with each step even in the heaviest tail, and then converges within a few.
const MAX_STEPS: u32 = 200;

/// A distribution of real numbers. Times are in seconds.
#[derive(Debug, Clone, PartialEq)]
pub struct Distribution {
    /// As the user wrote it.
    text: String,
    family: Family,
    /// Greater values become this one, so the quantiles below it stay as they were published. Infinite without a cap.
    cap: f64,
}

#[derive(Debug, Clone, PartialEq)]
enum Family {
    Exponential {
        mean: f64,
    },
    Weibull {
        shape: f64,
        scale: f64,
    },
    LogNormal {
        sigma: f64,
        median: f64,
    },
    /// Pareto's first kind, whose least value is the scale. Lomax's distribution is `shifted` to begin at 0.
    Pareto {
        shape: f64,
        scale: f64,
        shifted: bool,
    },
    /// Ascending shares from 0 to 1 with their values, joined by straight lines.
    Quantiles(Vec<(f64, f64)>),
    Normal {
        mean: f64,
        deviation: f64,
    },
    /// The cumulative probabilities of the counts from `first` on.
    Poisson {
        first: f64,
        cumulative: Vec<f64>,
    },
}

impl Distribution {
    /// The value below which this share of all values lies. For a uniform `share` from 0 to below 1, that is a random draw.
    pub fn quantile(&self, share: f64) -> f64 {
        let hazard = || -f_log1p(-share);
        // A share of 0 would give an infinite value.
        let score = || -SQRT_2 * f_erfcinv(2.0 * share.max(f64::EPSILON / 4.0));
        let value = match self.family {
            Family::Exponential { mean } => mean * hazard(),
            Family::Weibull { shape, scale } => scale * f_pow(hazard(), 1.0 / shape),
            Family::LogNormal { sigma, median } => median * f_exp(sigma * score()),
            Family::Pareto { shape, scale, shifted: true } => scale * f_expm1(hazard() / shape),
            Family::Pareto { shape, scale, shifted: false } => scale * f_exp(hazard() / shape),
            Family::Quantiles(ref points) => {
                let next = points.partition_point(|point| point.0 <= share).clamp(1, points.len() - 1);
                let ((from, low), (to, high)) = (points[next - 1], points[next]);
                low + (high - low) * (share - from) / (to - from)
            }
            Family::Normal { mean, deviation } => mean + deviation * score(),
            Family::Poisson { first, ref cumulative } => {
                first + cumulative.partition_point(|below| *below <= share) as f64
            }
        };
        value.min(self.cap)
    }
}

impl fmt::Display for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A distribution of lengths of time with a finite mean, which is what a steady state needs. A negative value counts as 0.
#[derive(Debug, Clone, PartialEq)]
pub struct Lengths {
    distribution: Distribution,
    mean: f64,
}

impl Lengths {
    /// In seconds.
    pub fn mean(&self) -> f64 {
        self.mean
    }

    /// See [`Distribution::quantile`].
    pub fn quantile(&self, share: f64) -> f64 {
        self.distribution.quantile(share).max(0.0)
    }

    /// The quantile function of the time that is left of a period under way; `None`: that time exceeds `horizon`.
    ///
    /// A random instant is more likely to fall into a long period than into a short one. The time that is left then has the CDF
    /// `E[min(X, x)] / E[X]`. That function is concave, so Newton's method approaches the answer from below.
    pub fn remaining(&self, share: f64, horizon: f64) -> Option<f64> {
        let (target, mut time) = (share * self.mean, share * self.mean);
        for _ in 0..MAX_STEPS {
            if time > horizon {
                return None;
            }
            let (limited_mean, survival) = self.distribution.family.up_to(time);
            if target - limited_mean <= target * 1e-12 || survival <= 0.0 {
                break;
            }
            time += (target - limited_mean) / survival;
        }
        Some(time.min(self.distribution.cap))
    }
}

impl fmt::Display for Lengths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.distribution.fmt(f)
    }
}

impl Family {
    /// `E[min(X, limit)]`, and its derivative `P(X > limit)`. For an infinite limit, the first is the mean.
    fn up_to(&self, limit: f64) -> (f64, f64) {
        match *self {
            Family::Exponential { mean } => (-mean * f_expm1(-limit / mean), f_exp(-limit / mean)),
            Family::Weibull { shape, scale } => weibull_up_to(shape, scale, limit),
            Family::LogNormal { sigma, median } => {
                let above = |score: f64| f_erfc(score / SQRT_2) / 2.0;
                let score = f_log(limit / median) / sigma;
                let (of_shorter, survival) =
                    (median * f_exp(sigma * sigma / 2.0) * above(sigma - score), above(score));
                (if survival > 0.0 { of_shorter + limit * survival } else { of_shorter }, survival)
            }
            Family::Pareto { shape, scale, shifted } => {
                let least = if shifted { 0.0 } else { scale };
                let log = f_log1p((limit - least).max(0.0) / scale);
                let tail = if shape == 1.0 { log } else { f_expm1((1.0 - shape) * log) / (1.0 - shape) };
                (limit.min(least) + scale * tail, f_exp(-shape * log))
            }
            Family::Quantiles(ref points) => quantiles_up_to(points, limit),
            Family::Normal { mean, deviation } => normal_up_to(mean, deviation, limit),
            Family::Poisson { .. } => unreachable!("counts are never lengths"),
        }
    }
}

/// Integrates the survival function from 0, as the difference between the mean excesses over 0 and over the limit.
fn normal_up_to(mean: f64, deviation: f64, limit: f64) -> (f64, f64) {
    let above = |score: f64| f_erfc(score / SQRT_2) / 2.0;
    let excess = |score: f64| deviation * (f_exp(-score * score / 2.0) / TAU.sqrt() - score * above(score));
    let score = (limit - mean) / deviation;
    let beyond_limit = if limit == f64::INFINITY { 0.0 } else { excess(score) };
    (excess(-mean / deviation) - beyond_limit, above(score))
}

/// Sums the series of the lower incomplete gamma function (Abramowitz and Stegun, 6.5.29).
fn weibull_up_to(shape: f64, scale: f64, limit: f64) -> (f64, f64) {
    let (order, hazard) = (1.0 / shape, f_pow(limit / scale, shape));
    // Nothing is left of the tail here, and the terms would soon overflow.
    if hazard > 500.0 {
        return (scale * f_tgamma(1.0 + order), 0.0);
    }
    let (mut sum, mut term, mut divisor) = (1.0, 1.0, order);
    while term > sum * f64::EPSILON {
        divisor += 1.0;
        term *= hazard / divisor;
        sum += term;
    }
    let survival = f_exp(-hazard);
    (limit * (survival * sum), survival)
}

fn quantiles_up_to(points: &[(f64, f64)], limit: f64) -> (f64, f64) {
    if limit < points[0].1 {
        return (limit, 1.0);
    }
    let mut area = points[0].1;
    for (&(from, low), &(to, high)) in points.iter().zip(&points[1..]) {
        if limit < high {
            let below = from + (to - from) * (limit - low) / (high - low);
            return (area + (limit - low) * (1.0 - (from + below) / 2.0), 1.0 - below);
        }
        area += (high - low) * (1.0 - (from + to) / 2.0);
    }
    (area, 0.0)
}
