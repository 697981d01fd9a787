//! The sender's record of its segments: in flight, missing, or lost. It detects losses as RACK does (RFC 8985).

use std::collections::VecDeque;
use std::ops::Range;

use super::Nanos;
use super::round_trip::RoundTrip;
use crate::release_if_empty;

/// Later segments whose arrival shows that a missing one is lost.
const LOSS_THRESHOLD: u32 = 3;

#[derive(Debug)]
struct Transmission {
    offsets: Range<u64>,
    sent_at: Nanos,
    /// The network has dropped it. The sender reads this only when an acknowledgement reveals it.
    is_dropped: bool,
    /// A timer has sent its offsets again.
    is_repeated: bool,
}

/// The news in an acknowledgement.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// Segments that have arrived.
    pub(super) delivered: u32,
    /// Segments that have not.
    pub(super) dropped: u32,
    /// A timer has already replaced one of those.
    pub(super) is_repaired: bool,
}

#[derive(Debug, Default)]
pub(super) struct Scoreboard {
    /// Transmissions of unknown fate, in their order.
    flight: VecDeque<Transmission>,
    /// Number of transmissions before them.
    resolved: u64,
    /// The first of them that a timeout has given up.
    abandoned: usize,
    /// Transmissions that later ones have passed. A real sender cannot tell yet that they are not late.
    missing: VecDeque<Transmission>,
    /// Segments that have arrived since the first missing one.
    delivered_since: u32,
    /// Offsets that wait for their retransmission, in ascending order.
    lost: VecDeque<Range<u64>>,
    /// The number of the last transmission that the network has dropped.
    last_dropped: u64,
}

impl Scoreboard {
    /// Segments that count against the congestion window.
    #[inline]
    pub(super) fn in_flight(&self) -> u32 {
        (self.flight.len() - self.abandoned + self.missing.len()) as u32
    }

    #[inline]
    pub(super) fn ends(&self) -> [usize; 2] {
        crate::ends_of(&self.flight)
    }

    /// Adds a transmission and returns its number.
    #[inline]
    pub(super) fn add(&mut self, now: Nanos, offsets: Range<u64>) -> u64 {
        self.flight.push_back(Transmission { offsets, sent_at: now, is_dropped: false, is_repeated: false });
        self.resolved + self.flight.len() as u64
    }

    pub(super) fn mark_dropped(&mut self, number: u64) {
        let index = number.checked_sub(self.resolved + 1);
        if let Some(transmission) = index.and_then(|index| self.flight.get_mut(index as usize)) {
            transmission.is_dropped = true;
            self.last_dropped = self.last_dropped.max(number);
        }
    }

    /// Whether a dropped transmission has not been replaced yet.
    pub(super) fn has_dropped(&self) -> bool {
        self.last_dropped > self.resolved || !self.missing.is_empty() || self.has_lost()
    }

    /// Resolves the transmissions up to number `seen`, and those before offset `acknowledged`.
    pub(super) fn resolve(&mut self, seen: u64, acknowledged: u64) -> Outcome {
        let mut outcome = Outcome::default();
        while let Some(first) =
            self.flight.pop_front_if(|first| self.resolved < seen || first.offsets.end <= acknowledged)
        {
            self.resolved += 1;
            self.abandoned = self.abandoned.saturating_sub(1);
            if !first.is_dropped {
                outcome.delivered += u32::from(!first.is_repeated);
                self.delivered_since += u32::from(!self.missing.is_empty());
            } else if first.is_repeated {
                outcome.dropped += 1;
                outcome.is_repaired = true;
            } else if first.offsets.end > acknowledged {
                outcome.dropped += 1;
                self.missing.push_back(first);
            }
        }
        release_if_empty(&mut self.flight);
        self.missing.retain(|missing| missing.offsets.end > acknowledged);
        while self.lost.pop_front_if(|lost| lost.end <= acknowledged).is_some() {}
        outcome
    }

    /// Time at which the missing segments count as lost; `None`: none is missing.
    #[inline]
    pub(super) fn loss_deadline(&self, round_trip: &RoundTrip) -> Option<Nanos> {
        let wait = if self.delivered_since < LOSS_THRESHOLD { round_trip.least / 4 } else { 0 };
        Some(self.missing.front()?.sent_at + round_trip.latest + wait)
    }

    /// Queues the missing segments for their retransmission. Returns whether there were any.
    pub(super) fn declare_lost(&mut self) -> bool {
        let is_any = !self.missing.is_empty();
        for Transmission { offsets, .. } in self.missing.drain(..) {
            let index = self.lost.partition_point(|lost| lost.start < offsets.start);
            self.lost.insert(index, offsets);
        }
        self.delivered_since = 0;
        is_any
    }

    pub(super) fn has_lost(&self) -> bool {
        !self.lost.is_empty()
    }

    #[inline]
    pub(super) fn take_lost(&mut self) -> Option<Range<u64>> {
        self.lost.pop_front()
    }

    /// Offsets of the last transmission whose fate is unknown.
    pub(super) fn last(&self) -> Option<Range<u64>> {
        self.flight.back().map(|last| last.offsets.clone())
    }

    /// Takes note that a timer sends these offsets again, so that their earlier copies need no retransmission.
    pub(super) fn repeat(&mut self, offsets: &Range<u64>) {
        let is_within = |part: &Range<u64>| offsets.start <= part.start && part.end <= offsets.end;
        for transmission in &mut self.flight {
            transmission.is_repeated |= is_within(&transmission.offsets);
        }
        self.lost.retain(|lost| !is_within(lost));
    }

    /// Stops counting the present transmissions as in flight.
    pub(super) fn abandon(&mut self) {
        self.abandoned = self.flight.len();
    }

    /// Counts them again.
    pub(super) fn resume(&mut self) {
        self.abandoned = 0;
    }
}
