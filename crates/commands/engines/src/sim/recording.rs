//! Recording files. Their header contains the options that repeat the run.

use std::fs::File;
use std::io::{self, BufWriter, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_model::seed::Seed;
use splay_runtime::program::Program;
use splay_simulator::recording::{Reader, Recorder};

use super::release;
use crate::report::options::Options;

#[derive(Debug, Clone, Deserialize)]
pub struct Header {
    /// See [`build`].
    pub build: String,
    /// See [`fingerprint`].
    pub application: String,
    /// The release that made the recording.
    pub version: String,
    pub name: String,
    pub instances: u32,
    #[serde(flatten)]
    pub seed: Seed,
    pub command_line: Vec<String>,
    pub working_directory: Option<PathBuf>,
    /// `shared` or `separate`; `None`: a release up to 0.4.0 has made it, which decided by the number of instances.
    pub lua_states: Option<String>,
    /// Whether it has notes; `None`: a release up to 0.3.0 has made it, with all that it knew.
    pub notes: Option<bool>,
}

impl Header {
    /// Adds the reason to the description of a difference, if an earlier release made the recording.
    pub fn explain(&self, difference: &str) -> String {
        if self.notes.is_none() {
            format!("{}\n{difference}", release::explain(&self.version, "this recording"))
        } else if self.lua_states.is_none() && self.instances > release::MAX_INSTANCES_WITH_EARLIER_HEAPS {
            format!(
                "release {0} made this recording, and with this many instances `pairs` had another order there. If the program \
                 depends on that order, use release {0} for an exact repetition\n{difference}",
                self.version
            )
        } else {
            difference.to_owned()
        }
    }
}

#[derive(Serialize)]
struct NewHeader<'a> {
    build: String,
    application: String,
    notes: bool,
    #[serde(flatten)]
    options: &'a Options,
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

pub fn create(path: &Path, options: &Options, program: &Program, notes: bool) -> Result<Recorder, Failure> {
    let header = NewHeader { build: build(), application: fingerprint(program), notes, options };
    let header = serde_json::to_vec(&header).expect("plain data always has a JSON form");
    let created = File::create(path).and_then(|file| Recorder::to(Box::new(BufWriter::new(file)), &header));
    let created = created.map(|recorder| if notes { recorder.with_notes() } else { recorder });
    created.map_err(|source| Failure::Write { path: path.to_owned(), source })
}

/// Opens a recording and parses its header.
pub fn open(path: &Path) -> Result<(Reader, Header), Failure> {
    let unreadable = |source| Failure::Recording { path: path.to_owned(), source };
    let (reader, header) =
        File::open(path).and_then(|file| Reader::open(Box::new(file))).map_err(unreadable)?;
    let header = serde_json::from_slice(&header).map_err(|error| unreadable(io::Error::from(error)))?;
    Ok((reader, header))
}
