//! What a worker knows about the checks of its instances. It belongs to no instance, so no crash erases it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_scheduler::threads::ThreadId;

use crate::host::{CheckKind, CheckReport, CheckStage, CoverageReport, Event, EventKind};
use crate::vm::Ctx;

/// The names are outside the instances' memory limits. The stages of further checks are reported every time.
const MAX_REMEMBERED_CHECKS: usize = 1000;

/// How much the instances have exposed so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exposure {
    #[default]
    OnlyNil,
    Constant,
    Changing,
}

/// The timer of a convergence check.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Convergence {
    /// The driver's time from which the condition has to hold.
    pub due: Duration,
    /// The longest time that a call has allowed.
    pub within: Duration,
    /// The conditions have been evaluated since that time.
    pub has_come: bool,
}

#[derive(Debug, Default)]
pub(crate) struct CheckTotals {
    /// The stage that was reported last.
    stages: RefCell<BTreeMap<(CheckKind, String), CheckStage>>,
    pub exposure: Cell<Exposure>,
    /// A global condition is running, so the clock shows the simulation's true time.
    pub is_judging: Cell<bool>,
    /// A judge is about to end the instances one after the other, so the next evaluation is the last.
    pub is_ending: Cell<bool>,
    /// That evaluation has happened.
    pub is_over: Cell<bool>,
    /// By node and name of a `check.eventually`: how long its stopped instances have waited since it last met the condition.
    pub waited: RefCell<BTreeMap<(u32, String), Duration>>,
    /// By name of a convergence check.
    pub convergences: RefCell<BTreeMap<String, Convergence>>,
    /// By name of a `check.set` or `check.counter`: the steps of its updates in all instances, in bencode.
    pub updates: RefCell<BTreeMap<String, Vec<Vec<u8>>>>,
    /// The nodes that have recorded an update or an operation. Nobody expects them to expose a state.
    pub clients: RefCell<BTreeSet<u32>>,
    /// The nodes that have exposed a state. If one has restarted and hasn't exposed one again yet, the time of that restart.
    pub replicas: RefCell<FxHashMap<u32, Option<Duration>>>,
    /// Something other than a convergence check looks at the exposed states, so none of them may be skipped.
    pub needs_every_state: Cell<bool>,
    /// There is a `check.set` or a `check.counter`.
    pub watches_updates: Cell<bool>,
    /// The comparison that each global check has reported last.
    pub comparisons: RefCell<BTreeMap<(CheckKind, String), CoverageReport>>,
    /// By name of a remote function: a bit for each `CallProgress` that has been reported.
    pub functions: RefCell<FxHashMap<Vec<u8>, u8>>,
    /// The function that each thread is calling, unless that function has answered before. An instance's seed tells it from its
    /// earlier lives.
    pub open_calls: RefCell<FxHashMap<(u64, ThreadId), Vec<u8>>>,
    /// The message of the last global violation.
    pub violation: RefCell<Option<String>>,
}

impl CheckTotals {
    /// Adds to the time that a node has waited for a condition, and returns the sum.
    pub fn add_wait(&self, node: u32, name: &str, time: Duration) -> Duration {
        let mut waited = self.waited.borrow_mut();
        let sum = waited.entry((node, name.to_owned())).or_default();
        *sum += time;
        *sum
    }

    /// The next time at which the conditions have to be evaluated, even if no state changes.
    pub fn next_deadline(&self) -> Option<Duration> {
        let convergences = self.convergences.borrow();
        convergences
            .values()
            .filter(|convergence| !convergence.has_come)
            .map(|convergence| convergence.due)
            .min()
    }

    /// Whether the only global checks are convergence checks whose deadlines are still ahead.
    pub fn only_awaits_deadlines(&self, now: Duration) -> bool {
        !self.needs_every_state.get() && self.convergences.borrow().values().all(|timer| timer.due > now)
    }

    /// Returns whether a deadline has come since the last call.
    pub fn take_deadlines(&self, now: Duration) -> bool {
        let mut is_due = false;
        for convergence in
            self.convergences.borrow_mut().values_mut().filter(|convergence| convergence.due <= now)
        {
            is_due |= !std::mem::replace(&mut convergence.has_come, true);
        }
        is_due
    }
}

impl Ctx {
    pub(crate) fn report_check(&self, mut check: CheckReport) {
        // No program sees this text again, so it can lead the user to the file.
        if let CheckReport::Violated { message, .. } = &mut check {
            *message = crate::vm::error_names::with_paths(message);
        }
        let (instance, at) = (self.number(), self.driver().wall());
        self.report(Event { at, what: EventKind::Checked { instance, check: Box::new(check) } });
    }

    pub(crate) fn report_coverage(&self, report: CoverageReport) {
        self.report_check(CheckReport::Coverage(report));
    }

    /// For news that the worker only reports once, and that the instance's death doesn't undo.
    pub(crate) fn report_coverage_even_if_killed(&self, report: CoverageReport) {
        let (instance, at) = (self.number(), self.driver().wall());
        let check = Box::new(CheckReport::Coverage(report));
        (self.setup.sink.borrow_mut())(Event { at, what: EventKind::Checked { instance, check } });
    }

    /// Reports the stage of a check, unless that is no news.
    pub(crate) fn report_stage(&self, name: String, kind: CheckKind, stage: CheckStage) {
        if self.is_muted() {
            return;
        }
        let (mut stages, key) = (self.totals.checks.stages.borrow_mut(), (kind, name));
        let has_room = stages.len() < MAX_REMEMBERED_CHECKS;
        match stages.get_mut(&key) {
            Some(known) if *known == stage || stage == CheckStage::Registered => return,
            Some(known) => *known = stage,
            None if has_room => drop(stages.insert(key.clone(), stage)),
            None => {}
        }
        drop(stages);
        self.report_check(CheckReport::Stage { name: key.1, kind, stage });
    }
}
