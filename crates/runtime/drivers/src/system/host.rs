//! The name and the hardware of this machine, for reports.

use std::fs::read_to_string;
use std::path::Path;

use splay_model::host::HostRecord;

use super::file_system::FileSystem;

pub fn name() -> String {
    read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

/// Its processor, its number of cores and its kernel.
pub fn description() -> String {
    let HostRecord { cpu, cores, kernel, .. } = record(name(), Path::new("/"));
    format!("{cpu}, {cores} cores, Linux {kernel}")
}

/// Describes this machine, whose instances keep their files in `folder`.
pub fn record(machine: String, folder: &Path) -> HostRecord {
    let processors = read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": ").map(|(_, name)| name));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let system = read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    HostRecord {
        machine,
        cpu: model.unwrap_or("unknown CPU").to_owned(),
        cores,
        kernel: system.trim().to_owned(),
        file_system: FileSystem::of(folder).to_string(),
    }
}
