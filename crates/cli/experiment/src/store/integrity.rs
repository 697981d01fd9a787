//! Finds out whether the files of a stored run are still the ones that it left.
//!
//! A copy that was cut short, or a disk that lost power, can leave a table that still parses but has fewer rows, and a missing
//! table looks just like one without rows. So a run is stored with a checksum of each file that commands read back, and the store
//! compares them before it hands out the run.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use flate2::CrcReader;
use splay_model::host::HOSTS_FILE;
use splay_reporters::results::{ReadError, read_if_present};
use splay_reporters::summary::SUMMARY;

use crate::metrics::parts::{OPTIONS, TABLES};
use crate::metrics::row::RunRecord;
use crate::store::upgrade::check_without_checksums;

pub const CHECKSUMS: &str = "crc32.json";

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
