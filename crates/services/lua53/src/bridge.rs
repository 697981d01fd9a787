//! Calls from LuaJIT into Lua 5.3. Booleans, numbers and strings are copied, and any other value becomes nil.
//!
//! LuaJIT's errors must not unwind through a run of Lua 5.3. So [`call`] only reads LuaJIT's stack, and
//! [`push_results`] follows once the run is over.

use splay_runtime::vm::{LuaType, NativeResult, Return, Stack};

use crate::stack::Stack as Stack53;

/// A result of Lua 5.3, on its way to LuaJIT.
pub enum Value {
    Nil,
    Boolean(bool),
    Number(f64),
    /// An integer that needs more than 53 bits.
    Rounded(f64),
    String(Vec<u8>),
}

/// The integer with this exact value, if there is one.
fn exact_integer(number: f64) -> Option<i64> {
    let integer = number as i64;
    (integer != i64::MAX && (integer as f64).to_bits() == number.to_bits()).then_some(integer)
}

/// Calls a function of the table on top of `lua`. Its name and arguments are on `stack`; whole numbers become integers.
pub fn call(stack: Stack, lua: Stack53) -> Result<Vec<Value>, String> {
    let (table, count) = (lua.top(), stack.top());
    if count == 0 || !lua.reserve(count) {
        return Err("wrong number of arguments".to_owned());
    }
    for index in 1..=count {
        match stack.kind(index) {
            LuaType::Boolean => lua.push_bool(stack.truth(index)),
            LuaType::String => lua.push_bytes(&stack.bytes(index).unwrap_or_default()),
            LuaType::Number => {
                let number = stack.number(index).unwrap_or_default();
                match exact_integer(number) {
                    Some(integer) => lua.push_int(integer),
                    None => lua.push_number(number),
                }
            }
            _ => lua.push_nil(),
        }
        if index == 1 {
            lua.raw_get(table);
        }
    }
    if !lua.protected_call(count - 1) {
        return Err(lua.error_message());
    }
    let mut results = Vec::new();
    for index in table + 1..=lua.top() {
        results.push(match lua.kind(index) {
            LuaType::Boolean => Value::Boolean(lua.truth(index)),
            LuaType::String => Value::String(lua.bytes(index).unwrap_or_default()),
            LuaType::Number => {
                let number = lua.number(index).unwrap_or_default();
                let is_rounded = lua.is_integer(index) && lua.integer(index) != exact_integer(number);
                if is_rounded { Value::Rounded(number) } else { Value::Number(number) }
            }
            _ => Value::Nil,
        });
    }
    Ok(results)
}

pub fn push_results(stack: Stack, results: &[Value]) -> NativeResult {
    if !stack.reserve(results.len() as i32) {
        return Err("too many results".into());
    }
    for result in results {
        match result {
            Value::Nil => stack.push_nil(),
            Value::Boolean(value) => stack.push_bool(*value),
            Value::Number(value) | Value::Rounded(value) => stack.push_number(*value),
            Value::String(bytes) => stack.push_bytes(bytes),
        }
    }
    Ok(Return::Values(results.len() as i32))
}
