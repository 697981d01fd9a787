//! Starts a command's [snapshot](splay_files::snapshot) of its files, passes it to child processes, and tells the user about
//! edits that it has hidden.

use std::path::{Path, PathBuf};
use std::process::Command;

use splay_files::saved::FileError;
pub use splay_files::snapshot::*;

use crate::failure::{Failure, print_status};

/// The environment variable that passes the snapshot's folder to a child process.
const VARIABLE: &str = "SPLAY_SNAPSHOT";

/// Makes a child process read the same versions of all files as this one.
pub fn share_with(command: &mut Command) {
    command.envs(folder().map(|folder| (VARIABLE, folder)));
}

/// Undoes [`share_with`], for a child process that makes no run and reads the command's own temporary files or results.
pub fn withhold_from(command: &mut Command) {
    command.env_remove(VARIABLE);
}

/// Joins the snapshot of the parent process, if it has shared one. Programs and their children don't see the variable.
///
/// # Safety
/// The process has one thread.
pub unsafe fn join_if_shared() {
    if let Some(folder) = std::env::var_os(VARIABLE) {
        // SAFETY: as promised by the caller.
        unsafe { std::env::remove_var(VARIABLE) };
        join(folder.into());
    }
}

/// Starts the snapshot of a command. Without a temporary folder, the command still runs.
pub fn start_or_warn(scope: Scope) {
    if let Err(error) = start(scope) {
        print_status(&format!(
            "warning: cannot copy the program's files to {} ({error}), so don't edit them while this command runs",
            std::env::temp_dir().display()
        ));
    }
}

/// The shortest way to name an absolute path.
pub fn shown(path: &Path) -> PathBuf {
    path.strip_prefix(std::env::current_dir().unwrap_or_default()).unwrap_or(path).to_owned()
}

/// Names the files that changed while the command ran. Fails if nobody can tell which version the runs have read.
pub fn report_changes() -> Result<(), Failure> {
    let mut outcome = Ok(());
    for (path, change) in changed_files() {
        let path = shown(&path);
        match change {
            Change::Hidden => print_status(&format!(
                "note: {} changed while this command ran; the results are for the earlier version",
                path.display()
            )),
            Change::Reread => print_status(&format!(
                "warning: {} changed after the program had started a shell command, so it read more than one version",
                path.display()
            )),
            Change::Withheld => print_status(&format!(
                "warning: {} changed while this command ran, and the results are for the earlier version; if the program's shell \
                 command writes this module, name the file in that command, or load it with dofile",
                path.display()
            )),
            Change::Uncopied => {
                let text = "it changed while this command ran, and was too large to copy, so the results may mix two versions";
                outcome = Err(Failure::Read { path, source: std::io::Error::other(text) });
            }
        }
    }
    outcome
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Failure {
        match error {
            FileError::Read { path, source } => Failure::Read { path, source },
            FileError::Write { path, source } => Failure::Write { path, source },
        }
    }
}
