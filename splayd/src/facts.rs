//! Reads the resources of the machine: kernel files and two system calls. Draws no conclusions.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};
use serde::Serialize;
use splay_drivers::system::memory::Memory;

/// Folders of kernel files. Tests use folders of their own.
#[derive(Debug, Clone)]
pub struct KernelFolders {
    pub proc: PathBuf,
    /// Mount point of the version 2 control groups.
    pub cgroup: PathBuf,
}

impl Default for KernelFolders {
    fn default() -> Self {
        KernelFolders { proc: PathBuf::from("/proc"), cgroup: PathBuf::from("/sys/fs/cgroup") }
    }
}

/// Resources of the machine. `None` means that a value is unknown; 0 never does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MachineFacts {
    /// Kernel release, for example `6.1.0-13-amd64`.
    pub kernel: Option<String>,
    /// Cores that this process may use.
    pub cores: Option<usize>,
    /// Memory that programs can get without swapping, in bytes.
    pub available_memory_bytes: Option<u64>,
    /// Total memory, in bytes.
    pub total_memory_bytes: Option<u64>,
    pub descriptors: Descriptors,
    /// Version of the Landlock interface; `None`: the kernel does not support it, or it is off.
    pub landlock_abi: Option<u32>,
    pub cgroup: Option<Cgroup>,
}

/// Limit on open descriptors of a process; `None`: unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Descriptors {
    /// Limit that applies.
    pub soft: Option<u64>,
    /// Limit up to which a process can raise the soft limit.
    pub hard: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Cgroup {
    /// Path inside the hierarchy.
    pub path: String,
    /// Controllers that child groups can use.
    pub controllers: Vec<String>,
    /// True if this process can create child groups and move processes there.
    pub delegated: bool,
}

impl MachineFacts {
    pub fn gather(sources: &KernelFolders) -> MachineFacts {
        let limit = getrlimit(Resource::Nofile);
        let memory = Memory::read(&sources.proc, &sources.cgroup);
        MachineFacts {
            kernel: fs::read_to_string(sources.proc.join("sys/kernel/osrelease"))
                .ok()
                .map(|text| text.trim().to_owned()),
            cores: std::thread::available_parallelism().ok().map(usize::from),
            available_memory_bytes: memory.map(|memory| memory.available),
            total_memory_bytes: memory.map(|memory| memory.total),
            descriptors: Descriptors { soft: limit.current, hard: limit.maximum },
            landlock_abi: landlock_abi(),
            cgroup: cgroup(sources),
        }
    }
}

/// Asks the kernel for its version of Landlock.
pub fn landlock_abi() -> Option<u32> {
    /// `LANDLOCK_CREATE_RULESET_VERSION`: the only request that needs no rule set.
    const ASK_VERSION: libc::c_uint = 1;
    // SAFETY: with this flag the kernel requires a null pointer and size 0. It reads no memory,
    // creates nothing, and returns a version or an error.
    let answer = unsafe {
        libc::syscall(
            libc::SYS_landlock_create_ruleset,
            std::ptr::null::<libc::c_void>(),
            0_usize,
            ASK_VERSION,
        )
    };
    u32::try_from(answer).ok().filter(|&version| version > 0)
}

/// Returns this process's group in the version 2 hierarchy.
fn cgroup(sources: &KernelFolders) -> Option<Cgroup> {
    let membership = fs::read_to_string(sources.proc.join("self/cgroup")).ok()?;
    // The line `0::/path` names the version 2 group; other lines are version 1 hierarchies.
    let path = membership.lines().find_map(|line| line.strip_prefix("0::"))?.to_owned();
    let folder = sources.cgroup.join(path.trim_start_matches('/'));
    let controllers = fs::read_to_string(folder.join("cgroup.controllers")).ok()?;
    let writable = |path: &Path| rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok();
    let delegated = writable(&folder)
        && ["cgroup.procs", "cgroup.subtree_control"].iter().all(|name| writable(&folder.join(name)));
    Some(Cgroup { path, controllers: controllers.split_whitespace().map(str::to_owned).collect(), delegated })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(root: &Path) -> KernelFolders {
        fs::create_dir_all(root.join("proc/self")).unwrap();
        fs::create_dir_all(root.join("cgroup/jobs/one")).unwrap();
        KernelFolders { proc: root.join("proc"), cgroup: root.join("cgroup") }
    }

    #[test]
    fn memory_is_read_in_bytes() {
        let root = tempfile::tempdir().unwrap();
        let sources = sources(root.path());
        fs::write(sources.proc.join("meminfo"), "MemTotal:  2048 kB\nMemAvailable:  1000 kB\n").unwrap();
        let memory = || {
            let facts = MachineFacts::gather(&sources);
            facts.total_memory_bytes.zip(facts.available_memory_bytes)
        };
        assert_eq!(memory(), Some((2048 * 1024, 1_024_000)));
        fs::write(sources.proc.join("self/cgroup"), "0::/jobs/one\n").unwrap();
        fs::write(sources.cgroup.join("jobs/memory.max"), "5000\n").unwrap();
        fs::write(sources.cgroup.join("jobs/memory.stat"), "anon 2000\n").unwrap();
        assert_eq!(memory(), Some((5000, 3000)), "the limit of a control group counts");
    }

    #[test]
    fn a_group_with_writable_files_is_delegated() {
        let root = tempfile::tempdir().unwrap();
        let sources = sources(root.path());
        fs::write(sources.proc.join("self/cgroup"), "1:name=systemd:/x\n0::/jobs/one\n").unwrap();
        let folder = sources.cgroup.join("jobs/one");
        assert_eq!(cgroup(&sources), None, "no controllers file: not a version 2 hierarchy");
        fs::write(folder.join("cgroup.controllers"), "cpu memory pids\n").unwrap();
        let found = cgroup(&sources).unwrap();
        assert_eq!(found.path, "/jobs/one");
        assert_eq!(found.controllers, ["cpu", "memory", "pids"]);
        assert!(!found.delegated, "its control files are absent");
        fs::write(folder.join("cgroup.procs"), "").unwrap();
        fs::write(folder.join("cgroup.subtree_control"), "").unwrap();
        assert!(cgroup(&sources).unwrap().delegated);
    }

    #[test]
    fn version_one_only_has_no_group() {
        let root = tempfile::tempdir().unwrap();
        let sources = sources(root.path());
        fs::write(sources.proc.join("self/cgroup"), "4:memory:/x\n").unwrap();
        assert_eq!(cgroup(&sources), None);
    }

    #[test]
    fn this_machine_has_cores_and_descriptors() {
        let facts = MachineFacts::gather(&KernelFolders::default());
        assert!(facts.cores.is_some_and(|cores| cores > 0));
        assert_ne!(facts.descriptors.soft, Some(0));
    }
}
