//! Makes a long transfer cost fewer events. It is one whose reader has announced that it waits for many more bytes.
//!
//! No program notices the segments in the middle of such a transfer, so they can be handled late and together, each still at
//! its own time. This doesn't work on a path with limited links, where an acknowledgement has to join the queues on time.
//!
//! Unlike a fluid model, this preserves slow start and loss recovery. The price is that any call that touches
//! the connection has to catch up on the pending segments first.

use super::connection::Connection;
use super::segment::{Kind, Segment};
use super::{Nanos, Side, State};

/// Segments wait for at most this fraction of the least round trip, so their acknowledgements are still in flight when they
/// are handled.
const ROUND_TRIP_DIVISOR: Nanos = 8;

/// The most segments of one direction that are handled together.
const MAX_WAITING_SEGMENTS: usize = 32;

impl Connection {
    /// Announces that the program at an end reads whatever arrives, but has nothing else to do until this many further bytes
    /// have; 0 takes that back.
    pub fn expect(&mut self, side: Side, bytes: usize) {
        self.end_mut(side).receiver.expect(bytes);
    }

    /// Whether bytes have arrived that the program at an end has to wake up for.
    #[inline]
    pub fn needs_reader(&self, side: Side) -> bool {
        self.end(side).receiver.needs_reader()
    }

    /// Whether a long transfer runs in either direction.
    #[inline]
    pub fn has_long_transfer(&self) -> bool {
        Side::BOTH.iter().any(|side| self.end(*side).receiver.is_expecting())
    }

    /// Whether handling a segment from an end late would be noticed by a program, or would hold up data.
    fn is_urgent(&self, from: Side, segment: &Segment) -> bool {
        let (part, to) = (segment.part, self.end(from.peer()));
        let is_in_transfer = if part.is_empty() {
            self.end(from).receiver.is_expecting()
        } else {
            !part.is_last && to.receiver.absorbs(part.bytes())
        };
        segment.kind != Kind::Stream || to.state != State::Open || !is_in_transfer || to.has_unsent()
    }

    /// The latest time for the next [`Connection::advance`]. It is after [`Connection::next_event_at`] only in a long transfer.
    pub fn next_urgent_at(&self) -> Option<Nanos> {
        let urgent_arrival = |from: Side| {
            let flying = &self.wire(from).flying;
            let latest = flying.front()?.0 + self.end(from).sender.round_trip.least / ROUND_TRIP_DIVISOR;
            let mut soon = flying.iter().take_while(|(arrives, _)| *arrives < latest).enumerate();
            let urgent = soon.find(|(index, (_, segment))| {
                *index == MAX_WAITING_SEGMENTS || self.is_urgent(from, segment)
            });
            Some(urgent.map_or(latest, |(_, (arrives, _))| *arrives))
        };
        self.next_event(urgent_arrival).map(|(at, ..)| at)
    }
}
