//! Shows the repeated runs their files under the paths that the original runs saw.
//!
//! A program can see its own path, in `arg[0]`, `package.path` and every error message, so the temporary folder into which an
//! archive is unpacked would change the recording. Instead, each run keeps its original path, and the command's [`snapshot`] leads
//! from there to the archive's files.

use std::collections::BTreeSet;
use std::path::Path;

use splay_common::failure::Failure;
use splay_common::program_files::{files_below, folder_of};
use splay_common::shipped;
use splay_common::snapshot::{self, Content};

use super::archived::Archived;
use crate::archive::RESULTS;
use crate::run::loaded::Loaded;
use crate::store::plan::PlannedRun;

/// `runs` come with their identifiers in the archive, and have the same program. `bundled` has the bundled files that they loaded, by their paths in apps/.
pub fn restore_files(
    loaded: &Loaded,
    archived: &Archived,
    runs: &[(&PlannedRun, &str)],
    bundled: Vec<(String, Vec<u8>)>,
) -> Result<(), Failure> {
    for (path, source) in &bundled {
        restore(&shipped::path_of(path), Content::Bytes(source))?;
    }
    let working_folder = loaded.store.working_folder.path.as_deref().unwrap_or(Path::new(""));
    let results = std::path::absolute(archived.folder.join(RESULTS)).unwrap_or_default();
    let programs: BTreeSet<_> =
        runs.iter().filter_map(|(run, id)| Some((&run.app, archived.program_path(id)?))).collect();
    for (app, then) in programs {
        let then = working_folder.join(then);
        for file in files_below(folder_of(app))? {
            let within = file.strip_prefix(folder_of(app)).expect("it is below that folder");
            if !std::path::absolute(&file).is_ok_and(|file| file.starts_with(&results)) {
                restore(&then.with_file_name(within), Content::File(&file))?;
            }
        }
        // The file may have been renamed between the run and the packing.
        restore(&then, Content::File(app))?;
    }
    Ok(())
}

fn restore(path: &Path, content: Content<'_>) -> Result<(), Failure> {
    snapshot::restore_for_children(path, content)
        .map_err(|source| Failure::Write { path: std::env::temp_dir(), source })
}
