//! Describes how a program uses a file, and which version of the file it finds.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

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

/// Seconds since 1970 and nanoseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment((i64, i64));

impl Moment {
    /// By the coarse clock that file systems use, so that nothing written later can look older.
    pub fn coarse() -> Moment {
        Moment::by(ClockId::RealtimeCoarse)
    }

    /// By the exact clock, so that nothing written earlier can look newer.
    pub fn exact() -> Moment {
        Moment::by(ClockId::Realtime)
    }

    fn by(clock: ClockId) -> Moment {
        let now = clock_gettime(clock);
        Moment((now.tv_sec, now.tv_nsec))
    }

    /// Whether this is a regular file that was written since then.
    pub fn precedes(self, stamp: Stamp) -> bool {
        matches!(stamp, Stamp::File { changed, .. } if changed >= self.0)
    }
}

/// The hash of a file's content, in hexadecimal.
pub(crate) fn sha256_of(path: &Path) -> io::Result<String> {
    let mut file = BufReader::new(File::open(path)?);
    let mut hasher = Sha256::new();
    while !file.fill_buf()?.is_empty() {
        hasher.update(file.buffer());
        file.consume(file.buffer().len());
    }
    Ok(hex::encode(hasher.finalize()))
}
