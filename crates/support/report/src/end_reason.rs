//! Why an instance ended.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Written", into = "Written")]
pub enum EndReason {
    /// No thread, timer or event was left.
    Finished,
    /// `os.exit(status)`, or `events.exit()` with status 0.
    Exit(i32),
    /// The main chunk raised an error: the message with its traceback.
    Error(String),
    /// The engine stopped it: at the end of the run, or by churn.
    Stopped,
    /// It exceeded its memory limit and did not recover.
    Memory,
    /// It did not stop in time, or its worker or machine failed. The engine says this in place of the worker.
    Lost,
}

impl EndReason {
    /// Whether this makes the run fail.
    pub fn failed(&self) -> bool {
        match self {
            EndReason::Finished | EndReason::Stopped => false,
            EndReason::Exit(status) => *status != 0,
            EndReason::Error(_) | EndReason::Memory | EndReason::Lost => true,
        }
    }

    fn name(&self) -> &'static str {
        match self {
            EndReason::Finished => "finished",
            EndReason::Exit(_) => "exit",
            EndReason::Error(_) => "error",
            EndReason::Memory => "memory",
            EndReason::Stopped => "stopped",
            EndReason::Lost => "lost",
        }
    }

    /// A short form for tables.
    pub fn label(&self) -> String {
        match self {
            EndReason::Exit(status) => format!("exit {status}"),
            other => other.name().to_owned(),
        }
    }
}

impl fmt::Display for EndReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EndReason::Finished => f.write_str("finished"),
            EndReason::Exit(status) => write!(f, "exited with status {status}"),
            EndReason::Error(message) => write!(f, "failed: {message}"),
            EndReason::Memory => f.write_str("failed: asked for more memory than its limit"),
            EndReason::Stopped => f.write_str("stopped"),
            EndReason::Lost => f.write_str("lost: it did not stop in time, or its worker or machine failed"),
        }
    }
}

/// The `ending` of events.jsonl and summary.json, such as `{"reason":"exit","status":3}`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
enum Written {
    Finished,
    Exit { status: i32 },
    Error { message: String },
    Stopped,
    Memory,
    Lost,
}

impl From<EndReason> for Written {
    fn from(reason: EndReason) -> Written {
        match reason {
            EndReason::Finished => Written::Finished,
            EndReason::Exit(status) => Written::Exit { status },
            EndReason::Error(message) => Written::Error { message },
            EndReason::Stopped => Written::Stopped,
            EndReason::Memory => Written::Memory,
            EndReason::Lost => Written::Lost,
        }
    }
}

impl From<Written> for EndReason {
    fn from(written: Written) -> EndReason {
        match written {
            Written::Finished => EndReason::Finished,
            Written::Exit { status } => EndReason::Exit(status),
            Written::Error { message } => EndReason::Error(message),
            Written::Stopped => EndReason::Stopped,
            Written::Memory => EndReason::Memory,
            Written::Lost => EndReason::Lost,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_form_and_verdict_of_each_reason() {
        for (reason, json, failed) in [
            (EndReason::Finished, r#"{"reason":"finished"}"#, false),
            (EndReason::Stopped, r#"{"reason":"stopped"}"#, false),
            (EndReason::Exit(0), r#"{"reason":"exit","status":0}"#, false),
            (EndReason::Exit(3), r#"{"reason":"exit","status":3}"#, true),
            (EndReason::Error("x".into()), r#"{"reason":"error","message":"x"}"#, true),
            (EndReason::Memory, r#"{"reason":"memory"}"#, true),
            (EndReason::Lost, r#"{"reason":"lost"}"#, true),
        ] {
            assert_eq!((serde_json::to_string(&reason).unwrap().as_str(), reason.failed()), (json, failed));
            assert_eq!(serde_json::from_str::<EndReason>(json).unwrap(), reason);
        }
    }
}
