//! GML, such as the networks of the Shadow simulator: `graph [ node [ id 0 ] edge [ source 0 target 1 ] ]`.
//! `graph` has the meaning of the attributes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::TopologyError;
use crate::graph::hosts::is_gml_bandwidth;
use crate::graph::{Attributes, Origin, RawEdge, RawGraph, RawNode};
use crate::table::cell::flag;

/// Bound of nested lists: more would exhaust the stack.
const MAX_DEPTH: u32 = 50;

enum Value<'a> {
    Scalar { text: &'a str, is_quoted: bool },
    List(Vec<Entry<'a>>),
}

struct Entry<'a> {
    line: u32,
    key: &'a str,
    value: Value<'a>,
}

/// Whether a text is GML: its first bracket follows the word `graph`.
pub(super) fn is_gml(text: &str) -> bool {
    let before = text.split_once('[').map(|(before, _)| before.trim_end());
    before
        .and_then(|before| before.split_whitespace().last())
        .is_some_and(|word| word.eq_ignore_ascii_case("graph"))
}

pub(super) fn parse(text: &str, warnings: &mut Vec<TopologyError>) -> Result<RawGraph, TopologyError> {
    let mut parser = Parser { rest: text, line: 1 };
    let entries = parser.list(0)?;
    let graph = entries.iter().find_map(|entry| match &entry.value {
        Value::List(graph) if entry.key.eq_ignore_ascii_case("graph") => Some(graph),
        _ => None,
    });
    let graph = graph.ok_or_else(|| TopologyError::new(None, "GML", "has no `graph [ ... ]`"))?;
    let directed = is_directed(graph)?;
    let mut units = DefaultUnits::of(graph);
    let mut raw = RawGraph::default();
    for entry in graph {
        let Value::List(inside) = &entry.value else { continue };
        let mut attributes = attributes(inside);
        let required = |name: &str| {
            let problem = || TopologyError::new(entry.line, entry.key, format!("`{name}` is missing"));
            attributes.get(name).map(str::to_owned).ok_or_else(problem)
        };
        match entry.key {
            "node" => {
                let id = required("id")?;
                let origin = Origin { line: entry.line, element: format!("node {id}") };
                units.apply(inside, &origin, &mut attributes);
                raw.nodes.push(RawNode { id, attributes, group: false, origin });
            }
            "edge" => {
                let (source, target) = (required("source")?, required("target")?);
                let origin = Origin { line: entry.line, element: format!("edge {source} {target}") };
                units.apply(inside, &origin, &mut attributes);
                raw.edges.push(RawEdge { source, target, directed, attributes, origin });
            }
            _ => {}
        }
    }
    warnings.extend(units.warnings.into_values());
    Ok(raw)
}

fn is_directed(graph: &[Entry<'_>]) -> Result<bool, TopologyError> {
    let Some(entry) = graph.iter().rfind(|entry| entry.key.eq_ignore_ascii_case("directed")) else {
        return Ok(false);
    };
    let value = match entry.value {
        Value::Scalar { text, .. } => flag(text),
        Value::List(_) => None,
    };
    value.ok_or_else(|| TopologyError::new(entry.line, "graph", "`directed` must be 0 or 1"))
}

/// Shadow writes quantities as strings, and reads a string without a unit as seconds or bits per second. Other programs
/// write latencies as plain numbers of milliseconds.
struct DefaultUnits<'a> {
    is_shadow: bool,
    /// By attribute and problem.
    warnings: BTreeMap<(&'a str, &'static str), TopologyError>,
}

impl<'a> DefaultUnits<'a> {
    fn of(graph: &[Entry<'_>]) -> DefaultUnits<'a> {
        let is_bandwidth = |entry: &Entry<'_>| {
            is_gml_bandwidth(entry.key) && matches!(entry.value, Value::Scalar { is_quoted: true, .. })
        };
        let is_host = |entry: &Entry<'_>| {
            entry.key == "node"
                && matches!(&entry.value, Value::List(inside) if inside.iter().any(is_bandwidth))
        };
        DefaultUnits { is_shadow: graph.iter().any(is_host), warnings: BTreeMap::new() }
    }

    /// Adds Shadow's units to the attributes of a node or edge, and warns about numbers that have two readings.
    fn apply(&mut self, entries: &[Entry<'a>], origin: &Origin, attributes: &mut Attributes) {
        for entry in entries {
            let Value::Scalar { text, is_quoted } = entry.value else { continue };
            let (unit, reading) = match entry.key {
                "latency" if is_quoted && self.is_shadow => (" s", "seconds, as in Shadow"),
                "latency" if is_quoted || self.is_shadow => {
                    ("", "milliseconds, although Shadow's default is seconds")
                }
                key if is_quoted && is_gml_bandwidth(key) => (" bit", "bits per second, as in Shadow"),
                _ => continue,
            };
            if text.trim().parse::<f64>().is_ok_and(|number| number > 0.0) {
                attributes.insert(entry.key, &format!("{}{unit}", text.trim()));
                let warning =
                    || origin.wrong(format!("its `{}` has no unit, so it's read as {reading}", entry.key));
                self.warnings.entry((entry.key, reading)).or_insert_with(warning);
            }
        }
    }
}

fn attributes(entries: &[Entry<'_>]) -> Attributes {
    let mut attributes = Attributes::default();
    for entry in entries {
        if let Value::Scalar { text, .. } = entry.value {
            attributes.insert(entry.key, &without_entities(text.trim()));
        }
    }
    attributes
}

/// The characters from 160 on, as GML and HTML name them.
const LATIN: &str = "nbsp iexcl cent pound curren yen brvbar sect uml copy ordf laquo not shy reg macr deg plusmn sup2 sup3 \
    acute micro para middot cedil sup1 ordm raquo frac14 frac12 frac34 iquest Agrave Aacute Acirc Atilde Auml Aring \
    AElig Ccedil Egrave Eacute Ecirc Euml Igrave Iacute Icirc Iuml ETH Ntilde Ograve Oacute Ocirc Otilde Ouml times \
    Oslash Ugrave Uacute Ucirc Uuml Yacute THORN szlig agrave aacute acirc atilde auml aring aelig ccedil egrave \
    eacute ecirc euml igrave iacute icirc iuml eth ntilde ograve oacute ocirc otilde ouml divide oslash ugrave \
    uacute ucirc uuml yacute thorn yuml";

/// GML is ASCII: `&#252;` and `&uuml;` stand for other characters.
fn without_entities(text: &str) -> Cow<'_, str> {
    let mut pieces = text.split('&');
    let mut found = pieces.next().unwrap_or_default().to_owned();
    if found.len() == text.len() {
        return Cow::Borrowed(text);
    }
    for piece in pieces {
        let entity = piece.split_once(';').and_then(|(name, rest)| Some((character(name)?, rest)));
        match entity {
            Some((character, rest)) => {
                found.push(character);
                found.push_str(rest);
            }
            None => {
                found.push('&');
                found.push_str(piece);
            }
        }
    }
    Cow::Owned(found)
}

fn character(entity: &str) -> Option<char> {
    if let Some(number) = entity.strip_prefix('#') {
        let code = match number.strip_prefix(['x', 'X']) {
            Some(digits) => u32::from_str_radix(digits, 16),
            None => number.parse(),
        };
        return char::from_u32(code.ok()?);
    }
    match entity {
        "amp" => Some('&'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        "lt" => Some('<'),
        "gt" => Some('>'),
        _ => (160..=u8::MAX)
            .zip(LATIN.split_whitespace())
            .find(|(_, name)| *name == entity)
            .map(|(code, _)| code.into()),
    }
}

struct Parser<'a> {
    rest: &'a str,
    line: u32,
}

impl<'a> Parser<'a> {
    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.line += taken.matches('\n').count() as u32;
        self.rest = rest;
        taken
    }

    /// Skips spaces and comments.
    fn blanks(&mut self) {
        loop {
            self.take(self.rest.len() - self.rest.trim_start().len());
            if !self.rest.starts_with('#') {
                return;
            }
            self.take(self.rest.find('\n').unwrap_or(self.rest.len()));
        }
    }

    fn word(&mut self) -> &'a str {
        let end = self.rest.find(|c: char| c.is_whitespace() || "[]\"".contains(c));
        self.take(end.unwrap_or(self.rest.len()))
    }

    fn wrong(&self, problem: &str) -> TopologyError {
        TopologyError::new(self.line, "GML", problem)
    }

    /// Parses `key value` pairs up to the end of the list or of the text.
    fn list(&mut self, depth: u32) -> Result<Vec<Entry<'a>>, TopologyError> {
        if depth > MAX_DEPTH {
            return Err(self.wrong("has too many lists in each other"));
        }
        let mut entries = Vec::new();
        loop {
            self.blanks();
            if self.rest.is_empty() {
                return if depth == 0 {
                    Ok(entries)
                } else {
                    Err(self.wrong("ends before a list: `]` is missing"))
                };
            }
            if self.rest.starts_with(']') {
                self.take(1);
                return if depth > 0 { Ok(entries) } else { Err(self.wrong("has a `]` without a `[`")) };
            }
            let line = self.line;
            let key = self.word();
            self.blanks();
            let value = if key.is_empty() {
                return Err(self.wrong("has a value without a name"));
            } else if self.rest.starts_with('[') {
                self.take(1);
                Value::List(self.list(depth + 1)?)
            } else if let Some(text) = self.rest.strip_prefix('"') {
                let end = text
                    .find('"')
                    .ok_or_else(|| self.wrong("has a text that never ends: `\"` is missing"))?;
                Value::Scalar { text: self.take(end + 2).trim_matches('"'), is_quoted: true }
            } else {
                match self.word() {
                    "" => return Err(self.wrong(&format!("`{key}` has no value"))),
                    text => Value::Scalar { text, is_quoted: false },
                }
            };
            entries.push(Entry { line, key, value });
        }
    }
}
