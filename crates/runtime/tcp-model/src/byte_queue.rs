//! A queue of bytes that keeps the pieces in which they arrived, so that bytes are copied only when they are
//! read.

use std::collections::VecDeque;
use std::ops::Range;

use crate::release_if_empty;
use crate::shared_bytes::SharedBytes;

/// Bytes in the order of their arrival.
#[derive(Debug, Default)]
pub struct ByteQueue {
    /// None of them is empty.
    pieces: VecDeque<SharedBytes>,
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
    pub fn push(&mut self, piece: SharedBytes) {
        self.push_start_of(&piece, piece.length());
    }

    fn push_start_of(&mut self, piece: &SharedBytes, count: usize) {
        self.length += count;
        if count > 0 && !self.pieces.back_mut().is_some_and(|last| last.extend_over(piece, count)) {
            self.pieces.push_back(piece.slice(0..count));
        }
    }

    /// The first bytes that are adjacent in memory.
    pub fn first(&self) -> &[u8] {
        self.pieces.front().map_or(&[], |piece| &piece[..])
    }

    /// The pieces that hold the first `count` bytes.
    pub fn pieces(&self, mut count: usize) -> impl Iterator<Item = SharedBytes> {
        self.pieces.iter().map_while(move |piece| {
            let taken = count.min(piece.length());
            count -= taken;
            (taken > 0).then(|| piece.slice(0..taken))
        })
    }

    /// Removes the first bytes.
    pub fn consume(&mut self, mut count: usize) {
        self.length -= count;
        while let Some(piece) = self.pieces.pop_front_if(|piece| piece.length() <= count) {
            count -= piece.length();
        }
        if let Some(piece) = self.pieces.front_mut() {
            piece.skip(count);
        }
        release_if_empty(&mut self.pieces);
    }

    /// Moves the first bytes to the end of another queue, without copying them.
    pub fn move_to(&mut self, other: &mut ByteQueue, mut count: usize) {
        while count > 0 {
            let moved = count.min(self.pieces[0].length());
            other.push_start_of(&self.pieces[0], moved);
            self.consume(moved);
            count -= moved;
        }
    }

    /// Moves all bytes to the end of a vector.
    pub fn drain_into(&mut self, out: &mut Vec<u8>) {
        out.reserve_exact(std::mem::take(&mut self.length));
        self.pieces.drain(..).for_each(|piece| out.extend_from_slice(&piece));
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
        let (mut skipped, mut copy) = (indices.start, Vec::with_capacity(indices.len()));
        for piece in &self.pieces {
            let rest = piece.get(skipped..).unwrap_or_default();
            copy.extend_from_slice(&rest[..rest.len().min(indices.len() - copy.len())]);
            skipped = skipped.saturating_sub(piece.len());
        }
        copy
    }
}

impl FromIterator<SharedBytes> for ByteQueue {
    fn from_iter<I: IntoIterator<Item = SharedBytes>>(pieces: I) -> ByteQueue {
        let mut queue = ByteQueue::default();
        pieces.into_iter().for_each(|piece| queue.push(piece));
        queue
    }
}

/// Bytes that both queues share aren't read.
impl PartialEq for ByteQueue {
    fn eq(&self, other: &ByteQueue) -> bool {
        let (mut others, mut theirs) = (other.pieces.iter(), &[][..]);
        let mut matches = |mut ours: &[u8]| {
            while !ours.is_empty() {
                if theirs.is_empty() {
                    theirs = others.next().expect("the lengths are equal");
                }
                let count = ours.len().min(theirs.len());
                if ours.as_ptr() != theirs.as_ptr() && ours[..count] != theirs[..count] {
                    return false;
                }
                (ours, theirs) = (&ours[count..], &theirs[count..]);
            }
            true
        };
        self.length == other.length && self.pieces.iter().all(|piece| matches(piece))
    }
}

#[cfg(test)]
mod tests {
    use super::ByteQueue;

    #[test]
    fn moved_parts_of_one_piece_grow_together() {
        let (mut from, mut to) = (ByteQueue::default(), ByteQueue::default());
        for piece in ["abcdef", "gh"] {
            from.push(piece.as_bytes().into());
        }
        let address = from.first().as_ptr();
        for count in [1, 3, 3] {
            from.move_to(&mut to, count);
        }
        assert_eq!((to.first(), to.first().as_ptr(), to.len()), (&b"abcdef"[..], address, 7));
        assert_eq!((from.first(), to.pieces(7).count(), to.pieces(6).count()), (&b"h"[..], 2, 1));
    }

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
