//! A queue of bytes that keeps the pieces in which they arrived, so that bytes are copied only when they are
//! read.

use std::collections::VecDeque;
use std::ops::Range;

/// An empty queue keeps memory for this many pieces.
const KEPT_PIECES: usize = 64;

/// Bytes in the order of their arrival.
#[derive(Debug, Default)]
pub struct ByteQueue {
    pieces: VecDeque<Box<[u8]>>,
    /// Bytes of the first piece that were read.
    head: usize,
    length: usize,
}

impl ByteQueue {
    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Number of bytes.
    pub fn len(&self) -> usize {
        self.length
    }

    /// Appends bytes.
    pub fn push(&mut self, piece: Box<[u8]>) {
        self.length += piece.len();
        if !piece.is_empty() {
            self.pieces.push_back(piece);
        }
    }

    /// The first bytes that are adjacent in memory.
    pub fn first(&self) -> &[u8] {
        self.pieces.front().map_or(&[], |piece| &piece[self.head..])
    }

    /// Removes bytes of [`ByteQueue::first`].
    pub fn consume(&mut self, count: usize) {
        self.head += count;
        self.length -= count;
        if self.pieces.pop_front_if(|piece| piece.len() == self.head).is_some() {
            self.head = 0;
        }
        if self.length == 0 && self.pieces.capacity() > KEPT_PIECES {
            self.pieces = VecDeque::new();
        }
    }

    /// Moves bytes into `out`, as many as there are and fit.
    pub fn read(&mut self, out: &mut [u8]) -> usize {
        let mut filled = 0;
        while filled < out.len() && !self.is_empty() {
            let first = self.first();
            let count = first.len().min(out.len() - filled);
            out[filled..filled + count].copy_from_slice(&first[..count]);
            self.consume(count);
            filled += count;
        }
        filled
    }

    /// Copies the bytes at these indices.
    pub fn copy(&self, indices: Range<usize>) -> Vec<u8> {
        let (mut skipped, mut copy) = (self.head + indices.start, Vec::new());
        for piece in &self.pieces {
            let rest = piece.get(skipped..).unwrap_or_default();
            copy.extend_from_slice(&rest[..rest.len().min(indices.len() - copy.len())]);
            skipped = skipped.saturating_sub(piece.len());
        }
        copy
    }
}

#[cfg(test)]
mod tests {
    use super::ByteQueue;

    #[test]
    fn reads_across_pieces() {
        let mut queue = ByteQueue::default();
        for piece in ["ab", "", "cde", "f"] {
            queue.push(piece.as_bytes().into());
        }
        assert_eq!(queue.copy(1..6), b"bcdef");
        let mut out = [0; 4];
        assert_eq!(queue.read(&mut out), 4);
        assert_eq!(&out, b"abcd");
        assert_eq!((queue.first(), &queue.copy(0..2)[..]), (&b"e"[..], &b"ef"[..]));
        assert_eq!(queue.read(&mut out), 2);
        assert_eq!(&out[..2], b"ef");
        assert!(queue.is_empty());
        assert_eq!(queue.read(&mut out), 0);
    }
}
