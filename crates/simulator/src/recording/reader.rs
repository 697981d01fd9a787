//! Reads the file of a recording.

use std::io::{self, BufReader, Read as _};

use super::{Entry, MAGIC, MAX_ENTRY_BYTES, results};
use crate::time::Time;

/// Bound of a header, which is a text about one run.
const MAX_HEADER_BYTES: u64 = 1 << 24;

/// Reads the entries of a recording.
pub struct Reader {
    source: BufReader<zstd::stream::read::Decoder<'static, BufReader<Box<dyn io::Read + Send>>>>,
    at: Time,
}

impl Reader {
    /// Opens a recording and returns its header too.
    pub fn open(mut file: Box<dyn io::Read + Send>) -> io::Result<(Reader, Vec<u8>)> {
        let broken = |text: &str| io::Error::new(io::ErrorKind::InvalidData, text.to_owned());
        let mut magic = Vec::new();
        file.by_ref().take(MAGIC.len() as u64).read_to_end(&mut magic)?;
        if magic != MAGIC {
            let version = MAGIC.len() - 1;
            return Err(if magic.get(..version) == Some(&MAGIC[..version]) {
                broken("a recording of another version of splay")
            } else {
                broken("not a recording")
            });
        }
        let source = BufReader::new(zstd::stream::read::Decoder::new(file)?);
        let mut reader = Reader { source, at: 0 };
        let length = reader.number()?;
        if length > MAX_HEADER_BYTES {
            return Err(broken("the header of the recording is too long"));
        }
        let header = reader.bytes(length)?;
        Ok((reader, header))
    }

    fn bytes(&mut self, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        // Memory is allocated for bytes that are present, not for the length that the file claims.
        let read = io::Read::take(&mut self.source, length).read_to_end(&mut bytes)?;
        if read as u64 != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(bytes)
    }

    fn byte(&mut self) -> io::Result<u8> {
        let mut byte = [0];
        self.source.read_exact(&mut byte)?;
        Ok(byte[0])
    }

    fn number(&mut self) -> io::Result<u64> {
        let mut value = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, "a number in a recording is too long"))
    }

    fn entry(&mut self) -> io::Result<Entry> {
        self.at = self.at.saturating_add(self.number()?);
        let kind = self.byte()?;
        let instance = self.number()?.try_into().unwrap_or(u32::MAX);
        let length = self.number()?;
        if length > MAX_ENTRY_BYTES {
            let message = format!("an entry expands to more than {} MiB", MAX_ENTRY_BYTES >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        let entry = Entry { at: self.at, kind, instance, bytes: self.bytes(length)? };
        Ok(results::with_own_time(entry))
    }
}

impl Iterator for Reader {
    type Item = io::Result<Entry>;

    fn next(&mut self) -> Option<io::Result<Entry>> {
        match io::BufRead::fill_buf(&mut self.source) {
            Ok([]) => None,
            Ok(_) => Some(self.entry()),
            Err(error) => Some(Err(error)),
        }
    }
}
