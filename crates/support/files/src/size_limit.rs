//! The largest file of each kind that SPLAY reads, and the one way to read a file unless it's larger.
//!
//! Parsers take a whole file at once, and need several times its size. A disk image that was named by mistake would fill the memory
//! before any of them could object. So a regular file is refused by its size, before a byte of it is read. A pipe doesn't say how
//! long it is, and is read until it passes the limit. docs/limits.md lists the limits for users.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::Path;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SizeLimit {
    /// The subject of the error's sentence.
    pub kind: &'static str,
    pub mebibytes: u64,
}

impl SizeLimit {
    /// Also a module, and a file that a program loads by its path.
    pub const LUA: SizeLimit = SizeLimit { kind: "a Lua file", mebibytes: 128 };

    /// Enough for the trace of the largest churn script.
    pub const SCRIPT: SizeLimit = SizeLimit { kind: "a script or a trace", mebibytes: 128 };

    /// Enough for a matrix of 15,000 sites.
    pub const TOPOLOGY: SizeLimit = SizeLimit { kind: "a topology", mebibytes: 2048 };

    /// Measurements of availability, from which `splay churn convert` usually selects a part.
    pub const MEASUREMENTS: SizeLimit = SizeLimit { kind: "a table of measurements", mebibytes: 2048 };

    /// Such a file is written by hand, but may contain a script.
    pub const SETTINGS: SizeLimit = SizeLimit { kind: "a file of settings", mebibytes: 16 };

    /// A job travels in one request, and the command keeps several copies of it.
    pub const JOB_FILE: SizeLimit = SizeLimit { kind: "a file that is sent with a job", mebibytes: 2048 };

    pub fn check(self, bytes: u64) -> io::Result<()> {
        if bytes <= self.mebibytes << 20 {
            return Ok(());
        }
        let message = format!("{} may have at most {} MiB", self.kind, self.mebibytes);
        Err(io::Error::new(io::ErrorKind::FileTooLarge, message))
    }

    pub(crate) fn check_file(self, metadata: &Metadata) -> io::Result<()> {
        if metadata.is_file() { self.check(metadata.len()) } else { Ok(()) }
    }

    pub fn read(self, path: &Path) -> io::Result<Vec<u8>> {
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        self.check_file(&metadata)?;
        let expected = if metadata.is_file() { metadata.len() } else { 0 };
        self.read_into(file, Vec::with_capacity(expected as usize))
    }

    pub fn read_stream(self, stream: impl Read) -> io::Result<Vec<u8>> {
        self.read_into(stream, Vec::new())
    }

    fn read_into(self, source: impl Read, mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let mut source = source.take(self.mebibytes << 20);
        source.read_to_end(&mut bytes)?;
        // Another byte in the vector could double its memory.
        let more = io::copy(&mut source.into_inner().take(1), &mut io::sink())?;
        self.check(bytes.len() as u64 + more)?;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_streams_are_read_up_to_the_limit() {
        let limit = SizeLimit { kind: "it", mebibytes: 1 };
        let file = tempfile::NamedTempFile::new().unwrap();
        for (bytes, expected) in [(1 << 20, Ok(1 << 20)), ((1 << 20) + 1, Err("it may have at most 1 MiB"))] {
            file.as_file().set_len(bytes).unwrap();
            for read in [limit.read(file.path()), limit.read_stream(io::repeat(0).take(bytes))] {
                let read = read.map(|bytes| bytes.len()).map_err(|error| error.to_string());
                assert_eq!(read, expected.map_err(str::to_owned));
            }
        }
        assert_eq!(limit.read("/dev/zero".as_ref()).unwrap_err().kind(), io::ErrorKind::FileTooLarge);
    }
}
