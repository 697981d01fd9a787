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
use splay_engines::sim::TemporaryFolder;
use splay_engines::sim::folders::{FilesSnapshot, InstanceFolders};
use splay_engines::sim::fork::{SingleThread, fork, leave, own_memory};
use splay_runtime::fork::descriptors::replace_descriptor;
use splay_simulator::Simulation;

use super::messages::{RunOutcome, RunRequest, write_line};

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
        let snapshot = files.snapshot()?;
        let at = Simulation::last_branch_time(simulation.now());
        let created = simulation.with_single_thread(|single_thread| {
            Checkpoint::fork(single_thread, at, &snapshot, files, caller)
        });
        // Without its watchdog, a run could go on forever.
        let created = created.unwrap_or_else(|error| give_up("the watchdog cannot start again", &error));
        created.inspect_err(|error| tracing::warn!(%error, "a run leaves no checkpoint")).ok()
    }

    /// Forks the process of a checkpoint. Only the calling process returns an error.
    fn fork(
        single_thread: &SingleThread,
        at: Duration,
        snapshot: &FilesSnapshot,
        files: &mut InstanceFolders,
        caller: &mut Option<UnixStream>,
    ) -> io::Result<Created> {
        let (folder, snapshot) = copy_files(snapshot, "checkpoint")?;
        let socket = folder.path().join("socket");
        // The path travels as JSON.
        let listener = UnixListener::bind(socket.to_str().ok_or(io::ErrorKind::InvalidFilename)?)?;
        if fork(single_thread)?.is_some() {
            std::mem::forget(folder);
            return Ok(Created::Kept(Checkpoint { at, memory: own_memory(), socket }));
        }
        *caller = None;
        let served = serve(&listener, || fork_run(single_thread, &snapshot, files));
        if let Ok(Some(resumed)) = served {
            std::mem::forget(folder);
            return Ok(resumed);
        }
        drop(folder);
        match served {
            Ok(_) => leave(0),
            Err(error) => give_up("a checkpoint ends early", &error),
        }
    }

    /// Executes a run from the checkpoint on; `None`: the checkpoint is gone, or could not fork.
    pub fn resume(&self, request: &RunRequest) -> Option<RunOutcome> {
        let ask = || {
            let connection = UnixStream::connect(&self.socket)?;
            write_line(&connection, request)?;
            read_line(&connection)?.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))
        };
        ask().inspect_err(|error| tracing::warn!(%error, "a checkpoint does not answer")).ok()
    }

    /// Ends the process of the checkpoint.
    pub fn discard(self) {
        // A connection without a request ends it, unless it is gone already.
        let _ = UnixStream::connect(self.socket);
    }
}

/// Calls `resume` for each request, which forks, and returns true in the new process. Returns `None` at the end.
fn serve(
    listener: &UnixListener,
    mut resume: impl FnMut() -> io::Result<bool>,
) -> io::Result<Option<Created>> {
    // The hunt notices the end of a runner by the end of its output.
    replace_descriptor(libc::STDOUT_FILENO, File::create("/dev/null")?)?;
    let hunt = io::stdin();
    loop {
        let mut watched = [PollFd::new(&hunt, PollFlags::empty()), PollFd::new(listener, PollFlags::IN)];
        poll(&mut watched, None)?;
        let has_hunt_ended = !watched[0].revents().is_empty();
        if has_hunt_ended {
            return Ok(None);
        }
        collect_ended_children();
        let (connection, _) = listener.accept()?;
        let Some(request) = read_line(&connection)? else { return Ok(None) };
        match resume() {
            Ok(true) => return Ok(Some(Created::Resumed(request, connection))),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "a checkpoint cannot resume a run"),
        }
    }
}

/// Forks a run with its own copy of the files. Returns true in the new process.
fn fork_run(
    single_thread: &SingleThread,
    snapshot: &FilesSnapshot,
    files: &mut InstanceFolders,
) -> io::Result<bool> {
    let (folder, copy) = copy_files(snapshot, "hunt")?;
    if fork(single_thread)?.is_some() {
        std::mem::forget(folder);
        return Ok(false);
    }
    if let Err(error) = files.switch_to(&copy, Some(folder)) {
        give_up("a resumed run cannot open its files", &error);
    }
    Ok(true)
}

/// Copies the files of a snapshot to a new temporary folder.
fn copy_files(snapshot: &FilesSnapshot, purpose: &str) -> io::Result<(TemporaryFolder, FilesSnapshot)> {
    let folder = TemporaryFolder::create(purpose).map_err(|failure| io::Error::other(failure.to_string()))?;
    let copy = snapshot.copy_to(folder.path())?;
    Ok((folder, copy))
}

/// Ends this process after an error.
fn give_up(consequence: &str, error: &io::Error) -> ! {
    tracing::error!(%error, "{consequence}");
    leave(1)
}

/// Removes ended children of this process from the table of processes.
pub fn collect_ended_children() {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
}

/// Returns `None` if the peer has closed the connection without a line.
fn read_line<T: DeserializeOwned>(connection: &UnixStream) -> io::Result<Option<T>> {
    BufReader::new(connection).lines().next().map(|line| Ok(serde_json::from_str(&line?)?)).transpose()
}
