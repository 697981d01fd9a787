//! What a job's checks have found. A job's state only says how it ended, so a job can be `ended` and still be wrong.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The combined result of a job's checks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The job has no checks.
    None,
    /// Every check held.
    Held,
    /// No check was violated, but at least one was never exercised or isn't supported on a testbed.
    Inconclusive,
    /// At least one check was violated.
    Violated,
    /// The controller hasn't judged the job yet, or can't.
    #[default]
    #[serde(other)]
    Unchecked,
}

impl Verdict {
    /// Name of the verdict in the API.
    pub fn name(self) -> &'static str {
        match self {
            Verdict::None => "none",
            Verdict::Held => "held",
            Verdict::Inconclusive => "inconclusive",
            Verdict::Violated => "violated",
            Verdict::Unchecked => "unchecked",
        }
    }
}

/// One of a job's checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobCheck {
    /// Name.
    pub name: String,
    /// `held`, `violated`, `never_exercised` or `not_supported`.
    pub state: String,
    /// Human-readable state and reason.
    pub outcome: String,
}
