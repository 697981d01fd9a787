//! The result of one simulated run, as searches see it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_model::departure::Departure;
use splay_report::Difference;
use splay_report::checks::{CheckKind, Checks};
use splay_reporters::attendance::Attendance;
use splay_reporters::check_results::{Undecided, VerdictState};
use splay_reporters::histories::TimedOperation;

/// A violated check.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FoundViolation {
    pub at: Duration,
    /// The instance that found it; `None`: all instances together, at the end.
    pub instance: Option<u32>,
    /// Name of the check.
    pub name: String,
    /// Why the check failed.
    pub message: String,
    /// Time that the program had to reach the state; `None`: the check had to hold at once.
    pub within: Option<Duration>,
    pub kind: CheckKind,
    pub difference: Option<Difference>,
    /// For a history: the operations that contradict each other.
    pub operations: Vec<TimedOperation>,
}

/// Effects of faults in a run. A fault counts by what it changed, not by the duration of its rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEvents {
    /// Crashes, pauses, wrong clocks, resets: one for each affected node or set of connections.
    pub strikes: u32,
    /// Messages that faults lost, delayed, duplicated or changed.
    pub messages: u32,
}

impl FaultEvents {
    pub fn all(self) -> u32 {
        self.strikes.saturating_add(self.messages)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Outcome<Injections = ()> {
    /// The first violation.
    pub found: Option<FoundViolation>,
    /// The first missed deadline that a fault has excused.
    pub excused: Option<FoundViolation>,
    /// Some excused deadline was one of `check.eventually`. A fault only moves the deadline of `check.converges`.
    pub excuses_eventually: bool,
    pub departures: Vec<Departure>,
    /// The warnings about SPLAY's own bounds, which a hunt reports from any run.
    pub thresholds: Vec<String>,
    /// The first instance that has failed or lost a thread, with the error.
    pub failure: Option<(u32, String)>,
    /// Number of instances whose programs have ended by themselves, without an error.
    pub finished: u32,
    pub events: FaultEvents,
    /// Names of the faults that began.
    pub fault_kinds: BTreeSet<String>,
    /// Virtual time at the end.
    pub now: Duration,
    pub recording: String,
    pub checks: Checks,
    pub attendance: Attendance,
    /// Histories that were too long to check.
    pub undecided: Vec<Undecided>,
    /// The longest time that `check.eventually` gives a condition.
    pub longest_wait: Option<Duration>,
    /// The nodes that have such conditions.
    pub waiting_nodes: BTreeSet<u32>,
    pub verdict: VerdictState,
    /// The faults of `check.assume_no`, each with its reason.
    pub assumptions: Vec<(String, String)>,
    /// A fault has made reads or writes of files fail.
    pub has_failing_disk: bool,
    /// The faults of `check.tolerates`.
    pub tolerated: BTreeSet<String>,
    /// Remote calls, lines and ends of instances. Each begins with a word for its kind.
    pub seen: Vec<String>,
    /// By the kind of a message or the function of a call. All other packets have the empty name.
    pub activity: BTreeMap<String, Activity>,
    /// Whatever the search has done to the run at its steps.
    pub injections: Injections,
    /// Present if the request asked for it.
    pub detail: Option<RunDetail>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RunDetail {
    pub lost: Vec<LostPacket>,
    /// Faults in the language of scripts, with the nodes that were drawn.
    pub faults: Vec<FaultPeriod>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostPacket {
    pub left: Duration,
    pub from: u32,
    pub to: u32,
}

/// The packets of one kind in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// The times at which the first and the last were sent.
    pub first: Duration,
    pub last: Duration,
    /// They are datagrams of `splay.messages`, which a fault can select by their kind.
    pub is_selectable: bool,
    /// A node has sent them to several others at once.
    pub is_broadcast: bool,
    pub has_arrived: bool,
    pub was_lost: bool,
}

/// A time during which a fault was active.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultPeriod {
    pub from: Duration,
    /// `None`: the fault was momentary, or lasted until the end of the run.
    pub to: Option<Duration>,
    pub fault: String,
    /// See [`splay_model::faults::Fault::affected`].
    pub nodes: Vec<u32>,
    pub is_of_nodes: bool,
    /// See [`splay_model::faults::Fault::twin_pairs`].
    pub twins: Vec<(u32, u32)>,
    /// Its nodes are down meanwhile.
    pub is_crash: bool,
    #[serde(default)]
    pub is_pause: bool,
    /// It is a join or a leave. A leave lasts until its node joins again.
    pub is_churn: bool,
}
