//! Keeps the Lua files that a run has loaded in its results: copies in `program/`, their hashes in `program.sha256`, and where
//! each came from in `program.json`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use splay_common::program_files::{folder_of, module_files};
use splay_files::code::{self, LoadedFile, Origin};
use splay_report::event::Event;
use splay_reporters::reporter::{Reporter, ReporterError};
use splay_reporters::results::{ReadError, Results, WriteError, read_if_present};
use splay_reporters::run_state::RunState;
use splay_reporters::warnings::warn;

/// The folder of the copies.
pub const FOLDER: &str = "program";

const LIST: &str = "program.json";

/// An entry of `program.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramFile {
    /// Its path in [`FOLDER`], where the copy of the program finds it.
    pub name: String,
    pub sha256: String,
    /// The path under which the run opened it. `None`: it is a module that is built into the command.
    pub path: Option<String>,
}

/// Reads the list of a run. A run that failed before it had results has none.
pub fn read_list(results: &Path) -> Result<Vec<ProgramFile>, ReadError> {
    Ok(read_if_present(&results.join(LIST))?.unwrap_or_default())
}

pub fn sha256(content: impl AsRef<[u8]>) -> String {
    hex::encode(Sha256::digest(content))
}

/// One hash for a whole program, from the hashes of its files by name.
pub fn program_hash(files: &BTreeMap<String, String>) -> String {
    sha256(checksums(files, ""))
}

/// The lines that `sha256sum` prints.
fn checksums(files: &BTreeMap<String, String>, prefix: &str) -> String {
    files.iter().map(|(name, hash)| format!("{hash}  {prefix}{name}\n")).collect()
}

/// Writes each file soon after it was loaded, so that a run that is killed has a record too.
pub struct ProgramRecorder {
    app: PathBuf,
    results: Results,
    /// The number of loaded files at the last update.
    seen: usize,
    kept: BTreeMap<Origin, ProgramFile>,
}

impl ProgramRecorder {
    pub fn new(app: &Path, results: &Results) -> Result<ProgramRecorder, WriteError> {
        let mut recorder =
            ProgramRecorder { app: app.to_owned(), results: results.clone(), seen: 0, kept: BTreeMap::new() };
        recorder.update()?;
        Ok(recorder)
    }

    /// The loaded files, without those that instances have written into their own folders.
    fn code(&self) -> Vec<LoadedFile> {
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_default();
        let results = absolute(self.results.folder());
        let mut files = code::loaded();
        files.retain(
            |file| !matches!(&file.origin, Origin::File(path) if absolute(path).starts_with(&results)),
        );
        files
    }

    fn update(&mut self) -> Result<(), WriteError> {
        let count = code::count();
        if std::mem::replace(&mut self.seen, count) == count {
            return Ok(());
        }
        let mut hashes: BTreeMap<String, String> =
            self.kept.values().map(|file| (file.name.clone(), file.sha256.clone())).collect();
        for file in self.code() {
            if self.kept.contains_key(&file.origin) {
                continue;
            }
            let (mut name, sha256) = (self.name_of(&file), sha256(&file.source));
            if hashes.get(&name).is_some_and(|other| *other != sha256) {
                name = format!("other-{}/{name}", &sha256[..8]);
            }
            self.results.write_below(FOLDER, &name, &file.source)?;
            hashes.insert(name.clone(), sha256.clone());
            let path = match &file.origin {
                Origin::File(path) => Some(path.to_string_lossy().into_owned()),
                Origin::Shipped(_) => None,
            };
            self.kept.insert(file.origin, ProgramFile { name, sha256, path });
        }
        self.results.write("program.sha256", checksums(&hashes, "program/").as_bytes())?;
        self.results.write_json(LIST, &self.kept.values().collect::<Vec<_>>())
    }

    /// A module from another folder is copied to where `require` looks first.
    fn name_of(&self, file: &LoadedFile) -> String {
        let path = match &file.origin {
            Origin::Shipped(name) => return name.clone(),
            Origin::File(path) => path,
        };
        let is_plain = |path: &&Path| path.components().all(|part| matches!(part, Component::Normal(_)));
        let name = match (path.strip_prefix(folder_of(&self.app)).ok().filter(is_plain), &file.module) {
            (Some(within), _) => within.to_owned(),
            (None, Some(module)) => PathBuf::from(&module_files(module)[0]),
            (None, None) if path.is_absolute() => PathBuf::from(path.file_name().unwrap_or_default()),
            (None, None) => path.clone(),
        };
        let parts = name.components().filter(|part| matches!(part, Component::Normal(_)));
        parts.collect::<PathBuf>().to_string_lossy().into_owned()
    }
}

impl Reporter for ProgramRecorder {
    fn on_event(&mut self, _event: &Event) -> Result<(), ReporterError> {
        Ok(())
    }

    fn tick(&mut self, _now: Duration, _run_state: &RunState) -> Result<(), ReporterError> {
        Ok(self.update()?)
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        for file in self.code() {
            if let (Origin::File(path), Some(_), true) = (&file.origin, &file.module, file.has_changed) {
                warn(&format!(
                    "{} changed during the run, so instances loaded different versions; the results keep the first",
                    path.display()
                ));
            }
        }
        Ok(self.update()?)
    }
}
