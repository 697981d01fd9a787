//! Reads how much memory this process has, and how much more it can get.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// Memory of this process in bytes. A copy takes as much once it has changed all of it.
pub fn own_memory() -> u64 {
    field(Path::new("/proc/self/status"), "RssAnon:").unwrap_or_default() * 1024
}

/// Memory in bytes that the machine and the control groups of this process still have.
pub fn available_memory() -> u64 {
    Memory::of_process().map_or(0, |memory| memory.available)
}

/// Sizes in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Memory {
    pub total: u64,
    pub available: u64,
}

impl Memory {
    /// The memory of the machine, as far as the control groups of this process allow it.
    pub fn of_process() -> Option<Memory> {
        Memory::read(Path::new("/proc"), Path::new("/sys/fs/cgroup"))
    }

    /// As [`Memory::of_process`], from these folders of the kernel.
    pub fn read(proc: &Path, groups: &Path) -> Option<Memory> {
        let bytes = |name| Some(field(&proc.join("meminfo"), name)? * 1024);
        let of_machine = Memory { total: bytes("MemTotal:")?, available: bytes("MemAvailable:")? };
        let membership = std::fs::read_to_string(proc.join("self/cgroup")).unwrap_or_default();
        Some(memory_of_groups(groups, &membership).into_iter().fold(of_machine, Memory::least))
    }

    fn least(self, other: Memory) -> Memory {
        Memory { total: self.total.min(other.total), available: self.available.min(other.available) }
    }
}

/// Bytes that this process may still map under `ulimit -v`.
pub fn available_addresses() -> u64 {
    let mapped = || field(Path::new("/proc/self/status"), "VmSize:").unwrap_or_default() * 1024;
    getrlimit(Resource::As).current.map_or(u64::MAX, |limit| limit.saturating_sub(mapped()))
}

/// The least limit and room of a process's control groups, of version 2 or 1. The page cache counts as room.
fn memory_of_groups(root: &Path, membership: &str) -> Option<Memory> {
    let of_hierarchy = |line: &str| {
        let (controllers, own) = line.split_once(':')?.1.split_once(":/")?;
        let (mount, limit_file, usage) = match controllers {
            "" => (root.to_owned(), "memory.max", "anon "),
            _ if controllers.split(',').any(|name| name == "memory") => {
                (root.join(controllers), "memory.limit_in_bytes", "total_rss ")
            }
            _ => return None,
        };
        let of_group = |group: &Path| {
            let (limit, stat) = (mount.join(group).join(limit_file), mount.join(group).join("memory.stat"));
            // Version 1 also gives the limit of the groups above a container, which are not mounted in it.
            let limit =
                field(&limit, "").into_iter().chain(field(&stat, "hierarchical_memory_limit ")).min()?;
            Some(Memory {
                total: limit,
                available: limit.saturating_sub(field(&stat, usage).unwrap_or_default()),
            })
        };
        // A container can have its own group at the mount point, under the host's name for it.
        Path::new(own).ancestors().filter_map(of_group).reduce(Memory::least)
    };
    membership.lines().filter_map(of_hierarchy).reduce(Memory::least)
}

/// Reads the number after a name in a file of the kernel.
fn field(file: &Path, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available(membership: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        memory_of_groups(root.path(), membership).map(|memory| memory.available)
    }

    #[test]
    fn limits_of_both_versions_count() {
        let second = [
            ("job/step/memory.max", "max\n"),
            ("job/memory.max", "1000\n"),
            ("job/memory.stat", "anon 300\nfile 500\n"),
        ];
        assert_eq!(available("0::/job/step\n", &second), Some(700));
        let first = [
            ("memory/job/step/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/job/memory.limit_in_bytes", "1000\n"),
            ("memory/job/memory.stat", "rss 0\ntotal_cache 500\ntotal_rss 400\ntotal_rss_huge 0\n"),
        ];
        assert_eq!(available("5:cpu:/other\n4:memory:/job/step\n0::/\n", &first), Some(600));
        assert_eq!(available("5:cpu:/job\n0::/\n", &first), None);
        let container = [
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/memory.stat", "hierarchical_memory_limit 2000\ntotal_rss 100\n"),
        ];
        assert_eq!(available("4:memory:/docker/1f\n", &container), Some(1900));
    }
}
