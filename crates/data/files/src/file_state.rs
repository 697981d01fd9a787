//! Describes how a program uses a file, and which version of the file it finds.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::mirror;

/// The use that a program makes of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Use {
    Read,
    /// It reads the file, and may change it.
    Update,
    /// It writes or removes the file without reading it.
    Write,
    /// It names the file in a shell command, which may do any of these.
    Command,
}

/// The state of a path, which every change of its file changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Stamp {
    Missing,
    /// A folder, a pipe or a device.
    Special,
    /// The hash of a folder's listing.
    Listing(u64),
    File {
        inode: u64,
        bytes: u64,
        /// Seconds since 1970 and nanoseconds. No program can set this time back.
        changed: (i64, i64),
    },
}

impl Stamp {
    pub fn of(path: &Path) -> Stamp {
        match std::fs::metadata(mirror::locate(path)) {
            Ok(file) if file.is_file() => Stamp::File {
                inode: file.ino(),
                bytes: file.len(),
                changed: (file.ctime(), file.ctime_nsec()),
            },
            Ok(_) => Stamp::Special,
            Err(_) => Stamp::Missing,
        }
    }
}
