//! Keeps track of the rows that a run of an experiment appends to real files, so that the sweep can
//! [add them once](crate::report::appended).
//!
//! Real instances write straight to the working folder. So when one opens a file for appending, the hooks of the C library give it
//! a copy instead, which all instances share. At the end, whatever follows the original's length goes to the results.
//!
//! Nobody can tell which files a shell command will open, so the real file gets the rows on loan before each command, and returns
//! them at the end. If the program or a command does more with it, such as `os.rename`, the file is *released*: it keeps its rows, and
//! the open streams go on in it. The loans of parallel runs would mix, so those only release the files that a command names.
//!
//! A file with an absolute name is never held, in a simulation either. Whenever a table gets rows from the run itself, a
//! [note](crate::report::direct_rows) tells the sweep.

mod table;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use rustix::fs::Access;
use splay_common::failure::Failure;
use splay_files::caller::as_host;
use splay_files::paths::{folder_of, is_of_kernel, is_table, without_parents};
use splay_files::{Use, shell, snapshot};
use splay_reporters::results::Results;
use splay_runtime::vm::Ctx;

use crate::input::run_args::{Appending, ResultsArgs};
use crate::report::appended;
use crate::report::direct_rows::{DirectRows, Note};
use table::HeldTable;

/// How the names from `os.tmpname` begin.
const TEMPORARY: &[u8] = b"/tmp/lua_";

/// It's only set in a run of an experiment.
static FILES: OnceLock<Mutex<Files>> = OnceLock::new();

thread_local! {
    /// This module's own uses of files pass through the hooks too.
    static IS_BUSY: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Process {
    #[default]
    RealRun,
    /// It holds nothing, because each instance has a folder of its own for relative names.
    Simulation,
    /// It belongs to no run, so it ends rather than append to a real file. Its runs then start from the beginning.
    CommonPrefix,
}

/// Files are listed by their absolute paths.
#[derive(Default)]
struct Files {
    process: Process,
    is_alone: bool,
    /// That of the run's results, where the copies go.
    folder: PathBuf,
    copies: usize,
    held: BTreeMap<PathBuf, HeldTable>,
    /// The program uses the real file.
    released: BTreeSet<PathBuf>,
    /// The program has emptied or replaced the file, as a repetition of the run would.
    replaced: BTreeSet<PathBuf>,
    /// The program may have looked whether the file needs a header.
    examined: BTreeSet<PathBuf>,
    /// The file that each descriptor was opened for. It may have been closed since.
    descriptors: BTreeMap<RawFd, PathBuf>,
    note: Note,
    /// A hook can't report an error, so the first one fails the run at its end.
    failure: Option<Failure>,
}

/// The place of a file's content. `None`: it can't be copied, like a pipe, or it can't be written, which the program has to find
/// out for itself.
fn original_of(name: &Path) -> Option<PathBuf> {
    if name.is_absolute() {
        return None;
    }
    let original = snapshot::fix(name).into_owned();
    let is_possible = match fs::metadata(&original) {
        Ok(file) => file.is_file() && rustix::fs::access(&original, Access::WRITE_OK).is_ok(),
        Err(error) => error.kind() == ErrorKind::NotFound && snapshot::locate(folder_of(name)).is_dir(),
    };
    is_possible.then_some(original)
}

impl Files {
    fn unless_failed<T>(&mut self, path: &Path, result: io::Result<T>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(source) => {
                self.failure.get_or_insert(Failure::Write { path: path.to_owned(), source });
                None
            }
        }
    }

    fn hold(&mut self, name: &Path, key: &Path, original: &Path) {
        self.copies += 1;
        let copy = self.folder.join(format!("appended-{}", self.copies));
        let held = self.unless_failed(name, HeldTable::new(name, key, original, copy));
        self.held.extend(held.map(|held| (key.to_owned(), held)));
    }

    fn release(&mut self, key: &Path) {
        if let Some(held) = self.held.remove(key) {
            let descriptors = self.descriptors.iter().filter(|(_, file)| *file == key);
            let descriptors: Vec<RawFd> = descriptors.map(|(descriptor, _)| *descriptor).collect();
            let released = held.release(&descriptors, &mut self.note);
            self.unless_failed(key, released);
        }
        self.released.insert(key.to_owned());
    }

    /// Releases the files that are held in a folder.
    fn release_within(&mut self, folder: &Path) {
        let within: Vec<PathBuf> = self.held.keys().filter(|key| key.starts_with(folder)).cloned().collect();
        for key in within {
            self.release(&key);
        }
    }

    /// A copy is out of date if a shell command has changed the real file.
    fn release_if_changed(&mut self, key: &Path) {
        if self.held.get(key).is_some_and(HeldTable::is_changed) {
            self.release(key);
        }
    }

    fn note_replaced(&mut self, key: &Path) {
        self.replaced.insert(key.to_owned());
        let removed = self.note.remove(key);
        self.unless_failed(key, removed);
    }

    /// Notes that the program is about to append to a real file.
    fn note_direct(&mut self, key: &Path) {
        let is_no_table = key.starts_with(&self.folder) || key.as_os_str().as_bytes().starts_with(TEMPORARY);
        if is_no_table || self.replaced.contains(key) || self.note.has(key) {
            return;
        }
        let offset = match fs::metadata(key) {
            Ok(file) if !file.is_file() => return,
            file => file.ok().map(|file| file.len()),
        };
        if self.process == Process::CommonPrefix {
            // SAFETY: the process ends at once, and nothing waits for its results.
            unsafe { libc::_exit(0) };
        }
        let noted = self.note.set(&DirectRows { table: key.into(), offset, row: None, all_rows: None });
        self.unless_failed(key, noted);
    }
}

fn lock() -> Option<MutexGuard<'static, Files>> {
    Some(FILES.get()?.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Does nothing unless an instance has called, in a run of an experiment.
fn for_instance<T>(work: impl FnOnce() -> Option<T>) -> Option<T> {
    FILES.get()?;
    Ctx::with_running(|_| ())?;
    if IS_BUSY.replace(true) {
        return None;
    }
    let result = work();
    IS_BUSY.set(false);
    result
}

/// `access` mustn't use the snapshot, which opens files while it holds a lock of its own.
fn with_files<T>(access: impl FnOnce(&mut Files) -> Option<T>) -> Option<T> {
    for_instance(|| as_host(|| access(&mut *lock()?)))
}

/// `None`: it isn't one of the user's files. A simulated instance reaches its own folder through the kernel's.
fn key_of(name: &Path) -> Option<PathBuf> {
    if is_of_kernel(name) {
        return None;
    }
    Some(without_parents(&std::path::absolute(name).ok()?))
}

/// Begins to follow the instances, if the run belongs to an experiment.
pub(crate) fn start(results: &ResultsArgs, process: Process) {
    let Some(Appending { note, is_alone }) = results.appending.clone() else { return };
    let folder = key_of(&results.runs).unwrap_or_else(|| results.runs.clone());
    let files = Files { process, is_alone, folder, note: Note::new(note.into()), ..Files::default() };
    // A forked run takes over from its prefix.
    *FILES.get_or_init(Mutex::default).lock().unwrap_or_else(PoisonError::into_inner) = files;
}

/// The copy that an instance should open instead, to append to a file. `also_reads`: as in the mode `a+`.
pub fn append(name: &Path, also_reads: bool) -> Option<PathBuf> {
    let key = key_of(name)?;
    let may_hold = with_files(|files| {
        files.release_if_changed(&key);
        if also_reads {
            files.examined.insert(key.clone());
        }
        Some(files.process == Process::RealRun && (!also_reads || is_table(name)))
    })?;
    let original = for_instance(|| {
        let original = if may_hold { original_of(name) } else { None };
        snapshot::note_write(name);
        original
    });
    with_files(|files| {
        match original {
            Some(_) if files.released.contains(&key) || files.held.contains_key(&key) => {}
            Some(original) => files.hold(name, &key, &original),
            None => files.release(&key),
        }
        let Some(held) = files.held.get_mut(&key) else {
            files.note_direct(&key);
            return None;
        };
        held.is_appended = true;
        Some(held.copy.clone())
    })
}

/// The copy that an instance should open instead, to write the header of a table that it has found missing.
pub fn create(name: &Path) -> Option<PathBuf> {
    let key = key_of(name)?;
    let may_hold = with_files(|files| {
        let is_new = !files.released.contains(&key) && !files.held.contains_key(&key);
        Some(files.process == Process::RealRun && is_new && files.examined.contains(&key))
    })?;
    if !may_hold {
        return None;
    }
    let original = for_instance(|| original_of(name))?;
    let copy = with_files(|files| {
        if original.exists() || files.held.contains_key(&key) {
            return None;
        }
        files.hold(name, &key, &original);
        Some(files.held.get(&key)?.copy.clone())
    })?;
    for_instance(|| {
        snapshot::note_write(name);
        Some(copy)
    })
}

/// Notes the descriptor with which an instance has opened the copy that [`append`] gave it.
pub fn note_opened(name: &Path, descriptor: RawFd) {
    with_files(|files| files.descriptors.insert(descriptor, key_of(name)?));
}

/// Notes that an instance asks for its position in a file, which is one way to see whether that needs a header.
pub fn note_position(descriptor: RawFd) {
    with_files(|files| {
        let key = files.descriptors.get(&descriptor)?;
        if files.held.get(key)?.is_open_as(descriptor) {
            files.examined.insert(key.clone());
        }
        Some(())
    });
}

/// Prepares for any other use of a file by an instance. Returns the copy that it should use instead.
pub fn redirect(name: &Path, file_use: Use) -> Option<PathBuf> {
    with_files(|files| {
        let key = key_of(name)?;
        if file_use == Use::Read && is_table(name) {
            files.release_if_changed(&key);
            let copy = files.held.get(&key).map(|held| held.copy.clone());
            files.examined.insert(key);
            return copy;
        }
        files.release_within(&key);
        files.release(&key);
        if file_use != Use::Write {
            files.examined.insert(key);
        } else if !files.examined.contains(&key) {
            // Otherwise the new content may include the old.
            files.note_replaced(&key);
        }
        None
    })
}

/// The files that follow `>>` in a shell command.
fn appended_by(command: &[u8]) -> impl Iterator<Item = &Path> {
    shell::words_of(command).filter(move |word| {
        let before = &command[..word.as_os_str().as_bytes().as_ptr().addr() - command.as_ptr().addr()];
        let unquoted = before.strip_suffix(b"'").or(before.strip_suffix(b"\"")).unwrap_or(before);
        unquoted.trim_ascii_end().ends_with(b">>")
    })
}

/// Notes the tables that a shell command appends to, and lets it see the rows so far.
pub fn prepare_command(command: &[u8]) {
    with_files(|files| {
        for key in appended_by(command).filter(|name| is_table(name)).filter_map(key_of) {
            files.note_direct(&key);
        }
        if !files.is_alone {
            for key in shell::words_of(command).filter_map(key_of) {
                files.release(&key);
            }
            return None;
        }
        for key in Vec::from_iter(files.held.keys().cloned()) {
            files.release_if_changed(&key);
            if let Some(held) = files.held.get_mut(&key) {
                let lent = held.lend(&mut files.note);
                files.unless_failed(&key, lent);
            }
        }
        Some(())
    });
}

/// Fails if a hook couldn't do its work.
pub(crate) fn check() -> Result<(), Failure> {
    lock().and_then(|mut files| files.failure.take()).map_or(Ok(()), Err)
}

/// Puts the rows into the results, once the instances have closed their files.
pub(crate) fn finish(results: &Results) -> Result<(), Failure> {
    let Some(mut files) = lock() else { return Ok(()) };
    if files.note.is_settled() {
        return Ok(());
    }
    for key in Vec::from_iter(files.held.keys().cloned()) {
        let failed = |source| Failure::Write { path: key.clone(), source };
        let held = &files.held[&key];
        if held.is_appended && !held.is_changed() && held.take_back().map_err(failed)? {
            files.note.remove(&key).map_err(failed)?;
        } else {
            let is_appended = held.is_appended;
            files.release(&key);
            if !is_appended {
                files.note_replaced(&key);
            }
        }
    }
    let tables = files.held.iter().map(|(key, held)| (&*held.name, held.take(files.examined.contains(key))));
    appended::keep(tables, results)?;
    files.failure.take().map_or(Ok(()), Err)
}
