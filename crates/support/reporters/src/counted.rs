//! The counts that a run has. Engines and releases differ in what they can count, and a count that a run lacks must never be
//! taken for 0, so each run lists its own in summary.json. Pure.

use splay_model::drops::DropCause;
use splay_report::Engine;

/// Stands for `messages:KIND` and `bytes:KIND` of every kind: a kind that such a run doesn't list was never sent.
pub const KINDS: &str = "kinds";

pub const WIRE_BYTES: &str = "wire_bytes";

/// The counts of a run, by the names that experiments give them.
pub fn names(engine: Engine) -> Vec<String> {
    let mut names = ["messages", "bytes", "calls", WIRE_BYTES, KINDS].map(str::to_owned).to_vec();
    let is_seen = |cause: &DropCause| match cause {
        // The kernel doesn't tell the sender.
        DropCause::Unreachable => engine == Engine::Simulator,
        // Nor does a real network.
        DropCause::Loss => engine != Engine::Testbed,
        _ => true,
    };
    if DropCause::ALL.iter().all(is_seen) {
        names.push("drops".to_owned());
    }
    names.extend(DropCause::ALL.into_iter().filter(is_seen).map(DropCause::metric));
    names
}
