//! What a crash or a power failure has taken from a file, so that an explanation can name it.

use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileLoss {
    pub file: PathBuf,
    pub change: LostChange,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LostChange {
    /// Bytes that were still in the program's buffer.
    Unflushed {
        offset: u64,
        bytes: Vec<u8>,
    },
    /// Bytes that the operating system had accepted.
    Unsynced {
        offset: u64,
        bytes: Vec<u8>,
    },
    Creation,
    Rename {
        from: PathBuf,
    },
    /// The program had removed or emptied the file.
    Erasure,
}

/// Joins lost writes that follow each other in the file. `writes` has their offsets and bytes, the newest first.
pub(super) fn join_writes(writes: Vec<(u64, Vec<u8>)>) -> impl Iterator<Item = LostChange> {
    let mut joined: Vec<(u64, Vec<u8>)> = Vec::new();
    for (offset, bytes) in writes.into_iter().rev() {
        match joined.last_mut() {
            Some((start, earlier)) if *start + earlier.len() as u64 == offset => earlier.extend(bytes),
            _ => joined.push((offset, bytes)),
        }
    }
    joined.into_iter().map(|(offset, bytes)| LostChange::Unsynced { offset, bytes })
}
