//! The part of a recording's spec that lets its run be repeated in any folder and on any machine: the [files](saved) that it used,
//! and whatever decided which modules it found.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_files::bundled::BUNDLED;
use splay_files::saved::{self, Bytes, RecordedFile, UsedFiles};
use splay_files::snapshot::Content;
use splay_reporters::warnings::warn;
use splay_viewer::Words;

use super::{Engine, RunSpec};

/// LuaJIT reads these itself. They decide at which paths `require` looks.
const SEARCH_VARIABLES: [&str; 2] = ["LUA_PATH", "LUA_CPATH"];

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RecordedFiles {
    /// The user's files, by the paths under which the run opened them.
    pub own: BTreeMap<PathBuf, RecordedFile>,
    /// The bundled Lua files that it loaded, by their paths in apps/.
    pub bundled: BTreeMap<String, Bytes>,
    /// The values of those [`SEARCH_VARIABLES`] that were set.
    variables: BTreeMap<String, String>,
}

impl RecordedFiles {
    /// Collects what a finished run has used. `outputs` are the files that it's about to write or append to.
    pub fn of_run(spec: &RunSpec<impl Engine>, outputs: &[PathBuf]) -> Result<RecordedFiles, Failure> {
        let words = Words::path_beside(&spec.common.app);
        let traces = spec.traces();
        let settings = spec.inputs().into_iter().chain(traces.iter().map(PathBuf::as_path)).chain([&*words]);
        let used = UsedFiles::collect(settings, outputs)?;
        for path in used.changed {
            warn(&format!("{} changed during the run, so the recording doesn't contain it", path.display()));
        }
        let mut files = RecordedFiles { own: used.own, bundled: used.bundled, variables: BTreeMap::new() };
        for name in SEARCH_VARIABLES {
            files.variables.extend(std::env::var(name).map(|value| (name.to_owned(), value)));
        }
        // JSON has no form for other paths.
        files.own.retain(|path, _| path.to_str().is_some());
        Ok(files)
    }

    /// Makes this process find the bundled files that the run loaded, instead of its own.
    pub fn restore_bundled(&self) -> Result<(), Failure> {
        for (path, source) in &self.bundled {
            saved::restore(&Path::new(BUNDLED).join(path), Content::Bytes(&source.0))?;
        }
        Ok(())
    }

    /// Makes `require` search where it did in the recorded run.
    ///
    /// # Safety
    /// The process has one thread.
    pub unsafe fn restore_search_paths(&self) {
        for name in SEARCH_VARIABLES {
            // SAFETY: as promised by the caller.
            unsafe {
                match self.variables.get(name) {
                    Some(value) => std::env::set_var(name, value),
                    None => std::env::remove_var(name),
                }
            }
        }
    }

    /// The files that have a content, each under a relative path that stays inside any folder. `working_folder` is the run's.
    pub fn contents(&self, working_folder: &Path) -> Vec<(PathBuf, &[u8])> {
        let mut contents = Vec::new();
        for (path, file) in &self.own {
            let path = match path.strip_prefix(BUNDLED) {
                Ok(of_bundled) => &Path::new("_bundled").join(of_bundled),
                Err(_) => path.strip_prefix(working_folder).unwrap_or(path),
            };
            let parts = path.components();
            let name = parts.filter_map(|part| match part {
                Component::Normal(name) => Some(name),
                Component::ParentDir => Some("_parent".as_ref()),
                Component::RootDir => Some("_root".as_ref()),
                Component::CurDir | Component::Prefix(_) => None,
            });
            contents.extend(file.bytes().map(|bytes| (name.collect(), bytes)));
        }
        for (path, source) in &self.bundled {
            let parts = Path::new(path).components().filter(|part| matches!(part, Component::Normal(_)));
            contents.push((Path::new("_bundled").join(parts.collect::<PathBuf>()), &source.0));
        }
        contents
    }
}
