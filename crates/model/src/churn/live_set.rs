//! The live nodes of a job in the order of their starts. A large job changes them thousands of times a second, and
//! node lists keep earlier states, so a clone shares its chunks with the original.

use std::sync::Arc;

/// Events of a schedule whose starts share a chunk.
const CHUNK_EVENTS: usize = 2048;

#[derive(Debug, Clone, Default)]
struct Chunk {
    /// Number of nodes in earlier chunks.
    before: u32,
    nodes: Arc<Vec<u32>>,
}

/// The positions of the live nodes.
#[derive(Debug, Clone, Default)]
pub struct LiveSet {
    chunks: Vec<Chunk>,
}

impl From<Vec<u32>> for LiveSet {
    fn from(nodes: Vec<u32>) -> LiveSet {
        LiveSet { chunks: vec![Chunk { before: 0, nodes: Arc::new(nodes) }] }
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

    /// Searches from the end, where the nodes are that have just started.
    pub fn index_of(&self, node: u32) -> Option<u32> {
        let chunk = self.chunks.iter().rfind(|chunk| chunk.nodes.contains(&node))?;
        Some(chunk.before + chunk.nodes.iter().rposition(|other| *other == node)? as u32)
    }

    pub fn iter(&self) -> impl Iterator<Item = u32> {
        self.chunks.iter().flat_map(|chunk| chunk.nodes.iter().copied())
    }

    /// Appends the node that an event starts. No earlier call had a later event.
    pub(super) fn add(&mut self, event: usize, node: u32) {
        let before = self.len();
        self.chunks.resize_with(event / CHUNK_EVENTS + 1, || Chunk { before, nodes: Arc::default() });
        Arc::make_mut(&mut self.chunks[event / CHUNK_EVENTS].nodes).push(node);
    }

    /// Removes the node that an event has started.
    pub(super) fn remove(&mut self, event: usize, node: u32) {
        Arc::make_mut(&mut self.chunks[event / CHUNK_EVENTS].nodes).retain(|other| *other != node);
        self.chunks[event / CHUNK_EVENTS + 1..].iter_mut().for_each(|later| later.before -= 1);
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
                list.push((event, event as u32));
                set.add(event, event as u32);
            }
            earlier.push((set.clone(), list.clone()));
        }
        for (set, list) in earlier {
            assert_eq!(set.len() as usize, list.len());
            for (index, (_, node)) in (0..).zip(list) {
                assert_eq!((set.get(index), set.index_of(node)), (node, Some(index)));
            }
        }
    }
}
