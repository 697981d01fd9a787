//! A folder with the state of a service: a log of changes, and regular snapshots. Each batch is on the disk before any
//! client gets an answer. A snapshot replaces the older log.
//!
//! `log-N` has the changes after the first N, in records of one batch each; `snapshot-N` has the state after N. A crash
//! of the machine can leave only the last record incomplete. None of its changes was acknowledged, so it is cut off.
//! Any other damage is an error, and never repaired.

mod record;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use splay_files::private;

use crate::member::Member;
use crate::service::{Entry, Service, State};
use record::{Batch, LogContent};

/// Default number of changes between two snapshots. Reading them again takes less than a second.
pub const SNAPSHOT_EVERY: u64 = 50_000;

/// An error in a folder.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    #[error("{action} `{}`: {source}", path.display())]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("`{}` is used by another process", .0.display())]
    Taken(PathBuf),
    #[error("`{}` is damaged at byte {offset}: {reason}", path.display())]
    Damaged { path: PathBuf, offset: u64, reason: String },
    #[error("`{}` has no log of the changes after number {after}", path.display())]
    Gap { path: PathBuf, after: u64 },
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DiskError {
    let path = path.to_owned();
    move |source| DiskError::File { action, path, source }
}

/// The folder of a running service.
#[derive(Debug)]
pub struct Disk {
    folder: PathBuf,
    /// Holds the lock of the folder.
    _lock: File,
    log: File,
    log_path: PathBuf,
    /// Number of written changes.
    written: u64,
    /// Number of changes at the last snapshot.
    at_snapshot: u64,
    every: u64,
    buffer: Vec<u8>,
}

/// Lists the files with this prefix by their numbers.
fn numbered(folder: &Path, prefix: &str) -> Result<Vec<(u64, PathBuf)>, DiskError> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed("read the folder", folder))? {
        let path = entry.map_err(failed("read the folder", folder))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix(prefix));
        if let Some(number) = name.and_then(|name| name.parse().ok()) {
            found.push((number, path));
        }
    }
    found.sort_unstable();
    Ok(found)
}

fn sync_folder(folder: &Path) -> Result<(), DiskError> {
    File::open(folder).and_then(|file| file.sync_all()).map_err(failed("write the folder", folder))
}

fn read(path: &Path) -> Result<Vec<u8>, DiskError> {
    // Earlier releases left their files readable by everybody.
    private::restrict(path).map_err(failed("protect", path))?;
    let mut bytes = Vec::new();
    File::open(path).and_then(|mut file| file.read_to_end(&mut bytes)).map_err(failed("read", path))?;
    Ok(bytes)
}

impl Disk {
    /// Opens or makes a folder, and restores its service as of `now` (nanoseconds since 1970). `every`:
    /// number of changes between two snapshots.
    pub fn open(folder: &Path, member: Member, now: i64, every: u64) -> Result<(Disk, Service), DiskError> {
        private::create_folder(folder).map_err(failed("make the folder", folder))?;
        let lock_path = folder.join("lock");
        let lock = private::options().truncate(false).write(true).open(&lock_path);
        let lock = lock.map_err(failed("open", &lock_path))?;
        flock(&lock, FlockOperation::NonBlockingLockExclusive)
            .map_err(|_| DiskError::Taken(folder.to_owned()))?;

        let mut service = match numbered(folder, "snapshot-")?.pop() {
            Some((_, path)) => {
                let state = record::snapshot(&read(&path)?).and_then(|state| {
                    Service::load(member, state, now).ok_or((0, "it is no tree of keys".to_owned()))
                });
                state.map_err(|(offset, reason)| DiskError::Damaged { path, offset, reason })?
            }
            None => Service::new(member, now),
        };
        let at_snapshot = service.applied();
        let logs = numbered(folder, "log-")?;
        let last = logs.len().saturating_sub(1);
        for (at, (_, path)) in logs.iter().enumerate() {
            replay(&mut service, path, at == last)?;
        }
        service.take_notices();
        let written = service.applied();
        let (log, log_path) = match logs.into_iter().next_back() {
            Some((_, path)) => {
                let log = OpenOptions::new().append(true).open(&path).map_err(failed("open", &path))?;
                (log, path)
            }
            None => new_log(folder, written)?,
        };
        let (folder, buffer) = (folder.to_owned(), Vec::new());
        Ok((Disk { folder, _lock: lock, log, log_path, written, at_snapshot, every, buffer }, service))
    }

    /// Writes changes in one batch, which is on the disk when the function returns. After an error the folder
    /// must be opened again.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), DiskError> {
        self.buffer.clear();
        record::write(&mut self.buffer, &Batch { first: self.written + 1, entries: entries.into() });
        let written = self.log.write_all(&self.buffer).and_then(|()| self.log.sync_data());
        written.map_err(failed("write", &self.log_path))?;
        self.written += entries.len() as u64;
        Ok(())
    }

    /// Whether a snapshot is due.
    pub fn wants_snapshot(&self) -> bool {
        self.written - self.at_snapshot >= self.every
    }

    /// Begins a new log. The caller then stores the snapshot of `state`, which has all written changes;
    /// another thread may do that.
    pub fn begin_snapshot(&mut self, state: State) -> Result<Snapshot, DiskError> {
        (self.log, self.log_path) = new_log(&self.folder, self.written)?;
        self.at_snapshot = self.written;
        Ok(Snapshot { folder: self.folder.clone(), number: self.written, state })
    }
}

/// A snapshot that is to be stored.
#[derive(Debug)]
pub struct Snapshot {
    folder: PathBuf,
    number: u64,
    state: State,
}

impl Snapshot {
    /// Writes the snapshot, then removes older files.
    pub fn store(self) -> Result<(), DiskError> {
        let Snapshot { folder, number, state } = self;
        let (path, new) = (folder.join(format!("snapshot-{number:020}")), folder.join("new-snapshot"));
        let bytes = record::snapshot_bytes(&state);
        let write = || {
            let mut file = private::create(&new)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            fs::rename(&new, &path)
        };
        write().map_err(failed("write", &new))?;
        sync_folder(&folder)?;
        for prefix in ["snapshot-", "log-"] {
            for (_, path) in numbered(&folder, prefix)?.into_iter().filter(|(older, _)| *older < number) {
                fs::remove_file(&path).map_err(failed("remove", &path))?;
            }
        }
        Ok(())
    }
}

fn new_log(folder: &Path, written: u64) -> Result<(File, PathBuf), DiskError> {
    let path = folder.join(format!("log-{written:020}"));
    let make = || {
        let mut file = private::options().append(true).open(&path)?;
        file.set_len(0)?;
        file.write_all(record::LOG)?;
        file.sync_all()?;
        Ok(file)
    };
    let file = make().map_err(failed("write", &path))?;
    sync_folder(folder)?;
    Ok((file, path))
}

/// Applies the changes of a log file.
fn replay(service: &mut Service, path: &Path, last: bool) -> Result<(), DiskError> {
    match repeat(service, &read(path)?) {
        Ok(()) => Ok(()),
        Err(ReplayError::Torn(at)) if last => cut(path, at),
        Err(ReplayError::Gap) => Err(DiskError::Gap { path: path.to_owned(), after: service.applied() }),
        Err(stopped) => {
            let (offset, reason) = stopped.damage();
            Err(DiskError::Damaged { path: path.to_owned(), offset: offset as u64, reason })
        }
    }
}

/// The reason why a log ends early.
enum ReplayError {
    /// The log ends within a record, at this byte.
    Torn(usize),
    /// Earlier changes are missing.
    Gap,
    Damaged(usize, &'static str),
}

impl ReplayError {
    fn damage(&self) -> (usize, String) {
        match self {
            ReplayError::Torn(at) => {
                (*at, "the log ends within a record, and goes on in another file".to_owned())
            }
            ReplayError::Gap => (0, "changes are missing".to_owned()),
            ReplayError::Damaged(at, reason) => (*at, (*reason).to_owned()),
        }
    }
}

/// Applies the changes of a log that the service does not have yet.
fn repeat(service: &mut Service, log: &[u8]) -> Result<(), ReplayError> {
    let mut at = 0;
    loop {
        let batch = match record::next(log, at) {
            LogContent::Batch(batch, next) => {
                at = next;
                batch
            }
            LogContent::End => return Ok(()),
            LogContent::Torn => return Err(ReplayError::Torn(at)),
            LogContent::Damaged(at, reason) => return Err(ReplayError::Damaged(at, reason)),
        };
        if batch.first > service.applied() + 1 {
            return Err(ReplayError::Gap);
        }
        let done = (service.applied() + 1 - batch.first) as usize;
        for entry in batch.entries.into_owned().into_iter().skip(done) {
            service.apply(entry, true);
        }
    }
}

/// Encodes changes, the first of which has this number, for storage outside a folder.
pub fn changes_bytes(first: u64, entries: &[Entry]) -> Vec<u8> {
    let mut bytes = Vec::new();
    record::write(&mut bytes, &Batch { first, entries: entries.into() });
    bytes
}

/// Encodes the whole state.
pub fn snapshot_bytes(state: &State) -> Vec<u8> {
    record::snapshot_bytes(state)
}

/// Restores a service as of `now` from the bytes of [`snapshot_bytes`], if there are any, and the later ones
/// of [`changes_bytes`]. The error names the damage.
pub fn restore(
    member: Member,
    now: i64,
    snapshot: Option<&[u8]>,
    changes: &[Vec<u8>],
) -> Result<Service, String> {
    let mut service = match snapshot {
        None => Service::new(member, now),
        Some(bytes) => {
            let state = record::snapshot(bytes).map_err(|(_, reason)| reason)?;
            Service::load(member, state, now).ok_or("it is no tree of keys")?
        }
    };
    let log = [&record::LOG[..], &changes.concat()].concat();
    repeat(&mut service, &log).map_err(|stopped| stopped.damage().1)?;
    service.take_notices();
    Ok(service)
}

/// Removes an incomplete record, or writes the beginning of an empty log.
fn cut(path: &Path, at: usize) -> Result<(), DiskError> {
    let cut = || {
        let mut file = OpenOptions::new().write(true).open(path)?;
        file.set_len(at as u64)?;
        if at == 0 {
            file.write_all(record::LOG)?;
        }
        file.sync_all()
    };
    cut().map_err(failed("write", path))
}
