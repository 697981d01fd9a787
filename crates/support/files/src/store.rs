//! The folder in which the processes of a command agree on one version of each file.
//!
//! Each file has a subfolder, named after the hash of its path, which contains a description and the content. A process prepares
//! that subfolder under a random name and then renames it. Renaming never replaces a folder that has files in it, so the first
//! process wins without any lock.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::file_state::Stamp;
use crate::temporary;

/// A larger file, such as a disk image, could fill the temporary folder, which is often in memory.
const MAX_COPIED_BYTES: u64 = 256 << 20;

/// How often a copy is attempted while someone is writing to the original.
const COPY_ATTEMPTS: u32 = 3;

const DESCRIPTION: &str = "entry.json";
const CONTENT: &str = "content";

/// The store that this process has created or joined.
static STORE: OnceLock<io::Result<Store>> = OnceLock::new();
/// Set if the store holds a snapshot, rather than only this process's restored and bundled files.
static IS_SHARED: OnceLock<()> = OnceLock::new();

pub(crate) struct Store {
    folder: PathBuf,
}

#[derive(Debug, Clone)]
pub(crate) struct Entry {
    /// The absolute path under which programs find the file.
    pub path: PathBuf,
    pub kind: Kind,
    folder: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// The content is that of the file when it had this stamp. A missing file has no content.
    Copied(Stamp),
    /// The file couldn't be copied, so only its stamp can show a change.
    Watched(Stamp),
    /// The content has nothing to do with what's on the disk.
    Restored,
}

/// Something that has happened to a file since it was fixed.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Mark {
    /// The command itself has written to it.
    Written,
    /// It has changed while one of the program's shell commands was running.
    ChangedDuringCommand,
    /// That command also named it.
    ChangedByCommand,
    /// See [`crate::snapshot::Change::Reread`].
    Reread,
    /// See [`crate::snapshot::Change::Withheld`].
    Withheld,
}

/// What a program finds at a restored path.
#[derive(Debug, Clone, Copy)]
pub enum Content<'a> {
    Bytes(&'a [u8]),
    /// The content of this other file.
    File(&'a Path),
    EmptyFolder,
    Missing,
}

impl Entry {
    pub fn content(&self) -> PathBuf {
        self.folder.join(CONTENT)
    }

    fn read(folder: PathBuf) -> Option<Entry> {
        let description = fs::read(folder.join(DESCRIPTION)).ok()?;
        let (path, kind): (OsString, Kind) = serde_json::from_slice(&description).ok()?;
        Some(Entry { path: path.into(), kind, folder })
    }

    fn describe(&self) -> io::Result<()> {
        fs::write(self.folder.join(DESCRIPTION), serde_json::to_vec(&(self.path.as_os_str(), self.kind))?)
    }
}

impl Store {
    /// This process's store. The first call creates it.
    pub fn get() -> io::Result<&'static Store> {
        let store = STORE.get_or_init(|| temporary::create_folder().map(Store::open)).as_ref();
        store.map_err(|error| io::Error::new(error.kind(), error.to_string()))
    }

    pub fn exists() -> bool {
        STORE.get().is_some()
    }

    /// Starts to share a store: the one in `folder`, or else a new one.
    pub fn share(folder: Option<PathBuf>) -> io::Result<()> {
        if let Some(folder) = folder {
            STORE.get_or_init(|| Ok(Store::open(folder)));
        }
        Store::get()?;
        IS_SHARED.get_or_init(|| ());
        Ok(())
    }

    /// `None`: the command has no snapshot.
    pub fn shared() -> Option<&'static Store> {
        IS_SHARED.get().and(STORE.get())?.as_ref().ok()
    }

    fn open(folder: PathBuf) -> Store {
        Store { folder }
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    fn folder_of(&self, path: &Path) -> PathBuf {
        self.folder.join(hex::encode(Sha256::digest(path.as_os_str().as_bytes())))
    }

    /// Creates a folder that no other process looks at.
    fn private_folder(&self) -> io::Result<PathBuf> {
        // Forks share the state of the random generator.
        let folder = self.folder.join(format!("{}-{:016x}.own", std::process::id(), rand::random::<u64>()));
        fs::create_dir(&folder).map(|()| folder)
    }

    pub fn find(&self, path: &Path) -> Option<Entry> {
        Entry::read(self.folder_of(path))
    }

    /// The entries that all processes share.
    pub fn entries(&self) -> Vec<Entry> {
        let folders = fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|entry| entry.path());
        folders.filter(|folder| folder.extension().is_none()).filter_map(Entry::read).collect()
    }

    /// Adds the file at `on_disk` under `path`, unless another process is faster. Folders, pipes and unreadable files get no entry.
    pub fn fix(&self, path: &Path, on_disk: &Path) {
        if Stamp::of(on_disk) == Stamp::Special
            || File::open(on_disk).is_err_and(|error| error.kind() != io::ErrorKind::NotFound)
        {
            return;
        }
        let Ok(folder) = self.private_folder() else { return };
        let entry = Entry { path: path.to_owned(), kind: copy(on_disk, &folder.join(CONTENT)), folder };
        if entry.describe().and_then(|()| fs::rename(&entry.folder, self.folder_of(path))).is_err() {
            // The whole store is removed later anyway.
            let _ = fs::remove_dir_all(&entry.folder);
        }
    }

    /// The names that a folder had when any process first asked. If none has, `list` supplies them.
    pub fn fix_names(
        &self,
        path: &Path,
        list: impl FnOnce() -> io::Result<Vec<OsString>>,
    ) -> io::Result<Vec<OsString>> {
        let shared = self.folder_of(path).with_extension("names");
        if !shared.exists() {
            let names = serde_json::to_vec(&list()?)?;
            let own = self.private_folder()?;
            fs::write(own.join(CONTENT), names)?;
            // If another process was faster, its names count.
            let _ = fs::rename(own, &shared);
        }
        Ok(serde_json::from_slice(&fs::read(shared.join(CONTENT))?)?)
    }

    /// Creates an entry that other processes don't find.
    pub fn add_private(&self, path: &Path, content: Content<'_>) -> io::Result<Entry> {
        let entry = Entry { path: path.to_owned(), kind: Kind::Restored, folder: self.private_folder()? };
        match content {
            Content::Bytes(bytes) => fs::write(entry.content(), bytes)?,
            Content::File(file) => symlink(std::path::absolute(file)?, entry.content())?,
            Content::EmptyFolder => fs::create_dir(entry.content())?,
            Content::Missing => {}
        }
        Ok(entry)
    }

    /// Replaces a shared entry. No other process may be using the store.
    pub fn replace(&self, path: &Path, content: Content<'_>) -> io::Result<Entry> {
        let (entry, folder) = (self.add_private(path, content)?, self.folder_of(path));
        entry.describe()?;
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::rename(&entry.folder, &folder)?;
        Ok(Entry { folder, ..entry })
    }

    fn file_of(&self, path: &Path, mark: Mark) -> PathBuf {
        self.folder_of(path).join(match mark {
            Mark::Written => "written",
            Mark::ChangedDuringCommand => "during-command",
            Mark::ChangedByCommand => "by-command",
            Mark::Reread => "reread",
            Mark::Withheld => "withheld",
        })
    }

    /// Has no effect on a path without an entry.
    pub fn mark(&self, path: &Path, mark: Mark) {
        let _ = File::create(self.file_of(path, mark));
    }

    pub fn has_mark(&self, path: &Path, mark: Mark) -> bool {
        self.file_of(path, mark).exists()
    }
}

/// Copies a file that someone may be saving at this very moment.
fn copy(original: &Path, copy: &Path) -> Kind {
    let mut stamp = Stamp::of(original);
    for _ in 0..COPY_ATTEMPTS {
        let is_copied = match stamp {
            Stamp::Missing => return Kind::Copied(stamp),
            Stamp::File { bytes, .. } if bytes <= MAX_COPIED_BYTES => fs::copy(original, copy).is_ok(),
            _ => break,
        };
        let before = std::mem::replace(&mut stamp, Stamp::of(original));
        if is_copied && stamp == before {
            return Kind::Copied(stamp);
        }
        // It fails only if no copy was begun.
        let _ = fs::remove_file(copy);
    }
    Kind::Watched(stamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_version_outlives_edits_and_removal() {
        let [work, copies] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (store, path) = (Store::open(copies.path().to_owned()), work.path().join("a.lua"));
        let read = |path: &Path| {
            store.fix(path, path);
            fs::read(store.find(path).unwrap().content()).ok()
        };
        fs::write(&path, "1").unwrap();
        assert_eq!(read(&path).unwrap(), b"1");
        fs::write(&path, "2").unwrap();
        assert_eq!(read(&path).unwrap(), b"1");
        fs::remove_file(&path).unwrap();
        assert_eq!(read(&path).unwrap(), b"1");

        let late = work.path().join("late.lua");
        assert_eq!(read(&late), None);
        fs::write(&late, "3").unwrap();
        assert_eq!(read(&late), None);
        assert_eq!(store.entries().len(), 2);
    }

    #[test]
    fn racing_readers_agree() {
        let [work, copies] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let store = &Store::open(copies.path().to_owned());
        let versions = ["0", "1", "2", "3"].map(|name| work.path().join(name));
        for version in &versions {
            fs::write(version, version.as_os_str().as_bytes()).unwrap();
        }
        for round in 0..50 {
            let path = &work.path().join(format!("{round}.lua"));
            let read = |version| {
                store.fix(path, version);
                fs::read(store.find(path).unwrap().content()).unwrap()
            };
            let seen = std::thread::scope(|scope| {
                let readers = versions.each_ref().map(|version| scope.spawn(move || read(version)));
                readers.map(|reader| reader.join().unwrap())
            });
            assert!(seen.iter().all(|content| *content == seen[0]), "{seen:?}");
        }
    }
}
