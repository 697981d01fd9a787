//! The ways to get machines. Each gives a command that starts `sh` on a machine.

mod kubernetes;
mod slurm;
mod ssh;

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use rustix::process::{Signal, set_parent_process_death_signal, setsid};
use splay_engines::failure::Failure;

pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Longest wait for the release of an allocation. It continues without this process afterwards.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone)]
pub enum Provider {
    Ssh(Vec<String>),
    /// With the options of salloc.
    Slurm(Vec<String>),
    Kubernetes(Box<kubernetes::Pods>),
}

pub struct Host {
    pub name: String,
    /// Starts `sh` there.
    pub command: Command,
    /// A line for that shell before it starts the agent. It may set `cores`.
    pub prologue: &'static str,
    /// A line for that shell, if the agent has lost the user's command.
    pub if_orphaned: &'static str,
}

#[derive(Default)]
pub struct Allocation {
    pub hosts: Vec<Host>,
    /// Names of the machines that did not start, with the reasons.
    pub failed: Vec<(String, String)>,
    pub lease: Option<Lease>,
}

/// A process that releases the machines when its input ends, so also after `kill -9` of this one.
pub struct Lease(Child);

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
                Err(format!("`{}` is no option: write 'slurm:-N 4' or 'kubernetes:--pods 4'", words[0]))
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

    pub fn allocate(&self, is_interrupted: &dyn Fn() -> bool) -> Result<Allocation, Failure> {
        match self {
            Provider::Ssh(names) => Ok(Allocation {
                hosts: names.iter().map(|name| ssh::host(name)).collect(),
                ..Allocation::default()
            }),
            Provider::Slurm(options) => slurm::allocate(options, is_interrupted),
            Provider::Kubernetes(pods) => pods.allocate(is_interrupted),
        }
    }
}

/// A command without the terminal, so that Ctrl-C reaches this process alone. It gets `at_end` when the OS thread that has
/// started it ends.
fn detached(program: &str, at_end: Option<Signal>) -> Command {
    let mut command = Command::new(program);
    // SAFETY: the function only makes system calls.
    unsafe { command.pre_exec(move || Ok(setsid().and_then(|_| set_parent_process_death_signal(at_end))?)) };
    command
}

/// Says why a tool of the user does not start.
pub fn start_error(command: &Command, error: &io::Error) -> String {
    let program = command.get_program().to_string_lossy();
    let advice = match &*program {
        _ if error.kind() != io::ErrorKind::NotFound => return format!("start {program}: {error}"),
        "ssh" => "on Debian: apt install openssh-client",
        "kubectl" => "on Debian: apt install kubernetes-client",
        _ => "run this command on a login node of the cluster; on Debian: apt install slurm-client",
    };
    format!("`{program}` is not on the PATH; {advice}")
}

/// Runs a tool of the user, and returns its output.
fn output_of(command: &mut Command) -> Result<String, Failure> {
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
            ("ssh:a,-oProxyCommand=x", "`-oProxyCommand=x` is no name of a host"),
            ("ssh:a;b", "`a;b` is no name of a host"),
            ("ssh:@missing.txt", "read `missing.txt`"),
            ("slurm:4", "`4` is no option"),
            ("slurm:-J 'a", "quote"),
            ("kubernetes:--pods 0", "--pods"),
            ("kubernetes:--image", "--image needs a value"),
            ("kubernetes:--overrides=[]", "--overrides"),
        ] {
            let error = Provider::parse(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
