//! The memory of a vector: a userdata that consists of its floats. These bytes are also its wire format, so sending or receiving
//! a vector is a single copy. A vector that a set-up shares only points to its floats. `natives/vector.rs` has the methods of both.

use std::cell::Cell;
use std::sync::atomic::AtomicU64;

use super::layout::NativeKind;
use super::native_value::{self, Metatable};
use super::stack::Stack;

const _: () = assert!(cfg!(target_endian = "little"), "the wire format is little-endian");

/// Most elements. With 64 bits each, they fill the largest remote call.
pub const MAX_LENGTH: usize = 1 << 25;

/// The native module whose table is the metatable of vectors.
pub const MODULE_NAME: &str = "splay.vector_core";

const METATABLE: Metatable = Metatable { module: MODULE_NAME, key: c"vectors" };

/// The type of a vector's elements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Precision {
    Single,
    Double,
}

impl Precision {
    pub fn bytes(self) -> usize {
        match self {
            Precision::Single => size_of::<f32>(),
            Precision::Double => size_of::<f64>(),
        }
    }

    /// The number of elements in this many bytes. `None`: no vector has that size.
    pub fn length_of(self, bytes: usize) -> Option<usize> {
        let length = bytes / self.bytes();
        (bytes.is_multiple_of(self.bytes()) && length <= MAX_LENGTH).then_some(length)
    }

    /// Describes a vector without its elements.
    pub fn describe(self, length: usize) -> String {
        format!("float{}[{length}]", 8 * self.bytes())
    }

    fn kind(self) -> NativeKind {
        match self {
            Precision::Single => NativeKind::Vector32,
            Precision::Double => NativeKind::Vector64,
        }
    }
}

/// Floats outside any Lua state, which all instances of a process read and none may change.
#[derive(Debug)]
pub struct SharedVector {
    precision: Precision,
    bytes: usize,
    /// Atomic only so that the cells of a [`Vector`] may refer to them from any thread. Nothing writes to them.
    words: Box<[AtomicU64]>,
}

/// The memory of the userdata that stands for a [`SharedVector`].
#[derive(Clone, Copy)]
struct Reference {
    precision: Precision,
    memory: *const u8,
    bytes: usize,
}

impl SharedVector {
    pub fn copy_of(vector: Vector<'_>) -> SharedVector {
        let (source, bytes) = vector.memory();
        let mut words = Box::from_iter((0..bytes.div_ceil(size_of::<u64>())).map(|_| AtomicU64::new(0)));
        // SAFETY: the words are new, and have at least this size.
        unsafe { words.as_mut_ptr().cast::<u8>().copy_from_nonoverlapping(source, bytes) };
        SharedVector { precision: vector.precision(), bytes, words }
    }

    fn reference(&self) -> Reference {
        Reference { precision: self.precision, memory: self.words.as_ptr().cast(), bytes: self.bytes }
    }

    /// Pushes an ordinary vector with the same elements.
    pub fn push_copy(&self, stack: Stack) {
        let Reference { precision, memory, bytes } = self.reference();
        // SAFETY: the words have at least this size, and never change.
        Vector::push_bytes(stack, precision, unsafe { std::slice::from_raw_parts(memory, bytes) });
    }

    /// Pushes a read-only vector, which takes the same few bytes however long it is. The stack has room for five values.
    ///
    /// # Safety
    /// This one stays alive for as long as code can run in the stack's Lua state.
    pub unsafe fn push_reference(&self, stack: Stack) {
        // SAFETY: the memory is new, aligned, and has this size.
        let fill = |memory: *mut u8| unsafe { memory.cast::<Reference>().write(self.reference()) };
        native_value::push(stack, NativeKind::SharedVector, &METATABLE, size_of::<Reference>(), fill);
    }
}

/// A vector on the stack, for use while it stays there. It consists of cells, because both operands of a method can be one vector.
#[derive(Clone, Copy)]
pub enum Vector<'a> {
    Single(&'a [Cell<f32>]),
    Double(&'a [Cell<f64>]),
}

impl<'a> Vector<'a> {
    /// `None`: the value at this index is no vector. Ask [`Vector::is_shared`] before you change the result.
    #[inline]
    pub fn at(stack: Stack<'a>, index: i32) -> Option<Vector<'a>> {
        let slot = stack.slot(index)?;
        // SAFETY: the stack keeps the value. Only `push_with` and `push_reference` make userdata of these kinds, and any bits are
        // a float.
        unsafe {
            let Reference { precision, memory, bytes } =
                if let Some((memory, bytes)) = slot.memory_of(NativeKind::Vector32) {
                    Reference { precision: Precision::Single, memory, bytes }
                } else if let Some((memory, bytes)) = slot.memory_of(NativeKind::Vector64) {
                    Reference { precision: Precision::Double, memory, bytes }
                } else {
                    slot.memory_of(NativeKind::SharedVector)?.0.cast::<Reference>().read()
                };
            let length = bytes / precision.bytes();
            Some(match precision {
                Precision::Single => Vector::Single(std::slice::from_raw_parts(memory.cast(), length)),
                Precision::Double => Vector::Double(std::slice::from_raw_parts(memory.cast(), length)),
            })
        }
    }

    /// Whether the value at this index stands for a [`SharedVector`].
    #[inline]
    pub fn is_shared(stack: Stack, index: i32) -> bool {
        // SAFETY: the stack keeps the value.
        stack.slot(index).is_some_and(|slot| unsafe { slot.memory_of(NativeKind::SharedVector) }.is_some())
    }

    /// The stack has room for five values.
    pub fn push_zeros(stack: Stack<'a>, precision: Precision, length: usize) -> Vector<'a> {
        let bytes = length * precision.bytes();
        // SAFETY: the memory has this size.
        Vector::push_with(stack, precision, bytes, |memory| unsafe { memory.write_bytes(0, bytes) })
    }

    /// Pushes the vector with these bytes, whose number [`Precision::length_of`] has accepted.
    pub fn push_bytes(stack: Stack<'a>, precision: Precision, bytes: &[u8]) {
        // SAFETY: the memory is new, and has this size.
        let fill = |memory: *mut u8| unsafe { memory.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
        Vector::push_with(stack, precision, bytes.len(), fill);
    }

    pub fn push_copy(self, stack: Stack<'a>) {
        let (source, bytes) = self.memory();
        // SAFETY: both have this size, and the stack keeps the original.
        let fill = |memory: *mut u8| unsafe { memory.copy_from_nonoverlapping(source, bytes) };
        Vector::push_with(stack, self.precision(), bytes, fill);
    }

    fn push_with(
        stack: Stack<'a>,
        precision: Precision,
        bytes: usize,
        fill: impl FnOnce(*mut u8),
    ) -> Vector<'a> {
        native_value::push(stack, precision.kind(), &METATABLE, bytes, fill);
        Vector::at(stack, -1).expect("it has the mark")
    }

    fn memory(self) -> (*const u8, usize) {
        match self {
            Vector::Single(cells) => (cells.as_ptr().cast(), size_of_val(cells)),
            Vector::Double(cells) => (cells.as_ptr().cast(), size_of_val(cells)),
        }
    }

    pub fn precision(self) -> Precision {
        match self {
            Vector::Single(_) => Precision::Single,
            Vector::Double(_) => Precision::Double,
        }
    }

    pub fn length(self) -> usize {
        match self {
            Vector::Single(cells) => cells.len(),
            Vector::Double(cells) => cells.len(),
        }
    }

    pub fn size_bytes(self) -> usize {
        self.memory().1
    }

    pub fn append_bytes(self, out: &mut Vec<u8>) {
        let (memory, bytes) = self.memory();
        // SAFETY: no cell changes during the copy.
        out.extend_from_slice(unsafe { std::slice::from_raw_parts(memory, bytes) });
    }

    /// The index counts from 0.
    #[inline]
    pub fn get(self, index: usize) -> f64 {
        match self {
            Vector::Single(cells) => cells[index].get().into(),
            Vector::Double(cells) => cells[index].get(),
        }
    }

    /// Rounds the number to the vector's precision.
    #[inline]
    pub fn set(self, index: usize, number: f64) {
        match self {
            Vector::Single(cells) => cells[index].set(number as f32),
            Vector::Double(cells) => cells[index].set(number),
        }
    }
}
