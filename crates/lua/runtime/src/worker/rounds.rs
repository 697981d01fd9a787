//! Runs the instances that are ready, in batches, and decides when an instant of virtual time is over.

use std::time::Duration;

use splay_model::departure::Departure;

use super::Worker;
use crate::host::Report;

/// Runs in a batch. Between two batches, the host gets its turn and a real network is polled.
const BATCH_RUNS: u32 = 32;

/// An instant ends after this number of rounds, even if instances still yield. Otherwise a loop that waits for the clock would
/// not end.
const MAX_ROUNDS: u32 = 32;

/// Virtual time that passes for each of these rounds.
const YIELD_TIME: Duration = Duration::from_micros(1);

/// The rounds of the present instant. In a round, each instance that is ready runs once.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    begun: u32,
    /// Runs until the end of the present round.
    runs_left: usize,
    /// See [`Worker::keep_instants_whole`].
    stops_clock: bool,
    /// The last instant has ended although instances were still ready.
    was_cut_short: bool,
}

impl Rounds {
    /// Whether some instances have run at this instant, and others are still to run.
    pub fn is_within_instant(&self) -> bool {
        self.begun > 0
    }

    fn are_used_up(&self) -> bool {
        self.runs_left == 0 && self.begun >= MAX_ROUNDS
    }
}

impl Worker {
    /// Stops the virtual clock until all ready instances have run. Otherwise it advances by a microsecond after each batch, as
    /// recordings up to release 0.3.0 expect.
    pub fn keep_instants_whole(&mut self) {
        self.rounds.stops_clock = true;
    }

    /// Runs the global checks if an instant is over. Returns their next deadline.
    #[inline]
    pub(super) fn check_instant(&mut self) -> Option<Duration> {
        if self.rounds.is_within_instant() {
            return None;
        }
        if !self.rounds.was_cut_short {
            return self.check_changes();
        }
        self.totals.checks.violation.take();
        let next_deadline = self.check_changes();
        if self.totals.checks.violation.borrow().is_some() {
            self.warn_of_threshold(
                "a global check failed while threads were still yielding, so it may have seen unfinished \
                 work: the clock advances after 32 yields in a row",
            );
        }
        next_deadline
    }

    /// Says once that one of SPLAY's own bounds has changed the run.
    pub fn warn_of_threshold(&self, text: &'static str) {
        if self.totals.is_new_topic(text) {
            let (at, departure) = (self.driver.borrow().wall(), Box::new(Departure::threshold(text)));
            (self.sink.borrow_mut())(Report::Departure { instance: 0, at, departure });
        }
    }

    /// Returns the virtual time that passes if instances are still ready; `None`: the next batch follows at the same instant.
    #[inline]
    pub(super) fn run_batch(&mut self) -> Option<Duration> {
        let (mut first, mut repeated) = (None, 0);
        for _ in 0..BATCH_RUNS {
            if self.halt.is_requested() {
                return None;
            }
            if self.rounds.stops_clock && self.rounds.are_used_up() {
                break;
            }
            let Some(slot) = self.runnable.pop_front() else { break };
            self.rounds.begun += u32::from(self.rounds.runs_left == 0);
            self.rounds.runs_left = self.rounds.runs_left.checked_sub(1).unwrap_or(self.runnable.len());
            repeated += u32::from(first == Some(slot));
            first.get_or_insert(slot);
            self.run_instance(slot);
        }
        let Rounds { begun, stops_clock, .. } = self.rounds;
        if self.runnable.is_empty() || self.rounds.are_used_up() || begun > MAX_ROUNDS {
            let was_cut_short = stops_clock && !self.runnable.is_empty();
            self.rounds = Rounds { stops_clock, was_cut_short, ..Rounds::default() };
        } else if stops_clock {
            return None;
        }
        self.answer_observers();
        Some(YIELD_TIME * if stops_clock { begun.saturating_sub(1) } else { repeated })
    }
}
