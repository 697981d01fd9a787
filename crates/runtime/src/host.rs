//! Types that a host (the `splay` command, jobd, the simulator) and a worker exchange. Plain data: no VM, no
//! sockets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::disk_share::JobDisk;
use splay_drivers::real::perimeter::Perimeter;
use splay_model::Job;
pub use splay_report::checks::{CheckKind, CheckStage, Deadline, word_of};
pub use splay_report::sample_line::SampleLine;
pub use splay_report::{
    CallStep, CheckReport, CoverageReport, Difference, EndReason, Event, EventKind, INSTANCE_CONTINUES,
    InstanceNumber, MessageCounts, NO_FAILURE, OutputStream, ProgramSeed, ResourceUsage, Sample, SentTraffic,
    Session, VERDICT,
};

pub use crate::file_notes::{FileNote, FileNotes};
use crate::program::Program;

/// Access of a program to the machine.
#[derive(Debug, Clone, Default)]
#[allow(clippy::large_enum_variant)] // there is one for each instance
pub enum InstanceMode {
    /// `splay lua`: a plain interpreter; `print` and `io` are the process's own, C modules load.
    Interpreter,
    /// `splay run`: like a plain interpreter, but `print`, `io.write`, `io.stdout` and `io.stderr`
    /// become [`EventKind::Output`] lines of the instance.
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
    /// Folder for the list of its result files, if that isn't `directory`.
    pub index_directory: Option<PathBuf>,
    /// Collects the files that the program lacks or leaves behind.
    pub file_notes: Option<Arc<FileNotes>>,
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
        SandboxConfig::with_limits(directory, &splay_model::Limits::default())
    }

    /// The same with other limits, as far as an instance's own sandbox applies them.
    pub fn with_limits(directory: PathBuf, limits: &splay_model::Limits) -> SandboxConfig {
        SandboxConfig {
            index_directory: None,
            file_notes: None,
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
            udp_drop_ratio: f64::from(limits.udp_drop_per_million) / 1e6,
            send_bytes_per_second: limits.send_bytes_per_second,
            receive_bytes_per_second: limits.receive_bytes_per_second,
            cpu_permille: limits.cpu_permille,
            sent: Arc::default(),
            native: Arc::default(),
            etcd: None,
            controller: None,
            perimeter: None,
            traffic_threads: limits.traffic_threads,
        }
    }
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
    /// Keeps the instance small: little garbage, a collection when it first idles, and a node list that gets its
    /// entries on demand.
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

/// Number of the instance that runs the job's etcd store. It is no member of the job, and the others do not
/// see it.
pub const ETCD_INSTANCE: InstanceNumber = 0;

/// Number of an evaluation, chosen by the host: unique among the running ones of an instance.
pub type EvaluationNumber = u64;

/// Report of an evaluation (see [`crate::worker::Worker::evaluate`]).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvaluationReport {
    /// A line that its thread wrote, without its newline. No [`EventKind::Output`] repeats it.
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
