//! The `[[table]]` sections of an experiment's file.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::similarity::most_similar;
use toml::de::DeValue;

use crate::file::design::{Combination, Design};
use crate::file::factor::Factor;
use crate::file::source::{Lines, Value, in_order, text_of};

const KEYS: [&str; 7] = ["name", "columns", "rows", "across", "only", "warm_up", "labels"];

/// A table for a paper.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TableSpec {
    pub line: usize,
    /// A part of the names of its files.
    pub name: String,
    /// Metrics.
    pub columns: Vec<String>,
    /// Factors with a row for each combination of their levels.
    pub rows: Vec<String>,
    /// Factor with the columns for each of its levels.
    pub across: Option<String>,
    pub only: Combination,
    /// Replaces that of the file.
    pub warm_up: Option<Duration>,
    /// By metric or factor.
    pub labels: BTreeMap<String, Label>,
}

/// The heading of a column, and the scale of its numbers.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Label {
    pub text: Option<String>,
    pub unit: Option<String>,
    pub times: Option<f64>,
}

/// Reads all tables of a file.
pub fn read_tables(
    lines: &Lines<'_>,
    value: Value<'_, '_>,
    factors: &[Factor],
    design: &Design,
) -> Result<Vec<TableSpec>, Failure> {
    let DeValue::Array(items) = value.get_ref() else {
        return Err(lines.error(lines.of(value), "write each table as a separate section: [[table]]"));
    };
    let mut tables: Vec<TableSpec> = Vec::new();
    for (number, item) in (1..).zip(items) {
        let mut table = TableSpec::read(lines, item, number, factors, design)?;
        table.check(design).map_err(|why| lines.error(table.line, why))?;
        // Some file systems do not distinguish letters by their case.
        if tables.iter().any(|earlier| earlier.name.eq_ignore_ascii_case(&table.name)) {
            return Err(lines.error(table.line, format!("two tables have the name `{}`", table.name)));
        }
        tables.push(table);
    }
    Ok(tables)
}

/// The table that `--table` names, or all.
pub fn chosen<'a>(tables: &'a [TableSpec], name: Option<&str>) -> Result<&'a [TableSpec], Failure> {
    let Some(name) = name else { return Ok(tables) };
    tables.iter().find(|table| table.name == name).map(std::slice::from_ref).ok_or_else(|| {
        let names: Vec<&str> = tables.iter().map(|table| table.name.as_str()).collect();
        let known = if names.is_empty() { "no [[table]]".to_owned() } else { names.join(", ") };
        Failure::Usage(format!("--table: there is no table `{name}`; the file has {known}"))
    })
}

impl TableSpec {
    fn read(
        lines: &Lines<'_>,
        item: Value<'_, '_>,
        number: usize,
        factors: &[Factor],
        design: &Design,
    ) -> Result<TableSpec, Failure> {
        let line = lines.of(item);
        let DeValue::Table(keys) = item.get_ref() else {
            return Err(lines.error(line, "write each table as a separate section: [[table]]"));
        };
        let mut table = TableSpec { line, name: number.to_string(), ..TableSpec::default() };
        for (key, value) in in_order(keys) {
            if key.get_ref() == "warm_up" {
                let text = text_of(value.get_ref())
                    .ok_or_else(|| lines.error(lines.of(key), "`warm_up` must be a time"))?;
                table.warm_up = Some(lines.duration(lines.of(key), "warm_up", &text)?);
                continue;
            }
            table.set(key.get_ref(), value.get_ref()).map_err(|why| lines.error(lines.of(key), why))?;
        }
        if !keys.keys().any(|key| key.get_ref() == "rows") {
            let is_free = |name: &String| {
                ![&table.across, &design.repetitions].map(Option::as_ref).contains(&Some(name))
                    && !table.only.contains_key(name)
            };
            let varied = factors.iter().filter(|factor| factor.levels.len() > 1);
            table.rows = varied.map(|factor| factor.name.clone()).filter(is_free).collect();
        }
        Ok(table)
    }

    fn set(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        let names = || texts(value).ok_or(format!("`{key}` must be a name or a list of names"));
        match (key, value) {
            ("name", _) => {
                let is_allowed = |letter: char| letter.is_alphanumeric() || "-_".contains(letter);
                let name = text_of(value).filter(|name| !name.is_empty() && name.chars().all(is_allowed));
                self.name =
                    name.ok_or("`name` must be letters, digits, `-` and `_`: it names the table's files")?;
            }
            ("columns", _) => self.columns = names()?,
            ("rows", _) => self.rows = names()?,
            ("across", _) => self.across = Some(text_of(value).ok_or("`across` must be one factor")?),
            ("only", DeValue::Table(levels)) => {
                for (factor, level) in levels {
                    let level = text_of(level.get_ref()).ok_or("`only` takes one level of each factor")?;
                    self.only.insert(factor.get_ref().to_string(), level);
                }
            }
            ("labels", DeValue::Table(labels)) => {
                for (name, label) in labels {
                    self.labels.insert(name.get_ref().to_string(), Label::read(label.get_ref())?);
                }
            }
            ("only", _) => return Err("`only` must be a table: { loss = \"5%\" }".to_owned()),
            ("labels", _) => return Err("`labels` must be a table: { hops = \"path length\" }".to_owned()),
            _ => {
                let hint = most_similar(key, KEYS.into_iter()).map(|near| format!("did you mean `{near}`? "));
                let (hint, keys) = (hint.unwrap_or_default(), KEYS.join(", "));
                return Err(format!("unknown key `{key}` in a table; {hint}valid keys: {keys}"));
            }
        }
        Ok(())
    }

    fn check(&mut self, design: &Design) -> Result<(), String> {
        if self.columns.is_empty() {
            return Err("a table needs `columns`: a list of metrics".to_owned());
        }
        let factors: Vec<&str> = self.rows.iter().chain(&self.across).map(String::as_str).collect();
        let columns: Vec<&str> = self.columns.iter().map(String::as_str).collect();
        for names in [&factors, &columns] {
            if let Some(at) = (0..names.len()).find(|at| names[..*at].contains(&names[*at])) {
                return Err(format!("the table names `{}` twice", names[at]));
            }
        }
        let is_unused = |name: &&String| !factors.contains(&name.as_str()) && !self.columns.contains(name);
        if let Some(name) = self.labels.keys().find(is_unused) {
            return Err(format!("`labels`: the table has no `{name}`"));
        }
        design.check_view(&factors, &mut self.only, "`rows`, `across` or `only`")?;
        for factor in factors.into_iter().filter(|factor| !columns.contains(factor)) {
            let is_scaled = self.labels.get(factor).is_some_and(Label::has_scale);
            if is_scaled && !design.require(factor)?.iter().all(|level| level.plain_number().is_some()) {
                return Err(format!(
                    "`labels`: `unit` and `times` need plain numbers as the levels of `{factor}`"
                ));
            }
        }
        Ok(())
    }
}

impl Label {
    fn read(value: &DeValue<'_>) -> Result<Label, String> {
        let form = "a label must be a string or { label = \"latency\", unit = \"ms\", times = 1000 }; \
                    a metric such as \"hops.p99\" needs quotes";
        let DeValue::Table(keys) = value else {
            return Ok(Label { text: Some(text_of(value).ok_or(form)?), ..Label::default() });
        };
        let mut label = Label::default();
        for (key, value) in keys {
            let text = text_of(value.get_ref()).ok_or(form)?;
            match key.get_ref().as_ref() {
                "label" => label.text = Some(text),
                "unit" => label.unit = Some(text),
                "times" => {
                    let times = text.parse().ok().filter(|times: &f64| *times > 0.0 && times.is_finite());
                    label.times =
                        Some(times.ok_or(format!("`times` must be a number above 0, not `{text}`"))?);
                }
                other => return Err(format!("unknown key `{other}`: {form}")),
            }
        }
        Ok(label)
    }

    /// Whether it has a unit or a factor.
    pub fn has_scale(&self) -> bool {
        self.unit.is_some() || self.times.is_some()
    }
}

/// A single value or a list of them.
fn texts(value: &DeValue<'_>) -> Option<Vec<String>> {
    match value {
        DeValue::Array(items) => items.iter().map(|item| text_of(item.get_ref())).collect(),
        one => text_of(one).map(|text| vec![text]),
    }
}
