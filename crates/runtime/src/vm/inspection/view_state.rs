//! Reads the values in `view.state`. Lists of plain values stay lists, and any other table is written out in Lua's syntax.
//! No Lua code runs.

use std::collections::BTreeMap;

use splay_model::view::StateValue;

use super::links::{has_address, peer, words};
use super::show::is_name;
use crate::vm::raw::stack::{LuaType, Stack};

/// The most fields that are read from `view.state`, and the most entries from each field, including its nested tables.
const MAX_VALUES: usize = 256;

/// Tables that are nested more deeply appear as `{...}`. This also ends cycles.
const MAX_DEPTH: usize = 4;

/// Reads the fields of the table at an absolute index, leaving out functions and other values that aren't data.
pub(super) fn read(stack: Stack, table: i32) -> BTreeMap<String, StateValue> {
    let mut values = BTreeMap::new();
    let key = stack.top() + 1;
    stack.push_nil();
    while stack.next(table) {
        if values.len() < MAX_VALUES
            && let Some(value) = field(stack, key + 1)
        {
            let name = match stack.kind(key) {
                LuaType::String => stack.text(key).unwrap_or_default(),
                _ => format!("[{}]", TableWriter::new(stack).value(key, 0)),
            };
            values.insert(name, value);
        }
        stack.pop(1);
    }
    values
}

fn field(stack: Stack, index: i32) -> Option<StateValue> {
    let table =
        || list(stack, index).unwrap_or_else(|| StateValue::Text(TableWriter::new(stack).value(index, 0)));
    plain_value(stack, index).or_else(|| (stack.kind(index) == LuaType::Table).then(table))
}

fn plain_value(stack: Stack, index: i32) -> Option<StateValue> {
    Some(match stack.kind(index) {
        LuaType::Boolean => StateValue::Truth(stack.truth(index)),
        LuaType::Number => match stack.number(index)? {
            number if number.is_finite() => StateValue::Number(number),
            number => StateValue::Text(number.to_string()),
        },
        LuaType::String => StateValue::Text(words(stack, index)?),
        _ if is_node(stack, index) => StateValue::Node(peer(stack, index).ok()?),
        _ => return None,
    })
}

fn is_node(stack: Stack, index: i32) -> bool {
    stack.has_node_fields(index) && has_address(stack, index)
}

/// The table as a list, if it contains nothing but a sequence of plain values.
fn list(stack: Stack, table: i32) -> Option<StateValue> {
    let length = sequence_length(stack, table)?;
    let element = |position: usize| {
        stack.raw_get_index(table, position as i32);
        let value = plain_value(stack, stack.top());
        stack.pop(1);
        value
    };
    (1..=length.min(MAX_VALUES)).map(element).collect::<Option<_>>().map(StateValue::List)
}

/// The number of entries in a table, if its keys are 1, 2, 3 and so on.
fn sequence_length(stack: Stack, table: i32) -> Option<usize> {
    let (length, top) = (stack.raw_len(table), stack.top());
    let is_position = |key: f64| key.fract() == 0.0 && (1.0..=length as f64).contains(&key);
    let mut entries = 0;
    stack.push_nil();
    while stack.next(table) {
        if stack.kind(top + 1) != LuaType::Number || !stack.number(top + 1).is_some_and(is_position) {
            stack.set_top(top);
            return None;
        }
        entries += 1;
        stack.pop(1);
    }
    (entries == length).then_some(length)
}

/// Writes a table on one line: `{1, 2}`, `{a = 1, [7] = true}`. A node appears as `ip:port`.
struct TableWriter<'a> {
    stack: Stack<'a>,
    entries_left: usize,
}

impl<'a> TableWriter<'a> {
    fn new(stack: Stack<'a>) -> TableWriter<'a> {
        TableWriter { stack, entries_left: MAX_VALUES }
    }

    fn value(&mut self, index: i32, depth: usize) -> String {
        let stack = self.stack;
        // Reading the fields of a node value would create Lua strings.
        if let Some(address) = stack.node(index) {
            return address.to_string();
        }
        match plain_value(stack, index) {
            Some(StateValue::Truth(truth)) => truth.to_string(),
            Some(StateValue::Number(number)) => number.to_string(),
            Some(StateValue::Text(text)) if stack.kind(index) == LuaType::Number => text,
            Some(StateValue::Text(text)) => format!("{text:?}"),
            Some(StateValue::Node(node)) => format!("{}:{}", node.ip, node.port),
            _ if stack.kind(index) != LuaType::Table => stack.type_name(index).to_owned(),
            _ if depth == MAX_DEPTH || !stack.reserve(8) => "{...}".to_owned(),
            _ => self.table(index, depth + 1),
        }
    }

    fn table(&mut self, table: i32, depth: usize) -> String {
        let (stack, top) = (self.stack, self.stack.top());
        let is_sequence = sequence_length(stack, table).is_some();
        let (key, value) = (top + 1, top + 2);
        let mut entries: Vec<(f64, String)> = Vec::new();
        let mut is_cut = false;
        stack.push_nil();
        while stack.next(table) {
            if self.entries_left == 0 {
                is_cut = true;
                break;
            }
            self.entries_left -= 1;
            let label = if is_sequence { String::new() } else { self.key(key, depth) + " = " };
            let number = (stack.kind(key) == LuaType::Number).then(|| stack.number(key)).flatten();
            entries.push((number.unwrap_or(f64::INFINITY), label + &self.value(value, depth)));
            stack.pop(1);
        }
        stack.set_top(top);
        // The order of `next` can change while the contents stay the same.
        entries.sort_by(|(a, a_text), (b, b_text)| a.total_cmp(b).then_with(|| a_text.cmp(b_text)));
        let mut texts: Vec<String> = entries.into_iter().map(|(_, text)| text).collect();
        texts.extend(is_cut.then(|| "...".to_owned()));
        format!("{{{}}}", texts.join(", "))
    }

    fn key(&mut self, index: i32, depth: usize) -> String {
        match words(self.stack, index) {
            Some(name) if self.stack.kind(index) == LuaType::String && is_name(&name) => name,
            _ => format!("[{}]", self.value(index, depth)),
        }
    }
}
