//! The recording of a simulation: all data between the instances and their world, in order. Its hash is the
//! fingerprint of a run: two runs with the same hash were the same.
//!
//! A recording's file is [`MAGIC`] and, compressed by Zstandard, a header and entries. The header is a length
//! (LEB128) and as many bytes, which the host needs to repeat the run. An entry is: nanoseconds since the
//! previous one (LEB128), kind (one byte), instance (LEB128, 0: none), length (LEB128), bytes. The hash is
//! XXH3 (128 bits) of the entries.
//!
//! `results` has the values that a run computes, and `notes` the explanations of entries.
//!
//! The header is JSON: the options of the run, `build` (the version and a hash of the executable) and
//! `application` (a hash of the compiled main file). An address is a length (4 or 16), the IP address, and
//! the port (big-endian). The hash covers the kinds 1 to 10, before compression. Results and notes are optional.

pub mod difference;
mod notes;
mod reader;
mod results;

use std::io::{self, Write};

use xxhash_rust::xxh3::Xxh3;

pub use crate::entry::{EntryKind, hash};
use crate::message_log::MessageLog;
use crate::observer::{Observation, Observer};
use crate::time::Time;
use difference::{Checker, Difference};
use notes::Notes;
pub use notes::PacketNote;
pub use reader::Reader;
use results::Results;

/// First bytes of a recording's file.
pub const MAGIC: &[u8; 16] = b"splay recording\x02";

/// Bound of an entry, because a few compressed bytes can stand for gigabytes. A run's packets are far shorter.
const MAX_ENTRY_BYTES: u64 = 128 << 20;

/// As much of a program's output or error as an entry keeps.
pub(crate) fn recorded_part(text: &[u8]) -> &[u8] {
    &text[..text.len().min(MAX_ENTRY_BYTES as usize / 2)]
}

/// Zstandard's fastest level. Recordings are repetitive enough to compress well with it.
const COMPRESSION_LEVEL: i32 = 1;

/// The hash and the compressor get entries in chunks of this size, since both are slow on single entries.
const CHUNK_BYTES: usize = 16 * 1024;

/// A longer last part of an entry is not copied to the chunk.
const MAX_COPIED_BYTES: usize = 1024;

/// Room for the numbers of an entry, which take at most 26 bytes. It is a power of two, so that a masked
/// index is always inside.
const HEAD_BYTES: usize = 32;

type Compressor = zstd::stream::write::Encoder<'static, Box<dyn Write>>;

/// Records a run: always the hash of the entries, and optionally the entries.
pub struct Recorder {
    hash: Xxh3,
    entries: u64,
    last: Time,
    /// Entries that are not hashed and written yet.
    chunk: Vec<u8>,
    /// Time before the first of them.
    chunk_start: Time,
    results: Results,
    /// `None`: there is no file.
    notes: Option<Box<Notes>>,
    file: Option<Compressor>,
    failed: Option<io::Error>,
    checker: Option<Checker>,
    observer: Option<Observer>,
    messages: Option<Box<MessageLog>>,
}

impl Recorder {
    /// Makes a recorder that computes the hash only.
    pub fn new() -> Recorder {
        Recorder {
            hash: Xxh3::new(),
            entries: 0,
            last: 0,
            chunk: Vec::with_capacity(CHUNK_BYTES + 1024),
            chunk_start: 0,
            results: Results::default(),
            file: None,
            notes: None,
            failed: None,
            checker: None,
            observer: None,
            messages: None,
        }
    }

    /// Makes a recorder that also writes a header and the entries.
    pub fn to(mut file: Box<dyn Write>, header: &[u8]) -> io::Result<Recorder> {
        file.write_all(MAGIC)?;
        let mut file = Compressor::new(file, COMPRESSION_LEVEL)?;
        let mut length = EntryHead::default();
        length.number(header.len() as u64);
        file.write_all(length.bytes())?;
        file.write_all(header)?;
        Ok(Recorder { file: Some(file), ..Recorder::new() })
    }

    /// Adds notes to the file: the snapshots and the messages that a page shows.
    pub fn with_notes(self) -> Recorder {
        Recorder { notes: Some(Box::default()), ..self }
    }

    /// Makes a recorder that compares the run with an earlier one, except for its results.
    pub fn checking(earlier: impl Iterator<Item = io::Result<Entry>> + 'static) -> Recorder {
        let earlier = earlier.filter(|entry| !entry.as_ref().is_ok_and(Entry::is_result));
        Recorder { checker: Some(Checker::new(earlier)), ..Recorder::new() }
    }

    /// Sets the observer of all later entries.
    pub fn set_observer(&mut self, observer: Observer) {
        self.observer = Some(observer);
    }

    /// Writes all further packets into a log.
    pub fn set_message_log(&mut self, log: MessageLog) {
        self.messages = Some(Box::new(log));
    }

    pub fn take_message_log(&mut self) -> Option<MessageLog> {
        self.messages.take().map(|log| *log)
    }

    /// Whether there is an observer, a log of messages, or a file with notes.
    pub fn is_observed(&self) -> bool {
        self.observer.is_some() || self.messages.is_some() || self.notes.is_some()
    }

    /// Passes the observer data that is no entry.
    pub(crate) fn observe(&mut self, observation: Observation<'_>) {
        if let Some(notes) = &mut self.notes {
            notes.observe(&observation);
        }
        if let Some(messages) = &mut self.messages {
            messages.observe(&observation);
        }
        if let Some(observer) = &mut self.observer {
            observer(observation);
        }
    }

    /// Adds an entry whose bytes are the concatenation of these parts.
    pub fn record<const N: usize>(&mut self, at: Time, kind: EntryKind, instance: u32, parts: &[&[u8]; N]) {
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        let mut head = EntryHead::default();
        head.number(at - self.last);
        self.last = at;
        head.number(kind as u64);
        head.number(instance.into());
        head.number(bytes as u64);
        self.chunk.reserve(HEAD_BYTES + bytes.min(CHUNK_BYTES));
        self.chunk.extend_from_slice(head.bytes());
        for (n, part) in parts.iter().enumerate() {
            // A chunk begins with an entry.
            if n + 1 == N && part.len() > MAX_COPIED_BYTES {
                self.flush();
                self.write(part);
            } else {
                self.chunk.extend_from_slice(part);
            }
        }
        self.entries += 1;
        if let Some(observer) = &mut self.observer {
            observer(Observation::Entry { at, kind, instance, parts });
        }
        if let Some(checker) = &mut self.checker {
            checker.compare(at, kind as u8, instance, parts);
        }
        if self.chunk.len() >= CHUNK_BYTES {
            self.flush();
            self.flush_results();
        }
    }

    /// Adds a result. It changes [`Recorder::results_hash`] alone.
    pub fn record_result(&mut self, at: Time, kind: EntryKind, instance: u32, parts: &[&[u8]]) {
        self.results.add(at, kind, instance, parts);
        if self.results.is_long() {
            self.flush();
            self.flush_results();
        }
    }

    /// Adds a note about the state of an instance, if there is a file.
    pub fn note_state(&mut self, at: Time, instance: u32, change: &[u8]) {
        if let Some(notes) = &mut self.notes {
            notes.unwritten.add(at, EntryKind::State, instance, &[change]);
        }
    }

    /// Results and notes are between two chunks of entries in the file.
    fn flush_results(&mut self) {
        let results = self.results.take();
        self.write_to_file(&results);
        self.results.reuse(results);
        if let Some(notes) = self.notes.as_mut().map(|notes| notes.unwritten.take()) {
            self.write_to_file(&notes);
        }
    }

    fn flush(&mut self) {
        let mut chunk = std::mem::take(&mut self.chunk);
        self.write(&chunk);
        chunk.clear();
        self.chunk = chunk;
        self.chunk_start = self.last;
    }

    fn write(&mut self, bytes: &[u8]) {
        self.hash.update(bytes);
        self.write_to_file(bytes);
    }

    fn write_to_file(&mut self, bytes: &[u8]) {
        if let Some(file) = &mut self.file
            && let Err(error) = file.write_all(bytes)
        {
            self.failed = Some(error);
            self.file = None;
        }
    }

    /// Returns up to `most` last entries; fewer if a chunk has just been written.
    pub fn tail(&self, most: usize) -> Vec<Entry> {
        let (mut at, mut rest) = (self.chunk_start, &self.chunk[..]);
        let mut tail = std::collections::VecDeque::new();
        while let Some(entry) = entry_of(&mut rest, &mut at) {
            tail.push_back(entry);
            if tail.len() > most {
                tail.pop_front();
            }
        }
        tail.into()
    }

    /// Number of entries.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// Hash of the entries so far.
    pub fn hash(&self) -> u128 {
        let mut hash = self.hash.clone();
        hash.update(&self.chunk);
        hash.digest128()
    }

    /// Hash of the results so far.
    pub fn results_hash(&self) -> u128 {
        self.results.hash()
    }

    /// Ends the comparison with the earlier run.
    pub fn stop_checking(&mut self) {
        self.checker = None;
    }

    /// The first difference from the earlier run.
    pub fn difference(&self) -> Option<&Difference> {
        self.checker.as_ref().and_then(Checker::difference)
    }

    /// Ends the comparison: further entries of the earlier run are a difference too.
    pub fn end_of_check(&mut self) -> Option<&Difference> {
        self.checker.as_mut().and_then(Checker::end)
    }

    /// Writes the remaining entries. After an error the file is not complete.
    pub fn finish(&mut self) -> io::Result<()> {
        self.flush();
        self.flush_results();
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        match self.file.take() {
            Some(file) => file.finish()?.flush(),
            None => Ok(()),
        }
    }
}

impl Default for Recorder {
    fn default() -> Self {
        Recorder::new()
    }
}

impl std::fmt::Debug for Recorder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recorder").field("entries", &self.entries).finish_non_exhaustive()
    }
}

/// Decodes the first number of some bytes.
fn read_number(rest: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *rest.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Decodes the first entry of some bytes.
fn entry_of(rest: &mut &[u8], at: &mut Time) -> Option<Entry> {
    let mut read = || read_number(rest);
    *at += read()?;
    // Kinds are below 128, so they take one byte.
    let kind = read()? as u8;
    let (instance, length) = (read()? as u32, read()? as usize);
    let (bytes, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(Entry { at: *at, kind, instance, bytes: bytes.to_vec() })
}

/// The numbers before the bytes of an entry, in LEB128.
#[derive(Default)]
struct EntryHead {
    bytes: [u8; HEAD_BYTES],
    length: usize,
}

impl EntryHead {
    #[inline]
    fn number(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.push(value as u8);
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    #[inline]
    fn push(&mut self, byte: u8) {
        self.bytes[self.length % HEAD_BYTES] = byte;
        self.length += 1;
    }
}

/// A decoded entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Virtual time.
    pub at: Time,
    /// See [`EntryKind`]. A kind of a later version keeps its number.
    pub kind: u8,
    /// Position of the instance; 0: none.
    pub instance: u32,
    /// See [`EntryKind`].
    pub bytes: Vec<u8>,
}

impl Entry {
    /// Whether it is a result or a note, and not data between an instance and its world.
    pub fn is_result(&self) -> bool {
        self.kind >= EntryKind::Sample as u8
    }

    pub fn is_note(&self) -> bool {
        self.kind >= EntryKind::Packet as u8
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;

    #[derive(Clone, Default)]
    pub(super) struct Shared(pub(super) Rc<RefCell<Vec<u8>>>);

    impl Write for Shared {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.borrow_mut().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    pub(super) fn read(bytes: &[u8]) -> io::Result<(Vec<Entry>, Vec<u8>)> {
        let (reader, header) = Reader::open(Box::new(io::Cursor::new(bytes.to_vec())))?;
        Ok((reader.collect::<io::Result<_>>()?, header))
    }

    #[test]
    fn entries_come_back_and_are_golden() {
        let file = Shared::default();
        let mut recorder = Recorder::to(Box::new(file.clone()), b"{}").unwrap();
        recorder.record(5, EntryKind::Output, 1, &[b"\x01", b"hi"]);
        recorder.record(305, EntryKind::Ended, 200, &[]);
        recorder.finish().unwrap();
        let bytes = file.0.take();
        assert_eq!(&bytes[..16], MAGIC);
        let plain = zstd::decode_all(&bytes[16..]).unwrap();
        assert_eq!(&plain[..], b"\x02{}\x05\x02\x01\x03\x01hi\xac\x02\x04\xc8\x01\x00");
        let (entries, header) = read(&bytes).unwrap();
        assert_eq!(header, b"{}");
        assert_eq!(entries[0], Entry { at: 5, kind: 2, instance: 1, bytes: b"\x01hi".to_vec() });
        assert_eq!(entries[1], Entry { at: 305, kind: 4, instance: 200, bytes: Vec::new() });
        let mut again = Recorder::new();
        again.record(5, EntryKind::Output, 1, &[b"\x01hi"]);
        again.record(305, EntryKind::Ended, 200, &[]);
        assert_eq!((again.hash(), again.entries()), (recorder.hash(), 2));
        again.record(305, EntryKind::Ended, 200, &[]);
        assert_ne!(again.hash(), recorder.hash());
    }

    #[test]
    fn the_hash_does_not_depend_on_the_pieces() {
        let mut recorder = Recorder::new();
        let mut whole = Vec::new();
        for n in 0..5000_u64 {
            let bytes = [n as u8; 23];
            recorder.record(n * 7, EntryKind::Random, 3, &[&bytes]);
            whole.extend_from_slice(&[if n == 0 { 0 } else { 7 }, EntryKind::Random as u8, 3, 23]);
            whole.extend_from_slice(&bytes);
        }
        assert_eq!(recorder.hash(), xxhash_rust::xxh3::xxh3_128(&whole));
    }

    #[test]
    fn broken_recordings_are_errors() {
        assert!(read(b"something else entirely").is_err());
        let other = read(b"splay recording\x01...").unwrap_err();
        assert_eq!(other.to_string(), "a recording of another version of splay");
        let packed = |plain: &[u8]| [MAGIC.as_slice(), &zstd::encode_all(plain, 1).unwrap()].concat();
        assert!(read(&packed(b"\x00\x05\x02\x01\x01x")).is_ok());
        assert!(read(&packed(b"\x00\x05\x02\x01\xff\xff\xff\x7f")).is_err());
        assert!(read(&packed(b"\xff\xff\xff\x7f")).is_err());
        let mut cut = packed(b"\x00\x05\x02\x01\x01x");
        cut.truncate(cut.len() - 3);
        assert!(read(&cut).is_err());
    }
}
