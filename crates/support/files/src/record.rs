//! Everything that this process knows about the user's files, with one entry for each absolute path.
//!
//! The files to save in a recording or an archive, and those whose change makes a stored run stale, are all
//! looked up here.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use crate::caller;
use crate::file_state::{Moment, Stamp};
use crate::store::Entry;

static RECORD: LazyLock<Mutex<Record>> = LazyLock::new(Mutex::default);

#[derive(Default)]
pub(crate) struct Record {
    pub files: BTreeMap<PathBuf, FileRecord>,
    /// The files that have [`FileRecord::loads`]. Runs poll for new ones, and may have far more data files.
    pub code: BTreeSet<PathBuf>,
    /// `None`: the current run hasn't started a shell command.
    pub shell: Option<Shell>,
    /// The environment variables that instances have read.
    pub variables: Variables,
}

#[derive(Default)]
pub(crate) struct FileRecord {
    /// The version that the snapshot has chosen, once this process has looked it up.
    pub version: Option<Entry>,
    /// Whether an instance has written, renamed or removed it.
    pub is_written: bool,
    pub usage: Option<Usage>,
    /// One for each name under which it was loaded as Lua code.
    pub loads: Vec<LoadedFile>,
    /// The name and the stamp of a folder or a pattern, when a program first listed it.
    pub listed: Option<(OsString, Stamp)>,
    /// The name of a folder that has to exist, because a simulated instance created a file in its own copy of it.
    pub output_folder: Option<PathBuf>,
    pub shell: ShellEffects,
}

/// How programs have used a file.
pub(crate) struct Usage {
    /// As the programs wrote them.
    pub names: BTreeSet<PathBuf>,
    /// The stamp at the first use. `None`: the run has made the file.
    pub first: Option<Stamp>,
    /// Whether a program has read that version.
    pub was_read: bool,
    pub may_write: bool,
}

/// The shell commands of the current run.
pub(crate) struct Shell {
    pub first_started: Moment,
    /// Those of `io.popen` can overlap.
    pub running: u32,
}

/// What the current run's shell commands mean for one file of the snapshot.
#[derive(Default)]
pub(crate) struct ShellEffects {
    /// Its stamp when the first command started. `None`: it wasn't in the snapshot yet.
    pub before_first: Option<Stamp>,
    /// Its stamp before the commands that are running now.
    pub before_running: Option<Stamp>,
    /// Whether one of the running commands names it.
    pub is_named: bool,
    /// Whether the run has read a newer version than the snapshot's.
    pub is_reread: bool,
}

/// Environment variables by name, each with the [fingerprint](crate::uses::fingerprint) of its value. `None`: it isn't set.
pub type Variables = BTreeMap<String, Option<String>>;

/// Where a Lua file comes from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A file, by the path under which it was opened.
    File(PathBuf),
    /// A module that is built into the command, by its path in apps/.
    Shipped(String),
}

#[derive(Debug, Clone)]
pub struct LoadedFile {
    pub origin: Origin,
    /// The name that was given to `require`.
    pub module: Option<String>,
    /// The content at the first load.
    pub source: Arc<[u8]>,
    /// Whether a later load found other content.
    pub has_changed: bool,
    /// Whether it was only sent to other machines, and none of them has reported loading it.
    pub(crate) is_awaited: bool,
}

/// The files that `access` opens count as the host's. Otherwise the C library's hooks would come back for the lock.
pub(crate) fn with_record<T>(access: impl FnOnce(&mut Record) -> T) -> T {
    caller::as_host(|| access(&mut RECORD.lock().unwrap_or_else(PoisonError::into_inner)))
}

/// Like [`with_record`], but also passes the absolute form of a path. `None`: it has none, so it can't name a file.
pub(crate) fn with_file<T>(path: &Path, access: impl FnOnce(&mut Record, &Path) -> T) -> Option<T> {
    let key = std::path::absolute(path).ok()?;
    Some(with_record(|record| access(record, &key)))
}

impl Record {
    pub fn file(&mut self, key: &Path) -> &mut FileRecord {
        self.files.entry(key.to_owned()).or_default()
    }

    /// A folder counts too, because the program may have renamed it.
    pub fn is_written_by_name(&self, key: &Path) -> bool {
        key.ancestors().any(|path| self.files.get(path).is_some_and(|file| file.is_written))
    }

    /// Whether the program has written a file, possibly through `..` or a symbolic link.
    pub fn has_written(&self, key: &Path) -> bool {
        if self.is_written_by_name(key) {
            return true;
        }
        let Ok(real) = key.canonicalize() else { return false };
        self.files.iter().any(|(other, file)| {
            file.is_written
                && [real.file_name(), key.file_name()].contains(&other.file_name())
                && other.canonicalize().is_ok_and(|other| other == real)
        })
    }
}
