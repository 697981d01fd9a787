//! What a detached command knows about itself, and the layout of its folder on the first machine.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Once};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_files::paths::without_parents;

use crate::identity::Identity;
use crate::providers::Provider;
use crate::providers::batch::BatchJob;
use crate::providers::peers::{Credentials, Peer};

/// The environment variable that tells a detached command its folder.
pub const VARIABLE: &str = "SPLAY_DETACHED";

/// If this variable is set too, the command only checks its options and files.
pub const CHECK_VARIABLE: &str = "SPLAY_DETACHED_CHECK";

/// Names in that folder. A later release may follow the command, so they can't change.
pub mod names {
    pub const PLAN: &str = "plan.json";
    /// The copy of the working folder.
    pub const WORK: &str = "work";
    /// The programs, or a link to them if they can't run from this folder.
    pub const BIN: &str = "bin";
    pub const SPLAY: &str = "bin/splay";
    pub const OUTPUT: &str = "output";
    pub const ERRORS: &str = "errors";
    /// The exit status, once the command has ended.
    pub const STATUS: &str = "status";
    /// Reserves space for the status, in case the disk fills up.
    pub const RESERVED_STATUS: &str = "status.reserved";
    /// It appears once the command is running on all its machines.
    pub const STARTED: &str = "started";
    pub const BATCH_JOB: &str = "job.json";
    /// It is rewritten for as long as the command is under way.
    pub const ALIVE: &str = "alive";
    /// Its presence interrupts the command.
    pub const STOP: &str = "stop";
    pub const INPUTS: &str = "inputs.tar.gz";
    /// Release 0.5.0 packs the results into this file instead of printing them.
    pub const RESULTS: &str = "results.tar.gz";
}

/// The folder of this command, if it is a detached one.
pub fn folder() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).map(PathBuf::from)
}

/// The folder of the command with this ID.
pub fn folder_in_state(state_home: &Path, id: &str) -> PathBuf {
    state_home.join(format!("splay/results/detached-{id}"))
}

/// The file that replaces a command's folder when its results expire. A missing folder alone proves nothing, because its file
/// system may be unavailable.
pub fn expiry_marker(folder: &Path, id: &str) -> PathBuf {
    folder.with_file_name(format!("expired-{id}"))
}

/// If this command is detached, lets the user's `--detach` report success.
pub fn confirm_start() {
    static CONFIRMED: Once = Once::new();
    // On a full disk, the user gets the command's exit status instead.
    CONFIRMED.call_once(|| drop(folder().map(|folder| std::fs::write(folder.join(names::STARTED), ""))));
}

/// The first machine's answer to a plan.
#[derive(Debug, Serialize, Deserialize)]
pub enum Launch {
    Started {
        folder: String,
        batch_job: Option<BatchJob>,
        /// Why the folder may not last as long as the user expects.
        risk: Option<String>,
    },
    /// The command's own checks have failed there.
    Rejected { errors: String },
}

/// A file or folder that the command names, as the user's machine has it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Input {
    pub path: OsString,
    /// `None` for a folder or a device.
    pub hash: Option<u64>,
}

/// A file or folder that the user's working folder has, and its copy lacks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeftOut {
    pub path: OsString,
    pub reason: Reason,
}

/// If several reasons apply, the last one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Reason {
    OwnerOnly,
    Cache,
    /// It's behind a link that leaves the working folder, or that leads to something hidden.
    Link,
    Store,
    Testbed,
    Hidden,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Reason::OwnerOnly => "readable only by its owner",
            Reason::Cache => "a cache",
            Reason::Link => "a link to another place",
            Reason::Store => "a store's data",
            Reason::Testbed => "a testbed's data",
            Reason::Hidden => "hidden",
        })
    }
}

/// Fails if this command is detached, and the user's machine has kept a file that a program asks for.
pub fn refuse_left_out(path: &Path) -> Result<(), Failure> {
    static LEFT_OUT: LazyLock<Vec<LeftOut>> =
        LazyLock::new(|| Plan::own().map(|plan| plan.left_out).unwrap_or_default());
    if LEFT_OUT.is_empty() || path.exists() {
        return Ok(());
    }
    let working_folder = std::env::current_dir().map_err(Failure::system("find the working folder"))?;
    let absolute = without_parents(&working_folder.join(path));
    let Some(left) = LEFT_OUT.iter().find(|left| absolute.starts_with(working_folder.join(&left.path)))
    else {
        return Ok(());
    };
    Err(Failure::Usage(format!(
        "the program uses {}, but --detach left out {} ({}); to send the file, name it with --file or in the experiment",
        absolute.strip_prefix(&working_folder).unwrap_or(path).display(),
        left.path.display(),
        left.reason
    )))
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    pub id: String,
    pub arguments: Vec<OsString>,
    /// The results folder, relative to the working folder.
    pub runs: PathBuf,
    /// How long the results wait for the user. `None`: until they're fetched.
    pub keep: Option<Duration>,
    /// What `--on` has meant on the user's machine.
    pub machines: Identity,
    pub reach: Reach,
    pub inputs: Vec<Input>,
    pub left_out: Vec<LeftOut>,
    /// The names of the user's environment variables that the command doesn't inherit. Their values may be secret.
    pub unsent_variables: BTreeSet<String>,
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

    /// The plan of this command, if it's a detached one.
    pub fn own() -> Option<Plan> {
        Plan::read(&folder()?).ok()
    }

    /// The machines as the detached command reaches them.
    pub fn provider(&self) -> Provider {
        match &self.reach {
            Reach::Peers(peers, _) => Provider::Peers(peers.clone()),
            Reach::Slurm(_) => Provider::Slurm(Vec::new()),
        }
    }
}
