//! `[reference.NAME]` in an experiment's file: whether the values of a reference are published, from a model, or unverified.

use std::collections::BTreeMap;
use std::fmt;

use splay_common::failure::Failure;
use toml::de::DeValue;

use crate::file::source::{Lines, Value, in_order, text_of};

/// The ways in which values come from a paper.
const READINGS: [&str; 2] = ["printed", "read off the plot"];

/// The origin of the values of a reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    Published {
        citation: String,
        figure: String,
        page: String,
        values: String,
    },
    /// Computed, with the formula or method.
    Model(String),
    /// Not checked against their source, with the reason. They are never judged.
    Unverified(String),
}

impl Origin {
    pub fn kind(&self) -> &'static str {
        match self {
            Origin::Published { .. } => "published",
            Origin::Model(_) => "model",
            Origin::Unverified(_) => "unverified",
        }
    }

    pub fn read(lines: &Lines<'_>, value: Value<'_, '_>) -> Result<Origin, Failure> {
        let wrong = |message: &str| lines.error(lines.of(value), message);
        let DeValue::Table(table) = value.get_ref() else {
            return Err(wrong(
                "describe each reference in a table: [reference.NAME]; its file or formula belongs in a [[plot]]",
            ));
        };
        let mut texts = BTreeMap::new();
        for (key, value) in in_order(table) {
            let text = text_of(value.get_ref()).filter(|text| !text.trim().is_empty());
            let text = text
                .ok_or_else(|| lines.error(lines.of(key), format!("`{}` must be a string", key.get_ref())))?;
            texts.insert(key.get_ref().as_ref(), (lines.of(key), text));
        }
        let mut take = |key: &str| texts.remove(key).map(|(_, text)| text);
        let origin = match (take("published"), take("model"), take("unverified")) {
            (Some(citation), None, None) => {
                let mut needed =
                    |key| take(key).ok_or_else(|| wrong(&format!("a published reference needs `{key}`")));
                let (figure, page, values) = (needed("figure")?, needed("page")?, needed("values")?);
                if !READINGS.contains(&values.as_str()) {
                    return Err(wrong(&format!(
                        "`values` must be \"{}\", not \"{values}\"",
                        READINGS.join("\" or \"")
                    )));
                }
                Origin::Published { citation, figure, page, values }
            }
            (None, Some(method), None) => Origin::Model(method),
            (None, None, Some(reason)) => Origin::Unverified(reason),
            _ => return Err(wrong("a reference needs exactly one of `published`, `model` and `unverified`")),
        };
        match texts.pop_first() {
            Some((key, (line, _))) => Err(lines.error(
                line,
                format!("`{key}` is not a valid key for a reference that is {}", origin.kind()),
            )),
            None => Ok(origin),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Published { citation, figure, page, values } => {
                // A source without page numbers can say so instead.
                let word = if page.starts_with(|c: char| c.is_ascii_digit()) { "page " } else { "" };
                write!(f, "{citation}, {figure}, {word}{page}; {values}")
            }
            Origin::Model(text) | Origin::Unverified(text) => f.write_str(text),
        }
    }
}
