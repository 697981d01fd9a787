//! The program of a run, and the versions of it that a stored run can have.
//!
//! A stored run is named after everything that decides it, including the hash of the Lua files that it loaded. Those files are
//! known only afterwards, so the store lists the hashes that it has seen for each main file, and a planned run tries them all.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use splay_common::failure::Failure;
use splay_common::{shipped, snapshot};
use splay_engines::report::loaded_program::sha256;

pub type Programs = BTreeMap<PathBuf, Arc<Program>>;

#[derive(Debug, Default, PartialEq)]
pub struct Program {
    /// The main file, as it was when the experiment was read.
    pub source: Vec<u8>,
    /// Identifies the main file: a user's by its name and content, a shipped one by its name alone.
    pub main: String,
    /// How many programs before it in the experiment have the same main file. Copies in other folders can find other files
    /// there, so they share no runs.
    pub copies: usize,
}

/// Reads the programs of an experiment, which are in the order of its file.
pub fn read_all(apps: &[&Path]) -> Result<Programs, Failure> {
    let mut programs = Programs::new();
    for app in apps {
        let source =
            snapshot::read(app).map_err(|source| Failure::Read { path: app.to_path_buf(), source })?;
        let main = match shipped::path_in_apps(app) {
            Some(path) => sha256(format!("shipped {path}")),
            None => sha256(format!("{}  {}", sha256(&source), file_name(app))),
        };
        let main = main[..16].to_owned();
        let copies = programs.values().filter(|other| other.main == main).count();
        programs.insert(app.to_path_buf(), Arc::new(Program { source, main, copies }));
    }
    Ok(programs)
}

pub fn file_name(app: &Path) -> String {
    app.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
