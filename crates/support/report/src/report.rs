//! What a worker reports about its instances, as plain data.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_model::departure::{Cause, Departure};
use splay_model::layer::LayerSettings;
pub use splay_model::message_kind::MessageCounts;
use splay_model::view::View;

use crate::checks::{CheckKind, CheckStage};
use crate::end_reason::EndReason;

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

/// Hint that follows a [`Report::ThreadDied`] with `lives_on`.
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

/// Report of a worker to its host. Times are wall-clock (or virtual) time since 1970.
#[derive(Debug, Clone, PartialEq)]
pub enum Report {
    /// The main chunk is about to run.
    Started { instance: InstanceNumber, at: Duration },
    /// One line of output, without its newline.
    Output {
        instance: InstanceNumber,
        at: Duration,
        stream: OutputStream,
        /// Level of a `splay.log` message: 1 debug, 2 notice, 3 warning, 4 error; 0: none.
        level: u8,
        /// Any bytes.
        line: Vec<u8>,
    },
    /// Something didn't go as asked. Unlike a line of output, this is no part of a recording. Instance 0: no
    /// single one.
    Departure { instance: InstanceNumber, at: Duration, departure: Box<Departure> },
    /// A layer is ready, with settings that the worker hasn't reported yet.
    Layer { instance: InstanceNumber, at: Duration, layer: Box<LayerSettings> },
    /// A limit of the sandbox has refused something, for the first time in this instance's life.
    Limit {
        instance: InstanceNumber,
        at: Duration,
        /// Name of the limit: a field of [`splay_model::Limits`].
        limit: &'static str,
        allowed: u64,
        /// Value that the refused request would have reached.
        reached: u64,
    },
    /// An instance that is about to end has seeded `math.random` itself, and has drawn numbers since.
    Seeded { instance: InstanceNumber, at: Duration, seed: ProgramSeed },
    /// A thread died of an uncaught error. The instance continues.
    ThreadDied {
        instance: InstanceNumber,
        at: Duration,
        /// The line of the log, with the thread's name, the message and the traceback.
        error: String,
        /// The message alone.
        message: String,
        /// The thread was cut because it exceeded its slice.
        cut: bool,
        /// It was the thread given to `events.run`, and a server or other threads keep the instance alive.
        lives_on: bool,
    },
    /// Report of `splay.check`.
    Check { instance: InstanceNumber, at: Duration, check: Box<CheckReport> },
    /// Samples of all instances since the last such report, in the order of their times.
    Measured { samples: Vec<Sample> },
    /// Step of a remote call or of a message, reported only if calls are traced.
    Call {
        instance: InstanceNumber,
        at: Duration,
        /// Number of the call at this end.
        number: u64,
        step: CallStep,
    },
    /// Data that the program publishes for plots, read just before the instance ends. Reported only if there
    /// is some.
    Viewed { instance: InstanceNumber, at: Duration, view: Box<View> },
    /// Messages by kind, of the instances that have ended since the last such report. It precedes the end of a worker's last
    /// instance.
    Counted { at: Duration, kinds: Vec<(String, MessageCounts)> },
    /// The traffic of all instances since the last such report.
    Sent { at: Duration, rows: Vec<SentTraffic> },
    /// The instance has ended.
    Ended {
        instance: InstanceNumber,
        at: Duration,
        reason: EndReason,
        usage: ResourceUsage,
        /// Digest of what `math.random` gave, unless the compiler was on.
        drawn: u64,
    },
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

impl Report {
    /// A warning that the program probably doesn't do what its author means.
    pub fn warning(instance: InstanceNumber, at: Duration, text: String) -> Report {
        Report::Departure { instance, at, departure: Box::new(Departure::warning(Cause::Program, text)) }
    }

    /// The instance that it is about; `None`: several.
    #[inline]
    pub fn instance(&self) -> Option<InstanceNumber> {
        match self {
            Report::Measured { .. } | Report::Counted { .. } | Report::Sent { .. } => None,
            Report::Started { instance, .. }
            | Report::Output { instance, .. }
            | Report::Limit { instance, .. }
            | Report::Departure { instance, .. }
            | Report::Seeded { instance, .. }
            | Report::Layer { instance, .. }
            | Report::ThreadDied { instance, .. }
            | Report::Check { instance, .. }
            | Report::Viewed { instance, .. }
            | Report::Call { instance, .. }
            | Report::Ended { instance, .. } => Some(*instance),
        }
    }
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
