//! The Lua files that this process loads. Every program and module is read through this file, from the command's [`snapshot`], so
//! a run can record exactly what it ran.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crate::caller;
use crate::opened_files::{self, Use};
use crate::snapshot::{self, BUNDLED};

/// Simulated instances keep their own files below this folder. Those are data of the run, not code of the program.
const OWN_FILES: &str = "/proc";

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
    /// Whether it was only sent to other machines, and none of them has reported loading it. See [`await_other_machines`].
    is_awaited: bool,
}

/// For each file, by its [plain](snapshot::plain) path: the modules that it requires, and the ones that it gets instead.
pub type RenamedModules = BTreeMap<PathBuf, BTreeMap<String, String>>;

static LOADED: OnceLock<Mutex<BTreeMap<Origin, LoadedFile>>> = OnceLock::new();
static RENAMED: OnceLock<RenamedModules> = OnceLock::new();

/// Starts to record the loaded files.
pub fn start() {
    LOADED.get_or_init(Mutex::default);
}

fn files() -> Option<MutexGuard<'static, BTreeMap<Origin, LoadedFile>>> {
    Some(LOADED.get()?.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Whether a file can be loaded.
pub fn exists(path: &Path) -> bool {
    let exists = snapshot::is_file(path);
    opened_files::note(path, Use::Read);
    exists
}

/// Reads a file in order to run it. `module` is the name that was given to `require`.
pub fn load(path: &Path, module: Option<&str>) -> io::Result<Vec<u8>> {
    let is_loadfile = module.is_none() && caller::is_instance();
    let source = if is_loadfile { snapshot::read_data(path) } else { snapshot::read(path) };
    opened_files::note(path, Use::Read);
    let source = source?;
    if !path.starts_with(OWN_FILES) && !opened_files::is_output(path) {
        record(Origin::File(path.to_owned()), module, &source);
    }
    Ok(with_renamed_modules(path, source))
}

/// Returns the text of a shipped module in order to run it. `built_in` is this build's text, which a restored one replaces.
pub fn load_shipped(module: &str, built_in: Option<&[u8]>) -> io::Result<Option<Vec<u8>>> {
    let in_apps = format!("{}.lua", module.replace('.', "/"));
    let path = PathBuf::from(format!("{BUNDLED}/{in_apps}"));
    let source = match built_in {
        _ if snapshot::is_restored(&path) && snapshot::is_file(&path) => snapshot::read(&path)?,
        Some(source) => source.to_vec(),
        None => return Ok(None),
    };
    record(Origin::Shipped(in_apps), Some(module), &source);
    Ok(Some(with_renamed_modules(&path, source)))
}

/// Makes some files get other modules than the ones that they name, for the rest of this process.
///
/// `package.loaded` has one entry for each name, so two versions of a module need two names. The names are replaced in the text
/// as it's loaded, which also works in the sandbox and on a testbed. Results and recordings keep the user's own text.
pub fn rename_modules(renamed: RenamedModules) {
    RENAMED.get_or_init(|| renamed);
}

/// See [`rename_modules`].
pub fn renamed_modules() -> RenamedModules {
    RENAMED.get().cloned().unwrap_or_default()
}

fn with_renamed_modules(path: &Path, source: Vec<u8>) -> Vec<u8> {
    let Some(names) = RENAMED.get().and_then(|renamed| renamed.get(snapshot::plain(path))) else {
        return source;
    };
    let is_quote = |byte: &u8| b"\"'".contains(byte);
    let mut renamed = Vec::with_capacity(source.len());
    // A string literal without escapes is one of these parts, followed by its closing quote.
    for part in source.split_inclusive(is_quote) {
        let (text, quote) = part.split_at(part.len() - 1);
        let other = str::from_utf8(text).ok().and_then(|name| names.get(name));
        renamed.extend(other.map_or(text, String::as_bytes));
        renamed.extend(quote);
    }
    renamed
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
