//! The files that sandboxed programs lack or leave behind. On a testbed, both make a program behave differently than on the user's
//! machine, and only the user's machine can tell whether that matters.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use splay_files::snapshot;
use splay_model::departure::{Cause, Departure};

/// The names are outside of the instances' memory limits.
const MAX_NOTES: usize = 4096;
const MAX_NAME_BYTES: usize = 255;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileNote {
    MissingFile,
    MissingModule,
    /// The program has written a file outside of `results/`, which has this real path.
    Written(PathBuf),
}

/// Notes with their names, each of them once.
#[derive(Debug, Default)]
pub struct FileNotes {
    notes: Mutex<Notes>,
    /// In a run on the user's machine, the folders in which the program would find files without the sandbox, or with `--file`.
    local_folders: Vec<PathBuf>,
}

#[derive(Debug, Default)]
struct Notes {
    all: BTreeSet<(FileNote, String)>,
    new: Vec<(FileNote, String)>,
}

impl FileNotes {
    pub fn with_local_folders(local_folders: Vec<PathBuf>) -> FileNotes {
        FileNotes { local_folders, ..FileNotes::default() }
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, note: FileNote, name: &[u8]) {
        let mut notes = self.notes();
        // A program that writes many files mustn't crowd out the one that it lacks.
        let limit = if matches!(note, FileNote::Written(_)) { MAX_NOTES / 2 } else { MAX_NOTES };
        if notes.all.len() < limit && name.len() <= MAX_NAME_BYTES {
            let note = (note, String::from_utf8_lossy(name).into_owned());
            if notes.all.insert(note.clone()) {
                notes.new.push(note);
            }
        }
    }

    /// The flaw of a local run whose instances have looked in vain for one of the user's files.
    pub(crate) fn find_unsent(&self) -> Option<Departure> {
        let notes = self.notes();
        // A file that the program writes is its own state, even if another run has left one of that name here.
        let written = notes.all.iter().filter(|(note, _)| matches!(note, FileNote::Written(_)));
        let written: BTreeSet<&String> = written.map(|(_, name)| name).collect();
        for (note, name) in &notes.all {
            let is_relative = Path::new(name).is_relative() && !name.starts_with("results/");
            if *note != FileNote::MissingFile || !is_relative || written.contains(name) {
                continue;
            }
            let mut paths = self.local_folders.iter().map(|folder| folder.join(name));
            if let Some(path) = paths.find(|path| snapshot::locate(path).is_file()) {
                let text = format!(
                    "the instances couldn't find `{}`; the sandbox has only the files that --file names (`file` in an \
                     experiment), under their paths from the program's folder",
                    path.strip_prefix(".").unwrap_or(&path).display()
                );
                return Some(Departure::flaw(Cause::Request, text));
            }
        }
        None
    }

    /// Returns the notes since the last call.
    pub fn take_new(&self) -> Vec<(FileNote, String)> {
        std::mem::take(&mut self.notes().new)
    }
}
