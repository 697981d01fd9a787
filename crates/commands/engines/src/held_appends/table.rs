//! One table whose new rows a real run holds back: the copy that takes them, and those of them that the real file has on loan.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use splay_drivers::disk::Appended;
use splay_files::Stamp;

use crate::report::direct_rows::{DirectRows, Note, last_row, lock_table};
use crate::report::loaded_program::sha256;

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
    loan: Option<Loan>,
}

struct Loan {
    /// Like the program's own stream, it follows the file if a command renames that.
    file: File,
    bytes: usize,
    entry: DirectRows,
}

impl HeldTable {
    pub fn new(name: &Path, path: &Path, original: &Path, copy: PathBuf) -> io::Result<HeldTable> {
        let stamp = Stamp::of(path);
        let start =
            if original.exists() { fs::copy(original, &copy)? } else { File::create(&copy).map(|_| 0)? };
        let (name, path) = (name.to_owned(), path.to_owned());
        Ok(HeldTable { name, path, copy, start, is_appended: false, stamp, loan: None })
    }

    pub fn is_open_as(&self, descriptor: RawFd) -> bool {
        let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
        identity(format!("/proc/self/fd/{descriptor}").as_ref())
            .is_some_and(|own| Some(own) == identity(&self.copy))
    }

    /// Whether someone else has changed the real file.
    pub fn is_changed(&self) -> bool {
        Stamp::of(&self.path) != self.stamp
    }

    pub fn is_lent(&self) -> bool {
        self.loan.is_some()
    }

    fn rows(&self) -> io::Result<Vec<u8>> {
        let (mut copy, mut rows) = (File::open(&self.copy)?, Vec::new());
        copy.seek(SeekFrom::Start(self.start))?;
        copy.read_to_end(&mut rows)?;
        Ok(rows)
    }

    /// Brings the real file up to date with the copy. `is_final`: the program will write to it by itself from now on.
    fn write_through(&mut self, is_final: bool, note: &mut Note) -> io::Result<&File> {
        let rows = self.rows()?;
        let mut loan = match self.loan.take() {
            Some(loan) => {
                loan.file.lock()?;
                loan
            }
            None => {
                let existed = self.path.exists();
                let file = lock_table(&self.path)?;
                let length = file.metadata()?.len();
                let offset = (existed || length > 0).then_some(length);
                let entry = DirectRows { table: self.path.clone().into(), offset, row: None, all_rows: None };
                Loan { file, bytes: 0, entry }
            }
        };
        // A kill can come before the new rows are written, so the entry keeps a row that is there for sure.
        loan.entry.row = last_row(&rows[..loan.bytes]).or_else(|| last_row(&rows));
        loan.entry.all_rows = if is_final { None } else { Some(sha256(&rows)) };
        note.set(&loan.entry)?;
        loan.file.write_all(&rows[loan.bytes..])?;
        loan.bytes = rows.len();
        self.stamp = Stamp::of(&self.path);
        loan.file.unlock()?;
        Ok(&self.loan.insert(loan).file)
    }

    /// Lets the real file have the rows so far, until [`HeldTable::take_back`].
    pub fn lend(&mut self, note: &mut Note) -> io::Result<()> {
        let bytes = fs::metadata(&self.copy)?.len().saturating_sub(self.start);
        if self.loan.as_ref().is_none_or(|loan| (loan.bytes as u64) < bytes) {
            self.write_through(false, note)?;
        }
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
        let (rows, mut header) = (self.rows()?, Vec::new());
        if is_examined {
            BufReader::new(File::open(&self.copy)?).read_until(b'\n', &mut header)?;
        }
        fs::remove_file(&self.copy)?;
        Ok(Appended { rows, header, has_written_header: is_examined && self.start == 0 })
    }
}
