//! The limit on open files. SPLAY raises it for itself, but the programs that it starts get the user's own limit back,
//! because `select` fails for descriptors above 1,023.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

static ORIGINAL: OnceLock<Rlimit> = OnceLock::new();

/// Raises the soft limit to the hard one. Returns the limit in force (`None`: unlimited).
pub fn raise_descriptor_limit() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    ORIGINAL.get_or_init(|| limit);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => limit.maximum,
        Err(_) => limit.current,
    }
}

/// The soft limit with which this process started, if it has raised it since.
pub fn original_limit() -> Option<u64> {
    ORIGINAL.get().filter(|limit| limit.current != limit.maximum)?.current
}

/// Like [`Command::new`], for a program that gets the limit with which this process started.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    if let Some(limit) = original_limit() {
        let limit = Rlimit { current: Some(limit), ..getrlimit(Resource::Nofile) };
        // SAFETY: the function only makes a system call.
        unsafe { command.pre_exec(move || Ok(setrlimit(Resource::Nofile, limit)?)) };
    }
    command
}
