//! The note that a run of an experiment leaves about rows that it has put straight into the user's tables.
//!
//! Most rows wait [in the results](super::appended) until the run is stored. Some can't: a shell command has to see them, or the
//! table has an absolute name. The run writes its note before such rows, so the note survives any kill. With it, the sweep either
//! takes the rows back or refuses to repeat the run.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::loaded_program::sha256;

/// One table's entry in a note.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DirectRows {
    /// An absolute path.
    pub table: OsString,
    /// The length of the table before. `None`: it didn't exist.
    pub offset: Option<u64>,
    /// The hash of one row, by which the rows are recognized even in a sorted table. `None`: none is known.
    pub row: Option<String>,
    /// The hash of all the rows. `None`: the run may write more without noting them.
    pub all_rows: Option<String>,
}

pub fn open_table(path: &Path) -> io::Result<File> {
    File::options().read(true).append(true).create(true).open(path)
}

/// The hash of the last of some rows. `None`: they don't end with a whole line.
pub fn last_row(rows: &[u8]) -> Option<String> {
    let row = rows.strip_suffix(b"\n")?.rsplit(|byte| *byte == b'\n').next()?;
    Some(sha256(row.trim_ascii_end()))
}

impl DirectRows {
    /// Removes the rows if they're known to be the end of the table. Returns whether it has.
    pub fn take_back(&self) -> io::Result<bool> {
        let path = Path::new(&self.table);
        if self.all_rows.is_none() || !path.is_file() {
            return Ok(false);
        }
        let (mut table, mut end) = (open_table(path)?, Vec::new());
        table.seek(SeekFrom::Start(self.offset.unwrap_or(0)))?;
        table.read_to_end(&mut end)?;
        if self.all_rows != Some(sha256(&end)) {
            return Ok(false);
        }
        match self.offset {
            None => fs::remove_file(path)?,
            Some(offset) if !end.is_empty() => table.set_len(offset)?,
            Some(_) => {}
        }
        Ok(true)
    }
}

/// A note is a log of these, one on each line, because a run may write thousands of files.
#[derive(Serialize, Deserialize)]
enum Line {
    Set(DirectRows),
    Remove(OsString),
}

/// The note of the running process.
#[derive(Default)]
pub(crate) struct Note {
    path: PathBuf,
    tables: BTreeSet<OsString>,
    is_written: bool,
}

impl Note {
    pub fn new(path: PathBuf) -> Note {
        Note { path, ..Note::default() }
    }

    /// Whether a later sweep has dealt with it, because the run has outlived its own.
    pub fn is_settled(&self) -> bool {
        self.is_written && !self.path.exists()
    }

    pub fn has(&self, table: &Path) -> bool {
        self.tables.contains(table.as_os_str())
    }

    pub fn set(&mut self, entry: &DirectRows) -> io::Result<()> {
        self.tables.insert(entry.table.clone());
        self.add(&Line::Set(entry.clone()))
    }

    pub fn remove(&mut self, table: &Path) -> io::Result<()> {
        if self.tables.remove(table.as_os_str()) { self.add(&Line::Remove(table.into())) } else { Ok(()) }
    }

    fn add(&mut self, line: &Line) -> io::Result<()> {
        match fs::create_dir(self.path.parent().expect("a note is in a folder")) {
            // This machine doesn't share the experiment's folder, so it doesn't share the user's tables either.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        let mut text = serde_json::to_vec(line)?;
        text.push(b'\n');
        self.is_written = true;
        File::options().append(true).create(true).open(&self.path)?.write_all(&text)
    }
}

/// The latest entry for each table. A run that has written no such rows has no note.
pub fn read_note(path: &Path) -> io::Result<Vec<DirectRows>> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        text => text?,
    };
    let mut entries = BTreeMap::new();
    // A line that a kill has cut short announces rows that were never written.
    for line in text.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n")) {
        match serde_json::from_slice(line)? {
            Line::Set(entry) => entries.insert(entry.table.clone(), entry),
            Line::Remove(table) => entries.remove(&table),
        };
    }
    Ok(entries.into_values().collect())
}
