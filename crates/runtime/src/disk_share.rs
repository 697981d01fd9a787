//! The part of a machine's disk that one job may hold.

use std::path::Path;
use std::sync::atomic::AtomicU64;

/// The last free space of a disk is divided among the seats. It has this size, or this part of a small disk.
const RESERVE_BYTES: u64 = 256 << 20;
const RESERVE_PART: u64 = 4;

/// The instances of one job on a machine.
#[derive(Debug)]
pub struct JobDisk {
    /// Size of all their files.
    pub bytes: AtomicU64,
    /// Their fraction of the machine's seats.
    pub seat_fraction: f64,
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
