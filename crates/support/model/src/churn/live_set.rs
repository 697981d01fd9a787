//! The live nodes of a job in the order of their starts. A large job changes them thousands of times a second, and
//! node lists keep earlier states, so a clone shares its chunks with the original.

use std::sync::Arc;

/// Events of a schedule whose starts share a chunk.
const CHUNK_EVENTS: usize = 2048;

/// Words in a block of the bitmap. Clones share blocks, like chunks.
const BLOCK_WORDS: usize = 64;

#[derive(Debug, Clone)]
struct Chunk {
    /// Number of nodes in earlier chunks.
    before: u32,
    nodes: Arc<Vec<u32>>,
    /// No node is outside these bounds, so that a search can skip the chunk.
    lowest: u32,
    highest: u32,
}

impl Chunk {
    fn empty(before: u32) -> Chunk {
        Chunk { before, nodes: Arc::default(), lowest: u32::MAX, highest: 0 }
    }

    fn push(&mut self, node: u32) {
        Arc::make_mut(&mut self.nodes).push(node);
        (self.lowest, self.highest) = (self.lowest.min(node), self.highest.max(node));
    }

    fn index_of(&self, node: u32) -> Option<u32> {
        if !(self.lowest..=self.highest).contains(&node) {
            return None;
        }
        // Scripts start nodes in ascending order.
        let found = self
            .nodes
            .binary_search(&node)
            .ok()
            .or_else(|| self.nodes.iter().position(|other| *other == node));
        Some(self.before + found? as u32)
    }
}

/// The positions of the live nodes.
#[derive(Debug, Clone, Default)]
pub struct LiveSet {
    chunks: Vec<Chunk>,
    /// The same nodes by their positions, because finding one among the chunks can take linear time.
    bitmap: Vec<Arc<[u64; BLOCK_WORDS]>>,
}

/// The block, the word and the mask of a node's bit.
fn bit_of(node: u32) -> (usize, usize, u64) {
    let word = node as usize / 64;
    (word / BLOCK_WORDS, word % BLOCK_WORDS, 1 << (node % 64))
}

impl From<Vec<u32>> for LiveSet {
    fn from(nodes: Vec<u32>) -> LiveSet {
        let mut set = LiveSet::default();
        for node in nodes {
            set.add(0, node);
        }
        set
    }
}

impl LiveSet {
    pub fn len(&self) -> u32 {
        self.chunks.last().map_or(0, |last| last.before + last.nodes.len() as u32)
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The node at an index below the length.
    pub fn get(&self, index: u32) -> u32 {
        let chunk = &self.chunks[self.chunks.partition_point(|chunk| chunk.before <= index) - 1];
        chunk.nodes[(index - chunk.before) as usize]
    }

    pub fn contains(&self, node: u32) -> bool {
        let (block, word, mask) = bit_of(node);
        self.bitmap.get(block).is_some_and(|block| block[word] & mask != 0)
    }

    /// Searches from the end, where the nodes are that have just started.
    pub fn index_of(&self, node: u32) -> Option<u32> {
        self.chunks.iter().rev().find_map(|chunk| chunk.index_of(node))
    }

    pub fn iter(&self) -> impl Iterator<Item = u32> {
        self.chunks.iter().flat_map(|chunk| chunk.nodes.iter().copied())
    }

    /// Appends the node that an event starts. No earlier call had a later event.
    pub(super) fn add(&mut self, event: usize, node: u32) {
        let before = self.len();
        self.chunks.resize_with(event / CHUNK_EVENTS + 1, || Chunk::empty(before));
        self.chunks[event / CHUNK_EVENTS].push(node);
        let (block, word, mask) = bit_of(node);
        if self.bitmap.len() <= block {
            self.bitmap.resize(block + 1, Arc::new([0; BLOCK_WORDS]));
        }
        Arc::make_mut(&mut self.bitmap[block])[word] |= mask;
    }

    /// Removes the node that an event has started.
    pub(super) fn remove(&mut self, event: usize, node: u32) {
        Arc::make_mut(&mut self.chunks[event / CHUNK_EVENTS].nodes).retain(|other| *other != node);
        self.chunks[event / CHUNK_EVENTS + 1..].iter_mut().for_each(|later| later.before -= 1);
        let (block, word, mask) = bit_of(node);
        Arc::make_mut(&mut self.bitmap[block])[word] &= !mask;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seed::SplitMix64;

    #[test]
    fn behaves_like_a_list_and_leaves_clones_alone() {
        let (mut set, mut list) = (LiveSet::default(), Vec::new());
        let (mut random, mut earlier) = (SplitMix64::new(1), Vec::new());
        for event in (0..40_000).step_by(37) {
            if list.len() > 50 && random.below(2) == 0 {
                let (started_by, node) = list.remove(random.below(list.len() as u32) as usize);
                set.remove(started_by, node);
            } else {
                // Traces start nodes in any order.
                let node = event as u32 ^ 0x155;
                list.push((event, node));
                set.add(event, node);
            }
            earlier.push((set.clone(), list.clone()));
        }
        for (set, list) in earlier {
            assert_eq!(set.len() as usize, list.len());
            assert!(list.iter().all(|(_, node)| set.contains(*node)));
            let bits = set.bitmap.iter().flat_map(|block| block.iter().map(|word| word.count_ones()));
            assert_eq!(bits.sum::<u32>(), set.len());
            for (index, (_, node)) in (0..).zip(list) {
                assert_eq!((set.get(index), set.index_of(node)), (node, Some(index)));
            }
        }
    }
}
