//! Lua 5.3's operators and numeric loops for nested code. [`lua53::rewrite`] replaces them by calls of these
//! functions.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ffi::{CStr, c_int};

use splay_compat::lua53;
use splay_runtime::vm::{NativeError, NativeFunction, NativeResult, Return, Stack, upvalue};

use super::Meter;
use super::number::Number::{self, Float, Integer};
use super::number::{NO_INTEGER, make_key};
use crate::objstore::nested::nested;

const OPERATORS: [(&str, NativeFunction); 18] = [
    ("add", add),
    ("sub", sub),
    ("mul", mul),
    ("div", div),
    ("mod", modulo),
    ("pow", pow),
    ("unm", unm),
    ("idiv", idiv),
    ("band", band),
    ("bor", bor),
    ("bxor", bxor),
    ("bnot", bnot),
    ("shl", shl),
    ("shr", shr),
    ("key", key),
    ("limit", loop_limit),
    ("range", range),
    ("literal", literal),
];

/// Most instructions that a call adds: it loads the function and two operands, and moves the result.
const CALL_INSTRUCTIONS: c_int = 4;

/// Source for the compiler.
pub struct Chunk<'a> {
    pub text: Cow<'a, [u8]>,
    /// The compiled function takes the operators, and returns the script's function.
    pub takes_operators: bool,
}

impl<'a> Chunk<'a> {
    pub fn new(source: &'a [u8]) -> Chunk<'a> {
        match lua53::rewrite(source, lua53::Scope::Numbers) {
            Cow::Borrowed(_) => Chunk { text: splay_compat::prepare(source), takes_operators: false },
            Cow::Owned(translated) => {
                // The operators are locals outside, so that they need no global and no environment. Line numbers stay.
                let names = OPERATORS.map(|(name, _)| format!("__op_{name}")).join(",");
                let head = format!("local {names}=...;return function(...) ");
                let text = [head.as_bytes(), &splay_compat::prepare(&translated), b"\nend"].concat();
                Chunk { text: text.into(), takes_operators: true }
            }
        }
    }
}

/// Replaces a compiled function that takes the operators by the script's function. On an error, the message is on
/// top and the result is false.
pub fn instantiate(stack: Stack) -> bool {
    stack.reserve(OPERATORS.len() as i32);
    for (_, operator) in OPERATORS {
        stack.push_native(operator);
    }
    stack.protected_call(OPERATORS.len() as i32, 1, 0)
}

/// Ends an operation whose operands are not both numbers: calls a metamethod, or fails.
fn call_metamethod(stack: Stack, name: &CStr, what: &str) -> NativeResult {
    stack.set_top(2);
    for index in [1, 2] {
        if stack.meta_field(index, name) {
            stack.insert(1);
            stack.call(2, 1);
            return Ok(Return::Values(1));
        }
    }
    let wrong = if Number::parsed_at(stack, 1).is_none() { 1 } else { 2 };
    Err(format!("attempt to perform {what} on a {} value", stack.type_name(wrong)).into())
}

fn arithmetic(
    meter: &Meter,
    stack: Stack,
    metamethod: &CStr,
    operator: impl FnOnce(Number, Number) -> Result<Number, &'static str>,
) -> NativeResult {
    let Some((a, b)) = Number::operand_at(stack, 1).zip(Number::operand_at(stack, 2)) else {
        return call_metamethod(stack, metamethod, "arithmetic");
    };
    let result = operator(a, b)?;
    meter.refund(CALL_INSTRUCTIONS);
    result.result(stack)
}

fn bitwise(meter: &Meter, stack: Stack, metamethod: &CStr, operator: fn(i64, i64) -> i64) -> NativeResult {
    let Some((a, b)) = Number::parsed_at(stack, 1).zip(Number::parsed_at(stack, 2)) else {
        return call_metamethod(stack, metamethod, "bitwise operation");
    };
    let (a, b) = a.integer().zip(b.integer()).ok_or(NO_INTEGER)?;
    meter.refund(CALL_INSTRUCTIONS);
    Integer(operator(a, b)).result(stack)
}

/// Makes the operand of a unary operator the second one too, as its metamethod expects.
fn repeat_operand(stack: Stack) {
    stack.set_top(1);
    stack.push_value(1);
}

/// Computes with integers if both operands are integers, else with floats.
fn by_type(a: Number, b: Number, integers: fn(i64, i64) -> i64, floats: fn(f64, f64) -> f64) -> Number {
    match (a, b) {
        (Integer(a), Integer(b)) => Integer(integers(a, b)),
        _ => Float(floats(a.float(), b.float())),
    }
}

fn sum(a: Number, b: Number) -> Number {
    by_type(a, b, i64::wrapping_add, |a, b| a + b)
}

fn difference(a: Number, b: Number) -> Number {
    by_type(a, b, i64::wrapping_sub, |a, b| a - b)
}

/// Whether a division that rounds towards zero, and leaves `rest`, has rounded up.
fn is_rounded_up<T: PartialOrd + Default>(rest: T, divisor: T) -> bool {
    let zero = T::default();
    rest != zero && (rest < zero) != (divisor < zero)
}

/// `a // b`
fn quotient(a: Number, b: Number) -> Result<Number, &'static str> {
    Ok(match (a, b) {
        (Integer(_), Integer(0)) => return Err("attempt to perform 'n//0'"),
        (Integer(a), Integer(b)) => {
            Integer(a.wrapping_div(b) - i64::from(is_rounded_up(a.wrapping_rem(b), b)))
        }
        _ => Float((a.float() / b.float()).floor()),
    })
}

/// `a % b`, which has the sign of `b`.
fn remainder(a: Number, b: Number) -> Result<Number, &'static str> {
    if matches!((a, b), (Integer(_), Integer(0))) {
        return Err("attempt to perform 'n%0'");
    }
    let rest = by_type(a, b, i64::wrapping_rem, |a, b| a % b);
    Ok(if is_rounded_up(rest.float(), b.float()) { sum(rest, b) } else { rest })
}

/// `value << count`; a negative count shifts to the right. Zeros come in on both sides.
fn shifted(value: i64, count: i64) -> i64 {
    let distance = u32::try_from(count.unsigned_abs()).unwrap_or(u32::MAX);
    let bits = value as u64;
    let shifted = if count >= 0 { bits.checked_shl(distance) } else { bits.checked_shr(distance) };
    shifted.unwrap_or(0) as i64
}

fn loop_value(stack: Stack, index: i32, what: &str) -> Result<Number, NativeError> {
    Number::operand_at(stack, index).ok_or_else(|| format!("'for' {what} must be a number").into())
}

nested! {
    with boxes:

    fn add(meter, stack) {
        arithmetic(meter, stack, c"__add", |a, b| Ok(sum(a, b)))
    }

    fn sub(meter, stack) {
        arithmetic(meter, stack, c"__sub", |a, b| Ok(difference(a, b)))
    }

    fn mul(meter, stack) {
        arithmetic(meter, stack, c"__mul", |a, b| Ok(by_type(a, b, i64::wrapping_mul, |a, b| a * b)))
    }

    fn div(meter, stack) {
        arithmetic(meter, stack, c"__div", |a, b| Ok(Float(a.float() / b.float())))
    }

    fn modulo(meter, stack) {
        arithmetic(meter, stack, c"__mod", remainder)
    }

    fn pow(meter, stack) {
        arithmetic(meter, stack, c"__pow", |a, b| Ok(Float(a.float().powf(b.float()))))
    }

    fn idiv(meter, stack) {
        arithmetic(meter, stack, c"__idiv", quotient)
    }

    fn unm(meter, stack) {
        repeat_operand(stack);
        arithmetic(meter, stack, c"__unm", |a, b| Ok(by_type(a, b, |a, _| a.wrapping_neg(), |a, _| -a)))
    }

    fn band(meter, stack) {
        bitwise(meter, stack, c"__band", |a, b| a & b)
    }

    fn bor(meter, stack) {
        bitwise(meter, stack, c"__bor", |a, b| a | b)
    }

    fn bxor(meter, stack) {
        bitwise(meter, stack, c"__bxor", |a, b| a ^ b)
    }

    fn shl(meter, stack) {
        bitwise(meter, stack, c"__shl", shifted)
    }

    fn shr(meter, stack) {
        bitwise(meter, stack, c"__shr", |value, count| shifted(value, count.saturating_neg()))
    }

    fn bnot(meter, stack) {
        repeat_operand(stack);
        bitwise(meter, stack, c"__bnot", |a, _| !a)
    }

    /// `key(value) -> value` as the key of a table.
    fn key(meter, stack) {
        stack.set_top(1);
        make_key(stack, 1);
        meter.refund(CALL_INSTRUCTIONS);
        Ok(Return::Values(1))
    }

    /// `literal(text) -> number`
    fn literal(meter, stack) {
        let malformed = || format!("malformed number near '{}'", stack.text(1).unwrap_or_default());
        let number = Number::parsed_at(stack, 1).ok_or_else(malformed)?;
        meter.refund(CALL_INSTRUCTIONS);
        number.result(stack)
    }

    /// `limit(value) -> plain number`, for LuaJIT's own loop.
    fn loop_limit(meter, stack) {
        stack.push_number(loop_value(stack, 1, "limit")?.float());
        meter.refund(CALL_INSTRUCTIONS);
        Ok(Return::Values(1))
    }

    /// `range(first, limit, step) -> iterator, limit, first - step`, for a generic loop.
    fn range(meter, stack) {
        let first = loop_value(stack, 1, "initial value")?;
        let (limit, step) = (loop_value(stack, 2, "limit")?, loop_value(stack, 3, "step")?);
        step.push(stack);
        stack.push_closure(next_in_range, 1);
        // A loop over floats rounds its limit.
        let before = difference(first, step);
        let limit = if matches!(before, Float(_)) { Float(limit.float()) } else { limit };
        limit.push(stack);
        before.push(stack);
        Ok(Return::Values(3))
    }

    /// `iterator(limit, value) -> next value`, or nothing. The upvalue is the step.
    fn next_in_range(meter, stack) {
        let step = Number::check(stack, upvalue(1))?;
        let (limit, value) = (Number::check(stack, 1)?, sum(Number::check(stack, 2)?, step));
        let is_within = if step.float() > 0.0 { Ordering::is_le } else { Ordering::is_ge };
        // A generic loop has one more instruction than a numeric one.
        meter.refund(1);
        if value.compare(limit).is_some_and(is_within) { value.result(stack) } else { Ok(Return::Values(0)) }
    }
}

#[cfg(test)]
mod tests {
    use super::shifted;

    #[test]
    fn shifts_have_64_bits() {
        assert_eq!(shifted(1, 40), 1 << 40);
        assert_eq!(shifted(-1, -60), 15);
        assert_eq!(shifted(1, 63), i64::MIN);
        for count in [64, -64, i64::MAX, i64::MIN] {
            assert_eq!(shifted(-1, count), 0);
        }
    }
}
