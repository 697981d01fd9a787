//! Changes of names that a power failure can undo. As in the journal of a file system, each change is atomic, and the changes
//! become durable in their order. Emptying a file counts as such a change.

use std::collections::VecDeque;
use std::fs::{self, Permissions};
use std::io;
use std::path::{Path, PathBuf};

use splay_files::caller;
use splay_model::seed::SplitMix64;

use super::{FileLoss, LostChange, UnsyncedWrite};

/// Changes that a power failure can undo. Of more, the oldest are durable.
const MAX_CHANGES: usize = 64;

/// The same for the size of the files that these changes have replaced, which are in memory.
const MAX_SAVED_BYTES: u64 = 4 << 20;

/// The creation, emptying, renaming or removal of a file.
#[derive(Debug)]
pub(super) struct NameChange {
    pub path: PathBuf,
    /// Earlier path of a renamed file.
    pub from: Option<PathBuf>,
    /// The file that had the path before.
    pub replaced: Option<SavedFile>,
}

#[derive(Debug)]
pub(super) struct SavedFile {
    bytes: Vec<u8>,
    permissions: Permissions,
    pub unsynced: VecDeque<UnsyncedWrite>,
}

/// The holder of a name before a change.
#[derive(Debug)]
pub(super) enum NameHolder {
    Nothing,
    File(SavedFile),
    /// No change of it can be undone: it is no regular file, or too large.
    Other,
}

impl NameHolder {
    pub fn read(path: &Path) -> NameHolder {
        let Ok(metadata) = fs::symlink_metadata(path) else { return NameHolder::Nothing };
        if !metadata.is_file() || metadata.len() > MAX_SAVED_BYTES {
            return NameHolder::Other;
        }
        caller::as_host(|| fs::read(path)).map_or(NameHolder::Other, |bytes| {
            NameHolder::File(SavedFile {
                bytes,
                permissions: metadata.permissions(),
                unsynced: VecDeque::new(),
            })
        })
    }
}

impl NameChange {
    /// Whether it changes the entries of a folder.
    pub fn is_in(&self, folder: &Path) -> bool {
        self.paths().any(|path| path.parent() == Some(folder))
    }

    fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        std::iter::once(&self.path).chain(&self.from)
    }

    pub fn as_loss(&self) -> FileLoss {
        let change = match (&self.from, &self.replaced) {
            (Some(from), _) => LostChange::Rename { from: from.clone() },
            (None, Some(_)) => LostChange::Erasure,
            (None, None) => LostChange::Creation,
        };
        FileLoss { file: self.path.clone(), change }
    }

    /// Restores the files. All later changes have been undone.
    pub fn undo(&self) -> io::Result<()> {
        if let Some(from) = &self.from {
            fs::rename(&self.path, from)?;
        }
        match &self.replaced {
            Some(file) => {
                // An instance's own folder lacks the subfolder of a shared file that it has only removed.
                self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
                fs::write(&self.path, &file.bytes)?;
                fs::set_permissions(&self.path, file.permissions.clone())
            }
            None if self.from.is_none() => fs::remove_file(&self.path),
            None => Ok(()),
        }
    }
}

/// The changes that are not durable, oldest first.
#[derive(Debug, Default)]
pub(super) struct UnsyncedNames(VecDeque<NameChange>);

impl UnsyncedNames {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.iter().flat_map(NameChange::paths)
    }

    /// Adds a change that has happened.
    pub fn push(&mut self, path: PathBuf, from: Option<PathBuf>, before: NameHolder) {
        let replaced = match before {
            NameHolder::Nothing => None,
            NameHolder::File(file) => Some(file),
            NameHolder::Other => return self.0.clear(),
        };
        self.0.push_back(NameChange { path, from, replaced });
        while self.0.len() > MAX_CHANGES || self.saved_bytes() > MAX_SAVED_BYTES {
            self.0.pop_front();
        }
    }

    fn saved_bytes(&self) -> u64 {
        self.0.iter().flat_map(|change| &change.replaced).map(|file| file.bytes.len() as u64).sum()
    }

    /// Makes the chosen changes durable, and all before them.
    pub fn sync(&mut self, is_chosen: impl Fn(&NameChange) -> bool) {
        if let Some(last) = self.0.iter().rposition(is_chosen) {
            self.0.drain(..=last);
        }
    }

    /// Returns the changes that a power failure loses, newest first. The others become durable.
    pub fn lose(&mut self, random: &mut SplitMix64) -> Vec<NameChange> {
        let changes = std::mem::take(&mut self.0);
        // Half of the failures keep all names, because only a file that has its name can show lost data.
        if changes.is_empty() || random.below(2) == 0 {
            return Vec::new();
        }
        let kept = random.below(changes.len() as u32) as usize;
        changes.into_iter().skip(kept).rev().collect()
    }
}
