//! Collects the states of checks from all processes of an exploration, as lines of JSON in their shared memory.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU8, AtomicUsize};

use splay_report::checks::{Check, CheckState, Checks, Gap};
use splay_report::evidence::Evidence;

/// A check only gets a new line when a run beats all earlier ones, so this is room for thousands of checks.
const BYTES: usize = 1 << 20;

/// Zeros are an empty log.
#[repr(C)]
pub struct CheckLog {
    length: AtomicUsize,
    bytes: [AtomicU8; BYTES],
}

impl CheckLog {
    fn text(&self) -> String {
        let written = &self.bytes[..self.length.load(SeqCst).min(BYTES)];
        String::from_utf8_lossy(&written.iter().map(|byte| byte.load(SeqCst)).collect::<Vec<u8>>())
            .into_owned()
    }

    /// Adds the checks of one run.
    pub fn add(&self, checks: &Checks) {
        let known = self.read();
        for check in checks.iter() {
            let check = match check {
                Check { name, kind, state, .. }
                    if kind.demands_progress() && *state != CheckState::Violated =>
                {
                    &Check::with_gap(name, *kind, Gap::NeedsTime)
                }
                // Times mean nothing in an exploration.
                other => {
                    let evidence = other.evidence.map(|evidence| Evidence { until: None, ..evidence });
                    &Check { evidence, ..other.clone() }
                }
            };
            if is_better(check, &known) {
                let line =
                    format!("\n{}\n", serde_json::to_string(check).expect("plain data has a JSON form"));
                let room = self.bytes.iter().skip(self.length.fetch_add(line.len(), SeqCst));
                for (place, byte) in room.zip(line.bytes()) {
                    place.store(byte, SeqCst);
                }
            }
        }
    }

    /// Each check as it ended in the run that tested it best. Runs share their beginnings, so their operations don't add up.
    /// A process that was killed may have left half a line.
    pub fn read(&self) -> Checks {
        let mut checks = Checks::default();
        for check in self.text().lines().filter_map(|line| serde_json::from_str::<Check>(line).ok()) {
            if is_better(&check, &checks) {
                checks.replace(check);
            }
        }
        checks
    }
}

fn is_better(check: &Check, known: &Checks) -> bool {
    let merit = |check: &Check| {
        let Evidence { nodes, reads, writes, live_nodes, started_nodes, .. } =
            check.evidence.unwrap_or_default();
        (check.rank(), nodes, reads, writes, live_nodes, started_nodes)
    };
    let same = known.iter().find(|other| (&other.name, other.kind) == (&check.name, check.kind));
    same.is_none_or(|same| merit(check) > merit(same))
}
