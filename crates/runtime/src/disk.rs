//! The disk of a simulated instance. Its files are files of the machine. A crash of the program loses the
//! bytes in the buffers of its open files. A power failure also loses a random part of the bytes that it wrote
//! but did not sync. The names of files are durable at once.

mod own_folder;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use splay_protocol::seed::SplitMix64;

pub use own_folder::{Access, FileUse, OwnFolder};

/// Buffer of an open file, as in the C library.
pub const BUFFER_BYTES: usize = 4096;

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
    /// Index of the file with a path.
    by_path: BTreeMap<PathBuf, usize>,
    open: BTreeMap<u64, OpenFile>,
    next_number: u64,
    /// Names that a sandboxed program uses, by the names of the files in its folder.
    aliases: BTreeMap<PathBuf, PathBuf>,
}

/// A file that the program has opened for writing.
#[derive(Debug)]
struct FileLog {
    /// `None`: removed.
    path: Option<PathBuf>,
    bytes: u64,
    unsynced: VecDeque<UnsyncedWrite>,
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
    buffer: Vec<u8>,
    /// Position of the buffer in the file.
    at: u64,
    buffering: Buffering,
}

/// When the bytes of a buffer go to the operating system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Buffering {
    /// After each write.
    None,
    /// At the end of a line.
    Line,
    /// When so many bytes are in the buffer.
    Full(usize),
}

impl SimulatedDisk {
    /// Makes the disk of the instance at a position.
    pub fn new(position: u32, own_folder: Option<OwnFolder>) -> SimulatedDisk {
        let next_number = u64::from(position) * NUMBERS_PER_DISK;
        SimulatedDisk { own_folder, state: RefCell::new(DiskState { next_number, ..DiskState::default() }) }
    }

    /// Notes that a file was opened for writing, and returns its number. Returns `None` if it is no regular
    /// file: a crash has no effect on others.
    pub fn open(&self, path: &Path, access: Access) -> Option<u64> {
        let metadata = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?;
        let mut state = self.state.borrow_mut();
        let file = state.by_path.get(path).copied().unwrap_or(state.files.len());
        if file == state.files.len() {
            state.by_path.insert(path.to_owned(), file);
            state.files.push(FileLog {
                path: Some(path.to_owned()),
                bytes: metadata.len(),
                unsynced: VecDeque::new(),
            });
        }
        let log = &mut state.files[file];
        // The file is empty because it was truncated, or another one had this name.
        if metadata.len() < log.bytes {
            log.unsynced.clear();
        }
        log.bytes = metadata.len();
        let number = state.next_number;
        state.next_number += 1;
        let open = OpenFile {
            file,
            appends: access == Access::Append,
            buffer: Vec::new(),
            at: 0,
            buffering: Buffering::Full(BUFFER_BYTES),
        };
        state.open.insert(number, open);
        Some(number)
    }

    /// Adds bytes to the buffer of an open file. `at` is the position in the file, needed if the buffer is
    /// empty. Returns whether the buffer is due: see [`SimulatedDisk::take`].
    pub fn buffer(&self, number: u64, bytes: &[u8], at: Option<u64>) -> bool {
        let mut state = self.state.borrow_mut();
        let Some(open) = state.open.get_mut(&number) else { return false };
        if let (true, Some(at)) = (open.buffer.is_empty(), at) {
            open.at = at;
        }
        open.buffer.extend_from_slice(bytes);
        match open.buffering {
            Buffering::None => true,
            Buffering::Line => bytes.contains(&b'\n'),
            Buffering::Full(size) => open.buffer.len() >= size,
        }
    }

    /// Takes the bytes in the buffer of an open file. The caller writes them to the file.
    pub fn take(&self, number: u64) -> Option<Vec<u8>> {
        let mut state = self.state.borrow_mut();
        let state = &mut *state;
        let open = state.open.get_mut(&number).filter(|open| !open.buffer.is_empty())?;
        let bytes = std::mem::take(&mut open.buffer);
        let file = &mut state.files[open.file];
        let at = if open.appends { file.bytes } else { open.at };
        file.log(at, bytes.len() as u64);
        Some(bytes)
    }

    pub fn set_buffering(&self, number: u64, buffering: Buffering) {
        if let Some(open) = self.state.borrow_mut().open.get_mut(&number) {
            open.buffering = buffering;
        }
    }

    /// Makes all bytes of an open file durable that are not in a buffer.
    pub fn sync(&self, number: u64) {
        let mut state = self.state.borrow_mut();
        if let Some(file) = state.open.get(&number).map(|open| open.file) {
            state.files[file].unsynced.clear();
        }
    }

    /// As [`SimulatedDisk::sync`], for the file with a name.
    pub fn sync_path(&self, path: &Path) {
        let mut state = self.state.borrow_mut();
        if let Some(&file) = state.by_path.get(path) {
            state.files[file].unsynced.clear();
        }
    }

    /// Notes that a file was closed. Its buffer is empty.
    pub fn close(&self, number: u64) {
        self.state.borrow_mut().open.remove(&number);
    }

    /// Notes the name that the program uses for a file.
    pub fn set_alias(&self, file_name: PathBuf, name: PathBuf) {
        self.state.borrow_mut().aliases.insert(file_name, name);
    }

    /// The name of a file for people.
    pub fn shown_name(&self, path: &Path) -> PathBuf {
        let name = Path::new(path.file_name().unwrap_or_default());
        self.state.borrow().aliases.get(name).map_or(name, |alias| alias).to_owned()
    }

    /// Path of an open file; `None`: it is closed or removed.
    pub fn path_of_open(&self, number: u64) -> Option<PathBuf> {
        let state = self.state.borrow();
        state.files[state.open.get(&number)?.file].path.clone()
    }

    /// Whether a power failure can lose data that a crash of the program keeps.
    pub fn has_unsynced_data(&self) -> bool {
        let state = self.state.borrow();
        state.by_path.values().any(|&file| !state.files[file].unsynced.is_empty())
    }

    /// Whether all files that the instance has written are in a folder.
    pub fn stays_within(&self, folder: &Path) -> bool {
        self.state.borrow().by_path.keys().all(|path| path.starts_with(folder))
    }

    /// Path of the file that the program opens under a name.
    pub fn path(&self, name: &Path, access: Access) -> io::Result<PathBuf> {
        match &self.own_folder {
            Some(folder) => folder.path(name, access),
            None => Ok(name.to_owned()),
        }
    }

    /// Removes a file.
    pub fn remove(&self, name: &Path) -> io::Result<()> {
        let path = match &self.own_folder {
            Some(folder) => folder.remove(name)?,
            None => own_folder::remove(name).map(|()| name.to_owned())?,
        };
        self.state.borrow_mut().forget(&path);
        Ok(())
    }

    /// Renames a file.
    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = match &self.own_folder {
            Some(folder) => folder.rename(from, to)?,
            None => std::fs::rename(from, to).map(|()| (from.to_owned(), to.to_owned()))?,
        };
        if from != to {
            let mut state = self.state.borrow_mut();
            state.forget(&to);
            if let Some(file) = state.by_path.remove(&from) {
                state.files[file].path = Some(to.clone());
                state.by_path.insert(to, file);
            }
        }
        Ok(())
    }

    /// Writes all buffers at the end of a program. Files that cannot be written stay as they are, as at the end
    /// of any process.
    pub fn finish_program(&self) {
        let numbers: Vec<u64> = self.state.borrow().open.keys().copied().collect();
        for number in numbers {
            if let Some(bytes) = self.take(number) {
                let state = self.state.borrow();
                let file = &state.files[state.open[&number].file];
                if let (Some(path), Some(write)) = (&file.path, file.unsynced.back()) {
                    let _ = write_at(path, write.at, &bytes);
                }
            }
            self.close(number);
        }
    }

    /// Loses the buffers: the program is about to be killed.
    pub fn kill_program(&self) {
        self.state.borrow_mut().open.clear();
    }

    /// Loses a part of the unsynced writes after the program has been killed. Of each file a random number of
    /// the first ones survive, and a random part of the next one.
    pub fn fail_power(&self, random: &mut SplitMix64) -> io::Result<()> {
        for file in &mut self.state.borrow_mut().files {
            let unsynced = std::mem::take(&mut file.unsynced);
            let Some(path) = file.path.as_ref().filter(|path| !unsynced.is_empty() && path.is_file()) else {
                continue;
            };
            let kept = random.below(unsynced.len() as u32 + 1) as usize;
            let mut image = std::fs::read(path)?;
            for (index, write) in unsynced.iter().enumerate().skip(kept).rev() {
                let torn = if index == kept { random.below_u64(write.length) } else { 0 };
                write.undo(&mut image, torn);
            }
            std::fs::write(path, &image)?;
            file.bytes = image.len() as u64;
        }
        Ok(())
    }
}

impl DiskState {
    /// Forgets the name of a file. Programs can still write to it if it is open.
    fn forget(&mut self, path: &Path) {
        if let Some(file) = self.by_path.remove(path) {
            self.files[file].path = None;
            self.files[file].unsynced = VecDeque::new();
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
        self.unsynced.push_back(UnsyncedWrite { at, length, bytes_before: self.bytes, replaced });
        if self.unsynced.len() > MAX_UNSYNCED_WRITES {
            self.unsynced.pop_front();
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
