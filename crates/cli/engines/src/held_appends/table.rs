//! One table whose new rows a real run holds back: the copy that takes them, and those of them that the real file has on loan.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use splay_drivers::disk::Appended;
use splay_files::Stamp;

use crate::report::direct_rows::{DirectRows, Note, last_row, open_table};

pub(super) struct HeldTable {
    /// As the program wrote it.
    pub name: PathBuf,
    /// The absolute path of the real file.
    path: PathBuf,
    pub copy: PathBuf,
    /// The length of the original.
    start: u64,
    /// Until an instance appends to a file that the run has created, it may be something other than a shared table.
    pub is_appended: bool,
    /// Of the real file, as this run has found or left it.
    stamp: Stamp,
    /// A shell command has run since the copy was made.
    is_exposed: bool,
    loan: Option<Loan>,
}

struct Loan {
    /// Like the program's own stream, it follows the file if a command renames that.
    file: File,
    bytes: u64,
    hash: Sha256,
    entry: DirectRows,
}

impl HeldTable {
    pub fn new(name: &Path, path: &Path, original: &Path, copy: PathBuf) -> io::Result<HeldTable> {
        let stamp = Stamp::of(path);
        let start =
            if original.exists() { fs::copy(original, &copy)? } else { File::create(&copy).map(|_| 0)? };
        let (name, path) = (name.to_owned(), path.to_owned());
        Ok(HeldTable { name, path, copy, start, is_appended: false, stamp, is_exposed: false, loan: None })
    }

    pub fn is_open_as(&self, descriptor: RawFd) -> bool {
        let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
        identity(format!("/proc/self/fd/{descriptor}").as_ref())
            .is_some_and(|own| Some(own) == identity(&self.copy))
    }

    /// Whether a shell command has changed the real file, which puts the copy out of date.
    pub fn is_changed(&self) -> bool {
        self.is_exposed && Stamp::of(&self.path) != self.stamp
    }

    fn rows_after(&self, bytes: u64) -> io::Result<Vec<u8>> {
        let (mut copy, mut rows) = (File::open(&self.copy)?, Vec::new());
        copy.seek(SeekFrom::Start(self.start + bytes))?;
        copy.read_to_end(&mut rows)?;
        Ok(rows)
    }

    /// Brings the real file up to date with the copy. `is_final`: the program will write to it by itself from now on.
    fn write_through(&mut self, is_final: bool, note: &mut Note) -> io::Result<&File> {
        let mut loan = match self.loan.take() {
            Some(loan) => loan,
            None => {
                let existed = self.path.symlink_metadata().is_ok();
                let file = open_table(&self.path)?;
                let offset = if existed { Some(file.metadata()?.len()) } else { None };
                let entry = DirectRows { table: self.path.clone().into(), offset, row: None, all_rows: None };
                Loan { file, bytes: 0, hash: Sha256::new(), entry }
            }
        };
        let rows = self.rows_after(loan.bytes)?;
        if !rows.is_empty() && loan.file.metadata()?.nlink() == 0 {
            // An editor or `sed -i` has put another file in its place.
            loan.file = open_table(&self.path)?;
        }
        // A kill can come before the new rows are written, so the entry keeps an old one. The very first may be a header.
        let newest = last_row(&rows);
        if loan.entry.row.is_none() {
            loan.entry.row.clone_from(&newest);
        }
        loan.hash.update(&rows);
        loan.entry.all_rows = if is_final { None } else { Some(hex::encode(loan.hash.clone().finalize())) };
        note.set(&loan.entry)?;
        loan.file.write_all(&rows)?;
        loan.bytes += rows.len() as u64;
        loan.entry.row = newest.or(loan.entry.row);
        self.stamp = Stamp::of(&self.path);
        Ok(&self.loan.insert(loan).file)
    }

    /// Lets the real file have the rows so far, until [`HeldTable::take_back`].
    pub fn lend(&mut self, note: &mut Note) -> io::Result<()> {
        let bytes = fs::metadata(&self.copy)?.len().saturating_sub(self.start);
        let is_behind = match &self.loan {
            Some(loan) => loan.bytes < bytes,
            None => bytes > 0 || self.stamp == Stamp::Missing,
        };
        if is_behind {
            self.write_through(false, note)?;
        }
        self.is_exposed = true;
        Ok(())
    }

    /// Returns whether the real file is without this run's rows.
    pub fn take_back(&self) -> io::Result<bool> {
        self.loan.as_ref().map_or(Ok(true), |loan| loan.entry.take_back())
    }

    /// Gives the real file its rows for good, and lets the open streams go on in it.
    pub fn release(mut self, descriptors: &[RawFd], note: &mut Note) -> io::Result<()> {
        let open: Vec<RawFd> = descriptors.iter().copied().filter(|own| self.is_open_as(*own)).collect();
        let file = self.write_through(true, note)?;
        for descriptor in open {
            // SAFETY: the descriptor stays open, and only refers to another file. It appends to both.
            if unsafe { libc::dup2(file.as_raw_fd(), descriptor) } < 0 {
                return Err(io::Error::last_os_error());
            }
        }
        fs::remove_file(&self.copy)
    }

    /// `is_examined`: the program may have looked whether the table needs a header.
    pub fn take(&self, is_examined: bool) -> io::Result<Appended> {
        let (rows, mut header) = (self.rows_after(0)?, Vec::new());
        if is_examined {
            BufReader::new(File::open(&self.copy)?).read_until(b'\n', &mut header)?;
        }
        fs::remove_file(&self.copy)?;
        Ok(Appended { rows, header, has_written_header: is_examined && self.start == 0 })
    }
}
