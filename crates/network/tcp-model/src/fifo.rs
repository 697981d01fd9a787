//! Links with one queue for all flows: first in, first out, and a full queue drops what arrives. Pure.
//!
//! A packet enters the next link of its path when its turn at the present one begins. So a queue grows only at a link that gets
//! more than it can send, and an idle path delays a packet once, by its slowest link.
//!
//! A queue holds as many bytes as `--queue` packets of 1,500 bytes. The latency of a packet follows after the
//! last link. The first end among many short flows is the least certain: two measurements of one such
//! exchange on Linux gave 0.15 s and 0.21 s, and the model 0.14 s.

use crate::Nanos;
use crate::link_queue::MTU_BYTES;

/// One direction of a link.
#[derive(Debug)]
pub struct FifoLink<'a> {
    pub bits_per_second: u64,
    /// The queue holds the bytes of this many packets of full size, as Linux's `bfifo` does.
    pub room_packets: u32,
    /// The time at which it has sent all that it holds.
    pub busy_until: &'a mut Nanos,
}

/// The progress of a packet through the limited links of its path.
#[derive(Debug, Clone, Copy)]
pub struct Crossing {
    bytes: usize,
    links_entered: usize,
    passed_at: Nanos,
}

/// The next thing that happens to a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Passage {
    Dropped,
    /// It goes on at this time.
    Waits(Nanos),
    /// Its last byte leaves the last link at this time.
    Passed(Nanos),
}

impl Crossing {
    pub fn new(bytes: usize) -> Crossing {
        Crossing { bytes, links_entered: 0, passed_at: 0 }
    }

    pub fn links_entered(&self) -> usize {
        self.links_entered
    }

    /// The time at which its last byte has left the links that it has entered.
    pub fn passed_at(&self) -> Nanos {
        self.passed_at
    }

    /// Joins the queue of the next link. Returns the time of its turn; `None`: the queue is full.
    pub fn enter(&mut self, now: Nanos, link: FifoLink<'_>) -> Option<Nanos> {
        let time_for = |bytes: usize| (bytes as u64 * 8_000_000_000).div_ceil(link.bits_per_second.max(1));
        let turn = now.max(*link.busy_until);
        // A large datagram needs room for its last fragment.
        let ahead = turn - now + time_for(self.bytes.saturating_sub(MTU_BYTES));
        if ahead >= time_for(MTU_BYTES).saturating_mul(link.room_packets.into()) {
            return None;
        }
        *link.busy_until = turn + time_for(self.bytes);
        self.passed_at = self.passed_at.max(*link.busy_until);
        self.links_entered += 1;
        Some(turn)
    }
}
