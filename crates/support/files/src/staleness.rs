//! The files that a program has read or looked for, with their content at that time. A stored result is out of date when one of
//! them differs. A run finds its files only while it executes, so they are no part of its identifier.
//!
//! The inputs depend on what the program uses:
//!
//! * `io`, `dofile`, `loadfile`, `require`: every file that it reads or looks for. Shipped files are no inputs, because an upgrade
//!   must not invalidate results.
//! * a C module, `ffi`: the library, the files of `open`, `openat` and `fopen`, and the folders of `opendir`.
//! * `os.execute`, `io.popen`: the files, folders and patterns such as `data/*.txt` that the command line
//!   names. Other files of that program are unknown.
//! * a testbed: the files or the folder of the key `file`.
//! * A folder counts with all files below it. Only its own names count if it has over 10,000 entries, or
//!   contains the folder of the command.
//! * A file or folder that the run itself changes is no input. Neither are files below `/dev`, `/proc` and
//!   `/sys`.
//! * `figures.lua` runs again if a file that it read has changed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::bundled::path_in_apps;
use crate::file_state::{Stamp, sha256_of};
use crate::listing::Listing;
use crate::paths::folder_of;
use crate::snapshot;
use crate::uses::OpenedFile;

/// See the module.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ReadFiles {
    /// Folder of the program at that time. Files below it, such as modules, move with the program.
    program_folder: PathBuf,
    files: Vec<ReadFile>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct ReadFile {
    /// As the program wrote it: absolute, or relative to the working folder.
    path: FileName,
    content: Content,
    /// Whether the run has loaded it as Lua code.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_code: bool,
}

/// JSON has no strings for names that are not UTF-8.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum FileName {
    Text(String),
    Bytes(OsString),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Content {
    Missing,
    /// A folder, a pipe, a device, or a file that this user cannot read.
    Unreadable,
    Sha256(String),
    /// The hash of the names and contents in a folder, or of those that match a pattern.
    Listing(String),
    /// The file changed during the run.
    Unknown,
}

/// The folder in which programs run, and the hashes of its files. A file is hashed again only after a change.
#[derive(Debug, Default)]
pub struct WorkingFolder {
    /// `None`: that of this process.
    pub path: Option<PathBuf>,
    hashes: Mutex<BTreeMap<PathBuf, (Stamp, Content)>>,
}

impl WorkingFolder {
    fn resolve(&self, name: &Path) -> PathBuf {
        self.path.as_deref().unwrap_or(Path::new("")).join(name)
    }

    fn look_up_listing(&self, name: &Path) -> (Stamp, Content) {
        let (path, mut hasher) = (self.resolve(name), Sha256::new());
        let listing = Listing::of(&path);
        // The folder can move with its program.
        let base = path.ancestors().find(|folder| folder.is_dir()).unwrap_or(Path::new(""));
        for entry in &listing.entries {
            let content =
                listing.has_contents.then(|| self.look_up(&std::path::absolute(entry).unwrap_or_default()).1);
            let within = entry.strip_prefix(base).unwrap_or(entry).as_os_str();
            hasher.update(serde_json::to_vec(&(within, content)).expect("plain data always has a JSON form"));
        }
        (listing.stamp(), Content::Listing(hex::encode(hasher.finalize())))
    }

    /// Once a run has read a file, the version in the command's snapshot is the one that counts.
    fn look_up(&self, name: &Path) -> (Stamp, Content) {
        let path = self.resolve(name);
        let (stamp, path) = snapshot::version(&path).unwrap_or_else(|| (Stamp::of(&path), path));
        let mut hashes = self.hashes.lock().unwrap_or_else(PoisonError::into_inner);
        let content = match (stamp, hashes.get(&path)) {
            (Stamp::Missing, _) => return (stamp, Content::Missing),
            (Stamp::Special, _) => return (stamp, Content::Unreadable),
            (_, Some((known, content))) if *known == stamp => return (stamp, content.clone()),
            _ => sha256_of(&path).map_or(Content::Unreadable, Content::Sha256),
        };
        hashes.insert(path, (stamp, content.clone()));
        (stamp, content)
    }
}

impl ReadFiles {
    /// Hashes the files that a process of `program` has opened. Those in the process's own `folder` are no inputs.
    pub fn collect(
        opened: Vec<OpenedFile>,
        folder: &Path,
        program: &Path,
        working_folder: &WorkingFolder,
    ) -> ReadFiles {
        let absolute = |path: &Path| std::path::absolute(working_folder.resolve(path)).unwrap_or_default();
        let own = absolute(folder);
        let is_input = |file: &OpenedFile| {
            let path = Path::new(&file.path);
            path != program && !absolute(path).starts_with(&own) && path_in_apps(path).is_none()
        };
        let with_content = |file: OpenedFile| {
            let (stamp, content) = match file.stamp {
                Stamp::Listing(_) => working_folder.look_up_listing(Path::new(&file.path)),
                _ => working_folder.look_up(Path::new(&file.path)),
            };
            let content = if stamp == file.stamp { content } else { Content::Unknown };
            let path = file.path.into_string().map_or_else(FileName::Bytes, FileName::Text);
            ReadFile { path, content, is_code: false }
        };
        let files = opened.into_iter().filter(is_input);
        let program_folder = folder_of(program).to_string_lossy().into_owned().into();
        ReadFiles { program_folder, files: files.map(with_content).collect() }
    }

    /// Adds a Lua file with the content that the run has loaded.
    pub fn add_code(&mut self, path: &str, sha256: &str) {
        let path = FileName::Text(path.to_owned());
        self.files.retain(|file| file.path != path);
        self.files.push(ReadFile { path, content: Content::Sha256(sha256.to_owned()), is_code: true });
    }

    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// The paths under which `program` would open the files now.
    fn located<'a>(&'a self, program: &'a Path) -> impl Iterator<Item = (PathBuf, &'a ReadFile)> {
        let all = self.files.iter().map(move |file| {
            let path = match &file.path {
                FileName::Text(text) => Path::new(text),
                FileName::Bytes(bytes) => Path::new(bytes),
            };
            let moved = path.strip_prefix(&self.program_folder).map(|rest| folder_of(program).join(rest));
            (moved.unwrap_or_else(|_| path.to_owned()), file)
        });
        // A stored list may name bundled files, which never make a run stale.
        all.filter(|(path, _)| path_in_apps(path).is_none())
    }

    /// The Lua files whose present version is another one than the run has loaded.
    pub fn edited_code(&self, program: &Path, working_folder: &WorkingFolder) -> Vec<PathBuf> {
        let edited = self
            .located(program)
            .filter(|(path, file)| file.is_code && working_folder.look_up(path).1 != file.content);
        edited.map(|(path, _)| path).collect()
    }

    /// The files with a content.
    pub fn existing<'a>(&'a self, program: &'a Path) -> impl Iterator<Item = PathBuf> {
        self.located(program).flat_map(|(path, file)| match file.content {
            Content::Sha256(_) => vec![path],
            Content::Listing(_) => {
                let Listing { entries, has_contents } = Listing::of(&path);
                entries.into_iter().filter(|entry| has_contents && entry.is_file()).collect()
            }
            _ => Vec::new(),
        })
    }

    /// Describes the first file that differs now.
    pub fn first_change(&self, program: &Path, working_folder: &WorkingFolder) -> Option<String> {
        self.located(program).find_map(|(path, ReadFile { content: then, .. })| {
            let (_, now) = match then {
                Content::Listing(_) => working_folder.look_up_listing(&path),
                _ => working_folder.look_up(&path),
            };
            let change = match (then, &now) {
                (then, now) if then == now => return None,
                (Content::Unknown, _) => "changed while they ran",
                (Content::Missing, _) => "has appeared",
                (_, Content::Missing) => "is missing",
                _ => "has changed",
            };
            Some(format!("{} {change}", path.display()))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt;

    use super::*;

    #[test]
    fn a_result_depends_on_the_content_at_the_first_read() {
        let [data, run] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (program, working_folder) = (Path::new("app.lua"), WorkingFolder::default());
        let path = data.path().join(OsString::from_vec(b"caf\xe9".to_vec()));
        std::fs::write(&path, "abc").unwrap();
        let stamp = Stamp::of(&path);
        let collect = || {
            let opened = vec![OpenedFile { path: path.clone().into(), stamp }];
            let stored =
                serde_json::to_vec(&ReadFiles::collect(opened, run.path(), program, &working_folder))
                    .unwrap();
            serde_json::from_slice::<ReadFiles>(&stored).unwrap()
        };
        let in_time = collect();
        // FIPS 180-2, appendix B.1.
        let abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(in_time.files[0].content, Content::Sha256(abc.to_owned()));
        assert_eq!(in_time.first_change(program, &working_folder), None);

        std::fs::write(&path, "abcd").unwrap();
        assert!(in_time.first_change(program, &working_folder).unwrap().ends_with(" has changed"));
        let change = collect().first_change(program, &working_folder).unwrap();
        assert!(change.ends_with(" changed while they ran"), "{change}");
        std::fs::write(&path, "abc").unwrap();
        assert_eq!(in_time.first_change(program, &working_folder), None);
    }
}
