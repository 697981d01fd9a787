//! One version of each file for a whole command.
//!
//! A sweep or a hunt runs for hours in many processes, and users keep editing in the meantime. If each run read its files for
//! itself, one table could mix two programs, and a hunt could save code that never failed. Nobody can tell in advance which files
//! a program will read, so the first read *fixes* a file: it's copied to a `Store` that the command shares with its child
//! processes, and every later read gets that copy. A file that was missing stays missing.
//!
//! Programs never see where the copies are, which lets the snapshot do two more jobs:
//!
//! * A replay [restores](restore) the files of a recording under their original paths.
//! * The bundled applications appear in [`BUNDLED`], which is the same path on every machine.
//!
//! The snapshot hides only other people's edits. A program still sees its own writes, and those of its [shell](crate::shell) commands.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::bundled::{self, BUNDLED};
use crate::file_state::{Stamp, Use};
use crate::paths::is_of_kernel;
use crate::record::{Record, with_file, with_record};
pub use crate::store::Content;
use crate::store::{Entry, Kind, Mark, Store};
use crate::{SizeLimit, caller, mirror};

/// Which reads fix a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// None. At an interpreter's prompt, users expect to see their edits.
    Nothing,
    /// Those of the main file, modules, scripts and topologies. In real time, a program may wait for a data file to change.
    Program,
    /// Those of data files too.
    Everything,
}

/// Why a path is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// To find out what's there. This fixes nothing.
    Look,
    /// To read a part of the program: see [`Scope::Program`].
    Program,
    Data,
}

static SCOPE: OnceLock<Scope> = OnceLock::new();

/// Begins the snapshot of a command. It's removed when this process ends.
pub fn start(scope: Scope) -> io::Result<()> {
    if scope != Scope::Nothing {
        Store::share(None)?;
        SCOPE.get_or_init(|| scope);
    }
    Ok(())
}

/// Makes this process use its parent's snapshot, which is in that process's [`folder`].
pub fn join(folder: PathBuf) {
    Store::share(Some(folder)).expect("joining creates nothing");
    SCOPE.get_or_init(|| Scope::Everything);
}

/// What a child process needs in order to [`join`]. `None`: the command fixes no files.
pub fn folder() -> Option<&'static Path> {
    Store::shared().map(Store::folder)
}

fn scope() -> Scope {
    SCOPE.get().copied().unwrap_or(Scope::Nothing)
}

/// Like [`with_file`], but skips the record if this process can't have another version of the file than the disk's.
fn look_up<T>(path: &Path, query: impl FnOnce(&mut Record, &Path) -> Option<T>) -> Option<T> {
    if Store::exists() || path.starts_with(BUNDLED) { with_file(path, query)? } else { None }
}

impl Record {
    /// A file's entry in this process, or else in the store.
    fn entry(&self, key: &Path) -> Option<Entry> {
        let own = self.files.get(key).and_then(|file| file.version.clone());
        own.or_else(|| Store::shared()?.find(key))
    }

    /// Like [`Record::entry`], but remembers what it has found in the store.
    fn find(&mut self, key: &Path) -> Option<Entry> {
        let entry = self.entry(key)?;
        self.file(key).version.get_or_insert_with(|| entry.clone());
        Some(entry)
    }

    /// See [`version`].
    pub(crate) fn fixed_version(&self, key: &Path) -> Option<(Stamp, PathBuf)> {
        let entry = self.entry(key)?;
        let is_reread = self.files.get(key).is_some_and(|file| file.shell.is_reread);
        match entry.kind {
            Kind::Restored => Some((Stamp::of(&entry.content()), entry.content())),
            Kind::Copied(stamp) if !is_reread && !Store::shared()?.has_mark(key, Mark::Written) => {
                Some((stamp, entry.content()))
            }
            Kind::Copied(_) | Kind::Watched(_) => None,
        }
    }

    /// The entry that takes the place of the file at `on_disk`. `None`: the file itself is to be used.
    fn resolve(&mut self, key: &Path, on_disk: &Path, purpose: Purpose) -> Option<Entry> {
        let is_in_scope = match purpose {
            Purpose::Program => scope() != Scope::Nothing,
            Purpose::Look | Purpose::Data => scope() == Scope::Everything,
        };
        let entry = match self.find(key) {
            Some(entry) => entry,
            None if key.starts_with(BUNDLED) => {
                let entry =
                    Store::get().ok()?.add_private(key, Content::Bytes(bundled::content(key)?)).ok()?;
                self.file(key).version = Some(entry.clone());
                entry
            }
            None if !is_in_scope || purpose == Purpose::Look || is_of_kernel(key) => return None,
            None if self.is_written_by_name(key) || self.is_output_of_commands(Stamp::of(on_disk)) => {
                return None;
            }
            None => {
                Store::shared()?.fix(key, on_disk);
                self.find(key)?
            }
        };
        match entry.kind {
            Kind::Restored => Some(entry),
            Kind::Copied(stamp) if is_in_scope => {
                self.is_still_fixed(key, on_disk, stamp, purpose).then_some(entry)
            }
            Kind::Copied(_) | Kind::Watched(_) => None,
        }
    }

    /// Whether the copy of a file still counts. It does unless the command itself has changed the file since it had this stamp.
    fn is_still_fixed(&mut self, key: &Path, on_disk: &Path, stamp: Stamp, purpose: Purpose) -> bool {
        let (now, Some(store)) = (Stamp::of(on_disk), Store::shared()) else { return false };
        if now == stamp && !self.is_written_by_name(key) {
            return stamp != Stamp::Missing;
        }
        if self.has_written(key) {
            store.mark(key, Mark::Written);
        }
        if now == Stamp::Special || store.has_mark(key, Mark::Written) {
            return false;
        }
        let is_module = purpose == Purpose::Program && stamp != Stamp::Missing;
        if !self.is_changed_by_commands(key, now, is_module, store) {
            return true;
        }
        if purpose != Purpose::Look {
            self.file(key).shell.is_reread = true;
            store.mark(key, Mark::Reread);
        }
        false
    }
}

fn resolve(path: &Path, purpose: Purpose) -> Cow<'_, Path> {
    let on_disk = match purpose {
        Purpose::Look | Purpose::Data if is_of_kernel(path) => return path.into(),
        _ if path.starts_with(BUNDLED) => path.into(),
        Purpose::Look => mirror::locate(path),
        Purpose::Program | Purpose::Data => mirror::fetch(path),
    };
    let entry = look_up(path, |record, key| record.resolve(key, &on_disk, purpose));
    entry.map_or(on_disk, |entry| entry.content().into())
}

/// The place of a file's present version, for a test of whether it exists or what it is. This doesn't fix the file.
pub fn locate(path: &Path) -> Cow<'_, Path> {
    resolve(path, Purpose::Look)
}

/// Fixes a data file, and returns the place of its content.
pub fn fix(path: &Path) -> Cow<'_, Path> {
    resolve(path, Purpose::Data)
}

/// Reads a Lua file of the program.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    read_within(path, SizeLimit::LUA)
}

/// Reads any part of the program, such as a script or a topology.
pub fn read_within(path: &Path, limit: SizeLimit) -> io::Result<Vec<u8>> {
    let content = read_for(path, Purpose::Program, limit)?;
    // A pipe yields its content only once, and a path such as /dev/stdin means something else in a child process.
    let is_stream = || is_of_kernel(path) || Stamp::of(path) == Stamp::Special;
    if Store::shared().is_some() && !caller::is_instance() && is_stream() && !is_restored(path) {
        restore_for_children(path, Content::Bytes(&content))?;
    }
    Ok(content)
}

/// Reads a file that the program has asked for by its path.
pub fn read_data(path: &Path, limit: SizeLimit) -> io::Result<Vec<u8>> {
    read_for(path, Purpose::Data, limit)
}

fn read_for(path: &Path, purpose: Purpose, limit: SizeLimit) -> io::Result<Vec<u8>> {
    if let Some(content) = bundled::content(path)
        && !is_restored(path)
    {
        return Ok(content.to_vec());
    }
    let read = || {
        // Fixing a file copies it, so the host looks at its size first. Thousands of instances read the same few files.
        if !caller::is_instance()
            && let Ok(metadata) = locate(path).metadata()
        {
            limit.check_file(&metadata)?;
        }
        let place = resolve(path, purpose);
        caller::as_host(|| limit.read(&place))
    };
    match read() {
        // A recording's files open at any size.
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge && is_restored(path) => {
            let place = resolve(path, purpose);
            caller::as_host(|| std::fs::read(place))
        }
        content => content,
    }
}

/// Whether [`read`] would find a regular file. The answer stays the same for the rest of the command.
pub fn is_file(path: &Path) -> bool {
    bundled::content(path).is_some() || resolve(path, Purpose::Program).is_file()
}

/// Whether [`restore`] has replaced this file.
pub fn is_restored(path: &Path) -> bool {
    let entry = look_up(path, Record::find);
    entry.is_some_and(|entry| entry.kind == Kind::Restored)
}

/// The path that the C library should get instead of this one. The host's own files aren't in the snapshot.
pub fn redirect(path: &Path, file_use: Use) -> Cow<'_, Path> {
    if is_of_kernel(path) {
        return path.into();
    }
    if caller::is_program() && (file_use == Use::Read || is_restored(path)) {
        return fix(path);
    }
    if file_use != Use::Read {
        note_write(path);
    }
    mirror::locate(path)
}

/// Notes that the command is about to change a file. The host's writes count too, because a simulation copies its results to the
/// working folder, where the next one may look for them.
pub fn note_write(path: &Path) {
    if caller::is_hidden() {
        return;
    }
    let Some(store) = Store::shared() else { return };
    let Some(key) = std::path::absolute(path).ok().filter(|key| !is_of_kernel(key)) else { return };
    caller::as_host(|| store.mark(&key, Mark::Written));
    if caller::is_instance() {
        with_record(|record| record.file(&key).is_written = true);
    }
}

/// As [`redirect`], for a shared library. It may find others relative to its own path, so it's loaded from there while it's unchanged.
pub fn redirect_library(path: &Path) -> Cow<'_, Path> {
    let place = redirect(path, Use::Read);
    match version(path) {
        Some((stamp, _)) if stamp == Stamp::of(path) => mirror::locate(path),
        _ => place,
    }
}

/// The version of a file that this process has been using: its stamp at the first read, and the place of its content.
/// `None`: the file isn't fixed.
pub fn version(path: &Path) -> Option<(Stamp, PathBuf)> {
    look_up(path, |record, key| record.fixed_version(key))
}

/// The paths in a folder, sorted. Where data files are fixed, so is this list, even if the folder is removed later.
pub fn list_folder(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let list = || -> io::Result<Vec<OsString>> {
        std::fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect()
    };
    let mut names = match Store::shared() {
        Some(store) if scope() == Scope::Everything => {
            let key = std::path::absolute(folder)?;
            caller::as_host(|| store.fix_names(&key, list))?
        }
        _ => list()?,
    };
    names.sort_unstable();
    Ok(names.iter().map(|name| folder.join(name)).collect())
}

/// From now on, this process finds `content` at `path`, whatever is on the disk.
pub fn restore(path: &Path, content: Content<'_>) -> io::Result<()> {
    let key = std::path::absolute(path)?;
    let entry = Store::get()?.add_private(&key, content)?;
    with_record(|record| record.file(&key).version = Some(entry));
    Ok(())
}

/// As [`restore`], for the child processes that start after this too.
pub fn restore_for_children(path: &Path, content: Content<'_>) -> io::Result<()> {
    let key = std::path::absolute(path)?;
    let entry = Store::get()?.replace(&key, content)?;
    with_record(|record| record.file(&key).version = Some(entry));
    Ok(())
}

/// The files that the command has read so far, by absolute path.
pub fn fixed_files() -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in Store::shared().map(Store::entries).unwrap_or_default() {
        if let Kind::Copied(Stamp::File { .. }) | Kind::Watched(_) = entry.kind {
            paths.push(entry.path);
        }
    }
    paths
}

/// What it meant for the runs that a file changed after the command had first read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Every run got the first version.
    Hidden,
    /// One of the program's shell commands may have made the change, so a run read the new version.
    Reread,
    /// One of the program's shell commands may have changed this module, but a run then loaded the first version.
    Withheld,
    /// The snapshot has no copy, so nobody knows which version each run read.
    Uncopied,
}

/// The files that someone has changed or removed since the command first read them, by absolute path.
pub fn changed_files() -> BTreeMap<PathBuf, Change> {
    let mut changed = BTreeMap::new();
    let Some(store) = Store::shared() else { return changed };
    for entry in store.entries() {
        let (Kind::Copied(stamp) | Kind::Watched(stamp)) = entry.kind else { continue };
        if stamp == Stamp::Missing
            || stamp == Stamp::of(&entry.path)
            || store.has_mark(&entry.path, Mark::Written)
        {
            continue;
        }
        let change = match entry.kind {
            Kind::Watched(_) => Change::Uncopied,
            _ if std::fs::read(&entry.path).ok() == std::fs::read(entry.content()).ok() => continue,
            _ if store.has_mark(&entry.path, Mark::Reread) => Change::Reread,
            _ if store.has_mark(&entry.path, Mark::Withheld) => Change::Withheld,
            _ => Change::Hidden,
        };
        changed.insert(entry.path, change);
    }
    changed
}
