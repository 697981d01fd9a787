//! Jobs and their instances.

use serde::{Deserialize, Serialize};
use splay_protocol::api::{
    FileInfo, InstanceState, JobCheck, JobState, JobSummary, KillCause, LogShortage, LogsInfo, Verdict,
};
use splay_protocol::session::{Ending, EtcdAccess, OwnEnd, UsageTotals};

use super::form::Optional;
use super::reasons::StoredKillCause;

#[derive(Serialize, Deserialize)]
#[serde(remote = "JobState", rename_all = "snake_case")]
pub enum StoredJobState {
    Queued,
    Deploying,
    Loading,
    Starting,
    Running,
    Stopping,
    Ended,
    Killed,
    Failed,
    Refused,
    QueueTimeout,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "InstanceState", rename_all = "snake_case")]
pub enum StoredInstanceState {
    Waiting,
    Running,
    Ended,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Ending", rename_all = "snake_case")]
pub enum StoredEnding {
    Finished,
    ExitCode,
    Error,
    Limit,
    Stopped,
    Churn,
    Lost,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "OwnEnd")]
pub struct StoredOwnEnd {
    #[serde(with = "StoredEnding")]
    ending: Ending,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exit_code: Option<i32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    limit: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "UsageTotals", default = "UsageTotals::default")]
pub struct StoredUsage {
    cpu_us: u64,
    memory_bytes: u64,
    sent_bytes: u64,
    received_bytes: u64,
    calls_made: u64,
    calls_served: u64,
    thread_errors: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    sent_messages: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wire_bytes: Option<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "FileInfo")]
pub struct StoredFile {
    path: String,
    bytes: u64,
    sha256: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "LogsInfo", default = "LogsInfo::default")]
pub struct StoredLogsInfo {
    lines: u64,
    stored_bytes: u64,
    cut_lines: u64,
    #[serde(with = "Optional::<StoredLogShortage>", skip_serializing_if = "Option::is_none")]
    shortage: Option<LogShortage>,
    dropped_lines: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "LogShortage", rename_all = "snake_case")]
pub enum StoredLogShortage {
    Job,
    User,
    Total,
    Disk,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "EtcdAccess")]
pub struct StoredEtcdAccess {
    user: String,
    password: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Verdict", rename_all = "snake_case")]
pub enum StoredVerdict {
    None,
    Held,
    Inconclusive,
    Violated,
    #[serde(other)]
    Unchecked,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "JobCheck")]
pub struct StoredCheck {
    name: String,
    state: String,
    outcome: String,
}

/// An ended job in lists.
#[derive(Serialize, Deserialize)]
#[serde(remote = "JobSummary")]
pub struct StoredSummary {
    id: String,
    name: String,
    owner: String,
    #[serde(with = "StoredJobState")]
    state: JobState,
    why: String,
    #[serde(default, skip_serializing_if = "Option::is_none", with = "Optional::<StoredKillCause>")]
    kill_cause: Option<KillCause>,
    instances: u32,
    running: u32,
    finished: u32,
    failed: u32,
    #[serde(default)]
    thread_errors: u64,
    submitted_at: f64,
    started_at: Option<f64>,
    ended_at: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kept_seats: Option<u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    private: bool,
    #[serde(default, with = "StoredVerdict")]
    verdict: Verdict,
}
