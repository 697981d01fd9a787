//! Describes the values and fields that a program writes.

use super::Value;
use crate::vm::raw::layout::Slot;
use crate::vm::raw::stack::LuaType;

/// Longer strings lose their middle in names and values. Identifiers often differ only at their ends.
const MAX_TEXT_BYTES: usize = 24;
const END_BYTES: usize = 8;

/// Larger and deeper tables wouldn't fit on a line, and describing them at each write would take long.
const MAX_ENTRIES: usize = 8;
const MAX_DEPTH: u32 = 2;

pub(super) fn text(bytes: &[u8]) -> String {
    if bytes.len() <= MAX_TEXT_BYTES {
        return bytes.escape_ascii().to_string();
    }
    let (start, end) = (&bytes[..MAX_TEXT_BYTES - END_BYTES], &bytes[bytes.len() - END_BYTES..]);
    format!("{}...{}", start.escape_ascii(), end.escape_ascii())
}

/// Describes a value that is alive.
pub(super) fn value_of(value: Slot) -> Value {
    // SAFETY: the value is an operand, or in a table that is one.
    match (value.number(), value.boolean(), unsafe { value.bytes() }) {
        (Some(number), ..) => Value::Number(number),
        (_, Some(truth), _) => Value::Text(truth.to_string()),
        (.., Some(bytes)) => {
            Value::Text(crate::text::opaque_text(bytes).unwrap_or_else(|| format!("\"{}\"", text(bytes))))
        }
        _ if value.kind() == LuaType::Nil => Value::Text("nil".to_owned()),
        _ => Value::Object,
    }
}

/// `table` is empty for the globals.
pub(super) fn field_name(table: Option<&str>, key: Slot) -> Option<String> {
    let table = table?;
    let is_word = |name: &&[u8]| {
        name.first().is_some_and(u8::is_ascii_alphabetic)
            && name.iter().all(|letter| letter.is_ascii_alphanumeric() || *letter == b'_')
    };
    // SAFETY: as in `value_of`.
    Some(match (unsafe { key.bytes() }.filter(is_word), value_of(key)) {
        (Some(word), _) if table.is_empty() => text(word),
        (Some(word), _) => format!("{table}.{}", text(word)),
        (None, Value::Number(number)) => format!("{table}[{number}]"),
        (None, Value::Text(key)) => format!("{table}[{key}]"),
        (None, Value::Object) => format!("{table}[...]"),
    })
}

/// Describes a table that is alive, as Lua writes it; `None`: it is too large, or no table.
pub(super) fn contents_of(value: Slot) -> Option<String> {
    table_text(value, MAX_DEPTH)
}

fn table_text(table: Slot, depth: u32) -> Option<String> {
    // SAFETY: as in `value_of`.
    let table = unsafe { &*table.table()? };
    let entries: Vec<(Slot, Slot)> = table.entries().take(MAX_ENTRIES + 1).collect();
    if depth == 0 || entries.len() > MAX_ENTRIES {
        return None;
    }
    let is_list = entries.iter().zip(1..).all(|((key, _), index)| key.number() == Some(f64::from(index)));
    let mut texts = Vec::new();
    for (key, value) in entries {
        let value = match value_of(value) {
            Value::Number(number) => number.to_string(),
            Value::Text(text) => text,
            Value::Object => table_text(value, depth - 1).unwrap_or_else(|| "{...}".to_owned()),
        };
        texts.push(if is_list { value } else { format!("{} = {value}", field_name(Some(""), key)?) });
    }
    // Equal tables get equal texts, whatever the order of `pairs`.
    if !is_list {
        texts.sort();
    }
    Some(format!("{{{}}}", texts.join(", ")))
}
