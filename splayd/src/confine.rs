//! Limits that the operating system puts on jobd. They hold even if a program takes over the
//! runtime. Splayd plans them, and jobd applies them while it has one thread. Splayd applies
//! everything that the machine supports, and reports the rest.

pub mod cgroup;
mod files;
mod syscalls;

use std::io;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};
use splay_drivers::real::machine::LocalService;
use splay_drivers::real::perimeter::MAX_UNPROVEN_CONNECTIONS;
use splay_model::Limits;

use crate::config::Config;
use crate::facts::{KernelFolders, MachineFacts, landlock_abi};
use crate::user::{Account, Caller};

/// Memory of jobd without its instances: code, stacks of workers, buffers.
const JOBD_MEMORY_BYTES: u64 = 512 << 20;

/// Memory of an instance besides its Lua heap: the VM itself, buffers of sockets and TLS.
const INSTANCE_OVERHEAD_BYTES: u64 = 4 << 20;

/// Descriptors of jobd without its instances.
const JOBD_DESCRIPTORS: u64 = 256;

/// Threads of jobd besides its workers, and those of the process that looks up names. Some room is left.
const JOBD_THREADS: u64 = 64;

/// Threads of a worker: its own, its watchdog, and up to four that wait for names.
const WORKER_THREADS: u64 = 6;

/// Least limit for the threads and processes of jobd's user, over all jobs.
const MIN_USER_PROCESSES: u64 = 4096;

/// Limits of one jobd process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct Confinement {
    /// Process identifier of splayd. The kernel kills jobd when splayd ends.
    pub parent: u32,
    /// User and group that jobd runs as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<Account>,
    /// Folders that jobd may read.
    pub read: Vec<PathBuf>,
    /// Folders that jobd may change.
    pub write: Vec<PathBuf>,
    /// Ports that TCP sockets may bind: first port and count.
    pub ports: Vec<(u16, u16)>,
    pub unix_sockets: UnixSockets,
    /// `None`: the job has no native libraries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native: Option<NativeRules>,
    /// Limit for private memory (`RLIMIT_DATA`).
    pub data_bytes: u64,
    /// Limit for open descriptors.
    pub descriptors: u64,
    /// Limit for the size of one file.
    pub file_bytes: u64,
    /// Limit for the threads and processes of the job.
    pub processes: u64,
    /// Limit for the threads and processes of jobd's user, over all jobs.
    pub user_processes: u64,
}

/// The Unix sockets to which a process may connect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnixSockets {
    /// The C library's name services have theirs in many places.
    All,
    /// These sockets, and those in these folders.
    Only(Vec<PathBuf>),
}

impl Default for UnixSockets {
    fn default() -> Self {
        UnixSockets::Only(Vec::new())
    }
}

/// What the kernel has to enforce for a job whose native libraries bypass the sandbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeRules {
    /// First and last port that splayd gives to jobs. Among those, UDP sockets may only bind the job's own.
    pub machine_ports: (u16, u16),
    /// 1: the job must not run without Landlock and seccomp.
    pub required: u8,
}

impl Confinement {
    /// Adds the descriptors of a private job: at each port an epoll, and the connections that wait for their proof.
    pub fn add_gates(&mut self) {
        let ports: u64 = self.ports.iter().map(|(_, count)| u64::from(*count)).sum();
        self.descriptors = self.descriptors.saturating_add(ports * (MAX_UNPROVEN_CONNECTIONS as u64 + 2));
    }
}

/// Limit for the threads of a job, which the kernel counts as processes.
fn max_processes(workers: u32, instances: u64, traffic_threads: u32) -> u64 {
    let traffic = if traffic_threads == 0 { 0 } else { u64::from(traffic_threads) * 2 };
    JOBD_THREADS + u64::from(workers) * WORKER_THREADS + instances * traffic
}

/// Plans the limits of a jobd process whose seats have these first ports.
pub fn plan_limits(
    config: &Config,
    files: &Path,
    instances_folder: &Path,
    limits: &Limits,
    seats: &[u16],
    workers: u32,
) -> Confinement {
    let instances = seats.len() as u64;
    // Each job has a seat and each worker an instance, at least.
    let all_jobs = u64::from(config.max_instances)
        * max_processes(1, 1, config.maxima.traffic_threads.max(limits.traffic_threads));
    let each = limits.max_memory_bytes.saturating_add(INSTANCE_OVERHEAD_BYTES);
    let descriptors = u64::from(limits.max_sockets) * 2 + u64::from(limits.max_file_descriptors);
    let unix_socket = |service: &LocalService| match service {
        LocalService::Unix(path) => Some(path.clone()),
        _ => None,
    };
    Confinement {
        parent: std::process::id(),
        user: config.worker,
        unix_sockets: UnixSockets::Only(config.local_services.iter().filter_map(unix_socket).collect()),
        native: None,
        read: vec![files.to_owned()],
        write: vec![instances_folder.to_owned()],
        ports: seats.iter().map(|&port| (port, limits.ports)).collect(),
        data_bytes: each.saturating_mul(instances).saturating_add(JOBD_MEMORY_BYTES),
        descriptors: descriptors.saturating_mul(instances).saturating_add(JOBD_DESCRIPTORS),
        file_bytes: limits.max_disk_bytes.max(1 << 20),
        processes: max_processes(workers, instances, limits.traffic_threads),
        user_processes: all_jobs.max(MIN_USER_PROCESSES),
    }
}

/// Confines this process, which must have one thread. Returns the limits that could not be applied.
/// An error means that a required limit failed.
pub fn enter(confinement: &Confinement) -> io::Result<Vec<String>> {
    let mut missing = Vec::new();
    let mut note = |what: &str, outcome: Result<(), String>| {
        if let Err(error) = outcome {
            missing.push(format!("{what}: {error}"));
        }
    };
    // In a session of its own, jobd gets no signals of splayd's terminal. The call fails if jobd
    // was started by hand and leads a session already.
    let _ = rustix::process::setsid();
    if let Some(account) = confinement.user {
        account.enter()?;
    }
    die_with_parent(confinement.parent)?;
    note("no new privileges", set_process_option(libc::PR_SET_NO_NEW_PRIVS, 1));
    for (what, resource, limit) in [
        ("core files", Resource::Core, 0),
        ("memory", Resource::Data, confinement.data_bytes),
        ("descriptors", Resource::Nofile, confinement.descriptors),
        ("file size", Resource::Fsize, confinement.file_bytes),
        ("processes", Resource::Nproc, confinement.user_processes),
    ] {
        note(what, set_limit(resource, limit).map_err(|error| error.to_string()));
    }
    // With the signal ignored, a write beyond the file size returns an error.
    // SAFETY: ignores a signal; no handler is involved.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
    // Before Landlock could tell Unix sockets apart, the only choice is between all and none.
    let has_unix_sockets = confinement.unix_sockets == UnixSockets::All || files::confines_unix_sockets();
    let is_required = confinement.native.is_some_and(|native| native.required == 1);
    for (what, outcome) in
        [("Landlock", files::confine(confinement)), ("seccomp", syscalls::confine(has_unix_sockets))]
    {
        if is_required && let Err(error) = &outcome {
            return Err(io::Error::other(format!("native libraries need {what}: {error}")));
        }
        note(what, outcome);
    }
    Ok(missing)
}

fn set_process_option(option: libc::c_int, argument: libc::c_ulong) -> Result<(), String> {
    // SAFETY: options with one number and no memory; the kernel wants the rest to be 0.
    match unsafe { libc::prctl(option, argument, 0, 0, 0) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error().to_string()),
    }
}

/// Makes the kernel kill this process when its parent ends.
fn die_with_parent(parent: u32) -> io::Result<()> {
    set_process_option(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong).map_err(io::Error::other)?;
    // The parent may have ended before the call.
    let found = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().get() as u32);
    if found == Some(parent) { Ok(()) } else { Err(io::Error::other("splayd is gone")) }
}

/// Sets a resource limit to `limit`, or to the hard limit if that is lower.
fn set_limit(resource: Resource, limit: u64) -> io::Result<()> {
    let hard = getrlimit(resource).maximum;
    let limit = hard.map_or(limit, |hard| hard.min(limit));
    Ok(setrlimit(resource, Rlimit { current: Some(limit), maximum: Some(limit) })?)
}

/// True if this splayd takes no job with native libraries, because nothing would confine them.
pub fn refuses_native_code(config: &Config) -> bool {
    !config.is_temporary && (landlock_abi().is_none() || !syscalls::is_available())
}

/// Lists the limits that this machine cannot apply, one text each.
pub fn degraded(config: &Config) -> Vec<String> {
    let facts = MachineFacts::gather(&KernelFolders::default());
    let mut missing = Vec::new();
    let mut add = |text: &str| missing.push(text.to_owned());
    match facts.landlock_abi {
        None => add("Landlock is absent: only the sandbox keeps jobs from their user's files"),
        Some(1..=3) => add("Landlock before Linux 6.7: jobs can bind any port"),
        Some(4..=5) => add("Landlock before Linux 6.12: signals are not confined"),
        Some(_) => {}
    }
    if !syscalls::is_available() {
        add("seccomp is absent: jobs can make any system call");
    }
    if config.worker_user.is_some() && Caller::of_process() == Caller::User {
        add("splayd does not run as root: worker_user has no effect");
    }
    if !facts.cgroup.is_some_and(|group| group.delegated) {
        missing.push(
            "no delegated control group: memory and processes are limited per process, not per job".into(),
        );
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_grows_with_the_instances() {
        let config = Config::load(&crate::config::ConfigOptions {
            config: Some("/dev/null".into()),
            ..crate::config::ConfigOptions::default()
        })
        .unwrap();
        let limits = Limits { ports: 2, ..Limits::default() };
        let plan = plan_limits(&config, Path::new("/f"), Path::new("/l"), &limits, &[100, 200], 2);
        assert_eq!(plan.ports, [(100, 2), (200, 2)]);
        assert_eq!(
            plan.data_bytes,
            2 * (limits.max_memory_bytes + INSTANCE_OVERHEAD_BYTES) + JOBD_MEMORY_BYTES
        );
        assert_eq!((plan.read, plan.write), (vec!["/f".into()], vec!["/l".into()]));
    }

    #[test]
    fn threads_follow_the_workers() {
        // A job on a machine with 128 cores has 256 workers, each with up to six threads.
        assert!(max_processes(256, 1000, 0) >= 256 * 6 + 5);
        assert!(max_processes(8, 10, 4) >= 8 * 6 + 5 + 10 * (4 + 1));
    }
}
