//! The record of whatever made a run differ from the one that the user asked for.
//!
//! A crash that is due after the run has ended, a limit that holds back the traffic and a machine that stalls
//! all leave plausible numbers behind. Only the component that sees such a thing happen can know of it, so
//! that component creates a [`Departure`], which travels with the run's other reports. The terminal,
//! `summary.json` and an experiment's tables all show the same departures, and the exit status follows from
//! them.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    pub severity: Severity,
    pub cause: Cause,
    pub kind: DepartureKind,
    /// What the user asked for, as a clause that "but" can follow. `None`: it goes without saying.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
    pub happened: String,
    /// The machine that caused it, if one did and is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The run is valid, but SPLAY may have understood the request in a way that surprises the user.
    Note,
    /// The user should doubt the result.
    Warning,
    /// The result is incomplete or spoiled, so the run exits with a nonzero status.
    Flaw,
}

/// Whose doing a departure was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The command's options, scripts or input files.
    Request,
    Program,
    /// Another machine, or the same one at another time, might not have caused it.
    Machine,
    #[serde(other)]
    Unknown,
}

/// The subject of a departure, for code and scripts that shouldn't depend on its wording.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DepartureKind {
    /// A rule of a script never took effect, or a trace never began.
    UnusedRule,
    /// A rule or a name stands for nodes that its author may not have meant.
    Targets,
    /// The release that made a stored run is known to have got something wrong, or to have recorded too little.
    Release,
    /// A limit of the sandbox refused something.
    Limit,
    /// One of SPLAY's own bounds has changed the run, or weakened a check.
    Threshold,
    SameRandomNumbers,
    /// No node has read this run's setting of a layer, which is in `asked`. Another run of its experiment may.
    UnreadSetting,
    /// A check has no verdict, or only a weak one.
    CheckGap,
    /// Requests that a measure of latencies leaves out.
    FailedRequests,
    UnfinishedRequests,
    /// No call to some remote function was ever answered, or found the function.
    UnansweredCalls,
    /// Messages couldn't be sent, were abandoned, or had no handler.
    DroppedMessages,
    /// Samples, reports or files didn't arrive.
    MissingResults,
    /// Only in stored results: a job's splayds had different releases.
    MixedReleases,
    /// Something that passes has upset the run: a stall, an outage, a clock that jumped or a lost machine.
    Disturbance,
    /// A disk had no room for writes that were within the run's limits.
    RefusedWrites,
    /// The process that hosted a job's instances on some machine has crashed, as when a C module aborts.
    Crash,
    /// Also any kind that this release doesn't know.
    #[serde(other)]
    Other,
}

impl Departure {
    pub fn note(cause: Cause, happened: impl Into<String>) -> Departure {
        Departure::new(Severity::Note, cause, happened)
    }

    pub fn warning(cause: Cause, happened: impl Into<String>) -> Departure {
        Departure::new(Severity::Warning, cause, happened)
    }

    pub fn flaw(cause: Cause, happened: impl Into<String>) -> Departure {
        Departure::new(Severity::Flaw, cause, happened)
    }

    pub fn threshold(happened: impl Into<String>) -> Departure {
        Departure::warning(Cause::Program, happened).of_kind(DepartureKind::Threshold)
    }

    pub fn new(severity: Severity, cause: Cause, happened: impl Into<String>) -> Departure {
        let happened = happened.into();
        Departure { severity, cause, kind: DepartureKind::Other, asked: None, happened, machine: None }
    }

    /// `limit` is the name of a field of [`crate::Limits`].
    pub fn of_limit(limit: &str, allowed: u64) -> Departure {
        Departure::warning(Cause::Program, format!("an instance reached the limit {limit} of {allowed}"))
            .of_kind(DepartureKind::Limit)
    }

    pub fn of_kind(self, kind: DepartureKind) -> Departure {
        Departure { kind, ..self }
    }

    pub fn although(self, asked: impl Into<String>) -> Departure {
        Departure { asked: Some(asked.into()), ..self }
    }

    pub fn on_machine(self, machine: impl Into<String>) -> Departure {
        Departure { machine: Some(machine.into()), ..self }
    }

    /// The sentence after `note: ` or `warning: `, as the terminal shows it.
    pub fn labelled(&self) -> String {
        match self.severity {
            Severity::Note => format!("note: {self}"),
            Severity::Warning | Severity::Flaw => format!("warning: {self}"),
        }
    }
}

impl fmt::Display for Departure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.asked {
            Some(asked) => write!(f, "{asked}, but {}", self.happened),
            None => f.write_str(&self.happened),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_form_is_stable_and_accepts_later_releases() {
        let departure = Departure::warning(Cause::Request, "it didn't").although("it should");
        assert_eq!(departure.labelled(), "warning: it should, but it didn't");
        assert_eq!(
            serde_json::to_string(&departure.of_kind(DepartureKind::UnusedRule)).unwrap(),
            concat!(
                r#"{"severity":"warning","cause":"request","kind":"unused_rule","#,
                r#""asked":"it should","happened":"it didn't"}"#
            )
        );
        let later = r#"{"severity":"flaw","cause":"weather","kind":"storm","happened":"rain","where":1}"#;
        let read: Departure = serde_json::from_str(later).unwrap();
        assert_eq!(read, Departure::flaw(Cause::Unknown, "rain"));
    }
}
