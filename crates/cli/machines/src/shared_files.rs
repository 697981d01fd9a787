//! Decides which of the user's files other machines get, and sends them. A machine is not trusted with any other file.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use splay_common::failure::Failure;
use splay_common::opened_files::Stamp;
use splay_common::snapshot;
use splay_files::paths::without_parents;

use crate::messages::{FilePart, Order};

/// Installed Lua modules are below it.
const SYSTEM_FOLDER: &str = "/usr";

pub struct SharedFiles {
    pub working_folder: PathBuf,
    /// Machines may read these files, and those below these folders that are not hidden.
    roots: BTreeSet<PathBuf>,
    /// The state in which a machine has got a path.
    sent: BTreeMap<(usize, PathBuf), Stamp>,
}

impl SharedFiles {
    pub fn new(working_folder: PathBuf) -> SharedFiles {
        let roots = [working_folder.clone(), SYSTEM_FOLDER.into()].into();
        SharedFiles { working_folder, roots, sent: BTreeMap::new() }
    }

    /// The absolute path without `..`.
    fn absolute(&self, name: &Path) -> PathBuf {
        without_parents(&self.working_folder.join(name))
    }

    fn is_shared(&self, path: &Path) -> bool {
        let is_hidden = |path: &Path| path.file_name().is_some_and(|name| name.as_bytes().starts_with(b"."));
        let first = path.ancestors().find(|path| self.roots.contains(*path) || is_hidden(path));
        first.is_some_and(|path| self.roots.contains(path))
    }

    /// Shares the folder of the program and what the words of a command line name, as `PATH` or `NAME=PATH`. Sends the files
    /// among them. The program follows the name of the command.
    pub fn send_named(
        &mut self,
        machine: usize,
        words: &[OsString],
        send: &dyn Fn(Order),
    ) -> Result<(), Failure> {
        self.roots.extend(self.absolute(words[1].as_ref()).parent().map(Path::to_owned));
        for word in words.iter().map(|word| word.as_bytes()) {
            let value = word.splitn(2, |byte| *byte == b'=').last().unwrap_or(word);
            for name in [word, value].map(|name| Path::new(OsStr::from_bytes(name))) {
                if name.file_name().is_some() && self.working_folder.join(name).exists() {
                    self.roots.insert(self.absolute(name));
                    self.send(machine, name, send)?;
                }
            }
        }
        Ok(())
    }

    /// Sends a file or folder, if it exists and the machine lacks it. Returns whether its path belongs in the mirror.
    pub fn send(&mut self, machine: usize, name: &Path, send: &dyn Fn(Order)) -> Result<bool, Failure> {
        let (path, opened) = (self.absolute(name), self.working_folder.join(name));
        crate::detached_plan::refuse_left_out(&opened)?;
        let stamp = Stamp::of(&path);
        // They differ if `..` follows a symbolic link.
        let is_shared = self.is_shared(&path) && stamp == Stamp::of(&opened);
        // A detached command can't tell whether the user's machine has the file.
        if !is_shared && crate::detached_plan::folder().is_some() {
            return Err(Failure::Usage(format!(
                "--detach: the program uses {}, but only the working folder is copied, without the hidden files that nothing names",
                name.display()
            )));
        }
        if !is_shared && opened.is_file() {
            return Err(Failure::Usage(format!(
                "--on: the program uses {}, which other machines may not read; move it below the working folder, \
                 or name it in an argument of the program",
                name.display()
            )));
        }
        if !is_shared {
            return Ok(false);
        }
        // The folders before each `..` must exist too.
        for folder in name.ancestors() {
            let folder = self.absolute(folder);
            if folder.is_dir() && self.sent.insert((machine, folder.clone()), Stamp::Special).is_none() {
                send(Order::Folder(folder.into()));
            }
        }
        if !self.sent.contains_key(&(machine, path.clone())) {
            let source = snapshot::fix(&opened);
            if source.is_file() {
                let sent = FilePart::send_all(&source, path.strip_prefix("/").unwrap_or(&path), |part| {
                    send(Order::File(part))
                });
                sent.map_err(|source| Failure::Read { path: name.to_owned(), source })?;
            }
            self.sent.insert((machine, path), snapshot::version(&opened).map_or(stamp, |(first, _)| first));
        }
        Ok(true)
    }

    /// Forgets what a lost machine has received, because a new agent starts without files.
    pub fn forget(&mut self, lost: usize) {
        self.sent.retain(|(machine, _), _| *machine != lost);
    }

    /// The state of the user's file that a machine has used.
    pub fn stamp(&self, machine: usize, name: &Path) -> Option<Stamp> {
        self.sent.get(&(machine, self.absolute(name))).copied()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn machines_get_only_the_files_of_the_study() {
        let home = tempfile::tempdir().unwrap();
        let names =
            ["study/a.csv", ".apps/x.lua", ".apps/m.lua", "traces/day", "study/.env", "private/key", "key"];
        for name in names {
            let path = home.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, name).unwrap();
        }
        std::os::unix::fs::symlink("../traces", home.path().join("study/link")).unwrap();
        let mut files = SharedFiles::new(home.path().join("study"));
        let parts = Cell::new(0);
        let count = |order| parts.set(parts.get() + u32::from(matches!(order, Order::File(_))));
        files
            .send_named(
                0,
                &["sim", "../.apps/x.lua", "--", "in=../traces", "up=.."].map(OsString::from),
                &count,
            )
            .unwrap();
        for name in ["a.csv", "./a.csv", "../.apps/m.lua", "../traces/day", "missing"] {
            assert!(files.send(0, name.as_ref(), &count).unwrap(), "{name}");
        }
        for name in [".env", "../private/key", "link/../key"] {
            assert!(files.send(0, name.as_ref(), &count).is_err(), "{name}");
        }
        assert_eq!(parts.get(), 4, "each file is sent once");
    }
}
