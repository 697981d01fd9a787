//! Checkpoints: paused copies of a runner's process in the middle of a run. A later run with the same beginning is a fork of
//! one. Each listens on a socket in its folder, beside a copy of the instances' files, and ends with the hunt.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{WaitOptions, wait};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use splay_simulator::Simulation;

use super::messages::{RunOutcome, RunRequest, write_line};
use crate::sim::TemporaryFolder;
use crate::sim::folders::{InstanceFolders, replace_descriptor};
use crate::sim::fork::{fork, leave, own_memory};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Virtual time.
    pub at: Duration,
    /// Memory in bytes, at most.
    pub memory: u64,
    socket: PathBuf,
}

/// The two ways in which [`Checkpoint::create`] returns.
pub enum Created {
    /// In the process that called it.
    Kept(Checkpoint),
    /// In a fork of the checkpoint, which has to continue as this run and answer on this connection.
    Resumed(Box<RunRequest>, UnixStream),
}

impl Checkpoint {
    /// Leaves a checkpoint of a run; `None`: the run or the machine does not allow it. `caller` waits for the answer of this
    /// process, and has to notice its end.
    pub fn create(
        simulation: &mut Simulation,
        files: &mut InstanceFolders,
        caller: &mut Option<UnixStream>,
    ) -> Option<Created> {
        let folder = TemporaryFolder::create("checkpoint").ok()?;
        let snapshot = files.snapshot()?.copy_to(folder.path()).ok()?;
        let socket = folder.path().join("socket");
        let listener = UnixListener::bind(socket.to_str()?).ok()?;
        let checkpoint =
            Checkpoint { at: Simulation::last_branch_time(simulation.now()), memory: own_memory(), socket };
        let create = move || {
            if fork().ok()?.is_some() {
                std::mem::forget(folder);
                return Some(Created::Kept(checkpoint));
            }
            *caller = None;
            let resume = || {
                let own = TemporaryFolder::create("hunt").ok()?;
                let copy = snapshot.copy_to(own.path()).ok()?;
                if fork().ok()?.is_some() {
                    std::mem::forget(own);
                    return None;
                }
                files.switch_to(&copy, Some(own)).map_err(|_| leave(1)).ok()
            };
            let Some(resumed) = serve(&listener, resume) else {
                drop(folder);
                leave(0)
            };
            std::mem::forget(folder);
            Some(resumed)
        };
        // Without its watchdog, a run could go on for ever.
        simulation.with_single_thread(create).unwrap_or_else(|_| leave(1))
    }

    /// Makes a run from the checkpoint on; `None`: the checkpoint is gone, or could not fork.
    pub fn resume(&self, request: &RunRequest) -> Option<RunOutcome> {
        let connection = UnixStream::connect(&self.socket).ok()?;
        write_line(&connection, request).ok()?;
        read_line(&connection)
    }

    /// Ends the process of the checkpoint.
    pub fn discard(self) {
        // A connection without a request ends it, unless it is gone already.
        let _ = UnixStream::connect(self.socket);
    }
}

/// Calls `resume` for each request, which forks, and returns a value in the new process. Returns `None` at the end.
fn serve(listener: &UnixListener, mut resume: impl FnMut() -> Option<()>) -> Option<Created> {
    // The hunt notices the end of a runner by the end of its output.
    replace_descriptor(libc::STDOUT_FILENO, File::create("/dev/null").ok()?).ok()?;
    let hunt = io::stdin();
    loop {
        let mut watched = [PollFd::new(&hunt, PollFlags::empty()), PollFd::new(listener, PollFlags::IN)];
        poll(&mut watched, None).ok().filter(|_| watched[0].revents().is_empty())?;
        collect_ended_children();
        let (connection, _) = listener.accept().ok()?;
        let request = read_line(&connection)?;
        if resume().is_some() {
            return Some(Created::Resumed(request, connection));
        }
    }
}

/// Removes ended children of this process from the table of processes.
pub fn collect_ended_children() {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
}

fn read_line<T: DeserializeOwned>(connection: &UnixStream) -> Option<T> {
    serde_json::from_str(&BufReader::new(connection).lines().next()?.ok()?).ok()
}
