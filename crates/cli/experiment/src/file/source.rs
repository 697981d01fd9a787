//! Helpers to read the TOML of an experiment's file, with the line of each key.

use std::borrow::Cow;
use std::path::Path;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::quantity::duration;
use toml::Spanned;
use toml::de::DeValue;

/// Finds the line of a byte offset.
pub struct Lines<'a> {
    pub path: &'a Path,
    /// The offset of each line break.
    breaks: Vec<usize>,
}

impl<'a> Lines<'a> {
    pub fn new(path: &'a Path, text: &str) -> Lines<'a> {
        Lines { path, breaks: text.match_indices('\n').map(|(offset, _)| offset).collect() }
    }

    pub fn of<T>(&self, spanned: &Spanned<T>) -> usize {
        self.at(spanned.span().start)
    }

    pub fn at(&self, offset: usize) -> usize {
        self.breaks.partition_point(|line_break| *line_break < offset) + 1
    }

    /// Parses the text of a key as a time.
    pub fn duration(&self, line: usize, key: &str, text: &str) -> Result<Duration, Failure> {
        duration(text).map_err(|why| self.error(line, format!("`{key}`: {why}")))
    }

    pub fn error(&self, line: usize, message: impl Into<String>) -> Failure {
        Failure::Options { path: self.path.to_owned(), line, message: message.into() }
    }
}

pub type Key<'a, 'b> = &'a Spanned<Cow<'b, str>>;
pub type Value<'a, 'b> = &'a Spanned<DeValue<'b>>;

/// The entries of a table in the order of the file.
pub fn in_order<'a, 'b>(table: &'a toml::de::DeTable<'b>) -> Vec<(Key<'a, 'b>, Value<'a, 'b>)> {
    let mut entries: Vec<_> = table.iter().collect();
    entries.sort_by_key(|(key, _)| key.span().start);
    entries
}

/// A value that is neither a list nor a table, as it is written.
pub fn text_of(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) => Some(number.to_string()),
        DeValue::Float(number) => Some(number.to_string()),
        DeValue::Boolean(truth) => Some(truth.to_string()),
        DeValue::Datetime(time) => Some(time.to_string()),
        DeValue::Array(_) | DeValue::Table(_) => None,
    }
}
