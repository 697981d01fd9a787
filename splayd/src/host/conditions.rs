//! Tells a job's results under which conditions this machine has measured: how good its clock was, and when it was cut off.

use std::time::{Duration, Instant};

use splay_protocol::job_reports::ReportKind;

use crate::clock::MachineClock;

/// An outage is reported again after this time, because its job may end first. A long one is reported less often.
const REPEAT_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub struct Conditions {
    start: Instant,
    /// The lowest and the highest offset of the job's reports.
    offsets_us: Option<(i64, i64)>,
    /// The offset, uncertainty and step in the last report of the clock.
    reported: Option<(i64, u64, u64)>,
    outages_reported: Instant,
}

impl Conditions {
    /// `start` is the start of the job.
    pub fn new(start: Instant) -> Conditions {
        Conditions { start, offsets_us: None, reported: None, outages_reported: start }
    }

    /// Returns the reports of what has changed since the last call.
    pub fn changes(&mut self, machine: &str, clock: &MachineClock) -> Vec<ReportKind> {
        self.clock_change(machine, clock).into_iter().chain(self.outages(machine, clock)).collect()
    }

    fn clock_change(&mut self, machine: &str, clock: &MachineClock) -> Option<ReportKind> {
        let present = clock.offset_us();
        let (lowest, highest) = self.offsets_us.get_or_insert((present, present));
        (*lowest, *highest) = (present.min(*lowest), present.max(*highest));
        let (offset_us, uncertainty_us, step_us) =
            (clock.correction_us(), clock.uncertainty_us()?, highest.abs_diff(*lowest));
        if self.reported.is_some_and(|(offset, bound, step)| {
            (offset, step) == (offset_us, step_us) && uncertainty_us <= bound
        }) {
            return None;
        }
        // The margin saves a report for every microsecond of drift.
        let uncertainty_us = uncertainty_us + uncertainty_us / 4;
        self.reported = Some((offset_us, uncertainty_us, step_us));
        Some(ReportKind::Clock { machine: machine.to_owned(), offset_us, uncertainty_us, step_us })
    }

    fn outages(&mut self, machine: &str, clock: &MachineClock) -> Vec<ReportKind> {
        let (now, outages) = (Instant::now(), clock.cut_off(self.start));
        let Some(latest) = outages.iter().map(|(_, since)| *since).max() else { return Vec::new() };
        if now < self.outages_reported + REPEAT_INTERVAL.max((now - latest) / 20) {
            return Vec::new();
        }
        self.outages_reported = now;
        let micros = |at: Instant| (at - self.start).as_micros() as u64;
        let report = |(peer, since)| ReportKind::Outage {
            machine: machine.to_owned(),
            peer,
            from_us: micros(since),
            to_us: micros(now),
        };
        outages.into_iter().map(report).collect()
    }
}
