//! The files that sandboxed programs lack or leave behind. On a testbed, both make a program behave differently than on the user's
//! machine, and only the user's machine can tell whether that matters.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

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
pub struct FileNotes(Mutex<Notes>);

#[derive(Debug, Default)]
struct Notes {
    all: BTreeSet<(FileNote, String)>,
    new: Vec<(FileNote, String)>,
}

impl FileNotes {
    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// Returns the notes since the last call.
    pub fn take_new(&self) -> Vec<(FileNote, String)> {
        std::mem::take(&mut self.notes().new)
    }
}
