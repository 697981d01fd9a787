//! Events, log lines and results of a job.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::jobs::JobState;
use crate::session::{Ending, OwnEnd, UsageTotals};

/// An event of a job. `GET /jobs/ID/events` sends them as server-sent events with the number as the id, so
/// that a client continues with `Last-Event-ID`; the stream ends with the job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JobEvent {
    /// Number within the job, from 1.
    pub number: u64,
    /// Time of the event.
    pub at: f64,
    /// The event.
    #[serde(flatten)]
    pub what: JobEventKind,
}

/// Kinds of job events.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum JobEventKind {
    /// The state of the job changed.
    State {
        /// New state.
        state: JobState,
        /// Reason.
        why: String,
    },
    /// An instance started.
    Started {
        /// Position of the instance.
        position: u32,
        /// Delay in milliseconds.
        late_ms: f64,
        /// Churn step; 0: the start of the job.
        step: u64,
    },
    /// An instance ended.
    InstanceEnded {
        /// Position of the instance.
        position: u32,
        /// Reason.
        ending: Ending,
        /// Details for users.
        detail: String,
        /// Churn step; 0: none.
        step: u64,
        /// Delay of the step in milliseconds.
        late_ms: f64,
        /// Resources that it used since its start, if they are known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        usage: Option<UsageTotals>,
        /// Absent if the splayd is of release 0.4.0 or earlier, or has not reported the end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        own_end: Option<OwnEnd>,
    },
    /// An instance met a limit.
    Limit {
        /// Position of the instance; 0: jobd as a whole.
        position: u32,
        /// Name of the limit.
        limit: String,
        /// Allowed value.
        allowed: u64,
        /// Reached value.
        reached: u64,
    },
    /// An instance got another seat because its splayd or jobd was lost.
    Moved {
        /// Position of the instance.
        position: u32,
        /// Name of the earlier splayd.
        from: String,
        /// Name of the new splayd. It is the same one if only jobd was lost.
        to: String,
    },
    /// Any other message for users.
    Note {
        /// The message.
        text: String,
    },
}

/// Data about a job's logs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
pub struct LogsInfo {
    /// Stored lines.
    pub lines: u64,
    /// Compressed size in bytes.
    pub stored_bytes: u64,
    /// Lines beyond the job's limit, which are not stored.
    pub cut_lines: u64,
    /// Lines that splayds could not keep.
    pub dropped_lines: u64,
}

/// One line of `GET /jobs/ID/logs` (JSON lines with `Accept: application/x-ndjson` or `?format=json`;
/// otherwise plain text). Parameters: `position` (may repeat), `kind` (may repeat: out, err, debug, notice,
/// warning, error, system), `from` and `to` (seconds since 1970), `text` (substring), `tail` (number of last
/// lines), `download=1` (as an attachment). `GET /jobs/ID/logs/follow` takes the same filters and sends
/// server-sent events with one [`LogLine`] each: first the stored lines, then new ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// Microseconds since 1970, on the controller's clock.
    pub at_us: u64,
    /// Position of the instance; 0: the line is about no single instance.
    pub position: u32,
    /// Number within the instance; a gap is a lost line.
    pub number: u32,
    /// Name of its [`crate::log_lines::LineKind`].
    pub kind: String,
    /// The text; bytes that are not UTF-8 are replaced.
    pub text: String,
}

/// A result file: `GET /jobs/ID/results`; its bytes: `GET /jobs/ID/results/POSITION/PATH`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResultFile {
    /// Position of the instance.
    pub position: u32,
    /// Relative path.
    pub path: String,
    /// Size of the whole file.
    pub bytes: u64,
    /// Bytes that the controller has. It serves the file when it has all of them.
    pub received_bytes: u64,
}

/// The result files of a job that the controller has not stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MissingResults {
    /// Number of files.
    pub count: u64,
    /// The first 1,000 of them.
    pub files: Vec<MissingResult>,
    /// Names of the splayds that failed or fell silent during the job. They may have had further files.
    #[serde(default)]
    pub interrupted_splayds: BTreeSet<String>,
}

/// A result file that the controller has not stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MissingResult {
    /// Position of the instance.
    pub position: u32,
    /// Relative path.
    pub path: String,
    /// Size of the file.
    pub bytes: u64,
    /// Reason, for users.
    pub why: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_golden() {
        let what = JobEventKind::State { state: JobState::QueueTimeout, why: "no seats".to_owned() };
        let event = JobEvent { number: 3, at: 1.5, what };
        let text = r#"{"number":3,"at":1.5,"kind":"state","state":"queue_timeout","why":"no seats"}"#;
        assert_eq!(serde_json::to_string(&event).unwrap(), text);
        assert_eq!(serde_json::from_str::<JobEvent>(text).unwrap(), event);
    }
}
