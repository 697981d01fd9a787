//! fault_times.csv: when each fault of a run started and ended. A successful run doesn't keep its events, so this table is made
//! from them when the run is stored.

use std::path::Path;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_model::script::Script;

use crate::metrics::events;

pub const NAME: &str = "fault_times.csv";

pub const COLUMNS: &str = "fault,start,end";

/// A row of the table. Times are in seconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FaultTime {
    /// In the language of scripts.
    pub fault: String,
    pub start: f64,
    /// `None`: it took only a moment, or outlasted the run.
    pub end: Option<f64>,
}

impl FaultTime {
    /// The fault without its nodes and amounts, which can differ between seeds: `crash`, `full disk`.
    pub fn name(&self) -> &str {
        let script = Script::parse_for_job(&format!("at 0s {}", self.fault)).ok();
        let name = script.and_then(|script| Some(script.faults.first()?.fault.name()));
        name.unwrap_or_else(|| self.fault.split(' ').next().unwrap_or_default())
    }
}

/// A line of events.jsonl that is about a fault.
#[derive(Deserialize)]
struct FaultEvent {
    at: f64,
    fault: String,
    over: bool,
}

/// Writes the table of a run that has just ended.
pub fn write(results: &Path) -> Result<(), Failure> {
    let Some(mut events) = events::read::<FaultEvent>(results, &["fault"])? else { return Ok(()) };
    events.sort_by(|one, other| one.at.total_cmp(&other.at));
    let mut rows: Vec<FaultTime> = Vec::new();
    for FaultEvent { at, fault, over } in events {
        if !over {
            rows.push(FaultTime { fault, start: at, end: None });
        } else if let Some(row) = rows.iter_mut().rfind(|row| row.end.is_none() && row.fault == fault) {
            row.end = Some(at);
        }
    }
    events::write_rows(&results.join(NAME), rows)
}
