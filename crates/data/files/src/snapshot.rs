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
//! The snapshot hides only other people's edits. A program must still see its own changes (`own_changes`).

mod own_changes;
mod store;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crate::caller;
use crate::file_state::{Stamp, Use};
use crate::mirror::{self, KERNEL_FOLDERS};
use own_changes::OwnChanges;
pub use store::Content;
use store::{Entry, Kind, Mark, Store};

/// The folder in which programs see the files of apps/. It doesn't exist on any disk.
pub const BUNDLED: &str = "/splay-bundled";

/// Returns a bundled file by its path in apps/.
pub type FindBundled = fn(&str) -> Option<&'static [u8]>;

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

#[derive(Default)]
struct Known {
    /// The entries that this process has used or restored, by absolute path.
    entries: BTreeMap<PathBuf, Entry>,
    own_changes: OwnChanges,
}

static SCOPE: OnceLock<Scope> = OnceLock::new();
static STORE: OnceLock<io::Result<Store>> = OnceLock::new();
static FIND_BUNDLED: OnceLock<FindBundled> = OnceLock::new();
static KNOWN: OnceLock<Mutex<Known>> = OnceLock::new();

/// Makes the bundled files appear in [`BUNDLED`].
pub fn provide_bundled(find: FindBundled) {
    FIND_BUNDLED.get_or_init(|| find);
}

/// Begins the snapshot of a command. It's removed when this process exits.
pub fn start(scope: Scope) -> io::Result<()> {
    if scope != Scope::Nothing {
        store()?;
        SCOPE.get_or_init(|| scope);
    }
    Ok(())
}

/// Makes this process use its parent's snapshot, which is in that process's [`folder`].
pub fn join(folder: PathBuf) {
    STORE.get_or_init(|| Ok(Store::open(folder)));
    SCOPE.get_or_init(|| Scope::Everything);
}

/// What a child process needs in order to [`join`]. `None`: the command fixes no files.
pub fn folder() -> Option<&'static Path> {
    shared_store().map(Store::folder)
}

fn scope() -> Scope {
    SCOPE.get().copied().unwrap_or(Scope::Nothing)
}

fn store() -> io::Result<&'static Store> {
    let store = STORE.get_or_init(Store::create_temporary).as_ref();
    store.map_err(|error| io::Error::new(error.kind(), error.to_string()))
}

fn shared_store() -> Option<&'static Store> {
    SCOPE.get().and(STORE.get())?.as_ref().ok()
}

fn known() -> MutexGuard<'static, Known> {
    KNOWN.get_or_init(Mutex::default).lock().unwrap_or_else(PoisonError::into_inner)
}

/// The absolute path under which a file is stored. `None`: this process has no snapshot.
fn key_of(path: &Path) -> Option<PathBuf> {
    if STORE.get().is_some() || path.starts_with(BUNDLED) { std::path::absolute(path).ok() } else { None }
}

/// Such a path can only be in the snapshot as a part of the program, such as a main file that came from `/dev/stdin`.
fn is_of_kernel(path: &Path) -> bool {
    KERNEL_FOLDERS.iter().any(|folder| path.starts_with(folder))
}

fn bundled(path: &Path) -> Option<&'static [u8]> {
    FIND_BUNDLED.get()?(path.strip_prefix(BUNDLED).ok()?.to_str()?)
}

impl Known {
    fn find(&mut self, key: &Path) -> Option<Entry> {
        if !self.entries.contains_key(key) {
            self.entries.insert(key.to_owned(), shared_store()?.find(key)?);
        }
        self.entries.get(key).cloned()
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
                let entry = store().ok()?.add_private(key, Content::Bytes(bundled(key)?)).ok()?;
                self.entries.insert(key.to_owned(), entry.clone());
                entry
            }
            None if !is_in_scope || purpose == Purpose::Look || is_of_kernel(key) => return None,
            None if self.own_changes.has_made(key, on_disk) => return None,
            None => {
                shared_store()?.fix(key, on_disk);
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
        let (now, Some(store)) = (Stamp::of(on_disk), shared_store()) else { return false };
        if now == stamp && !self.own_changes.is_written_by_name(key) {
            return stamp != Stamp::Missing;
        }
        if self.own_changes.has_written(key) {
            store.mark(key, Mark::Written);
        }
        if now == Stamp::Special || store.has_mark(key, Mark::Written) {
            return false;
        }
        // Shell commands create data files and sometimes modules, but an existing module is far more likely to be edited by hand.
        let is_kept_anyway = purpose == Purpose::Program && stamp != Stamp::Missing;
        if is_kept_anyway || !self.own_changes.shell_may_have_changed(key, now) {
            return true;
        }
        if purpose != Purpose::Look {
            self.own_changes.note_reread(key);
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
    let entry = key_of(path).and_then(|key| caller::as_host(|| known().resolve(&key, &on_disk, purpose)));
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

/// Reads a part of the program: its main file, a module, a script or a topology.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let content = read_for(path, Purpose::Program)?;
    // A pipe yields its content only once, and a path such as /dev/stdin means something else in a child process.
    let is_stream = || is_of_kernel(path) || Stamp::of(path) == Stamp::Special;
    if shared_store().is_some() && !caller::is_instance() && is_stream() && !is_restored(path) {
        restore_for_children(path, Content::Bytes(&content))?;
    }
    Ok(content)
}

/// Reads a file that the program has asked for by its path.
pub fn read_data(path: &Path) -> io::Result<Vec<u8>> {
    read_for(path, Purpose::Data)
}

fn read_for(path: &Path, purpose: Purpose) -> io::Result<Vec<u8>> {
    match bundled(path).filter(|_| !is_restored(path)) {
        Some(content) => Ok(content.to_vec()),
        None => {
            let place = resolve(path, purpose);
            caller::as_host(|| std::fs::read(place))
        }
    }
}

/// Whether [`read`] would find a regular file. The answer stays the same for the rest of the command.
pub fn is_file(path: &Path) -> bool {
    bundled(path).is_some() || resolve(path, Purpose::Program).is_file()
}

/// Whether [`restore`] has replaced this file.
pub fn is_restored(path: &Path) -> bool {
    let entry = key_of(path).and_then(|key| caller::as_host(|| known().find(&key)));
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
    let Some(store) = shared_store().filter(|_| !caller::is_hidden()) else { return };
    let Some(key) = key_of(path).filter(|key| !is_of_kernel(key)) else { return };
    caller::as_host(|| store.mark(&key, Mark::Written));
    if caller::is_instance() {
        known().own_changes.note_write(key);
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

/// Notes that the running instance is about to start a shell command.
pub fn note_shell_command() {
    if let Some(store) = shared_store().filter(|_| caller::is_instance()) {
        caller::as_host(|| known().own_changes.note_shell_command(store));
    }
}

/// Notes that this process starts another run, which must not see what the shell commands of earlier ones have changed.
pub fn begin_run() {
    known().own_changes.forget_shell_commands();
}

/// The version of a file that this process has been using: its stamp at the first read, and the place of its content.
/// `None`: the file isn't fixed.
pub fn version(path: &Path) -> Option<(Stamp, PathBuf)> {
    let key = key_of(path)?;
    caller::as_host(|| {
        let mut known = known();
        let entry = known.find(&key)?;
        let is_released = known.own_changes.has_reread(&key) || store().ok()?.has_mark(&key, Mark::Written);
        match entry.kind {
            Kind::Restored => Some((Stamp::of(&entry.content()), entry.content())),
            Kind::Copied(stamp) if !is_released => Some((stamp, entry.content())),
            Kind::Copied(_) | Kind::Watched(_) => None,
        }
    })
}

/// From now on, this process finds `content` at `path`, whatever is on the disk.
pub fn restore(path: &Path, content: Content<'_>) -> io::Result<()> {
    let key = std::path::absolute(path)?;
    let entry = store()?.add_private(&key, content)?;
    known().entries.insert(key, entry);
    Ok(())
}

/// As [`restore`], for the child processes that start after this too.
pub fn restore_for_children(path: &Path, content: Content<'_>) -> io::Result<()> {
    let key = std::path::absolute(path)?;
    let entry = store()?.replace(&key, content)?;
    known().entries.insert(key, entry);
    Ok(())
}

/// What it meant for the runs that a file changed after the command had first read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Every run got the first version.
    Hidden,
    /// One of the program's shell commands may have made the change, so a run read the new version.
    Reread,
    /// The snapshot has no copy, so nobody knows which version each run read.
    Uncopied,
}

/// The files that someone has changed or removed since the command first read them, by absolute path.
pub fn changed_files() -> BTreeMap<PathBuf, Change> {
    let mut changed = BTreeMap::new();
    let Some(store) = shared_store() else { return changed };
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
            _ => Change::Hidden,
        };
        changed.insert(entry.path, change);
    }
    changed
}

/// Removes a leading `./`, so that both spellings of a path compare as equal.
pub fn plain(path: &Path) -> &Path {
    path.strip_prefix(".").unwrap_or(path)
}
