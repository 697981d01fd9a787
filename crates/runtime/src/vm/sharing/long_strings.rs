//! Recognizes long strings that the instances of a shared state pass around, without reading them.
//!
//! When 1,000 nodes relay one block, Lua keeps a single string, and the simulated network keeps a single copy. But converting one
//! into the other would compare every byte, on every hop. So the state remembers a few strings together with the pieces of the
//! network's memory that have the same contents. Both are immutable and kept alive, so the same address means the same bytes.

use std::cell::RefCell;
use std::ops::{Range, RangeInclusive};

use splay_drivers::driver::ByteQueue;

use crate::vm::Ctx;
use crate::vm::raw::stack::Stack;

/// Shorter strings are quick to compare, and longer ones would tie up too much memory.
const LENGTHS: RangeInclusive<usize> = 64 << 10..=16 << 20;

/// A block takes two entries, because the message around it is a string too. Each entry costs several times its size, since
/// garbage may grow in proportion to live data.
const MAX_STRINGS: usize = 3;

#[derive(Debug)]
struct Known {
    reference: i32,
    addresses: Range<usize>,
    contents: ByteQueue,
}

/// The most recently used string comes last.
#[derive(Debug, Default)]
pub(super) struct LongStrings(RefCell<Vec<Known>>);

fn with_known<T>(stack: Stack, length: usize, body: impl FnOnce(&mut Vec<Known>) -> Option<T>) -> Option<T> {
    if !LENGTHS.contains(&length) {
        return None;
    }
    let member = Ctx::shared_instance_of(stack)?;
    body(&mut member.long_strings().0.borrow_mut())
}

/// Returns the contents of bytes that are a known string, or a part of one.
pub(crate) fn contents(stack: Stack, bytes: &[u8]) -> Option<ByteQueue> {
    with_known(stack, bytes.len(), |all| {
        let start = bytes.as_ptr().addr();
        let known = all.iter().find(|known| known.addresses.contains(&start))?;
        let skipped = start - known.addresses.start;
        let mut contents = ByteQueue::from_iter(known.contents.pieces(skipped + bytes.len()));
        contents.consume(skipped);
        Some(contents)
    })
}

/// Pushes the string with these contents.
pub(crate) fn push(stack: Stack, contents: ByteQueue) {
    let reference = with_known(stack, contents.len(), |all| {
        let index = all.iter().position(|known| known.contents == contents)?;
        all[index..].rotate_left(1);
        Some(all.last()?.reference)
    });
    if let Some(reference) = reference {
        return stack.stored(reference);
    }
    stack.push_bytes(&contents.copy(0..contents.len()));
    remember(stack, |_| contents);
}

/// Remembers the string on top of the stack. `share` returns its contents.
pub(crate) fn remember(stack: Stack, share: impl FnOnce(&[u8]) -> ByteQueue) {
    let Some(bytes) = stack.bytes(-1) else { return };
    let addresses = bytes.as_ptr().addr()..bytes.as_ptr().addr() + bytes.len();
    with_known(stack, bytes.len(), |all| {
        if all.iter().all(|known| known.addresses != addresses) && stack.reserve(2) {
            if all.len() == MAX_STRINGS {
                stack.forget_for_all(all.remove(0).reference);
            }
            stack.push_value(-1);
            all.push(Known { reference: stack.store_for_all(), addresses, contents: share(&bytes) });
        }
        Some(())
    });
}
