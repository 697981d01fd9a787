//! Immutable bytes that any number of connections can hold at once, so that a message for many receivers is in memory only once.
//!
//! A frame keeps each string of 8 KiB or more as a separate part, connections hold reference-counted slices
//! of the one copy, and Lua's string interning merges the receivers' strings in a shared state.

use std::collections::BTreeMap;
use std::ops::{Deref, Range};
use std::rc::{Rc, Weak};

/// A range of a reference-counted buffer.
#[derive(Debug, Clone)]
pub struct SharedBytes {
    buffer: Rc<Vec<u8>>,
    range: Range<usize>,
}

impl SharedBytes {
    /// Returns a part of the bytes, without copying them.
    pub fn slice(&self, part: Range<usize>) -> SharedBytes {
        assert!(part.start <= part.end && part.end <= self.range.len(), "the part is within the bytes");
        let start = self.range.start;
        SharedBytes { buffer: self.buffer.clone(), range: start + part.start..start + part.end }
    }

    /// Drops the first bytes.
    pub(crate) fn skip(&mut self, count: usize) {
        self.range.start += count;
    }

    /// Appends the first bytes of `other` if they directly follow these in the same buffer. Returns whether they do.
    pub(crate) fn extend_over(&mut self, other: &SharedBytes, count: usize) -> bool {
        let follows = Rc::ptr_eq(&self.buffer, &other.buffer) && self.range.end == other.range.start;
        self.range.end += if follows { count } else { 0 };
        follows
    }

    /// The same as the slice's `len`, but without touching the buffer.
    pub(crate) fn length(&self) -> usize {
        self.range.len()
    }

    /// Concatenates pieces. A single piece isn't copied.
    pub fn join(pieces: &[SharedBytes]) -> SharedBytes {
        match pieces {
            [only] => only.clone(),
            _ => pieces.iter().map(|piece| &piece[..]).collect::<Vec<_>>().concat().into(),
        }
    }
}

impl Deref for SharedBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.buffer[self.range.clone()]
    }
}

impl From<Vec<u8>> for SharedBytes {
    fn from(bytes: Vec<u8>) -> SharedBytes {
        SharedBytes { range: 0..bytes.len(), buffer: Rc::new(bytes) }
    }
}

impl From<&[u8]> for SharedBytes {
    fn from(bytes: &[u8]) -> SharedBytes {
        bytes.to_vec().into()
    }
}

/// Remembers the copies that are still in use, by the address and length of their originals.
#[derive(Debug, Default)]
pub struct Copies {
    known: BTreeMap<(usize, usize), Weak<Vec<u8>>>,
    /// The number of entries at which the dead ones are removed.
    sweep_at: usize,
}

impl Copies {
    /// Copies bytes, unless an earlier copy of them is still in use.
    pub fn share(&mut self, bytes: &[u8]) -> SharedBytes {
        if self.known.len() > self.sweep_at {
            self.known.retain(|_, copy| copy.strong_count() > 0);
            self.sweep_at = 2 * self.known.len() + 64;
        }
        let known = self.known.entry((bytes.as_ptr().addr(), bytes.len())).or_default();
        // The original may have been freed, and its address reused.
        let buffer =
            known.upgrade().filter(|copy| copy[..] == *bytes).unwrap_or_else(|| Rc::new(bytes.to_vec()));
        *known = Rc::downgrade(&buffer);
        SharedBytes { buffer, range: 0..bytes.len() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_bytes_at_one_address_are_copied_once() {
        let (mut copies, mut original) = (Copies::default(), *b"abcd");
        let (first, second) = (copies.share(&original), copies.share(&original));
        assert_eq!(first.as_ptr(), second.as_ptr());
        original[2] = b'x';
        assert_eq!((&copies.share(&original)[..], &first.slice(1..3)[..]), (&b"abxd"[..], &b"bc"[..]));
    }
}
