//! The free blocks of one size, last in first out. Some of them hold the addresses of the others. So freeing seldom touches a
//! block, and the next blocks can be prefetched together.

use std::cell::Cell;

use super::prefetch::fetch_unaligned;

const WORD_BYTES: usize = size_of::<usize>();
/// Most addresses of other blocks in one block. With its link they fill a cache line.
const MAX_MEMBERS: usize = 7;
/// Blocks are aligned to words, so the lowest bits of an address have room for a number of members.
const COUNT_MASK: usize = WORD_BYTES - 1;

/// A linked list of groups. A group is a block with the address of the next group, and then those of its members. All groups
/// but the first are full.
#[derive(Debug)]
pub(in crate::vm) struct FreeList {
    /// Address of the first group, with the number of its members; 0: there is none.
    head: Cell<usize>,
}

#[inline(always)]
fn capacity(block_bytes: usize) -> usize {
    (block_bytes / WORD_BYTES - 1).min(MAX_MEMBERS)
}

#[inline(always)]
fn word(group: usize, index: usize) -> *mut usize {
    (group + index * WORD_BYTES) as *mut usize
}

impl FreeList {
    pub const fn new() -> FreeList {
        FreeList { head: Cell::new(0) }
    }

    /// # Safety
    /// The block has `block_bytes`, as all of this list. It is aligned to words, and nobody uses it until it is popped.
    #[inline(always)]
    pub unsafe fn push(&self, block: usize, block_bytes: usize) {
        let head = self.head.get();
        let (group, count) = (head & !COUNT_MASK, head & COUNT_MASK);
        // SAFETY: both blocks are free, and have room for their capacity.
        unsafe {
            if group != 0 && count < capacity(block_bytes) {
                *word(group, count + 1) = block;
                self.head.set(head + 1);
            } else {
                *word(block, 0) = group;
                self.head.set(block);
            }
        }
    }

    /// # Safety
    /// `block_bytes` is that of [`FreeList::push`].
    #[inline(always)]
    pub unsafe fn pop(&self, block_bytes: usize) -> Option<usize> {
        let head = self.head.get();
        let (group, count) = (head & !COUNT_MASK, head & COUNT_MASK);
        // SAFETY: `push` has written these words.
        unsafe {
            if count > 0 {
                self.head.set(head - 1);
                return Some(*word(group, count));
            }
            (group != 0).then(|| self.pop_group(group, block_bytes))
        }
    }

    /// Pops an empty group. In a large heap the next blocks are far apart, so it prefetches those of the group after the next.
    #[inline(never)]
    unsafe fn pop_group(&self, group: usize, block_bytes: usize) -> usize {
        let members = capacity(block_bytes);
        // SAFETY: the groups are free blocks, and full.
        unsafe {
            let next = *word(group, 0);
            self.head.set(if next == 0 { 0 } else { next | members });
            let after_next = if next == 0 { 0 } else { *word(next, 0) };
            if after_next != 0 {
                let fetched_bytes = (members + 1) * WORD_BYTES;
                (0..=members).for_each(|index| fetch_unaligned(*word(after_next, index), fetched_bytes));
            }
        }
        group
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Simulations repeat only if blocks come back in this order.
        #[test]
        fn blocks_come_back_as_from_a_stack(words in 1..12_usize, pushes in prop::collection::vec(prop::bool::weighted(0.6), 0..300)) {
            let (bytes, mut memory) = (words * WORD_BYTES, vec![0_usize; 300 * words]);
            let mut used: Vec<usize> = memory.chunks_mut(words).map(|block| block.as_mut_ptr().expose_provenance()).collect();
            let (list, mut expected) = (FreeList::new(), Vec::new());
            for is_push in pushes.into_iter().chain([false; 301]) {
                if is_push {
                    expected.extend(used.pop());
                    // SAFETY: the block is a part of `memory`.
                    unsafe { list.push(expected[expected.len() - 1], bytes) };
                } else {
                    // SAFETY: the size is the same.
                    prop_assert_eq!(unsafe { list.pop(bytes) }, expected.pop());
                }
            }
        }
    }
}
