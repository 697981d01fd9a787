//! The ways to get machines. Each gives a command that starts `sh` on a machine.

pub mod batch;
pub mod kubernetes;
pub mod logout;
pub mod peers;
pub mod slurm;
mod slurm_shape;
pub(crate) mod ssh;

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::net::IpAddr;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Signal, set_parent_process_death_signal, setsid};
use splay_common::failure::Failure;

use crate::identity::{AllocatedNodes, Identity};
use peers::Peer;
use slurm_shape::Shape;
pub use slurm_shape::Submitter;

pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a sweep waits for the machines that it can't continue without.
pub const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Longest wait for the release of an allocation. It continues without this process afterwards.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone)]
pub enum Provider {
    Ssh(Vec<String>),
    /// With the options of salloc.
    Slurm(Vec<String>),
    Kubernetes(Box<kubernetes::Pods>),
    /// The machines of a detached command, as the first of them sees them.
    Peers(Vec<Peer>),
    /// This machine, from which a detached command is submitted to Slurm.
    LoginNode,
}

pub struct Host {
    pub name: String,
    /// Starts `sh` there.
    pub command: Command,
    /// A line for that shell before it starts the agent. It may set `cores`.
    pub prologue: String,
    /// A line for that shell, if the agent has lost the user's command.
    pub if_orphaned: &'static str,
    /// The login may go through a jump host.
    pub is_ssh: bool,
    pub site: Site,
}

impl Host {
    pub fn new(name: &str, command: Command) -> Host {
        let site = Site { login: words_of(&command), node: None };
        Host {
            name: name.to_owned(),
            command,
            prologue: ":".to_owned(),
            if_orphaned: ":",
            is_ssh: false,
            site,
        }
    }
}

/// The words that repeat a command later, with its changes to the environment.
fn words_of(command: &Command) -> Vec<String> {
    let (mut unset, mut set) = (Vec::new(), Vec::new());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => set.push(format!("{}={}", name.display(), value.display())),
            None => unset.extend(["-u".to_owned(), name.display().to_string()]),
        }
    }
    let env = (command.get_envs().len() > 0).then(|| "env".to_owned());
    let own = std::iter::once(command.get_program()).chain(command.get_args());
    env.into_iter().chain(unset).chain(set).chain(own.map(|word| word.display().to_string())).collect()
}

/// Where a machine is.
#[derive(Debug, Clone)]
pub struct Site {
    /// The command that starts `sh` there later.
    pub login: Vec<String>,
    /// The Kubernetes node of a pod.
    pub node: Option<String>,
}

#[derive(Default)]
pub struct Allocation {
    pub hosts: Vec<Host>,
    /// Names of the machines that did not start, with the reasons.
    pub failed: Vec<(String, String)>,
    pub lease: Option<Lease>,
    /// The command that releases the machines after their lease was abandoned.
    pub release: Vec<String>,
    /// The time at which work has to stop, so that its results arrive before the machines are taken away.
    pub deadline: Option<Instant>,
    pub allocated: Option<AllocatedNodes>,
    /// Brings back the first machine of a detached command.
    pub volume: Option<kubernetes::ResultsVolume>,
}

/// A process that releases the machines when its input ends, so also after `kill -9` of this one.
pub struct Lease(Child);

impl Lease {
    /// Leaves it to the machines to release themselves.
    pub fn abandon(mut self) {
        // It fails only if the process has ended.
        let _ = self.0.kill();
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let begun = Instant::now();
        while matches!(self.0.try_wait(), Ok(None)) && begun.elapsed() < RELEASE_TIMEOUT {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

impl Provider {
    pub fn parse(text: &str) -> Result<Provider, String> {
        let (name, rest) = text.split_once(':').unwrap_or((text, ""));
        let options = || match shlex::split(rest) {
            None => Err("a quote is not closed".to_owned()),
            Some(words) if words.first().is_some_and(|word| !word.starts_with('-')) => {
                Err(format!("`{}` is not an option: write 'slurm:-N 4' or 'kubernetes:--pods 4'", words[0]))
            }
            Some(words) => Ok(words),
        };
        match name {
            "ssh" => ssh::parse(rest).map(Provider::Ssh),
            "slurm" => options().map(Provider::Slurm),
            "kubernetes" => Ok(Provider::Kubernetes(Box::new(kubernetes::Pods::parse(options()?)?))),
            _ => Err("must be ssh:HOST,HOST, ssh:@FILE, slurm[:OPTIONS] or kubernetes[:OPTIONS]".to_owned()),
        }
    }

    /// Describes the machines as far as the user has spelled them out. The order of hosts and the time limit don't matter.
    pub fn words(&self) -> Vec<String> {
        match self {
            Provider::Ssh(hosts) => vec![ssh::describe(hosts)],
            Provider::Slurm(options) => Shape::requested(options).words(),
            Provider::Kubernetes(pods) => pods.words(),
            Provider::Peers(_) | Provider::LoginNode => Vec::new(),
        }
    }

    /// Asks the user's tools for their defaults. Returns a provider that no longer depends on them, and what it stands for.
    pub fn resolve(&self, submitter: Submitter) -> (Provider, Identity) {
        match self {
            Provider::Ssh(names) => {
                let (distinct, identity) = ssh::identify(names);
                (Provider::Ssh(distinct), identity)
            }
            Provider::Slurm(options) => (self.clone(), slurm_shape::identify(options, submitter)),
            Provider::Kubernetes(pods) => {
                let (pinned, identity) = pods.identify();
                (Provider::Kubernetes(Box::new(pinned)), identity)
            }
            Provider::Peers(_) | Provider::LoginNode => (self.clone(), Identity::default()),
        }
    }

    pub fn allocate(&self, is_interrupted: &dyn Fn() -> bool) -> Result<Allocation, Failure> {
        match self {
            Provider::Ssh(names) => Ok(Allocation {
                hosts: names.iter().map(|name| ssh::host(name)).collect(),
                ..Allocation::default()
            }),
            Provider::Slurm(options) => slurm::allocate(options, is_interrupted),
            Provider::Kubernetes(pods) => pods.allocate(is_interrupted),
            Provider::Peers(peers) => {
                Ok(Allocation { hosts: peers.iter().map(Peer::host).collect(), ..Allocation::default() })
            }
            Provider::LoginNode => {
                let host = Host::new("this machine", detached("sh", Some(Signal::TERM)));
                Ok(Allocation { hosts: vec![host], ..Allocation::default() })
            }
        }
    }

    /// The address at which this machine reaches another one. Behind 1:1 NAT, that machine doesn't know it.
    pub fn outside_address(&self, machine: usize) -> Option<IpAddr> {
        match self {
            Provider::Ssh(names) => ssh::address(&names[machine]),
            Provider::Peers(peers) => Some(peers[machine].address.ip()),
            Provider::Slurm(_) | Provider::Kubernetes(_) | Provider::LoginNode => None,
        }
    }
}

/// Starts a [`logout::surviving`] process, which outlives the agent. In a pod, it joins the list of the processes that keep the pod running.
pub fn start_daemon(command: &mut Command) -> io::Result<()> {
    let mut daemon = command.current_dir("/").stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    // Logging out any earlier could kill the daemon before it has left the session.
    let ready = daemon.stdout.take().expect("it is a pipe").read_exact(&mut [0]);
    ready.map_err(|_| {
        io::Error::other(format!("{} exited right after starting", command.get_program().display()))
    })?;
    let process = daemon.id();
    match std::env::var_os("SPLAY_PROCESSES") {
        Some(list) => writeln!(std::fs::File::options().append(true).open(list)?, "{process}"),
        None => Ok(()),
    }
}

/// A daemon calls this first, which lets [`start_daemon`] return.
pub fn report_ready() -> io::Result<()> {
    writeln!(io::stdout())
}

/// A command without the terminal, so that Ctrl-C reaches this process alone. It gets `at_end` when the OS thread that has
/// started it ends.
pub fn detached(program: impl AsRef<OsStr>, at_end: Option<Signal>) -> Command {
    let mut command = splay_drivers::system::descriptors::command(program);
    // SAFETY: the function only makes system calls.
    unsafe { command.pre_exec(move || Ok(setsid().and_then(|_| set_parent_process_death_signal(at_end))?)) };
    command
}

/// Says why a tool of the user does not start.
pub fn start_error(command: &Command, error: &io::Error) -> String {
    let program = command.get_program().to_string_lossy();
    let advice = match &*program {
        _ if error.kind() != io::ErrorKind::NotFound => return format!("cannot start {program}: {error}"),
        "ssh" => "on Debian: apt install openssh-client",
        "kubectl" => "on Debian: apt install kubernetes-client",
        "salloc" | "sbatch" | "srun" | "scontrol" => {
            "run this command on a login node of the cluster; on Debian: apt install slurm-client"
        }
        _ => return format!("`{program}` is not on the PATH"),
    };
    format!("`{program}` is not on the PATH; {advice}")
}

/// Runs a tool of the user, and returns its output.
pub fn output_of(command: &mut Command) -> Result<String, Failure> {
    let output = command.output().map_err(|error| Failure::Testbed(start_error(command, &error)))?;
    if !output.status.success() {
        let (program, errors) = (command.get_program().display(), String::from_utf8_lossy(&output.stderr));
        return Err(Failure::Testbed(format!("{program}: {}", errors.trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_is_not_understood_is_refused() {
        for (text, reason) in [
            ("node1", "must be ssh:"),
            ("ssh", "names no host"),
            ("ssh:a,-oProxyCommand=x", "`-oProxyCommand=x` is not a host name"),
            ("ssh:a;b", "`a;b` is not a host name"),
            ("ssh:@missing.txt", "cannot read `missing.txt`"),
            ("slurm:4", "`4` is not an option"),
            ("slurm:-J 'a", "quote"),
            ("kubernetes:--pods 0", "--pods"),
            ("kubernetes:--image", "--image needs a value"),
            ("kubernetes:--overrides=[]", "--overrides"),
            ("kubernetes:--volume", "--volume needs a value"),
        ] {
            let error = Provider::parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
