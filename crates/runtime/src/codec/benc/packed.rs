//! Vectors and sized values in bencode. Each is a dictionary with a single string, whose key says what its bytes are. So
//! whatever only passes bencode on, or compares it, needs to know nothing about them.

use std::io::Write;

use super::reader::Cursor;
use crate::codec::message::{Precision, SizedValue, padded_value};
use crate::vm::Stack;
use crate::vm::raw::sized_value::MARK_BYTES;
use crate::vm::raw::vector::Vector;

/// The bytes before the rest of the key, which has three more.
const BEGINNING: &[u8] = b"d4:#";

#[derive(Debug, Clone, Copy)]
pub enum Packed<'a> {
    /// The bytes of its elements.
    Vector(Precision, &'a [u8]),
    Sized(SizedValue<'a>),
}

/// Reads the vector or sized value at the start of the bytes. Returns it with its length in bytes.
#[inline]
pub fn read_packed(data: &[u8]) -> Option<(Packed<'_>, usize)> {
    let (key, _) = data.strip_prefix(BEGINNING)?.split_first_chunk::<3>()?;
    let mut cursor = Cursor { data, offset: BEGINNING.len() + key.len() };
    let bytes = cursor.string().ok()?;
    if cursor.ahead() != b'e' {
        return None;
    }
    let vector =
        |precision: Precision| precision.length_of(bytes.len()).map(|_| Packed::Vector(precision, bytes));
    let packed = match key {
        b"f32" => vector(Precision::Single)?,
        b"f64" => vector(Precision::Double)?,
        b"pad" => Packed::Sized(padded_value(bytes.len() + MARK_BYTES, bytes).ok()?),
        _ => return None,
    };
    Some((packed, cursor.offset + 1))
}

impl Packed<'_> {
    /// The stack has room for five values.
    pub(super) fn push(self, stack: Stack) {
        match self {
            Packed::Vector(precision, bytes) => Vector::push_bytes(stack, precision, bytes),
            Packed::Sized(sized) => sized.push(stack),
        }
    }
}

/// Appends the value at an index. Returns false if it's neither a vector nor a sized value.
pub(super) fn write(stack: Stack, index: i32, out: &mut Vec<u8>) -> bool {
    if let Some(vector) = Vector::at(stack, index) {
        let (bits, bytes) = (8 * vector.precision().bytes(), vector.size_bytes());
        // With room for what follows, or the next byte would move the elements.
        out.reserve(bytes + 64);
        out.extend_from_slice(BEGINNING);
        write!(out, "f{bits}{bytes}:").expect("writing to a Vec cannot fail");
        vector.append_bytes(out);
    } else if let Some(sized) = SizedValue::at(stack, index) {
        // A leading zero keeps the length as long as that of a string of the declared size.
        let (bytes, digits) = (sized.size() - MARK_BYTES, sized.size().ilog10() as usize + 1);
        out.reserve(bytes + 64);
        out.extend_from_slice(BEGINNING);
        write!(out, "pad{bytes:0digits$}:").expect("writing to a Vec cannot fail");
        let end = out.len() + bytes;
        out.extend_from_slice(sized.contents());
        out.resize(end, 0);
    } else {
        return false;
    }
    out.push(b'e');
    true
}
