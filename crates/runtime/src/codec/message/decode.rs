//! MessagePack to Lua values. After an error, the stack has values that the caller must remove.

use super::{DecodeError, MAX_ARGUMENTS, MAX_DEPTH, Reader, Token, padded_value};
use crate::vm::raw::layout::Slot;
use crate::vm::raw::node_value::{NodeBits, Origin};
use crate::vm::raw::partial_view::{Entry, MAX_ENTRIES, PartialView, age_of};
use crate::vm::raw::vector::Vector;
use crate::vm::{Stack, push_text};

/// Pushes the arguments after the [header](Reader::header) of a message.
#[inline]
pub(crate) fn decode_arguments(
    stack: Stack,
    mut reader: Reader<'_>,
    count: usize,
) -> Result<(), DecodeError> {
    if count > MAX_ARGUMENTS || !stack.reserve(count as i32 + 4) {
        return Err(DecodeError::Malformed);
    }
    (0..count).try_for_each(|_| value(stack, &mut reader, 0))?;
    if reader.is_at_end() { Ok(()) } else { Err(DecodeError::Malformed) }
}

/// Pushes a single value.
pub(crate) fn decode_value(stack: Stack, bytes: &[u8]) -> Result<(), DecodeError> {
    decode_arguments(stack, Reader::new(bytes), 1)
}

/// The stack has room for four values.
#[inline(always)]
fn value(stack: Stack, reader: &mut Reader<'_>, depth: usize) -> Result<(), DecodeError> {
    match reader.token()? {
        Token::Nil => stack.push_nil(),
        Token::Boolean(truth) => stack.push_bool(truth),
        Token::Number(number) => stack.push_number(number),
        Token::Bytes(bytes) => push_text(stack, bytes),
        Token::Node(address) => stack.push_node(address, Origin::Peer)?,
        Token::Array(count) => array(stack, reader, count, depth)?,
        Token::Map(count) => map(stack, reader, count, depth)?,
        Token::Vector(..) | Token::Padded(..) if !stack.reserve(8) => return Err(DecodeError::Malformed),
        Token::Vector(precision, bytes) => Vector::push_bytes(stack, precision, bytes),
        Token::Padded(size, bytes) => padded_value(size, bytes)?.push(stack),
        Token::View { count, has_data, bytes_after } => {
            view(stack, reader, (count, has_data), depth)?;
            if reader.bytes_left() != bytes_after {
                return Err(DecodeError::Malformed);
            }
        }
    }
    Ok(())
}

fn enter_table(stack: Stack, count: usize, depth: usize) -> Result<i32, DecodeError> {
    i32::try_from(count).ok().filter(|_| depth < MAX_DEPTH && stack.reserve(8)).ok_or(DecodeError::Malformed)
}

fn array(stack: Stack, reader: &mut Reader<'_>, count: usize, depth: usize) -> Result<(), DecodeError> {
    let count = enter_table(stack, count, depth)?;
    stack.new_table(count, 0);
    for index in 1..=count {
        value(stack, reader, depth + 1)?;
        stack.raw_set_index(-2, index);
    }
    Ok(())
}

fn map(stack: Stack, reader: &mut Reader<'_>, count: usize, depth: usize) -> Result<(), DecodeError> {
    stack.new_table(0, enter_table(stack, count, depth)?);
    for _ in 0..count {
        value(stack, reader, depth + 1)?;
        if stack.slot(-1).is_none_or(|key: Slot| key.is_nil() || key.number().is_some_and(f64::is_nan)) {
            return Err(DecodeError::Malformed);
        }
        value(stack, reader, depth + 1)?;
        stack.raw_set(-3);
    }
    Ok(())
}

fn view(
    stack: Stack,
    reader: &mut Reader<'_>,
    (count, has_data): (usize, bool),
    depth: usize,
) -> Result<(), DecodeError> {
    if enter_table(stack, count, depth)? as usize > MAX_ENTRIES {
        return Err(DecodeError::Malformed);
    }
    let view = PartialView::push_new(stack, count);
    for _ in 0..count {
        let (address, age) = reader.entry()?;
        let node = NodeBits::of(address, Origin::Peer)?;
        view.append(Entry::new(node, age_of(age).ok_or(DecodeError::Malformed)?));
        if has_data {
            value(stack, reader, depth + 1)?;
            view.set_data(node);
        }
    }
    if view.has_duplicates() { Err(DecodeError::Malformed) } else { Ok(()) }
}
