//! The samples, counters, instances, traffic, drops, faults and sessions of one run, each as a gzip member with the run in its
//! first column.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{ErrorKind, Read, Write};
use std::path::Path;

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde_json::Value;
use splay_chart::{original_text, spreadsheet_text};
use splay_common::failure::Failure;
use splay_reporters::results::ReadError;
use splay_reporters::summary::Summary;
use splay_reporters::{counters, traffic};

use crate::metrics::faults::{self, FaultTime};
use crate::metrics::sessions::{self, Session};

pub const OPTIONS: &str = "options.json";

/// The load of each instance, from the summary of the run.
pub const INSTANCES: &str = "instances.csv";

/// Tables that the engines write, and their columns. The first column of the file of all runs is the run.
pub const TABLES: [(&str, &str); 8] = [
    ("samples.csv", "seconds,instance,measure,value,key,group,site"),
    ("counters.csv", counters::COLUMNS),
    (
        INSTANCES,
        "instance,starts,cpu_seconds,memory_bytes,sent_bytes,received_bytes,calls_made,calls_served,group,site,\
         live,sent_messages,wire_bytes",
    ),
    (traffic::NAME, traffic::COLUMNS),
    (traffic::DROPS_NAME, traffic::DROPS_COLUMNS),
    (traffic::WIRE_NAME, traffic::WIRE_COLUMNS),
    (faults::NAME, faults::COLUMNS),
    (sessions::NAME, sessions::COLUMNS),
];

/// The number of columns that a run has in a table, apart from the run itself. Parts have no header, so a run can only lack the
/// last columns: those from `group` on, as in samples without groups or sites.
pub fn width(results: &Path, (name, columns): (&str, &str)) -> usize {
    let first = read_part(results, name).into_records().flatten().next();
    first.map_or(0, |row| row.len() - 1).max(required_width(columns))
}

pub fn required_width(columns: &str) -> usize {
    columns.split_once(",group,site").map_or(columns, |(required, _)| required).split(',').count()
}

/// Writes the table of the instances. A cell is empty if the engine does not know its value.
fn write_instances(results: &Path, columns: &str, summary: &Summary) -> Result<(), Failure> {
    let mut table = csv::Writer::from_writer(Vec::new());
    table.write_record(columns.split(',')).expect("writing into memory does not fail");
    for row in &summary.per_instance {
        let instance = serde_json::to_value(row).expect("plain data always has a JSON form");
        let value = |column: &str| {
            let value = instance.get(column).or(instance["usage"].get(column));
            match value {
                None | Some(Value::Null) => String::new(),
                Some(Value::String(name)) => spreadsheet_text(name),
                Some(number) => number.to_string(),
            }
        };
        table.write_record(columns.split(',').map(value)).expect("writing into memory does not fail");
    }
    let text = table.into_inner().expect("writing into memory does not fail");
    let path = results.join(INSTANCES);
    fs::write(&path, text).map_err(|source| Failure::Write { path, source })
}

/// Compresses the tables of a run that has just ended.
pub fn keep_parts(results: &Path, run: &str, summary: Option<&Summary>) -> Result<(), Failure> {
    if let Some(summary) = summary {
        write_instances(results, TABLES[2].1, summary)?;
    }
    faults::write(results)?;
    for (name, _) in TABLES {
        compress(results, run, name)?;
    }
    // They depend on the samples.
    sessions::write(results, summary, || rows(results, "samples.csv"))?;
    compress(results, run, sessions::NAME)
}

fn compress(results: &Path, run: &str, name: &str) -> Result<(), Failure> {
    let path = results.join(name);
    let text = match fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(Failure::Read { path, source }),
    };
    let mut rows = Vec::with_capacity(text.len() * 2);
    for row in whole_rows(&text).skip(1) {
        rows.extend_from_slice(run.as_bytes());
        rows.push(b',');
        rows.extend_from_slice(row);
    }
    let part = results.join(format!("{name}.gz"));
    let written =
        compressed(&rows).and_then(|bytes| fs::write(&part, bytes)).and_then(|()| fs::remove_file(&path));
    written.map_err(|source| Failure::Write { path: part, source })
}

/// The rows of a table with their line breaks. A last row without one is left out: its run was killed.
pub fn whole_rows(mut table: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let mut is_quoted = false;
        let end = table.iter().position(|&byte| {
            is_quoted ^= byte == b'"';
            // A quoted key can hold line breaks.
            byte == b'\n' && !is_quoted
        })?;
        let (row, rest) = table.split_at(end + 1);
        table = rest;
        Some(row)
    })
}

pub fn compressed(text: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text)?;
    encoder.finish()
}

/// Reads a table of a run. The rows have the columns of [`TABLES`], with the run before them. No rows: the run has no
/// such table. The store only hands out runs whose tables are [intact](crate::store::integrity).
pub fn read_part(results: &Path, name: &str) -> csv::Reader<Box<dyn Read>> {
    let columns = TABLES.iter().find(|(table, _)| *table == name).expect("one of the tables").1;
    let header = std::io::Cursor::new(format!("run,{columns}\n"));
    let input: Box<dyn Read> = match File::open(results.join(format!("{name}.gz"))) {
        Ok(file) => Box::new(header.chain(MultiGzDecoder::new(file))),
        Err(_) => Box::new(header),
    };
    csv::ReaderBuilder::new().flexible(true).from_reader(input)
}

/// The error for a row that doesn't parse. Leaving it out would change the numbers without a trace.
pub fn damaged(results: &Path, name: &str, problem: impl std::fmt::Display) -> ReadError {
    ReadError::damaged(&results.join(format!("{name}.gz")), problem)
}

/// The rows of a table, whose fields have the names of its columns.
pub fn rows<T: DeserializeOwned>(results: &Path, name: &str) -> Result<Vec<T>, ReadError> {
    let damaged = |problem| damaged(results, name, problem);
    let mut reader = read_part(results, name);
    let mut names = reader.headers().map_err(damaged)?.clone();
    let (mut rows, mut row) = (Vec::new(), csv::StringRecord::new());
    while reader.read_record(&mut row).map_err(damaged)? {
        if rows.is_empty() {
            // All rows of a run lack the same last columns.
            names.truncate(row.len());
        }
        rows.push(row.deserialize(Some(&names)).map_err(damaged)?);
    }
    Ok(rows)
}

/// A row of instances.csv. A count is `None` if the run doesn't have it.
#[derive(Debug, Default, PartialEq)]
pub struct Instance {
    pub number: u32,
    pub starts: u32,
    /// Empty if it is in no group.
    pub group: String,
    pub site: Option<String>,
    /// The fraction of the run in which it was live.
    pub live: Option<f64>,
    /// Its sums, in the order of [`INSTANCE_COUNTS`].
    pub counts: [Option<f64>; 4],
}

/// The metrics that each instance contributes to.
pub const INSTANCE_COUNTS: [&str; 4] = ["messages", "bytes", "calls", "wire_bytes"];

/// The instances of a run. Above 100,000, only those that failed are listed.
pub fn instances(results: &Path) -> Result<Vec<Instance>, ReadError> {
    #[derive(serde::Deserialize)]
    struct Row {
        instance: u32,
        starts: u32,
        sent_bytes: Option<f64>,
        calls_made: Option<f64>,
        group: Option<String>,
        site: Option<String>,
        live: Option<f64>,
        sent_messages: Option<f64>,
        wire_bytes: Option<f64>,
    }
    let instance = |row: Row| Instance {
        number: row.instance,
        starts: row.starts,
        group: row.group.unwrap_or_default(),
        site: row.site.map(|site| original_text(&site).to_owned()),
        live: row.live,
        counts: [row.sent_messages, row.sent_bytes, row.calls_made, row.wire_bytes],
    };
    Ok(rows(results, INSTANCES)?.into_iter().map(instance).collect())
}

/// The counts that a run's summary lists.
pub fn counted(summary: Option<&Summary>) -> BTreeSet<String> {
    summary.into_iter().flat_map(|summary| summary.counted.iter().flatten()).cloned().collect()
}

pub fn fault_times(folder: &Path) -> Result<Vec<FaultTime>, ReadError> {
    rows(folder, faults::NAME)
}

/// The sessions of a stored run. Without their table, they are only known if all nodes were live throughout.
pub fn sessions(folder: &Path) -> Result<Option<Vec<Session>>, ReadError> {
    let mut sessions: Vec<Session> = rows(folder, sessions::NAME)?;
    if sessions.is_empty() {
        for node in instances(folder)? {
            if node.starts != 1 || node.live != Some(1.0) {
                return Ok(None);
            }
            sessions.push(Session { instance: node.number, start: 0.0, end: None, exit: None });
        }
    }
    Ok(Some(sessions).filter(|sessions| !sessions.is_empty()))
}

/// Tables that a repeated simulation gives again.
pub const REPEATED: [&str; 7] = [
    TABLES[0].0,
    counters::NAME,
    traffic::NAME,
    traffic::DROPS_NAME,
    traffic::WIRE_NAME,
    faults::NAME,
    sessions::NAME,
];

/// The rows of one of the tables in [`REPEATED`], without the columns that change from one repetition to the next. Texts are
/// the original ones, without their guards against spreadsheets.
pub fn repeated_rows(results: &Path, name: &str) -> csv::Result<Vec<csv::StringRecord>> {
    let ignored = ["run", "cpu_seconds"];
    let mut reader = read_part(results, name);
    let names = reader.headers()?.clone();
    let columns: Vec<usize> = (0..names.len()).filter(|column| !ignored.contains(&&names[*column])).collect();
    let kept = |row: csv::StringRecord| {
        columns.iter().map(|column| original_text(row.get(*column).unwrap_or_default())).collect()
    };
    reader.records().map(|row| row.map(kept)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_killed_run_keeps_its_whole_rows() {
        let folder = tempfile::tempdir().unwrap();
        let rows = |samples: &str| {
            fs::write(folder.path().join("samples.csv"), samples).unwrap();
            keep_parts(folder.path(), "r", None).unwrap();
            let rows = read_part(folder.path(), "samples.csv").into_records().map(|row| row.unwrap().len());
            rows.collect::<Vec<_>>()
        };
        let columns = "seconds,instance,measure,value,key\n";
        assert_eq!(rows(&format!("{columns}1,1,hops,2,\n1,2,hops,3,\"two\nlines\"\n1,3,ho")), [6, 6]);
        assert_eq!(rows(&format!("{columns}1,1,hops,2,\n1,2,hops,3,\"two\nli")), [6]);
        assert_eq!(rows(&columns[..9]), [0; 0]);
        assert_eq!(rows(""), [0; 0]);
    }
}
