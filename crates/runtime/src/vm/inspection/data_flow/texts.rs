//! Describes the values and fields that a program writes.

use super::Value;
use crate::text::{is_identifier, number_literal, opaque_text, quote};
use crate::vm::raw::layout::Slot;
use crate::vm::raw::stack::LuaType;

/// Longer strings lose their middle in names and values. Identifiers often differ only at their ends.
const MAX_TEXT_BYTES: usize = 24;
const END_BYTES: usize = 8;

/// Larger and deeper tables wouldn't fit on a line, and describing them at each write would take long.
const MAX_ENTRIES: usize = 8;
const MAX_DEPTH: u32 = 2;

/// A string as it stands between quotes.
pub(super) fn text(bytes: &[u8]) -> String {
    let escaped = |bytes| {
        let literal = quote(bytes);
        literal[1..literal.len() - 1].to_owned()
    };
    if bytes.len() <= MAX_TEXT_BYTES {
        return escaped(bytes);
    }
    let (start, end) = (MAX_TEXT_BYTES - END_BYTES, bytes.len() - END_BYTES);
    let (start, end) = str::from_utf8(bytes)
        .map_or((start, end), |text| (text.floor_char_boundary(start), text.ceil_char_boundary(end)));
    format!("{}...{}", escaped(&bytes[..start]), escaped(&bytes[end..]))
}

/// Describes a value that is alive.
pub(super) fn value_of(value: Slot) -> Value {
    // SAFETY: the value is an operand, or in a table that is one.
    match (value.number(), value.boolean(), unsafe { value.bytes() }) {
        (Some(number), ..) => Value::Number(number),
        (_, Some(truth), _) => Value::Text(truth.to_string()),
        (.., Some(bytes)) => {
            Value::Text(opaque_text(bytes).unwrap_or_else(|| format!("\"{}\"", text(bytes))))
        }
        _ if value.kind() == LuaType::Nil => Value::Text("nil".to_owned()),
        _ => Value::Object,
    }
}

/// `table` is empty for the globals.
pub(super) fn field_name(table: Option<&str>, key: Slot) -> Option<String> {
    let table = table?;
    // SAFETY: as in `value_of`.
    Some(match (unsafe { key.bytes() }.filter(|name| is_identifier(name)), value_of(key)) {
        (Some(word), _) if table.is_empty() => text(word),
        (Some(word), _) => format!("{table}.{}", text(word)),
        (None, Value::Number(number)) => format!("{table}[{}]", number_literal(number)),
        (None, Value::Text(key)) => format!("{table}[{key}]"),
        (None, Value::Object) => format!("{table}[...]"),
    })
}

/// Describes a table that is alive, as Lua writes it; `None`: it is too large, no table, or not one that `can_show`.
pub(super) fn contents_of(value: Slot, can_show: &dyn Fn(Slot) -> bool) -> Option<String> {
    table_text(value, MAX_DEPTH, can_show)
}

fn table_text(value: Slot, depth: u32, can_show: &dyn Fn(Slot) -> bool) -> Option<String> {
    // SAFETY: as in `value_of`.
    let table = unsafe { &*value.table()? };
    let entries: Vec<(Slot, Slot)> = table.entries().take(MAX_ENTRIES + 1).collect();
    if depth == 0 || entries.len() > MAX_ENTRIES || !can_show(value) {
        return None;
    }
    let is_list = entries.iter().zip(1..).all(|((key, _), index)| key.number() == Some(f64::from(index)));
    let mut texts = Vec::new();
    for (key, value) in entries {
        let value = match value_of(value) {
            Value::Number(number) => number_literal(number),
            Value::Text(text) => text,
            Value::Object => table_text(value, depth - 1, can_show).unwrap_or_else(|| "{...}".to_owned()),
        };
        texts.push(if is_list { value } else { format!("{} = {value}", field_name(Some(""), key)?) });
    }
    // Equal tables get equal texts, whatever the order of `pairs`.
    if !is_list {
        texts.sort();
    }
    Some(format!("{{{}}}", texts.join(", ")))
}
