//! Finds the Lua files that a command reads.

use std::path::{Path, PathBuf};

use splay_common::failure::Failure;
use walkdir::{DirEntry, WalkDir};

/// Returns the given files, and from the given folders the files whose names end in `suffix`, in a fixed
/// order. Without any, searches the current folder.
pub fn find(given: &[PathBuf], suffix: &str) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    if given.is_empty() {
        search(Path::new(""), suffix, &mut files)?;
    }
    for path in given {
        if path.is_dir() { search(path, suffix, &mut files)? } else { files.push(path.clone()) }
    }
    Ok(files)
}

/// Searches a folder recursively. Skips hidden folders, results of runs, installed modules and symbolic links.
fn search(folder: &Path, suffix: &str, files: &mut Vec<PathBuf>) -> Result<(), Failure> {
    let shown = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    let is_skipped = |entry: &DirEntry| {
        entry.file_type().is_dir()
            && (entry.is_hidden() || entry.file_name() == "runs" || entry.file_name() == "lua_modules")
    };
    let walk = WalkDir::new(shown).sort_by_file_name().into_iter();
    for entry in walk.filter_entry(|entry| entry.depth() == 0 || !is_skipped(entry)) {
        let entry =
            entry.map_err(|error| Failure::Folder { path: shown.to_owned(), source: error.into() })?;
        if entry.file_type().is_file() && entry.file_name().to_string_lossy().ends_with(suffix) {
            files.push(folder.join(entry.relative_path()));
        }
    }
    Ok(())
}
