//! The part of a machine's disk that one job may hold.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// The last free space of a disk is divided among the seats. It has this size, or this part of a small disk.
const RESERVE_BYTES: u64 = 256 << 20;
const RESERVE_PART: u64 = 4;

/// A file takes whole blocks of this size.
pub const BLOCK_BYTES: u64 = 4 << 10;

/// The free space is measured whenever a job has grown by another step of this size.
const STEP_BYTES: u64 = 64 << 10;

/// The files of one job on a machine.
#[derive(Debug)]
pub struct JobDisk {
    bytes: AtomicU64,
    /// The job's fraction of the machine's seats.
    seat_fraction: f64,
    /// Folders of ended instances, with their bytes. They stay until their results are sent.
    left: Mutex<Vec<(PathBuf, u64)>>,
}

impl JobDisk {
    /// `bytes`: the size of the job's input files.
    pub fn new(bytes: u64, seat_fraction: f64) -> JobDisk {
        JobDisk { bytes: AtomicU64::new(bytes), seat_fraction, left: Mutex::default() }
    }

    /// Changes the bytes in an instance's folder. False: the job may not hold so much, and its count is unchanged.
    pub fn resize(&self, folder: &Path, from: u64, to: u64) -> bool {
        let (before, growth) = (self.bytes.load(Ordering::Relaxed), to.saturating_sub(from));
        if before.saturating_add(growth) / STEP_BYTES > before / STEP_BYTES {
            self.forget_removed_folders();
            let after = self.bytes.load(Ordering::Relaxed).saturating_add(growth);
            if DiskSpace::of(folder).is_some_and(|disk| !disk.admits(after, growth, self.seat_fraction)) {
                return false;
            }
        }
        self.bytes.fetch_add(to.wrapping_sub(from), Ordering::Relaxed);
        true
    }

    /// Counts the bytes of an ended instance until its folder is removed.
    pub fn leave(&self, folder: PathBuf, bytes: u64) {
        if bytes > 0 {
            self.left.lock().unwrap_or_else(PoisonError::into_inner).push((folder, bytes));
        }
    }

    /// Hands the bytes that an ended instance has left in a folder to the instance that takes the folder over.
    pub fn take_over(&self, folder: &Path) -> u64 {
        let mut left = self.left.lock().unwrap_or_else(PoisonError::into_inner);
        left.extract_if(.., |(other, _)| other == folder).map(|(_, bytes)| bytes).sum()
    }

    fn forget_removed_folders(&self) {
        let mut left = self.left.lock().unwrap_or_else(PoisonError::into_inner);
        for (_, bytes) in left.extract_if(.., |(folder, _)| !folder.exists()) {
            self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
    }
}

/// Size and free space of a disk, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct DiskSpace {
    /// Space that an ordinary user can take.
    pub free: u64,
    /// Size of the disk.
    pub total: u64,
}

impl DiskSpace {
    /// Measures the disk of a folder; `None`: the system does not tell.
    pub fn of(folder: &Path) -> Option<DiskSpace> {
        let disk = rustix::fs::statvfs(folder).ok()?;
        Some(DiskSpace { free: disk.f_bavail * disk.f_frsize, total: disk.f_blocks * disk.f_frsize })
    }

    /// Whether a job with this fraction of the machine's seats may hold `held` bytes, of which `growth` are new.
    ///
    /// A job leaves as much as it holds. Many jobs could still fill the disk, so all seats together get only half of the reserve.
    pub fn admits(self, held: u64, growth: u64, seat_fraction: f64) -> bool {
        let (left, reserve) =
            (self.free.saturating_sub(growth), RESERVE_BYTES.min(self.total / RESERVE_PART));
        held <= left && (left >= reserve || held as f64 <= seat_fraction * (reserve / 2) as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_an_ended_instance_count_until_they_are_removed() {
        let (running, ended) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        // No disk has as much free.
        let job = JobDisk::new(1 << 60, 1.0);
        job.leave(ended.path().to_owned(), 1 << 60);
        assert!(!job.resize(running.path(), 0, STEP_BYTES));
        drop(ended);
        assert!(job.resize(running.path(), 0, STEP_BYTES));
    }
}
