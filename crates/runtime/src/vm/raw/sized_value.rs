//! The memory of a sized value, which stands for a block or a signature whose contents don't matter.
//!
//! It keeps its declared size and the MessagePack of a small value, and never changes. The codecs pad it to exactly the length of
//! a string of that size, so links, counters and limits need to know nothing about it. The padding takes no memory in Lua.

use super::layout::NativeKind;
use super::native_value::{self, Metatable};
use super::stack::Stack;

/// The largest declared size, which is also the limit of a message.
pub const MAX_BYTES: usize = 16 << 20;

/// The part of the declared size that the contents can't use, because bencode needs it to mark the value.
pub const MARK_BYTES: usize = 8;

/// The native module whose table is the metatable of sized values.
pub const MODULE_NAME: &str = "splay.sized_core";

const METATABLE: Metatable = Metatable { module: MODULE_NAME, key: c"sized values" };

/// A sized value in encoded bytes, or on the stack for as long as it stays there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SizedValue<'a> {
    size: usize,
    contents: &'a [u8],
}

impl<'a> SizedValue<'a> {
    /// `None`: the size is too large, or too small for the contents.
    pub fn new(size: usize, contents: &'a [u8]) -> Option<SizedValue<'a>> {
        (contents.len() + MARK_BYTES..=MAX_BYTES).contains(&size).then_some(SizedValue { size, contents })
    }

    /// The declared size in bytes.
    pub fn size(self) -> usize {
        self.size
    }

    /// One value in MessagePack.
    pub fn contents(self) -> &'a [u8] {
        self.contents
    }

    /// `None`: the value at this index is no sized value.
    pub(crate) fn at(stack: Stack<'a>, index: i32) -> Option<SizedValue<'a>> {
        // SAFETY: the stack keeps the value. Only `push` makes userdata of this kind, and nothing changes them.
        let memory: &[u8] = unsafe {
            let (memory, bytes) = stack.slot(index)?.memory_of(NativeKind::SizedValue)?;
            std::slice::from_raw_parts(memory, bytes)
        };
        let (size, contents) = memory.split_first_chunk()?;
        Some(SizedValue { size: usize::from_ne_bytes(*size), contents })
    }

    /// The stack has room for five values.
    pub(crate) fn push(self, stack: Stack) {
        let bytes = [&self.size.to_ne_bytes()[..], self.contents].concat();
        // SAFETY: the memory is new, and has this size.
        let fill = |memory: *mut u8| unsafe { memory.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
        native_value::push(stack, NativeKind::SizedValue, &METATABLE, bytes.len(), fill);
    }
}
