//! Recording files. Their header contains the options that repeat the run.

use std::fs::File;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splay_model::seed::Seed;
use splay_runtime::program::Program;
use splay_simulator::recording::{Reader, Recorder};

use super::release;
use crate::failure::Failure;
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
}

impl Header {
    /// Adds the reason to the description of a difference, if an earlier release made the recording.
    pub fn explain(&self, difference: &str) -> String {
        if release::has_earlier_model(&self.version) {
            format!("{}\n{difference}", release::explain(&self.version, "this recording"))
        } else {
            difference.to_owned()
        }
    }
}

#[derive(Serialize)]
struct NewHeader<'a> {
    build: String,
    application: String,
    #[serde(flatten)]
    options: &'a Options,
}

/// Identifies the build of the command: its version and a hash of its file.
pub fn build() -> String {
    let own = std::env::current_exe().and_then(std::fs::read);
    let hash = own.map_or(0, |bytes| splay_simulator::recording::hash(&bytes));
    format!("{}-{:016x}", env!("CARGO_PKG_VERSION"), hash as u64)
}

/// A hash of the compiled main file of the application.
pub fn fingerprint(program: &Program) -> String {
    format!("{:032x}", splay_simulator::recording::hash(&program.bytecode))
}

pub fn create(path: &Path, options: &Options, program: &Program) -> Result<Recorder, Failure> {
    let header = NewHeader { build: build(), application: fingerprint(program), options };
    let header = serde_json::to_vec(&header).expect("plain data always has a JSON form");
    let created = File::create(path).and_then(|file| Recorder::to(Box::new(BufWriter::new(file)), &header));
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
