//! Remembers what the combined checks of a hunt hide: its weakest runs, and nodes that dropped out of a check. Pure.
//!
//! Combined checks show the best run, because one run is enough to exercise a check. But a check also holds trivially in a run whose
//! replicas never came back.

use std::collections::BTreeMap;

use serde::Serialize;
use splay_report::checks::{Check, CheckKind, CheckState, Checks, Role};

use super::messages::RunOutcome;

/// A check as it held in one run.
#[derive(Debug, Clone, Serialize)]
pub struct CheckInRun {
    run: u64,
    #[serde(flatten)]
    check: Check,
}

#[derive(Debug, Default)]
pub struct HuntEvidence {
    weakest: BTreeMap<(String, CheckKind), CheckInRun>,
    /// The first run with a replica that never exposed a state again after restarting, and that replica.
    stuck: Option<(u64, u32)>,
    /// The number of such runs, and of the others in which a replica restarted.
    stuck_runs: u64,
    recovered_runs: u64,
}

/// Orders the runs in which a check held: by their gaps, the share of the nodes that they covered, and their operations.
fn strength(check: &Check) -> ((CheckState, u8), u64, Option<u64>) {
    let evidence = check.evidence.unwrap_or_default();
    let share = match (evidence.nodes, evidence.live_nodes.or(evidence.started_nodes)) {
        (Some(nodes), Some(all @ 1..)) => 1_000_000 * u64::from(nodes) / u64::from(all),
        _ => 0,
    };
    (check.rank(), share, evidence.reads.or(evidence.updates))
}

impl HuntEvidence {
    pub fn add(&mut self, run: u64, outcome: &RunOutcome) {
        for check in outcome.checks.in_state(CheckState::Held) {
            let key = (check.name.clone(), check.kind);
            if self.weakest.get(&key).is_none_or(|known| strength(check) < strength(&known.check)) {
                self.weakest.insert(key, CheckInRun { run, check: check.clone() });
            }
        }
        let attendance = &outcome.attendance;
        self.recovered_runs += u64::from(attendance.has_recovered && attendance.stuck.is_none());
        // Stopping is the right response to a disk that fails.
        if !outcome.has_failing_disk {
            self.stuck = self.stuck.or(attendance.stuck.map(|node| (run, node)));
            self.stuck_runs += u64::from(attendance.stuck.is_some());
        }
    }

    /// Why the checks of all runs together say too little about restarts.
    pub fn doubt(&self, checks: &Checks) -> Option<String> {
        // A correct protocol may need a quorum to recover, so a few such runs only get a warning.
        let (run, node) = self.stuck.filter(|_| self.stuck_runs > self.recovered_runs)?;
        let name = &checks.iter().find(|check| check.kind.row().role == Some(Role::Replica))?.name;
        Some(format!(
            "in most runs with a restart, a node never exposed a state again, so `{name}` no longer covered it; the first was node \
            {node} in run {run}"
        ))
    }

    /// For each check that held, the run in which it saw the least.
    pub fn weakest(&self) -> impl Iterator<Item = &CheckInRun> {
        self.weakest.values()
    }

    /// A line for each check whose weakest run saw less than `checks` suggests.
    pub fn lines(&self, checks: &Checks) -> Vec<String> {
        let line = |best: &Check| {
            let CheckInRun { run, check } = self.weakest.get(&(best.name.clone(), best.kind))?;
            let evidence = check.evidence.filter(|_| strength(check) < strength(best))?;
            let gap = check.reason.as_ref().map_or(String::new(), |reason| format!("; {reason}"));
            Some(format!("weakest run for {}: run {run} ({evidence}){gap}", check.label()))
        };
        checks.in_state(CheckState::Held).filter_map(line).take(splay_report::checks::MAX_NAMED).collect()
    }
}
