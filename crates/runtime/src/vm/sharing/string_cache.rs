//! Strings that instances of one state have in common: those that they have sent to each other, and short ones that
//! messages repeat. To find them in LuaJIT's own table took a tenth of a large simulation's time.

use std::cell::Cell;

use splay_drivers::driver::{KnownMarks, Mark};

use crate::vm::raw::layout::{Slot, Table};
use crate::vm::raw::stack::Stack;

/// Strings that are kept until others replace them: more than are in flight at a time, but in the largest
/// simulations.
const MAX_STRINGS: u32 = 1 << 15;

/// Makes a table that the state keeps, and returns its elements, from the one before the first. The state collects
/// garbage at once: while a program runs, the collector need not be told what is put there.
pub(super) fn new_places(stack: Stack, count: u32) -> *mut Slot {
    stack.new_table(count as i32, 0);
    // SAFETY: the table was made with N elements, and an element 0 before them.
    let places = unsafe { (*stack.pointer(-1).cast::<Table>()).array.cast_mut() };
    stack.store_for_all();
    places
}

/// The last strings that were sent, each in its place of a ring.
#[derive(Debug)]
pub(crate) struct Sent {
    places: *mut Slot,
    newest: Cell<Mark>,
}

impl Sent {
    /// Begins with none.
    pub fn new(stack: Stack) -> Sent {
        Sent { places: new_places(stack, MAX_STRINGS), newest: Cell::new(Mark(0)) }
    }

    fn place(&self, mark: Mark) -> *mut Slot {
        // SAFETY: there are more places than the largest remainder.
        unsafe { self.places.add((mark.0 % MAX_STRINGS) as usize) }
    }

    /// The string at `index` of the frame is sent.
    pub fn add(&self, stack: Stack, index: i32) -> Option<Mark> {
        let string = stack.slot(index).filter(|slot| slot.is_string())?;
        let mark = Mark(self.newest.get().0.wrapping_add(1));
        self.newest.set(mark);
        // SAFETY: see `new`.
        unsafe { self.place(mark).write(string) };
        Some(mark)
    }

    /// The marks whose strings are still there.
    pub fn known(&self) -> KnownMarks {
        KnownMarks { newest: self.newest.get(), count: MAX_STRINGS }
    }

    /// Pushes the string with a known mark.
    pub fn push(&self, stack: Stack, mark: Mark) {
        // SAFETY: see `new`; what is there is alive.
        unsafe { stack.push_slot(self.place(mark).read()) };
    }
}

/// Short strings: names of fields, kinds of messages.
#[derive(Debug)]
pub(crate) struct ShortTexts {
    places: *mut Slot,
    /// Texts in the places. `Content::default()`: none.
    contents: [Cell<Content>; SHORT_TEXTS],
}

/// Places, each for one text of many.
const SHORT_TEXTS: usize = 512;

/// Longest short text, in bytes.
const MAX_SHORT_BYTES: usize = 16;

/// A text of up to 16 bytes: its beginning, its end and its length.
type Content = (u64, u64, usize);

fn content(text: &[u8]) -> Content {
    fn number<const N: usize>(text: &[u8]) -> Option<(u64, u64)> {
        let read =
            |bytes: &[u8; N]| bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
        Some((read(text.first_chunk()?), read(text.last_chunk()?)))
    }
    let (first, last) = number::<8>(text)
        .or_else(|| number::<4>(text))
        .or_else(|| number::<2>(text))
        .unwrap_or_else(|| (text.first().copied().map_or(0, u64::from), 0));
    (first, last, text.len())
}

impl ShortTexts {
    /// Begins with none.
    pub fn new(stack: Stack) -> ShortTexts {
        let contents = [const { Cell::new((0, 0, 0)) }; SHORT_TEXTS];
        ShortTexts { places: new_places(stack, SHORT_TEXTS as u32), contents }
    }

    /// Pushes a text. Returns false and pushes nothing if it is not short.
    #[inline]
    pub fn push(&self, stack: Stack, text: &[u8]) -> bool {
        if text.is_empty() || text.len() > MAX_SHORT_BYTES {
            return false;
        }
        let content = content(text);
        let mixed = (content.0 ^ content.1.rotate_left(29)).wrapping_add(content.2 as u64);
        let place = (mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 55) as usize;
        // SAFETY: there are as many places as contents, and what is there is alive.
        unsafe {
            if self.contents[place].get() == content {
                stack.push_slot(self.places.add(place).read());
            } else {
                stack.push_bytes(text);
                self.contents[place].set(content);
                self.places.add(place).write(stack.slot(-1).unwrap_or(Slot::NIL));
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vm::raw::collector::Collector;
    use crate::vm::raw::memory::Heap;

    #[test]
    fn short_texts_are_those_of_lua() {
        let heap = Heap::open(None).unwrap();
        // SAFETY: the heap outlives it. It makes the state collect at once.
        let _collector = unsafe { Collector::new(heap.state(), 100) };
        // SAFETY: open as long as the heap.
        let stack = unsafe { Stack::from_raw(heap.state()) };
        let texts = ShortTexts::new(stack);
        for round in 0..3 {
            for number in 0..2000_usize {
                // Texts of all lengths, many of which differ in one byte alone.
                let mut text = vec![b'a'; number % 18];
                if let Some(byte) = text.get_mut(number / 18 % 18) {
                    *byte = b'a' + (number % 5) as u8;
                }
                if !texts.push(stack, &text) {
                    assert!(text.is_empty() || text.len() > MAX_SHORT_BYTES);
                    continue;
                }
                stack.push_bytes(&text);
                assert!(stack.raw_equal(-1, -2), "{round} {text:?}");
                stack.pop(2);
            }
            stack.collect_garbage();
        }
    }
}
