//! Puts the files that a simulation has produced into the current folder.
//!
//! Each instance writes to a folder of its own, so that it can't see another's state. A file that no instance reads is a result,
//! though, and the user expects it where `splay run` would have left it. If several instances have written one, the result has all
//! their rows, in the order in which they were written.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{FileUse, SimulatedDisk, absolute};

/// The places in a file at which the program has ended a line.
#[derive(Debug, Clone, Default)]
pub(super) struct RowLog {
    /// Each offset, and its turn among the rows of all instances.
    ends: Vec<(u64, u64)>,
    /// The program has moved in the file, which is one way to see whether it needs a header.
    pub has_moved: bool,
}

impl RowLog {
    pub fn add(&mut self, end: u64) {
        /// A simulation runs its instances in the order of virtual time.
        static TURNS: AtomicU64 = AtomicU64::new(0);
        if self.ends.last().is_none_or(|&(last, _)| last < end) {
            self.ends.push((end, TURNS.fetch_add(1, Ordering::Relaxed)));
        }
    }

    /// Forgets the rows that a crash or the program has removed.
    pub fn truncate(&mut self, bytes: u64) {
        self.ends.truncate(self.ends.partition_point(|&(end, _)| end <= bytes));
    }
}

/// One instance's version of a result.
#[derive(Debug)]
struct Part {
    path: PathBuf,
    file_use: FileUse,
    rows: RowLog,
}

#[derive(Debug)]
pub struct ResultFile {
    /// The name that the program gave.
    pub name: PathBuf,
    parts: Vec<Part>,
}

/// The files that some instance has written under a relative name, and that none has read.
pub fn result_files<'a>(disks: impl Iterator<Item = &'a SimulatedDisk>) -> Vec<ResultFile> {
    let mut parts: BTreeMap<PathBuf, Vec<Part>> = BTreeMap::new();
    for disk in disks {
        let Some(folder) = &disk.own_folder else { continue };
        let state = disk.state.borrow();
        for (within, file_use) in folder.uses() {
            let path = folder.path_within(&within);
            let rows = state.by_path.get(&absolute(&path)).map(|&file| state.files[file].rows.clone());
            parts.entry(within).or_default().push(Part { path, file_use, rows: rows.unwrap_or_default() });
        }
    }
    let mut results = Vec::new();
    for mut parts in parts.into_values() {
        parts.retain(|part| part.file_use.reads || part.file_use.writes);
        if parts.iter().all(|part| part.file_use.is_output() && part.file_use.name.is_relative()) {
            parts.retain(|part| part.path.is_file());
            results.extend(
                parts.first().map(|first| first.file_use.name.clone()).map(|name| ResultFile { name, parts }),
            );
        }
    }
    results
}

/// What the instances of a run have appended to a file.
#[derive(Debug)]
pub struct Appended {
    pub rows: Vec<u8>,
    /// The file's first line, if the program may have looked whether it has to write a header. Otherwise it's empty.
    pub header: Vec<u8>,
    /// The run has found the file empty, so `rows` begin with `header`.
    pub has_written_header: bool,
}

impl Part {
    /// No instance sees another's file, so each one that looks before writing a header will write it.
    fn has_looked(&self) -> bool {
        self.file_use.probes || self.rows.has_moved
    }

    /// The length of what it has inherited from the current folder.
    fn start(&self, content: &[u8]) -> usize {
        (self.file_use.appends_after.unwrap_or(0) as usize).min(content.len())
    }
}

impl ResultFile {
    /// Whether the instances have only appended to it.
    pub fn is_appended(&self) -> bool {
        self.parts.iter().all(|part| part.file_use.appends_after.is_some())
    }

    fn contents(&self) -> io::Result<Vec<Vec<u8>>> {
        self.parts.iter().map(|part| fs::read(&part.path)).collect()
    }

    /// Returns the new rows of a file that [is appended](ResultFile::is_appended). The instances' folders keep only these, or the
    /// results of many runs would grow with the square of their number.
    pub fn take_appended(&self) -> io::Result<Appended> {
        let contents = self.contents()?;
        let parts = || self.parts.iter().zip(contents.iter().map(Vec::as_slice));
        let mut appended =
            Appended { rows: merge(parts()).concat(), header: Vec::new(), has_written_header: false };
        if let Some((part, content)) = parts().find(|(part, _)| part.has_looked()) {
            appended.has_written_header = part.start(content) == 0;
            let table = if appended.has_written_header { &appended.rows[..] } else { content };
            appended.header = first_line(table).to_vec();
        }
        for (part, content) in parts().filter(|(part, content)| part.start(content) > 0) {
            fs::write(&part.path, &content[part.start(content)..])?;
        }
        Ok(appended)
    }

    pub fn save(&self) -> io::Result<()> {
        if self.is_appended() {
            let rows = self.take_appended()?.rows;
            // Other runs may add to the same file, so this has to be a single write.
            return File::options().append(true).create(true).open(&self.name)?.write_all(&rows);
        }
        if let [part] = &self.parts[..] {
            return fs::copy(&part.path, &self.name).map(drop);
        }
        let contents = self.contents()?;
        let mut file = BufWriter::new(File::create(&self.name)?);
        for row in merge(self.parts.iter().zip(contents.iter().map(Vec::as_slice))) {
            file.write_all(row)?;
        }
        file.flush()
    }
}

fn first_line(text: &[u8]) -> &[u8] {
    text.split_inclusive(|&byte| byte == b'\n').next().unwrap_or_default()
}

/// What the instances have added, in the order of time. Unfinished rows come last, so that they don't spoil the others.
fn merge<'a>(parts: impl Iterator<Item = (&'a Part, &'a [u8])>) -> Vec<&'a [u8]> {
    let mut rows = Vec::new();
    for (part, content) in parts {
        let mut start = part.start(content);
        for &(end, turn) in part.rows.ends.iter().chain([&(content.len() as u64, u64::MAX)]) {
            if let Some(row) = content.get(start..end as usize).filter(|row| !row.is_empty()) {
                rows.push((turn, row, part.has_looked() && start == 0));
                start = end as usize;
            }
        }
    }
    rows.sort_by_key(|&(turn, ..)| turn);
    let header = rows.first().map(|&(_, row, _)| first_line(row));
    let mut merged = Vec::new();
    for (_, row, may_have_header) in rows {
        let repeated = if may_have_header && !merged.is_empty() { header } else { None };
        merged.push(repeated.and_then(|header| row.strip_prefix(header)).unwrap_or(row));
    }
    merged
}
