//! Bencode to Lua values. Holds only slices across calls that may raise a Lua error.

use std::os::raw::c_int;

use mlua::ffi::{self, lua_State};

use super::array::fill;
use super::reader::Cursor;
use super::{DecodeError, MAX_DEPTH, MAX_VALUES, record};
use crate::vm::raw::node_value;
use crate::vm::{Stack, push_text};

/// Decodes the value `data` starts with, pushes it and returns its length in bytes; on error
/// the stack is as before. Bytes after the value are ignored.
pub fn decode(stack: Stack, data: &[u8]) -> Result<usize, DecodeError> {
    let l = stack.raw();
    // SAFETY: `l` is live; the top only shrinks back to what it was.
    unsafe {
        let top = ffi::lua_gettop(l);
        let mut cursor = Cursor { data, offset: 0 };
        if !Stack::from_raw(l).reserve(4) {
            return Err(DecodeError::TooManyValues);
        }
        match value(l, &mut cursor, 0) {
            Ok(()) => Ok(cursor.offset),
            Err(error) => {
                ffi::lua_settop(l, top);
                Err(error)
            }
        }
    }
}

/// Decodes the table written by [`super::encode_range`] and pushes its elements one by one, nils
/// included. Returns the length in bytes and how many values were pushed.
pub fn decode_list_values(stack: Stack, data: &[u8]) -> Result<(usize, c_int), DecodeError> {
    decode_list_values_from(stack, data, 0)
}

/// As [`decode_list_values`] without the first `passed` elements.
pub fn decode_list_values_from(
    stack: Stack,
    data: &[u8],
    passed: usize,
) -> Result<(usize, c_int), DecodeError> {
    let l = stack.raw();
    // SAFETY: `l` is live; the top only shrinks back to what it was.
    unsafe {
        let top = ffi::lua_gettop(l);
        let mut cursor = Cursor { data, offset: 1 };
        let pushed = match data.first() {
            Some(b'l') => list_values(l, &mut cursor, passed),
            Some(b'd') => sparse_values(l, &mut cursor, passed),
            _ => Err(Cursor { data, offset: 0 }.unexpected()),
        };
        match pushed {
            Ok(()) => Ok((cursor.offset, ffi::lua_gettop(l) - top)),
            Err(error) => {
                ffi::lua_settop(l, top);
                Err(error)
            }
        }
    }
}

/// # Safety
/// As [`decode`]; the cursor is after the `l`.
unsafe fn list_values(l: *mut lua_State, cursor: &mut Cursor, passed: usize) -> Result<(), DecodeError> {
    let mut index = 0;
    while cursor.peek()? != b'e' {
        if index < passed {
            cursor.skip_value()?;
        } else {
            // SAFETY: every eighth value makes room for eight and the four slots `value` needs.
            unsafe {
                if (index - passed).is_multiple_of(8)
                    && (index - passed >= MAX_VALUES || !Stack::from_raw(l).reserve(12))
                {
                    return Err(DecodeError::TooManyValues);
                }
                value(l, cursor, 1)?;
            }
        }
        index += 1;
    }
    cursor.offset += 1;
    Ok(())
}

/// # Safety
/// As [`decode`]; the cursor is after the `d`.
unsafe fn sparse_values(l: *mut lua_State, cursor: &mut Cursor, passed: usize) -> Result<(), DecodeError> {
    let mut count = 0;
    let mut scout = cursor.clone();
    while scout.peek()? != b'e' {
        count = count.max(position(&mut scout)?);
        scout.skip_value()?;
    }
    let count = c_int::try_from(count.saturating_sub(passed)).expect("positions are bounded");
    // SAFETY: room for all values and the four slots `value` needs is made first.
    unsafe {
        if !Stack::from_raw(l).reserve(count + 4) {
            return Err(DecodeError::TooManyValues);
        }
        let top = ffi::lua_gettop(l);
        ffi::lua_settop(l, top + count);
        while cursor.peek()? != b'e' {
            let index = position(cursor)?;
            if index > passed {
                value(l, cursor, 1)?;
                ffi::lua_replace(l, top + c_int::try_from(index - passed).expect("positions are bounded"));
            } else {
                cursor.skip_value()?;
            }
        }
    }
    cursor.offset += 1;
    Ok(())
}

/// Reads a key that is a position: 1 to [`MAX_VALUES`].
fn position(cursor: &mut Cursor) -> Result<usize, DecodeError> {
    let offset = cursor.offset;
    if cursor.peek()? != b'i' {
        return Err(DecodeError::BadKey { offset });
    }
    let number = cursor.number()?;
    if number.fract() != 0.0 || number < 1.0 {
        return Err(DecodeError::BadKey { offset });
    }
    if number > MAX_VALUES as f64 {
        return Err(DecodeError::TooManyValues);
    }
    Ok(number as usize)
}

/// Pushes the value at the cursor.
///
/// # Safety
/// As [`decode`], and the stack has room for four more values.
unsafe fn value(l: *mut lua_State, cursor: &mut Cursor, depth: usize) -> Result<(), DecodeError> {
    // SAFETY: one value is pushed; tables make room for what is pushed above them.
    unsafe {
        match cursor.ahead() {
            b'0'..=b'9' => {
                let text = cursor.string()?;
                push_text(Stack::from_raw(l), text);
            }
            b'i' => ffi::lua_pushnumber(l, cursor.number()?),
            open @ (b'l' | b'd') => {
                if depth >= MAX_DEPTH {
                    return Err(DecodeError::TooDeep);
                }
                // Room for the items that wait, the table, a key and a value, and the four slots `value` needs.
                if !Stack::from_raw(l).reserve(MAX_WAITING_ITEMS + 7) {
                    return Err(DecodeError::TooManyValues);
                }
                if let Some((address, length)) = super::read_node(&cursor.data[cursor.offset..])
                    && node_value::push_decoded(Stack::from_raw(l), address)
                {
                    cursor.offset += length;
                    return Ok(());
                }
                if let Some((packed, length)) = super::read_packed(&cursor.data[cursor.offset..])
                    && Stack::from_raw(l).running().is_some()
                {
                    packed.push(Stack::from_raw(l));
                    cursor.offset += length;
                    return Ok(());
                }
                cursor.offset += 1;
                if open == b'l' {
                    return list(l, cursor, depth);
                }
                if !record::push_familiar(Stack::from_raw(l), cursor) {
                    return dictionary(l, cursor, depth);
                }
            }
            byte @ (b't' | b'f') => {
                ffi::lua_pushboolean(l, c_int::from(byte == b't'));
                cursor.offset += 1;
            }
            b'n' => {
                ffi::lua_pushnil(l);
                cursor.offset += 1;
            }
            _ => return Err(cursor.unexpected()),
        }
    }
    Ok(())
}

/// Items of a table that wait on the stack until their number is known, so that the table gets its final size
/// at once. Most tables are shorter.
const MAX_WAITING_ITEMS: c_int = 8;

/// # Safety
/// As [`value`]; the cursor is after the `l`.
unsafe fn list(l: *mut lua_State, cursor: &mut Cursor, depth: usize) -> Result<(), DecodeError> {
    // SAFETY: there is room for the items that wait and the table, which is new when they are moved into it,
    // and then at -2 below each further one.
    unsafe {
        let mut count = 0;
        while count < MAX_WAITING_ITEMS && next_item(l, cursor, depth)? {
            count += 1;
        }
        let ahead = if count < MAX_WAITING_ITEMS { 0 } else { items_ahead(cursor) };
        ffi::lua_createtable(l, count + ahead, 0);
        if count > 0 {
            fill(l, count);
        }
        if count == MAX_WAITING_ITEMS {
            while next_item(l, cursor, depth)? {
                count += 1;
                ffi::lua_rawseti_(l, -2, count);
            }
        }
    }
    cursor.offset += 1;
    Ok(())
}

/// Pushes the next item of a list that is not nil; false at its end.
///
/// # Safety
/// As [`value`].
unsafe fn next_item(l: *mut lua_State, cursor: &mut Cursor, depth: usize) -> Result<bool, DecodeError> {
    loop {
        match cursor.ahead() {
            b'e' => return Ok(false),
            b'n' => cursor.offset += 1,
            // SAFETY: as the caller promised.
            _ => return unsafe { value(l, cursor, depth + 1) }.map(|()| true),
        }
    }
}

/// # Safety
/// As [`value`]; the cursor is after the `d`.
unsafe fn dictionary(l: *mut lua_State, cursor: &mut Cursor, depth: usize) -> Result<(), DecodeError> {
    // SAFETY: there is room for the entries that wait, the table, and another entry.
    unsafe {
        // The array part takes positions and grows by itself.
        let positions = cursor.ahead() == b'i';
        let mut waiting = 0;
        while waiting < MAX_WAITING_ITEMS && next_entry(l, cursor, depth)? {
            waiting += 2;
        }
        let ahead = if waiting < MAX_WAITING_ITEMS { 0 } else { items_ahead(cursor) };
        ffi::lua_createtable(l, 0, if positions { 0 } else { (waiting + ahead) / 2 });
        if waiting > 0 {
            put_entries(l, waiting);
        }
        if waiting == MAX_WAITING_ITEMS {
            while next_entry(l, cursor, depth)? {
                ffi::lua_rawset(l, -3);
            }
        }
    }
    cursor.offset += 1;
    Ok(())
}

/// Pushes the key and the value of the next entry of a dictionary whose value is not nil; false at its end.
///
/// # Safety
/// As [`value`], with room for two more.
unsafe fn next_entry(l: *mut lua_State, cursor: &mut Cursor, depth: usize) -> Result<bool, DecodeError> {
    loop {
        let offset = cursor.offset;
        // SAFETY: as the caller promised.
        unsafe {
            match cursor.peek()? {
                b'e' => return Ok(false),
                b'n' => return Err(DecodeError::BadKey { offset }),
                b'i' => {
                    let number = cursor.number()?;
                    if number.is_nan() {
                        return Err(DecodeError::BadKey { offset });
                    }
                    ffi::lua_pushnumber(l, number);
                }
                _ => value(l, cursor, depth + 1)?,
            }
            match cursor.peek()? {
                b'e' => return Err(cursor.unexpected()),
                b'n' => {
                    cursor.offset += 1;
                    ffi::lua_settop(l, -2);
                }
                _ => return value(l, cursor, depth + 1).map(|()| true),
            }
        }
    }
}

/// Puts the entries below the table on top, of `count` values, into it. Only the table is left.
///
/// # Safety
/// The stack holds them, and has room for two more values.
unsafe fn put_entries(l: *mut lua_State, count: c_int) {
    // SAFETY: as the caller promised.
    unsafe {
        let first = ffi::lua_gettop(l) - count;
        for key in (first..first + count).step_by(2) {
            ffi::lua_pushvalue(l, key);
            ffi::lua_pushvalue(l, key + 1);
            ffi::lua_rawset(l, -3);
        }
        ffi::lua_replace(l, first);
        ffi::lua_settop(l, first);
    }
}

/// Estimates how many items the table at the cursor has, to create it with that size. Counts real items,
/// never a length from the input, and reads only the beginning of nested tables.
fn items_ahead(cursor: &Cursor) -> c_int {
    /// Bytes of nested tables that the estimate reads.
    const MAX_NESTED_BYTES: usize = 256;
    /// Larger tables grow by themselves.
    const MAX_PRESIZED_ITEMS: c_int = 1 << 16;
    let mut ahead = cursor.clone();
    let mut budget = MAX_NESTED_BYTES;
    let mut count = 0;
    while count < MAX_PRESIZED_ITEMS {
        let skipped = match ahead.peek() {
            Ok(b'0'..=b'9') => ahead.string().map(drop),
            Ok(b'i') => ahead.number().map(drop),
            Ok(b't' | b'f' | b'n') => {
                ahead.offset += 1;
                Ok(())
            }
            Ok(b'l' | b'd') => {
                let start = ahead.offset;
                let end = ahead.data.len().min(start + budget);
                let mut nested = Cursor { data: &ahead.data[..end], offset: start };
                nested.skip_value().map(|()| {
                    budget -= nested.offset - start;
                    ahead.offset = nested.offset;
                })
            }
            _ => break,
        };
        if skipped.is_err() {
            break;
        }
        count += 1;
    }
    count
}
