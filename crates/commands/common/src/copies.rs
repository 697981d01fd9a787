//! Keeps users' copies of bundled protocols from releases 0.4.0 and 0.5.0 working.
//!
//! Those releases copied a protocol without some of its helpers, such as `raft/interface.lua` for PBFT. Helpers are internal and
//! change between releases, so an old copy needs the old ones. The copies don't say which release wrote them, and users have
//! edited them. So this module compares their lines with each release's files, picks the closest release, and says so.

use std::collections::BTreeSet;
use std::path::Path;

use splay_runtime::requires::{module_files, required};

use crate::program_files::{folder_of, own_layers};
use crate::shipped;
use crate::shipped::released::{self, Files, RELEASES};

/// If a program uses old copies, gives it their release's bundled modules. Returns a note if that changes a module that it requires.
pub fn use_modules_of_their_release(app: &Path) -> Option<String> {
    if shipped::folder_around(app).is_some() {
        return None;
    }
    let (own, bundled) = required_files(app);
    let (version, files) = closest_release(&own)?;
    let has_changed = |path: &&String| files.get(*path).is_some_and(|old| shipped::file(path) != Some(old));
    let example = bundled.iter().find(has_changed)?;
    released::use_modules(version, files);
    Some(format!(
        "this program uses a protocol copied from release {version}, so it also gets that release's bundled modules, such as {example}"
    ))
}

/// Returns a note if a bare name such as `chord` has selected the bundled application, although there is a different `chord.lua` here.
pub fn note_on_unused_copy(app: &Path) -> Option<String> {
    let name = shipped::path_in_apps(app)?;
    let differs = std::fs::read(name).ok()? != shipped::file(name)?;
    differs.then(|| format!("running the bundled application; to run your own file, write {name}"))
}

/// Follows `require` from the main file. Returns the user's own files, and the paths of the modules that the folder lacks.
fn required_files(app: &Path) -> (Files, BTreeSet<String>) {
    let (mut own, mut lacking) = (Files::new(), BTreeSet::new());
    let mut pending = vec![app.file_name().unwrap_or_default().to_string_lossy().into_owned()];
    while let Some(path) = pending.pop() {
        if own.contains_key(&path) || lacking.contains(&path) {
            continue;
        }
        let file = folder_of(app).join(&path);
        // Reading a pipe would take the program away from the run.
        let source = if file.is_file() { std::fs::read(file).ok() } else { None };
        let mut requires = required(source.as_deref().or_else(|| shipped::file(&path)).unwrap_or_default());
        if let Some(source) = source {
            if requires.has_computed {
                requires.names.extend(own_layers(folder_of(app)));
            }
            own.insert(path, source);
        } else {
            lacking.insert(path);
        }
        pending.extend(requires.names.iter().map(|name| module_files(name)[0].clone()));
    }
    (own, lacking)
}

/// `None`: no file is a copy, or this release's files are at least as close.
fn closest_release(own: &Files) -> Option<(&'static str, &'static Files)> {
    if own.iter().all(|(path, source)| shipped::file(path).is_none_or(|bundled| bundled == source)) {
        return None;
    }
    let (mut closest, mut best) = (None, likeness(own, shipped::file));
    for (version, files) in &RELEASES {
        let score = likeness(own, |path| files.get(path).map(Vec::as_slice));
        if score > best {
            (closest, best) = (Some((*version, &**files)), score);
        }
    }
    closest
}

/// Counts the lines of the originals that the copies have kept, minus those that they lack. A file that merely has the same name
/// counts as zero.
fn likeness<'a>(own: &Files, original_of: impl Fn(&str) -> Option<&'a [u8]>) -> usize {
    let mut score = 0;
    for (path, source) in own {
        let Some(original) = original_of(path).map(lines_of) else { continue };
        let kept = original.intersection(&lines_of(source)).count();
        score += kept.saturating_sub(original.len() - kept);
    }
    score
}

fn lines_of(source: &[u8]) -> BTreeSet<&[u8]> {
    source.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edited_copy_belongs_to_its_release_and_a_namesake_to_none() {
        let release_of = |source: &[u8]| {
            let edited = String::from_utf8_lossy(source).replace("timeout", "patience").replace('\n', "\r\n");
            closest_release(&[("raft.lua".to_owned(), edited.into_bytes())].into())
                .map(|(version, _)| version)
        };
        assert_eq!(release_of(shipped::file("0.4.0/raft.lua").unwrap()), Some("0.4.0"));
        assert_eq!(release_of(shipped::file("raft.lua").unwrap()), None);
        assert_eq!(release_of(b"local M = {}\nfunction M.start()\nend\nreturn M\n"), None);
    }
}
