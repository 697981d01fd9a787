//! The keys `tolerance` and `differs` of a plot: how far a measured value may be from its reference.

use std::fmt;

use splay_chart::number;
use splay_common::failure::Failure;
use toml::de::DeValue;

use crate::file::decimal::ROUNDING_ERROR;
use crate::file::level::Level;
use crate::file::source::{Lines, Value, text_of};

/// Relative error of a sum of floating-point numbers.
const LAST_BITS: f64 = 1e-12;

/// The greatest distance from a reference: the sum of both parts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Tolerance {
    /// Fraction of the reference.
    pub relative: f64,
    pub absolute: f64,
}

impl Tolerance {
    /// Reads `10%`, `0.5` or `10% + 0.5`.
    pub fn parse(text: &str) -> Option<Tolerance> {
        let amount =
            |text: &str| text.trim().parse().ok().filter(|&most: &f64| most >= 0.0 && most.is_finite());
        let Some((percent, rest)) = text.split_once('%') else {
            return Some(Tolerance { relative: 0.0, absolute: amount(text)? });
        };
        let absolute = if rest.is_empty() { 0.0 } else { amount(rest.trim_start().strip_prefix('+')?)? };
        Some(Tolerance { relative: amount(percent).filter(|percent| *percent > 0.0)? / 100.0, absolute })
    }

    pub fn allows(self, reference: f64, measured: f64) -> bool {
        let allowed = self.relative * reference.abs() + self.absolute;
        // The last bits of a mean are no difference.
        (measured - reference).abs() <= allowed * (1.0 + ROUNDING_ERROR) + reference.abs() * LAST_BITS
    }
}

impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (percent, absolute) = ((self.relative * 1e6).round() / 1e4, self.absolute);
        match (self.relative > 0.0, absolute > 0.0) {
            (true, true) => write!(f, "{percent} % + {absolute}"),
            (true, false) => write!(f, "{percent} %"),
            (false, _) => write!(f, "{absolute}"),
        }
    }
}

/// A value that is known to differ from its reference.
#[derive(Debug, Clone, PartialEq)]
pub struct Difference {
    /// `None`: at any x.
    pub x: Option<String>,
    pub reference: f64,
    pub measured: f64,
    pub cause: String,
}

impl Difference {
    /// Whether it is about this value of a reference. A file has that with the digits of the printed table.
    pub fn is_about(&self, x: &str, reference: f64) -> bool {
        number(self.reference) == number(reference)
            && self.x.as_ref().is_none_or(|own| Level::parse(own) == Level::parse(x))
    }

    pub fn read_all(lines: &Lines<'_>, list: Value<'_, '_>) -> Result<Vec<Difference>, Failure> {
        let wrong = |value| {
            let message = "`differs` is a list of tables with these keys: { reference = 35, measured = 50, cause = \"...\" }";
            lines.error(lines.of(value), message)
        };
        let DeValue::Array(items) = list.get_ref() else { return Err(wrong(list)) };
        items.iter().map(|item| Difference::read(item.get_ref()).ok_or_else(|| wrong(item))).collect()
    }

    fn read(item: &DeValue<'_>) -> Option<Difference> {
        let keys = item.as_table().filter(|keys| keys.len() == 3 + usize::from(keys.contains_key("x")))?;
        let text = |key: &str| text_of(keys.get(key)?.get_ref());
        let finite = |key| text(key)?.parse().ok().filter(|value: &f64| value.is_finite());
        Some(Difference {
            x: match keys.get("x") {
                Some(x) => Some(text_of(x.get_ref())?),
                None => None,
            },
            reference: finite("reference")?,
            measured: finite("measured")?,
            cause: text("cause")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_parts_add_up() {
        let tolerance = Tolerance::parse("10 % + 0.5").unwrap();
        assert_eq!(tolerance.to_string(), "10 % + 0.5");
        assert!(
            tolerance.allows(-10.0, -11.5) && tolerance.allows(0.0, 0.5) && !tolerance.allows(10.0, 8.49)
        );
        for wrong in ["", "0%", "-1", "5% 1", "5% + 1%", "1 + 5%", "5% + -1", "inf", "5% +"] {
            assert_eq!(Tolerance::parse(wrong), None, "{wrong}");
        }
    }
}
