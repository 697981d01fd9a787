//! Splits the text of a distribution into its family and its named parameters. Latencies, churn scripts and programs all
//! share this syntax.
//!
//! The usual parameters of some families can go without their names, so `normal(40ms,10ms)` is `normal(mean 40ms, sd 10ms)`.

/// Each family, the parameters that it takes, and the order of those whose names can be left out.
const FAMILIES: [(&str, &str, &[&str]); 9] = [
    ("exponential", "`mean` or `median`", &["mean"]),
    ("weibull", "`shape`, and one of `scale`, `mean` and `median`", &[]),
    (
        "lognormal",
        "`sigma` with `mean` or `median`; `mean` with `median` or `sd`; or `mu`, `sigma` and `unit`",
        &["mean", "sd"],
    ),
    ("pareto", "`shape`, and one of `scale`, `mean` and `median`", &["scale", "shape"]),
    ("lomax", "`shape`, and one of `scale`, `mean` and `median`", &[]),
    ("quantiles", "percentages with their values, as in `quantiles(50% 2h, 80% 8h, 100% 3d)`", &[]),
    ("uniform", "`min` and `max`", &["min", "max"]),
    ("normal", "`mean` and `sd`", &["mean", "sd"]),
    ("poisson", "`mean`", &["mean"]),
];

pub(super) const NAME_HINT: &str =
    "put each parameter's name before its value, as in `exponential(mean 50ms)`";

/// A distribution as it was written. Nobody has checked its values yet.
#[derive(Debug)]
pub struct WrittenDistribution<'a> {
    pub family: &'static str,
    /// Names and values.
    pub(super) parameters: Vec<(&'a str, &'a str)>,
    /// The number of parameters, from the first on, that were written without their names.
    pub(super) unnamed: usize,
    usual: &'static [&'static str],
    /// The error for a missing parameter.
    pub(super) usage: String,
}

impl<'a> WrittenDistribution<'a> {
    pub fn parse(text: &'a str) -> Result<WrittenDistribution<'a>, String> {
        let text = text.trim();
        let parts = text.strip_suffix(')').and_then(|open| open.split_once('('));
        let (name, list) =
            parts.ok_or_else(|| format!("`{text}` is not a distribution such as `exponential(mean 1h)`"))?;
        let name = name.trim().to_lowercase().replace('-', "");
        let Some(&(family, form, usual)) = FAMILIES.iter().find(|(known, ..)| *known == name) else {
            let known = FAMILIES.map(|family| family.0).join(", ");
            return Err(format!("`{name}` is none of the distributions {known}"));
        };
        let usage = format!("`{family}` takes {form}");
        let is_separator = |c: char| c.is_whitespace() || c == '=';
        let (mut parameters, mut unnamed) = (Vec::new(), 0);
        for item in list.split(',').map(str::trim) {
            let is_value = family != "quantiles" && item.starts_with(|c: char| !c.is_alphabetic());
            if is_value && unnamed == parameters.len() && unnamed < usual.len() {
                parameters.push((usual[unnamed], item));
                unnamed += 1;
            } else if !is_value && let Some((key, value)) = item.split_once(is_separator) {
                parameters.push((key, value.trim_start_matches(is_separator)));
            } else if family == "quantiles" {
                return Err(usage);
            } else {
                return Err(format!("{usage}; {NAME_HINT}"));
            }
        }
        // Papers often give the standard deviation of the logarithm in this place.
        if let ("lognormal", 2, [(_, first), (_, second), ..]) = (family, unnamed, &parameters[..])
            && second.parse::<f64>().is_ok()
        {
            return Err(format!(
                "`{text}` is ambiguous: name its parameters, as in `lognormal(median {first}, sigma {second})`; {usage}"
            ));
        }
        Ok(WrittenDistribution { family, parameters, unnamed, usual, usage })
    }

    pub fn has_names(&self) -> bool {
        self.unnamed < self.parameters.len()
    }

    /// The values of the family's usual parameters, in their order. `None`: one is missing, or there are others.
    pub fn usual_values(&self) -> Option<Vec<&'a str>> {
        if self.parameters.len() != self.usual.len() {
            return None;
        }
        let mut values = Vec::new();
        for name in self.usual {
            values.push(self.parameters.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?.1);
        }
        Some(values)
    }
}
