//! The globals of a sandbox: Lua's libraries, without access to files, bytecode or the process's random numbers.
//!
//! Scripts that were written for LuaJIT also work. The wrappers here accept the arguments that LuaJIT accepts and
//! Lua 5.3 rejects, such as the fraction in `s:sub(1, #s / 2)`. They don't change the result of any valid call.

use std::ffi::CStr;

use splay_runtime::vm::{LuaType, NativeError};

use crate::ffi::{self, NativeFunction, REGISTRY};
use crate::native53;
use crate::stack::{NativeResult, Stack};

/// The registry field with the state of `math.random`.
const RANDOM_STATE: &CStr = c"splay.random";

/// A full collection takes about as long as this many instructions for each KiB in use.
const COLLECTION_STEPS_PER_KIB: usize = 64;

/// Rounds the floats among these arguments towards zero.
fn truncate(stack: Stack, first: i32, last: i32) {
    for index in first..=last.min(stack.top()) {
        if !stack.is_integer(index)
            && stack.integer(index).is_none()
            && let Some(value) = stack.number(index)
        {
            stack.push_int(value as i64);
            stack.replace(index);
        }
    }
}

/// Wraps a function whose arguments from `FIRST` to `LAST` are integers.
unsafe extern "C-unwind" fn truncating<const FIRST: i32, const LAST: i32>(state: ffi::State) -> i32 {
    // SAFETY: Lua calls this function.
    let stack = unsafe { Stack::from_raw(state) };
    truncate(stack, FIRST, LAST);
    stack.call_wrapped()
}

/// Draws the next number of SplitMix64.
fn draw(stack: Stack) -> u64 {
    stack.field(REGISTRY, RANDOM_STATE);
    let mut value = (stack.integer(-1).unwrap_or(0) as u64).wrapping_add(0x9e37_79b9_7f4a_7c15);
    stack.push_int(value as i64);
    stack.set_field(REGISTRY, RANDOM_STATE);
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// Whether the second argument is a position that `table.insert` and `table.remove` reject.
fn is_out_of_bounds(stack: Stack) -> bool {
    truncate(stack, 2, 2);
    // SAFETY: the first argument is a table.
    let length = || unsafe { ffi::l53L_len(stack.0, 1) };
    stack.kind(1) == LuaType::Table
        && stack.integer(2).is_some_and(|position| position < 1 || position - 1 > length())
}

fn random_integer(stack: Stack, low: i64, high: i64) -> NativeResult {
    if low > high {
        return Err(NativeError::Argument(stack.top(), "interval is empty".to_owned()));
    }
    let count = u128::from(high.abs_diff(low)) + 1;
    stack.push_int(low.wrapping_add(((u128::from(draw(stack)) * count) >> 64) as i64));
    Ok(1)
}

native53! {
    fn random(stack) {
        truncate(stack, 1, 2);
        match stack.top() {
            0 => {
                stack.push_number((draw(stack) >> 11) as f64 / (1_u64 << 53) as f64);
                Ok(1)
            }
            1 => random_integer(stack, 1, stack.check_integer(1)?),
            _ => random_integer(stack, stack.check_integer(1)?, stack.check_integer(2)?),
        }
    }

    fn randomseed(stack) {
        let seed = if stack.top() == 0 { 0.0 } else { stack.check_number(1)? };
        stack.push_int(seed.to_bits() as i64);
        stack.set_field(REGISTRY, RANDOM_STATE);
        Ok(0)
    }

    /// Only loads source, because crafted bytecode can corrupt the interpreter.
    fn load(stack) {
        stack.set_top(stack.top().max(3));
        let allows_text = string_at(stack, 3).is_none_or(|mode| mode.contains(&b't'));
        stack.push_str(if allows_text { "t" } else { "" });
        stack.replace(3);
        Ok(stack.call_wrapped())
    }

    /// Charges for a full collection, and ignores requests for another kind of collector.
    fn collectgarbage(stack) {
        let action = string_at(stack, 1);
        if matches!(action.as_deref(), None | Some(b"collect")) {
            // SAFETY: this only reads a counter.
            let used_kib = unsafe { ffi::l53_gc(stack.0, ffi::GCCOUNT, 0) };
            super::charge(used_kib as usize * COLLECTION_STEPS_PER_KIB);
        }
        if matches!(action.as_deref(), Some(b"incremental" | b"generational")) {
            stack.push_int(0);
            return Ok(1);
        }
        Ok(stack.call_wrapped())
    }

    /// Accepts a number together with a base.
    fn tonumber(stack) {
        if stack.truth(2) {
            string_at(stack, 1).ok_or_else(|| stack.wrong_type(1, "string"))?;
        }
        Ok(stack.call_wrapped())
    }

    /// Accepts a position beyond the end.
    fn insert(stack) {
        if stack.top() == 3 && is_out_of_bounds(stack) && stack.check_integer(2)? > 0 {
            stack.raw_set(1);
            return Ok(0);
        }
        Ok(stack.call_wrapped())
    }

    /// Returns nil for a position outside the list.
    fn remove(stack) {
        if is_out_of_bounds(stack) {
            stack.push_nil();
            return Ok(1);
        }
        Ok(stack.call_wrapped())
    }

    /// Accepts needless escapes in the replacement, such as `%.`.
    fn gsub(stack) {
        truncate(stack, 4, 4);
        if let Some(replacement) = string_at(stack, 3).filter(|text| text.contains(&b'%')) {
            super::charge(replacement.len() / 8);
            let (mut bytes, mut valid) = (replacement.iter().copied(), Vec::new());
            while let Some(byte) = bytes.next() {
                match if byte == b'%' { bytes.next() } else { None } {
                    Some(escaped @ (b'%' | b'0'..=b'9')) => valid.extend([byte, escaped]),
                    escaped => valid.push(escaped.unwrap_or(byte)),
                }
            }
            stack.push_bytes(&valid);
            stack.replace(3);
        }
        Ok(stack.call_wrapped())
    }
}

/// Charges for the copy of a string argument, because a script can make it as large as its memory.
fn string_at(stack: Stack, index: i32) -> Option<Vec<u8>> {
    stack.bytes(index).inspect(|text| super::charge(text.len() / 64))
}

/// Opens a library, and leaves it on top.
fn open_library(stack: Stack, name: &CStr, open: NativeFunction, wrappers: &[(&CStr, NativeFunction)]) {
    // SAFETY: `open` is the function that opens this library.
    unsafe { ffi::l53L_requiref(stack.0, name.as_ptr(), open, 1) };
    for (name, wrapper) in wrappers {
        stack.wrap_function(name, *wrapper);
    }
}

const BASE_WRAPPERS: &[(&CStr, NativeFunction)] = &[
    (c"collectgarbage", collectgarbage),
    (c"load", load),
    (c"select", truncating::<1, 1>),
    (c"tonumber", tonumber),
];

const STRING_WRAPPERS: &[(&CStr, NativeFunction)] = &[
    (c"byte", truncating::<2, 3>),
    (c"char", truncating::<1, { i32::MAX }>),
    (c"find", truncating::<3, 3>),
    (c"gsub", gsub),
    (c"match", truncating::<3, 3>),
    (c"rep", truncating::<2, 2>),
    (c"sub", truncating::<2, 3>),
];

const TABLE_WRAPPERS: &[(&CStr, NativeFunction)] = &[
    (c"concat", truncating::<3, 4>),
    (c"insert", insert),
    (c"move", truncating::<2, 4>),
    (c"remove", remove),
    (c"unpack", truncating::<2, 3>),
];

pub(super) fn open(stack: Stack) {
    open_library(stack, c"_G", ffi::l53open_base, BASE_WRAPPERS);
    open_library(stack, c"string", ffi::l53open_string, STRING_WRAPPERS);
    open_library(stack, c"table", ffi::l53open_table, TABLE_WRAPPERS);
    open_library(stack, c"utf8", ffi::l53open_utf8, &[]);
    open_library(stack, c"math", ffi::l53open_math, &[]);
    stack.add_functions(&[(c"random", random), (c"randomseed", randomseed)]);
    stack.load(include_bytes!("prelude.lua"), c"=prelude").expect("the prelude compiles");
    assert!(stack.protected_call(0), "{}", stack.error_message());
}
