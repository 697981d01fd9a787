//! The nodes that faults choose from. Each worker of a run follows the whole fault script; all of them must
//! choose the random targets of a fault from the same live nodes. For a `where`, each worker can only ask its own
//! instances, so they pool their answers here.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use splay_runtime::host::{Event, EventKind, InstanceNumber};
use splay_runtime::worker::Selection;

/// Live nodes at the beginning of each fault, shared by the workers of one run.
#[derive(Debug, Default)]
pub(super) struct FaultTargets {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    live: BTreeSet<InstanceNumber>,
    /// Copy of `live` as a list, until that changes.
    listed: Option<Arc<[InstanceNumber]>>,
    /// By fault: the live nodes that the first worker to reach it found.
    live_at_start: Vec<Arc<[InstanceNumber]>>,
    /// Number of beginnings and ends of faults that a worker has reported.
    reported: u64,
    /// By question, in the order in which the script asks them.
    answers: Vec<Answer>,
    /// The workers that have finished, and so have no instances to ask.
    finished: BTreeSet<u32>,
}

#[derive(Debug, Default)]
struct Answer {
    workers: BTreeSet<u32>,
    selection: Selection,
}

/// Keeps the other workers waiting for one worker's answers, until it is dropped.
pub(super) struct Participation<'a>(pub &'a FaultTargets, pub u32);

impl Drop for Participation<'_> {
    fn drop(&mut self) {
        self.0.state().finished.insert(self.1);
    }
}

impl FaultTargets {
    fn state(&self) -> MutexGuard<'_, State> {
        // No panic can leave the state half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the live nodes from a worker's report.
    pub(super) fn update(&self, report: &Event) {
        let (EventKind::Started { instance, .. } | EventKind::Ended { instance, .. }) = &report.what else {
            return;
        };
        let mut state = self.state();
        state.listed = None;
        match report.what {
            EventKind::Ended { .. } => state.live.remove(instance),
            _ => state.live.insert(*instance),
        };
    }

    /// The live nodes at the beginning of a fault. Faults are numbered from 0 in the order of their beginnings.
    pub(super) fn live_at_start(&self, fault: usize) -> Vec<InstanceNumber> {
        let state = &mut *self.state();
        if state.live_at_start.len() <= fault {
            let live = &state.live;
            let listed = state.listed.get_or_insert_with(|| live.iter().copied().collect());
            state.live_at_start.resize(fault + 1, listed.clone());
        }
        state.live_at_start[fault].to_vec()
    }

    /// Adds a worker's matches for a question, numbered from 0.
    pub(super) fn add_answer(&self, question: usize, worker: u32, selection: Selection) {
        let answers = &mut self.state().answers;
        answers.resize_with(answers.len().max(question + 1), Answer::default);
        let answer = &mut answers[question];
        answer.workers.insert(worker);
        answer.selection.add(selection);
    }

    /// The matches of all `workers`, as soon as each has answered or finished.
    pub(super) fn whole_answer(&self, question: usize, workers: u32) -> Poll<Selection> {
        let state = self.state();
        let answer = &state.answers[question];
        if answer.workers.union(&state.finished).count() < workers as usize {
            return Poll::Pending;
        }
        Poll::Ready(answer.selection.clone())
    }

    /// True for the first worker that asks to report a change: a beginning or an end, numbered from 0.
    pub(super) fn first_report(&self, change: u64) -> bool {
        let mut state = self.state();
        let first = state.reported <= change;
        state.reported = state.reported.max(change + 1);
        first
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn all_workers_get_the_live_nodes_of_the_first() {
        let targets = FaultTargets::default();
        let started =
            |instance| targets.update(&Event { at: Duration::ZERO, what: EventKind::Started { instance } });
        started(2);
        started(1);
        assert_eq!(targets.live_at_start(0), [1, 2]);
        started(3);
        assert_eq!((targets.live_at_start(0), targets.live_at_start(1)), (vec![1, 2], vec![1, 2, 3]));
        assert!(targets.first_report(0) && !targets.first_report(0) && targets.first_report(1));
    }
}
