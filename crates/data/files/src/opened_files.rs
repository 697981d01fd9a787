//! Lists the files that the instances of this process read or look for, and the environment variables that they read, if the
//! host asks for that. The list has no effect on Lua states, so a simulation is the same with it. The host passes on the calls of
//! the C library.

mod listing;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub use crate::file_state::{Stamp, Use};
use crate::mirror::{self, KERNEL_FOLDERS};
use crate::{caller, snapshot};
pub use listing::Listing;

/// Characters that end a word of a shell command.
const SHELL_SEPARATORS: &[u8] = b" \t\n;&|<>()=`'\"";

static LIST: OnceLock<Mutex<FileList>> = OnceLock::new();

/// A file that the program has read or looked for, and has not changed.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenedFile {
    /// As the program wrote it.
    pub path: OsString,
    /// Of the version that the program has used.
    pub stamp: Stamp,
}

/// Environment variables by name, each with the [`fingerprint`] of its value. `None`: the variable is not set.
pub type Variables = BTreeMap<String, Option<String>>;

/// Stands in for the value of an environment variable, which can be a secret.
pub fn fingerprint(value: &[u8]) -> String {
    hex::encode(&Sha256::digest(value)[..4])
}

/// What the instances of a process have read.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Inputs {
    pub files: Vec<OpenedFile>,
    pub variables: Variables,
    /// Files whose earlier content the program has read, and that changed during the run. It is not known what it saw.
    pub changed: Vec<OsString>,
}

struct FileList {
    /// Seconds since 1970 and nanoseconds.
    started: (i64, i64),
    /// The program has started others, which may have written any file.
    has_children: bool,
    files: BTreeMap<PathBuf, Entry>,
    /// Folders and patterns, at their first use.
    listings: BTreeMap<PathBuf, Stamp>,
    variables: Variables,
    /// See [`note_output_folder`].
    output_folders: BTreeSet<PathBuf>,
}

struct Entry {
    /// `None`: the run has made the file.
    first: Option<Stamp>,
    /// Whether the first use has read the content.
    was_read: bool,
    may_write: bool,
}

impl FileList {
    fn new() -> FileList {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let started = (now.as_secs() as i64, now.subsec_nanos().into());
        let (files, listings, variables) = Default::default();
        FileList { started, has_children: false, files, listings, variables, output_folders: BTreeSet::new() }
    }

    fn add(&mut self, path: &Path, file_use: Use) {
        if !self.files.contains_key(path) {
            let is_of_child = |stamp: &Stamp| {
                self.has_children
                    && matches!(stamp, Stamp::File { changed, .. } if *changed >= self.started)
                    && snapshot::version(path).is_none()
            };
            let first = (file_use != Use::Write).then(|| Stamp::of(path)).filter(|stamp| !is_of_child(stamp));
            self.files.insert(
                path.to_owned(),
                Entry { first, was_read: matches!(file_use, Use::Read | Use::Update), may_write: false },
            );
        }
        self.files.get_mut(path).expect("it was added").may_write |= file_use != Use::Read;
    }

    fn is_output(&self, path: &Path) -> bool {
        // A program can read `./a` and write `a`.
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_default();
        self.files.iter().any(|(known, entry)| {
            known.file_name() == path.file_name()
                && entry.first.is_none_or(|stamp| entry.may_write && Stamp::of(known) != stamp)
                && absolute(known) == absolute(path)
        })
    }

    fn inputs(&self) -> Vec<OpenedFile> {
        // A program can read `./a` and write `a`.
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_default();
        let written = self.files.iter().filter(|(_, entry)| entry.may_write);
        let written: BTreeMap<PathBuf, bool> =
            written.map(|(path, entry)| (absolute(path), entry.first.is_none())).collect();
        let input = |(path, entry): (&PathBuf, &Entry)| {
            let stamp = entry.first?;
            // Shell commands read the file on the disk, and the program itself reads the snapshot.
            let fixed = snapshot::version(path).filter(|_| entry.was_read).map(|(stamp, _)| stamp);
            let is_output = match written.get(&absolute(path)) {
                Some(true) => true,
                Some(false) => Stamp::of(path) != stamp,
                None => self.has_children && fixed.is_none() && Stamp::of(path) != stamp,
            };
            (!is_output).then(|| OpenedFile { path: path.into(), stamp: fixed.unwrap_or(stamp) })
        };
        let listing = |(path, &stamp): (&PathBuf, &Stamp)| {
            let now = Listing::of(path);
            let is_made = |entry: &PathBuf| {
                let is_new =
                    || matches!(Stamp::of(entry), Stamp::File { changed, .. } if changed >= self.started);
                now.has_contents && (self.has_children || written.contains_key(&absolute(entry))) && is_new()
            };
            let may_write = self.has_children || !written.is_empty();
            let is_output = may_write && now.stamp() != stamp || now.entries.iter().any(is_made);
            (!is_output).then(|| OpenedFile { path: path.into(), stamp })
        };
        self.files.iter().filter_map(input).chain(self.listings.iter().filter_map(listing)).collect()
    }
}

fn list() -> Option<MutexGuard<'static, FileList>> {
    Some(LIST.get()?.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Begins the list.
pub fn start() {
    LIST.get_or_init(|| Mutex::new(FileList::new()));
}

/// Adds a file that the running instance is about to use. Has no effect outside of instances.
pub fn note(path: &Path, file_use: Use) {
    if LIST.get().is_some()
        && is_of_program(path)
        && let Some(mut list) = list()
    {
        list.add(path, file_use);
    }
}

/// Adds a file that is sent with a job, or that would be if it existed.
pub fn note_for_job(path: &Path) {
    if let Some(mut list) = list() {
        list.add(path, Use::Read);
    }
}

/// Whether the run itself has written a file. Without the list, that is not known.
pub(crate) fn is_output(path: &Path) -> bool {
    list().is_some_and(|list| list.is_output(path))
}

/// Adds an environment variable that the running instance reads.
pub fn note_variable(name: &[u8], value: Option<&[u8]>) {
    if LIST.get().is_some()
        && caller::is_instance()
        && let Some(mut list) = list()
    {
        list.variables
            .entry(String::from_utf8_lossy(name).into_owned())
            .or_insert_with(|| value.map(fingerprint));
    }
}

fn is_of_program(path: &Path) -> bool {
    caller::is_program() && !KERNEL_FOLDERS.iter().any(|folder| path.starts_with(folder))
}

/// Adds a folder that the running instance is about to list, or a pattern.
pub fn note_listing(path: &Path) {
    if !is_of_program(path) {
        return;
    }
    if path.is_relative() {
        // A mirror has only the files that were opened.
        mirror::note_command(&[b"ls ", path.as_os_str().as_bytes()].concat());
    }
    if let Some(mut list) = list() {
        list.listings.entry(path.to_owned()).or_insert_with(|| Listing::of(path).stamp());
    }
}

/// The words of a shell command with a wildcard outside of quotes, without their quotes.
fn patterns(command: &[u8]) -> Vec<PathBuf> {
    let (mut found, mut word, mut quote, mut is_pattern) = (Vec::new(), Vec::new(), None, false);
    for &byte in command.iter().chain(b" ") {
        match (quote, byte) {
            (None, b'"' | b'\'') => quote = Some(byte),
            (Some(opening), _) if opening == byte => quote = None,
            (None, _) if SHELL_SEPARATORS.contains(&byte) => {
                found.extend(std::mem::take(&mut is_pattern).then(|| OsStr::from_bytes(&word).into()));
                word.clear();
            }
            _ => {
                is_pattern |= quote.is_none() && b"*?[".contains(&byte);
                word.push(byte);
            }
        }
    }
    found
}

/// The parts of a shell command that can name a file.
pub fn words_of(command: &[u8]) -> impl Iterator<Item = &Path> {
    let words = command.split(|byte| SHELL_SEPARATORS.contains(byte));
    // A name with spaces is in quotes.
    let quoted = [b'"', b'\''].map(|quote| command.split(move |byte| *byte == quote).skip(1).step_by(2));
    words
        .chain(quoted.into_iter().flatten())
        .filter(|word| !word.is_empty())
        .map(|word| Path::new(OsStr::from_bytes(word)))
}

/// Adds the words of a shell command that the running instance is about to start, because each can name a file.
pub fn note_command(command: &[u8]) {
    mirror::note_command(command);
    snapshot::note_shell_command();
    if LIST.get().is_none() || !caller::is_instance() {
        return;
    }
    for word in words_of(command) {
        if word.is_dir() {
            note_listing(word);
        } else if Stamp::of(word) != Stamp::Special {
            note(word, Use::Command);
        }
    }
    patterns(command).iter().for_each(|pattern| note_listing(pattern));
    if let Some(mut list) = list() {
        list.has_children = true;
    }
}

/// Notes a folder that has to exist, because a simulated instance creates a file in its own copy of it.
pub fn note_output_folder(path: &Path) {
    if let Some(mut list) = list() {
        list.output_folders.insert(path.to_owned());
    }
}

/// The folders that have to exist, because simulated instances created files in their own copies of them.
pub fn output_folders() -> Vec<PathBuf> {
    list().map_or(Vec::new(), |list| list.output_folders.iter().cloned().collect())
}

/// The input files that instances have opened or looked for themselves, without those that only their shell commands name.
pub fn read_by_instances() -> Vec<OpenedFile> {
    let Some(list) = list() else { return Vec::new() };
    let mut files = list.inputs();
    files.retain(|file| list.files.get(Path::new(&file.path)).is_some_and(|entry| entry.was_read));
    files
}

/// The inputs of the instances so far.
pub fn inputs() -> Inputs {
    let Some(list) = list() else { return Inputs::default() };
    let (files, mut changed) = (list.inputs(), Vec::new());
    let kept: BTreeSet<&OsStr> = files.iter().map(|file| file.path.as_os_str()).collect();
    for (path, entry) in &list.files {
        if entry.was_read
            && matches!(entry.first, Some(Stamp::File { .. }))
            && !kept.contains(path.as_os_str())
        {
            changed.push(path.into());
        }
    }
    Inputs { files, variables: list.variables.clone(), changed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_the_program_changes_are_no_inputs() {
        let folder = tempfile::tempdir().unwrap();
        let mut list = FileList::new();
        let cases: [(&str, &[Use], bool); 6] = [
            ("read", &[Use::Read], false),
            ("read and edited by the user", &[Use::Read], true),
            ("read in place", &[Use::Update], false),
            ("updated", &[Use::Update], true),
            ("read and rewritten", &[Use::Read, Use::Write], true),
            ("written and read", &[Use::Write, Use::Read], false),
        ];
        for (name, uses, changes) in cases {
            let path = folder.path().join(name);
            std::fs::write(&path, "1").unwrap();
            uses.iter().for_each(|file_use| list.add(&path, *file_use));
            if changes {
                std::fs::write(&path, "22").unwrap();
            }
        }
        list.add(&folder.path().join("missing"), Use::Read);
        let inputs = list.inputs();
        let names: Vec<_> = inputs.iter().map(|file| Path::new(&file.path).file_name().unwrap()).collect();
        assert_eq!(names, ["missing", "read", "read and edited by the user", "read in place"]);
        assert!(matches!((inputs[0].stamp, inputs[2].stamp), (Stamp::Missing, Stamp::File { bytes: 1, .. })));
    }
}
