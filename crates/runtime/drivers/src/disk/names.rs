//! Changes of names that a power failure can undo. As in the journal of a file system, each change is atomic, and the changes
//! become durable in their order. Emptying a file counts as such a change.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, Permissions};
use std::io;
use std::path::{Path, PathBuf};

use splay_files::caller;
use splay_model::seed::SplitMix64;

use super::{FileLoss, LostChange, UnsyncedWrites};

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
    pub unsynced: UnsyncedWrites,
}

/// The holder of a name before a change.
#[derive(Debug)]
pub(super) enum NameHolder {
    Nothing,
    File(SavedFile),
    /// A file that is too large to save.
    LargeFile,
    /// No regular file. Its changes are durable at once.
    Other,
}

impl NameHolder {
    pub fn read(path: &Path) -> NameHolder {
        let Ok(metadata) = fs::symlink_metadata(path) else { return NameHolder::Nothing };
        if !metadata.is_file() {
            return NameHolder::Other;
        }
        if metadata.len() > MAX_SAVED_BYTES {
            return NameHolder::LargeFile;
        }
        caller::as_host(|| fs::read(path)).map_or(NameHolder::Other, |bytes| {
            NameHolder::File(SavedFile {
                bytes,
                permissions: metadata.permissions(),
                unsynced: UnsyncedWrites::default(),
            })
        })
    }
}

impl NameChange {
    /// Whether it changes the entries of a folder.
    fn is_in(&self, folder: &Path) -> bool {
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

/// The changes that the program hasn't synced.
#[derive(Debug, Default)]
pub(super) struct UnsyncedNames {
    /// Those that can be undone, oldest first.
    latest: VecDeque<NameChange>,
    forgotten: ForgottenChanges,
}

/// Follows the changes that can no longer be undone, until a sync would have made them durable anyway.
#[derive(Debug, Default)]
struct ForgottenChanges {
    count: u64,
    /// This many of the first ones have been synced.
    synced: u64,
    /// By file or folder: how many of the first ones its sync covers.
    covered: BTreeMap<PathBuf, u64>,
}

/// What a power failure does to the names.
pub(super) struct LostNames {
    /// Newest first.
    pub changes: Vec<NameChange>,
    /// It might have lost older ones too, if they hadn't been forgotten.
    pub has_spared: bool,
}

impl UnsyncedNames {
    pub fn is_empty(&self) -> bool {
        self.latest.is_empty()
    }

    pub fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.latest.iter().flat_map(NameChange::paths)
    }

    /// Adds a change that has happened.
    pub fn push(&mut self, path: PathBuf, from: Option<PathBuf>, before: NameHolder) {
        let is_too_large = matches!(before, NameHolder::LargeFile);
        let replaced = match before {
            NameHolder::Nothing | NameHolder::LargeFile => None,
            NameHolder::File(file) => Some(file),
            NameHolder::Other => {
                *self = UnsyncedNames::default();
                return;
            }
        };
        self.latest.push_back(NameChange { path, from, replaced });
        while is_too_large || self.latest.len() > MAX_CHANGES || self.saved_bytes() > MAX_SAVED_BYTES {
            let Some(oldest) = self.latest.pop_front() else { break };
            self.forgotten.add(&oldest);
        }
    }

    fn saved_bytes(&self) -> u64 {
        self.latest.iter().flat_map(|change| &change.replaced).map(|file| file.bytes.len() as u64).sum()
    }

    /// Makes a file's name durable, and all earlier changes.
    pub fn sync_file(&mut self, path: &Path) {
        self.sync(path, |change| change.path == path);
    }

    /// Makes a folder's entries durable, and all earlier changes.
    pub fn sync_folder(&mut self, folder: &Path) {
        self.sync(folder, |change| change.is_in(folder));
    }

    fn sync(&mut self, path: &Path, is_covered: impl Fn(&NameChange) -> bool) {
        if let Some(last) = self.latest.iter().rposition(is_covered) {
            self.latest.drain(..=last);
            self.forgotten = ForgottenChanges::default();
        } else if let Some(&covered) = self.forgotten.covered.get(path) {
            self.forgotten.synced = self.forgotten.synced.max(covered);
        }
    }

    /// Chooses the changes that a power failure loses. The others become durable.
    pub fn lose(&mut self, random: &mut SplitMix64) -> LostNames {
        let UnsyncedNames { latest, forgotten } = std::mem::take(self);
        let has_spared = forgotten.synced < forgotten.count;
        if latest.is_empty() {
            return LostNames { changes: Vec::new(), has_spared };
        }
        // Half of the failures keep all names, because only a file that has its name can show lost data.
        if random.below(2) == 0 {
            return LostNames { changes: Vec::new(), has_spared: false };
        }
        let kept = random.below(latest.len() as u32) as usize;
        LostNames { changes: latest.into_iter().skip(kept).rev().collect(), has_spared }
    }
}

impl ForgottenChanges {
    fn add(&mut self, change: &NameChange) {
        self.count += 1;
        self.covered.insert(change.path.clone(), self.count);
        for folder in change.paths().filter_map(|path| path.parent()) {
            self.covered.insert(folder.to_owned(), self.count);
        }
    }
}
