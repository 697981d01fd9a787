//! Formats tables and fields, so that no value can pass for a row or a field of its own. Pure.

use std::fmt;

use comfy_table::{CellAlignment, presets};

/// A table whose columns are as wide as their cells.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    heading: Vec<&'static str>,
    rows: Vec<Vec<String>>,
}

impl Table {
    /// An empty table. A heading that begins with `>` aligns its column to the right.
    pub fn new(heading: &[&'static str]) -> Table {
        Table { heading: heading.to_vec(), rows: Vec::new() }
    }

    pub fn row<const N: usize>(&mut self, cells: [String; N]) {
        assert_eq!(N, self.heading.len());
        self.rows.push(cells.into());
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heading = self.heading.iter().map(|heading| heading.trim_start_matches('>').to_owned());
        let mut table = borderless(std::iter::once(heading.collect()).chain(self.rows.iter().cloned()));
        for (column, heading) in table.column_iter_mut().zip(&self.heading) {
            if heading.starts_with('>') {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        writeln!(f, "{}", table.trim_fmt())
    }
}

/// Formats two columns without a heading, and starts each line with `indent`.
pub fn two_columns(indent: &str, rows: impl IntoIterator<Item = (String, String)>) -> String {
    let table = borderless(rows.into_iter().map(|(left, right)| vec![left, right]));
    table.lines().map(|line| format!("{indent}{}\n", line.trim_end())).collect()
}

/// Lines with a name and a value each.
#[derive(Debug, Default)]
pub struct Fields(String);

impl Fields {
    /// Leaves out an empty value.
    pub fn add(&mut self, name: &str, value: String) {
        if !value.is_empty() {
            self.0 += &format!("{name:<11} {}\n", indented(&value));
        }
    }

    pub fn into_text(self) -> String {
        self.0
    }
}

/// Indents the later lines of a text as far as the values of [`Fields`].
pub fn indented(text: &str) -> String {
    text.replace('\n', &format!("\n{:12}", ""))
}

fn borderless(rows: impl Iterator<Item = Vec<String>>) -> comfy_table::Table {
    let mut table = comfy_table::Table::new();
    table.load_style(presets::NOTHING);
    for row in rows {
        // A line break would begin a new row.
        table.add_row(row.iter().map(|cell| cell.replace(char::is_control, " ")));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_they_need() {
        let mut table = Table::new(&["NAME", ">SIZE"]);
        table.row(["a\x1b[1m".into(), "10".into()]);
        table.row(["longer name".into(), "3".into()]);
        assert_eq!(table.to_string(), "NAME         SIZE\na [1m          10\nlonger name     3\n");
    }

    #[test]
    fn a_value_cannot_begin_a_field() {
        let mut fields = Fields::default();
        fields.add("description", "x\nowner ann".into());
        fields.add("arguments", String::new());
        assert_eq!(fields.into_text(), "description x\n            owner ann\n");
    }

    #[test]
    fn wide_characters_line_up() {
        let rows = [("東京", "1"), ("Bern", "2"), ("", "3")].map(|(left, right)| (left.into(), right.into()));
        assert_eq!(two_columns(" ", rows), " 東京  1\n Bern  2\n       3\n");
    }
}
