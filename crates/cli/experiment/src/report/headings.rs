//! The heading and the scale of a table's column. Only the table's own `labels` decide them.

use splay_chart::{data_unit, number, prefix_of};

use crate::file::decimal::product;
use crate::file::level::Level;
use crate::file::table_spec::Label;

/// The text above a column, and the factor of its numbers.
#[derive(Debug, Clone)]
pub struct Heading {
    pub text: String,
    pub times: f64,
    /// The unit that the file gives for the multiplied numbers.
    pub unit: Option<String>,
}

impl Heading {
    /// The name as it is, with the numbers of `runs.csv`.
    pub fn plain(name: &str) -> Heading {
        Heading { text: name.to_owned(), times: 1.0, unit: None }
    }

    /// `ending` says what's special about the column's numbers. It comes before their unit.
    pub fn of(name: &str, label: Option<&Label>, ending: &str) -> Heading {
        let Label { text, unit, times } = label.cloned().unwrap_or_default();
        let is_named = text.is_some();
        let text = text.unwrap_or_else(|| name.to_owned());
        let text = match (unit.as_deref(), times) {
            (Some(unit), _) if !unit.is_empty() => {
                let unit = format!(" ({unit})");
                format!("{}{ending}{unit}", text.strip_suffix(&unit).unwrap_or(&text))
            }
            // A label of the user's can be meant for scaled numbers.
            (_, Some(times)) if !is_named => format!("{text}{ending} × {}", number(times)),
            _ => text + ending,
        };
        Heading { text, times: times.unwrap_or(1.0), unit }
    }

    /// Scales a column of bytes or bits by the decimal prefix of its smallest mean. `of_metric` is the metric's own unit.
    pub fn add_prefix(&mut self, of_metric: Option<&str>, smallest_mean: f64) {
        let written = self.unit.as_deref().or(of_metric.filter(|_| self.times == 1.0)).unwrap_or_default();
        let (prefix, factor) = prefix_of(smallest_mean * self.times);
        let Some(unit) = data_unit(written).filter(|_| !prefix.is_empty()) else { return };
        let text = self.text.replace(&format!(" ({written})"), "");
        // A label can spell out the same unit.
        let own = text.strip_suffix(')').and_then(|text| text.rsplit_once(" ("));
        let name =
            own.filter(|(_, own)| data_unit(own) == Some(unit)).map_or(text.as_str(), |(name, _)| name);
        self.text = format!("{name} ({prefix}{unit})");
        self.times /= factor;
    }

    /// Scales an unscaled column by the power of 1,000 that brings this mean between 1 and 1,000.
    pub fn add_power(&mut self, mean: f64) {
        let power = (mean.log10() / 3.0).floor() as i32 * 3;
        let unit = self.unit.as_deref().unwrap_or_default();
        let scaled = match (unit, power) {
            ("s" | "seconds", -6) => "µs".to_owned(),
            ("s" | "seconds", -9) => "ns".to_owned(),
            _ => format!("10{} {unit}", raised(power)),
        };
        self.text = format!("{} ({})", self.text.replace(&format!(" ({unit})"), ""), scaled.trim_end());
        self.times = 10_f64.powi(-power);
    }

    /// A level of the factor, in its scale.
    pub fn level(&self, text: &str) -> String {
        let scaled = Level::parse(text).plain_number().filter(|_| self.times != 1.0);
        scaled.map_or_else(|| text.to_owned(), |value| product(value, self.times).to_string())
    }

    /// A level above columns. A name speaks for itself, a number needs its factor.
    pub fn level_above(&self, text: &str) -> String {
        let is_name = text.starts_with(char::is_alphabetic) && !["true", "false", "none"].contains(&text);
        if is_name { text.to_owned() } else { format!("{} = {}", self.text, self.level(text)) }
    }
}

/// An exponent in raised digits.
fn raised(power: i32) -> String {
    let digit = |digit: u32| "⁰¹²³⁴⁵⁶⁷⁸⁹".chars().nth(digit as usize);
    power.to_string().chars().map(|character| character.to_digit(10).and_then(digit).unwrap_or('⁻')).collect()
}
