//! Finds out how far an archive would expand, without writing anything.
//!
//! An archive may have any size, but a small one from a stranger mustn't fill the disk or the memory. Its tables are compressed a
//! second time, so they count with their full text. `pack` pads an archive that would be refused, so `verify` opens all of its own.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use flate2::read::{GzDecoder, MultiGzDecoder};
use tar::EntryType;

use crate::metrics::parts::TABLES;

/// Any archive may expand to this size, and a large one by the factor below.
const ALLOWED_BYTES: u64 = 256 << 20;
const MAX_FACTOR: u64 = 100;

/// What a file takes on a disk even if it's empty. Thousands of them also take time.
const BYTES_PER_ENTRY: u64 = 16 << 10;

/// A long name or other attributes of an entry, which are read into memory.
const MAX_EXTENSION_BYTES: u64 = 64 << 10;

const ADVICE: &str = "if you trust it, unpack it with tar, and verify the folder";

fn refusal(problem: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("{problem}; {ADVICE}"))
}

/// Stops counting soon after `limit`.
fn expanded_bytes(archive: &Path, limit: u64) -> io::Result<u64> {
    let mut tar = tar::Archive::new(GzDecoder::new(File::open(archive)?));
    let (mut bytes, mut long_name): (u64, _) = (0, Vec::new());
    for entry in tar.entries()?.raw(true) {
        let mut entry = entry?;
        bytes = bytes.saturating_add(entry.size()).saturating_add(BYTES_PER_ENTRY);
        if bytes > limit {
            break;
        }
        match entry.header().entry_type() {
            EntryType::GNULongName | EntryType::XHeader | EntryType::XGlobalHeader
                if entry.size() <= MAX_EXTENSION_BYTES =>
            {
                long_name.clear();
                entry.read_to_end(&mut long_name)?;
                if entry.header().entry_type() != EntryType::GNULongName
                    && String::from_utf8_lossy(&long_name).contains(" size=")
                {
                    return Err(refusal("an entry has two sizes"));
                }
            }
            EntryType::Regular | EntryType::Directory => {
                let names = [std::mem::take(&mut long_name), entry.path_bytes().into_owned()].concat();
                let names = String::from_utf8_lossy(&names);
                if TABLES.iter().any(|(table, _)| names.contains(&format!("{table}.gz"))) {
                    bytes += text_bytes(MultiGzDecoder::new(entry), limit - bytes);
                }
            }
            _ => return Err(refusal("it has entries that `pack` never writes, such as links")),
        }
    }
    Ok(bytes)
}

/// A damaged table counts as far as it can be read. `verify` reports the damage.
fn text_bytes(mut table: impl Read, limit: u64) -> u64 {
    let (mut bytes, mut buffer) = (0, vec![0; 1 << 16]);
    while bytes <= limit
        && let Ok(count @ 1..) = table.read(&mut buffer)
    {
        bytes += count as u64;
    }
    bytes
}

/// Fails if an archive would expand too far.
pub fn check(archive: &Path) -> io::Result<()> {
    let limit = ALLOWED_BYTES.max(archive.metadata()?.len().saturating_mul(MAX_FACTOR));
    if expanded_bytes(archive, limit)? > limit {
        let allowed = ALLOWED_BYTES >> 20;
        return Err(refusal(&format!(
            "it expands to more than {allowed} MiB, and to more than {MAX_FACTOR} times its size"
        )));
    }
    Ok(())
}

/// Makes an archive large enough to pass [`check`]. Readers of gzip ignore zeros at the end.
pub fn pad(archive: &Path) -> io::Result<()> {
    let bytes = expanded_bytes(archive, u64::MAX)?;
    let needed = bytes.div_ceil(MAX_FACTOR);
    if bytes > ALLOWED_BYTES && needed > archive.metadata()?.len() {
        File::options().write(true).open(archive)?.set_len(needed)?;
    }
    Ok(())
}
