//! The settings and the folder of a testbed that this command starts.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use splay_common::failure::Failure;
use splay_machines::{NetworkArgs, Target};

/// As many as fit into the smallest block of ports that a testbed takes.
const MIN_SWEEP_SEATS: u32 = 250;

/// A job of up to this many instances fits on any one machine of a sweep.
const MAX_PINNED_SEATS: u32 = 2000;

#[derive(Debug)]
pub struct TestbedPlan {
    pub splayds: Splayds,
    /// Address of the controller.
    pub listen: SocketAddr,
    /// Folder of all data and logs.
    pub folder: Folder,
    /// SHA-256 digests of the C modules that the splayds allow.
    pub native_libraries: Vec<String>,
}

#[derive(Debug)]
pub enum Splayds {
    Local(LocalSplayds),
    /// One on each machine.
    Remote {
        target: Target,
        network: NetworkArgs,
        seats: Seats,
    },
}

#[derive(Debug)]
pub struct LocalSplayds {
    pub splayds: u32,
    /// Greatest number of instances on each splayd.
    pub seats: u32,
    /// First port of the first splayd's instances.
    pub first_port: u16,
}

#[derive(Debug, Clone, Copy)]
pub enum Seats {
    Each(u32),
    /// Enough for a job of this many instances.
    ForJob(u32),
    /// Enough for jobs of this many instances, which may also choose their machines.
    ForSweep(u32),
}

impl Seats {
    pub fn on_each_of(self, machines: u32) -> u32 {
        match self {
            Seats::Each(seats) => seats,
            // Under churn, the instances of a lost machine move to the others.
            Seats::ForJob(instances) => instances.min(2 * instances.div_ceil(machines)),
            Seats::ForSweep(instances) => instances
                .div_ceil(machines)
                .saturating_mul(2)
                .max(instances.clamp(MIN_SWEEP_SEATS, MAX_PINNED_SEATS)),
        }
    }
}

impl TestbedPlan {
    /// A testbed on other machines that only this command uses.
    pub fn temporary(target: &Target, network: &NetworkArgs, seats: Seats) -> Result<TestbedPlan, Failure> {
        let splayds = Splayds::Remote { target: target.clone(), network: network.clone(), seats };
        Ok(TestbedPlan {
            splayds,
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            folder: Folder::make(None)?,
            native_libraries: Vec::new(),
        })
    }
}

/// The folder of the testbed; removed when dropped unless the user keeps it.
#[derive(Debug)]
pub struct Folder {
    pub path: PathBuf,
    /// It removes the folder when its input closes, and so also after `kill -9` of this process.
    remover: Option<Child>,
}

impl Folder {
    pub fn make(keep: Option<&PathBuf>) -> Result<Folder, Failure> {
        use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
        let temporary = || {
            let made = tempfile::Builder::new()
                .prefix("splay-up-")
                .permissions(std::fs::Permissions::from_mode(0o700))
                .tempdir();
            made.map(tempfile::TempDir::keep)
                .map_err(|source| Failure::Write { path: std::env::temp_dir(), source })
        };
        let path = keep.cloned().map_or_else(temporary, Ok)?;
        // The folder contains keys and tokens.
        let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&path);
        let path =
            made.and_then(|()| path.canonicalize()).map_err(|source| Failure::Write { path, source })?;
        let remover = keep.is_none().then(|| start_remover(&path)).transpose();
        Ok(Folder { path, remover: remover.map_err(Failure::system("start sh"))? })
    }
}

fn start_remover(folder: &Path) -> std::io::Result<Child> {
    // The programs of a killed testbed can write to the folder for a moment.
    let script = r#"read -r _; sleep 2; rm -rf -- "$0""#;
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).arg(folder).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

impl Drop for Folder {
    fn drop(&mut self) {
        if let Some(remover) = &mut self.remover {
            let _ = std::fs::remove_dir_all(&self.path);
            let _ = remover.kill().and_then(|()| remover.wait());
        }
    }
}
