//! Lists a folder of sources without the files that editors and runs leave there.

use std::fs;
use std::path::{Path, PathBuf};

const EXTENSIONS: [&str; 4] = ["lua", "toml", "csv", "json"];

/// The folders and the files of known types in a folder, in the order of their names.
pub fn source_entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("read {}: {error}", folder.display()));
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("directory entry").path()).collect();
    paths.retain(|path| is_source(path));
    paths.sort();
    paths
}

fn is_source(path: &Path) -> bool {
    let Some(name) = path.file_name().and_then(|name| name.to_str()) else { return false };
    let has_known_type = name.rsplit_once('.').is_some_and(|(_, extension)| EXTENSIONS.contains(&extension));
    !name.starts_with('.') && if path.is_dir() { name != "runs" } else { path.is_file() && has_known_type }
}
