//! Reads the traces of link rates that a fault script names. Their paths are relative to the script.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use splay_common::failure::Failure;
use splay_model::script::Script;
use splay_reporters::warnings::remark;

use crate::input::churn;
use crate::input::topology::tell_once;

/// Completes a script that was read from `path`.
pub fn read(script: &mut Script, path: &Path) -> Result<(), Failure> {
    script.read_traces(|source| {
        let path = path.with_file_name(&source.file);
        let (trace, reading) = splay_import::rate_trace::parse(&churn::read(&path)?, source)
            .map_err(|error| Failure::Source { path: path.clone(), error: error.into() })?;
        if let Some(reading) = reading {
            tell_once(remark, format!("{}: {reading}", path.display()));
        }
        Ok(Some(Arc::new(trace)))
    })
}

/// The files that a script names, as it names them.
pub fn names(script: &Script) -> Vec<PathBuf> {
    let mut names = Vec::new();
    let Ok(()) = script.clone().read_traces(|source| {
        names.push(PathBuf::from(&source.file));
        Ok::<_, Infallible>(None)
    });
    names
}

/// The paths of the traces for a value of `--faults`. Errors in the script are reported elsewhere.
pub fn paths(value: &Path) -> Vec<PathBuf> {
    let Ok((path, text)) = churn::read_script(value) else { return Vec::new() };
    let script = Script::parse_for_job(&text).unwrap_or_default();
    names(&script).iter().map(|name| path.with_file_name(name)).collect()
}
