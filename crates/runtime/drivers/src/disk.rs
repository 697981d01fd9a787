//! The disk of a simulated instance. Its files are files of the machine. A crash of the program loses the
//! bytes in the buffers of its open files. A power failure also loses a random part of the writes and of the changes
//! of names that it did not sync.
//!
//! A killed program runs no finalisers. Half of the power failures lose no change of names. A failure loses
//! at most the last 1024 writes to a file, and the last 64 changes of names, which have replaced at most 4
//! MiB: undoing them takes memory. A failure says so if these bounds have spared older changes. Without the
//! sandbox, object stores and files of C modules are in the current folder.

use splay_files::snapshot;

mod buffer;
mod losses;
mod names;
mod own_folder;
mod results;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use splay_model::seed::SplitMix64;

pub use buffer::Buffering;
use buffer::{BUFFER_BYTES, WriteBuffer};
pub use losses::{FileLoss, LostChange};
use names::{LostNames, NameHolder, UnsyncedNames};
pub use own_folder::{Access, FileUse, OwnFolder};
use results::RowLog;
pub use results::{Appended, ResultFile, result_files};

/// Writes to a file that a power failure can undo. Of more, the oldest are durable: an operating system also
/// writes them after a while.
const MAX_UNSYNCED_WRITES: usize = 1024;

/// Numbers of open files between those of two disks. Files of all disks have different numbers.
const NUMBERS_PER_DISK: u64 = 1 << 28;

/// Files of an instance, from its first start to the end of the run.
#[derive(Debug)]
pub struct SimulatedDisk {
    /// Folder for relative names; `None`: the current folder.
    pub own_folder: Option<OwnFolder>,
    state: RefCell<DiskState>,
}

#[derive(Debug, Default)]
struct DiskState {
    files: Vec<FileLog>,
    /// Index of the file with an [absolute] path.
    by_path: BTreeMap<PathBuf, usize>,
    names: UnsyncedNames,
    /// The holder of the name that the program is about to open, if that creates or empties a file.
    opening: Option<NameHolder>,
    /// The program is killed, and changes no file.
    is_killed: bool,
    open: BTreeMap<u64, OpenFile>,
    next_number: u64,
    /// Names that a sandboxed program uses, by the names of the files in its folder.
    aliases: BTreeMap<PathBuf, PathBuf>,
    /// What the last crash has lost.
    losses: Vec<FileLoss>,
}

/// A file that the program has opened for writing.
#[derive(Debug)]
struct FileLog {
    /// `None`: removed.
    path: Option<PathBuf>,
    bytes: u64,
    unsynced: UnsyncedWrites,
    rows: RowLog,
}

#[derive(Debug, Default)]
struct UnsyncedWrites {
    /// Oldest first.
    latest: VecDeque<UnsyncedWrite>,
    /// Earlier writes weren't synced either, but can no longer be undone.
    has_forgotten: bool,
}

/// A write that the operating system has accepted.
#[derive(Debug)]
struct UnsyncedWrite {
    at: u64,
    length: u64,
    /// Size of the file before it.
    bytes_before: u64,
    /// Bytes that it has overwritten.
    replaced: Vec<u8>,
}

#[derive(Debug)]
struct OpenFile {
    /// Index of its [`FileLog`].
    file: usize,
    appends: bool,
    reads: bool,
    buffer: WriteBuffer,
    /// Position of the buffer in the file.
    at: u64,
    /// The last movement since the last write.
    movement: Option<Movement>,
}

/// An operation that sets the position in an open file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Movement {
    Seek,
    Read,
}

impl SimulatedDisk {
    /// Makes the disk of the instance at a position.
    pub fn new(position: u32, own_folder: Option<OwnFolder>) -> SimulatedDisk {
        let next_number = u64::from(position) * NUMBERS_PER_DISK;
        SimulatedDisk { own_folder, state: RefCell::new(DiskState { next_number, ..DiskState::default() }) }
    }

    /// Notes that the file at a [path](SimulatedDisk::path) was opened for writing, and returns its number. Returns `None`
    /// if it is no regular file: a crash has no effect on others.
    pub fn open(&self, path: &Path, access: Access, reads: bool) -> Option<u64> {
        let mut state = self.state.borrow_mut();
        let before = state.opening.take();
        let metadata = std::fs::metadata(snapshot::locate(path)).ok().filter(std::fs::Metadata::is_file)?;
        let path = absolute(path);
        if let Some(before) = before {
            state.log_name(path.clone(), None, before);
        }
        let file = state.index_of(&path);
        let log = &mut state.files[file];
        // Another program has shortened or replaced the file.
        if metadata.len() < log.bytes {
            log.unsynced = UnsyncedWrites::default();
        }
        log.bytes = metadata.len();
        log.rows.truncate(log.bytes);
        let number = state.next_number;
        state.next_number += 1;
        let appends = access == Access::Append;
        let open = OpenFile { file, appends, reads, buffer: WriteBuffer::new(), at: 0, movement: None };
        state.open.insert(number, open);
        Some(number)
    }

    /// Adds bytes to the buffer of an open file. `at` is the position in the file, needed if the buffer is
    /// empty. Returns the number of bytes that the caller has to [take](SimulatedDisk::take), and of those that stay.
    pub fn buffer(&self, number: u64, bytes: &[u8], at: Option<u64>) -> (usize, usize) {
        let state = &mut *self.state.borrow_mut();
        let Some(open) = state.open.get_mut(&number) else { return (0, 0) };
        open.at = at.unwrap_or(open.at);
        if let Some(movement) = open.movement.take() {
            // The C library has read the block of the position into the buffer.
            let size = state.files[open.file].bytes;
            let has_block = match movement {
                Movement::Seek => open.reads && open.at <= size,
                Movement::Read => open.reads && open.at < size,
            };
            open.buffer.restart(if has_block { open.at as usize % BUFFER_BYTES } else { 0 });
        }
        let due = open.buffer.write(bytes);
        if self.own_folder.is_some() && bytes.ends_with(b"\n") {
            let file = &mut state.files[open.file];
            file.rows.add(if open.appends { file.bytes } else { open.at } + open.buffer.len() as u64);
        }
        (due, open.buffer.len() - due)
    }

    /// Whether [buffering](SimulatedDisk::buffer) this many bytes would make an open file longer.
    pub fn would_grow(&self, number: u64, length: usize, at: Option<u64>) -> bool {
        let state = self.state.borrow();
        if length == 0 {
            return false;
        }
        let Some(open) = state.open.get(&number) else { return false };
        open.appends
            || at.unwrap_or(open.at) + (open.buffer.len() + length) as u64 > state.files[open.file].bytes
    }

    /// Takes at most `count` bytes from the buffer of an open file. The caller writes them to the file.
    pub fn take(&self, number: u64, count: usize) -> Option<Vec<u8>> {
        let state = &mut *self.state.borrow_mut();
        let open = state.open.get_mut(&number).filter(|open| open.buffer.len() > 0)?;
        let bytes = open.buffer.take(count);
        let file = &mut state.files[open.file];
        file.log(if open.appends { file.bytes } else { open.at }, bytes.len() as u64);
        open.at += bytes.len() as u64;
        Some(bytes)
    }

    /// Notes a movement in an open file. Its buffer is empty.
    pub fn note_movement(&self, number: u64, movement: Movement) {
        let state = &mut *self.state.borrow_mut();
        if let Some(open) = state.open.get_mut(&number) {
            open.movement = Some(movement);
            state.files[open.file].rows.has_moved = true;
        }
    }

    pub fn set_buffering(&self, number: u64, buffering: Buffering) {
        if let Some(open) = self.state.borrow_mut().open.get_mut(&number) {
            open.buffer.set_buffering(buffering);
        }
    }

    /// Makes all bytes of an open file durable that are not in a buffer. Its name becomes durable too, as in ext4, XFS and
    /// Btrfs. POSIX does not promise that.
    pub fn sync(&self, number: u64) {
        let state = &mut *self.state.borrow_mut();
        if let Some(open) = state.open.get(&number) {
            let file = &mut state.files[open.file];
            file.unsynced = UnsyncedWrites::default();
            if let Some(path) = &file.path {
                state.names.sync_file(path);
            }
        }
    }

    /// Makes the file or folder with a name durable, and the folder that contains it.
    pub fn sync_name(&self, name: &Path) -> io::Result<()> {
        self.check_alive()?;
        std::fs::metadata(snapshot::locate(&self.visible_path(name)))?;
        let own = self.own_folder.as_ref().and_then(|folder| folder.own_path(name));
        let path = absolute(own.as_deref().unwrap_or(name));
        let mut state = self.state.borrow_mut();
        if let Some(&file) = state.by_path.get(&path) {
            state.files[file].unsynced = UnsyncedWrites::default();
        }
        for folder in path.ancestors().take(2) {
            state.names.sync_folder(folder);
        }
        Ok(())
    }

    /// Closes a file, and writes what's left in its buffer. If that fails, the file stays as it is, as at the end of any
    /// process.
    pub fn close(&self, number: u64) {
        if let Some(bytes) = self.take(number, usize::MAX) {
            let state = self.state.borrow();
            let file = &state.files[state.open[&number].file];
            if let (Some(path), Some(write)) = (&file.path, file.unsynced.latest.back()) {
                let _ = write_at(path, write.at, &bytes);
            }
        }
        self.state.borrow_mut().open.remove(&number);
    }

    /// Notes the name that the program uses for a file.
    pub fn set_alias(&self, file_name: PathBuf, name: PathBuf) {
        self.state.borrow_mut().aliases.insert(file_name, name);
    }

    /// The name of a file for people.
    pub fn shown_name(&self, path: &Path) -> PathBuf {
        let name = path.file_name().map_or(path, Path::new);
        self.state.borrow().aliases.get(name).map_or(name, |alias| alias).to_owned()
    }

    /// Path of an open file; `None`: it is closed or removed.
    pub fn path_of_open(&self, number: u64) -> Option<PathBuf> {
        let state = self.state.borrow();
        state.files[state.open.get(&number)?.file].path.clone()
    }

    /// Whether a power failure can lose data or names that a crash of the program keeps.
    pub fn has_unsynced_data(&self) -> bool {
        let state = self.state.borrow();
        !state.names.is_empty()
            || state.by_path.values().any(|&file| !state.files[file].unsynced.latest.is_empty())
    }

    /// Whether all files that the instance has written are in a folder.
    pub fn stays_within(&self, folder: &Path) -> bool {
        let state = self.state.borrow();
        state.by_path.keys().chain(state.names.paths()).all(|path| path.starts_with(folder))
    }

    /// Path of the file that the program is about to open under a name.
    pub fn path(&self, name: &Path, access: Access) -> io::Result<PathBuf> {
        if access != Access::Read {
            self.check_alive()?;
            let visible = self.visible_path(name);
            let changes_name = access == Access::Truncate || access == Access::Append && !visible.exists();
            self.state.borrow_mut().opening = changes_name.then(|| NameHolder::read(&visible));
        }
        match &self.own_folder {
            Some(folder) => folder.path(name, access),
            None => Ok(name.to_owned()),
        }
    }

    /// Path of the file that the program sees under a name.
    fn visible_path(&self, name: &Path) -> PathBuf {
        self.own_folder.as_ref().map_or_else(|| name.to_owned(), |folder| folder.visible_path(name))
    }

    fn check_alive(&self) -> io::Result<()> {
        if self.state.borrow().is_killed { Err(io::Error::from_raw_os_error(libc::EROFS)) } else { Ok(()) }
    }

    /// Removes a file.
    pub fn remove(&self, name: &Path) -> io::Result<()> {
        self.check_alive()?;
        let before = NameHolder::read(&self.visible_path(name));
        let path = absolute(&match &self.own_folder {
            Some(folder) => folder.remove(name)?,
            None => own_folder::remove(name).map(|()| name.to_owned())?,
        });
        let mut state = self.state.borrow_mut();
        state.log_name(path.clone(), None, before);
        state.forget(&path);
        Ok(())
    }

    /// Renames a file.
    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.check_alive()?;
        let is_file = self.visible_path(from).is_file();
        let before = if is_file { NameHolder::read(&self.visible_path(to)) } else { NameHolder::Other };
        let (from, to) = match &self.own_folder {
            Some(folder) => folder.rename(from, to)?,
            None => std::fs::rename(from, to).map(|()| (from.to_owned(), to.to_owned()))?,
        };
        let (from, to) = (absolute(&from), absolute(&to));
        if from != to {
            let mut state = self.state.borrow_mut();
            state.log_name(to.clone(), Some(from.clone()), before);
            state.move_file(&from, &to);
        }
        Ok(())
    }

    /// Closes all files at the end of a program.
    pub fn finish_program(&self) {
        let numbers: Vec<u64> = self.state.borrow().open.keys().copied().collect();
        for number in numbers {
            self.close(number);
        }
        self.state.borrow_mut().is_killed = false;
    }

    /// Loses the buffers, and refuses all changes until the program has [ended](SimulatedDisk::finish_program).
    pub fn kill_program(&self) {
        let mut state = self.state.borrow_mut();
        for mut open in std::mem::take(&mut state.open).into_values().filter(|open| open.buffer.len() > 0) {
            let log = &state.files[open.file];
            let Some(file) = log.path.clone() else { continue };
            let offset = if open.appends { log.bytes } else { open.at };
            let change = LostChange::Unflushed { offset, bytes: open.buffer.take(usize::MAX) };
            state.losses.push(FileLoss { file, change });
        }
        state.is_killed = true;
    }

    /// Returns what has been lost since the last call, with the files' [shown names](SimulatedDisk::shown_name).
    pub fn take_losses(&self) -> Vec<FileLoss> {
        let mut losses = std::mem::take(&mut self.state.borrow_mut().losses);
        for loss in &mut losses {
            loss.file = self.shown_name(&loss.file);
            if let LostChange::Rename { from } = &mut loss.change {
                *from = self.shown_name(from);
            }
        }
        losses
    }

    /// Removes the instance's own files, so that no power failure restores one. No file is open.
    pub fn wipe(&self) {
        if let Some(folder) = &self.own_folder {
            folder.wipe();
        }
        let mut state = self.state.borrow_mut();
        state.files.clear();
        state.by_path.clear();
        state.names = UnsyncedNames::default();
    }

    /// Loses a part of the unsynced changes after the program has been killed. A random number of the first changes of names
    /// survive. So do a random number of the first writes of each file, and a random part of the next one.
    ///
    /// Returns whether the failure had to spare unsynced changes, because they were too old to undo.
    pub fn fail_power(&self, random: &mut SplitMix64) -> io::Result<bool> {
        let state = &mut *self.state.borrow_mut();
        let mut has_spared = state.lose_names(random)?;
        for file in &mut state.files {
            let UnsyncedWrites { latest: unsynced, has_forgotten } = std::mem::take(&mut file.unsynced);
            let Some(path) = file.path.as_ref().filter(|path| !unsynced.is_empty() && path.is_file()) else {
                continue;
            };
            has_spared |= has_forgotten;
            let kept = random.below(unsynced.len() as u32 + 1) as usize;
            let (mut image, mut lost) = (std::fs::read(path)?, Vec::new());
            for (index, write) in unsynced.iter().enumerate().skip(kept).rev() {
                let torn = if index == kept { random.below_u64(write.length) } else { 0 };
                let bytes = image.get((write.at + torn) as usize..(write.at + write.length) as usize);
                lost.extend(bytes.map(|bytes| (write.at + torn, bytes.to_vec())));
                write.undo(&mut image, torn);
            }
            state
                .losses
                .extend(losses::join_writes(lost).map(|change| FileLoss { file: path.clone(), change }));
            std::fs::write(path, &image)?;
            file.bytes = image.len() as u64;
        }
        Ok(has_spared)
    }
}

impl DiskState {
    /// Index of the file with a path, which it gets at the first call.
    fn index_of(&mut self, path: &Path) -> usize {
        *self.by_path.entry(path.to_owned()).or_insert_with(|| {
            self.files.push(FileLog {
                path: Some(path.to_owned()),
                bytes: 0,
                unsynced: UnsyncedWrites::default(),
                rows: RowLog::default(),
            });
            self.files.len() - 1
        })
    }

    /// Notes a change of a name. A file that had the name takes its unsynced writes with it.
    fn log_name(&mut self, path: PathBuf, from: Option<PathBuf>, mut before: NameHolder) {
        if let (NameHolder::File(saved), Some(&file)) = (&mut before, self.by_path.get(&path)) {
            saved.unsynced = std::mem::take(&mut self.files[file].unsynced);
        }
        self.names.push(path, from, before);
    }

    /// The result is that of [`SimulatedDisk::fail_power`].
    fn lose_names(&mut self, random: &mut SplitMix64) -> io::Result<bool> {
        let LostNames { changes, has_spared } = self.names.lose(random);
        for change in changes {
            change.undo()?;
            self.losses.push(change.as_loss());
            match &change.from {
                Some(from) => self.move_file(&change.path, from),
                None => self.forget(&change.path),
            }
            if let Some(saved) = change.replaced {
                let file = self.index_of(&change.path);
                self.files[file].unsynced = saved.unsynced;
            }
        }
        Ok(has_spared)
    }

    fn move_file(&mut self, from: &Path, to: &Path) {
        self.forget(to);
        if let Some(file) = self.by_path.remove(from) {
            self.files[file].path = Some(to.to_owned());
            self.by_path.insert(to.to_owned(), file);
        }
    }

    /// Forgets the name of a file. Programs can still write to it if it is open.
    fn forget(&mut self, path: &Path) {
        if let Some(file) = self.by_path.remove(path) {
            self.files[file].path = None;
            self.files[file].unsynced = UnsyncedWrites::default();
        }
    }
}

impl FileLog {
    /// Notes a write before it is made.
    fn log(&mut self, at: u64, length: u64) {
        let replaced = match &self.path {
            Some(path) if at < self.bytes => {
                read_at(path, at, length.min(self.bytes - at)).unwrap_or_default()
            }
            _ => Vec::new(),
        };
        self.unsynced.latest.push_back(UnsyncedWrite { at, length, bytes_before: self.bytes, replaced });
        if self.unsynced.latest.len() > MAX_UNSYNCED_WRITES {
            self.unsynced.latest.pop_front();
            self.unsynced.has_forgotten = true;
        }
        self.bytes = self.bytes.max(at + length);
    }
}

impl UnsyncedWrite {
    /// Restores the content of a file before the write, except for its first `torn` bytes.
    fn undo(&self, image: &mut Vec<u8>, torn: u64) {
        let from = (self.at as usize).min(image.len());
        let kept = image[from..(from + torn as usize).min(image.len())].to_vec();
        image.truncate(self.bytes_before as usize);
        for (at, bytes) in [(self.at as usize, &self.replaced), (from, &kept)] {
            if !bytes.is_empty() {
                image.resize(image.len().max(at + bytes.len()), 0);
                image[at..at + bytes.len()].copy_from_slice(bytes);
            }
        }
    }
}

/// One spelling for `log`, `./log` and the path from the root.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

fn read_at(path: &Path, at: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut file = std::fs::File::open(path)?;
    file.seek(SeekFrom::Start(at))?;
    let mut bytes = Vec::new();
    file.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn write_at(path: &Path, at: u64, bytes: &[u8]) -> io::Result<()> {
    let mut file = std::fs::OpenOptions::new().write(true).open(path)?;
    file.seek(SeekFrom::Start(at))?;
    file.write_all(bytes)
}
