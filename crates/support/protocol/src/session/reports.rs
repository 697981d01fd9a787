//! Messages from a splayd to the controller.
//!
//! Reports are also stored data: a splayd delivers the spool that it finds, whichever release wrote it. So a new field needs a
//! default.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use splay_model::message_kind::CountsByKind;

use splay_model::Limits;
use splay_model::topology::LinkLoad;

/// A message to the controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToController {
    /// First message of a new splayd, with a join token.
    Enrol(Enrol),
    /// First message of a known splayd.
    Hello(Hello),
    /// A numbered event, repeated until the controller acknowledges it.
    Report(Report),
    /// Status of the machine, sent regularly. It has no number: only the last one counts.
    Status(Status),
    /// Requests files of a job.
    NeedFiles(NeedFiles),
    /// Requests the controller's clock.
    Probe(Probe),
    /// Loads of the emulated links that a job's instances on this splayd use, several times a second. It has
    /// no number: only the last one counts. The answer is [`super::ToSplayd::Links`] if other splayds use the
    /// same links.
    Links(LinkLoads),
    /// Usage of running instances. It has no number: only the last one counts.
    Usage(JobUsage),
    /// Last message of an ephemeral splayd.
    Leave(Leave),
}

/// Resources that running instances of a job have used so far.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobUsage {
    /// Identifier of the job.
    pub job: String,
    /// Position and usage of each instance.
    pub instances: Vec<(u32, UsageTotals)>,
}

/// An ephemeral splayd ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leave {}

/// Enrols a splayd. The controller checks the token, stores the key and answers as to a [`Hello`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enrol {
    /// Identifier of the join token.
    pub token: String,
    /// Secret of the token.
    pub secret: String,
    /// The same data as from a known splayd.
    pub hello: Hello,
}

/// Identifies a splayd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`super::VERSION`] of the splayd.
    pub version: u32,
    /// Ed25519 public key, 32 bytes, which identifies the splayd.
    pub key: ByteBuf,
    /// Signature of [`super::signed_text`] with that key.
    pub signature: ByteBuf,
    /// Properties of the splayd.
    pub info: SplaydInfo,
    /// Jobs on the splayd.
    #[serde(default)]
    pub jobs: Vec<HostedJob>,
    /// Random text that changes when the splayd process starts: then earlier instances are gone.
    pub incarnation: String,
    /// Number of its last report. The reports that the controller has not stored follow.
    #[serde(default)]
    pub reports: u64,
    /// Number of the first report that it still has, or of its next one; 0: not said. The controller can lack earlier ones,
    /// if its data were restored or if the splayd had another controller before.
    #[serde(default)]
    pub first_report: u64,
}

/// Properties of a splayd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct SplaydInfo {
    /// Name for users; the default is the host name.
    pub name: String,
    /// Labels for placement: `rack=3`, `gpu=`.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Address of its instances; empty: the address that the controller sees.
    #[serde(default)]
    pub address: String,
    /// Its [release](crate::release).
    pub version: String,
    /// `linux`.
    pub os: String,
    /// `x86_64`.
    pub architecture: String,
    /// `uname -r`.
    pub kernel: String,
    /// Greatest number of instances at a time.
    pub max_instances: u32,
    /// First and last port of its instances.
    pub ports: (u16, u16),
    /// Greatest limits of an instance.
    pub maxima: Limits,
    /// Two-letter country code; empty: unknown.
    #[serde(default)]
    pub country: String,
    /// Position on earth in millionths of a degree, north and east positive; absent: unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<(i64, i64)>,
    /// SHA-256 digests of the native libraries that it allows.
    #[serde(default)]
    pub native: Vec<String>,
    /// Confinement that the machine does not support, one text each.
    #[serde(default)]
    pub degraded: Vec<String>,
    /// 1: it takes no job with native libraries, because its kernel can't confine them.
    #[serde(default, skip_serializing_if = "super::orders::is_zero")]
    pub unconfined: u8,
    /// 1: it never returns after its end. The controller then forgets it, and gives its join token the use back.
    #[serde(default, skip_serializing_if = "super::orders::is_zero")]
    pub ephemeral: u8,
}

/// A job on a splayd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostedJob {
    /// Identifier.
    pub job: String,
    /// Present phase.
    pub phase: Phase,
    /// Number of the last churn step that it received.
    #[serde(default)]
    pub last_step: u64,
}

/// Phases of a job on a splayd, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Seats and ports are reserved; files may be on their way.
    Deployed,
    /// The splayd has the list of nodes.
    Listed,
    /// Instances are loaded and do not run yet.
    Loaded,
    /// Instances have started.
    Running,
    /// All instances have ended; results and logs may be on their way.
    Ended,
}

/// A numbered event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Number, one more than that of the last report, over all jobs and restarts of the splayd.
    pub sequence: u64,
    /// Time of the event.
    pub at_us: u64,
    /// The event.
    pub event: Event,
}

/// Events on a splayd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// Seats and ports are reserved, and all files are present.
    Deployed(Deployed),
    /// The splayd cannot host the job.
    DeployRefused(DeployRefused),
    /// All instances are loaded.
    Ready(JobReady),
    /// An instance runs.
    Started(InstanceStarted),
    /// An instance has ended.
    Ended(InstanceEnded),
    /// A thread of an instance has died of an error.
    ThreadDied(ThreadDied),
    /// An instance met a limit.
    Limit(LimitHit),
    /// jobd has ended without an order.
    WorkerLost(WorkerLost),
    /// Log lines of instances.
    Logs(LogBatch),
    /// Log lines that were lost because the spool or the disk was full.
    LogsDropped(LogsDropped),
    /// A part of a file below an instance's `results/`.
    Result(ResultPart),
    /// A file below an instance's `results/` that the splayd can't send.
    ResultDropped(ResultDropped),
    /// The work of the job's instances in the last seconds.
    Counters(Counters),
    /// Views of instances, when they end and after [`super::ToSplayd::Look`].
    Views(Views),
    /// The splayd has sent everything about the job.
    Done(JobReady),
}

impl Event {
    /// Identifier of the event's job.
    pub fn job(&self) -> &str {
        match self {
            Event::Deployed(event) => &event.job,
            Event::DeployRefused(event) => &event.job,
            Event::Ready(event) | Event::Done(event) => &event.job,
            Event::Started(event) => &event.job,
            Event::Ended(event) => &event.job,
            Event::ThreadDied(event) => &event.job,
            Event::Limit(event) => &event.job,
            Event::WorkerLost(event) => &event.job,
            Event::Logs(event) => &event.job,
            Event::LogsDropped(event) => &event.job,
            Event::Result(event) => &event.job,
            Event::ResultDropped(event) => &event.job,
            Event::Counters(event) => &event.job,
            Event::Views(event) => &event.job,
        }
    }
}

/// Reserved seats.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployed {
    /// Identifier of the job.
    pub job: String,
    /// Ports of each seat.
    pub seats: Vec<SeatPorts>,
}

/// A seat and its ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatPorts {
    /// Number of the seat.
    pub seat: u32,
    /// First of its consecutive ports.
    pub port: u16,
}

/// Reason for refusing a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeployRefused {
    /// Identifier of the job.
    pub job: String,
    /// Text for users: `3 seats free, 5 asked for`.
    pub reason: String,
}

/// An event of a whole job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobReady {
    /// Identifier of the job.
    pub job: String,
}

/// An instance runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceStarted {
    /// Identifier of the job.
    pub job: String,
    /// Position of the instance.
    pub position: u32,
    /// Planned time of the start. The report has the real one.
    pub planned_us: u64,
    /// Churn step that started it; 0: the start of the job.
    #[serde(default)]
    pub step: u64,
}

/// An instance has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceEnded {
    /// Identifier of the job.
    pub job: String,
    /// Position of the instance.
    pub position: u32,
    /// Reason.
    pub ending: Ending,
    /// Text for users: the error with its traceback, the limit, the signal.
    #[serde(default)]
    pub detail: String,
    /// Resources that it used.
    pub usage: UsageTotals,
    /// Its messages.
    #[serde(default, skip_serializing_if = "CountsByKind::is_empty")]
    pub messages: CountsByKind,
    /// Churn step that ended it; 0: none.
    #[serde(default)]
    pub step: u64,
    /// Planned time of that step.
    #[serde(default)]
    pub planned_us: u64,
    /// Time at which the step was carried out. An instance that leaves ends later, when its hook has run. 0:
    /// the time of the report.
    #[serde(default)]
    pub acted_us: u64,
    /// Stored reports can lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_end: Option<OwnEnd>,
}

/// How the instance itself exited: a structured form of the text in `detail`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OwnEnd {
    /// Why the instance exited, disregarding any violated checks.
    pub ending: Ending,
    /// The status, if the program called `os.exit` or `events.exit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Name of the limit, if the reason is `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
}

impl From<Ending> for OwnEnd {
    fn from(ending: Ending) -> OwnEnd {
        OwnEnd { ending, exit_code: None, limit: None }
    }
}

/// Reasons why an instance exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// Nothing was left to run, or the program called `os.exit(0)` or `events.exit()`.
    Finished,
    /// The program called `os.exit` with another code.
    ExitCode,
    /// The main chunk raised an error, or the instance violated a check.
    Error,
    /// The instance exceeded a limit.
    Limit,
    /// The controller stopped the job.
    Stopped,
    /// A churn step stopped the instance.
    Churn,
    /// jobd or the splayd died.
    Lost,
}

/// Resources that an instance used over its life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
pub struct UsageTotals {
    /// CPU time in microseconds.
    pub cpu_us: u64,
    /// Lua heap at the end.
    pub memory_bytes: u64,
    /// Payload sent.
    pub sent_bytes: u64,
    /// Payload received.
    pub received_bytes: u64,
    /// Remote calls made.
    pub calls_made: u64,
    /// Remote calls served.
    pub calls_served: u64,
    /// Threads that died of an uncaught error.
    pub thread_errors: u64,
    /// Messages sent. Stored jobs can lack this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_messages: Option<u64>,
    /// Bytes sent, with their packets' headers. Stored jobs can lack this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wire_bytes: Option<u64>,
}

/// The first uncaught error of a thread at this position. The log has every error, with its traceback.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadDied {
    /// Identifier of the job.
    pub job: String,
    /// Position of the instance.
    pub position: u32,
    /// First line of the error, cut to [`ThreadDied::MAX_MESSAGE_BYTES`].
    pub message: String,
}

impl ThreadDied {
    /// The controller keeps a message for each instance in memory.
    pub const MAX_MESSAGE_BYTES: usize = 500;
}

/// An instance met a limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitHit {
    /// Identifier of the job.
    pub job: String,
    /// Position of the instance; 0: jobd as a whole.
    pub position: u32,
    /// Field of [`Limits`], or `processes`, `worker_memory`.
    pub limit: String,
    /// Allowed value.
    pub allowed: u64,
    /// Value that was reached or requested.
    pub reached: u64,
    /// 1: the instance was stopped; 0: only the request failed.
    pub ended: u8,
}

/// jobd has ended without an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerLost {
    /// Identifier of the job.
    pub job: String,
    /// Text for users: `killed by signal 9`, `splayd was killed`.
    pub how: String,
}

/// Log lines of a job from one splayd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogBatch {
    /// Identifier of the job.
    pub job: String,
    /// Number of lines.
    pub lines: u32,
    /// Time of the first line.
    pub first_us: u64,
    /// Time of the last line.
    pub last_us: u64,
    /// The lines as [`crate::log_lines`] writes them, compressed by zstd, and then their [reports](crate::job_reports).
    pub data: ByteBuf,
}

/// Lost log lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogsDropped {
    /// Identifier of the job.
    pub job: String,
    /// Number of lines.
    pub lines: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// 1: the disk of the splayd was full; 0: the spool was, while the controller was away.
    #[serde(default)]
    pub disk_full: u8,
}

/// See [`Event::ResultDropped`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultDropped {
    pub job: String,
    pub position: u32,
    /// Path below `results/`.
    pub path: String,
    /// Size of the file; 0 if that's unknown.
    pub bytes: u64,
    /// Text for users.
    pub why: String,
}

/// A part of a result file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResultPart {
    /// Identifier of the job.
    pub job: String,
    /// Position of the instance.
    pub position: u32,
    /// Path below `results/`.
    pub path: String,
    /// First byte of the part.
    pub offset: u64,
    /// Size of the whole file.
    pub total_bytes: u64,
    /// The bytes.
    pub data: ByteBuf,
    /// 1: the file has survived a crash of jobd or splayd.
    #[serde(default, skip_serializing_if = "super::orders::is_zero")]
    pub survived: u8,
}

/// Work of a job's instances on one splayd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Identifier of the job.
    pub job: String,
    /// Rows in the order of time.
    pub rows: Vec<CounterRow>,
}

/// Work since the row before: of a second, and of a minute after the first hour of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct CounterRow {
    /// End of the row's time, in seconds since the job's start.
    pub seconds: u32,
    /// Instances that run at that time.
    pub live: u32,
    /// Instances among them whose first thread has died of an error, and that only messages can wake.
    #[serde(rename = "idle_cripples")]
    pub idle_broken: u32,
    /// Messages sent.
    pub messages: u64,
    /// Their payload.
    pub sent_bytes: u64,
    /// Remote calls made.
    pub calls: u64,
    /// CPU time in microseconds.
    pub cpu_us: u64,
}

/// Views of a job's instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Views {
    /// Identifier of the job.
    pub job: String,
    /// Each instance at most once.
    pub views: Vec<InstanceView>,
}

/// The view of one instance at a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceView {
    /// Position of the instance.
    pub position: u32,
    /// Time at which its fields were read.
    pub at_us: u64,
    /// A [`splay_model::view::View`] in JSON, of at most [`splay_model::view::MAX_VIEW_BYTES`].
    pub view: ByteBuf,
}

/// Requests files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NeedFiles {
    /// Identifier of the job.
    pub job: String,
    /// SHA-256 digests of the files.
    pub sha256: Vec<String>,
}

/// Loads of the emulated links of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkLoads {
    /// Identifier of the job.
    pub job: String,
    /// Loads of the links in use.
    pub loads: Vec<LinkLoad>,
}

/// Requests the controller's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The splayd's clock.
    pub sent_us: u64,
}

/// Status of the machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct Status {
    /// Load average over 1, 5 and 15 minutes, in thousandths.
    pub load_milli: (u64, u64, u64),
    /// Available memory.
    pub free_memory_bytes: u64,
    /// Total memory.
    pub memory_bytes: u64,
    /// Free disk space for the files of instances.
    pub free_disk_bytes: u64,
    /// Seconds since the machine started.
    pub uptime_seconds: u64,
    /// Free seats.
    pub free_instances: u32,
    /// Offset of the clock, if a probe succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,
    /// Size of the reports in the spool.
    #[serde(default)]
    pub spool_bytes: u64,
    /// 1: the disk has no room for another job.
    #[serde(default)]
    pub disk_full: u8,
}

/// Offset of a clock from the controller's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    /// Microseconds to add to the splayd's clock to get the controller's.
    pub offset_us: i64,
    /// Round trip of the probe. The error of the offset is at most half of it.
    pub round_trip_us: u64,
}
