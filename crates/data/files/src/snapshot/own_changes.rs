//! Tells the changes that a program makes to files from those that someone else makes.
//!
//! The program's own writes pass through the C library, so they're known. Those of its shell commands aren't: `make` can write
//! any file, and a command in the background can do so at any time. So once a run has started a shell command, every file that
//! changes after that moment may be the run's own work.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rustix::time::{ClockId, clock_gettime};

use super::store::Store;
use crate::file_state::Stamp;

/// All paths are absolute.
#[derive(Default)]
pub(super) struct OwnChanges {
    /// What this process's instances have written, renamed or removed.
    written: BTreeSet<PathBuf>,
    shell: Option<FirstShellCommand>,
}

/// The moment at which the current run started its first shell command.
struct FirstShellCommand {
    /// Seconds since 1970 and nanoseconds, by the coarse clock that file systems use.
    started: (i64, i64),
    /// The stamps that the snapshot's files had on the disk then. Unlike the time, they also reveal a removal.
    stamps: BTreeMap<PathBuf, Stamp>,
    /// The fixed files that the run has since read in a newer version.
    reread: BTreeSet<PathBuf>,
}

impl OwnChanges {
    pub fn note_write(&mut self, path: PathBuf) {
        self.written.insert(path);
    }

    pub fn note_shell_command(&mut self, store: &Store) {
        self.shell.get_or_insert_with(|| {
            let now = clock_gettime(ClockId::RealtimeCoarse);
            let stamps =
                store.entries().into_iter().map(|entry| (entry.path.clone(), Stamp::of(&entry.path)));
            FirstShellCommand {
                started: (now.tv_sec, now.tv_nsec),
                stamps: stamps.collect(),
                reread: BTreeSet::new(),
            }
        });
    }

    pub fn forget_shell_commands(&mut self) {
        self.shell = None;
    }

    pub fn note_reread(&mut self, path: &Path) {
        if let Some(shell) = &mut self.shell {
            shell.reread.insert(path.to_owned());
        }
    }

    pub fn has_reread(&self, path: &Path) -> bool {
        self.shell.as_ref().is_some_and(|shell| shell.reread.contains(path))
    }

    /// Whether a file that nobody has fixed yet is an output of the run.
    pub fn has_made(&self, path: &Path, on_disk: &Path) -> bool {
        self.is_written_by_name(path) || self.shell_may_have_changed(path, Stamp::of(on_disk))
    }

    /// A folder counts too, because the program may have renamed it.
    pub fn is_written_by_name(&self, path: &Path) -> bool {
        path.ancestors().any(|path| self.written.contains(path))
    }

    /// Whether the program has written a file, possibly through `..` or a symbolic link.
    pub fn has_written(&self, path: &Path) -> bool {
        let is_same_file = |real: PathBuf| {
            let mut namesakes = self.written.iter().filter(|other| {
                other.file_name() == real.file_name() || other.file_name() == path.file_name()
            });
            namesakes.any(|other| other.canonicalize().is_ok_and(|other| other == real))
        };
        self.is_written_by_name(path) || path.canonicalize().is_ok_and(is_same_file)
    }

    /// `now` is the file's present stamp.
    pub fn shell_may_have_changed(&self, path: &Path, now: Stamp) -> bool {
        let Some(shell) = &self.shell else { return false };
        match (shell.stamps.get(path), now) {
            (Some(before), _) => *before != now,
            (None, Stamp::File { changed, .. }) => changed >= shell.started,
            (None, _) => true,
        }
    }
}
