//! `--detach`: moves a whole command, with its controller, to the first of its machines.
//!
//! `start` copies the working folder there. The `supervisor` runs the same command line in that copy, and keeps its output.
//! `follow` shows the output, fetches the results and removes them. The first machine has none of the user's keys, so it reaches
//! the other machines through `peers`. Under Slurm it uses srun instead, and a batch job runs the command.
//!
//! Nothing has to reconnect to the user's machine. In exchange, the folder has to be copied up front, the
//! controller competes with the first machine's instances, and losing that machine means losing the results.

mod archive;
mod fetch;
mod follow;
mod home;
mod inputs;
mod selection;
mod start;
mod supervisor;
mod ticket;
mod watch;

use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;

use clap::Subcommand;
use splay_common::failure::Failure;

pub use crate::detached_plan::refuse_left_out;
use crate::detached_plan::{Plan, Reach, folder, names};
use crate::providers::{peers, report_ready};
pub use follow::{FollowArgs, follow};
pub use inputs::{is_outside_copy, unsent_variables};
pub use start::{DetachArgs, Detached};
pub(crate) use supervisor::launch;

/// Serve a command with --detach.
#[derive(Debug, Subcommand)]
pub enum Role {
    /// Run the command or wait for its batch job, then apply --keep.
    Supervise,
    /// Run the command.
    Execute,
    /// Write an archive of the results to standard output.
    Pack,
    /// Accept logins from the first machine.
    Admit,
    /// Log in to another machine.
    Connect {
        /// The address of that machine.
        address: SocketAddr,
    },
}

/// Whether this process is a detached command.
pub fn is_detached() -> bool {
    folder().is_some()
}

pub fn execute(role: &Role) -> Result<ExitCode, Failure> {
    let folder = folder().unwrap_or_default();
    let plan = || Plan::read(&folder);
    let outcome = match role {
        Role::Admit => report_ready().and_then(|()| peers::serve()),
        Role::Connect { address } => plan().and_then(|plan| match plan.reach {
            Reach::Peers(_, credentials) => peers::connect(*address, &credentials),
            Reach::Slurm(_) => Err(io::ErrorKind::Unsupported.into()),
        }),
        Role::Supervise => {
            report_ready().and_then(|()| plan()).and_then(|plan| supervisor::supervise(&folder, &plan))
        }
        Role::Execute => plan().and_then(|plan| supervisor::execute(&folder, &plan)),
        Role::Pack => plan()
            .and_then(|plan| archive::pack_results(&folder.join(names::WORK).join(plan.runs), io::stdout())),
    };
    outcome.map(|()| ExitCode::SUCCESS).map_err(|error| Failure::Testbed(error.to_string()))
}
