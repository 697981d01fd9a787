//! The sending half of an end: decides which offsets leave when. It has the send buffer, Nagle's algorithm
//! (RFC 896), recovery from losses (RFC 6937, RFC 8985) and their timers.

use std::ops::Range;

use super::cubic::{Cubic, INITIAL_WINDOW};
use super::round_trip::{MIN_MARGIN, RoundTrip, back_off};
use super::scoreboard::Scoreboard;
use super::segment::{Acknowledgement, Part};
use super::slow_start::Round;
use super::usage::Usage;
use super::{Config, MILLISECOND, Nanos, Options};

/// Greatest send buffer that grows by itself: the default of `net.ipv4.tcp_wmem`.
const MAX_BUFFER_BYTES: usize = 4 << 20;

/// Linux sizes its send buffer for segments in blocks of a power of two, with this overhead inside and outside.
const BLOCK_OVERHEAD_BYTES: (usize, usize) = (640, 256);

/// Margin of the probe timeout while several segments are in flight.
pub(super) const PROBE_MARGIN: Nanos = 2 * MILLISECOND;

#[derive(Debug)]
enum Phase {
    Normal,
    /// The window shrinks to its threshold, in proportion to the segments that arrive.
    Recovery {
        window_before: u32,
        delivered: u32,
        sent: u32,
    },
    /// Slow start after a timeout. `before` is the window to restore if the next acknowledgement shows no loss.
    Timeout {
        before: Option<Box<Cubic>>,
    },
}

#[derive(Debug, Default)]
struct Timers {
    /// Start of the retransmission timer; `None`: everything is acknowledged.
    started_at: Option<Nanos>,
    /// Timeouts since the last acknowledgement.
    timeouts: u32,
    /// Time since which the peer has acknowledged nothing.
    waits_since: Nanos,
    /// Time of a tail loss probe.
    probe_at: Option<Nanos>,
    /// The last probe is acknowledged with this offset.
    probe_end: u64,
}

#[derive(Debug)]
pub(super) struct Sender {
    config: Config,
    /// Bytes that the program has written.
    written: u64,
    /// The program has ended the stream.
    is_finished: bool,
    /// The first offset that was not sent, the first that was not acknowledged, and the end of the peer's window.
    next: u64,
    acknowledged: u64,
    window_end: u64,
    largest_window: u64,
    /// End of the last segment that was not full.
    small_end: u64,
    last_sent_at: Nanos,
    largest_congestion_window: u32,
    pub(super) round_trip: RoundTrip,
    pub(super) scoreboard: Scoreboard,
    congestion: Cubic,
    round: Round,
    usage: Usage,
    phase: Phase,
    /// The phase is normal again when this offset is acknowledged.
    phase_end: u64,
    timers: Timers,
}

impl Sender {
    pub(super) fn new(config: Config) -> Sender {
        Sender {
            config,
            written: 0,
            is_finished: false,
            next: 0,
            acknowledged: 0,
            window_end: 0,
            largest_window: 0,
            small_end: 0,
            last_sent_at: 0,
            largest_congestion_window: INITIAL_WINDOW,
            round_trip: RoundTrip::default(),
            scoreboard: Scoreboard::default(),
            congestion: Cubic::default(),
            round: Round::default(),
            usage: Usage::default(),
            phase: Phase::Normal,
            phase_end: 0,
            timers: Timers::default(),
        }
    }

    /// Begins after a handshake in which this end has sent `attempts` packets.
    pub(super) fn open(&mut self, now: Nanos, acknowledgement: &Acknowledgement, attempts: u32) {
        self.round_trip = RoundTrip::new(now, now - acknowledgement.echo);
        (self.last_sent_at, self.usage) = (now, Usage::new(now));
        if attempts > 2 {
            self.congestion.set_window(1);
        }
        self.acknowledge(now, acknowledgement);
    }

    /// Size of the send buffer. It holds all bytes that are not acknowledged.
    #[inline]
    pub(super) fn buffer_bytes(&self, options: &Options) -> usize {
        let (inside, outside) = BLOCK_OVERHEAD_BYTES;
        let block = (self.config.segment_bytes + inside).next_power_of_two() + outside;
        let grown = (2 * self.largest_congestion_window as usize * block).min(MAX_BUFFER_BYTES);
        options.send_buffer_bytes.map_or(grown, |bytes| bytes as usize)
    }

    /// The first offset that has never left.
    pub(super) fn sent(&self) -> u64 {
        self.next
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Whether offsets before `end` have yet to leave, or may have to leave again.
    pub(super) fn has_unsent(&self, end: u64) -> bool {
        self.next < end || self.scoreboard.has_dropped()
    }

    #[inline]
    pub(super) fn window_end(&self) -> u64 {
        self.window_end
    }

    /// Whether the peer has acknowledged the end of the stream.
    pub(super) fn is_done(&self) -> bool {
        self.acknowledged > self.written
    }

    /// The time since which bytes wait for a closed window, with nothing in flight.
    #[inline]
    pub(super) fn blocked_since(&self) -> Option<Nanos> {
        let is_blocked =
            self.acknowledged == self.next && (self.window_end..self.written).contains(&self.next);
        is_blocked.then_some(self.timers.waits_since)
    }

    /// Takes the program's calls so far.
    #[inline]
    pub(super) fn submit(&mut self, now: Nanos, written: u64, is_finished: bool) {
        if self.acknowledged == self.written && !self.is_finished {
            self.timers.waits_since = now;
        }
        (self.written, self.is_finished) = (written, is_finished);
    }

    /// Takes the peer's report.
    pub(super) fn acknowledge(&mut self, now: Nanos, report: &Acknowledgement) {
        self.window_end = report.window_end;
        self.largest_window = self.largest_window.max(report.window_end.saturating_sub(report.next));
        let has_advanced = report.next > self.acknowledged;
        self.acknowledged = report.next;
        let outcome = self.scoreboard.resolve(report.seen, report.next);
        if !has_advanced && outcome.delivered == 0 {
            return;
        }
        self.round_trip.add(now, now - report.echo);
        if let Phase::Timeout { before } = &mut self.phase
            && let Some(before) = before.take().filter(|_| outcome.dropped == 0)
        {
            (self.congestion, self.phase) = (*before, Phase::Normal);
            self.scoreboard.resume();
        }
        let has_new_loss = self.detect_losses(now);
        if outcome.is_repaired {
            self.begin_recovery();
        }
        self.end_phase();
        if matches!(self.phase, Phase::Recovery { .. }) {
            self.reduce_window(outcome.delivered, has_advanced && !has_new_loss);
        } else if has_advanced && outcome.dropped == 0 || matches!(self.phase, Phase::Timeout { .. }) {
            self.grow_window(now, outcome.delivered);
        }
        (self.timers.timeouts, self.timers.waits_since) = (0, now);
        if has_advanced {
            self.timers.started_at = (self.acknowledged < self.next).then_some(now);
            self.schedule_probe(now);
        }
    }

    /// Declares missing segments lost if their time has come. Returns whether it did.
    fn detect_losses(&mut self, now: Nanos) -> bool {
        let Some(deadline) = self.scoreboard.loss_deadline(&self.round_trip) else { return false };
        self.timers.probe_at = None;
        let is_lost = deadline <= now || !matches!(self.phase, Phase::Normal);
        if is_lost {
            self.scoreboard.declare_lost();
            self.end_phase();
            self.begin_recovery();
        }
        is_lost
    }

    /// Reacts to a loss, once for each window of data.
    fn begin_recovery(&mut self) {
        if matches!(self.phase, Phase::Normal) {
            self.phase = Phase::Recovery { window_before: self.congestion.window(), delivered: 0, sent: 0 };
            self.phase_end = self.next;
            self.congestion.lower_threshold();
        }
    }

    fn end_phase(&mut self) {
        if self.acknowledged >= self.phase_end
            && let Phase::Recovery { .. } = std::mem::replace(&mut self.phase, Phase::Normal)
        {
            self.congestion.set_window(self.congestion.threshold());
        }
    }

    /// Proportional rate reduction. `is_safe`: the acknowledgement shows progress and no further loss.
    fn reduce_window(&mut self, arrived: u32, is_safe: bool) {
        let Phase::Recovery { window_before, delivered, sent } = &mut self.phase else { return };
        *delivered += arrived;
        let (in_flight, threshold) = (self.scoreboard.in_flight(), self.congestion.threshold());
        let allowed = if in_flight > threshold {
            (*delivered * threshold).div_ceil(*window_before).saturating_sub(*sent)
        } else {
            (delivered.saturating_sub(*sent).max(arrived) + u32::from(is_safe)).min(threshold - in_flight)
        };
        self.congestion.set_window(in_flight + allowed.max(u32::from(*sent == 0)));
    }

    fn grow_window(&mut self, now: Nanos, arrived: u32) {
        let window = self.congestion.window();
        if self.congestion.is_in_slow_start() {
            self.round.follow(now, self.acknowledged, self.next);
            if self.round.is_path_full(now, &self.round_trip, window) {
                self.congestion.end_slow_start();
            }
        }
        if self.usage.fills(&self.congestion) {
            self.congestion.grow(now, arrived, self.round_trip.least);
            self.largest_congestion_window = self.largest_congestion_window.max(self.congestion.window());
        }
    }

    /// Sends as many segments as both windows allow.
    pub(super) fn transmit(&mut self, now: Nanos, options: &Options, send: &mut impl FnMut(Part)) {
        if self.acknowledged == self.next && self.next < self.written.min(self.window_end) {
            self.congestion.rest(now, now - self.last_sent_at, self.round_trip.timeout());
        }
        let before = self.next;
        let is_full = loop {
            let is_full = self.scoreboard.in_flight() >= self.congestion.window();
            let new = self.new_offsets(options.no_delay);
            if is_full {
                break new.is_some() || self.next > before || self.scoreboard.has_lost();
            }
            match self.scoreboard.take_lost().or(new) {
                Some(offsets) => send(self.send(now, offsets)),
                None => break false,
            }
        };
        if self.next > before {
            self.schedule_probe(now);
        }
        if self.next > before || is_full {
            self.record_usage(now, is_full);
        }
    }

    /// The offsets of the next new segment, if it may leave as far as the peer and Nagle's algorithm decide.
    #[inline]
    fn new_offsets(&self, no_delay: bool) -> Option<Range<u64>> {
        let end = (self.next + self.segment_bytes()).min(self.written).min(self.window_end.max(self.next));
        if self.is_finished && end == self.written {
            return (self.next <= end).then(|| self.next..end + 1);
        }
        let may_be_small = if end == self.written {
            no_delay || self.small_end <= self.acknowledged
        } else {
            self.next == self.acknowledged
        };
        let is_full = end == self.next + self.segment_bytes();
        (end > self.next && (is_full || may_be_small)).then_some(self.next..end)
    }

    /// A window holds at least two segments, so that no acknowledgement waits for a second one in vain.
    #[inline]
    fn segment_bytes(&self) -> u64 {
        (self.config.segment_bytes as u64).min(self.largest_window / 2)
    }

    fn send(&mut self, now: Nanos, offsets: Range<u64>) -> Part {
        let Range { start, end } = offsets;
        if self.timers.started_at.is_none() {
            self.timers.waits_since = now;
        }
        if start <= self.acknowledged {
            self.timers.started_at = Some(now);
        }
        if end > self.next && end - start < self.segment_bytes() {
            self.small_end = end;
        }
        if let Phase::Recovery { sent, .. } = &mut self.phase {
            *sent += 1;
        }
        (self.next, self.last_sent_at) = (self.next.max(end), now);
        let (length, is_last) = ((end.min(self.written) - start) as u32, end > self.written);
        Part { start, length, is_last, number: self.scoreboard.add(now, offsets) }
    }

    #[inline]
    fn record_usage(&mut self, now: Nanos, is_full: bool) {
        self.usage.record(self.acknowledged..self.next, self.scoreboard.in_flight(), is_full);
        if let Some(segments) = self.usage.check(now, &self.congestion, self.round_trip.timeout())
            && matches!(self.phase, Phase::Normal)
        {
            self.congestion.decay(segments);
        }
    }

    /// The loss of the last segments causes no later acknowledgement, unless a probe follows them.
    fn schedule_probe(&mut self, now: Nanos) {
        let is_regular =
            matches!(self.phase, Phase::Normal) && self.scoreboard.loss_deadline(&self.round_trip).is_none();
        let margin = if self.scoreboard.in_flight() == 1 { MIN_MARGIN } else { PROBE_MARGIN };
        let at = now + 2 * self.round_trip.smoothed + margin;
        let timeout_at =
            self.timeout_at().filter(|_| is_regular && self.timers.probe_end <= self.acknowledged);
        self.timers.probe_at = timeout_at.map(|timeout_at| timeout_at.min(at));
    }

    #[inline]
    fn timeout_at(&self) -> Option<Nanos> {
        let timeout = back_off(self.round_trip.timeout(), self.timers.timeouts);
        Some((self.timers.started_at? + timeout).min(self.timers.waits_since + self.config.timeout))
    }

    /// Time of the next timer.
    #[inline]
    pub(super) fn deadline(&self) -> Option<Nanos> {
        self.scoreboard.loss_deadline(&self.round_trip).or(self.timers.probe_at).or_else(|| self.timeout_at())
    }

    /// Whether the peer has not answered for too long.
    pub(super) fn has_timed_out(&self, now: Nanos) -> bool {
        self.timers.started_at.is_some() && now >= self.timers.waits_since + self.config.timeout
    }

    /// Handles the timer of [`Sender::deadline`]. Returns a segment that leaves whatever the congestion window is.
    pub(super) fn expire(&mut self, now: Nanos) -> Option<Part> {
        if self.detect_losses(now) {
            self.reduce_window(1, false);
            return None;
        }
        let offsets = if self.timers.probe_at.take().is_some() {
            let offsets = self.new_offsets(true).or_else(|| self.scoreboard.last())?;
            self.timers.probe_end = offsets.end;
            offsets
        } else {
            self.begin_timeout();
            self.acknowledged..(self.acknowledged + self.segment_bytes()).min(self.next)
        };
        self.timers.started_at = Some(now);
        self.scoreboard.repeat(&offsets);
        Some(self.send(now, offsets))
    }

    fn begin_timeout(&mut self) {
        match self.phase {
            Phase::Normal => {
                self.phase = Phase::Timeout { before: Some(Box::new(self.congestion.clone())) };
                self.congestion.lower_threshold();
            }
            Phase::Recovery { .. } => self.phase = Phase::Timeout { before: None },
            Phase::Timeout { .. } => {}
        }
        self.phase_end = self.next;
        self.timers.timeouts += 1;
        self.congestion.restart();
        self.round = Round::default();
        self.scoreboard.abandon();
    }
}
