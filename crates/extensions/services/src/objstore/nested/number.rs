//! Lua 5.3's integers and floats as values of LuaJIT, which has only floats. Knows no operator.
//!
//! A number is *short* if it is whole and has at most 14 digits, all of which LuaJIT prints. A short integer and any
//! float that is not short are plain numbers of LuaJIT. The other numbers are *boxes*: cdata that hold an `i64`.
//! A short value in a box is a float, any other an integer. Only cdata can be compared with plain numbers.

use std::cmp::Ordering;
use std::ffi::CStr;

use splay_compat::lua53;
use splay_runtime::vm::{LuaType, NativeError, NativeResult, REGISTRY, Return, Stack};

use crate::objstore::nested::nested;

/// Smallest number with 15 digits.
const SHORT_LIMIT: u64 = 100_000_000_000_000;

/// Fields of the registry: a function that returns a new box, its argument, and the boxes that are keys of tables.
const NEW_BOX: &CStr = c"splay.new_box";
const ZERO_BOX: &CStr = c"splay.zero_box";
const KEYS: &CStr = c"splay.keys";

/// Returns the values of these fields.
const FIELDS: &[u8] = b"return bit.bnot, 0LL, setmetatable({}, { __mode = 'v' })";

pub(super) const NO_INTEGER: &str = "number has no integer representation";

#[derive(Debug, Clone, Copy)]
pub enum Number {
    Integer(i64),
    Float(f64),
}

use Number::{Float, Integer};

fn is_short(value: i64) -> bool {
    value.unsigned_abs() < SHORT_LIMIT
}

/// Returns a float as an integer if it is short. No integer is -0.0.
fn short(value: f64) -> Option<i64> {
    let whole = value as i64;
    (is_short(whole) && (whole as f64).to_bits() == value.to_bits()).then_some(whole)
}

impl Number {
    pub(super) fn float(self) -> f64 {
        match self {
            Integer(value) => value as f64,
            Float(value) => value,
        }
    }

    /// The integer with the same value, if there is one.
    pub fn integer(self) -> Option<i64> {
        match self {
            Integer(value) => Some(value),
            Float(value) if value.fract() == 0.0 => i64::try_from(value as i128).ok(),
            Float(_) => None,
        }
    }

    /// Compares the exact values. Returns `None` for NaN.
    pub(super) fn compare(self, other: Number) -> Option<Ordering> {
        match (self, other) {
            (Integer(a), Integer(b)) => Some(a.cmp(&b)),
            (Float(a), Float(b)) => a.partial_cmp(&b),
            // If the rounded integer equals the float, the float is whole.
            (Integer(a), Float(b)) => Some((a as f64).partial_cmp(&b)?.then(i128::from(a).cmp(&(b as i128)))),
            (Float(_), Integer(_)) => other.compare(self).map(Ordering::reverse),
        }
    }

    /// Reads a plain number or a box.
    pub(super) fn at(stack: Stack, index: i32) -> Option<Number> {
        if stack.kind(index) == LuaType::Number {
            return stack.number(index).map(|value| short(value).map_or(Float(value), Integer));
        }
        box_at(stack, index).map(|value| if is_short(value) { Float(value as f64) } else { Integer(value) })
    }

    /// Reads a number, or a string as `tonumber` does.
    pub fn parsed_at(stack: Stack, index: i32) -> Option<Number> {
        if stack.kind(index) != LuaType::String {
            return Number::at(stack, index);
        }
        let integer = match stack.bytes(index)?.trim_ascii() {
            [b'-', digits @ ..] if digits.starts_with(b"0") => lua53::integer(digits).map(i64::wrapping_neg),
            [b'+', digits @ ..] if digits.starts_with(b"0") => lua53::integer(digits),
            text => lua53::integer(text),
        };
        integer.map(Integer).or_else(|| stack.number(index).map(Float))
    }

    /// Reads an operand of arithmetic, for which a string is a float.
    pub(super) fn operand_at(stack: Stack, index: i32) -> Option<Number> {
        Number::at(stack, index).or_else(|| Some(Float(Number::parsed_at(stack, index)?.float())))
    }

    /// Reads an argument like [`Number::operand_at`].
    pub(super) fn check(stack: Stack, index: i32) -> Result<Number, NativeError> {
        Number::operand_at(stack, index).ok_or_else(|| stack.wrong_type(index, "number"))
    }

    pub(super) fn push(self, stack: Stack) {
        match self {
            Integer(value) if is_short(value) => stack.push_int(value),
            Integer(value) => push_box(stack, value),
            Float(value) => match short(value) {
                Some(whole) => push_box(stack, whole),
                None => stack.push_number(value),
            },
        }
    }

    /// Pushes the number as the one result of a native.
    pub(super) fn result(self, stack: Stack) -> NativeResult {
        self.push(stack);
        Ok(Return::Values(1))
    }
}

fn box_at(stack: Stack, index: i32) -> Option<i64> {
    // SAFETY: reads a value of a live state. Every kind of cdata that source can make has at least 8 bytes.
    unsafe { stack.is_cdata(index).then(|| stack.pointer(index).cast::<i64>().read()) }
}

pub(super) fn is_box(stack: Stack, index: i32) -> bool {
    box_at(stack, index).is_some()
}

fn push_box(stack: Stack, value: i64) {
    stack.field(REGISTRY, NEW_BOX);
    stack.field(REGISTRY, ZERO_BOX);
    stack.call(1, 1);
    // SAFETY: the result is a new `int64_t`, which nothing else refers to.
    unsafe { stack.pointer(-1).cast::<i64>().cast_mut().write(value) };
}

/// Replaces a box by a value that LuaJIT's functions understand: a plain number if it is short, else its digits.
pub fn unbox(stack: Stack, index: i32) {
    let Some(value) = box_at(stack, index) else { return };
    let index = stack.absolute(index);
    if is_short(value) {
        stack.push_int(value);
    } else {
        stack.push_str(&value.to_string());
    }
    stack.replace(index);
}

/// Replaces a number by the key of a table that all equal numbers have.
pub(super) fn make_key(stack: Stack, index: i32) {
    let Some(value) = Number::at(stack, index).and_then(Number::integer) else { return };
    if is_short(value) {
        stack.push_int(value);
    } else {
        // Tables compare cdata by address.
        stack.field(REGISTRY, KEYS);
        stack.push_bytes(&value.to_ne_bytes());
        stack.raw_get(-2);
        if stack.kind(-1) == LuaType::Nil {
            stack.pop(1);
            push_box(stack, value);
            stack.push_bytes(&value.to_ne_bytes());
            stack.push_value(-2);
            stack.raw_set(-4);
        }
        stack.remove(-2);
    }
    stack.replace(index);
}

/// Name of a value's type, as `type` gives it.
pub(super) fn type_name(stack: Stack, index: i32) -> &'static str {
    if is_box(stack, index) { "number" } else { stack.type_name(index) }
}

fn push_order(stack: Stack, holds: fn(Ordering) -> bool) -> NativeResult {
    let (Some(a), Some(b)) = (Number::at(stack, 1), Number::at(stack, 2)) else {
        return Err(format!("attempt to compare {} with {}", type_name(stack, 1), type_name(stack, 2)).into());
    };
    stack.push_bool(a.compare(b).is_some_and(holds));
    Ok(Return::Values(1))
}

nested! {
    with boxes:

    fn equal(meter, stack) {
        let numbers = Number::at(stack, 1).zip(Number::at(stack, 2));
        stack.push_bool(numbers.is_some_and(|(a, b)| a.compare(b) == Some(Ordering::Equal)));
        Ok(Return::Values(1))
    }

    fn less(meter, stack) {
        push_order(stack, Ordering::is_lt)
    }

    fn less_or_equal(meter, stack) {
        push_order(stack, Ordering::is_le)
    }
}

nested! {
    fn concatenate(meter, stack) {
        stack.set_top(2);
        for index in [1, 2] {
            // LuaJIT's own error would have no line.
            if matches!(stack.kind(index), LuaType::Nil | LuaType::Boolean) {
                return Err(format!("attempt to concatenate a {} value", stack.type_name(index)).into());
            }
        }
        stack.concat(2);
        Ok(Return::Values(1))
    }

    fn show(meter, stack) {
        stack.push_display(1);
        Ok(Return::Values(1))
    }
}

/// Prepares a state for boxes. Replaces the metatable of all cdata, so that no code reaches LuaJIT's FFI.
pub(super) fn open(stack: Stack) {
    assert!(stack.load(FIELDS, c"=boxes"), "LuaJIT has its FFI");
    stack.call(0, 3);
    stack.set_field(REGISTRY, KEYS);
    stack.new_table(0, 5);
    stack.add_functions(&[
        (c"__eq", equal),
        (c"__lt", less),
        (c"__le", less_or_equal),
        (c"__concat", concatenate),
        (c"__tostring", show),
    ]);
    stack.set_metatable(-2);
    stack.set_field(REGISTRY, ZERO_BOX);
    stack.set_field(REGISTRY, NEW_BOX);
}
