//! The explanation of a violation, as the trace viewer and the report of a search show it.

use std::time::Duration;

use serde::Serialize;
use splay_simulator::causes::PacketNumber;

use splay_report::event::seconds;

/// The few events that led to a violation.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Explanation {
    /// In the order of time.
    pub lines: Vec<ExplanationLine>,
    /// Sentences about the nearest run that passes; empty: none is known.
    pub difference: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
pub struct ExplanationLine {
    /// For a message, its arrival; for a lost one, its departure.
    #[serde(rename = "at_seconds", serialize_with = "seconds")]
    pub at: Duration,
    pub kind: LineKind,
    /// The nodes at which it happens.
    pub nodes: Vec<u32>,
    /// Such as `2, 3 > 1  vote(4)`.
    pub text: String,
    /// The values that it has set and that mattered later, such as `votes = 2`.
    pub changes: Vec<String>,
    #[serde(skip)]
    pub packets: Vec<PacketNumber>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LineKind {
    Message,
    Lost,
    Timer,
    Start,
    Fault,
}

impl Explanation {
    /// The lines as a terminal shows them: `     1.234567 s  2 > 1  vote(4): votes = 2`.
    pub fn texts(&self) -> Vec<String> {
        let text = |line: &ExplanationLine| {
            let changes = if line.changes.is_empty() {
                String::new()
            } else {
                format!(": {}", line.changes.join(", "))
            };
            format!("{:13.6} s  {}{changes}", line.at.as_secs_f64(), line.text)
        };
        self.lines.iter().map(text).collect()
    }
}
