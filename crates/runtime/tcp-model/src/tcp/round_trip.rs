//! Estimates the round trip of a connection, and from it the retransmission timeout (RFC 6298).

use super::{MILLISECOND, Nanos, SECOND};

/// Least margin of the timeout above the round trip. It covers a delayed acknowledgement.
pub(super) const MIN_MARGIN: Nanos = 200 * MILLISECOND;

/// Greatest time between two retransmissions.
const MAX_TIMEOUT: Nanos = 120 * SECOND;

/// Doubles a timeout `times` times, up to its limit.
#[inline]
pub(super) fn back_off(timeout: Nanos, times: u32) -> Nanos {
    timeout.saturating_mul(1 << times.min(16)).min(MAX_TIMEOUT)
}

#[derive(Debug, Default)]
pub(super) struct RoundTrip {
    pub(super) latest: Nanos,
    pub(super) least: Nanos,
    pub(super) smoothed: Nanos,
    pub(super) deviation: Nanos,
    /// Follows four times the deviation: upwards at once, downwards by a quarter in each round trip.
    margin: Nanos,
    lowered_at: Nanos,
}

impl RoundTrip {
    /// Begins with the round trip of the handshake.
    pub(super) fn new(now: Nanos, sample: Nanos) -> RoundTrip {
        RoundTrip {
            latest: sample,
            least: sample,
            smoothed: sample,
            deviation: sample / 2,
            margin: MIN_MARGIN.max(2 * sample),
            lowered_at: now,
        }
    }

    pub(super) fn add(&mut self, now: Nanos, sample: Nanos) {
        self.latest = sample;
        self.least = self.least.min(sample);
        self.deviation = (3 * self.deviation + self.smoothed.abs_diff(sample)) / 4;
        self.smoothed = (7 * self.smoothed + sample) / 8;
        let wanted = MIN_MARGIN.max(4 * self.deviation);
        if wanted >= self.margin {
            self.margin = wanted;
        } else if now - self.lowered_at >= self.smoothed {
            self.margin -= (self.margin - wanted) / 4;
            self.lowered_at = now;
        }
    }

    #[inline]
    pub(super) fn timeout(&self) -> Nanos {
        (self.smoothed + self.margin).min(MAX_TIMEOUT)
    }
}
