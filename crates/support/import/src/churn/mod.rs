//! Churn in the files of other programs: measured uptimes of real machines, and traces that spreadsheets have saved.

pub mod availability;
mod columns;
mod names;
mod observation;
mod probes;
mod schedule;
mod sessions;
mod states;
pub mod trace;

pub use schedule::{JobChurn, expand_schedule};

#[cfg(test)]
mod measurement_tests;

/// Explicit choices of the user for a table of uptimes. Columns are headers, or numbers from 1.
#[derive(Debug, Clone, Default)]
pub struct UptimeOptions {
    /// The column that names the node, or several with commas between them.
    pub node: Option<String>,
    /// The column with the time of a state.
    pub time: Option<String>,
    /// The column with the state.
    pub state: Option<String>,
    /// The column with the start of a period.
    pub start: Option<String>,
    /// The column with its end.
    pub end: Option<String>,
    /// The column with its duration.
    pub duration: Option<String>,
    /// Seconds of one unit of times.
    pub unit: Option<f64>,
    /// Seconds of one unit of durations.
    pub duration_unit: Option<f64>,
    /// The states that mean up; empty: the known words.
    pub up: Vec<String>,
    /// The states that mean down, if `up` has some.
    pub down: Vec<String>,
    /// Nodes are down in the periods, and up at all other times.
    pub outages: bool,
    /// Each node has a column of states.
    pub wide: bool,
    /// Whether the first row names the columns.
    pub header: Option<bool>,
}
