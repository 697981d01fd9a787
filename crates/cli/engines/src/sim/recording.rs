//! Recording files.
//!
//! The header describes the run, but is written before anyone knows which files the program will load. So a finished recording
//! ends with a [`Trailer`], whose spec includes those files. It is a skippable frame of Zstandard, which readers of the entries
//! ignore. The frame contains gzipped JSON, the length of that (four bytes, little-endian) and [`TRAILER_MARK`].
//!
//! Every release's recordings have to be listed and extracted, but options come and go. So [`Header`] and [`SavedProgram`] contain
//! none of the option types, and only a replay parses the spec.
//!
//! A recording saves the program, but not SPLAY's libraries, which are tied to the native code of one build.
//! That's why another release's recording can diverge.

use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use splay_common::failure::{Failure, print_status};
use splay_files::private;
use splay_files::saved::RecordedFile;
use splay_runtime::program::Program;
use splay_simulator::Simulation;
use splay_simulator::recording::{Reader, Recorder};

use super::spec::SimSpec;
use crate::spec::recorded_files::RecordedFiles;

const SKIPPABLE_FRAME: u32 = 0x184d_2a50;
const TRAILER_MARK: &[u8; 12] = b"splay spec 1";

/// The JSON of a trailer may have this size, or be this many times as long as it's in the file. Only files that repeat a few bytes
/// compress better, and [`pack`] stores those as they are.
const MAX_EXPANDED_BYTES: u64 = 128 << 20;
const MAX_EXPANSION: u64 = 200;

fn expands_too_far(stored_bytes: u64, expanded_bytes: u64) -> bool {
    expanded_bytes > MAX_EXPANDED_BYTES.max(MAX_EXPANSION * stored_bytes)
}

fn pack(json: &[u8]) -> io::Result<Vec<u8>> {
    let gzip = |level| {
        let mut encoder = GzEncoder::new(Vec::new(), level);
        encoder.write_all(json)?;
        encoder.finish()
    };
    let packed = gzip(Compression::fast())?;
    if expands_too_far(packed.len() as u64, json.len() as u64) {
        gzip(Compression::none())
    } else {
        Ok(packed)
    }
}

#[derive(Debug, Clone, Deserialize)]
pub struct Header {
    /// See [`build`].
    pub build: String,
    /// See [`fingerprint`].
    pub application: String,
    /// The release that made the recording.
    pub version: String,
    pub app: PathBuf,
    pub name: String,
    pub instances: u32,
    pub seed: u64,
    pub command_line: Vec<String>,
    pub working_directory: Option<PathBuf>,
    /// Whether it has notes; `None`: the header doesn't say, and it has all that there are.
    pub notes: Option<bool>,
}

#[derive(Serialize)]
struct NewHeader<'a> {
    build: String,
    application: String,
    notes: bool,
    #[serde(flatten)]
    spec: &'a SimSpec,
}

/// The headers of an executable, with the hash that the linker has made of it, are within these first bytes.
const IDENTIFYING_BYTES: u64 = 64 << 10;

/// Identifies the build of the command: its version and a hash of the beginning of its file.
pub fn build() -> String {
    let mut bytes = Vec::new();
    let read = std::env::current_exe()
        .and_then(|own| File::open(own)?.take(IDENTIFYING_BYTES).read_to_end(&mut bytes));
    let hash = read.map_or(0, |_| splay_simulator::recording::hash(&bytes));
    format!("{}-{:016x}", env!("CARGO_PKG_VERSION"), hash as u64)
}

/// A hash of the compiled main file of the application.
pub fn fingerprint(program: &Program) -> String {
    format!("{:032x}", splay_simulator::recording::hash(&program.bytecode))
}

/// `S` is as much of the [`SimSpec`] as the reader needs.
#[derive(Serialize, Deserialize)]
pub struct Trailer<S> {
    pub spec: S,
    /// The absolute path at which the recording was written. It shows whether the recording has been moved since.
    pub written_to: PathBuf,
    /// The run's first violation, for readers who can't repeat the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<RecordedViolation>,
}

/// The files in a trailer's spec.
#[derive(Deserialize)]
pub struct SavedProgram {
    pub app: PathBuf,
    pub files: RecordedFiles,
}

#[derive(Serialize, Deserialize)]
pub struct RecordedViolation {
    /// The name of the check.
    pub name: String,
    pub message: String,
}

/// A recording that still lacks its trailer.
pub struct RecordingFile {
    path: PathBuf,
    file: File,
}

pub fn create(
    path: &Path,
    spec: &SimSpec,
    program: &Program,
    notes: bool,
) -> Result<(Recorder, RecordingFile), Failure> {
    let unwritten = |source| Failure::Write { path: path.to_owned(), source };
    let spec = &SimSpec { files: None, ..spec.clone() };
    let header = NewHeader { build: build(), application: fingerprint(program), notes, spec };
    let header = serde_json::to_vec(&header).expect("plain data always has a JSON form");
    // It will contain every file that the program reads, even those that only their owner may.
    let file = private::create(path).map_err(unwritten)?;
    let entries = BufWriter::new(file.try_clone().map_err(unwritten)?);
    let recorder = Recorder::to(Box::new(entries), &header).map_err(unwritten)?;
    splay_files::uses::start();
    let recording = RecordingFile { path: path.to_owned(), file };
    Ok((if notes { recorder.with_notes() } else { recorder }, recording))
}

impl RecordingFile {
    /// Writes the last entries and the trailer.
    pub fn finish(
        self,
        simulation: &mut Simulation,
        spec: &SimSpec,
        violation: Option<RecordedViolation>,
    ) -> Result<(), Failure> {
        let unwritten = |source| Failure::Write { path: self.path.clone(), source };
        simulation.finish().map_err(unwritten)?;
        let outputs: Vec<PathBuf> = simulation.result_files().into_iter().map(|file| file.name).collect();
        let files = RecordedFiles::of_run(spec, &outputs)?;
        // The user may not want to pass these on.
        let data = files.own.iter().filter(|(_, file)| matches!(file, RecordedFile::Data(_)));
        if let Some(names) = short_list(data.map(|(path, _)| path.as_path())) {
            print_status(&format!("the recording includes data that the program opened: {names}"));
        }
        let large = files.own.iter().filter(|(_, file)| matches!(file, RecordedFile::Large { .. }));
        if let Some(names) = short_list(large.map(|(path, _)| path.as_path())) {
            print_status(&format!("too large for the recording, but needed to replay it: {names}"));
        }
        let written_to = self.path.canonicalize().unwrap_or_default();
        let trailer = Trailer { spec: SimSpec { files: Some(files), ..spec.clone() }, written_to, violation };
        trailer.write(&self.file).map_err(unwritten)
    }
}

/// Names the first few files; `None`: there are none.
pub fn short_list<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Option<String> {
    const MAX_NAMED: usize = 5;
    let names: Vec<_> = paths.into_iter().map(Path::to_string_lossy).collect();
    match names.len() {
        0 => None,
        1..=MAX_NAMED => Some(names.join(", ")),
        count => Some(format!("{} and {} more", names[..MAX_NAMED].join(", "), count - MAX_NAMED)),
    }
}

impl Trailer<SimSpec> {
    fn write(&self, mut file: &File) -> io::Result<()> {
        let length_of =
            |bytes: &[u8]| u32::try_from(bytes.len()).map(u32::to_le_bytes).map_err(io::Error::other);
        let mut frame = pack(&serde_json::to_vec(self)?)?;
        frame.extend(length_of(&frame)?);
        frame.extend(TRAILER_MARK);
        file.write_all(&[SKIPPABLE_FRAME.to_le_bytes(), length_of(&frame)?].concat())?;
        file.write_all(&frame)
    }
}

impl<S: DeserializeOwned> Trailer<S> {
    /// `None`: its run was killed, or its release wrote no trailers.
    pub fn read(path: &Path) -> Result<Option<Self>, Failure> {
        let read = || {
            let mut file = File::open(path)?;
            // The last four bytes of gzip's format are the length of what it contains.
            let mut end = [0; 8 + TRAILER_MARK.len()];
            file.seek(SeekFrom::End(-(end.len() as i64)))?;
            file.read_exact(&mut end)?;
            let Some((&[expanded, stored], _)) = end.strip_suffix(TRAILER_MARK).map(<[u8]>::as_chunks) else {
                return Ok(None);
            };
            let [expanded, stored] = [expanded, stored].map(u32::from_le_bytes);
            if expands_too_far(stored.into(), expanded.into()) {
                let (mebibytes, times) = (MAX_EXPANDED_BYTES >> 20, MAX_EXPANSION);
                let message =
                    format!("its files expand to more than {mebibytes} MiB and {times} times their size");
                return Err(io::Error::new(io::ErrorKind::InvalidData, message));
            }
            file.seek_relative(-i64::from(stored) - 4 - TRAILER_MARK.len() as i64)?;
            // With one more byte, the decoder reaches the end and verifies the checksum.
            let json = io::read_to_string(GzDecoder::new(file).take(u64::from(expanded) + 1))?;
            Ok(Some(serde_json::from_str(&json)?))
        };
        read().map_err(|source| Failure::Recording { path: path.to_owned(), source })
    }
}

/// Opens a recording and parses its header.
pub fn open(path: &Path) -> Result<(Reader, Header), Failure> {
    let unreadable = |source| Failure::Recording { path: path.to_owned(), source };
    let (reader, header) =
        File::open(path).and_then(|file| Reader::open(Box::new(file))).map_err(unreadable)?;
    let header = serde_json::from_slice(&header).map_err(|error| unreadable(io::Error::from(error)))?;
    Ok((reader, header))
}
