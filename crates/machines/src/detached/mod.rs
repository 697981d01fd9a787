//! `--detach`: moves a whole command, with its controller, to the first of its machines.
//!
//! `start` copies the working folder there. The `supervisor` runs the same command line in that copy, keeps its output, and removes
//! everything after a time. `follow` shows the output and fetches the results. The first machine has none of the user's keys, so
//! it reaches the other machines through `peers`. Under Slurm it uses srun instead, and the supervisor stays on the login node,
//! where it waits for a batch job.

mod archive;
mod follow;
mod peers;
mod start;
mod supervisor;

use std::ffi::OsString;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use clap::Subcommand;
use serde::{Deserialize, Serialize};
use splay_engines::failure::Failure;

use crate::providers::Provider;
pub use follow::{FollowArgs, follow};
pub(crate) use peers::{Credentials, Peer, admit_peer};
pub use start::{DetachArgs, Detached};
pub(crate) use supervisor::launch;

/// The environment variable that tells a detached command its folder.
const VARIABLE: &str = "SPLAY_DETACHED";

/// Names in that folder. A later release may follow the command, so they can't change.
mod names {
    pub const PLAN: &str = "plan.json";
    /// The copy of the working folder.
    pub const WORK: &str = "work";
    pub const SPLAY: &str = "bin/splay";
    pub const OUTPUT: &str = "output";
    pub const ERRORS: &str = "errors";
    /// The exit status, once the command has ended.
    pub const STATUS: &str = "status";
    /// It is rewritten for as long as the command is under way.
    pub const ALIVE: &str = "alive";
    /// Its presence interrupts the command.
    pub const STOP: &str = "stop";
    pub const INPUTS: &str = "inputs.tar.gz";
    pub const RESULTS: &str = "results.tar.gz";
}

/// The folder of this command, if it is a detached one.
pub(crate) fn folder() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).map(PathBuf::from)
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Plan {
    id: String,
    arguments: Vec<OsString>,
    /// The results folder, relative to the working folder.
    runs: PathBuf,
    /// How long the results wait for the user.
    keep: Duration,
    /// The name under which experiments store the runs on these machines.
    pub machines: String,
    reach: Reach,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Reach {
    Peers(Vec<Peer>, Credentials),
    /// With the options of sbatch.
    Slurm(Vec<String>),
}

impl Plan {
    pub fn read(folder: &Path) -> io::Result<Plan> {
        Ok(serde_json::from_slice(&std::fs::read(folder.join(names::PLAN))?)?)
    }

    /// The machines as the detached command reaches them.
    pub fn provider(&self) -> Provider {
        match &self.reach {
            Reach::Peers(peers, _) => Provider::Peers(peers.clone()),
            Reach::Slurm(_) => Provider::Slurm(Vec::new()),
        }
    }
}

/// Serve a command with --detach.
#[derive(Debug, Subcommand)]
pub enum Role {
    /// Run the command or submit it to Slurm, then keep its results for a time.
    Supervise,
    /// Run the command.
    Execute,
    /// Pack the results.
    Pack,
    /// Accept logins from the first machine.
    Admit,
    /// Log in to another machine.
    Connect {
        /// The address of that machine.
        address: SocketAddr,
    },
}

pub fn execute(role: &Role) -> Result<ExitCode, Failure> {
    let folder = folder().unwrap_or_default();
    let plan = || Plan::read(&folder);
    let outcome = match role {
        Role::Admit => peers::serve(),
        Role::Connect { address } => plan().and_then(|plan| peers::connect(*address, &plan)),
        Role::Supervise => plan().and_then(|plan| supervisor::supervise(&folder, &plan)),
        Role::Execute => plan().and_then(|plan| supervisor::execute(&folder, &plan)),
        Role::Pack => plan().and_then(|plan| {
            archive::pack_results(&folder.join(names::WORK).join(plan.runs), &folder.join(names::RESULTS))
        }),
    };
    outcome.map(|()| ExitCode::SUCCESS).map_err(|error| Failure::Testbed(error.to_string()))
}

/// Starts a process that outlives the agent. In a pod, it joins the list of the processes that keep the pod running.
fn start_daemon(command: &mut Command) -> io::Result<()> {
    let process = command.current_dir("/").stdout(Stdio::null()).stderr(Stdio::null()).spawn()?.id();
    match std::env::var_os("SPLAY_PROCESSES") {
        Some(list) => writeln!(std::fs::File::options().append(true).open(list)?, "{process}"),
        None => Ok(()),
    }
}
