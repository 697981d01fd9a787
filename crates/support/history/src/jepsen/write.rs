//! Writes a history as a JSON array with one event on each line.
//!
//! A Jepsen process does one thing at a time, and is never used again after an unknown outcome. So a session may need several
//! processes, and the extra field `session` ties them together. Knossos only checks one register, so a map can also be
//! written [key by key](keys).

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use rustc_hash::FxHashMap;

use crate::model::{answered, elements};
use crate::steps::{Action, Step};
use crate::value::{items, show_name, split_items, text};
use crate::{History, Level, Model, Operation, OperationKind, Outcome, Value};

/// `times` has the time of each event, or is empty.
pub fn write(history: &History, level: Level, times: &[Duration], out: &mut impl Write) -> io::Result<()> {
    write_operations(&Vec::from_iter(history.all()), history.model(), level, times, out)
}

/// The operations on one key of a map.
pub struct KeyHistory<'a> {
    pub name: String,
    operations: Vec<&'a Operation>,
}

impl KeyHistory<'_> {
    /// Writes them as the history of a register. `times` are those of the whole map.
    pub fn write(&self, times: &[Duration], out: &mut impl Write) -> io::Result<()> {
        write_operations(&self.operations, Model::Register, Level::Linearizable, times, out)
    }
}

/// Splits a map into its keys. There are none for other models, or for weaker levels, at which keys aren't independent.
pub fn keys(history: &History, level: Level) -> Vec<KeyHistory<'_>> {
    let mut keys: BTreeMap<&Value, Vec<&Operation>> = BTreeMap::new();
    if history.model() == Model::Map && level == Level::Linearizable {
        for operation in history.all() {
            keys.entry(&operation.arguments[0]).or_default().push(operation);
        }
    }
    keys.into_iter().map(|(key, operations)| KeyHistory { name: show_name(key), operations }).collect()
}

fn write_operations(
    operations: &[&Operation],
    model: Model,
    level: Level,
    times: &[Duration],
    out: &mut impl Write,
) -> io::Result<()> {
    let mut events = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        events.extend([(operation.called, index), (operation.ended.unwrap_or(u64::MAX), index)]);
    }
    events.sort_unstable();
    let mut idle: FxHashMap<u32, Vec<usize>> = FxHashMap::default();
    let (mut process_of, mut processes) = (vec![0; operations.len()], 0..);
    out.write_all(b"[")?;
    for (number, (at, index)) in events.into_iter().enumerate() {
        let operation = operations[index];
        let idle = idle.entry(operation.session).or_default();
        let failure = as_failure(operation).filter(|_| at != operation.called);
        let (kind, results) = match &operation.outcome {
            _ if at == operation.called => ("invoke", None),
            _ if failure.is_some() => ("fail", None),
            Outcome::Ok(results) => ("ok", Some(&results[..])),
            Outcome::Failed => ("fail", None),
            Outcome::Unknown => ("info", None),
        };
        match kind {
            "invoke" => process_of[index] = idle.pop().or_else(|| processes.next()).unwrap_or_default(),
            "info" => {}
            _ => idle.push(process_of[index]),
        }
        let (function, value) = function_and_value(model, operation, results);
        let (separator, process) = (if number == 0 { "" } else { ",\n" }, process_of[index]);
        write!(
            out,
            r#"{separator}{{"index":{number},"process":{process},"type":"{kind}","f":"{function}","value":{value}"#
        )?;
        if let Some(time) = times.get(at as usize - 1).or(times.last()) {
            write!(out, r#","time":{}"#, time.as_nanos())?;
        }
        write!(out, r#","node":{},"session":{}"#, operation.client, operation.session)?;
        if let Some(field) = failure {
            write!(out, r#","{field}":true"#)?;
        }
        if number == 0 {
            write!(out, r#","model":"{}","level":"{}""#, model.name(), level.name())?;
        }
        out.write_all(b"}")?;
    }
    out.write_all(b"]\n")
}

/// Jepsen reports some results as failures, which says less. Returns the extra field that marks such a result.
fn as_failure(operation: &Operation) -> Option<&'static str> {
    let Outcome::Ok(results) = &operation.outcome else { return None };
    match operation.kind {
        OperationKind::Cas if !answered(results) => Some("mismatch"),
        OperationKind::Dequeue if results.first().is_none_or(|value| value.is_empty()) => Some("empty"),
        _ => None,
    }
}

fn array(items: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", items.into_iter().collect::<Vec<_>>().join(","))
}

fn function_and_value(
    model: Model,
    operation: &Operation,
    results: Option<&[Value]>,
) -> (&'static str, String) {
    let (key, arguments) = operation.arguments.split_at(usize::from(operation.key().is_some()));
    let first = |values: &[Value]| json(values.first().map_or(&[], |value| value));
    let (function, value) = match operation.kind {
        OperationKind::Txn => {
            let steps = results.filter(|results| !results.is_empty()).unwrap_or(arguments);
            let step = |step: Step<'_>| {
                let (action, value) = match step.action {
                    Action::Read => ("r", step.value.filter(|_| results.is_some())),
                    Action::Write => ("w", step.value),
                    Action::Append => ("append", step.value),
                };
                format!(r#"["{action}",{},{}]"#, json(step.key), json(value.unwrap_or_default()))
            };
            ("txn", array(steps.iter().filter_map(|bytes| Step::read(bytes)).map(step)))
        }
        OperationKind::Read if model == Model::Set => {
            ("read", results.map_or(json(&[]), |results| array(elements(results).into_iter().map(json))))
        }
        OperationKind::Read | OperationKind::Get => ("read", first(results.unwrap_or_default())),
        OperationKind::Dequeue => ("dequeue", first(results.unwrap_or_default())),
        OperationKind::Write | OperationKind::Put | OperationKind::Delete => ("write", first(arguments)),
        OperationKind::Cas => ("cas", array(arguments.iter().map(|value| json(value)))),
        OperationKind::Contains => (
            "contains",
            array([first(arguments), results.map_or(json(&[]), |results| answered(results).to_string())]),
        ),
        OperationKind::Add | OperationKind::Remove | OperationKind::Enqueue => {
            (operation.kind.name(), first(arguments))
        }
    };
    (function, if model == Model::Map { array([first(key), value]) } else { value })
}

/// Different values have to remain different. What JSON can't express becomes an object that contains its encoding.
fn json(value: &[u8]) -> String {
    let string = |bytes: &[u8]| serde_json::to_string(std::str::from_utf8(text(bytes)?).ok()?).ok();
    let converted = match value {
        [] | b"n" => Some("null".to_owned()),
        b"t" => Some("true".to_owned()),
        b"f" => Some("false".to_owned()),
        [b'i', digits @ .., b'e'] => {
            let digits = std::str::from_utf8(digits).ok();
            digits.filter(|digits| digits.parse::<serde_json::Number>().is_ok()).map(str::to_owned)
        }
        [b'l', ..] => items(value).map(|items| array(items.into_iter().map(json))),
        [b'd', entries @ .., b'e'] => {
            let entries = split_items(entries);
            let field = |entry: &[&[u8]]| Some(format!("{}:{}", string(entry[0])?, json(entry.get(1)?)));
            let fields: Option<Vec<String>> = entries.chunks(2).map(field).collect();
            fields.map(|fields| format!("{{{}}}", fields.join(",")))
        }
        _ => string(value),
    };
    converted.unwrap_or_else(|| {
        format!(r#"{{"benc":{}}}"#, serde_json::Value::from(value.escape_ascii().to_string()))
    })
}
