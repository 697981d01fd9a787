//! Lets a repeated run read saved copies of its files under their original paths.
//!
//! Rewriting the paths wouldn't do: a path is a Lua string, so another one changes the heap, and with it the order of `pairs`.
//! Instead, [`crate::mirror::locate`], which every file access goes through, looks here first. A file that the original run
//! didn't find gets a stand-in that doesn't exist.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

static STAND_INS: OnceLock<BTreeMap<PathBuf, PathBuf>> = OnceLock::new();

/// Takes pairs of an original path and its stand-in. A process repeats only one run, so it calls this once.
pub fn install(pairs: Vec<(PathBuf, PathBuf)>) {
    let map = pairs.into_iter().map(|(original, stand_in)| (plain(&original).to_owned(), stand_in)).collect();
    STAND_INS.set(map).expect("a process repeats only one run");
}

pub(crate) fn find(path: &Path) -> Option<&'static Path> {
    STAND_INS.get()?.get(plain(path)).map(PathBuf::as_path)
}

/// Removes a leading `./`, so that both spellings of a path compare as equal.
pub fn plain(path: &Path) -> &Path {
    path.strip_prefix(".").unwrap_or(path)
}
