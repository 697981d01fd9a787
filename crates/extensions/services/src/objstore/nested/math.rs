//! `math`, `tonumber` and `type` of nested code: the functions whose results are integers or floats, as in Lua 5.3.

use std::cmp::Ordering;
use std::ffi::CStr;

use splay_runtime::vm::{LuaType, NativeError, NativeFunction, NativeResult, Return, Stack, upvalue};

use super::number::Number::{self, Float, Integer};
use super::number::{type_name, unbox};
use crate::objstore::nested::nested;

/// LuaJIT's functions that return a float.
const FLOAT_FUNCTIONS: [&CStr; 18] = [
    c"acos", c"asin", c"atan", c"atan2", c"cos", c"cosh", c"deg", c"exp", c"ldexp", c"log", c"log10", c"pow",
    c"rad", c"sin", c"sinh", c"sqrt", c"tan", c"tanh",
];

/// Rounds a float. The result is an integer if one has its value.
fn rounded(number: Number, round: fn(f64) -> f64) -> Number {
    let Float(value) = number else { return number };
    let whole = Float(round(value));
    whole.integer().map_or(whole, Integer)
}

/// Returns the first argument that has the order `wanted` to all others.
fn extreme(stack: Stack, wanted: Ordering) -> NativeResult {
    let mut best = Number::check(stack, 1)?;
    for index in 2..=stack.top() {
        let other = Number::check(stack, index)?;
        if other.compare(best) == Some(wanted) {
            best = other;
        }
    }
    best.result(stack)
}

/// Calls LuaJIT's function, the upvalue, with the arguments as plain numbers.
fn call_original(stack: Stack) -> Result<Number, NativeError> {
    for index in 1..=stack.top() {
        stack.push_number(Number::check(stack, index)?.float());
        stack.replace(index);
    }
    stack.push_value(upvalue(1));
    stack.insert(1);
    stack.call(stack.top() - 1, 1);
    Ok(Float(stack.check_number(1)?))
}

fn optional(stack: Stack, number: Option<Number>) -> NativeResult {
    match number {
        Some(number) => number.push(stack),
        None => stack.push_nil(),
    }
    Ok(Return::Values(1))
}

fn check_any(stack: Stack) -> Result<(), NativeError> {
    if stack.top() == 0 { Err(NativeError::Argument(1, "value expected".to_owned())) } else { Ok(()) }
}

/// Reads an integer in a base. It wraps around.
fn integer_in_base(text: &[u8], base: u32) -> Option<i64> {
    let (sign, digits) = match text.trim_ascii() {
        [b'-', digits @ ..] => (-1, digits),
        [b'+', digits @ ..] | digits => (1, digits),
    };
    let digits = match digits {
        [b'0', b'x' | b'X', digits @ ..] if base == 16 => digits,
        _ => digits,
    };
    let value = digits.iter().try_fold(0_i64, |value, digit| {
        Some(value.wrapping_mul(base.into()).wrapping_add(char::from(*digit).to_digit(base)?.into()))
    });
    value.filter(|_| !digits.is_empty()).map(|value| value.wrapping_mul(sign))
}

nested! {
    with boxes:

    fn float_function(meter, stack) {
        Number::check(stack, 1)?;
        // `math.log(x, nil)` has one argument.
        if stack.top() == 2 && stack.kind(2) == LuaType::Nil {
            stack.pop(1);
        }
        call_original(stack)?.result(stack)
    }

    fn random(meter, stack) {
        let has_bounds = stack.top() > 0;
        let drawn = call_original(stack)?;
        (if has_bounds { Integer(drawn.float() as i64) } else { drawn }).result(stack)
    }

    fn abs(meter, stack) {
        match Number::check(stack, 1)? {
            Integer(value) => Integer(value.wrapping_abs()).result(stack),
            Float(value) => Float(value.abs()).result(stack),
        }
    }

    fn floor(meter, stack) {
        rounded(Number::check(stack, 1)?, f64::floor).result(stack)
    }

    fn ceil(meter, stack) {
        rounded(Number::check(stack, 1)?, f64::ceil).result(stack)
    }

    fn modf(meter, stack) {
        let number = Number::check(stack, 1)?;
        rounded(number, f64::trunc).push(stack);
        let (value, whole) = (number.float(), number.float().trunc());
        Float(if value == whole { 0.0 } else { value - whole }).push(stack);
        Ok(Return::Values(2))
    }

    fn fmod(meter, stack) {
        match (Number::check(stack, 1)?, Number::check(stack, 2)?) {
            (Integer(_), Integer(0)) => Err(NativeError::Argument(2, "zero".to_owned())),
            (Integer(a), Integer(b)) => Integer(a.wrapping_rem(b)).result(stack),
            (a, b) => Float(a.float() % b.float()).result(stack),
        }
    }

    fn max(meter, stack) {
        extreme(stack, Ordering::Greater)
    }

    fn min(meter, stack) {
        extreme(stack, Ordering::Less)
    }

    fn tointeger(meter, stack) {
        optional(stack, Number::parsed_at(stack, 1).and_then(Number::integer).map(Integer))
    }

    /// `math.type(value) -> "integer" or "float"`, or nil.
    fn number_type(meter, stack) {
        match Number::at(stack, 1) {
            Some(Integer(_)) => stack.push_str("integer"),
            Some(Float(_)) => stack.push_str("float"),
            None => stack.push_nil(),
        }
        Ok(Return::Values(1))
    }

    /// `tonumber(value [, base]) -> number`, or nil.
    fn tonumber(meter, stack) {
        check_any(stack)?;
        unbox(stack, 2);
        let base = if stack.is_nil(2) { 10 } else { stack.check_number(2)? as u32 };
        if base == 10 {
            return optional(stack, Number::parsed_at(stack, 1));
        }
        if !(2..=36).contains(&base) {
            return Err(NativeError::Argument(2, "base out of range".to_owned()));
        }
        unbox(stack, 1);
        optional(stack, integer_in_base(&stack.check_bytes(1)?, base).map(Integer))
    }

    /// `type(value) -> name`
    fn value_type(meter, stack) {
        check_any(stack)?;
        stack.push_str(type_name(stack, 1));
        Ok(Return::Values(1))
    }
}

/// Replaces LuaJIT's functions.
pub(super) fn open(stack: Stack) {
    stack.global(c"math");
    let wrap = |name, wrapper| {
        stack.field(-1, name);
        stack.push_closure(wrapper, 1);
        stack.set_field(-2, name);
    };
    for name in FLOAT_FUNCTIONS {
        wrap(name, float_function as NativeFunction);
    }
    wrap(c"random", random);
    stack.add_functions(&[
        (c"abs", abs),
        (c"floor", floor),
        (c"ceil", ceil),
        (c"modf", modf),
        (c"fmod", fmod),
        (c"max", max),
        (c"min", min),
        (c"tointeger", tointeger),
        (c"type", number_type),
    ]);
    for (name, value) in [(c"maxinteger", i64::MAX), (c"mininteger", i64::MIN)] {
        Integer(value).push(stack);
        stack.set_field(-2, name);
    }
    stack.pop(1);
    stack.push_native(tonumber);
    stack.set_global(c"tonumber");
    stack.push_native(value_type);
    stack.set_global(c"type");
}
