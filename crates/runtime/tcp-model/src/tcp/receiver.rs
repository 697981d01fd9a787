//! The receiving half of an end: puts segments in order, and decides about the window and the time of
//! acknowledgements (RFC 9293, 3.8.6).

use std::collections::BTreeMap;
use std::ops::Range;

use super::round_trip::RoundTrip;
use super::segment::{Acknowledgement, Segment};
use super::{MILLISECOND, Nanos, Options, SEGMENT_BYTES};

/// The first window: half of the default of `net.ipv4.tcp_rmem`. Linux keeps the other half for its overhead.
const INITIAL_WINDOW_BYTES: u64 = 64 << 10;

/// Bytes that a full segment takes of a buffer whose size the program has set.
const SEGMENT_COST_BYTES: u64 = 2304;

/// Greatest window that grows by itself.
const MAX_WINDOW_BYTES: u64 = 6 << 20;

/// The window is this multiple of the bytes that the program reads in a round trip: the sender doubles its rate, and
/// the bytes of one round trip may be unread.
const WINDOW_FACTOR: u64 = 4;

/// Longest delay of an acknowledgement.
const ACKNOWLEDGEMENT_DELAY: Nanos = 40 * MILLISECOND;

/// Segments that are acknowledged at once while the sender's window is probably small.
const QUICK_ACKNOWLEDGEMENTS: u8 = 16;

/// The size of a full segment until a larger one arrives (RFC 9293, 3.7.1).
const DEFAULT_SEGMENT_BYTES: u64 = 536;

#[derive(Debug)]
pub(super) struct Receiver {
    /// The present state, except for the end of the window, which is the announced one.
    report: Acknowledgement,
    /// The offset that the last acknowledgement had.
    reported: u64,
    /// Beginnings and ends of the segments that follow a gap.
    early: BTreeMap<u64, u64>,
    /// Length of the stream, if its last segment has arrived.
    length: Option<u64>,
    /// Bytes that the program has read, or that count as read because it expects them.
    read: u64,
    /// Bytes that it has really taken.
    taken: u64,
    /// The offset up to which it waits for bytes.
    expected: u64,
    window_bytes: u64,
    /// Time at which the present round trip began, and the bytes that were read before.
    round: (Nanos, u64),
    /// The least and the last time that a segment has taken. Their difference is its time in queues.
    delays: (Nanos, Nanos),
    segment_bytes: u64,
    /// Arrival of the last segment, and whether it was smaller than a full one.
    last: Option<(Nanos, bool)>,
    quick_acknowledgements: u8,
    /// The program answers quickly, so acknowledgements wait for its answers.
    is_interactive: bool,
    /// Time at which an acknowledgement has to leave.
    pub(super) due_at: Option<Nanos>,
}

impl Default for Receiver {
    fn default() -> Receiver {
        Receiver {
            report: Acknowledgement::default(),
            reported: 0,
            early: BTreeMap::new(),
            length: None,
            read: 0,
            taken: 0,
            expected: 0,
            window_bytes: INITIAL_WINDOW_BYTES,
            round: (0, 0),
            delays: (Nanos::MAX, 0),
            segment_bytes: DEFAULT_SEGMENT_BYTES,
            last: None,
            quick_acknowledgements: 0,
            is_interactive: false,
            due_at: None,
        }
    }
}

impl Receiver {
    /// Bytes that have arrived in order.
    #[inline]
    pub(super) fn arrived(&self) -> u64 {
        self.report.next - u64::from(self.has_ended())
    }

    #[inline]
    pub(super) fn unread(&self) -> usize {
        (self.arrived() - self.taken) as usize
    }

    pub(super) fn expect(&mut self, bytes: usize) {
        self.expected = self.taken + bytes as u64;
    }

    #[inline]
    pub(super) fn is_expecting(&self) -> bool {
        self.report.next < self.expected
    }

    #[inline]
    pub(super) fn needs_reader(&self) -> bool {
        self.read < self.arrived()
    }

    /// Whether the program would go on waiting after these bytes. Behind a gap, they could release any number of others.
    pub(super) fn absorbs(&self, bytes: Range<u64>) -> bool {
        bytes.end < self.expected && self.early.is_empty()
    }

    /// Counts the bytes that have arrived as read, as the waiting program would have read them.
    pub(super) fn absorb(&mut self, now: Nanos, options: &Options, round_trip: &RoundTrip) {
        if self.needs_reader() {
            self.consume(now, (self.arrived() - self.read) as usize, options, round_trip);
        }
    }

    /// Takes note that the program has taken bytes.
    pub(super) fn take(&mut self, now: Nanos, bytes: usize, options: &Options, round_trip: &RoundTrip) {
        self.taken += bytes as u64;
        if self.taken >= self.read {
            self.consume(now, (self.taken - self.read) as usize, options, round_trip);
        }
    }

    /// Whether the whole stream has arrived.
    #[inline]
    pub(super) fn has_ended(&self) -> bool {
        self.length.is_some_and(|length| self.report.next > length)
    }

    #[inline]
    pub(super) fn window_end(&self) -> u64 {
        self.report.window_end
    }

    /// Takes a packet of the handshake.
    pub(super) fn echo(&mut self, segment: &Segment) {
        self.report.echo = segment.sent_at;
    }

    /// Takes a segment with a part of the stream.
    pub(super) fn receive(&mut self, now: Nanos, segment: &Segment, round_trip: &RoundTrip) {
        let part = segment.part;
        (self.report.seen, self.report.echo) = (part.number, segment.sent_at);
        // Only differences between delays matter. The offset keeps them positive if a remote sender's clock is ahead.
        let delay = (now + Nanos::MAX / 4).saturating_sub(segment.sent_at);
        self.delays = (self.delays.0.min(delay), delay);
        let is_duplicate = part.end() <= self.report.next;
        if is_duplicate || self.last.is_none_or(|(at, _)| now - at > round_trip.timeout()) {
            self.quick_acknowledgements = QUICK_ACKNOWLEDGEMENTS;
            self.is_interactive &= !is_duplicate;
        }
        self.segment_bytes = self.segment_bytes.max(part.length.into());
        self.last = Some((now, u64::from(part.length) < self.segment_bytes));
        if part.is_last {
            self.length = Some(part.bytes().end);
        }
        let concerns_gap = part.start > self.report.next || !self.early.is_empty();
        if concerns_gap {
            self.early.entry(part.start).and_modify(|end| *end = part.end().max(*end)).or_insert(part.end());
            while let Some(first) = self.early.first_entry().filter(|first| *first.key() <= self.report.next)
            {
                self.report.next = self.report.next.max(first.remove());
            }
        } else {
            self.report.next = self.report.next.max(part.end());
        }
        let is_quick = self.quick_acknowledgements > 0 && !self.is_interactive;
        let is_second = self.report.next - self.reported > self.segment_bytes;
        if concerns_gap || is_quick || is_second || part.is_last {
            self.due_at = Some(now);
        } else {
            self.due_at.get_or_insert(now + ACKNOWLEDGEMENT_DELAY);
        }
    }

    /// Opens the window for bytes that count as read.
    fn consume(&mut self, now: Nanos, bytes: usize, options: &Options, round_trip: &RoundTrip) {
        // Linux measures the present round trip, so a growing queue makes the window grow too.
        let queued = self.delays.1.saturating_sub(self.delays.0);
        if now - self.round.0 >= round_trip.least.saturating_add(queued) {
            self.round = (now, self.read);
        }
        self.read += bytes as u64;
        let wanted = WINDOW_FACTOR * (self.read - self.round.1);
        self.window_bytes = self.window_bytes.max(wanted.min(MAX_WINDOW_BYTES));
        let open = |window_end: u64| window_end.saturating_sub(self.report.next);
        let (announced, possible) = (self.report.window_end, self.possible_window_end(options));
        let has_doubled = possible > announced && open(possible) >= 2 * open(announced);
        let ends_message = !self.needs_reader() && self.last.is_some_and(|(_, is_small)| is_small);
        if (has_doubled && !self.has_ended())
            || (self.due_at.is_some() && ends_message && !self.is_interactive)
        {
            self.due_at = Some(now);
        }
    }

    /// The window never shrinks, and opens only in large steps.
    #[inline]
    fn possible_window_end(&self, options: &Options) -> u64 {
        let window = options
            .receive_buffer_bytes
            .map_or(self.window_bytes, |bytes| u64::from(bytes) * SEGMENT_BYTES as u64 / SEGMENT_COST_BYTES);
        let (announced, possible) = (self.report.window_end, self.read + window);
        if possible >= announced + self.segment_bytes.min(window / 2) { possible } else { announced }
    }

    /// Takes note that this end sends bytes.
    pub(super) fn note_answer(&mut self, now: Nanos) {
        self.is_interactive |= self.last.is_some_and(|(at, _)| now - at < ACKNOWLEDGEMENT_DELAY);
    }

    /// Takes note that an acknowledgement has waited for an answer in vain.
    pub(super) fn note_silence(&mut self) {
        self.is_interactive = false;
    }

    /// Makes the report for a segment that leaves.
    #[inline]
    pub(super) fn acknowledge(&mut self, options: &Options) -> Acknowledgement {
        if self.due_at.take().is_some() {
            self.quick_acknowledgements = self.quick_acknowledgements.saturating_sub(1);
        }
        self.report.window_end = self.possible_window_end(options);
        self.reported = self.report.next;
        self.report
    }
}
