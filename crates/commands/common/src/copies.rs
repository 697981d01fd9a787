//! Users' copies of bundled protocols, and the helpers that they get.
//!
//! A protocol such as `pbft.lua` loads *helpers* such as `raft/interface.lua`, which are internal and change between releases.
//! `splay apps copy` writes all of them, and ends each Lua file with a [mark](marked) that names the release. A marked file runs as
//! it is.
//!
//! Releases 0.4.0 and 0.5.0 left some helpers out, and wrote no mark. Users have edited those copies since, so the only way to find
//! their release is to compare their lines with each release's files. A wrong guess has to be harmless, so it affects very little:
//! if such a copy requires a helper that the user doesn't have, that one `require` gets the old helper, under another name such as
//! `0_5_0.raft.interface`. Whole protocols, and the `require` calls of all other files, always get this release's modules.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use splay_files::code::{self, RenamedModules};
use splay_files::paths::plain;
use splay_runtime::requires::{module_files, required};

use crate::program_files::{folder_of, own_layers};
use crate::shipped::released::{self, Files, RELEASES};
use crate::{shipped, snapshot};

/// The beginning of the line that names a copy's release.
const MARK: &str = "-- Copied from SPLAY ";

/// A bundled Lua file as `splay apps copy` writes it. The mark comes last, so that line numbers stay those of the original.
pub fn marked(source: &[u8]) -> Vec<u8> {
    [source, format!("\n{MARK}{}\n", env!("CARGO_PKG_VERSION")).as_bytes()].concat()
}

fn is_marked(source: &[u8]) -> bool {
    lines_of(source).iter().any(|line| line.starts_with(MARK.as_bytes()))
}

/// Gives a program's old copies the helpers that they lack. Returns a note for each copy that gets other code as a result.
pub fn use_helpers_of_their_release(app: &Path) -> Vec<String> {
    if shipped::path_in_apps(app).is_some() {
        return Vec::new();
    }
    let (mut renamed, mut notes) = (RenamedModules::new(), Vec::new());
    for (protocol, copy) in unmarked_copies(own_files(app)) {
        let Some((version, files)) = closest_release(&copy) else { continue };
        let mut helpers = OldHelpers { folder: folder_of(app), version, files, used: BTreeSet::new() };
        for (path, source) in &copy {
            helpers.rename_in(&folder_of(app).join(path), source, &mut renamed);
        }
        if let Some(example) = helpers.used.iter().find(|path| shipped::file(path) != Some(&files[*path])) {
            notes.push(format!(
                "your copy of {protocol} seems to be from release {version}, so it gets the helpers that it lacks, such as \
                 {example}, from that release"
            ));
        }
    }
    code::rename_modules(renamed);
    notes
}

/// Returns a note if a bare name such as `chord` has selected the bundled application, although there is a different `chord.lua` here.
pub fn note_on_unused_copy(app: &Path) -> Option<String> {
    let name = shipped::path_in_apps(app)?;
    let (own, bundled) = (std::fs::read(name).ok()?, shipped::file(name)?);
    let differs = own != bundled && own != marked(bundled);
    differs.then(|| format!("running the bundled application; to run your own file, write {name}"))
}

/// The helpers that one copy gets from its release.
struct OldHelpers<'a> {
    /// The program's folder.
    folder: &'a Path,
    version: &'a str,
    files: &'a Files,
    /// By path in apps/.
    used: BTreeSet<String>,
}

impl OldHelpers<'_> {
    /// Adds the new names for one file, and for the old helpers that it leads to.
    fn rename_in(&mut self, file: &Path, source: &[u8], renamed: &mut RenamedModules) {
        for module in required(source).names {
            let candidates = module_files(&module);
            let Some(helper) = self.files.get(&candidates[0]).filter(|_| module.contains('.')) else {
                continue;
            };
            // `require` also searches the working folder.
            let is_own = |path: &String| {
                snapshot::is_file(&self.folder.join(path)) || snapshot::is_file(Path::new(path))
            };
            if candidates.iter().any(is_own) {
                continue;
            }
            let old_name = released::module_name(self.version, &module);
            let old_file = shipped::path_of(&module_files(&old_name)[0]);
            renamed.entry(plain(file).to_owned()).or_default().insert(module, old_name);
            if self.used.insert(candidates[0].clone()) {
                self.rename_in(&old_file, helper, renamed);
            }
        }
    }
}

/// Follows `require` from the main file, and returns the user's own files by their paths in the program's folder.
fn own_files(app: &Path) -> Files {
    let (mut own, mut seen) = (Files::new(), BTreeSet::new());
    let mut pending = vec![app.file_name().unwrap_or_default().to_string_lossy().into_owned()];
    while let Some(path) = pending.pop() {
        if !seen.insert(path.clone()) {
            continue;
        }
        let file: PathBuf = folder_of(app).join(&path);
        // Reading a pipe would take the program away from the run.
        let source = if snapshot::is_file(&file) { snapshot::read(&file).ok() } else { None };
        let mut requires = required(source.as_deref().or_else(|| shipped::file(&path)).unwrap_or_default());
        if let Some(source) = source {
            if requires.has_computed {
                requires.names.extend(own_layers(folder_of(app)));
            }
            own.insert(path, source);
        }
        let modules = requires.names.iter().filter(|name| !name.starts_with("splay."));
        pending.extend(modules.map(|name| module_files(name)[0].clone()));
    }
    own
}

/// Groups files by the protocol that they're named after, as `raft.lua` and `raft/client.lua` are. One mark covers its whole group.
fn unmarked_copies(own: Files) -> BTreeMap<String, Files> {
    let mut copies: BTreeMap<String, Files> = BTreeMap::new();
    for (path, source) in own {
        let protocol = path.split(['/', '.']).next().unwrap_or_default();
        copies.entry(protocol.to_owned()).or_default().insert(path, source);
    }
    // `splay apps copy` keeps existing files, so it can add a marked helper to an old protocol.
    copies
        .retain(|protocol, files| !files.get(&format!("{protocol}.lua")).is_some_and(|main| is_marked(main)));
    for files in copies.values_mut() {
        files.retain(|_, source| !is_marked(source));
    }
    copies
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

    fn release_of(source: &[u8]) -> Option<&'static str> {
        let edited = String::from_utf8_lossy(source).replace("timeout", "patience").replace('\n', "\r\n");
        let copies = unmarked_copies([("raft.lua".to_owned(), edited.into_bytes())].into());
        closest_release(copies.get("raft")?).map(|(version, _)| version)
    }

    #[test]
    fn an_edited_copy_belongs_to_its_release_and_a_namesake_to_none() {
        assert_eq!(release_of(shipped::file("0.4.0/raft.lua").unwrap()), Some("0.4.0"));
        assert_eq!(release_of(shipped::file("raft.lua").unwrap()), None);
        assert_eq!(release_of(b"local M = {}\nfunction M.start()\nend\nreturn M\n"), None);
    }

    #[test]
    fn a_marked_copy_is_never_taken_for_an_old_one() {
        assert_eq!(release_of(&marked(shipped::file("0.4.0/raft.lua").unwrap())), None);
    }
}
