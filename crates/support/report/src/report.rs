//! The values inside the [events](crate::event) that a worker reports about its instances.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};
pub use splay_model::message_kind::MessageCounts;

use crate::checks::{CheckKind, CheckStage};

/// Step of a remote call, as one of its ends sees it.
#[derive(Debug, Clone, PartialEq)]
pub enum CallStep {
    /// The instance makes a call.
    Made {
        /// Address of the callee, unless a name has to be looked up first.
        to: Option<SocketAddr>,
        /// Name of the function.
        name: String,
        /// Hash of the function and its arguments, the same at both ends.
        key: u64,
    },
    /// The call has ended.
    Over {
        /// Error at this end.
        error: Option<String>,
    },
    /// The instance begins to serve a call.
    Taken {
        /// Address of the caller, if known.
        from: Option<IpAddr>,
        name: String,
        key: u64,
    },
    /// The instance has served the call.
    Served {
        /// Error that the caller gets instead of results.
        error: Option<String>,
    },
}

/// Name of the violation that a wrong or missing verdict is.
pub const VERDICT: &str = "the verdict";

/// Name of the violation that a failed instance or thread is in a hunt.
pub const NO_FAILURE: &str = "no instance fails";

/// Where the exposed states are wrong, for a convergence check that can tell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// Two nodes that disagree, or one whose set or counter is wrong.
    pub nodes: Vec<InstanceNumber>,
    /// The way from the exposed state to the value, such as `.dead[3]`; empty: the whole state.
    pub path: String,
    /// The element that a set lacks or shouldn't have, in bencode.
    pub element: Option<Vec<u8>>,
}

/// What has become of a remote call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CallProgress {
    Sent,
    /// It has ended without an answer.
    Failed,
    Answered,
    /// Its receiver has nothing under that name.
    Missing,
    /// Its receiver has the function, or the value that the call reads.
    Found,
}

/// How much of a run a check gets to see, and which parts of the program have had an effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CoverageReport {
    /// A condition of `check.always` or `check.eventually` has held in this instance, or it has met a `check.reachable`.
    HeldLocally { name: String, kind: CheckKind },
    /// This instance has exposed a state for the first time.
    Exposing,
    /// It has stopped exposing one on purpose.
    Withdrawn,
    /// A condition has held on the states of `nodes` of the `live` nodes. This is only reported when the numbers change.
    Compared {
        name: String,
        kind: CheckKind,
        nodes: u32,
        live: u32,
        /// Most of the live nodes expose no state, and aren't known to be clients.
        lacks_most: bool,
        /// The acknowledged updates of a set or counter.
        updates: Option<u64>,
    },
    /// A global condition has ended with the last instance that declared it, while other nodes keep running.
    Suspended { name: String },
    /// An instance has declared that condition again.
    Resumed { name: String },
    /// This has happened to a call of the function for the first time in this worker. The name is empty if the call has none.
    Called { function: String, progress: CallProgress },
    /// A layer has started, so some node should read this argument, such as `cyclon.c=20`. Or one has read it.
    Setting { argument: String, is_read: bool },
    /// `proof.judge` starts to shut the instances down, which ends all global conditions.
    ShuttingDown,
}

/// Report of `splay.check`.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckReport {
    /// A check is registered, or has made progress. A worker doesn't repeat the stage that it has reported last.
    Stage {
        name: String,
        kind: CheckKind,
        stage: CheckStage,
    },
    Coverage(CoverageReport),
    /// A property is violated.
    Violated {
        /// Name of the property.
        name: String,
        kind: CheckKind,
        /// Reason for the violation.
        message: String,
        /// Time that the property had to become true; `None`: none.
        within: Option<Duration>,
        difference: Option<Difference>,
    },
    /// The instance has a condition that has to become true within this time.
    Awaited {
        within: Duration,
    },
    /// A condition has missed its deadline, which a fault excuses.
    Excused {
        name: String,
        kind: CheckKind,
        within: Duration,
    },
    /// An instance has called `proof.judge`, whose verdict counts after this time.
    VerdictAwaited {
        after: Duration,
    },
    /// The judge has given the verdict. `wrong` is its line, unless it is correct.
    VerdictGiven {
        wrong: Option<String>,
    },
    /// The program does not tolerate these faults.
    Assumed {
        faults: String,
        reason: String,
    },
    /// The program tolerates these faults, which hunts leave out by default.
    Tolerated {
        faults: String,
    },
    /// A step of an operation.
    Operation {
        history: String,
        /// Data type that the history is checked against.
        model: splay_history::Model,
        level: splay_history::Level,
        /// Only an invocation has one.
        session: Option<Session>,
        /// Number of the operation in its instance.
        number: u64,
        phase: splay_history::Phase,
    },
}

/// The client that an operation belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Session {
    /// The id of the thread that invoked it, which is unique until the instance restarts.
    Thread(u64),
    /// All instances share these names.
    Named(String),
}

impl CheckReport {
    /// A violation that has no deadline, and concerns only the instance that reports it.
    pub fn violation(name: String, message: String) -> CheckReport {
        CheckReport::Violated { name, kind: CheckKind::Other, message, within: None, difference: None }
    }
}

/// Number of an instance, chosen by the host (`splay run`: its position in the job).
pub type InstanceNumber = u32;

/// Stream that a line was written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputStream {
    /// `print`, `io.write`, logs.
    Out,
    /// `io.stderr`, uncaught errors.
    Err,
}

/// Resources that an instance has used since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ResourceUsage {
    /// Time in the instance's code and its native functions.
    pub cpu: Duration,
    /// Lua heap in bytes; at the end, that just before the state is closed.
    pub memory_bytes: u64,
    /// Payload bytes sent and received on all sockets.
    pub sent_bytes: u64,
    pub received_bytes: u64,
    pub sent_messages: u64,
    /// Sent bytes with their packets' headers.
    pub wire_bytes: u64,
    /// Remote calls made (rpc, urpc, rpcq).
    pub calls_made: u64,
    /// Remote calls served.
    pub calls_served: u64,
    /// Threads that died of an uncaught error.
    pub thread_errors: u64,
}

/// Hint that follows a [`EventKind::ThreadDied`](crate::EventKind::ThreadDied) with `lives_on`.
pub const INSTANCE_CONTINUES: &str = "events.run had started this thread; the instance continues, because a server or other threads are still running";

/// A sample of `splay.measure`.
#[derive(Debug, Clone, PartialEq)]
pub struct Sample {
    pub instance: InstanceNumber,
    /// Wall-clock (or virtual) time since 1970.
    pub at: Duration,
    pub name: String,
    pub value: f64,
    /// Key that the program gave the sample; may be empty.
    pub key: String,
}

/// The last argument that an instance passed to `math.randomseed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProgramSeed {
    /// The bits of the number.
    pub bits: u64,
}

/// The messages of one kind that the members of a group have sent. Those that a broken link drops later are subtracted then.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentTraffic {
    /// Empty for the nodes of no group.
    pub group: String,
    pub kind: String,
    pub messages: i64,
    pub bytes: i64,
}

/// Traffic that the instances of a worker have sent since it started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WorkerLoad {
    pub messages: u64,
    /// Payload bytes.
    pub sent_bytes: u64,
    /// Remote calls.
    pub calls: u64,
}
