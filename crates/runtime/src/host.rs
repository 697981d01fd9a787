//! Types that a host (the `splay` command, jobd, the simulator) and a worker exchange. Plain data: no VM, no
//! sockets.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::disk_share::JobDisk;
use splay_drivers::real::perimeter::Perimeter;
use splay_model::Job;
pub use splay_model::message_kind::MessageCounts;

use crate::program::Program;
use splay_model::view::View;

/// Access of a program to the machine.
#[derive(Debug, Clone, Default)]
#[allow(clippy::large_enum_variant)] // there is one for each instance
pub enum InstanceMode {
    /// `splay lua`: a plain interpreter; `print` and `io` are the process's own, C modules load.
    Interpreter,
    /// `splay run`: like a plain interpreter, but `print`, `io.write`, `io.stdout` and `io.stderr`
    /// become [`Report::Output`] lines of the instance.
    #[default]
    Hosted,
    /// The manual's sandbox: denied functions, restricted io and sockets.
    Sandboxed(SandboxConfig),
}

/// Limits of the manual's sandbox (restricted_io and restricted_socket settings).
#[derive(Debug, Clone)]
pub struct SandboxConfig {
    /// Root of the instance's flat file system.
    pub directory: PathBuf,
    /// Total bytes of all files.
    pub max_disk_bytes: u64,
    /// Shared by all instances of the job on this machine.
    pub job_disk: Option<Arc<JobDisk>>,
    /// Number of files.
    pub max_files: u32,
    /// Open files.
    pub max_file_descriptors: u32,
    /// Bytes sent over the instance's life.
    pub max_send_bytes: u64,
    /// Bytes received over the instance's life.
    pub max_receive_bytes: u64,
    /// Open TCP sockets, and separately UDP sockets.
    pub max_sockets: u32,
    /// First and last port that may be bound; `None`: any.
    pub ports: Option<(u16, u16)>,
    /// Hosts that may not be contacted; `*` is a wildcard.
    pub blacklist: Vec<String>,
    /// Fraction of outgoing datagrams dropped, 0 to 1.
    pub udp_drop_ratio: f64,
    /// Workers of `splay.traffic` that it may run; 0: none.
    pub traffic_threads: u32,
    /// Payload bytes sent a second; 0: no limit. Applied by an emulating driver.
    pub send_bytes_per_second: u64,
    /// Payload bytes received a second; 0: no limit. Applied by an emulating driver.
    pub receive_bytes_per_second: u64,
    /// Share of a processor core in thousandths; 0: no limit.
    pub cpu_permille: u32,
    /// Files that the program may read.
    pub sent: Arc<SentFiles>,
    /// Native libraries that the program may require.
    pub native: Arc<[NativeLibrary]>,
    /// Address of the job's etcd, which the blacklist does not cover.
    pub etcd: Option<SocketAddr>,
    /// Address of the host's controller, which the program may not contact.
    pub controller: Option<SocketAddr>,
    /// Boundary of the job on a testbed, which the instance's driver must have too.
    pub perimeter: Option<Arc<Perimeter>>,
}

/// Files that a sandboxed program may read, besides its own.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SentFiles {
    /// Real file by the name that the program uses.
    by_name: BTreeMap<String, PathBuf>,
}

impl SentFiles {
    /// Adds a file. A name is a relative path with `/`.
    pub fn add(&mut self, name: &str, path: PathBuf) {
        if let Some(name) = usual_name(name) {
            self.by_name.entry(name).or_insert(path);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns the usual spelling of a name, and its file.
    pub fn find(&self, name: &str) -> Option<(String, &Path)> {
        let name = usual_name(name)?;
        let path = self.by_name.get(&name)?;
        Some((name, path))
    }

    /// Returns the name of a file whose last part is that of `name`.
    pub fn similar(&self, name: &str) -> Option<&str> {
        let last = |name: &str| name.rsplit('/').next().map(str::to_owned);
        let wanted = last(name)?;
        self.by_name.keys().map(String::as_str).find(|have| last(have).as_ref() == Some(&wanted))
    }
}

/// Spelling of a relative path without `.` and repeated `/`; `None`: it leads elsewhere.
fn usual_name(name: &str) -> Option<String> {
    let mut parts = Vec::new();
    for component in Path::new(name).components() {
        match component {
            Component::Normal(part) => parts.push(part.to_str()?),
            Component::CurDir => {}
            Component::ParentDir => drop(parts.pop()?),
            _ => return None,
        }
    }
    (!parts.is_empty()).then(|| parts.join("/"))
}

/// A shared library that a sandboxed program may require. No program may be able to change the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NativeLibrary {
    /// Name for `require`. The library's function `luaopen_NAME` is called.
    pub name: String,
    pub path: PathBuf,
    /// SHA-256 of its content, hexadecimal.
    pub sha256: String,
}

impl SandboxConfig {
    /// Default limits of a testbed, with files in `directory` and any port.
    pub fn new(directory: PathBuf) -> SandboxConfig {
        let limits = splay_model::Limits::default();
        SandboxConfig {
            directory,
            max_disk_bytes: limits.max_disk_bytes,
            job_disk: None,
            max_files: limits.max_files,
            max_file_descriptors: limits.max_file_descriptors,
            max_send_bytes: limits.max_send_bytes,
            max_receive_bytes: limits.max_receive_bytes,
            max_sockets: limits.max_sockets,
            ports: None,
            blacklist: Vec::new(),
            udp_drop_ratio: 0.0,
            send_bytes_per_second: 0,
            receive_bytes_per_second: 0,
            cpu_permille: 0,
            sent: Arc::default(),
            native: Arc::default(),
            etcd: None,
            controller: None,
            perimeter: None,
            traffic_threads: 0,
        }
    }
}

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

/// Name of the violation that a failed instance or thread is, with `--failures`.
pub const NO_FAILURE: &str = "no instance fails";

/// Report of `splay.check`.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckReport {
    /// A property is violated.
    Violated {
        /// Name of the property.
        name: String,
        /// Reason for the violation.
        message: String,
        /// Time that the property had to become true; `None`: none.
        within: Option<Duration>,
        /// It is a property of all instances together.
        global: bool,
    },
    /// Some instance should reach this state.
    Declared { name: String },
    /// An instance has reached this state.
    Reached { name: String },
    /// A condition has to become true within this time.
    Awaited { name: String, within: Duration },
    /// Such a condition is true or late.
    Decided { name: String },
    /// A condition has missed its deadline, which a fault excuses.
    Excused { within: Duration, global: bool },
    /// The nodes of `check.converges` have yet to agree, because they differ or have got more time.
    Pending { name: String },
    /// An instance has called `proof.judge`, whose verdict counts after this time.
    VerdictAwaited { after: Duration },
    /// The judge has given the verdict. A wrong one is a violation, too.
    VerdictGiven,
    /// The program does not tolerate these faults.
    Assumed { faults: String, reason: String },
    /// A step of an operation.
    Operation {
        history: String,
        /// Data type that the history is checked against.
        model: splay_history::Model,
        /// Number of the operation in its instance.
        number: u64,
        phase: splay_history::Phase,
    },
}

/// Configuration of one instance.
#[derive(Debug, Clone)]
pub struct InstanceConfig {
    /// The program, loaded once and shared.
    pub program: Arc<Program>,
    /// `arg[1]`, `arg[2]`, ...
    pub arguments: Vec<String>,
    /// The global `job`; `None` leaves it nil.
    pub job: Option<Job>,
    pub mode: InstanceMode,
    /// Whether LuaJIT's compiler is on.
    pub jit: bool,
    /// Keeps the instance small: little garbage, and a collection when it first idles. For many instances in
    /// a process.
    pub compact: bool,
    /// Seed of `math.random`; `None`: unpredictable.
    pub seed: Option<u64>,
    /// Lua heap limit in bytes; `None`: no limit.
    pub max_memory_bytes: Option<usize>,
}

/// Configuration of a worker.
#[derive(Debug, Clone)]
pub struct WorkerConfig {
    /// Longest time a thread may run without yielding; `None`: no limit.
    pub slice: Option<Duration>,
}

impl Default for WorkerConfig {
    fn default() -> Self {
        WorkerConfig { slice: Some(Duration::from_secs(10)) }
    }
}

/// Number of an instance, chosen by the host (`splay run`: its position in the job).
pub type InstanceNumber = u32;

/// Number of the instance that runs the job's etcd store. It is no member of the job, and the others do not
/// see it.
pub const ETCD_INSTANCE: InstanceNumber = 0;

/// Stream that a line was written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputStream {
    /// `print`, `io.write`, logs.
    Out,
    /// `io.stderr`, uncaught errors.
    Err,
}

/// Reason why an instance ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EndReason {
    /// Nothing was left to run.
    Finished,
    /// `os.exit(code)` or `events.exit()` (code 0).
    Exit(i32),
    /// The main chunk raised an error: message with traceback.
    Error(String),
    /// The host stopped it.
    Stopped,
    /// It exceeded its memory limit and did not recover.
    Memory,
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
    /// Remote calls made (rpc, urpc, rpcq).
    pub calls_made: u64,
    /// Remote calls served.
    pub calls_served: u64,
    /// Threads that died of an uncaught error.
    pub thread_errors: u64,
}

/// Number of an evaluation, chosen by the host: unique among the running ones of an instance.
pub type EvaluationNumber = u64;

/// Report of an evaluation (see [`crate::worker::Worker::evaluate`]).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvaluationReport {
    /// A line that its thread wrote, without its newline. No [`Report::Output`] repeats it.
    Output {
        stream: OutputStream,
        /// Any bytes.
        line: Vec<u8>,
    },
    /// The evaluation has ended. No further report follows.
    Over(EvaluationOutcome),
}

/// Result of an evaluation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvaluationOutcome {
    /// Values of the expression, or those that the chunk returned, formatted for people.
    Values(Vec<String>),
    /// Syntax or runtime error: the message, and the traceback if there is one.
    Error(String),
    /// It was cancelled, or killed by the program.
    Cancelled,
    /// The instance ended before it did, or had ended before it began.
    Ended,
}

/// Receives the reports of an evaluation, on the worker's OS thread: it must not wait.
pub type EvaluationSink = Box<dyn FnMut(EvaluationReport) + Send>;

/// Completions of a line of Lua.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Completion {
    /// Offset in bytes of the word that a candidate replaces.
    pub start: usize,
    /// Matching words in alphabetical order.
    pub candidates: Vec<String>,
}

/// Hint that follows a [`Report::ThreadDied`] with `lives_on`.
pub const INSTANCE_CONTINUES: &str =
    "events.run had started this thread; the instance continues, because a server or other threads still run";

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
    /// The program probably does not do what its author means. Unlike a line of output, this is no part of a recording.
    Warning { instance: InstanceNumber, at: Duration, text: String },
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
    /// Step of a remote call or of a message, reported only if calls are traced ([`crate::worker::Worker::trace_calls`]).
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
    /// The instance that it is about; `None`: several.
    pub fn instance(&self) -> Option<InstanceNumber> {
        match self {
            Report::Measured { .. } | Report::Counted { .. } | Report::Sent { .. } => None,
            Report::Started { instance, .. }
            | Report::Output { instance, .. }
            | Report::Limit { instance, .. }
            | Report::Warning { instance, .. }
            | Report::ThreadDied { instance, .. }
            | Report::Check { instance, .. }
            | Report::Viewed { instance, .. }
            | Report::Call { instance, .. }
            | Report::Ended { instance, .. } => Some(*instance),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sent_files_have_the_names_that_programs_use() {
        let mut files = SentFiles::default();
        for name in ["words.txt", "data/keys", "data/more/x"] {
            files.add(name, Path::new("/job").join(name));
        }
        let found = |name: &str| {
            let (name, path) = files.find(name)?;
            Some((name, path.strip_prefix("/job").unwrap().to_str().unwrap().to_owned()))
        };
        for (spelling, name) in [
            ("words.txt", "words.txt"),
            ("./data//keys", "data/keys"),
            ("data/../data/more/x", "data/more/x"),
        ] {
            assert_eq!(found(spelling), Some((name.to_owned(), name.to_owned())), "{spelling}");
        }
        for other in ["", ".", "data", "/etc/passwd", "../words.txt", "data/../../words.txt", "keys"] {
            assert_eq!(found(other), None, "{other}");
        }
        assert_eq!(files.similar("old/keys"), Some("data/keys"));
        assert_eq!(files.similar("key"), None);
    }
}
