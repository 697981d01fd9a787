//! Jobs and their state.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use splay_model::message_kind::CountsByKind;

use super::outcome::{JobEvent, LogsInfo, MissingResults};
use super::verdict::{JobCheck, Verdict};
use crate::session::{Ending, UsageTotals};
use crate::submission::Submission;

/// The low bits of a churn step count extra steps, which restart the instances of a lost splayd.
pub const EXTRA_STEP_BITS: u32 = 10;

/// The index in a job's churn schedule of the event that a step carries out; `None`: it is an extra step, or the job's start.
pub fn scheduled_event(step: u64) -> Option<usize> {
    let is_extra = step & ((1 << EXTRA_STEP_BITS) - 1) != 0;
    if is_extra { None } else { ((step >> EXTRA_STEP_BITS) as usize).checked_sub(1) }
}

/// Job states, in lifecycle order; docs/operating/jobs.md describes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// The job is waiting for its scheduled time or for seats.
    Queued,
    /// The controller is requesting seats from splayds.
    Deploying,
    /// Splayds are loading the instances.
    Loading,
    /// All instances are loaded, and the start time is set.
    Starting,
    /// The instances are running.
    Running,
    /// The controller is stopping the instances; `why` gives the reason.
    Stopping,
    /// All instances have exited on their own.
    Ended,
    /// A user or the time limit stopped the job.
    Killed,
    /// The job could not be deployed, loaded or kept running.
    Failed,
    /// The testbed lacks the requested splayds.
    Refused,
    /// The job waited longer than its `queue_timeout`.
    QueueTimeout,
}

impl JobState {
    /// Whether the state is the last one of a job.
    pub fn is_final(self) -> bool {
        use JobState::{Ended, Failed, Killed, QueueTimeout, Refused};
        matches!(self, Ended | Killed | Failed | Refused | QueueTimeout)
    }

    /// Name of the state in the API.
    pub fn name(self) -> &'static str {
        use JobState::*;
        match self {
            Queued => "queued",
            Deploying => "deploying",
            Loading => "loading",
            Starting => "starting",
            Running => "running",
            Stopping => "stopping",
            Ended => "ended",
            Killed => "killed",
            Failed => "failed",
            Refused => "refused",
            QueueTimeout => "queue_timeout",
        }
    }
}

/// What has made the controller kill a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum KillCause {
    /// The job has run for its `max_time`.
    TimeLimit,
    /// A user or an operator has asked for it.
    Request,
}

/// A job in a list: `GET /jobs`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobSummary {
    /// Identifier.
    pub id: String,
    /// Name.
    pub name: String,
    /// User who submitted it.
    pub owner: String,
    /// Current state.
    pub state: JobState,
    /// Human-readable reason for the state, including the relevant numbers.
    pub why: String,
    /// Absent unless the job has been killed, or is being stopped for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kill_cause: Option<KillCause>,
    /// Number of instances.
    pub instances: u32,
    /// Number of running instances.
    pub running: u32,
    /// Instances that exited on their own without an error.
    pub finished: u32,
    /// Instances that exited any other way (unless stopped by churn or with the job), or had an uncaught error.
    pub failed: u32,
    /// Threads killed by an error. It's positive from the first error on, and exact once all instances have exited.
    #[serde(default)]
    pub thread_errors: u64,
    /// Time of submission.
    pub submitted_at: f64,
    /// Start time.
    pub started_at: Option<f64>,
    /// End time.
    pub ended_at: Option<f64>,
    /// Total seats on the machines that an exclusive job reserves. If absent, the job holds one per instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_seats: Option<u32>,
    /// Whether the job is reachable only from its own instances.
    #[serde(default)]
    pub private: bool,
    /// The combined result of its checks.
    #[serde(default)]
    pub verdict: Verdict,
}

impl JobSummary {
    /// Whether the job is over because it reached its time limit.
    pub fn is_at_time_limit(&self) -> bool {
        self.state == JobState::Killed && self.kill_cause == Some(KillCause::TimeLimit)
    }

    /// Whether an instance has failed, or a thread has died of an error.
    pub fn has_failures(&self) -> bool {
        self.failed > 0 || self.thread_errors > 0
    }

    /// Formats the number of threads that died of errors, which running instances haven't reported yet.
    pub fn thread_deaths(&self) -> Option<String> {
        match self.thread_errors {
            1 if self.running > 0 => Some("at least one thread died of an error".to_owned()),
            2.. if self.running > 0 => Some(format!("at least {}", thread_deaths(self.thread_errors)?)),
            count => thread_deaths(count),
        }
    }

    /// Seats that others cannot have because of the job.
    pub fn seats(&self) -> u32 {
        self.kept_seats.unwrap_or(0).max(self.instances)
    }
}

/// Formats the number of threads that died of errors; `None`: there are none.
pub fn thread_deaths(count: u64) -> Option<String> {
    match count {
        0 => None,
        1 => Some("a thread died of an error".to_owned()),
        _ => Some(format!("{count} threads died of errors")),
    }
}

/// A job: `GET /jobs/ID`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Job {
    /// The same data as in the list.
    #[serde(flatten)]
    pub summary: JobSummary,
    /// Options of the job.
    pub submission: Submission,
    /// Seed of all random choices.
    pub seed: String,
    /// Path of the program among `files`.
    pub app: String,
    /// Files of the job: `GET /jobs/ID/files/PATH`, `GET /jobs/ID/code` for the program.
    pub files: Vec<FileInfo>,
    /// Instances that have seats, by position.
    pub members: Vec<Instance>,
    /// The release that ran its instances. A stored job can have none, or several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<String>,
    /// Messages by kind, summed over the instances that have ended.
    #[serde(default, skip_serializing_if = "CountsByKind::is_empty")]
    pub messages: CountsByKind,
    /// Distribution of the instances' start delays.
    pub start_skew: Option<Spread>,
    /// Progress of churn, if the job has churn.
    pub churn: Option<ChurnReport>,
    /// Events in chronological order.
    pub history: Vec<JobEvent>,
    /// Up to 20 of the checks behind the verdict, with the violated ones first.
    #[serde(default)]
    pub checks: Vec<JobCheck>,
    /// Log statistics.
    pub logs: LogsInfo,
    /// Result files that are not stored.
    #[serde(default)]
    pub missing_results: MissingResults,
    /// Time at which the cleanup removed logs and results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_at: Option<f64>,
    /// The job's place in the queue, if it's waiting for seats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueuePlace>,
}

/// What a queued job is waiting for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct QueuePlace {
    /// Place among the jobs waiting for seats, in submission order, starting at 1.
    pub place: u32,
    /// Users who hold seats, starting with whoever holds the most.
    pub holders: Vec<SeatHolder>,
}

/// The seats held by one user's jobs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SeatHolder {
    /// Name of the user.
    pub user: String,
    /// Number of seats.
    pub seats: u32,
    /// Time by which all of these jobs will have finished.
    pub until: f64,
}

/// A file of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FileInfo {
    /// Relative path.
    pub path: String,
    /// Size in bytes.
    pub bytes: u64,
    /// SHA-256 digest, hexadecimal.
    pub sha256: String,
}

/// A key of the store that a job's instances share: `GET /jobs/ID/keys`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobKey {
    /// Path of the key.
    pub key: String,
    /// The value, or absent if the key is a directory.
    pub value: Option<String>,
    /// Time at which it expires.
    pub ends_at: Option<f64>,
    /// Number of its last change.
    pub index: u64,
}

/// States of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum InstanceState {
    /// It has a seat.
    Waiting,
    /// It's running.
    Running,
    /// It has exited; `ending` gives the reason.
    Ended,
}

/// An instance.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Instance {
    /// Position in the job, from 1.
    pub position: u32,
    /// Identifier of its splayd.
    pub splayd: String,
    /// Name of its splayd.
    pub splayd_name: String,
    /// Address.
    pub ip: String,
    /// First port.
    pub port: u16,
    /// Current state.
    pub state: InstanceState,
    /// When the instance last started.
    pub started_at: Option<f64>,
    /// When the instance last exited.
    pub ended_at: Option<f64>,
    /// Why the instance last exited.
    pub ending: Option<Ending>,
    /// Human-readable details of the last exit.
    pub detail: String,
    /// First line of the first error that killed one of its threads, even if it has restarted since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thread_error: Option<String>,
    /// Resource usage as of the last exit.
    pub usage: Option<UsageTotals>,
    /// A running instance's resource usage, as of a few seconds ago.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_usage: Option<UsageTotals>,
    /// True if it counts among the job's failed instances.
    #[serde(default)]
    pub failed: bool,
}

/// A distribution of times.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Spread {
    /// Number of values.
    pub count: u64,
    /// Minimum in milliseconds.
    pub min_ms: f64,
    /// 50th percentile in milliseconds. This is always an observed value.
    pub p50_ms: f64,
    /// Median in milliseconds.
    #[serde(default)]
    pub median_ms: Option<f64>,
    /// 99th percentile in milliseconds.
    pub p99_ms: f64,
    /// Maximum in milliseconds.
    pub max_ms: f64,
}

/// Progress of a job's churn.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ChurnReport {
    /// Number of steps in the schedule, including the initial starts.
    pub steps: u64,
    /// Steps that were sent to splayds, which happens a few seconds ahead.
    #[serde(default)]
    pub sent: u64,
    /// Steps that splayds carried out. Stopping an instance that had already exited doesn't count.
    pub done: u64,
    /// Instances that got another seat because their splayd or jobd was lost.
    pub moved: u64,
    /// Seats in reserve.
    pub spares: u32,
    /// How late the steps ran. For a leave, this is measured when the instance's hook is called.
    pub lateness: Option<Spread>,
    /// Time from choosing another seat to the instance running there.
    #[serde(default)]
    pub replacements: Option<Spread>,
    /// End of the schedule in seconds after the start.
    pub ends_after: f64,
}

/// A job's total activity since the previous row: `GET /jobs/{id}/counters`. Rows cover a second, or a minute
/// after the first hour.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobCounters {
    /// End of the row's interval, in seconds since the job started.
    pub seconds: u32,
    /// Instances running at that time.
    pub live: u32,
    /// Messages sent.
    pub messages: u64,
    /// Payload bytes sent.
    pub bytes: u64,
    /// Remote calls made.
    pub calls: u64,
    /// CPU time.
    pub cpu_seconds: f64,
}

impl Job {
    /// Seconds from the start until the last instance has ended. The controller ends a job with churn some seconds later.
    pub fn duration(&self) -> Option<f64> {
        let ended = self.members.iter().filter_map(|member| member.ended_at).reduce(f64::max);
        Some(ended.or(self.summary.ended_at)? - self.summary.started_at?)
    }
}
