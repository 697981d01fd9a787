//! Makes tables from a run's events, which the store doesn't keep for a successful run.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, ErrorKind};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use splay_common::failure::Failure;
use splay_reporters::results::ReadError;

pub const EVENTS: &str = "events.jsonl";

/// Reads the events of these kinds. `None`: the run has written no events.
pub fn read<T: DeserializeOwned>(results: &Path, kinds: &[&str]) -> Result<Option<Vec<T>>, Failure> {
    let path = results.join(EVENTS);
    let failed = |source| Failure::Read { path: path.clone(), source };
    let mut file = match File::open(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => BufReader::new(opened.map_err(failed)?),
    };
    let (mut events, mut line) = (Vec::new(), Vec::new());
    // A run that was killed can leave a last line without its end.
    while file.read_until(b'\n', &mut line).map_err(failed)? > 0 && line.ends_with(b"\n") {
        // Nearly all lines are output, which needn't be parsed.
        let text = String::from_utf8_lossy(&line);
        let kind = text.split_once(r#""event":""#).and_then(|(_, rest)| rest.split('"').next());
        if kind.is_some_and(|kind| kinds.contains(&kind)) {
            events.push(serde_json::from_slice(&line).map_err(|problem| ReadError::damaged(&path, problem))?);
        }
        line.clear();
    }
    Ok(Some(events))
}

/// Writes a table whose columns are the fields of its rows.
pub fn write_rows(path: &Path, rows: Vec<impl Serialize>) -> Result<(), Failure> {
    let mut table = csv::Writer::from_writer(Vec::new());
    for row in rows {
        table.serialize(row).expect("writing into memory does not fail");
    }
    let text = table.into_inner().expect("writing into memory does not fail");
    fs::write(path, text).map_err(|source| Failure::Write { path: path.to_owned(), source })
}
