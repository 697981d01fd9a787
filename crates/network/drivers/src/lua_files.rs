//! The Lua files that this process loads. Every program and module is read through this file, so a run can record exactly
//! what it ran, and the runs of a sweep can share [`FrozenFiles`].

mod frozen;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crate::mirror;
use crate::opened_files::{self, Use};
pub use frozen::FrozenFiles;

/// Simulated instances keep their own files below this folder. Those are data of the run, not code of the program.
const OWN_FILES: &str = "/proc";

/// Where a Lua file comes from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A file, by the path under which it was opened.
    File(PathBuf),
    /// A module that is built into the command, by its path in apps/. Another release's version is in a folder named after
    /// that release.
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
    /// Whether it was only sent to other machines, and none of them has reported loading it. See [`await_other_machines`].
    is_awaited: bool,
}

struct Recording {
    frozen: Option<FrozenFiles>,
    files: Mutex<BTreeMap<Origin, LoadedFile>>,
}

static RECORDING: OnceLock<Recording> = OnceLock::new();

/// Starts to record the loaded files. With `frozen`, they are read from there.
pub fn start(frozen: Option<FrozenFiles>) {
    RECORDING.get_or_init(|| Recording { frozen, files: Mutex::default() });
}

fn files() -> Option<MutexGuard<'static, BTreeMap<Origin, LoadedFile>>> {
    Some(RECORDING.get()?.files.lock().unwrap_or_else(PoisonError::into_inner))
}

fn frozen() -> Option<&'static FrozenFiles> {
    RECORDING.get()?.frozen.as_ref()
}

/// Whether a file can be loaded. A frozen file outlives its original.
pub fn exists(path: &Path) -> bool {
    opened_files::note(path, Use::Read);
    mirror::locate(path).is_file() || frozen().is_some_and(|frozen| frozen.copy_of_file(path).is_some())
}

/// Reads a file in order to run it. `module` is the name that was given to `require`.
pub fn load(path: &Path, module: Option<&str>) -> io::Result<Vec<u8>> {
    opened_files::note(path, Use::Read);
    if path.starts_with(OWN_FILES) || opened_files::is_output(path) {
        return std::fs::read(path);
    }
    let source = match frozen() {
        Some(frozen) => opened_files::unlisted(|| frozen.read(path))?,
        None => std::fs::read(path)?,
    };
    record(Origin::File(path.to_owned()), module, &source);
    Ok(source)
}

/// By path in apps/: the name in [`Origin::Shipped`], and the text.
static OTHER_SHIPPED: Mutex<BTreeMap<String, (String, &'static [u8])>> = Mutex::new(BTreeMap::new());

/// Replaces a shipped module with the one that another release or build had, for the rest of this process.
pub fn replace_shipped(release: &str, path: &str, source: &'static [u8]) {
    let mut others = OTHER_SHIPPED.lock().unwrap_or_else(PoisonError::into_inner);
    others.insert(path.to_owned(), (format!("{release}/{path}"), source));
}

/// Returns the text of a shipped module in order to run it. `built_in` is this build's text, which a frozen one replaces.
pub fn load_shipped(module: &str, built_in: Option<&'static [u8]>) -> io::Result<Option<Cow<'static, [u8]>>> {
    let path = format!("{}.lua", module.replace('.', "/"));
    let other = OTHER_SHIPPED.lock().unwrap_or_else(PoisonError::into_inner).get(&path).cloned();
    let (origin, built_in) = match other {
        Some((name, source)) if Some(source) != built_in => (Origin::Shipped(name), Some(source)),
        _ => (Origin::Shipped(path), built_in),
    };
    let source = match frozen() {
        Some(frozen) => opened_files::unlisted(|| match built_in {
            Some(source) => frozen.keep(&origin, source).map(Some),
            None => frozen.copy_of(&origin).map(std::fs::read).transpose(),
        })?
        .map(Cow::Owned),
        None => built_in.map(Cow::Borrowed),
    };
    if let Some(source) = &source {
        record(origin, Some(module), source);
    }
    Ok(source)
}

fn record(origin: Origin, module: Option<&str>, source: &[u8]) {
    let Some(mut files) = files() else { return };
    if let Some(known) = files.get_mut(&origin) {
        known.has_changed |= *known.source != *source;
        return;
    }
    let module = module.map(str::to_owned);
    files.insert(
        origin.clone(),
        LoadedFile { origin, module, source: source.into(), has_changed: false, is_awaited: false },
    );
}

/// Says that the modules so far were read for a job. They count as loaded only after [`confirm`].
pub fn await_other_machines() {
    for file in files().iter_mut().flat_map(|files| files.values_mut()) {
        file.is_awaited = file.module.is_some();
    }
}

/// Says that another machine has loaded these files.
pub fn confirm(is_loaded: impl Fn(&LoadedFile) -> bool) {
    for file in files().iter_mut().flat_map(|files| files.values_mut()) {
        file.is_awaited &= !is_loaded(file);
    }
}

/// The number of files that were loaded so far.
pub fn count() -> usize {
    files().map_or(0, |files| files.values().filter(|file| !file.is_awaited).count())
}

/// The files that were loaded so far.
pub fn loaded() -> Vec<LoadedFile> {
    files().map(|files| files.values().filter(|file| !file.is_awaited).cloned().collect()).unwrap_or_default()
}
