//! The queue of one flow in front of the limited links of its path, and the size of packets on links. Pure.
//!
//! A link serves its reservations in their order. A flow reserves only a few packets at a time, so the flows of a
//! link take turns, and each gets its max-min fair share. A packet costs the same work with any number of flows.
//!
//! The link with the least bandwidth on the path sets the length of the queue.

use std::collections::VecDeque;

use crate::{Nanos, release_if_empty};

/// Greatest packet on a link, with its headers: that of Ethernet.
pub const MTU_BYTES: usize = 1500;

const IP_HEADER_BYTES: usize = 20;

const UDP_HEADER_BYTES: usize = 8;

/// Number of IP fragments of a datagram with this payload.
pub fn fragments(payload_bytes: usize) -> usize {
    (payload_bytes + UDP_HEADER_BYTES).div_ceil(MTU_BYTES - IP_HEADER_BYTES)
}

/// Bytes that a datagram with this payload takes on a link.
pub fn datagram_size(payload_bytes: usize) -> usize {
    payload_bytes + UDP_HEADER_BYTES + fragments(payload_bytes) * IP_HEADER_BYTES
}

/// Probability that a datagram is lost, if each of its fragments is lost with probability `loss`.
pub fn datagram_loss(loss: f64, payload_bytes: usize) -> f64 {
    match fragments(payload_bytes) {
        // The formula would round `loss`.
        1 => loss,
        fragments => 1.0 - (1.0 - loss).powi(fragments as i32),
    }
}

/// Packets of a flow that wait for links.
#[derive(Debug)]
pub struct LinkQueue<P> {
    turn_bytes: usize,
    /// Packets with their bytes that have no reservation yet.
    waiting: VecDeque<(usize, P)>,
    /// Ends and sizes of the reservations.
    reserved: VecDeque<(Nanos, usize)>,
    reserved_bytes: usize,
}

impl<P> LinkQueue<P> {
    /// Makes an empty queue that reserves links for `turn_bytes` at a time.
    pub fn new(turn_bytes: usize) -> LinkQueue<P> {
        LinkQueue { turn_bytes, waiting: VecDeque::new(), reserved: VecDeque::new(), reserved_bytes: 0 }
    }

    fn len(&self, now: Nanos) -> usize {
        self.waiting.len() + self.reserved.len() - self.reserved.partition_point(|(ends, _)| *ends <= now)
    }

    /// Whether `limit` packets wait besides the one that is being sent.
    pub fn is_full(&self, now: Nanos, limit: u32) -> bool {
        // The sum is a cheaper bound.
        self.waiting.len() + self.reserved.len() > limit as usize && self.len(now) > limit as usize
    }

    /// Adds a packet of this size.
    pub fn push(&mut self, bytes: usize, packet: P) {
        self.waiting.push_back((bytes, packet));
    }

    /// Takes the next packet if it is its turn, with the time at which it has passed the links. `reserve` returns
    /// that time for a number of bytes. Call this until it returns `None`, and again at [`LinkQueue::due_at`].
    pub fn pop(&mut self, now: Nanos, mut reserve: impl FnMut(usize) -> Nanos) -> Option<(Nanos, P)> {
        while let Some((_, bytes)) = self.reserved.pop_front_if(|(ends, _)| *ends <= now) {
            self.reserved_bytes -= bytes;
        }
        loop {
            let (left, _) = self.waiting.front_mut()?;
            let bytes = MTU_BYTES.min(*left);
            if self.reserved_bytes + bytes > self.turn_bytes {
                return None;
            }
            *left -= bytes;
            let ends = reserve(bytes);
            if ends > now {
                self.reserved.push_back((ends, bytes));
                self.reserved_bytes += bytes;
            }
            if *left == 0 {
                let (_, packet) = self.waiting.pop_front()?;
                release_if_empty(&mut self.waiting);
                return Some((ends, packet));
            }
        }
    }

    /// Time at which the next packet may have its turn; `None`: none waits.
    pub fn due_at(&self) -> Option<Nanos> {
        if self.waiting.is_empty() { None } else { self.reserved.front().map(|(ends, _)| *ends) }
    }

    /// Time at which all reservations are over, and the flow can have a whole turn; `None`: no packet waits.
    pub fn turn_ends_at(&self) -> Option<Nanos> {
        if self.waiting.is_empty() { None } else { self.reserved.iter().map(|(ends, _)| *ends).max() }
    }

    /// Whether all packets have passed the links.
    pub fn is_idle(&self, now: Nanos) -> bool {
        self.len(now) == 0
    }
}
