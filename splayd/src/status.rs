//! Status of the machine, for the controller.

use std::fs;
use std::path::Path;

use splay_drivers::disk_share::DiskSpace;
use splay_drivers::system::memory::Memory;
use splay_protocol::session::Status;

/// Reads load, memory, disk and uptime. `data` is a folder on the disk that counts.
pub fn read_status(data: &Path) -> Status {
    let memory = Memory::of_process().unwrap_or_default();
    let uptime = fs::read_to_string("/proc/uptime").unwrap_or_default();
    Status {
        load_milli: parse_load(&fs::read_to_string("/proc/loadavg").unwrap_or_default()),
        free_memory_bytes: memory.available,
        memory_bytes: memory.total,
        free_disk_bytes: DiskSpace::of(data).map_or(0, |disk| disk.free),
        uptime_seconds: uptime.split('.').next().and_then(|text| text.parse().ok()).unwrap_or(0),
        ..Status::default()
    }
}

/// Free space that a job needs at least, and its part of a small disk.
const LEAST_FREE_BYTES: (u64, u64) = (64 << 20, 20);

/// True if a folder's disk has no room for a job.
pub fn is_disk_full(folder: &Path) -> bool {
    DiskSpace::of(folder).is_some_and(|disk| !has_room_for(disk, 0))
}

/// True if there is room for a job beside this many bytes.
pub fn has_room_for(disk: DiskSpace, bytes: u64) -> bool {
    disk.free >= LEAST_FREE_BYTES.0.min(disk.total / LEAST_FREE_BYTES.1).saturating_add(bytes)
}

fn parse_load(text: &str) -> (u64, u64, u64) {
    let mut averages =
        text.split(' ').map(|word| (word.parse::<f64>().unwrap_or(0.0) * 1000.0).round() as u64);
    let mut next = || averages.next().unwrap_or(0);
    (next(), next(), next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_is_in_thousandths() {
        assert_eq!(parse_load("0.52 1.05 12.00 1/234 5678\n"), (520, 1050, 12_000));
        assert_eq!(parse_load(""), (0, 0, 0));
    }

    #[test]
    fn this_machine_has_memory_and_disk() {
        let status = read_status(Path::new("/"));
        assert!(status.memory_bytes > 0 && status.free_disk_bytes > 0 && status.uptime_seconds > 0);
    }
}
