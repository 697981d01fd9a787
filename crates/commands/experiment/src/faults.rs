//! fault_times.csv: when each fault of a run started and ended. A successful run doesn't keep its events, so this table is made
//! from them when the run is stored.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, ErrorKind};
use std::path::Path;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_model::script::Script;
use splay_reporters::results::ReadError;

/// The file that the table is made from.
pub const EVENTS: &str = "events.jsonl";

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
    let path = results.join(EVENTS);
    let failed = |source| Failure::Read { path: path.clone(), source };
    let mut file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => BufReader::new(opened.map_err(failed)?),
    };
    let mut events: Vec<FaultEvent> = Vec::new();
    let mut line = Vec::new();
    // A run that was killed can leave a last line without its end.
    while file.read_until(b'\n', &mut line).map_err(failed)? > 0 && line.ends_with(b"\n") {
        // Nearly all lines are output, which needn't be parsed.
        if String::from_utf8_lossy(&line).contains(r#""event":"fault""#) {
            events.push(serde_json::from_slice(&line).map_err(|problem| ReadError::damaged(&path, problem))?);
        }
        line.clear();
    }
    events.sort_by(|one, other| one.at.total_cmp(&other.at));
    let mut rows: Vec<FaultTime> = Vec::new();
    for FaultEvent { at, fault, over } in events {
        if !over {
            rows.push(FaultTime { fault, start: at, end: None });
        } else if let Some(row) = rows.iter_mut().rfind(|row| row.end.is_none() && row.fault == fault) {
            row.end = Some(at);
        }
    }
    let mut table = csv::Writer::from_writer(Vec::new());
    for row in rows {
        table.serialize(row).expect("writing into memory does not fail");
    }
    let text = table.into_inner().expect("writing into memory does not fail");
    let path = results.join(NAME);
    fs::write(&path, text).map_err(|source| Failure::Write { path, source })
}
