//! Log lines that wait for the window, in files of their job. They have no numbers yet, so reports of other jobs can overtake them.
//!
//! An entry is a mark (u64) and a record. Before an entry moves to the spool, its mark changes from 0 to the number of its report.
//! After a crash, an entry has moved if the spool has that number.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use splay_protocol::session::{Report, ToController, decode};

use super::record::{HEADER_BYTES, encode_record, numbered_files, read_record};

const MARK_BYTES: u64 = 8;
const NOT_MOVED: u64 = 0;
const SUFFIX: &str = ".lines";

#[derive(Debug)]
struct BacklogFile {
    path: PathBuf,
    /// Offset of the first entry that has not moved.
    start: u64,
    end: u64,
    unsynced: bool,
}

#[derive(Debug)]
pub(super) struct LogBacklog {
    folder: PathBuf,
    /// Every job has a file, and every file has an entry that has not moved.
    jobs: BTreeMap<String, VecDeque<BacklogFile>>,
    last_file: u64,
    /// A file of this size gets no further entry.
    file_bytes: u64,
}

impl LogBacklog {
    /// Finds the entries of an earlier process. The spool has the reports below `next_report`.
    pub(super) fn open(folder: &Path, file_bytes: u64, next_report: u64) -> io::Result<LogBacklog> {
        let mut backlog =
            LogBacklog { folder: folder.to_owned(), jobs: BTreeMap::new(), last_file: 0, file_bytes };
        for number in numbered_files(folder, SUFFIX)? {
            backlog.last_file = number;
            let path = backlog.last_path();
            let file = open_file(&path)?;
            let (mut start, mut end) = (0, 0);
            while let Some(entry) = read_entry(&file, end)? {
                if entry.mark >= next_report {
                    // Another report can get this number.
                    write_mark(&file, end, NOT_MOVED);
                } else if entry.mark != NOT_MOVED {
                    start = entry.end;
                }
                end = entry.end;
            }
            if let Some(first) = read_entry(&file, start)? {
                let files = backlog.jobs.entry(first.report.event.job().to_owned()).or_default();
                files.push_back(BacklogFile { path, start, end, unsynced: true });
            } else {
                std::fs::remove_file(path)?;
            }
        }
        Ok(backlog)
    }

    fn last_path(&self) -> PathBuf {
        self.folder.join(format!("{:020}{SUFFIX}", self.last_file))
    }

    /// The jobs that have entries.
    pub(super) fn jobs(&self) -> impl Iterator<Item = &String> {
        self.jobs.keys()
    }

    pub(super) fn job_bytes(&self, job: &str) -> u64 {
        self.jobs.get(job).into_iter().flatten().map(|file| file.end - file.start).sum()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.jobs().map(|job| self.job_bytes(job)).sum()
    }

    /// Adds an encoded report.
    pub(super) fn push(&mut self, job: &str, body: &[u8]) -> io::Result<()> {
        let last = self.jobs.get_mut(job).and_then(VecDeque::back_mut);
        if let Some(last) = last.filter(|last| last.end < self.file_bytes) {
            return last.append(body);
        }
        self.last_file += 1;
        let mut file = BacklogFile { path: self.last_path(), start: 0, end: 0, unsynced: true };
        file.append(body).inspect_err(|_| drop(std::fs::remove_file(&file.path)))?;
        self.jobs.entry(job.to_owned()).or_default().push_back(file);
        Ok(())
    }

    /// Takes the oldest entry of a job, which becomes report `number`. After the last entry of a file, also returns the file's
    /// path: the caller removes it when the report is on the disk.
    pub(super) fn pop(&mut self, job: &str, number: u64) -> io::Result<(Option<Report>, Option<PathBuf>)> {
        let files = self.jobs.get_mut(job).expect("the caller has it from `jobs`");
        let report = files[0].take_first(number)?;
        let emptied = files.pop_front_if(|file| file.start >= file.end);
        if files.is_empty() {
            self.jobs.remove(job);
        }
        Ok((report, emptied.map(|file| file.path)))
    }

    /// Returns the files that have changed, and their folder.
    pub(super) fn take_unsynced(&mut self) -> io::Result<Vec<File>> {
        let mut changed = Vec::new();
        for file in self.jobs.values_mut().flatten().filter(|file| file.unsynced) {
            changed.push(File::open(&file.path)?);
            file.unsynced = false;
        }
        if !changed.is_empty() {
            changed.push(File::open(&self.folder)?);
        }
        Ok(changed)
    }
}

impl BacklogFile {
    fn append(&mut self, body: &[u8]) -> io::Result<()> {
        let entry = [&NOT_MOVED.to_le_bytes()[..], &encode_record(0, body)].concat();
        let file = open_file(&self.path)?;
        file.write_all_at(&entry, self.end).inspect_err(|_| drop(file.set_len(self.end)))?;
        self.end += entry.len() as u64;
        self.unsynced = true;
        Ok(())
    }

    /// Returns `None` for a damaged entry, and skips the rest of the file.
    fn take_first(&mut self, number: u64) -> io::Result<Option<Report>> {
        let file = open_file(&self.path)?;
        let Some(entry) = read_entry(&file, self.start)? else {
            tracing::error!(path = ?self.path, offset = self.start, "log lines are lost: their file is damaged");
            self.start = self.end;
            return Ok(None);
        };
        write_mark(&file, self.start, number);
        self.start = entry.end;
        self.unsynced = true;
        Ok(Some(entry.report))
    }
}

struct Entry {
    mark: u64,
    report: Report,
    end: u64,
}

fn read_entry(file: &File, offset: u64) -> io::Result<Option<Entry>> {
    let Some((_, body)) = read_record(file, offset + MARK_BYTES)? else { return Ok(None) };
    let Ok(ToController::Report(report)) = decode(&body) else { return Ok(None) };
    let mut mark = [0; MARK_BYTES as usize];
    file.read_exact_at(&mut mark, offset)?;
    let end = offset + MARK_BYTES + HEADER_BYTES + body.len() as u64;
    Ok(Some(Entry { mark: u64::from_le_bytes(mark), report, end }))
}

/// A full copy-on-write file system refuses this write. The lines must still move, because that frees space.
fn write_mark(file: &File, offset: u64, mark: u64) {
    if let Err(error) = file.write_all_at(&mark.to_le_bytes(), offset) {
        tracing::warn!(%error, "a crash can repeat log lines");
    }
}

fn open_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).truncate(false).read(true).write(true).mode(0o600).open(path)
}
