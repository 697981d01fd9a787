//! Events, log lines and results of a job.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use splay_model::quantity::counted;

use super::jobs::JobState;
use crate::session::{Ending, OwnEnd, UsageTotals};

/// A job event. `GET /jobs/ID/events` streams these as server-sent events with the number as the id, so
/// that a client can resume with `Last-Event-ID`. The stream closes when the job finishes.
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
        /// Absent unless the job has been killed, or is being stopped for that.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kill_cause: Option<super::KillCause>,
    },
    /// An instance started.
    Started {
        /// Position of the instance.
        position: u32,
        /// Delay in milliseconds.
        late_ms: f64,
        /// Churn step, or 0 for the start of the job.
        step: u64,
    },
    /// An instance ended.
    InstanceEnded {
        /// Position of the instance.
        position: u32,
        /// Reason.
        ending: Ending,
        /// Human-readable details.
        detail: String,
        /// Churn step, or 0 if there is none.
        step: u64,
        /// Delay of the step in milliseconds.
        late_ms: f64,
        /// Resources that it used since its start, if they are known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        usage: Option<UsageTotals>,
        /// Absent if the splayd hasn't reported how the instance exited.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        own_end: Option<OwnEnd>,
    },
    /// An instance hit a limit.
    Limit {
        /// Position of the instance, or 0 for jobd as a whole.
        position: u32,
        /// Name of the limit.
        limit: String,
        /// Allowed value.
        allowed: u64,
        /// The value that was reached.
        reached: u64,
    },
    /// An instance got another seat because its splayd or jobd was lost.
    Moved {
        /// Position of the instance.
        position: u32,
        /// Name of the previous splayd.
        from: String,
        /// Name of the new splayd. It is the same one if only jobd was lost.
        to: String,
    },
    /// Any other message for users.
    Note {
        /// The message.
        text: String,
        /// Present if the note says that the churn differed from its schedule, which spoils the results.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        flaw: Option<ChurnFlaw>,
    },
}

impl JobEventKind {
    /// A note that doesn't spoil the results.
    pub fn note(text: String) -> JobEventKind {
        JobEventKind::Note { text, flaw: None }
    }
}

/// Why a job's churn differed from its schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChurnFlaw {
    /// The instances of a lost machine had nowhere to go.
    NoSeat,
    /// Events were far too late, or never happened.
    MissedEvents,
}

/// A job's log statistics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
pub struct LogsInfo {
    /// Stored lines.
    pub lines: u64,
    /// Compressed size in bytes.
    pub stored_bytes: u64,
    /// Lines that the controller had no room for.
    pub cut_lines: u64,
    /// Why it had no room for the first of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortage: Option<LogShortage>,
    /// Lines that splayds could not keep.
    pub dropped_lines: u64,
}

impl LogsInfo {
    /// Describes the lines that are missing, and what to do about it.
    pub fn losses(&self) -> Vec<String> {
        let mut losses = Vec::new();
        if self.cut_lines > 0 {
            let why = self.shortage.map_or("the controller had no room", LogShortage::reason);
            losses.push(format!(
                "{} not kept, possibly with samples: {why}",
                counted(self.cut_lines, "log line")
            ));
        }
        if self.dropped_lines > 0 {
            let lines = counted(self.dropped_lines, "log line");
            losses.push(format!("{lines} lost, possibly with samples: their splayds had no room"));
        }
        losses
    }
}

/// The limit that has kept log lines from being stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LogShortage {
    /// `max_log_bytes`.
    Job,
    /// `max_user_log_bytes`.
    User,
    /// `max_total_log_bytes`.
    Total,
    /// The controller's disk is full.
    Disk,
}

impl LogShortage {
    /// Names the limit, and the command that frees space if that helps.
    pub fn reason(self) -> &'static str {
        match self {
            LogShortage::Job => "the job's log has reached the controller's `max_log_bytes`",
            LogShortage::User => {
                "the user's logs have reached `max_user_log_bytes`; `splay delete JOB` makes room"
            }
            LogShortage::Total => {
                "the logs of all jobs have reached `max_total_log_bytes`; `splay delete JOB` makes room"
            }
            LogShortage::Disk => "the controller's disk is full; `splay delete JOB` makes room",
        }
    }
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
    /// Position of the instance, or 0 if the line isn't about a single instance.
    pub position: u32,
    /// Per-instance sequence number. A gap means that lines were lost.
    pub number: u32,
    /// Name of its [`crate::log_lines::LineKind`].
    pub kind: String,
    /// The text; bytes that are not UTF-8 are replaced.
    pub text: String,
    /// The line is the text of a sample. Only `/logs/follow` marks these.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sample: bool,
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
    /// Bytes received so far. The controller serves the file once it's complete.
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
    /// Human-readable reason.
    pub why: String,
}

/// `POST /jobs/ID/fetched`: the parts of a finished job that a client has saved or shown in full.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Fetched {
    /// All log lines, including the samples.
    pub log: bool,
    /// All result files.
    pub results: bool,
    /// The verdict of the checks.
    pub checks: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_golden() {
        let what = JobEventKind::State {
            state: JobState::QueueTimeout,
            why: "no seats".to_owned(),
            kill_cause: None,
        };
        let event = JobEvent { number: 3, at: 1.5, what };
        let text = r#"{"number":3,"at":1.5,"kind":"state","state":"queue_timeout","why":"no seats"}"#;
        assert_eq!(serde_json::to_string(&event).unwrap(), text);
        assert_eq!(serde_json::from_str::<JobEvent>(text).unwrap(), event);
    }
}
