//! Remembers where the writes to connections end. One read can return several of them, and each is a cause of its own.

use std::collections::VecDeque;
use std::net::SocketAddr;

use rustc_hash::FxHashMap;
use splay_drivers::driver::Cause;

/// The addresses of the writer and of the reader.
pub(crate) type Direction = (SocketAddr, SocketAddr);

#[derive(Debug, Default)]
struct Stream {
    /// Lengths of the writes that were not read, the oldest first.
    writes: VecDeque<usize>,
    /// For each write in the last read: the bytes after it, and its cause.
    causes: Vec<(usize, Cause)>,
}

/// Never iterated.
#[derive(Debug, Default)]
pub(crate) struct Streams(FxHashMap<Direction, Stream>);

impl Streams {
    pub fn write(&mut self, direction: Direction, bytes: usize) {
        self.0.entry(direction).or_default().writes.extend((bytes > 0).then_some(bytes));
    }

    /// Divides a read into the lengths of its writes.
    pub fn read(&mut self, direction: Direction, mut bytes: usize) -> Vec<usize> {
        let (stream, mut parts) = (self.0.entry(direction).or_default(), Vec::new());
        while bytes > 0 {
            let written = stream.writes.pop_front().unwrap_or(bytes);
            if written > bytes {
                stream.writes.push_front(written - bytes);
            }
            parts.push(written.min(bytes));
            bytes = bytes.saturating_sub(written);
        }
        parts
    }

    pub fn set_causes(&mut self, direction: Direction, causes: Vec<(usize, Cause)>) {
        self.0.entry(direction).or_default().causes = causes;
    }

    /// The cause of the last byte that a program has taken, if it has left `unused` bytes of the last read.
    pub fn cause(&self, direction: Direction, unused: usize) -> Option<Cause> {
        let causes = &self.0.get(&direction)?.causes;
        causes.get(causes.partition_point(|(after, _)| *after > unused)).map(|(_, cause)| *cause)
    }

    pub fn forget(&mut self, direction: Direction) {
        self.0.remove(&direction);
    }
}
