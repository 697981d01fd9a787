//! Embeds Lua files: a module of build scripts.

#[path = "source_entries.rs"]
mod source_entries;

use std::path::{Path, PathBuf};

pub use source_entries::source_entries;

/// Finds the Lua files below a folder, by name. The file `a/b.lua` is the library `a.b`. Folders at the top whose name is in
/// `skipped` are left out.
pub fn lua_files(folder: &Path, skipped: &[&str]) -> Vec<(String, PathBuf)> {
    let mut found = Vec::new();
    collect(folder, "", skipped, &mut found);
    found.sort();
    found
}

fn collect(folder: &Path, prefix: &str, skipped: &[&str], found: &mut Vec<(String, PathBuf)>) {
    println!("cargo:rerun-if-changed={}", folder.display());
    for path in source_entries(folder) {
        let name = path.file_stem().expect("has a name").to_string_lossy().into_owned();
        if path.is_dir() {
            if !skipped.contains(&name.as_str()) {
                collect(&path, &format!("{prefix}{name}."), &[], found);
            }
        } else if path.extension().is_some_and(|extension| extension == "lua") {
            println!("cargo:rerun-if-changed={}", path.display());
            found.push((format!("{prefix}{name}"), path));
        }
    }
}

/// An array of names and texts, as an expression in Rust.
pub fn embedded(files: &[(String, PathBuf)]) -> String {
    let row = |(name, path): &(String, PathBuf)| {
        format!("    ({name:?}, include_bytes!({:?})),\n", path.display().to_string())
    };
    format!("&[\n{}]", files.iter().map(row).collect::<String>())
}
