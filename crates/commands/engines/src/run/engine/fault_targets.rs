//! The nodes that faults choose from. Each worker of a run follows the whole fault script; all of them must
//! choose the random targets of a fault from the same live nodes.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use splay_runtime::host::{InstanceNumber, Report};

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
}

impl FaultTargets {
    fn state(&self) -> MutexGuard<'_, State> {
        // No panic can leave the state half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the live nodes from a worker's report.
    pub(super) fn update(&self, report: &Report) {
        let (Report::Started { instance, .. } | Report::Ended { instance, .. }) = report else { return };
        let mut state = self.state();
        state.listed = None;
        match report {
            Report::Ended { .. } => state.live.remove(instance),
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
        let started = |instance| targets.update(&Report::Started { instance, at: Duration::ZERO });
        started(2);
        started(1);
        assert_eq!(targets.live_at_start(0), [1, 2]);
        started(3);
        assert_eq!((targets.live_at_start(0), targets.live_at_start(1)), (vec![1, 2], vec![1, 2, 3]));
        assert!(targets.first_report(0) && !targets.first_report(0) && targets.first_report(1));
    }
}
