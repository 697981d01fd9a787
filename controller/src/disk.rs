//! Watches the free space of the disks for the database and for result files. Without room, log lines and result files are
//! no longer stored, so that the rest of the database can still grow and the controller goes on.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};
use tokio::time::Instant;

use crate::state::DiskRoom;
use crate::store::Store;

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

/// A file that takes space for nothing. When other programs have filled the disk, its removal lets the controller start, and
/// remove data.
#[derive(Debug, Clone)]
pub struct Ballast(PathBuf);

impl Ballast {
    /// Returns the ballast of a data folder.
    pub fn in_folder(data: &Path) -> Ballast {
        Ballast(data.join("ballast"))
    }

    /// Removes the file on a full disk, and creates it when there is room again.
    pub fn adjust(&self) {
        let Some((free, total)) = self.0.parent().and_then(space) else { return };
        let bytes = BALLAST_BYTES.0.min(total / BALLAST_BYTES.1);
        if free < bytes {
            if std::fs::remove_file(&self.0).is_ok() {
                tracing::warn!("the disk is full: {} is removed, to go on", self.0.display());
            }
        } else if free > 4 * bytes && !self.0.exists() {
            let made = File::create(&self.0)
                .and_then(|file| Ok(fallocate(&file, FallocateFlags::empty(), 0, bytes)?));
            if let Err(error) = made {
                tracing::debug!("no ballast: {error}");
                let _ = std::fs::remove_file(&self.0);
            }
        }
    }
}

/// Room for log lines. `reusable` bytes of the database are free too, if the disk has room for its write-ahead log.
fn database_room((free, total): (u64, u64), reusable: u64, reserve: Option<u64>) -> (u64, bool) {
    let reserve = reserve_of(total, reserve);
    let can_write = free >= reserve / 2;
    (free.saturating_sub(reserve) + if can_write { reusable } else { 0 }, can_write)
}

/// Measures the free disk space. The hub does so between two commits: a value that had waited in its queue would not
/// count the reports before it, and their space would be given away twice.
#[derive(Debug)]
pub struct DiskWatch {
    /// Data folder; `None`: the database is elsewhere.
    data: Option<PathBuf>,
    /// Folder of result files; `None`: they are in the database.
    results: Option<PathBuf>,
    reserve: Option<u64>,
    next_look: Instant,
    was_full: bool,
}

impl DiskWatch {
    /// Watches the disks of the data folder and of the result files. The first look is due at once.
    pub fn new(data: Option<PathBuf>, results: Option<PathBuf>, reserve: Option<u64>) -> DiskWatch {
        DiskWatch { data, results, reserve, next_look: Instant::now(), was_full: false }
    }

    /// Time at which the next look is due.
    pub fn next_look(&self) -> Instant {
        self.next_look
    }

    /// Returns the room for logs and results.
    pub async fn look(&mut self, store: &Store) -> DiskRoom {
        if let Some(data) = &self.data {
            Ballast::in_folder(data).adjust();
            if space(data).is_some_and(|(free, _)| free < SCARCE_BYTES) {
                store.shrink_write_ahead_log().await;
            }
        }
        let reusable = store.reusable_bytes().await.unwrap_or(0);
        let data = self.data.as_deref().and_then(space);
        let (database, reusable) =
            data.map_or((u64::MAX, true), |space| database_room(space, reusable, self.reserve));
        // The folder appears with the first result.
        let results = self.results.as_deref().and_then(|folder| folder.ancestors().find_map(space));
        let results =
            results.map_or(u64::MAX, |(free, total)| free.saturating_sub(reserve_of(total, self.reserve)));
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
        DiskRoom { database, reusable, results }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_the_disk_stays_free() {
        const MB: u64 = 1 << 20;
        let room = |free, total, reserve| database_room((free * MB, total * MB), 0, reserve).0 / MB;
        assert_eq!((room(255, 100_000, None), room(257, 100_000, None)), (0, 1));
        assert_eq!((room(3, 20, None), room(1, 20, None)), (1, 0));
        assert_eq!((room(1, 20, Some(2 * MB)), room(1, 20, Some(0))), (0, 1));
    }

    #[test]
    fn space_inside_the_database_counts_if_the_disk_has_some_left() {
        let room = |free| database_room((free, 1000), 500, Some(100));
        assert_eq!((room(160), room(60), room(40)), ((560, true), (500, true), (0, false)));
    }

    #[test]
    fn ballast_is_there_while_the_disk_has_room() {
        let folder = tempfile::tempdir().unwrap();
        let ballast = Ballast::in_folder(folder.path());
        ballast.adjust();
        let size = std::fs::metadata(folder.path().join("ballast")).unwrap().len();
        assert!((1..=BALLAST_BYTES.0).contains(&size), "{size}");
    }
}
