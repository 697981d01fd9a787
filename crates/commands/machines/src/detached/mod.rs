//! `--detach`: moves a whole command, with its controller, to the first of its machines.
//!
//! `start` copies the working folder there. The `supervisor` runs the same command line in that copy, keeps its output, and removes
//! everything after a time. `follow` shows the output and fetches the results. The first machine has none of the user's keys, so
//! it reaches the other machines through `peers`. Under Slurm it uses srun instead, and the supervisor stays on the login node,
//! where it waits for a batch job.

mod archive;
mod follow;
mod start;
mod supervisor;

use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;

use clap::Subcommand;
use splay_common::failure::Failure;

use crate::detached_plan::{Plan, Reach, folder, names};
use crate::providers::peers;
pub use follow::{FollowArgs, follow};
pub use start::{DetachArgs, Detached, is_left_behind};
pub(crate) use supervisor::launch;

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
        Role::Connect { address } => plan().and_then(|plan| match plan.reach {
            Reach::Peers(_, credentials) => peers::connect(*address, &credentials),
            Reach::Slurm(_) => Err(io::ErrorKind::Unsupported.into()),
        }),
        Role::Supervise => plan().and_then(|plan| supervisor::supervise(&folder, &plan)),
        Role::Execute => plan().and_then(|plan| supervisor::execute(&folder, &plan)),
        Role::Pack => plan().and_then(|plan| {
            archive::pack_results(&folder.join(names::WORK).join(plan.runs), &folder.join(names::RESULTS))
        }),
    };
    outcome.map(|()| ExitCode::SUCCESS).map_err(|error| Failure::Testbed(error.to_string()))
}
