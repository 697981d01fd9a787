//! Converts numbers for LuaJIT's own functions, which know no [boxes](super::number). The prelude gives each function
//! a signature: a letter for each argument. The last letter repeats.
//!
//! | letter | argument |
//! |---|---|
//! | `-` | any value, unchanged |
//! | `s` | a string or a number |
//! | `p` | a position in a string, or a count; large ones are clamped |
//! | `i` | an integer of 32 bits |
//! | `n` | the same, but any value if it is the last argument |
//! | `b` | an integer of which the low 32 bits count |
//! | `k` | a key of a table |
//! | `l` | a list of strings and numbers |
//! | `f` | a format, which decides about the other arguments |

use std::ffi::c_int;

use splay_runtime::vm::{LuaType, NativeError, Return, Stack};

use super::number::Number::{self, Integer};
use super::number::{NO_INTEGER, is_box, make_key, unbox};
use crate::objstore::nested::nested;

/// Instructions of the prelude's wrapper.
const WRAPPER_INSTRUCTIONS: c_int = 6;

fn convert_number(stack: Stack, index: i32, letter: u8) -> Result<(), String> {
    const MOST: f64 = i32::MAX as f64;
    let Some(number) = Number::at(stack, index) else { return Ok(()) };
    stack.push_number(match (letter, number) {
        (b'b', _) => number.integer().map_or(number.float(), |value| (value as i32).into()),
        (b'p', _) => number.float().clamp(-MOST, MOST),
        _ if number.float().abs() <= MOST => number.float(),
        _ => return Err(format!("number out of range for argument #{index}")),
    });
    stack.replace(index);
    Ok(())
}

/// Replaces a list with boxes by a copy without them.
fn convert_list(stack: Stack, index: i32) {
    let length = if stack.kind(index) == LuaType::Table { stack.raw_len(index) as i32 } else { 0 };
    let has_box = (1..=length).any(|position| {
        stack.raw_get_index(index, position);
        let found = is_box(stack, -1);
        stack.pop(1);
        found
    });
    if has_box {
        stack.new_table(length, 0);
        for position in 1..=length {
            stack.raw_get_index(index, position);
            unbox(stack, -1);
            stack.raw_set_index(-2, position);
        }
        stack.replace(index);
    }
}

/// Converts the arguments of `string.format`, which prints all 64 bits of a box as an integer.
fn convert_format(stack: Stack) -> Result<(), String> {
    unbox(stack, 1);
    let format = stack.bytes(1).unwrap_or_default();
    let mut format = format.iter();
    let mut index = 1;
    while index < stack.top() && format.any(|byte| *byte == b'%') {
        let Some(conversion) = format.find(|byte| byte.is_ascii_alphabetic() || **byte == b'%') else {
            break;
        };
        if *conversion == b'%' {
            continue;
        }
        index += 1;
        match Number::parsed_at(stack, index) {
            Some(number) if b"diuoxX".contains(conversion) => {
                let refusal = || format!("bad argument #{index} to 'format' ({NO_INTEGER})");
                Integer(number.integer().ok_or_else(refusal)?).push(stack);
                stack.replace(index);
            }
            _ => unbox(stack, index),
        }
    }
    Ok(())
}

nested! {
    with boxes:

    /// `convert(signature, ...) -> ...`
    pub(super) fn convert(meter, stack) {
        // The wrapper keeps the string alive.
        let signature = &*stack.check_bytes(1)?;
        stack.remove(1);
        let count = stack.top();
        for index in 1..=count {
            match signature[(index as usize).min(signature.len()) - 1] {
                b'-' => {}
                b'n' if index == count => {}
                b's' => unbox(stack, index),
                b'k' => make_key(stack, index),
                b'l' => convert_list(stack, index),
                b'f' => convert_format(stack).map_err(|error| at_handler(stack, error))?,
                letter => convert_number(stack, index, letter).map_err(|error| at_handler(stack, error))?,
            }
        }
        meter.refund(WRAPPER_INSTRUCTIONS);
        Ok(Return::Values(count))
    }
}

/// Makes an error with the line of the wrapper's caller.
fn at_handler(stack: Stack, message: String) -> NativeError {
    stack.push_position(2);
    let position = stack.text(-1).unwrap_or_default();
    stack.push_str(&(position + &message));
    NativeError::OnStack
}
