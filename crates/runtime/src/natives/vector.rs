//! `splay.vector_core`: the methods of vectors. `lualib/splay/vector.lua` and `lualib/meta/vector.lua` document them.
//!
//! Every operation rounds as IEEE 754 says and has a fixed order, so all machines get the same bits.

use std::cell::Cell;
use std::ops::{Add, Mul};

use super::{function_table, lists};
use crate::native;
use crate::vm::raw::vector::{MAX_LENGTH, MODULE_NAME, Precision, Vector};
use crate::vm::{LuaType, NativeError, NativeModule, NativeResult, Return, Stack};

pub const MODULE: NativeModule = NativeModule {
    name: MODULE_NAME,
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"float32", float32),
                (c"float64", float64),
                (c"__index", index),
                (c"__newindex", assign),
                (c"__len", length),
                (c"__eq", equals),
                (c"__tostring", text),
            ],
        );
        stack.push_bool(false);
        stack.set_field(-2, c"__metatable");
        function_table(
            stack,
            &[
                (c"add", add),
                (c"scale", scale),
                (c"dot", dot),
                (c"sum", sum),
                (c"copy", copy),
                (c"array", array),
            ],
        );
        stack.set_field(-2, c"methods");
    },
};

#[inline]
fn check_vector(stack: Stack<'_>, index: i32) -> Result<Vector<'_>, NativeError> {
    Vector::at(stack, index).ok_or_else(|| stack.wrong_type(index, "vector"))
}

/// The first argument, for a method that changes it.
#[inline]
fn check_own_vector(stack: Stack<'_>) -> Result<Vector<'_>, NativeError> {
    if Vector::is_shared(stack, 1) {
        return Err(
            "all nodes share this vector, so none can change it; make a copy with `setup.copy`".into()
        );
    }
    check_vector(stack, 1)
}

/// The error for a second operand that doesn't match the first.
fn mismatch(own: Vector<'_>, other: Vector<'_>) -> NativeError {
    let [own, other] = [own, other].map(|vector| vector.precision().describe(vector.length()));
    NativeError::Argument(2, format!("{own} expected, got {other}"))
}

/// Reads the key of `v[key]`, and returns the element's index from 0.
#[inline]
fn check_element(stack: Stack, vector: Vector<'_>) -> Result<usize, NativeError> {
    let length = vector.length();
    match stack.number(2).filter(|_| stack.kind(2) == LuaType::Number) {
        Some(key) if (key as usize) as f64 == key && (1..=length).contains(&(key as usize)) => {
            Ok(key as usize - 1)
        }
        Some(key) => Err(format!("a vector of {length} floats has no element {key}").into()),
        None => Err(format!("the index of a vector must be a number, not a {}", stack.type_name(2)).into()),
    }
}

fn check_length(length: f64) -> Result<usize, NativeError> {
    if length.fract() == 0.0 && (0.0..=MAX_LENGTH as f64).contains(&length) {
        return Ok(length as usize);
    }
    Err(NativeError::Argument(1, format!("whole length from 0 to {MAX_LENGTH} expected, got {length}")))
}

/// Makes a vector from the first argument: a length, an array or another vector.
fn create(stack: Stack, precision: Precision) -> NativeResult {
    if stack.top() > 1 {
        return Err(NativeError::Argument(2, "put the elements into an array".to_owned()));
    }
    if stack.kind(1) == LuaType::Number {
        Vector::push_zeros(stack, precision, check_length(stack.check_number(1)?)?);
    } else if stack.kind(1) == LuaType::Table {
        let length = check_length(stack.raw_len(1) as f64)?;
        let vector = Vector::push_zeros(stack, precision, length);
        for element in 0..length {
            stack.raw_get_index(1, element as i32 + 1);
            let Some(number) = stack.number(-1).filter(|_| stack.kind(-1) == LuaType::Number) else {
                let problem =
                    format!("element {}: number expected, got {}", element + 1, stack.type_name(-1));
                return Err(NativeError::Argument(1, problem));
            };
            vector.set(element, number);
            stack.pop(1);
        }
    } else {
        let source = Vector::at(stack, 1).ok_or_else(|| stack.wrong_type(1, "length, array or vector"))?;
        let vector = Vector::push_zeros(stack, precision, source.length());
        for element in 0..source.length() {
            vector.set(element, source.get(element));
        }
    }
    Ok(Return::Values(1))
}

fn add_multiple<T: Copy + Add<Output = T> + Mul<Output = T>>(own: &[Cell<T>], other: &[Cell<T>], factor: T) {
    for (own, other) in own.iter().zip(other) {
        own.set(own.get() + factor * other.get());
    }
}

fn multiply<T: Copy + Mul<Output = T>>(own: &[Cell<T>], factor: T) {
    for element in own {
        element.set(element.get() * factor);
    }
}

fn sum_of_products<T: Copy + Into<f64>>(own: &[Cell<T>], other: &[Cell<T>]) -> f64 {
    let mut sum = 0.0;
    for (own, other) in own.iter().zip(other) {
        sum += own.get().into() * other.get().into();
    }
    sum
}

native! {
    fn float32(_cx, stack) {
        create(stack, Precision::Single)
    }

    fn float64(_cx, stack) {
        create(stack, Precision::Double)
    }

    fn index(_cx, stack) {
        let vector = check_vector(stack, 1)?;
        if stack.kind(2) != LuaType::String {
            stack.push_number(vector.get(check_element(stack, vector)?));
        } else if stack.meta_field(1, c"methods") {
            stack.push_value(2);
            stack.raw_get(-2);
        }
        Ok(Return::Values(1))
    }

    fn assign(_cx, stack) {
        let vector = check_own_vector(stack)?;
        let Some(number) = stack.number(3).filter(|_| stack.kind(3) == LuaType::Number) else {
            return Err(format!("the element of a vector must be a number, not a {}", stack.type_name(3)).into());
        };
        vector.set(check_element(stack, vector)?, number);
        Ok(Return::Values(0))
    }

    fn length(_cx, stack) {
        stack.push_int(check_vector(stack, 1)?.length() as i64);
        Ok(Return::Values(1))
    }

    fn equals(_cx, stack) {
        stack.push_bool(match (check_vector(stack, 1)?, check_vector(stack, 2)?) {
            (Vector::Single(own), Vector::Single(other)) => own == other,
            (Vector::Double(own), Vector::Double(other)) => own == other,
            _ => false,
        });
        Ok(Return::Values(1))
    }

    fn text(_cx, stack) {
        let vector = check_vector(stack, 1)?;
        stack.push_str(&vector.precision().describe(vector.length()));
        Ok(Return::Values(1))
    }

    fn add(_cx, stack) {
        let (own, other) = (check_own_vector(stack)?, check_vector(stack, 2)?);
        let factor = if stack.is_nil(3) { 1.0 } else { stack.check_number(3)? };
        match (own, other) {
            (Vector::Single(own), Vector::Single(other)) if own.len() == other.len() => add_multiple(own, other, factor as f32),
            (Vector::Double(own), Vector::Double(other)) if own.len() == other.len() => add_multiple(own, other, factor),
            _ => return Err(mismatch(own, other)),
        }
        stack.set_top(1);
        Ok(Return::Values(1))
    }

    fn scale(_cx, stack) {
        match (check_own_vector(stack)?, stack.check_number(2)?) {
            (Vector::Single(own), factor) => multiply(own, factor as f32),
            (Vector::Double(own), factor) => multiply(own, factor),
        }
        stack.set_top(1);
        Ok(Return::Values(1))
    }

    fn dot(_cx, stack) {
        let (own, other) = (check_vector(stack, 1)?, check_vector(stack, 2)?);
        stack.push_number(match (own, other) {
            (Vector::Single(own), Vector::Single(other)) if own.len() == other.len() => sum_of_products(own, other),
            (Vector::Double(own), Vector::Double(other)) if own.len() == other.len() => sum_of_products(own, other),
            _ => return Err(mismatch(own, other)),
        });
        Ok(Return::Values(1))
    }

    fn sum(_cx, stack) {
        let (vector, mut sum) = (check_vector(stack, 1)?, 0.0);
        for element in 0..vector.length() {
            sum += vector.get(element);
        }
        stack.push_number(sum);
        Ok(Return::Values(1))
    }

    fn copy(_cx, stack) {
        check_vector(stack, 1)?.push_copy(stack);
        Ok(Return::Values(1))
    }

    fn array(_cx, stack) {
        let vector = check_vector(stack, 1)?;
        lists::push_room(stack, vector.length())?;
        for element in 0..vector.length() {
            stack.push_number(vector.get(element));
            stack.raw_set_index(-2, element as i32 + 1);
        }
        Ok(Return::Values(1))
    }

    /// `copy_vector(value) -> value` for `misc.dup`, which leaves any other userdata as it is.
    pub(super) fn copy_if_vector(_cx, stack) {
        stack.set_top(1);
        if let Some(vector) = Vector::at(stack, 1) {
            vector.push_copy(stack);
        }
        Ok(Return::Values(1))
    }
}
