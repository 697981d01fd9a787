//! Copies of this process, with which runs share their beginning, and the memory that limits their number.

use std::io;
use std::path::Path;

use rustix::process::{getpid, set_child_subreaper};
pub use splay_runtime::fork::{fork, leave};

/// Makes this process the parent of its descendants when their own parents end, so that it can wait for them.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// Memory of this process in bytes. A copy takes as much once it has changed all of it.
pub fn own_memory() -> u64 {
    field(Path::new("/proc/self/status"), "RssAnon:").unwrap_or_default() * 1024
}

/// Memory in bytes that the machine and the control groups of this process still have.
pub fn available_memory() -> u64 {
    let of_machine = field(Path::new("/proc/meminfo"), "MemAvailable:").unwrap_or_default() * 1024;
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let of_group = |group: &Path| {
        let limit = field(&group.join("memory.max"), "")?;
        Some(limit.saturating_sub(field(&group.join("memory.stat"), "anon ")?))
    };
    Path::new("/sys/fs/cgroup").join(own).ancestors().filter_map(of_group).fold(of_machine, u64::min)
}

/// Reads the number behind a name in a file of the kernel.
fn field(file: &Path, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}
