//! A packet in the limited links, and the fragments in which it travels.

use splay_model::queues::{DEFAULT_DATAGRAMS, DEFAULT_SEGMENTS};
use splay_model::transfer;

use super::Route;
use crate::Nanos;

/// The packets that share a queue under fair queueing.
#[derive(Debug, Clone, Copy)]
pub struct Flow(pub(super) u64);

impl Flow {
    /// All datagrams from one node to another.
    pub fn of_datagrams(from: u32, to: u32) -> Flow {
        Flow((u64::from(from) << 32 | u64::from(to)) << 1)
    }

    /// The flow of one of those datagrams. The parts of a layer's large messages have congestion control, so they queue as a
    /// connection does.
    #[inline]
    pub fn of_datagram(from: u32, to: u32, payload: &[u8]) -> Flow {
        let flow = Flow::of_datagrams(from, to);
        if transfer::is_transfer(payload) { Flow(flow.0 | 1 << 63 | 1) } else { flow }
    }

    /// The segments of a connection. Its two directions never use the same link.
    pub fn of_connection(number: u64) -> Flow {
        Flow(number << 1 | 1)
    }

    pub(super) fn is_connection(self) -> bool {
        self.0 & 1 == 1
    }

    pub(super) fn default_queue_packets(self) -> u32 {
        if self.is_connection() { DEFAULT_SEGMENTS } else { DEFAULT_DATAGRAMS }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Arrived,
    /// It was lost at the crossing, on a lossy link, or with its sender's power.
    Lost,
    /// It found a queue full.
    Overflowed,
}

/// A hop beyond the end of every route.
pub(super) const NOWHERE: u16 = u16::MAX;

#[derive(Debug, Clone)]
pub(super) struct Packet<P> {
    pub(super) route: Route,
    pub(super) flow: Flow,
    /// The latency of its whole path, once it has crossed.
    pub(super) delay: Nanos,
    /// Its duplicate, if `has_copy`.
    pub(super) copy: u32,
    /// The hop that none of its fragments enters.
    pub(super) end: u16,
    /// The first thing that has happened to any fragment.
    pub(super) outcome: Outcome,
    pub(super) fragments: u8,
    /// The fragments that are still on their way.
    pub(super) fragments_left: u8,
    pub(super) has_crossed: bool,
    pub(super) has_copy: bool,
    pub(super) is_copy: bool,
    pub(super) payload: P,
}

impl<P> Packet<P> {
    pub(super) fn spoil(&mut self, outcome: Outcome) {
        if self.outcome == Outcome::Arrived {
            self.outcome = outcome;
        }
    }

    /// Stops all its fragments in front of a hop.
    pub(super) fn stop(&mut self, hop: u16, outcome: Outcome) {
        self.end = self.end.min(hop);
        self.spoil(outcome);
    }
}

/// Queues hold millions of these, so the size and the flags share a word.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fragment {
    pub(super) packet: u32,
    pub(super) hop: u16,
    bytes_and_flags: u16,
}

const IS_FIRST: u16 = 1 << 15;
const IS_LAST: u16 = 1 << 14;
const IS_JOSTLED: u16 = 1 << 13;

impl Fragment {
    #[inline]
    pub(super) fn new(packet: u32, bytes: u16, is_first: bool, is_last: bool) -> Fragment {
        let flags = (u16::from(is_first) * IS_FIRST) | (u16::from(is_last) * IS_LAST);
        Fragment { packet, hop: 0, bytes_and_flags: bytes | flags }
    }

    #[inline]
    pub(super) fn bytes(self) -> u16 {
        self.bytes_and_flags & (IS_JOSTLED - 1)
    }

    #[inline]
    pub(super) fn is_first(self) -> bool {
        self.bytes_and_flags & IS_FIRST != 0
    }

    #[inline]
    pub(super) fn is_last(self) -> bool {
        self.bytes_and_flags & IS_LAST != 0
    }

    /// Whether noise has already delayed it in front of its hop.
    pub(super) fn is_jostled(self) -> bool {
        self.bytes_and_flags & IS_JOSTLED != 0
    }

    pub(super) fn jostled(self) -> Fragment {
        Fragment { bytes_and_flags: self.bytes_and_flags | IS_JOSTLED, ..self }
    }

    #[inline]
    pub(super) fn towards(self, hop: u16) -> Fragment {
        Fragment { hop, bytes_and_flags: self.bytes_and_flags & !IS_JOSTLED, ..self }
    }

    #[inline]
    pub(super) fn of_packet(self, packet: u32) -> Fragment {
        Fragment { packet, ..self }
    }
}
