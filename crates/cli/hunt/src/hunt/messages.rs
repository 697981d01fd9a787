//! Requests for a runner and its answers, each one line of JSON.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_model::seed::Seed;
use splay_simulator::dissect::points::PointKind;

use super::ambush::Ambush;
use super::generate::FaultGenerator;
use super::targets::TargetedFault;
use crate::monitor::Outcome;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunRequest {
    pub seed: Seed,
    pub instances: u32,
    /// Virtual time at which the run stops.
    pub limit: Duration,
    /// See `splay sim --judge-after`.
    pub judge_after: Option<Duration>,
    /// The program is known to have a judge.
    pub needs_verdict: bool,
    /// See `splay sim --excuse-deadlines`.
    pub excuse_deadlines: bool,
    /// Fault script.
    pub faults: String,
    /// See [`super::TestCase::latency`].
    pub latency: Option<String>,
    /// Whether the answer includes lost packets and faults.
    pub detailed: bool,
    /// Whether the answer names the rules that had no effect.
    pub audits: bool,
    pub targeted: Vec<TargetedFault>,
    pub ambushes: Vec<Ambush>,
    /// Decides which targeted faults are allowed.
    pub generator: FaultGenerator,
}

pub type RunOutcome = Outcome<Injections>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Injections {
    /// The kinds of injection points in the time of faults, and the number of each.
    pub points: Vec<(PointKind, u32)>,
    /// The run had too many kinds to list them all.
    pub has_ignored_points: bool,
    /// The rules that were injected, each with its targeted fault. An ambush's faults of messages have none.
    pub injected: Vec<(Option<TargetedFault>, String)>,
    /// A sample of the times at which a timer made a node send a message, each with the node.
    pub initiatives: Vec<(Duration, u32)>,
    /// A sentence for each fault that began at a step.
    pub sentences: Vec<String>,
    pub files: FileUse,
}

/// What the nodes did with their files in the time of faults.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FileUse {
    /// The times of a sample of the changes.
    pub writes: Vec<Duration>,
    pub has_synced: bool,
}
