//! Refuses a value that is small in memory but enormous once it's encoded.
//!
//! The encoders write a table once for each reference to it. Forty tables that each contain the next one twice therefore stand for a
//! trillion, and an encoder would fill the memory before any limit on its result applied. So when the output becomes unusually long,
//! the value is measured once, visiting each table only once. Ordinary values never get that far, and pay for one comparison.

use std::ops::RangeInclusive;

use rustc_hash::FxHashMap;

use crate::vm::Stack;
use crate::vm::raw::layout::{Slot, Table};
use crate::vm::raw::sized_value::SizedValue;

/// The output at which a value is measured.
pub(crate) const UNUSUAL_BYTES: usize = 16 << 20;

/// The limit of a remote call, so no value that a call could carry is refused.
const MAX_REPEATED_BYTES: u64 = 256 << 20;

/// A shorter string isn't much longer than a reference to it, so its repetitions are harmless.
pub(crate) const LONG_STRING_BYTES: usize = 100;

/// Every encoder rejects deeper tables by itself.
const MAX_DEPTH: usize = 2000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("table is cyclic, or repeats its parts so often that they take more than {} MiB", MAX_REPEATED_BYTES >> 20)]
pub struct TooRepetitive;

/// Watches the output of an encoder.
pub(crate) struct RepeatGuard {
    /// The absolute indices of the encoded values on the stack.
    values: RangeInclusive<i32>,
    measure_at: usize,
}

impl RepeatGuard {
    /// `start` is the length of the output before these values.
    #[inline]
    pub fn new(values: RangeInclusive<i32>, start: usize) -> RepeatGuard {
        RepeatGuard { values, measure_at: start + UNUSUAL_BYTES }
    }

    /// An encoder calls this before each table, userdata and long string.
    #[inline(always)]
    pub fn check(&mut self, stack: Stack, written: usize) -> Result<(), TooRepetitive> {
        if written < self.measure_at {
            return Ok(());
        }
        self.measure_at = usize::MAX;
        check_repeats(stack, self.values.clone())
    }
}

#[cold]
pub(crate) fn check_repeats(stack: Stack, values: RangeInclusive<i32>) -> Result<(), TooRepetitive> {
    let mut measure = Measure { stack, sizes: FxHashMap::default(), repeated: 0 };
    for slot in values.filter_map(|index| stack.slot(index)) {
        measure.value(slot, 0)?;
    }
    Ok(())
}

/// All values are reachable from the stack, and no Lua code runs meanwhile.
struct Measure<'a> {
    stack: Stack<'a>,
    /// The size of each object that has been reached, by its address.
    sizes: FxHashMap<usize, u64>,
    repeated: u64,
}

impl Measure<'_> {
    /// The least number of bytes that a value takes in bencode.
    fn value(&mut self, slot: Slot, depth: usize) -> Result<u64, TooRepetitive> {
        if let Some(number) = slot.number() {
            return Ok(super::benc::number_bytes(number) as u64);
        }
        // SAFETY: see the type.
        let text = unsafe { slot.bytes() };
        match text {
            Some(text) if text.len() < LONG_STRING_BYTES => return Ok(text.len() as u64 + 2),
            None if !slot.is_object() || depth > MAX_DEPTH => return Ok(1),
            _ => {}
        }
        // A table that is reached again before it has its size contains itself.
        let size = self.sizes.entry(slot.address()).or_insert(0);
        if *size > 0 {
            self.repeated = self.repeated.saturating_add(*size);
            return if self.repeated > MAX_REPEATED_BYTES { Err(TooRepetitive) } else { Ok(*size) };
        }
        *size = u64::MAX;
        let size = match (text, slot.table()) {
            (Some(text), _) => text.len() as u64,
            (_, Some(table)) => self.table(table, depth)?,
            _ => self.userdata(slot),
        };
        self.sizes.insert(slot.address(), size);
        Ok(size)
    }

    fn table(&mut self, table: *const Table, depth: usize) -> Result<u64, TooRepetitive> {
        // SAFETY: see the type.
        let (array, nodes) = unsafe { ((*table).array_part(), (*table).nodes()) };
        let mut size = 2;
        for value in array.iter().filter(|value| !value.is_nil()) {
            size += self.value(*value, depth + 1)?;
        }
        for node in nodes.iter().filter(|node| !node.value.is_nil()) {
            // The keys of a list aren't written.
            if node.key.number().is_none() {
                size += self.value(node.key, depth + 1)?;
            }
            size += self.value(node.value, depth + 1)?;
        }
        Ok(size)
    }

    fn userdata(&self, slot: Slot) -> u64 {
        // SAFETY: see the type.
        let mut bytes = unsafe { slot.memory() }.map_or(0, |(_, bytes)| bytes);
        if self.stack.reserve(1) {
            // SAFETY: see the type.
            unsafe { self.stack.push_slot(slot) };
            bytes = SizedValue::at(self.stack, -1).map_or(bytes, |sized| sized.size());
            self.stack.pop(1);
        }
        bytes as u64
    }
}
