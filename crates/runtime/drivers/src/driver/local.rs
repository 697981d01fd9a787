//! Additional functions of a driver whose packets never leave the worker: payloads that are not copied.

use std::io;
use std::net::SocketAddr;

use super::SocketId;

/// Number by which a worker knows the payload of a datagram that one of its instances has sent. Marks are given in
/// ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark(pub u32);

/// Marks whose payloads the worker still has.
#[derive(Debug, Clone, Copy)]
pub struct KnownMarks {
    /// The last one that was given.
    pub newest: Mark,
    /// Number of known marks, the newest included.
    pub count: u32,
}

impl KnownMarks {
    #[inline]
    pub fn contains(self, mark: Mark) -> bool {
        self.newest.0.wrapping_sub(mark.0) < self.count
    }
}

/// A network inside the worker.
pub trait LocalNetwork {
    /// Sends a datagram as [`super::Driver::send_to`] does, with the mark of its payload.
    fn send_marked(
        &mut self,
        socket: SocketId,
        data: &[u8],
        address: SocketAddr,
        mark: Mark,
    ) -> io::Result<usize>;

    /// Receives the next datagram if it has one of the `known` marks and is no longer than `most` bytes: its
    /// payload need not be copied. Returns the mark, the length in bytes and the sender.
    fn recv_marked(
        &mut self,
        socket: SocketId,
        known: KnownMarks,
        most: usize,
    ) -> Option<(Mark, usize, SocketAddr)>;

    /// Whether a socket for datagrams has nothing to receive, not even an error.
    fn is_drained(&self, socket: SocketId) -> bool;
}
