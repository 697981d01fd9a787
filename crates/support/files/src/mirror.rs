//! Lets a run on another machine use the files of the user's machine. The agent that has started this process fetches each file
//! at its first use, into a mirror of the user's folders. Programs keep seeing the user's paths, so their output is the
//! same on every machine.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

use rustix::fs::{Mode, OFlags};

use crate::caller;
use crate::paths::is_of_kernel;

/// The environment variable with the agent's folder.
pub const VARIABLE: &str = "SPLAY_AGENT";
/// The agent's socket in that folder. A question is one of the two bytes below and a text. The answer 1 selects the mirror.
const SOCKET: &str = "socket";
/// The program is about to use this path.
pub const ABOUT_FILE: u8 = b'f';
/// The program is about to start this command.
pub const ABOUT_COMMAND: u8 = b'c';

static AGENT_FOLDER: OnceLock<PathBuf> = OnceLock::new();
static ANSWERS: Mutex<BTreeMap<PathBuf, bool>> = Mutex::new(BTreeMap::new());

/// Uses the mirror, if an agent has started this process.
pub fn start_if_requested() {
    if let Some(folder) = std::env::var_os(VARIABLE) {
        AGENT_FOLDER.get_or_init(|| folder.into());
    }
}

/// The place of an absolute path of the user in the agent's folder.
pub fn within(agent_folder: &Path, path: &Path) -> PathBuf {
    agent_folder.join("mirror").join(path.strip_prefix("/").unwrap_or(path))
}

/// Returns the path under which this machine has a file. If an instance runs, it waits until the file is there.
pub fn locate(path: &Path) -> Cow<'_, Path> {
    find(path, caller::is_program())
}

/// As [`locate`], but it always waits for the file.
pub(crate) fn fetch(path: &Path) -> Cow<'_, Path> {
    find(path, true)
}

fn find(path: &Path, may_ask: bool) -> Cow<'_, Path> {
    let Some(folder) = AGENT_FOLDER.get() else { return path.into() };
    if path.starts_with(folder) || is_of_kernel(path) {
        return path.into();
    }
    let is_mirrored = if may_ask {
        let mut answers = ANSWERS.lock().unwrap_or_else(PoisonError::into_inner);
        *answers
            .entry(path.to_owned())
            .or_insert_with(|| ask(folder, ABOUT_FILE, path.as_os_str().as_bytes()))
    } else {
        // The files of the command line are there from the start.
        within(folder, path).is_file()
    };
    // The working folder is in the mirror.
    if is_mirrored && path.is_absolute() { within(folder, path).into() } else { path.into() }
}

/// Reports a shell command of the running instance. Other programs would not find the user's files.
pub(crate) fn note_command(command: &[u8]) {
    if let Some(folder) = AGENT_FOLDER.get().filter(|_| caller::is_instance()) {
        ask(folder, ABOUT_COMMAND, command);
    }
}

/// Passes a short path of the agent's socket to `open`. The path of a socket has at most 107 bytes, which a cluster's `TMPDIR` can
/// exceed.
pub fn at_socket<T>(agent_folder: &Path, open: impl FnOnce(String) -> io::Result<T>) -> io::Result<T> {
    let folder = rustix::fs::open(agent_folder, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    open(format!("/proc/self/fd/{}/{SOCKET}", folder.as_raw_fd()))
}

fn ask(folder: &Path, about: u8, text: &[u8]) -> bool {
    let exchange = || -> io::Result<bool> {
        let mut agent = at_socket(folder, UnixStream::connect)?;
        agent.write_all(&[&[about], text].concat())?;
        agent.shutdown(Shutdown::Write)?;
        let mut answer = [0];
        agent.read_exact(&mut answer)?;
        Ok(answer == [1])
    };
    exchange().expect("the agent answers, or ends this process")
}
