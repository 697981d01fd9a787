//! The files that a recording contains, so that its run can be repeated in any folder and on any machine.
//!
//! They are whatever the run used: Lua code, scripts, the topology, data files, and the paths at which the program found nothing.
//! A replay puts them back into its own [`snapshot`]. SPLAY's libraries aren't included.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::SizeLimit;
use crate::bundled::path_in_apps;
use crate::code::{self, Origin};
use crate::file_state::{Stamp, sha256_of};
use crate::paths::plain;
use crate::record::{Record, with_record};
use crate::snapshot::{self, Content};

/// A larger data file is saved as its hash, so that a recording stays small enough to send.
const MAX_DATA_BYTES: u64 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("read `{path}`: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("write `{path}`: {source}")]
    Write { path: PathBuf, source: io::Error },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordedFile {
    Code(Bytes),
    /// A script, a trace, a schedule, a topology, or the trace viewer's words.
    Setting(Bytes),
    Data(Bytes),
    Large {
        sha256: String,
    },
    Folder,
    Missing,
}

/// Base64 in JSON.
#[derive(Debug, Clone, PartialEq)]
pub struct Bytes(pub Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(deserializer)?).map(Bytes).map_err(Error::custom)
    }
}

/// What a finished run has used.
#[derive(Default)]
pub struct UsedFiles {
    /// The user's files, by the [`plain`] paths under which the run opened them.
    pub own: BTreeMap<PathBuf, RecordedFile>,
    /// The bundled Lua files that it loaded, by their paths in apps/.
    pub bundled: BTreeMap<String, Bytes>,
    /// Data files of which the version that it read no longer exists.
    pub changed: Vec<PathBuf>,
}

impl UsedFiles {
    /// `settings` may name files that the host has read for the run. `outputs` are the files that it's about to write or append to.
    pub fn collect<'a>(
        settings: impl Iterator<Item = &'a Path>,
        outputs: &[PathBuf],
    ) -> Result<UsedFiles, FileError> {
        let mut used = UsedFiles::default();
        for path in settings.filter(|path| snapshot::is_file(path)) {
            // The run has checked each against its own limit, and a topology's is the highest.
            let text = snapshot::read_within(path, SizeLimit::TOPOLOGY).map_err(unreadable(path))?;
            used.own.insert(plain(path).to_owned(), RecordedFile::Setting(Bytes(text)));
        }
        for file in code::loaded() {
            used.add_code(&file.origin, Bytes(file.source.to_vec()));
        }
        with_record(|record| used.add_data(record, outputs))?;
        Ok(used)
    }

    fn add_code(&mut self, origin: &Origin, source: Bytes) {
        let in_apps = match origin {
            Origin::Shipped(in_apps) => in_apps,
            Origin::File(path) => {
                let Some(in_apps) = path_in_apps(path) else {
                    self.own.insert(plain(path).to_owned(), RecordedFile::Code(source));
                    return;
                };
                in_apps
            }
        };
        self.bundled.insert(in_apps.to_owned(), source);
    }

    /// Adds the inputs that instances have opened or looked for themselves, but not those that only their shell commands name.
    fn add_data(&mut self, record: &Record, outputs: &[PathBuf]) -> Result<(), FileError> {
        for (key, file) in &record.files {
            if let Some(folder) = &file.output_folder {
                self.own.insert(folder.clone(), RecordedFile::Folder);
            }
            let Some(usage) = file.usage.as_ref().filter(|usage| usage.was_read) else { continue };
            let Some(stamp) = record.input_stamp(key, file) else { continue };
            let (present, place) = record.fixed_version(key).unwrap_or_else(|| (Stamp::of(key), key.clone()));
            for name in usage.names.iter().map(|name| plain(name)) {
                let is_bundled = path_in_apps(name).is_some_and(|path| self.bundled.contains_key(path));
                if is_bundled || self.own.contains_key(name) {
                    continue;
                }
                let data = match stamp {
                    Stamp::Missing => RecordedFile::Missing,
                    Stamp::File { .. } if present != stamp => {
                        self.changed.push(name.to_owned());
                        break;
                    }
                    // The program couldn't read it either.
                    Stamp::File { .. } if File::open(&place).is_err() => continue,
                    Stamp::File { bytes, .. } if bytes <= MAX_DATA_BYTES => {
                        RecordedFile::Data(Bytes(fs::read(&place).map_err(unreadable(name))?))
                    }
                    // The program has read none of it, and its hash is about to change.
                    Stamp::File { .. } if outputs.iter().any(|output| plain(output) == name) => continue,
                    Stamp::File { .. } => {
                        RecordedFile::Large { sha256: sha256_of(&place).map_err(unreadable(name))? }
                    }
                    Stamp::Special | Stamp::Listing(_) => continue,
                };
                self.own.insert(name.to_owned(), data);
            }
        }
        Ok(())
    }
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| FileError::Read { path: path.to_owned(), source }
}

impl RecordedFile {
    pub fn bytes(&self) -> Option<&[u8]> {
        match self {
            RecordedFile::Code(bytes) | RecordedFile::Setting(bytes) | RecordedFile::Data(bytes) => {
                Some(&bytes.0)
            }
            RecordedFile::Large { .. } | RecordedFile::Folder | RecordedFile::Missing => None,
        }
    }

    /// Whether there is a file at this path, with other content.
    pub fn differs_from(&self, path: &Path) -> bool {
        path.is_file()
            && match self {
                RecordedFile::Code(saved) | RecordedFile::Setting(saved) | RecordedFile::Data(saved) => {
                    fs::read(path).is_ok_and(|present| present != saved.0)
                }
                RecordedFile::Large { sha256 } => sha256_of(path).is_ok_and(|present| present != *sha256),
                // A new Lua file takes the place of a bundled module.
                RecordedFile::Missing => path.extension().is_some_and(|extension| extension == "lua"),
                RecordedFile::Folder => false,
            }
    }

    /// Puts the file back into the snapshot. A large one has to be at one of the `places`.
    pub fn restore(&self, path: &Path, places: &[PathBuf]) -> Result<(), FileError> {
        let content = match self {
            RecordedFile::Code(bytes) | RecordedFile::Setting(bytes) | RecordedFile::Data(bytes) => {
                Content::Bytes(&bytes.0)
            }
            RecordedFile::Large { sha256 } => Content::File(find_large_file(sha256, places)?),
            RecordedFile::Folder => Content::EmptyFolder,
            RecordedFile::Missing => Content::Missing,
        };
        restore(path, content)
    }
}

/// See [`snapshot::restore`].
pub fn restore(path: &Path, content: Content<'_>) -> Result<(), FileError> {
    snapshot::restore(path, content).map_err(|source| FileError::Write { path: std::env::temp_dir(), source })
}

fn find_large_file<'a>(sha256: &str, places: &'a [PathBuf]) -> Result<&'a Path, FileError> {
    let mut existing = places.iter().filter(|place| place.is_file());
    if let Some(place) = existing.clone().find(|place| sha256_of(place).is_ok_and(|hash| hash == sha256)) {
        return Ok(place);
    }
    let (path, problem) = existing.next().map_or((&places[0], "is missing"), |place| (place, "has changed"));
    let text =
        format!("this data file {problem}, and was too large to save in the recording (SHA-256 {sha256})");
    Err(FileError::Read { path: path.clone(), source: io::Error::other(text) })
}
