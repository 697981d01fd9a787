//! HyStart (Ha and Rhee, 2011): ends slow start when the path is full, before a queue overflows.

use super::round_trip::RoundTrip;
use super::{MILLISECOND, Nanos};

/// Smaller windows always grow.
const MIN_WINDOW_SEGMENTS: u32 = 16;

/// Greatest gap within a train of acknowledgements.
const MAX_TRAIN_GAP: Nanos = 2 * MILLISECOND;

/// Time that a receiver may hold acknowledgements of a train back.
const TRAIN_ALLOWANCE: Nanos = MILLISECOND;

/// Samples of a round before its least delay counts.
const MIN_SAMPLES: u32 = 8;

/// Bounds of the additional delay that shows a queue. Between them it is an eighth of the least round trip.
const QUEUE_DELAY: (Nanos, Nanos) = (4 * MILLISECOND, 16 * MILLISECOND);

/// The acknowledgements of one round trip.
#[derive(Debug, Clone, Default)]
pub(super) struct Round {
    /// The round ends when bytes after this offset are acknowledged.
    end: u64,
    began: Nanos,
    /// Arrival of the last acknowledgement of the train with which the round began.
    train_end: Nanos,
    is_train_broken: bool,
    least_sample: Nanos,
    samples: u32,
}

impl Round {
    /// Begins the next round if `acknowledged` ends this one. `next` is the first offset that was not sent.
    pub(super) fn follow(&mut self, now: Nanos, acknowledged: u64, next: u64) {
        if acknowledged > self.end {
            *self =
                Round { end: next, began: now, train_end: now, least_sample: Nanos::MAX, ..Round::default() };
        }
    }

    /// Lets only a growing delay end slow start in this round.
    pub(super) fn break_train(&mut self) {
        self.is_train_broken = true;
    }

    /// Takes the latest sample. Returns whether a window of this many segments fills the path.
    pub(super) fn is_path_full(&mut self, now: Nanos, round_trip: &RoundTrip, window: u32) -> bool {
        if window < MIN_WINDOW_SEGMENTS {
            return false;
        }
        if now - self.train_end <= MAX_TRAIN_GAP {
            self.train_end = now;
        }
        self.least_sample = self.least_sample.min(round_trip.latest);
        self.samples += 1;
        // The next train is twice as long.
        let train_fills_path = 2 * (self.train_end - self.began) > round_trip.least + TRAIN_ALLOWANCE;
        let queue_delay = (round_trip.least / 8).clamp(QUEUE_DELAY.0, QUEUE_DELAY.1);
        let has_queue = self.samples > MIN_SAMPLES && self.least_sample > round_trip.least + queue_delay;
        (train_fills_path && !self.is_train_broken) || has_queue
    }
}
