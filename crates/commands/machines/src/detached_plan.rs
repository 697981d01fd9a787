//! What a detached command knows about itself, and the layout of its folder on the first machine.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::providers::Provider;
use crate::providers::peers::{Credentials, Peer};

/// The environment variable that tells a detached command its folder.
pub const VARIABLE: &str = "SPLAY_DETACHED";

/// Names in that folder. A later release may follow the command, so they can't change.
pub mod names {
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
pub fn folder() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).map(PathBuf::from)
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    pub id: String,
    pub arguments: Vec<OsString>,
    /// The results folder, relative to the working folder.
    pub runs: PathBuf,
    /// How long the results wait for the user.
    pub keep: Duration,
    /// The name under which experiments store the runs on these machines.
    pub machines: String,
    pub reach: Reach,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reach {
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
