//! Checks a distribution's parameters, and converts those that papers print into those of its formulas.

use std::f64::consts::LN_2;
use std::str::FromStr;

use pxfm::{f_exp, f_expm1, f_log, f_log1p, f_pow, f_tgamma};

use super::syntax::NAME_HINT;
use super::{Distribution, Family, Lengths, WrittenDistribution};
use crate::quantity::{seconds, share};

/// Beyond these shapes and sigmas, the formulas overflow.
const SHAPES: (f64, f64) = (0.06, 1000.0);
const MAX_SIGMA: f64 = 15.0;

/// Its table has 20 entries for each standard deviation.
const MAX_POISSON_MEAN: f64 = 1e6;

/// Numbers without a unit stay as they are, and times become seconds.
impl FromStr for Distribution {
    type Err = String;

    fn from_str(text: &str) -> Result<Distribution, String> {
        parse(text, false)
    }
}

/// Every time needs a unit, as elsewhere in a script.
impl FromStr for Lengths {
    type Err = String;

    fn from_str(text: &str) -> Result<Lengths, String> {
        let lengths = Lengths::of_any_mean(text)?;
        if lengths.mean >= 1e-3 { Ok(lengths) } else { Err("the mean must be at least 1ms".into()) }
    }
}

impl Lengths {
    /// Also accepts times that are too short for a session, such as the delays of packets.
    pub fn of_any_mean(text: &str) -> Result<Lengths, String> {
        let distribution = parse(text, true)?;
        let mean = distribution.family.up_to(distribution.cap).0;
        if mean == f64::INFINITY {
            return Err("this distribution has no finite mean; add a cap, as in `cap 1d`".into());
        }
        Ok(Lengths { distribution, mean })
    }
}

fn parse(text: &str, has_times: bool) -> Result<Distribution, String> {
    let WrittenDistribution { family: name, parameters: given, unnamed, usage, .. } =
        WrittenDistribution::parse(text)?;
    if has_times && name == "poisson" {
        return Err(format!("`{name}` can't describe lengths of time; try `lognormal` or `exponential`"));
    }
    // Without a unit, the first number could as well be a rate or a shape.
    if unnamed > 0
        && !has_times
        && ["exponential", "pareto"].contains(&name)
        && given[0].1.parse::<f64>().is_ok()
    {
        return Err(format!("`{text}` is ambiguous: {NAME_HINT}"));
    }
    let mut parameters = Parameters { given, has_times, usage };
    let cap = parameters.size("cap")?.unwrap_or(f64::INFINITY);
    let family = match name {
        "exponential" => Family::Exponential { mean: parameters.scale(1.0, LN_2)? },
        "weibull" => {
            let shape = parameters.shape()?;
            let scale = parameters.scale(f_tgamma(1.0 + 1.0 / shape), f_pow(LN_2, 1.0 / shape))?;
            Family::Weibull { shape, scale }
        }
        "lognormal" => parameters.log_normal()?,
        "pareto" | "lomax" => parameters.pareto(name == "lomax")?,
        "quantiles" => parameters.quantiles()?,
        "uniform" => match (parameters.value("min")?, parameters.value("max")?) {
            (Some(least), Some(most)) if least <= most => Family::Quantiles(vec![(0.0, least), (1.0, most)]),
            (Some(_), Some(_)) => return Err(format!("`{text}` ends before it begins")),
            _ => return Err(parameters.usage),
        },
        "normal" => match (parameters.value("mean")?, parameters.size("sd")?) {
            (Some(mean), Some(deviation)) => Family::Normal { mean, deviation },
            _ => return Err(parameters.usage),
        },
        _ => poisson(parameters.number("mean")?.ok_or_else(|| parameters.usage.clone())?)?,
    };
    match parameters.given.first() {
        Some((key, value)) => Err(format!("`{key} {value}` doesn't belong here: {}", parameters.usage)),
        None => Ok(Distribution { text: text.trim().to_owned(), family, cap }),
    }
}

/// The parameters that haven't been used yet.
struct Parameters<'a> {
    given: Vec<(&'a str, &'a str)>,
    has_times: bool,
    /// The error for a missing parameter.
    usage: String,
}

impl<'a> Parameters<'a> {
    fn take(&mut self, key: &str) -> Option<&'a str> {
        let index = self.given.iter().position(|(given, _)| given.eq_ignore_ascii_case(key))?;
        Some(self.given.remove(index).1)
    }

    /// Takes a parameter that has no unit.
    fn number(&mut self, key: &str) -> Result<Option<f64>, String> {
        let Some(text) = self.take(key) else { return Ok(None) };
        let number = text.parse().ok().filter(|number: &f64| number.is_finite());
        number.map(Some).ok_or_else(|| format!("`{key}` must be a number without a unit, not `{text}`"))
    }

    fn read_value(&self, key: &str, text: &str) -> Result<f64, String> {
        if self.has_times && text.parse::<f64>().is_ok_and(|number| number != 0.0) {
            return Err(format!("`{key} {text}` needs a unit, as in 30s, 5m or 2h"));
        }
        if !self.has_times && text.ends_with('M') {
            return Err(format!("`{key} {text}` is ambiguous: write a million as 1e6, or a minute as 1m"));
        }
        let value = seconds(text).ok().filter(|value| value.abs() < 1e100);
        value.ok_or_else(|| format!("`{key} {text}` has neither a number nor a time such as 30s"))
    }

    /// Takes a parameter in the unit of the distribution's values.
    fn value(&mut self, key: &str) -> Result<Option<f64>, String> {
        self.take(key).map(|text| self.read_value(key, text)).transpose()
    }

    /// Takes a positive value.
    fn size(&mut self, key: &str) -> Result<Option<f64>, String> {
        match self.value(key)? {
            Some(..=0.0) => Err(format!("`{key}` must be more than 0")),
            size => Ok(size),
        }
    }

    fn shape(&mut self) -> Result<f64, String> {
        let ((least, most), shape) = (SHAPES, self.number("shape")?.ok_or_else(|| self.usage.clone())?);
        if (least..=most).contains(&shape) {
            Ok(shape)
        } else {
            Err(format!("`shape` must be between {least} and {most}"))
        }
    }

    /// Takes the scale, the mean or the median. `mean` and `median` are those of a scale of 1.
    fn scale(&mut self, mean: f64, median: f64) -> Result<f64, String> {
        for (key, factor) in [("scale", 1.0), ("mean", mean), ("median", median)] {
            match self.size(key)? {
                Some(_) if factor == f64::INFINITY => {
                    return Err(
                        "with a shape of 1 or less, the mean is infinite; give the `median` or the `scale`"
                            .into(),
                    );
                }
                Some(size) => return Ok(size / factor),
                None => {}
            }
        }
        Err(self.usage.clone())
    }

    fn pareto(&mut self, shifted: bool) -> Result<Family, String> {
        let (shape, least) = (self.shape()?, if shifted { 0.0 } else { 1.0 });
        let mean = if shape > 1.0 { least + 1.0 / (shape - 1.0) } else { f64::INFINITY };
        let scale = self.scale(mean, least + f_expm1(LN_2 / shape))?;
        Ok(Family::Pareto { shape, scale, shifted })
    }

    fn log_normal(&mut self) -> Result<Family, String> {
        let given = (self.number("sigma")?, self.number("mu")?, self.size("median")?, self.size("mean")?);
        let (sigma, median) = match given {
            (Some(sigma), None, Some(median), None) => (sigma, median),
            (Some(sigma), None, None, Some(mean)) => (sigma, mean / f_exp(sigma * sigma / 2.0)),
            (Some(sigma), Some(mu), None, None) => {
                let unit = self.size("unit")?.or((!self.has_times).then_some(1.0));
                let unit = unit.ok_or("`mu` is the logarithm of a time, so add its unit, as in `unit 1m`")?;
                (sigma, unit * f_exp(mu))
            }
            (None, None, Some(median), Some(mean)) if mean > median => {
                ((2.0 * f_log(mean / median)).sqrt(), median)
            }
            (None, None, Some(_), Some(_)) => return Err("the mean must be greater than the median".into()),
            (None, None, None, Some(mean)) => {
                let variation = self.size("sd")?.ok_or_else(|| self.usage.clone())? / mean;
                let variance = f_log1p(variation * variation);
                (variance.sqrt(), mean / f_exp(variance / 2.0))
            }
            _ => return Err(self.usage.clone()),
        };
        if sigma <= 0.0 || sigma > MAX_SIGMA {
            return Err(format!("`sigma` must be more than 0, and at most {MAX_SIGMA}"));
        }
        if !(1e-200..1e100).contains(&median) {
            return Err("`mu` is too far from 0; it's the logarithm of the median".into());
        }
        Ok(Family::LogNormal { sigma, median })
    }

    fn quantiles(&mut self) -> Result<Family, String> {
        let mut points: Vec<(f64, f64)> = Vec::new();
        for (key, text) in std::mem::take(&mut self.given) {
            if !key.ends_with('%') {
                return Err(self.usage.clone());
            }
            let (share, value) = (share(key)?, self.read_value(key, text)?);
            if points.is_empty() && share > 0.0 {
                points.push((0.0, 0.0));
            }
            if points.last().is_some_and(|last| share <= last.0 || value < last.1) {
                return Err(format!(
                    "`{key} {text}` is out of order: percentages and values must both ascend"
                ));
            }
            points.push((share, value));
        }
        match points.last() {
            Some((1.0, _)) => Ok(Family::Quantiles(points)),
            _ => Err("the quantiles must end with the greatest value, as in `100% 3d`".into()),
        }
    }
}

/// Tabulates the counts within ten standard deviations of the mean, and a few more for small means.
fn poisson(mean: f64) -> Result<Family, String> {
    if !(0.0..=MAX_POISSON_MEAN).contains(&mean) {
        return Err(format!("`mean` must be between 0 and {MAX_POISSON_MEAN}"));
    }
    let reach = 10.0 * mean.sqrt();
    let first = (mean - reach).floor().max(0.0);
    let (mut cumulative, mut weight, mut total) = (Vec::new(), 1.0, 0.0);
    for count in first as u32..(mean + reach) as u32 + 20 {
        total += weight;
        cumulative.push(total);
        weight *= mean / f64::from(count + 1);
    }
    cumulative.iter_mut().for_each(|below| *below /= total);
    Ok(Family::Poisson { first, cumulative })
}
