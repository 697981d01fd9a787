//! Markdown tables with metrics and targets.

use std::fmt::Write as _;

/// Target of a metric.
#[derive(Debug, Clone, Copy)]
pub enum Target {
    /// An upper bound.
    AtMost(f64),
    /// A lower bound.
    AtLeast(f64),
    /// No target.
    None,
}

impl Target {
    /// `✓`, `✗` or nothing.
    pub fn mark(self, value: f64) -> &'static str {
        let met = match self {
            Target::AtMost(limit) => value <= limit,
            Target::AtLeast(limit) => value >= limit,
            Target::None => return "",
        };
        if met { " ✓" } else { " ✗" }
    }

    /// Formats the target for a table.
    pub fn text(self, unit: &str) -> String {
        match self {
            Target::AtMost(limit) => format!("≤ {}", with_unit(limit, unit)),
            Target::AtLeast(limit) => format!("≥ {}", with_unit(limit, unit)),
            Target::None => String::new(),
        }
    }
}

/// Formats a value with three significant digits and its unit.
pub fn with_unit(value: f64, unit: &str) -> String {
    let decimals = match value.abs() {
        v if v >= 100.0 => 0,
        v if v >= 10.0 => 1,
        _ => 2,
    };
    let unit = if unit == "us" { "µs" } else { unit };
    format!("{value:.decimals$} {unit}").trim_end().to_owned()
}

/// A table. Every row has as many cells as the head.
#[derive(Debug)]
pub struct Table {
    text: String,
    columns: usize,
}

impl Table {
    /// Begins a table with these column titles.
    pub fn new(head: &[&str]) -> Table {
        let mut table = Table { text: String::new(), columns: head.len() };
        table.row(head.iter().map(|title| (*title).to_owned()));
        table.row(head.iter().map(|_| "---".to_owned()));
        table
    }

    /// Adds a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cells: Vec<String> = cells.into_iter().collect();
        assert_eq!(cells.len(), self.columns, "a row as wide as the head");
        writeln!(self.text, "| {} |", cells.join(" | ")).expect("a string takes everything");
    }

    /// The Markdown text.
    pub fn text(&self) -> &str {
        &self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_three_digits() {
        assert_eq!(with_unit(1234.5, "us"), "1234 µs");
        assert_eq!(with_unit(12.345, "ms"), "12.3 ms");
        assert_eq!(with_unit(0.456, ""), "0.46");
    }

    #[test]
    fn targets_are_judged() {
        assert_eq!(Target::AtMost(2.0).mark(2.0), " ✓");
        assert_eq!(Target::AtMost(2.0).mark(2.1), " ✗");
        assert_eq!(Target::AtLeast(2.0).mark(2.1), " ✓");
        assert_eq!(Target::None.mark(2.1), "");
    }
}
