//! LuaJIT's `bit` library, whose results are signed 32-bit integers.

use splay_runtime::vm::NativeError;

use crate::native53;
use crate::stack::{NativeResult, Stack};

/// The low 32 bits of an argument. A fraction is rounded.
fn word(stack: Stack, index: i32) -> Result<i32, NativeError> {
    match stack.integer(index) {
        Some(value) => Ok(value as i32),
        None => Ok(stack.check_number(index)?.round_ties_even() as i128 as i32),
    }
}

fn result(stack: Stack, value: i32) -> NativeResult {
    stack.push_int(value.into());
    Ok(1)
}

fn combine(stack: Stack, operation: fn(i32, i32) -> i32) -> NativeResult {
    let mut value = word(stack, 1)?;
    for index in 2..=stack.top() {
        value = operation(value, word(stack, index)?);
    }
    result(stack, value)
}

fn shift(stack: Stack, operation: fn(i32, u32) -> i32) -> NativeResult {
    result(stack, operation(word(stack, 1)?, word(stack, 2)? as u32 % 32))
}

native53! {
    fn tobit(stack) { result(stack, word(stack, 1)?) }
    fn bnot(stack) { result(stack, !word(stack, 1)?) }
    fn bswap(stack) { result(stack, word(stack, 1)?.swap_bytes()) }
    fn band(stack) { combine(stack, |a, b| a & b) }
    fn bor(stack) { combine(stack, |a, b| a | b) }
    fn bxor(stack) { combine(stack, |a, b| a ^ b) }
    fn lshift(stack) { shift(stack, |value, by| value << by) }
    fn rshift(stack) { shift(stack, |value, by| (value as u32 >> by) as i32) }
    fn arshift(stack) { shift(stack, |value, by| value >> by) }
    fn rol(stack) { shift(stack, i32::rotate_left) }
    fn ror(stack) { shift(stack, i32::rotate_right) }

    /// `tohex(value [, digits])`. A negative number of digits asks for capitals.
    fn tohex(stack) {
        const MAX_DIGITS: u32 = 254;
        let digits = if stack.truth(2) { word(stack, 2)? } else { 8 };
        let width = digits.unsigned_abs().min(MAX_DIGITS) as usize;
        let mut text = format!("{:0width$x}", word(stack, 1)?);
        if digits < 0 {
            text.make_ascii_uppercase();
        }
        stack.push_str(&text[text.len() - width..]);
        Ok(1)
    }
}

pub(super) fn open(stack: Stack) {
    stack.new_table(0, 12);
    stack.add_functions(&[
        (c"tobit", tobit),
        (c"bnot", bnot),
        (c"bswap", bswap),
        (c"band", band),
        (c"bor", bor),
        (c"bxor", bxor),
        (c"lshift", lshift),
        (c"rshift", rshift),
        (c"arshift", arshift),
        (c"rol", rol),
        (c"ror", ror),
        (c"tohex", tohex),
    ]);
    stack.set_global(c"bit");
}
