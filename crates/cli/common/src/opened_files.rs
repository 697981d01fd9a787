//! Passes a run's [inputs](uses::inputs) from a child process to its parent, as a JSON file.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

pub use splay_files::Stamp;
use splay_files::uses;
pub use splay_files::uses::{Inputs, Variables, fingerprint};
use splay_reporters::results::{self, ReadError};

use crate::failure::Failure;

/// The environment variable with the path of the file.
const VARIABLE: &str = "SPLAY_OPENED_FILES";

static DESTINATION: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Asks a child process for its list.
pub fn request(command: &mut Command, file: &Path) {
    command.env(VARIABLE, file);
}

/// Reads the list of a child process. A process that didn't reach the end of `main` has left none.
pub fn read(file: &Path) -> Result<Inputs, ReadError> {
    results::read(file)
}

/// Begins the list if the parent process has asked for it. Programs and their children do not see the request.
///
/// # Safety
/// The process has one thread.
pub unsafe fn start_if_requested() {
    let Some(file) = std::env::var_os(VARIABLE) else { return };
    // SAFETY: as promised by the caller.
    unsafe { std::env::remove_var(VARIABLE) };
    set_destination(file.into());
    uses::start();
}

/// Sets the file for the list. A fork has its own.
pub fn set_destination(file: PathBuf) {
    *DESTINATION.lock().unwrap_or_else(PoisonError::into_inner) = Some(file);
}

/// Writes the list, if it was requested.
pub fn write() -> Result<(), Failure> {
    let Some(path) = DESTINATION.lock().unwrap_or_else(PoisonError::into_inner).take() else { return Ok(()) };
    let text = serde_json::to_vec(&uses::inputs()).expect("plain data always has a JSON form");
    std::fs::write(&path, text).map_err(|source| Failure::Write { path, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_damaged_list_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("list.json");
        assert!(read(&path).is_err());
        std::fs::write(&path, "{").unwrap();
        assert!(read(&path).is_err());
    }
}
