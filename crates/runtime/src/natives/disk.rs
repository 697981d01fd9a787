//! `splay.disk_core`: makes files durable, and connects the functions of `io` and `os` to the disk of a
//! simulated instance.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

use splay_drivers::disk::{Access, Buffering, Movement, OwnFolder, SimulatedDisk};
use splay_drivers::driver::{FileChange, Step};
use splay_drivers::system::file_system::FileSystem;

use super::function_table;
use super::socket::text;
use crate::host::{InstanceMode, InstanceNumber};
use crate::native;
use crate::vm::raw::layout::LuaFile;
use crate::vm::{Ctx, FileAccess, NativeError, NativeModule, Return, Stack, upvalue};

pub const MODULE: NativeModule = NativeModule {
    name: "splay.disk_core",
    open: |_, stack| {
        function_table(
            stack,
            &[
                (c"sync", sync_name),
                (c"place_journal", place_journal),
                (c"has_journal_folder", has_journal_folder),
                (c"find_journal", find_journal),
                (c"fault", fault),
                (c"tell", tell),
                (c"path", path),
                (c"open", open),
                (c"write", write),
                (c"take", take),
                (c"moved", moved),
                (c"synced", synced),
                (c"buffering", buffering),
                (c"close", close),
                (c"remove", remove),
                (c"rename", rename),
            ],
        );
    },
};

/// Adds the method `sync` to files.
pub(super) fn install(stack: Stack) {
    stack.global(c"io");
    stack.field(-1, c"stdout");
    if stack.metatable(-1) {
        stack.field(-1, c"sync");
        if stack.is_nil(-1) {
            stack.push_value(-2);
            stack.push_closure(sync, 1);
            // The instances of a shared state have the same files' metatable, which keeps no instance's globals.
            stack.new_table(0, 0);
            stack.set_environment(-2);
            stack.set_field(-3, c"sync");
        }
        stack.pop(2);
    }
    stack.pop(2);
}

fn path_at(stack: Stack, index: i32) -> Result<PathBuf, NativeError> {
    stack.check_bytes(index).map(|name| OsStr::from_bytes(&name).into())
}

fn simulated(cx: &Ctx) -> Result<Rc<SimulatedDisk>, NativeError> {
    cx.disk().ok_or_else(|| "the disk is not simulated".into())
}

/// Announces the change of a file as a step. Returns false if the instance is killed before it.
fn may_change(cx: &Ctx, change: FileChange, path: impl FnOnce(&SimulatedDisk) -> Option<PathBuf>) -> bool {
    if cx.follows_steps.get()
        && let Some(disk) = cx.disk()
        && let Some(path) = path(&disk)
    {
        cx.announce(Step::File(change, &disk.shown_name(&path)));
        // A write is traced once its bytes are known.
        if change != FileChange::Write && !cx.killed.get() {
            cx.trace_file(change, &[], || Some(disk.shown_name(&path)));
        }
    }
    !cx.killed.get()
}

/// As [`may_change`], for a file with a name. The error ends the thread of a killed instance.
fn begin_change(cx: &Ctx, change: FileChange, name: &Path) -> Result<(), NativeError> {
    if may_change(cx, change, |_| Some(name.to_owned())) {
        Ok(())
    } else {
        Err("the instance is killed".into())
    }
}

/// Pushes true, or nil, a reason and the error's number, as functions of `io` do.
fn outcome(stack: Stack, name: Option<&Path>, result: io::Result<()>) -> Return {
    let Err(error) = result else {
        stack.push_bool(true);
        return Return::Values(1);
    };
    stack.push_nil();
    match name {
        Some(name) => stack.push_str(&format!("{}: {}", name.display(), text(&error))),
        None => stack.push_str(&text(&error)),
    }
    stack.push_int(i64::from(error.raw_os_error().unwrap_or_default()));
    Return::Values(3)
}

/// Looks at the file system of a synced file, unless the last one was on the same device.
fn note_sync(cx: &Ctx, file: BorrowedFd<'_>) {
    thread_local! {
        /// Asking NFS about itself takes a round trip, which would add to every commit's latency.
        static LAST_DEVICE: Cell<Option<u64>> = const { Cell::new(None) };
    }
    let device = rustix::fs::fstat(file).ok().map(|status| status.st_dev);
    if LAST_DEVICE.replace(device) != device {
        cx.warn_if_in_memory(FileSystem::of_open(file));
    }
}

/// Flushes the file with a name and its folder, which contains the name.
fn sync_file_and_name(cx: &Ctx, path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    file.sync_all()?;
    note_sync(cx, file.as_fd());
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(folder)?.sync_all()
}

/// The error that a fault gives to an access. The sandbox's files, which are built on these, have asked already.
fn injected_error(cx: &Ctx, access: FileAccess) -> Option<io::Error> {
    if matches!(cx.mode(), InstanceMode::Sandboxed(_)) { None } else { cx.disk_fault(access) }
}

/// The folder for the journals of an instance that shares the current folder with others.
fn journal_folder(cx: &Ctx) -> Option<OwnFolder> {
    let folders = cx.totals.journal_folders.borrow();
    Some(OwnFolder::new(folders.as_ref()?.join(cx.number().to_string())))
}

/// Makes this instance the only one of its process that may open the journal at an absolute path.
fn claim(cx: &Ctx, path: &Path) -> io::Result<()> {
    static OWNERS: Mutex<BTreeMap<PathBuf, InstanceNumber>> = Mutex::new(BTreeMap::new());
    let mut owners = OWNERS.lock().unwrap_or_else(PoisonError::into_inner);
    match *owners.entry(path.to_owned()).or_insert(cx.number()) {
        owner if owner == cx.number() => Ok(()),
        owner => Err(io::Error::other(format!(
            "this is the journal of instance {owner}; use a relative name, or put job.position into the path"
        ))),
    }
}

/// The path under which an instance opens a journal.
fn journal_path(cx: &Ctx, name: &Path) -> io::Result<PathBuf> {
    let (disk, real) = (cx.disk(), journal_folder(cx));
    let folder = real.as_ref().or_else(|| disk.as_ref()?.own_folder.as_ref());
    if folder.is_some_and(|folder| folder.inherits(name)) {
        cx.warn("journal", || {
            format!(
                "instances begin with the journal `{}` of the current folder, but only change their own copies; remove it, or \
                 use an absolute path to keep a journal between runs",
                name.display()
            )
        });
    }
    match real {
        Some(_) if name.is_absolute() => claim(cx, name).map(|()| name.to_owned()),
        Some(folder) => folder.path(name, Access::Append),
        None => Ok(name.to_owned()),
    }
}

native! {
    /// `place_journal(name) -> path`, or nil and a reason.
    fn place_journal(cx, stack) {
        let name = &*path_at(stack, 1)?;
        Ok(match journal_path(cx, name) {
            Ok(path) => {
                stack.push_bytes(path.as_os_str().as_bytes());
                Return::Values(1)
            }
            Err(error) => outcome(stack, Some(name), Err(error)),
        })
    }

    /// `has_journal_folder() -> boolean`: whether journals are somewhere else than `io.open` looks.
    fn has_journal_folder(cx, stack) {
        stack.push_bool(journal_folder(cx).is_some());
        Ok(Return::Values(1))
    }

    /// `find_journal(name) -> path` of the file in that folder; nothing if it has none with this name.
    fn find_journal(cx, stack) {
        let path = journal_folder(cx).zip(path_at(stack, 1).ok()).and_then(|(folder, name)| folder.own_path(&name));
        let Some(path) = path.filter(|path| path.is_file()) else { return Ok(Return::Values(0)) };
        stack.push_bytes(path.as_os_str().as_bytes());
        Ok(Return::Values(1))
    }

    /// `fault(is_read) -> true`, or nil, a reason and a code if a fault makes this access fail.
    fn fault(cx, stack) {
        let error = injected_error(cx, if stack.truth(1) { FileAccess::Read } else { FileAccess::Write });
        Ok(outcome(stack, None, error.map_or(Ok(()), Err)))
    }

    /// `file:sync()`; the metatable of files is the upvalue.
    fn sync(cx, stack) {
        let is_file = stack.metatable(1) && stack.raw_equal(-1, upvalue(1));
        let file = stack.object::<LuaFile>(1).filter(|_| is_file);
        let file = file.ok_or_else(|| stack.wrong_type(1, "file"))?;
        // SAFETY: only files of `io` have this metatable.
        let stream = unsafe { (*file).stream };
        if stream.is_null() {
            return Err("attempt to use a closed file".into());
        }
        // SAFETY: the stream is open.
        let done = unsafe { libc::fflush(stream) == 0 && libc::fsync(libc::fileno(stream)) == 0 };
        let result = if done { Ok(()) } else { Err(io::Error::last_os_error()) };
        if done {
            // SAFETY: `fsync` has just accepted the descriptor, and the stream stays open.
            note_sync(cx, unsafe { BorrowedFd::borrow_raw(libc::fileno(stream)) });
        }
        Ok(outcome(stack, None, result))
    }

    /// `sync(name)`: makes a file or folder durable, and the folder that contains it.
    fn sync_name(cx, stack) {
        let name = &*path_at(stack, 1)?;
        begin_change(cx, FileChange::Sync, name)?;
        let result = match cx.disk() {
            None => sync_file_and_name(cx, name),
            Some(disk) => disk.sync_name(name),
        };
        Ok(outcome(stack, Some(name), result))
    }

    /// `tell(file) -> position`, or nil if it is not known. Unlike `file:seek()`, it leaves the buffer as it is.
    fn tell(_cx, stack) {
        // SAFETY: the stream is open.
        let position = stack.stream(1).map(|stream| unsafe { libc::ftello(stream) });
        let Some(position @ 0..) = position else { return Ok(Return::Values(0)) };
        stack.push_number(position as f64);
        Ok(Return::Values(1))
    }

    /// `path(name, mode, reports_reads) -> path` of the file that `io.open` opens, or nil and an error. With `reports_reads`, the
    /// caller will call again if the program really reads the file.
    fn path(cx, stack) {
        let (name, mode) = (&*path_at(stack, 1)?, stack.check_bytes(2)?);
        let access = Access::of_mode(&mode);
        if access == Access::Truncate || cx.killed.get() {
            begin_change(cx, FileChange::Create, name)?;
        }
        let disk = simulated(cx)?;
        let path = match &disk.own_folder {
            Some(folder) if access == Access::Read && stack.truth(3) => Ok(folder.probe(name)),
            _ => disk.path(name, access),
        };
        Ok(match path {
            Ok(path) => {
                stack.push_bytes(path.as_os_str().as_bytes());
                Return::Values(1)
            }
            Err(error) => outcome(stack, Some(name), Err(error)),
        })
    }

    /// `open(path, mode) -> number`, or nil if a crash does not affect the file.
    fn open(cx, stack) {
        let (path, mode) = (&*path_at(stack, 1)?, stack.check_bytes(2)?);
        let (access, reads) = (Access::of_mode(&mode), mode.contains(&b'+'));
        if access == Access::Read {
            return Ok(Return::Values(0));
        }
        let Some(number) = simulated(cx)?.open(path, access, reads) else { return Ok(Return::Values(0)) };
        stack.push_number(number as f64);
        Ok(Return::Values(1))
    }

    /// `write(number, bytes[, position[, length]]) -> due, kept`: numbers of bytes that have to leave the buffer, and that stay.
    /// `length` is that of all parts of the write, if this is the first; a fault can then give nil, a reason and a code.
    fn write(cx, stack) {
        let at = stack.number(3).map(|at| at as u64);
        let (disk, number) = (simulated(cx)?, stack.check_number(1)? as u64);
        if let Some(length) = stack.number(4) {
            let grows = disk.would_grow(number, length as usize, at);
            if let Some(error) = injected_error(cx, if grows { FileAccess::Grow } else { FileAccess::Write }) {
                return Ok(outcome(stack, None, Err(error)));
            }
        }
        let (due, kept) = disk.buffer(number, &stack.check_bytes(2)?, at);
        stack.push_number(due as f64);
        stack.push_number(kept as f64);
        Ok(Return::Values(2))
    }

    /// `take(number[, count]) -> bytes` of the buffer, which the caller writes to the file; nil: it is empty.
    fn take(cx, stack) {
        // An object of an ended program may be collected while another one runs.
        let Some(disk) = cx.disk() else { return Ok(Return::Values(0)) };
        let number = stack.check_number(1)? as u64;
        if !may_change(cx, FileChange::Write, |disk| disk.path_of_open(number)) {
            return Ok(Return::Values(0));
        }
        let count = stack.number(2).map_or(usize::MAX, |count| count as usize);
        let Some(bytes) = disk.take(number, count) else { return Ok(Return::Values(0)) };
        cx.trace_file(FileChange::Write, &bytes, || Some(disk.shown_name(&disk.path_of_open(number)?)));
        stack.push_bytes(&bytes);
        Ok(Return::Values(1))
    }

    /// `moved(number, method)`: the program calls `seek`, or a method that reads.
    fn moved(cx, stack) {
        let movement = if &*stack.check_bytes(2)? == b"seek" { Movement::Seek } else { Movement::Read };
        simulated(cx)?.note_movement(stack.check_number(1)? as u64, movement);
        Ok(Return::Values(0))
    }

    /// `synced(number)`
    fn synced(cx, stack) {
        let number = stack.check_number(1)? as u64;
        if may_change(cx, FileChange::Sync, |disk| disk.path_of_open(number)) {
            simulated(cx)?.sync(number);
        }
        Ok(Return::Values(0))
    }

    /// `buffering(number, mode)` as for `file:setvbuf`.
    fn buffering(cx, stack) {
        let buffering = match &*stack.check_bytes(2)? {
            b"no" => Buffering::None,
            b"line" => Buffering::Line,
            _ => Buffering::Full,
        };
        simulated(cx)?.set_buffering(stack.check_number(1)? as u64, buffering);
        Ok(Return::Values(0))
    }

    /// `close(number)`, which writes whatever is still in the file's buffer. A killed instance loses it instead.
    fn close(cx, stack) {
        if let Some(disk) = cx.disk().filter(|_| !cx.killed.get()) {
            disk.close(stack.check_number(1)? as u64);
        }
        Ok(Return::Values(0))
    }

    /// `remove(name)`, as `os.remove`.
    fn remove(cx, stack) {
        let name = &*path_at(stack, 1)?;
        begin_change(cx, FileChange::Remove, name)?;
        Ok(outcome(stack, Some(name), simulated(cx)?.remove(name)))
    }

    /// `rename(old, new)`, as `os.rename`.
    fn rename(cx, stack) {
        let (from, to) = (&*path_at(stack, 1)?, &*path_at(stack, 2)?);
        begin_change(cx, FileChange::Rename, from)?;
        Ok(outcome(stack, Some(from), simulated(cx)?.rename(from, to)))
    }
}
