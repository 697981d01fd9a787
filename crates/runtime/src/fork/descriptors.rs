//! The descriptors of this process. A copy of the process shares their open files and offsets until it replaces them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Dir, FileType, OFlags};

const DESCRIPTORS: &str = "/proc/self/fd";

/// Path that leads to the file of a descriptor, also to a removed one.
pub fn link_of(descriptor: RawFd) -> PathBuf {
    Path::new(DESCRIPTORS).join(descriptor.to_string())
}

pub fn open_descriptors() -> io::Result<BTreeSet<RawFd>> {
    let folder = File::open(DESCRIPTORS)?;
    let own = folder.as_raw_fd();
    let mut all = BTreeSet::new();
    for entry in Dir::new(folder)? {
        all.extend(entry?.file_name().to_str().ok().and_then(|name| name.parse::<RawFd>().ok()));
    }
    all.remove(&own);
    Ok(all)
}

/// Lets an open descriptor stand for another file.
pub fn replace_descriptor(descriptor: RawFd, file: impl AsFd) -> io::Result<()> {
    // SAFETY: the descriptor stays open for its owner.
    let result = unsafe { libc::dup2(file.as_fd().as_raw_fd(), descriptor) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// An open descriptor at one instant.
#[derive(Debug)]
pub struct Descriptor {
    pub number: RawFd,
    pub kind: FileType,
    pub is_read_only: bool,
    /// 0 unless it is a regular file.
    offset: u64,
}

impl Descriptor {
    /// Lists all descriptors.
    pub fn list(_: &super::SingleThread) -> io::Result<Vec<Descriptor>> {
        let describe = |number| {
            // SAFETY: it is open, and no other thread can close it.
            let file = unsafe { BorrowedFd::borrow_raw(number) };
            let kind = FileType::from_raw_mode(rustix::fs::fstat(file)?.st_mode);
            let is_read_only = rustix::fs::fcntl_getfl(file)? & OFlags::RWMODE == OFlags::RDONLY;
            let offset = if kind.is_file() { rustix::fs::tell(file).unwrap_or_default() } else { 0 };
            Ok(Descriptor { number, kind, is_read_only, offset })
        };
        open_descriptors()?.into_iter().map(describe).collect()
    }

    /// Opens a regular file again under the same number, only for reading and with an offset of its own.
    pub fn reopen_for_reading(&self) -> io::Result<()> {
        let mut file = File::open(link_of(self.number))?;
        file.seek(SeekFrom::Start(self.offset))?;
        replace_descriptor(self.number, file)
    }
}
