//! Keeps the rows that a run of an experiment has appended to the user's tables in the run's results.
//!
//! A sweep discards and repeats an interrupted run, so rows that the run itself added to a table would appear twice. The sweep adds
//! them instead, once it has stored the run.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_drivers::disk::Appended;
use splay_reporters::results::{ReadError, Results, read_if_present};

const LIST: &str = "appended.json";

/// One table's entry in [`LIST`]. See [`Appended`] for its header.
#[derive(Debug, Serialize, Deserialize)]
pub struct AppendedRows {
    /// The name that the program gave.
    pub table: OsString,
    /// The file in the results that has the rows.
    pub file: PathBuf,
    pub header: Vec<u8>,
    pub has_written_header: bool,
}

/// `tables` come with the names that the program gave.
pub(crate) fn keep<'a>(
    tables: impl Iterator<Item = (&'a Path, io::Result<Appended>)>,
    results: &Results,
) -> Result<(), Failure> {
    let mut list = Vec::new();
    for (number, (name, appended)) in tables.enumerate() {
        let Appended { rows, header, has_written_header } =
            appended.map_err(|source| Failure::Write { path: name.to_owned(), source })?;
        let file = PathBuf::from(format!("appended-{}", number + 1));
        let path = results.folder().join(&file);
        fs::write(&path, rows).map_err(|source| Failure::Write { path, source })?;
        list.push(AppendedRows { table: name.into(), file, header, has_written_header });
    }
    if !list.is_empty() {
        // A run that is killed meanwhile mustn't leave half a list.
        let aside = format!("{LIST}.new");
        results.write_json(&aside, &list)?;
        let path = results.folder().join(LIST);
        fs::rename(results.folder().join(aside), &path).map_err(|source| Failure::Write { path, source })?;
    }
    Ok(())
}

/// What the run with these results has appended.
pub fn read(results: &Path) -> Result<Vec<AppendedRows>, ReadError> {
    Ok(read_if_present(&results.join(LIST))?.unwrap_or_default())
}
