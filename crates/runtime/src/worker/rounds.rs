//! Runs the instances that are ready, in batches, and decides when an instant of virtual time is over.

use std::time::Duration;

use splay_model::departure::Departure;

use super::Worker;
use crate::host::{Event, EventKind};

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
            (self.sink.borrow_mut())(Event { at, what: EventKind::Departure { instance: 0, departure } });
        }
    }

    /// Runs some ready instances. The virtual clock stands still until all of them have run.
    ///
    /// Returns the virtual time that passes if instances are still ready; `None`: the next batch follows at the same instant.
    #[inline]
    pub(super) fn run_batch(&mut self) -> Option<Duration> {
        for _ in 0..BATCH_RUNS {
            if self.halt.is_requested() {
                return None;
            }
            if self.is_virtual && self.rounds.are_used_up() {
                break;
            }
            let Some(slot) = self.runnable.pop_front() else { break };
            self.rounds.begun += u32::from(self.rounds.runs_left == 0);
            self.rounds.runs_left = self.rounds.runs_left.checked_sub(1).unwrap_or(self.runnable.len());
            self.run_instance(slot);
        }
        let begun = self.rounds.begun;
        if self.runnable.is_empty() || self.rounds.are_used_up() || begun > MAX_ROUNDS {
            let was_cut_short = self.is_virtual && !self.runnable.is_empty();
            self.rounds = Rounds { was_cut_short, ..Rounds::default() };
        } else if self.is_virtual {
            return None;
        }
        self.answer_observers();
        Some(YIELD_TIME * begun.saturating_sub(1))
    }
}
