//! Finds out whether the files of a stored run are still the ones that it left.
//!
//! A copy that was cut short, or a disk that lost power, can leave a table that still parses but has fewer rows, and a missing
//! table looks just like one without rows. So a run is stored with a checksum of each file that commands read back, and the store
//! compares them before it hands out the run. Runs of releases up to 0.7.0 have no checksums. Their files are read to the end
//! instead, and their record and summary tell which tables they must have.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use flate2::CrcReader;
use flate2::read::MultiGzDecoder;
use serde::de::IgnoredAny;
use splay_engines::sim::release::has_earlier_links;
use splay_model::host::HOSTS_FILE;
use splay_reporters::counted::WIRE_BYTES;
use splay_reporters::results::{ReadError, read_if_present};
use splay_reporters::summary::{SUMMARY, Summary};
use splay_reporters::{counters, traffic};

use crate::engine::Engine;
use crate::parts::{INSTANCES, TABLES};
use crate::row::RunRecord;

pub const CHECKSUMS: &str = "crc32.json";

const OPTIONS: &str = "options.json";

/// The content of [`CHECKSUMS`], for a run that is about to be stored.
pub fn checksums(folder: &Path) -> Result<BTreeMap<String, u32>, ReadError> {
    let tables = TABLES.map(|(name, _)| format!("{name}.gz"));
    let mut all = BTreeMap::new();
    for name in [SUMMARY, OPTIONS, HOSTS_FILE].map(str::to_owned).into_iter().chain(tables) {
        match checksum(&folder.join(&name)) {
            Ok(sum) => {
                all.insert(name, sum);
            }
            Err(error) if error.is_missing() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(all)
}

fn checksum(path: &Path) -> Result<u32, ReadError> {
    let failed = |source| ReadError { path: path.to_owned(), source };
    let mut file = CrcReader::new(File::open(path).map_err(failed)?);
    io::copy(&mut file, &mut io::sink()).map_err(failed)?;
    Ok(file.crc().sum())
}

/// Returns the first file of a stored run that is missing or damaged.
pub fn check(folder: &Path, record: &RunRecord) -> Result<(), ReadError> {
    let Some(listed) = read_if_present::<BTreeMap<String, u32>>(&folder.join(CHECKSUMS))? else {
        return check_without_checksums(folder, record);
    };
    for (name, sum) in listed {
        let path = folder.join(name);
        if checksum(&path)? != sum {
            return Err(ReadError::damaged(&path, "it has changed since the run was stored"));
        }
    }
    Ok(())
}

fn check_without_checksums(folder: &Path, record: &RunRecord) -> Result<(), ReadError> {
    let mut required = Vec::new();
    if record.succeeded() {
        required = required_tables(record, &Summary::read(folder)?);
        for name in [OPTIONS, HOSTS_FILE] {
            read_if_present::<IgnoredAny>(&folder.join(name))?;
        }
    } else {
        Summary::read_if_present(folder)?;
    }
    for (name, _) in TABLES {
        let path = folder.join(format!("{name}.gz"));
        match File::open(&path) {
            // Each member of a gzip file ends with its own checksum.
            Ok(file) => {
                let unpacked = io::copy(&mut MultiGzDecoder::new(file), &mut io::sink());
                unpacked.map_err(|problem| ReadError::damaged(&path, problem))?;
            }
            Err(error) if error.kind() == ErrorKind::NotFound && !required.contains(&name) => {}
            Err(source) => return Err(ReadError { path, source }),
        }
    }
    Ok(())
}

/// The tables that a successful run of an earlier release is known to have written.
fn required_tables(record: &RunRecord, summary: &Summary) -> Vec<&'static str> {
    let has_samples = record.figures.keys().any(|name| name.ends_with(".median"));
    let has_counted = |name: &str| summary.counted.iter().flatten().any(|counted| counted.starts_with(name));
    // With older splayds, a job has no tables of traffic. For other runs, they came with the same release as `mean_live`.
    let is_job = record.command.get(1).is_some_and(|word| word == Engine::Testbed.command());
    let has_traffic = !is_job && summary.mean_live.is_some();
    let tables = [
        (INSTANCES, true),
        ("samples.csv", has_samples),
        (counters::NAME, record.figures.contains_key("engine.messages")),
        (traffic::NAME, has_traffic || has_counted(WIRE_BYTES)),
        (traffic::DROPS_NAME, has_traffic && !has_earlier_links(&record.version) || has_counted("drops")),
        (traffic::WIRE_NAME, has_counted(WIRE_BYTES)),
    ];
    tables.into_iter().filter(|(_, is_required)| *is_required).map(|(name, _)| name).collect()
}
