//! Tells the changes that a program's shell commands make to files from those that someone else makes.
//!
//! The program's own writes pass through the C library, so they're known. Those of its shell commands aren't: `make` can write any
//! file, and a command in the background can do so at any time. Times don't reveal them either, because switching a link or moving a
//! folder puts an old file in a new place. So this module compares the stamps of the snapshot's files, before and after.
//!
//! A run that has started a shell command gets the disk's version of a data file if
//!
//! * the file has changed since the run's first command started, or
//! * any run of the same SPLAY command has seen it change during a shell command. `make` does nothing the second time, but the
//!   second run needs its output too.
//!
//! People edit modules far more often than programs do. So a module only counts as a command's work if the command names it as well.
//!
//! Stamps can't tell a command's work from an edit that was made while it ran.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::file_state::{Moment, Stamp, Use};
use crate::record::{FileRecord, Record, Shell, ShellEffects, with_record};
use crate::store::{Kind, Mark, Store};
use crate::{caller, mirror, uses};

/// Characters that end a word of a shell command.
const SHELL_SEPARATORS: &[u8] = b" \t\n;&|<>()=`'\"";

/// Notes that this process starts another run, which must not see what the shell commands of earlier ones have changed.
pub fn begin_run() {
    with_record(|record| {
        record.shell = None;
        for file in record.files.values_mut() {
            file.shell = ShellEffects::default();
        }
    });
}

/// Notes that the running instance is about to start a shell command. Call [`end_command`] when that has exited.
pub fn begin_command(command: &[u8]) {
    if !caller::is_instance() {
        return;
    }
    mirror::note_command(command);
    if uses::are_tracked() {
        for word in words_of(command) {
            if word.is_dir() {
                uses::note_listing(word);
            } else if Stamp::of(word) != Stamp::Special {
                uses::note(word, Use::Command);
            }
        }
        for pattern in patterns(command) {
            uses::note_listing(&pattern);
        }
    }
    with_record(|record| record.begin_command(&named_paths(command)));
}

pub fn end_command() {
    with_record(|record| {
        let Some(shell) = &mut record.shell else { return };
        // A pipe from an earlier run may be closed only now.
        shell.running = shell.running.saturating_sub(1);
        let Some(store) = Store::shared() else { return };
        for (key, file) in &mut record.files {
            file.mark_if_changed(key, store);
            if shell.running == 0 {
                file.shell.before_running = None;
                file.shell.is_named = false;
            }
        }
    });
}

/// The absolute paths that a command names. A folder such as `.` is left out, because it would stand for every file.
fn named_paths(command: &[u8]) -> BTreeSet<PathBuf> {
    let Ok(working) = std::env::current_dir() else { return BTreeSet::new() };
    words_of(command).map(|word| working.join(word)).filter(|path| !working.starts_with(path)).collect()
}

impl FileRecord {
    fn mark_if_changed(&self, key: &Path, store: &Store) {
        if self.shell.before_running.is_some_and(|before| before != Stamp::of(key)) {
            store.mark(key, Mark::ChangedDuringCommand);
            if self.shell.is_named {
                store.mark(key, Mark::ChangedByCommand);
            }
        }
    }
}

impl Record {
    fn begin_command(&mut self, named: &BTreeSet<PathBuf>) {
        let is_first = self.shell.is_none();
        self.shell.get_or_insert_with(|| Shell { first_started: Moment::coarse(), running: 0 }).running += 1;
        let Some(store) = Store::shared() else { return };
        if is_first {
            for entry in store.entries() {
                self.file(&entry.path.clone()).version.get_or_insert(entry);
            }
        }
        for (key, file) in &mut self.files {
            if !file.version.as_ref().is_some_and(|entry| matches!(entry.kind, Kind::Copied(_))) {
                continue;
            }
            let stamp = *file.shell.before_running.get_or_insert_with(|| Stamp::of(key));
            if is_first {
                file.shell.before_first = Some(stamp);
            }
            file.shell.is_named |= key.ancestors().any(|path| named.contains(path));
        }
    }

    /// Whether a file that isn't in the snapshot yet looks like the output of this run's commands. There's no earlier stamp to
    /// compare with, so an old file that a command has moved into place joins the snapshot, and stamps reveal its next change.
    pub(crate) fn is_output_of_commands(&self, stamp: Stamp) -> bool {
        let Some(shell) = &self.shell else { return false };
        !matches!(stamp, Stamp::File { .. }) || shell.first_started.precedes(stamp)
    }

    /// Whether this run must read a file from the disk, where its stamp is `now` and differs from the snapshot's.
    pub(crate) fn is_changed_by_commands(
        &mut self,
        key: &Path,
        now: Stamp,
        is_module: bool,
        store: &Store,
    ) -> bool {
        if self.shell.is_none() {
            return false;
        }
        let file = self.file(key);
        // The program may be reading the output of a command that hasn't exited.
        file.mark_if_changed(key, store);
        if !is_module {
            return file.shell.before_first != Some(now)
                || store.has_mark(key, Mark::ChangedDuringCommand)
                || store.has_mark(key, Mark::Reread);
        }
        if store.has_mark(key, Mark::ChangedByCommand) {
            return true;
        }
        if caller::is_instance() && store.has_mark(key, Mark::ChangedDuringCommand) {
            store.mark(key, Mark::Withheld);
        }
        false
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
                if std::mem::take(&mut is_pattern) {
                    found.push(OsStr::from_bytes(&word).into());
                }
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
    let quoted = b"\"'".map(|quote| command.split(move |byte| *byte == quote).skip(1).step_by(2));
    words
        .chain(quoted.into_iter().flatten())
        .filter(|word| !word.is_empty())
        .map(|word| Path::new(OsStr::from_bytes(word)))
}
