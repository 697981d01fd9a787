//! Jobs and their state.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use splay_model::message_kind::CountsByKind;

use super::outcome::{JobEvent, LogsInfo, MissingResults};
use crate::session::{Ending, UsageTotals};
use crate::submission::Submission;

/// How the controller begins the reason of a job that it has stopped after `max_time`.
pub const TIME_LIMIT: &str = "it reached its time limit";

/// How the controller begins the note that events of a job's churn were far too late, or never happened.
pub const CHURN_NOT_KEPT: &str = "the churn differed from its schedule";

/// The low bits of a churn step count extra steps, which restart the instances of a lost splayd.
pub const EXTRA_STEP_BITS: u32 = 10;

/// The index in a job's churn schedule of the event that a step carries out; `None`: it is an extra step, or the job's start.
pub fn scheduled_event(step: u64) -> Option<usize> {
    let is_extra = step & ((1 << EXTRA_STEP_BITS) - 1) != 0;
    if is_extra { None } else { ((step >> EXTRA_STEP_BITS) as usize).checked_sub(1) }
}

/// States of a job in their order; docs/reference/jobs.md describes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// The job waits for its time or for seats.
    Queued,
    /// The controller requests seats from splayds.
    Deploying,
    /// Splayds load the instances.
    Loading,
    /// All instances are loaded, and the time of the start is set.
    Starting,
    /// Instances run.
    Running,
    /// The controller stops the instances; `why` has the reason.
    Stopping,
    /// All instances have ended by themselves.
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

/// A job in a list: `GET /jobs`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobSummary {
    /// Identifier.
    pub id: String,
    /// Name.
    pub name: String,
    /// User who submitted it.
    pub owner: String,
    /// Present state.
    pub state: JobState,
    /// Reason of the state, for users, with figures.
    pub why: String,
    /// Number of instances.
    pub instances: u32,
    /// Instances that run.
    pub running: u32,
    /// Instances that ended by themselves without an error.
    pub finished: u32,
    /// Instances that ended otherwise, except by churn and with the whole job, or in which a thread died of an error.
    pub failed: u32,
    /// Threads that died of an error, in all instances that have ended.
    #[serde(default)]
    pub thread_errors: u64,
    /// Time of submission.
    pub submitted_at: f64,
    /// Time of the start.
    pub started_at: Option<f64>,
    /// Time of the end.
    pub ended_at: Option<f64>,
    /// Seats of the machines that an exclusive job keeps; absent: as many as it has instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_seats: Option<u32>,
    /// Only the job's own instances reach it.
    #[serde(default)]
    pub private: bool,
}

impl JobSummary {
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
    /// Messages by kind, summed over the instances that have ended.
    #[serde(default, skip_serializing_if = "CountsByKind::is_empty")]
    pub messages: CountsByKind,
    /// Distribution of the delays with which instances started.
    pub start_skew: Option<Spread>,
    /// Progress of churn, if the job has churn.
    pub churn: Option<ChurnReport>,
    /// Events in their order.
    pub history: Vec<JobEvent>,
    /// Data about the logs.
    pub logs: LogsInfo,
    /// Result files that are not stored. Controllers up to release 0.2.0 do not send it.
    #[serde(default)]
    pub missing_results: Option<MissingResults>,
    /// Time at which the cleanup removed logs and results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_at: Option<f64>,
    /// Its place in the queue, if it waits for seats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueuePlace>,
}

/// For what a job waits.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct QueuePlace {
    /// 1: no job that waits for seats was submitted earlier.
    pub place: u32,
    /// Users who hold seats, the greatest number first.
    pub holders: Vec<SeatHolder>,
}

/// The seats of all jobs of a user.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SeatHolder {
    /// Name of the user.
    pub user: String,
    /// Number of seats.
    pub seats: u32,
    /// Time at which the last of these jobs ends at the latest.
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
    /// Value; absent: the key is a directory.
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
    /// It runs.
    Running,
    /// It has ended; `ending` has the reason.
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
    /// Present state.
    pub state: InstanceState,
    /// Time of the last start.
    pub started_at: Option<f64>,
    /// Time of the last end.
    pub ended_at: Option<f64>,
    /// Reason of the last end.
    pub ending: Option<Ending>,
    /// Details of the last end, for users.
    pub detail: String,
    /// Resources used up to the last end.
    pub usage: Option<UsageTotals>,
    /// Resources that a running instance has used so far, some seconds ago.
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
    /// Least value in milliseconds.
    pub min_ms: f64,
    /// 50th percentile in milliseconds: a value that occurs.
    pub p50_ms: f64,
    /// Median in milliseconds. Controllers of release 0.1.0 do not send it.
    #[serde(default)]
    pub median_ms: Option<f64>,
    /// 99th percentile in milliseconds.
    pub p99_ms: f64,
    /// Greatest value in milliseconds.
    pub max_ms: f64,
}

/// Progress of a job's churn.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ChurnReport {
    /// Steps of the schedule, with the initial starts.
    pub steps: u64,
    /// Steps that were sent to splayds, which happens a few seconds ahead.
    #[serde(default)]
    pub sent: u64,
    /// Steps that splayds carried out. A stop of an instance that had ended already does not count.
    pub done: u64,
    /// Instances that got another seat because their splayd or jobd was lost.
    pub moved: u64,
    /// Seats in reserve.
    pub spares: u32,
    /// Delay of the steps. For an instance that leaves, until its hook is called.
    pub lateness: Option<Spread>,
    /// Time from choosing another seat to the instance running there.
    #[serde(default)]
    pub replacements: Option<Spread>,
    /// End of the schedule in seconds after the start.
    pub ends_after: f64,
}

/// Work of all instances of a job since the row before: `GET /jobs/{id}/counters`. Rows cover a second, and a minute
/// after the first hour.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobCounters {
    /// End of the row's time, in seconds since the job's start.
    pub seconds: u32,
    /// Instances that ran at that time.
    pub live: u32,
    /// Datagrams and pieces of streams sent.
    pub messages: u64,
    /// Their payload.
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
