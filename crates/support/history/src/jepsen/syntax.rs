//! Splits a JSON or EDN file into events, and decodes the fields that matter.

use serde::de::IgnoredAny;

use super::ReadError;
use super::forms::{FormError, Forms, decimal, is_tag};
use crate::Value;
use crate::value::NIL;

/// An event's fields, in the encoding of [`Value`]. A missing field is nil.
pub(super) struct Event {
    pub(super) line: usize,
    pub(super) index: Option<Stamp>,
    pub(super) time: Option<Stamp>,
    pub(super) kind: Value,
    pub(super) process: Value,
    pub(super) function: Value,
    pub(super) value: Value,
    /// Why `value` is missing although the file has one. That's only an error if the check needs it.
    pub(super) unreadable: Option<FormError>,
    /// `value` contains a set, whose encoding looks like a list but has lost its order.
    pub(super) has_set: bool,
    /// Some tests put a key here instead of pairing it with the value.
    pub(super) key: Value,
    /// The rest are SPLAY's own. `mismatch` marks a `cas` that returned false, and `empty` a `dequeue` that returned nil.
    pub(super) session: Value,
    pub(super) mismatch: Value,
    pub(super) empty: Value,
    pub(super) model: Value,
    pub(super) level: Value,
}

/// An `index` or a `time`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stamp {
    /// In units of 10^-18.
    Number(i128),
    /// Probably a date, which sorts correctly as long as the time zone stays the same.
    Text(String),
}

impl Stamp {
    fn read(text: &str) -> Option<Stamp> {
        if matches!(text, "" | "nil" | "null") {
            return None;
        }
        let text = text.trim_matches('"');
        let number = decimal(text).and_then(|digits| {
            let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
            format!("{whole}{fraction:0<18.18}").parse().ok()
        });
        Some(number.map_or_else(|| Stamp::Text(text.trim_end_matches('Z').to_owned()), Stamp::Number))
    }
}

const FIELDS: [&str; 12] = [
    "index", "time", "type", "process", "f", "value", "key", "session", "mismatch", "empty", "model", "level",
];

struct Reader<'a> {
    forms: Forms<'a>,
    /// The text from the beginning of the latest event, which is on this line.
    event: &'a str,
    line: usize,
    nil: Value,
}

fn newlines(text: &[u8]) -> usize {
    text.iter().filter(|byte| **byte == b'\n').count()
}

/// All events except those of the nemesis, in the file's order.
pub(super) fn events(text: &str) -> Result<Vec<Event>, ReadError> {
    // The keys of an event are strings in JSON, and keywords in EDN.
    let is_json =
        text.trim_start_matches(|c: char| c.is_whitespace() || c == '[' || c == '{').starts_with('"');
    let mut reader = Reader { forms: Forms { rest: text, is_json }, event: text, line: 1, nil: NIL.into() };
    let closing = if reader.take("[")? {
        Some("]")
    } else if reader.take("(")? {
        Some(")")
    } else {
        None
    };
    let (mut events, mut is_first) = (Vec::new(), true);
    loop {
        reader.skip_space()?;
        match closing {
            None if reader.forms.rest.is_empty() => break,
            Some(closing) if reader.take(closing)? => break,
            Some(closing) if reader.forms.rest.is_empty() => {
                return Err(reader.error(format!("the file ends without its closing `{closing}`")));
            }
            Some(_) if is_json && !is_first && !reader.take(",")? => {
                return Err(reader.error("expected `,` or `]`"));
            }
            _ => events.extend(reader.event()?),
        }
        is_first = false;
    }
    reader.skip_space()?;
    if !reader.forms.rest.is_empty() {
        return Err(reader.error("there's more text after the end of the history"));
    }
    Ok(events)
}

impl<'a> Reader<'a> {
    fn current_line(&self) -> usize {
        self.line + newlines(&self.event.as_bytes()[..self.event.len() - self.forms.rest.len()])
    }

    fn error(&self, problem: impl ToString) -> ReadError {
        ReadError { line: self.current_line(), problem: problem.to_string() }
    }

    fn error_in_event(&self, problem: impl ToString) -> ReadError {
        ReadError { line: self.line, problem: problem.to_string() }
    }

    /// Between the events of a JSON file, commas matter.
    fn skip_space(&mut self) -> Result<(), ReadError> {
        if self.forms.is_json {
            self.forms.rest = self.forms.rest.trim_start();
            return Ok(());
        }
        self.forms.skip_space(0).map_err(|problem| self.error(problem))
    }

    fn take(&mut self, token: &str) -> Result<bool, ReadError> {
        self.skip_space()?;
        let Some(rest) = self.forms.rest.strip_prefix(token) else { return Ok(false) };
        self.forms.rest = rest;
        Ok(true)
    }

    /// Returns `None` for an event of the nemesis.
    fn event(&mut self) -> Result<Option<Event>, ReadError> {
        self.skip_space()?;
        self.line = self.current_line();
        self.event = self.forms.rest;
        let mut opening = self.forms.token();
        // Records are written as `#jepsen.history.Op{...}`.
        if is_tag(opening) {
            self.skip_space()?;
            opening = self.forms.token();
        }
        if opening != "{" {
            return Err(
                self.error_in_event("expected an operation: a map with `type`, `process`, `f` and `value`")
            );
        }
        let fields = self.fields();
        if self.forms.is_json && fields != Err(FormError::TooDeep) {
            self.validate_json()?;
        }
        let [index, time, kind, process, function, value, key, session, mismatch, empty, model, level] =
            fields.map_err(|problem| match problem {
                FormError::Incomplete => self.error_in_event(problem),
                _ => self.error(problem),
            })?;
        let field = |text| self.decode(text).map_err(|problem| self.error_in_event(problem));
        let process = field(process)?;
        if *process == *b"7:nemesis" {
            return Ok(None);
        }
        let decoded = self.decode(value);
        Ok(Some(Event {
            line: self.line,
            index: Stamp::read(index),
            time: Stamp::read(time),
            kind: field(kind)?,
            process,
            function: field(function)?,
            unreadable: decoded.clone().err(),
            value: decoded.unwrap_or_else(|_| self.nil.clone()),
            has_set: !self.forms.is_json && value.contains("#{"),
            key: field(key)?,
            session: field(session)?,
            mismatch: field(mismatch)?,
            empty: field(empty)?,
            model: field(model)?,
            level: field(level)?,
        }))
    }

    /// Reads to the end of a map, and returns the text of each of [`FIELDS`].
    fn fields(&mut self) -> Result<[&'a str; FIELDS.len()], FormError> {
        let mut fields = [""; FIELDS.len()];
        while !self.forms.closes("{", 0)? {
            let key = self.forms.skip(1)?;
            let text = self.forms.skip(1)?;
            let name = if self.forms.is_json { Some(key.trim_matches('"')) } else { key.strip_prefix(':') };
            let Some(at) = FIELDS.iter().position(|field| Some(*field) == name) else { continue };
            if !fields[at].is_empty() && !self.forms.is_json {
                return Err(FormError::Duplicate);
            }
            fields[at] = text;
        }
        Ok(fields)
    }

    fn validate_json(&self) -> Result<(), ReadError> {
        let mut stream = serde_json::Deserializer::from_str(self.event).into_iter::<IgnoredAny>();
        let Some(Err(error)) = stream.next() else { return Ok(()) };
        let text = error.to_string();
        let problem = text.split_once(" at line ").map_or(&text[..], |(problem, _)| problem);
        let lines = if error.is_eof() { 0 } else { error.line().saturating_sub(1) };
        Err(ReadError { line: self.line + lines, problem: format!("invalid JSON: {problem}") })
    }

    fn decode(&self, text: &str) -> Result<Value, FormError> {
        if text.is_empty() { Ok(self.nil.clone()) } else { decode(text, self.forms.is_json) }
    }
}

fn decode(text: &str, is_json: bool) -> Result<Value, FormError> {
    let mut bytes = Vec::with_capacity(text.len() + 8);
    Forms { rest: text, is_json }.encode(&mut bytes)?;
    Ok(if bytes == b"n" { NIL.into() } else { bytes.into() })
}

/// Encodes a single EDN value; `None` if the text is anything else.
pub(super) fn edn_value(text: &str) -> Option<Value> {
    let mut forms = Forms { rest: text, is_json: false };
    let form = forms.skip(0).ok()?;
    if forms.rest.trim().is_empty() { decode(form, false).ok() } else { None }
}
