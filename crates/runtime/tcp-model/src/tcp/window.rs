//! TCP's congestion control for a sender of datagrams, so that a layer's large messages get as much of a path as a connection would.
//!
//! The user numbers its packets, detects their loss and counts the bytes in flight. A [`Window`] says how many bytes may be in
//! flight and how long to wait for them, by the rules of RFC 9002 with CUBIC in place of NewReno.

use std::collections::VecDeque;

use splay_model::transfer::PART_BYTES;

use super::cubic::Cubic;
use super::round_trip::RoundTrip;
use super::sender::PROBE_MARGIN;
use super::slow_start::Round;
use super::usage::Usage;
use super::{Nanos, SECOND, SEGMENT_BYTES};

/// Linux's send buffer of 4 MiB limits a connection in the same way. This much also fits into a layer's receive buffer.
const MAX_BYTES_IN_FLIGHT: usize = 3 << 20;

/// The probe timeout before the first round trip has been measured.
const FIRST_TIMEOUT: Nanos = SECOND;

/// A silence of this many probe timeouts is persistent congestion (RFC 9002, 7.6).
const PERSISTENT_CONGESTION: Nanos = 3;

/// The number of recent losses that can still turn out to be spurious.
const REMEMBERED_LOSSES: usize = 64;

/// Under heavy jitter, the next reduction can come before the proof that the last one was needless.
const REMEMBERED_REDUCTIONS: usize = 4;

/// The user's name for what a packet carries. Its repair has the same one.
type Content = (u64, u32);

#[derive(Debug)]
struct Loss {
    content: Content,
    sent_at: Nanos,
    detected_at: Nanos,
}

/// What it takes to undo a reduction, if all of its losses prove spurious (RFC 9438, 4.9).
#[derive(Debug)]
struct Undo {
    began: Nanos,
    congestion: Cubic,
    losses: u32,
}

#[derive(Debug, Default)]
pub struct Window {
    congestion: Cubic,
    round_trip: Option<RoundTrip>,
    round: Round,
    usage: Usage,
    sent_bytes: u64,
    last_sent_at: Nanos,
    /// Packets that left earlier belong to a loss that has already lowered the window.
    recovery_began: Nanos,
    /// Until a later packet has arrived, only as many bytes may leave as get acknowledged (RFC 6937). This is their balance.
    recovery_credit: Option<usize>,
    /// The bytes that may be in flight even without credit. TCP starts recovery at the third acknowledgement after a loss, and the
    /// following ones pay for a second packet, which reveals a lost repair. Here they have all come before the loss is found.
    least_in_recovery: usize,
    /// Acknowledged bytes that don't make up a whole segment yet.
    spare_bytes: usize,
    /// The same for lost bytes.
    lost_bytes: usize,
    /// How much longer than usual the slowest packet took that a later one had overtaken.
    reordering: Nanos,
    recent_losses: VecDeque<Loss>,
    /// The latest one is last.
    undos: Vec<Undo>,
    /// When a round trip was last measured.
    heard_at: Nanos,
}

impl Window {
    /// The bytes that may leave now, in addition to those in flight.
    pub fn room(&self, in_flight: usize) -> usize {
        let window =
            MAX_BYTES_IN_FLIGHT.min(self.congestion.window() as usize * SEGMENT_BYTES + self.spare_bytes);
        let least = if in_flight == 0 { SEGMENT_BYTES } else { 0 };
        let credit =
            self.recovery_credit.unwrap_or(usize::MAX).max(self.least_in_recovery.saturating_sub(in_flight));
        window.saturating_sub(in_flight).min(credit).max(least)
    }

    /// Call it before sending after a pause, when nothing is in flight.
    pub fn resume(&mut self, now: Nanos) {
        if let Some(round_trip) = &self.round_trip {
            self.congestion.rest(now, now - self.last_sent_at, round_trip.timeout());
        }
    }

    pub fn on_sent(&mut self, now: Nanos, bytes: usize) {
        (self.sent_bytes, self.last_sent_at) = (self.sent_bytes + bytes as u64, now);
        self.recovery_credit = self.recovery_credit.map(|credit| credit.saturating_sub(bytes));
    }

    /// Notes the end of a burst of packets. `is_full`: further ones wait for the window.
    pub fn on_burst(&mut self, now: Nanos, in_flight: usize, is_full: bool) {
        let unacknowledged = self.sent_bytes - in_flight as u64..self.sent_bytes;
        self.usage.record(unacknowledged, in_flight.div_ceil(SEGMENT_BYTES) as u32, is_full);
        let timeout = self.round_trip.as_ref().map_or(Nanos::MAX, RoundTrip::timeout);
        if let Some(segments) = self.usage.check(now, &self.congestion, timeout) {
            self.congestion.decay(segments);
        }
    }

    /// Whether any round trip is known.
    pub fn is_measured(&self) -> bool {
        self.round_trip.is_some()
    }

    /// Notes the round trip of a packet.
    pub fn measure(&mut self, now: Nanos, sent_at: Nanos, was_overtaken: bool) {
        let sample = now - sent_at;
        self.heard_at = now;
        let Some(round_trip) = &mut self.round_trip else {
            return self.round_trip = Some(RoundTrip::new(now, sample));
        };
        if was_overtaken {
            self.reordering = self.reordering.max(sample.saturating_sub(round_trip.smoothed));
        }
        round_trip.add(now, sample);
    }

    pub fn on_acknowledged(&mut self, now: Nanos, sent_at: Nanos, bytes: usize) {
        if sent_at < self.recovery_began {
            return self.recovery_credit = self.recovery_credit.map(|credit| credit + bytes);
        }
        self.recovery_credit = None;
        let Some(round_trip) = &self.round_trip else { return };
        if self.congestion.is_in_slow_start() {
            // Times serve as offsets: a round ends with the first packet that has left since it began.
            self.round.follow(now, sent_at + 1, now);
            if self.reordering > 0 {
                // Jitter spreads the receipts out, which looks like a train from a full path.
                self.round.break_train();
            }
            if self.round.is_path_full(now, round_trip, self.congestion.window()) {
                self.congestion.end_slow_start();
            }
        }
        if self.usage.fills(&self.congestion) {
            self.spare_bytes += bytes;
            self.congestion.grow(now, (self.spare_bytes / SEGMENT_BYTES) as u32, round_trip.least);
            self.spare_bytes %= SEGMENT_BYTES;
        }
    }

    /// A stream fills its segments, whereas each message ends with a short packet. So that those don't multiply the losses, each
    /// counts in proportion to its size. The newest packet that has arrived is `distance` packets ahead of this one.
    pub fn on_lost(&mut self, now: Nanos, content: Content, sent_at: Nanos, bytes: usize, distance: u64) {
        if self.recent_losses.len() == REMEMBERED_LOSSES {
            self.recent_losses.pop_front();
        }
        self.recent_losses.push_back(Loss { content, sent_at, detected_at: now });
        if sent_at < self.recovery_began {
            if let Some(undo) = self.undos.last_mut() {
                undo.losses += 1;
            }
            return;
        }
        self.lost_bytes += bytes;
        if self.lost_bytes >= PART_BYTES {
            (self.lost_bytes, self.recovery_began) = (self.lost_bytes - PART_BYTES, now);
            self.recovery_credit = Some(SEGMENT_BYTES);
            self.least_in_recovery = if distance > 3 { 2 * SEGMENT_BYTES } else { 0 };
            self.reordering -= self.reordering / 8;
            if self.undos.len() == REMEMBERED_REDUCTIONS {
                self.undos.remove(0);
            }
            self.undos.push(Undo { began: now, congestion: self.congestion.clone(), losses: 1 });
            self.congestion.lower_threshold();
            self.congestion.set_window(self.congestion.threshold());
        }
    }

    /// A packet that counted as lost has arrived after all. Later ones get more time.
    pub fn on_spurious_loss(&mut self, now: Nanos, content: Content) {
        let found = self.recent_losses.iter().position(|loss| loss.content == content);
        let Some(loss) = found.and_then(|index| self.recent_losses.remove(index)) else { return };
        let Some(round_trip) = &self.round_trip else { return };
        // If this news may have come with the repair, the packet's own delay is only known to exceed the limit.
        let is_of_repair = (round_trip.least..=self.loss_delay()).contains(&(now - loss.detected_at));
        let delay = if is_of_repair { loss.detected_at } else { now } - loss.sent_at;
        self.reordering = self.reordering.max(delay.saturating_sub(round_trip.smoothed));
        if let Some(undo) = self.undos.iter_mut().rfind(|undo| undo.began <= loss.detected_at)
            && loss.sent_at < undo.began
        {
            undo.losses = undo.losses.saturating_sub(1);
        }
        while let Some(undo) = self.undos.pop_if(|undo| undo.losses == 0) {
            self.congestion = undo.congestion;
            self.recovery_began = self.undos.last().map_or(0, |earlier| earlier.began);
            self.recovery_credit = None;
        }
    }

    /// Takes the answer to a probe that left at `probed_at`, while a packet has waited since `sent_at`. After an outage, nothing is
    /// known about the path, so slow start begins again.
    pub fn end_silence(&mut self, now: Nanos, sent_at: Nanos, probed_at: Nanos) {
        let silence = probed_at.saturating_sub(sent_at.max(self.heard_at));
        if self.round_trip.is_some() && silence > PERSISTENT_CONGESTION * self.probe_timeout(false) {
            self.congestion.lower_threshold();
            self.congestion.restart();
            self.congestion.set_window(2);
            (self.recovery_began, self.recovery_credit) = (now, None);
            self.undos.clear();
        }
    }

    /// The age at which a packet counts as lost if a later one has arrived (RFC 9002, 6.1.2).
    ///
    /// Jitter reorders datagrams, unlike the model's segments. So this grows with the reordering that the path has shown, and the
    /// RFC's threshold of three packets doesn't apply.
    pub fn loss_delay(&self) -> Nanos {
        let Some(round_trip) = &self.round_trip else { return FIRST_TIMEOUT };
        let usual = round_trip.smoothed.max(round_trip.latest);
        let jitter = (4 * round_trip.deviation).max(2 * self.reordering);
        (usual + usual / 8).max(round_trip.smoothed + jitter)
    }

    /// How long to wait for an acknowledgement before asking for one (RFC 9002, 6.2.1). The margins are TCP's: that of its tail loss
    /// probe if `is_prompt`, and otherwise that of its retransmission timeout.
    pub fn probe_timeout(&self, is_prompt: bool) -> Nanos {
        let Some(round_trip) = &self.round_trip else { return FIRST_TIMEOUT };
        (self.loss_delay() + PROBE_MARGIN).max(if is_prompt { 0 } else { round_trip.timeout() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tcp::MILLISECOND;

    /// A window of ten segments on a path of 100 ms.
    fn measured() -> Window {
        let mut window = Window::default();
        window.measure(SECOND, SECOND - 100 * MILLISECOND, false);
        window
    }

    #[test]
    fn a_reduction_is_undone_once_all_its_losses_prove_spurious() {
        let mut window = measured();
        for part in [1, 2] {
            window.on_lost(2 * SECOND, (7, part), SECOND, PART_BYTES, 5);
        }
        let mut windows = Vec::new();
        for part in [3, 1, 1, 2] {
            window.on_spurious_loss(2 * SECOND + MILLISECOND, (7, part));
            windows.push(window.congestion.window());
        }
        assert_eq!(windows, [7, 7, 7, 10]);
        assert!(window.loss_delay() > SECOND);
    }

    #[test]
    fn two_reductions_are_undone_in_whichever_order_their_proofs_come() {
        for (proofs, expected) in [([1, 2], [4, 10]), ([2, 1], [7, 10])] {
            let mut window = measured();
            window.on_lost(2 * SECOND, (7, 1), SECOND, PART_BYTES, 5);
            window.on_lost(3 * SECOND, (7, 2), 2 * SECOND, PART_BYTES, 5);
            let windows = proofs.map(|part| {
                window.on_spurious_loss(4 * SECOND, (7, part));
                window.congestion.window()
            });
            assert_eq!(windows, expected);
        }
    }

    #[test]
    fn only_a_long_silence_restarts_the_window() {
        for (timeouts, segments) in [(2, 10), (4, 2)] {
            let mut window = measured();
            let probed_at = SECOND + timeouts * window.probe_timeout(false);
            window.end_silence(probed_at + 100 * MILLISECOND, SECOND, probed_at);
            assert_eq!(window.congestion.window(), segments);
        }
    }
}
