//! Estimates the offset between this machine's clock and a reference clock from probes (NTP, RFC 5905, section 8). Of the last
//! samples, the one with the shortest round trip counts. Local time is [steady](clock), so it never steps.
//!
//! The reference is the controller, or one of the machines (see [`peers`]). A distant controller makes a poor reference, because
//! each machine would adopt its time with a different error.
//!
//! Orders and reports are labelled with the controller's time. A job converts them with the lead that the controller had at its
//! start, so nothing that happens to the controller's clock afterwards affects its times, unless that clock is the reference.
//!
//! The probes between machines also detect outages. To limit their cost, each machine monitors at most 64
//! others.

pub mod peers;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use splay_drivers::system::clock;
use splay_protocol::session::{Clock, ProbeReply};

/// NTP's clock filter keeps the same number.
const MAX_SAMPLES: usize = 8;

/// Least correction of the clock that programs see.
const MIN_CORRECTION_US: u64 = 100;

/// Local time, in microseconds since 1970.
pub fn local_us() -> u64 {
    clock::now().as_micros() as u64
}

/// Two quartz clocks without NTP drift apart by up to 100 µs a second.
const DRIFT_DIVISOR: u64 = 10_000;

/// The reference machine follows the controller only this closely. The controller's time merely labels reports and orders, and
/// the machines disagree for a moment whenever the difference changes.
const CONTROLLER_TOLERANCE_US: u64 = 80_000;

/// An outage is eight unanswered probes of a peer, or three of the controller, which can be busy.
const PEER_SILENCE: Duration = Duration::from_secs(2);
const REFERENCE_SILENCE: Duration = Duration::from_secs(6);

/// Two unanswered probes of a peer.
const SHORT_SILENCE: Duration = Duration::from_millis(700);

/// The clock that programs follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reference {
    Controller,
    /// This machine, which answers the probes of the others.
    Own,
    /// Another machine.
    Peer,
}

#[derive(Debug, Clone)]
pub struct SharedClock(Arc<Mutex<MachineClock>>);

impl SharedClock {
    pub fn new(reference: Reference) -> SharedClock {
        clock::make_steady();
        SharedClock(Arc::new(Mutex::new(MachineClock::new(reference))))
    }

    pub fn lock(&self) -> MutexGuard<'_, MachineClock> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Converts between this machine's clock, the one that programs see, and the controller's.
#[derive(Debug)]
pub struct MachineClock {
    reference: Reference,
    controller: OffsetEstimate,
    peer: OffsetEstimate,
    /// Microseconds to add to the reference clock to get the controller's.
    controller_ahead_us: i64,
    /// Offset from the time in the last `Welcome`. It is wrong by the time that the message took.
    welcome_offset_us: i64,
    /// By job, the value of `controller_ahead_us` at its start.
    leads_us: BTreeMap<String, i64>,
    /// The last message from the reference.
    heard: Instant,
    /// The machines that this one watches, each with its last answer.
    watched: Vec<(String, Instant)>,
}

impl MachineClock {
    pub fn new(reference: Reference) -> MachineClock {
        MachineClock {
            reference,
            controller: OffsetEstimate::default(),
            peer: OffsetEstimate::default(),
            controller_ahead_us: 0,
            welcome_offset_us: 0,
            leads_us: BTreeMap::new(),
            heard: Instant::now(),
            watched: Vec::new(),
        }
    }

    fn of_reference(&self) -> Option<&OffsetEstimate> {
        match self.reference {
            Reference::Controller => Some(&self.controller),
            Reference::Own => None,
            Reference::Peer => Some(&self.peer),
        }
    }

    /// Microseconds to add to local time for programs, so that they can compare the times of two machines.
    pub fn correction_us(&self) -> i64 {
        self.of_reference().map_or(0, |estimate| estimate.correction_us)
    }

    /// How far the programs' clock may be from the reference; `None`: no probe has been answered yet.
    pub fn uncertainty_us(&self) -> Option<u64> {
        self.of_reference().map_or(Some(0), OffsetEstimate::uncertainty_us)
    }

    fn is_measured(&self) -> bool {
        !self.of_reference().unwrap_or(&self.controller).samples.is_empty()
    }

    /// Fixes the controller's lead for a job that is about to start.
    pub fn start_job(&mut self, job: &str) {
        if self.is_measured() {
            self.leads_us.entry(job.to_owned()).or_insert(self.controller_ahead_us);
        }
    }

    pub fn retain_jobs(&mut self, is_hosted: impl Fn(&str) -> bool) {
        self.leads_us.retain(|job, _| is_hosted(job));
    }

    /// Microseconds to add to the reference clock for a job's reports.
    pub fn lead_us(&self, job: &str) -> i64 {
        self.leads_us.get(job).copied().unwrap_or(self.controller_ahead_us)
    }

    /// Microseconds to add to local time for a job's reports.
    pub fn offset_us(&self, job: &str) -> i64 {
        self.offset_with(self.lead_us(job))
    }

    fn offset_with(&self, lead_us: i64) -> i64 {
        if self.is_measured() { self.correction_us() + lead_us } else { self.welcome_offset_us }
    }

    /// The best probe of the controller, relative to the system's clock, since that's the one an administrator can set.
    pub fn best_sample(&self) -> Option<Clock> {
        let best = self.controller.best_sample()?;
        Some(Clock { offset_us: best.offset_us - clock::ignored_steps_us(), ..best })
    }

    /// The time on the controller's clock.
    pub fn controller_now_us(&self) -> u64 {
        local_us().saturating_add_signed(self.offset_with(self.controller_ahead_us))
    }

    /// Converts local time to the time of a job's reports.
    pub fn to_controller(&self, job: &str, local_us: u64) -> u64 {
        local_us.saturating_add_signed(self.offset_us(job))
    }

    /// Converts a time in a job's orders to local time.
    pub fn to_local(&self, job: &str, controller_us: u64) -> u64 {
        controller_us.saturating_add_signed(-self.offset_us(job))
    }

    /// Takes the time that the controller sent in its `Welcome`.
    pub fn set_from_welcome(&mut self, controller_us: u64) {
        self.welcome_offset_us = controller_us as i64 - local_us() as i64;
    }

    /// Adds a probe that the controller answered at local time `now_us`.
    pub fn add_sample(&mut self, reply: ProbeReply, now_us: u64) {
        let is_first = self.controller.samples.is_empty();
        self.controller.add_sample(reply, now_us);
        let ahead_us = self.controller.correction_us;
        if self.reference == Reference::Own
            && (is_first || ahead_us.abs_diff(self.controller_ahead_us) > CONTROLLER_TOLERANCE_US)
        {
            self.controller_ahead_us = ahead_us;
        }
    }

    /// Notes any message from the controller.
    pub fn hear_controller(&mut self) {
        if self.reference == Reference::Controller {
            self.heard = Instant::now();
        }
    }

    /// The machine that has most recently fallen silent after `start`, if only briefly, and when that began.
    pub fn latest_silence(&self, start: Instant) -> Option<(&str, Instant)> {
        let since = self.watched.iter().map(|(name, heard)| (name.as_str(), start.max(*heard)));
        since.filter(|(_, since)| since.elapsed() > SHORT_SILENCE).max_by_key(|(_, since)| *since)
    }

    /// The machines whose silence after `start` is an outage, and when that began. `None` stands for the reference, which is watched
    /// if no others are.
    pub fn cut_off(&self, start: Instant) -> Vec<(Option<String>, Instant)> {
        let watched = self.watched.iter().map(|(name, heard)| (Some(name), *heard, PEER_SILENCE));
        let watches_reference = self.watched.is_empty() && self.reference != Reference::Own;
        let all = watched.chain(watches_reference.then_some((None, self.heard, REFERENCE_SILENCE)));
        let silent = all.filter(|(_, heard, limit)| start.max(*heard).elapsed() > *limit);
        silent.map(|(name, heard, _)| (name.cloned(), start.max(heard))).collect()
    }
}

/// The offset from one other clock.
#[derive(Debug, Default)]
struct OffsetEstimate {
    samples: VecDeque<(Clock, Instant)>,
    /// Microseconds to add to local time.
    correction_us: i64,
}

impl OffsetEstimate {
    fn best_sample(&self) -> Option<Clock> {
        self.samples.iter().map(|(sample, _)| *sample).min_by_key(|sample| sample.round_trip_us)
    }

    /// The correction stays while the measurement cannot tell it from the right one. So a clock that is synchronised already is
    /// left alone, and others seldom jump.
    fn correct(&mut self) {
        if let Some(Clock { offset_us, round_trip_us }) = self.best_sample()
            && offset_us.abs_diff(self.correction_us) > (round_trip_us / 2).max(MIN_CORRECTION_US)
        {
            self.correction_us = offset_us;
        }
    }

    fn uncertainty_us(&self) -> Option<u64> {
        let bound = |(sample, taken): &(Clock, Instant)| {
            let drift_us = taken.elapsed().as_micros() as u64 / DRIFT_DIVISOR;
            sample.offset_us.abs_diff(self.correction_us) + sample.round_trip_us.div_ceil(2) + drift_us
        };
        self.samples.iter().map(bound).min()
    }

    /// Adds the sample of a probe that was answered at local time `now_us`.
    fn add_sample(&mut self, reply: ProbeReply, now_us: u64) {
        let [sent, received, replied, now] =
            [reply.sent_us, reply.received_us, reply.replied_us, now_us].map(i128::from);
        let round_trip = (now - sent) - (replied - received);
        let offset = ((received - sent) + (replied - now)) / 2;
        let (Ok(round_trip_us), Ok(offset_us)) = (u64::try_from(round_trip), i64::try_from(offset)) else {
            return;
        };
        if now < sent {
            return;
        }
        // Samples that contradict this one date from before a clock jumped, for example while this machine was suspended.
        self.samples.retain(|(sample, _)| {
            sample.offset_us.abs_diff(offset_us)
                <= sample.round_trip_us.midpoint(round_trip_us) + MIN_CORRECTION_US
        });
        self.samples.push_back((Clock { offset_us, round_trip_us }, Instant::now()));
        if self.samples.len() > MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.correct();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(sent_us: u64, received_us: u64, replied_us: u64) -> ProbeReply {
        ProbeReply { sent_us, received_us, replied_us }
    }

    #[test]
    fn the_shortest_round_trip_counts() {
        let mut clock = MachineClock::new(Reference::Controller);
        // The controller is 1,000 us ahead. Both directions take 10 us, then 10 and 90 us.
        clock.add_sample(reply(100, 1110, 1115), 125);
        assert_eq!(clock.best_sample(), Some(Clock { offset_us: 1000, round_trip_us: 20 }));
        clock.add_sample(reply(200, 1210, 1210), 300);
        assert_eq!(clock.offset_us("j"), 1000);
        assert_eq!((clock.to_controller("j", 5), clock.to_local("j", 1005)), (1005, 5));
    }

    #[test]
    fn impossible_answers_are_ignored() {
        let mut clock = MachineClock::new(Reference::Controller);
        clock.add_sample(reply(100, 5000, 9000), 200);
        clock.add_sample(reply(100, 50, 50), 99);
        clock.add_sample(reply(0, u64::MAX, u64::MAX), 9);
        assert_eq!(clock.best_sample(), None);
    }

    #[test]
    fn a_jump_of_the_controller_only_affects_later_jobs() {
        let mut clock = MachineClock::new(Reference::Own);
        clock.add_sample(reply(100, 1110, 1115), 125);
        clock.start_job("early");
        clock.add_sample(reply(200, 2_000_300, 2_000_300), 400);
        for job in ["early", "late"] {
            clock.start_job(job);
        }
        assert_eq!(["early", "late"].map(|job| clock.offset_us(job)), [1000, 2_000_000]);
    }

    #[test]
    fn programs_see_a_clock_that_is_corrected_only_if_it_is_wrong() {
        let mut clock = MachineClock::new(Reference::Controller);
        // 400 us ahead by a probe that took 1,000 us: both clocks may be right.
        clock.add_sample(reply(100, 1000, 1000), 1100);
        assert_eq!((clock.correction_us(), clock.offset_us("j")), (0, 0));
        assert!(clock.uncertainty_us() >= Some(900));
        // This machine is three hours ahead.
        let hours = 3 * 3_600_000_000;
        let mut clock = MachineClock::new(Reference::Controller);
        clock.add_sample(reply(hours, 500, 500), hours + 1000);
        assert_eq!(clock.correction_us(), -(hours as i64));
    }

    #[test]
    fn a_wrong_controller_does_not_move_the_reference_machine() {
        let mut clock = MachineClock::new(Reference::Own);
        clock.add_sample(reply(0, 41_000, 41_000), 2_000);
        assert_eq!((clock.correction_us(), clock.offset_us("j")), (0, 40_000));
    }

    #[test]
    fn old_samples_are_dropped() {
        let mut clock = MachineClock::new(Reference::Controller);
        clock.add_sample(reply(0, 1000, 1000), 1);
        for at in 1..=8 {
            clock.add_sample(reply(at * 100, at * 100 + 1025, at * 100 + 1025), at * 100 + 50);
        }
        assert_eq!(clock.best_sample().unwrap().round_trip_us, 50);
    }
}
