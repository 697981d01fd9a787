//! The Lua files that this process loads. Every program and module is read through this file, from the command's [`snapshot`], so
//! a run can record exactly what it ran.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::bundled::BUNDLED;
use crate::file_state::Use;
pub use crate::record::{LoadedFile, Origin};
use crate::record::{Record, with_file, with_record};
use crate::{SizeLimit, caller, snapshot, uses};

/// Simulated instances keep their own files below this folder. Those are data of the run, not code of the program.
const OWN_FILES: &str = "/proc";

static IS_RECORDED: OnceLock<()> = OnceLock::new();

/// Starts to record the loaded files.
pub fn start() {
    IS_RECORDED.get_or_init(|| ());
}

/// Whether a file can be loaded.
pub fn exists(path: &Path) -> bool {
    let exists = snapshot::is_file(path);
    uses::note(path, Use::Read);
    exists
}

/// Reads a file in order to run it. `module` is the name that was given to `require`.
pub fn load(path: &Path, module: Option<&str>) -> io::Result<Vec<u8>> {
    let is_loadfile = module.is_none() && caller::is_instance();
    let source = if is_loadfile { snapshot::read_data(path, SizeLimit::LUA) } else { snapshot::read(path) };
    uses::note(path, Use::Read);
    let source = source?;
    if !path.starts_with(OWN_FILES) {
        note_load(path, Origin::File(path.to_owned()), module, &source);
    }
    Ok(source)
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
    note_load(&path, Origin::Shipped(in_apps), Some(module), &source);
    Ok(Some(source))
}

fn note_load(path: &Path, origin: Origin, module: Option<&str>, source: &[u8]) {
    if IS_RECORDED.get().is_none() {
        return;
    }
    with_file(path, |record, key| {
        let file = record.file(key);
        // Code that the run has generated is no part of the program.
        if file.is_output(key) {
            return;
        }
        if let Some(known) = file.loads.iter_mut().find(|known| known.origin == origin) {
            known.has_changed |= *known.source != *source;
            return;
        }
        let module = module.map(str::to_owned);
        file.loads.push(LoadedFile {
            origin,
            module,
            source: source.into(),
            has_changed: false,
            is_awaited: false,
        });
        record.code.insert(key.to_owned());
    });
}

impl Record {
    fn loads(&self) -> impl Iterator<Item = &LoadedFile> {
        self.code.iter().flat_map(|key| &self.files[key].loads).filter(|load| !load.is_awaited)
    }

    fn all_loads(&mut self) -> impl Iterator<Item = &mut LoadedFile> {
        self.files.values_mut().flat_map(|file| &mut file.loads)
    }
}

/// Says that the modules so far were read for a job. They count as loaded only after [`confirm`].
pub fn await_other_machines() {
    with_record(|record| {
        for load in record.all_loads() {
            load.is_awaited = load.module.is_some();
        }
    });
}

/// Says that another machine has loaded these files.
pub fn confirm(is_loaded: impl Fn(&LoadedFile) -> bool) {
    with_record(|record| {
        for load in record.all_loads() {
            load.is_awaited &= !is_loaded(load);
        }
    });
}

/// The number of files that were loaded so far.
pub fn count() -> usize {
    with_record(|record| record.loads().count())
}

/// The files that were loaded so far, in the order of their origins.
pub fn loaded() -> Vec<LoadedFile> {
    let mut files: Vec<LoadedFile> = with_record(|record| record.loads().cloned().collect());
    files.sort_by(|a, b| a.origin.cmp(&b.origin));
    files
}
