//! The files of the spool. A record has a length (u32), the CRC-32 of the rest, its number (u64) and its bytes; numbers are
//! little-endian.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

pub(super) const HEADER_BYTES: u64 = 16;

/// Every report fits a message, so no valid record is longer.
const MAX_RECORD_BYTES: u32 = 5 << 20;

/// Returns the sorted numbers of the files whose name is a number and this suffix.
pub(super) fn numbered_files(folder: &Path, suffix: &str) -> io::Result<Vec<u64>> {
    let mut numbers: Vec<u64> = std::fs::read_dir(folder)?
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.strip_suffix(suffix)?.parse().ok())
        .collect();
    numbers.sort_unstable();
    Ok(numbers)
}

pub(super) fn encode_record(number: u64, body: &[u8]) -> Vec<u8> {
    let mut record = Vec::with_capacity(HEADER_BYTES as usize + body.len());
    record.extend_from_slice(&(body.len() as u32).to_le_bytes());
    record.extend_from_slice(&[0; 4]);
    record.extend_from_slice(&number.to_le_bytes());
    record.extend_from_slice(body);
    let check = crc32fast::hash(&record[8..]);
    record[4..8].copy_from_slice(&check.to_le_bytes());
    record
}

/// Returns the record at an offset; `None` if it is incomplete or damaged.
pub(super) fn read_record(file: &File, offset: u64) -> io::Result<Option<(u64, Vec<u8>)>> {
    let whole = |result: io::Result<()>| match result {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(error),
    };
    let mut header = [0; HEADER_BYTES as usize];
    if !whole(file.read_exact_at(&mut header, offset))? {
        return Ok(None);
    }
    let word = |from: usize| u32::from_le_bytes(header[from..from + 4].try_into().expect("four bytes"));
    let (length, check) = (word(0), word(4));
    if length > MAX_RECORD_BYTES {
        return Ok(None);
    }
    let mut body = vec![0; length as usize];
    if !whole(file.read_exact_at(&mut body, offset + HEADER_BYTES))? {
        return Ok(None);
    }
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&header[8..]);
    hasher.update(&body);
    let number = u64::from_le_bytes(header[8..].try_into().expect("eight bytes"));
    Ok((hasher.finalize() == check).then_some((number, body)))
}
