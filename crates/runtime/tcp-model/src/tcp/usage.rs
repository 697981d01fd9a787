//! Congestion window validation (RFC 2861): a window grows only while the program fills it, and decays while it doesn't.

use std::ops::Range;

use super::Nanos;
use super::cubic::{Cubic, INITIAL_WINDOW};

#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The next two fields describe the round trip that ends when this offset is acknowledged.
    until: u64,
    was_full: bool,
    most_in_flight: u32,
    /// Time at which the window was last full or lowered, and the most segments in flight since.
    checked_at: Nanos,
    most_since_check: u32,
}

impl Usage {
    pub(super) fn new(now: Nanos) -> Usage {
        Usage { checked_at: now, ..Usage::default() }
    }

    /// Whether the program fills the window, or will once slow start has doubled it.
    #[inline]
    pub(super) fn fills(&self, congestion: &Cubic) -> bool {
        self.was_full || (congestion.is_in_slow_start() && congestion.window() < 2 * self.most_in_flight)
    }

    /// Notes what is in flight after a transmission, as offsets and as a number of segments.
    #[inline]
    pub(super) fn record(&mut self, unacknowledged: Range<u64>, in_flight: u32, is_full: bool) {
        if is_full
            || unacknowledged.start >= self.until
            || (!self.was_full && in_flight > self.most_in_flight)
        {
            (self.until, self.was_full, self.most_in_flight) = (unacknowledged.end, is_full, in_flight);
        }
        self.most_since_check = self.most_since_check.max(in_flight);
    }

    /// Returns the size to which the window should decay, if it has been unused for `timeout`.
    #[inline]
    pub(super) fn check(&mut self, now: Nanos, congestion: &Cubic, timeout: Nanos) -> Option<u32> {
        let (is_used, is_stale) = (self.fills(congestion), now - self.checked_at >= timeout);
        let halfway = (congestion.window() + self.most_since_check.max(INITIAL_WINDOW)) / 2;
        if is_used || is_stale {
            (self.checked_at, self.most_since_check) = (now, 0);
        }
        (is_stale && !is_used).then_some(halfway)
    }
}
