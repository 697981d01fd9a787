//! Watches the free space of the disks for the database and for result files. Without room, log lines and result files are
//! no longer stored, so that the rest of the database can still grow and the controller goes on.
//!
//! Other programs can take the rest of the disk. For that case the data folder has two files of up to 16 MiB
//! each. The controller removes `ballast` and goes on with its space. It borrows the space of `ballast-spare`
//! only to start, to log users in and to delete data.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};
use tokio::time::Instant;

use crate::state::DiskRoom;
use crate::store::{Store, StoreError};

const INTERVAL: Duration = Duration::from_secs(1);

/// Space that logs and results leave free on a large disk.
const RESERVE_BYTES: u64 = 256 << 20;

/// The reserve of a small disk is this part of it.
const SMALL_DISK_PART: u64 = 10;

/// Largest size of the ballast, and its part of a small disk.
const BALLAST_BYTES: (u64, u64) = (16 << 20, 50);

/// Free and total bytes of a folder's disk; `None`: the system does not tell.
pub fn space(folder: &Path) -> Option<(u64, u64)> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    Some((disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize))
}

/// Space that must stay free.
pub fn reserve_of(total: u64, reserve: Option<u64>) -> u64 {
    reserve.unwrap_or_else(|| RESERVE_BYTES.min(total / SMALL_DISK_PART))
}

/// The log says that a full disk has room again when there is this much.
const RESUME_BYTES: u64 = 1 << 20;

/// With less free space, the write-ahead log of SQLite is emptied at each look. It keeps its largest size otherwise.
const SCARCE_BYTES: u64 = 2 * RESERVE_BYTES;

/// SQLite's write-ahead log is emptied above this size, whatever the free space.
const MAX_WRITE_AHEAD_BYTES: u64 = 64 << 20;

/// Free space that SQLite needs to open a database.
const OPEN_BYTES: u64 = 128 << 10;

/// Writes up to this size may use the reserve, so that programs without large inputs run on a nearly full disk.
const SMALL_WRITE_BYTES: u64 = 256 << 10;

fn ballast_bytes(total: u64) -> u64 {
    BALLAST_BYTES.0.min(total / BALLAST_BYTES.1)
}

/// A file that takes space for nothing, until the disk is full.
#[derive(Debug, Clone)]
struct Ballast(PathBuf);

impl Ballast {
    /// Grows the file to its size, or as far as the disk allows.
    fn fill(&self) {
        let Some((free, total)) = self.0.parent().and_then(space) else { return };
        let held = std::fs::metadata(&self.0).map_or(0, |file| file.len());
        let bytes = ballast_bytes(total).min(held + free);
        if bytes > held {
            let file = File::options().create(true).truncate(false).write(true).open(&self.0);
            if let Err(error) = file.and_then(|file| Ok(fallocate(&file, FallocateFlags::empty(), 0, bytes)?))
            {
                tracing::debug!("no ballast: {error}");
            }
        }
    }

    /// Returns true if the file was there.
    fn remove(&self) -> bool {
        std::fs::remove_file(&self.0).is_ok()
    }
}

/// The disk of an SQLite database. It has two files of ballast. The controller gives up the first one when other programs
/// fill the disk, and goes on with its space. It only borrows the second one, to start, to log in and to delete.
#[derive(Debug, Clone)]
pub struct DataDisk {
    /// Data folder; `None`: the database is elsewhere.
    folder: Option<PathBuf>,
    reserve: Option<u64>,
}

/// Space for a write to the database, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteRoom {
    /// Space that the database can fill with writes of this size.
    pub space: u64,
    /// True if the write fits, also while it is in the write-ahead log and in the database.
    pub fits: bool,
}

fn write_room(bytes: u64, (free, total): (u64, u64), reusable: u64, reserve: Option<u64>) -> WriteRoom {
    let kept = if bytes <= SMALL_WRITE_BYTES { ballast_bytes(total) / 4 } else { reserve_of(total, reserve) };
    let space = database_room((free, total), reusable, Some(kept));
    let peak = bytes + bytes.saturating_sub(reusable);
    WriteRoom { space, fits: bytes <= space && peak <= free.saturating_sub(kept / 2) }
}

impl DataDisk {
    /// `reserve` is the configured space that stays free.
    pub fn new(folder: Option<PathBuf>, reserve: Option<u64>) -> DataDisk {
        DataDisk { folder, reserve }
    }

    /// Free and total bytes; `None`: the controller does not know the disk.
    pub fn space(&self) -> Option<(u64, u64)> {
        self.folder.as_deref().and_then(space)
    }

    fn ballast(&self) -> Option<Ballast> {
        self.folder.as_ref().map(|folder| Ballast(folder.join("ballast")))
    }

    fn spare(&self) -> Option<Ballast> {
        self.folder.as_ref().map(|folder| Ballast(folder.join("ballast-spare")))
    }

    /// Removes the first ballast on a full disk, and creates both when there is room.
    pub fn adjust_ballast(&self) {
        let Some((free, total)) = self.space() else { return };
        if free < ballast_bytes(total) {
            self.drop_ballast();
        } else if free > 4 * ballast_bytes(total) {
            self.spare().iter().chain(&self.ballast()).for_each(Ballast::fill);
        }
    }

    /// Removes the first ballast, because the disk is full.
    pub fn drop_ballast(&self) {
        if let Some(ballast) = self.ballast().filter(Ballast::remove) {
            tracing::warn!("the disk is full: {} is removed, to go on", ballast.0.display());
        }
    }

    /// Opens the database, also on a full disk.
    pub async fn open(&self, url: &str) -> Result<Store, StoreError> {
        let is_full = self.space().is_some_and(|(free, _)| free < OPEN_BYTES);
        let borrowed = self.spare().filter(|spare| is_full && spare.remove());
        let store = Store::open(url).await;
        borrowed.iter().for_each(Ballast::fill);
        store
    }

    /// Makes a small change that must succeed on a full disk too.
    pub async fn insist<T, F>(&self, store: &Store, change: impl Fn() -> F) -> Result<T, StoreError>
    where
        F: Future<Output = Result<T, StoreError>>,
    {
        let spare = match (change().await, self.spare()) {
            (Err(error), Some(spare)) if error.is_full() => spare,
            (result, _) => return result,
        };
        spare.remove();
        let result = change().await;
        // First: a checkpoint can take all free space for earlier changes.
        spare.fill();
        store.shrink_write_ahead_log().await;
        spare.fill();
        result
    }

    /// Returns the space for a write of this size.
    pub async fn room_for(&self, store: &Store, bytes: u64) -> Result<WriteRoom, StoreError> {
        self.adjust_ballast();
        if bytes > SMALL_WRITE_BYTES {
            self.trim_write_ahead_log(store).await;
        }
        Ok(match self.space() {
            Some(space) => write_room(bytes, space, store.reusable_bytes().await?, self.reserve),
            None => WriteRoom { space: u64::MAX, fits: true },
        })
    }

    async fn trim_write_ahead_log(&self, store: &Store) {
        let Some(folder) = &self.folder else { return };
        if let Some((_, total)) = self.space() {
            // On a full disk, a checkpoint must fit into the spare ballast. Otherwise each deletion makes the log longer.
            store.checkpoint_at(ballast_bytes(total) / 2).await;
        }
        let log_bytes = std::fs::metadata(folder.join("controller.db-wal")).map_or(0, |log| log.len());
        if log_bytes > MAX_WRITE_AHEAD_BYTES || self.space().is_some_and(|(free, _)| free < SCARCE_BYTES) {
            store.shrink_write_ahead_log().await;
        }
    }
}

/// Room for log lines. `reusable` bytes of the database are free too, if the disk has room for its write-ahead log.
fn database_room((free, total): (u64, u64), reusable: u64, reserve: Option<u64>) -> u64 {
    let reserve = reserve_of(total, reserve);
    let can_write = free >= reserve / 2;
    free.saturating_sub(reserve) + if can_write { reusable } else { 0 }
}

/// Measures the free disk space. The hub does so between two commits: a value that had waited in its queue would not
/// count the reports before it, and their space would be given away twice.
#[derive(Debug)]
pub struct DiskWatch {
    pub data: DataDisk,
    /// Folder of result files; `None`: they are in the database.
    results: Option<PathBuf>,
    next_look: Instant,
    was_full: bool,
}

impl DiskWatch {
    /// Watches the disks of the data folder and of the result files. The first look is due at once.
    pub fn new(data: DataDisk, results: Option<PathBuf>) -> DiskWatch {
        DiskWatch { data, results, next_look: Instant::now(), was_full: false }
    }

    /// Time at which the next look is due.
    pub fn next_look(&self) -> Instant {
        self.next_look
    }

    /// Returns the room for logs and results.
    pub async fn look(&mut self, store: &Store) -> DiskRoom {
        self.data.adjust_ballast();
        self.data.trim_write_ahead_log(store).await;
        let reusable = store.reusable_bytes().await.unwrap_or(0);
        let (data, reserve) = (self.data.space(), self.data.reserve);
        let database = data.map_or(u64::MAX, |space| database_room(space, reusable, reserve));
        // The folder appears with the first result.
        let results = self.results.as_deref().and_then(|folder| folder.ancestors().find_map(space));
        let results =
            results.map_or(u64::MAX, |(free, total)| free.saturating_sub(reserve_of(total, reserve)));
        let least = if self.was_full { RESUME_BYTES } else { 1 };
        let full = database.min(results) < least;
        if full != self.was_full {
            if full {
                tracing::error!("the disk is nearly full: logs and results are not stored any more")
            } else {
                tracing::info!("the disk has room: logs and results are stored again")
            }
            self.was_full = full;
        }
        self.next_look = Instant::now() + INTERVAL;
        DiskRoom { database, results }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_the_disk_stays_free() {
        const MB: u64 = 1 << 20;
        let room = |free, total, reserve| database_room((free * MB, total * MB), 0, reserve) / MB;
        assert_eq!((room(255, 100_000, None), room(257, 100_000, None)), (0, 1));
        assert_eq!((room(3, 20, None), room(1, 20, None)), (1, 0));
        assert_eq!((room(1, 20, Some(2 * MB)), room(1, 20, Some(0))), (0, 1));
    }

    #[test]
    fn space_inside_the_database_counts_if_the_disk_has_some_left() {
        let room = |free| database_room((free, 1000), 500, Some(100));
        assert_eq!((room(160), room(60), room(40)), (560, 500, 0));
    }

    #[test]
    fn ballast_is_there_while_the_disk_has_room() {
        let folder = tempfile::tempdir().unwrap();
        DataDisk::new(Some(folder.path().to_owned()), None).adjust_ballast();
        for name in ["ballast", "ballast-spare"] {
            let size = std::fs::metadata(folder.path().join(name)).unwrap().len();
            assert!((1..=BALLAST_BYTES.0).contains(&size), "{name}: {size}");
        }
    }

    #[test]
    fn only_small_writes_use_the_reserve() {
        const MB: u64 = 1 << 20;
        let fits = |bytes, free, reusable| write_room(bytes, (free, 100_000 * MB), reusable, None).fits;
        assert!(fits(SMALL_WRITE_BYTES, 5 * MB, 0) && !fits(SMALL_WRITE_BYTES, 4 * MB, 0));
        assert!(fits(MB, 257 * MB, 0) && !fits(MB, 256 * MB, 0));
        // The write-ahead log needs space outside the database.
        assert!(fits(64 * MB, 200 * MB, 500 * MB) && !fits(64 * MB, 190 * MB, 500 * MB));
    }

    #[tokio::test]
    #[ignore = "full tier: slow"]
    async fn a_large_write_ahead_log_is_emptied() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open_file(&folder.path().join("controller.db")).await.unwrap();
        store.put_files(vec![("digest".to_owned(), vec![1; MAX_WRITE_AHEAD_BYTES as usize])]).await.unwrap();
        let log_bytes = || std::fs::metadata(folder.path().join("controller.db-wal")).unwrap().len();
        assert!(log_bytes() > MAX_WRITE_AHEAD_BYTES);
        DiskWatch::new(DataDisk::new(Some(folder.path().to_owned()), None), None).look(&store).await;
        assert_eq!(log_bytes(), 0);
    }
}
