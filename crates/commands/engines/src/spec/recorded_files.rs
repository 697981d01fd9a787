//! The part of a command's [`snapshot`] that a recording contains, so that its run can be repeated in any folder and on any machine.
//!
//! It has whatever the run used: Lua code, scripts, the topology, data files, and the paths at which the program found nothing.
//! A replay puts them back into its own snapshot. SPLAY's libraries aren't included.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Component, Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest, Sha256};
use splay_common::failure::Failure;
use splay_common::program_files::read_file;
use splay_common::shipped::{self, released};
use splay_common::snapshot::{self, Content, plain};
use splay_files::lua_files::{self, Origin, RenamedModules};
use splay_files::opened_files::{self, Stamp};
use splay_reporters::warnings::warn;
use splay_runtime::registry::earlier_libraries;
use splay_viewer::Words;

use super::{Engine, RunSpec};

/// A larger data file is saved as its hash, so that a recording stays small enough to send.
const MAX_DATA_BYTES: u64 = 1 << 20;

/// LuaJIT reads these itself. They decide at which paths `require` looks.
const SEARCH_VARIABLES: [&str; 2] = ["LUA_PATH", "LUA_CPATH"];

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RecordedFiles {
    /// The user's files, by the paths under which the run opened them.
    pub own: BTreeMap<PathBuf, RecordedFile>,
    /// The bundled Lua files that it loaded, by their paths in apps/.
    bundled: BTreeMap<String, Bytes>,
    /// The values of those [`SEARCH_VARIABLES`] that were set.
    variables: BTreeMap<String, String>,
    /// The earlier release whose libraries the run used, because it repeated a failure from that release.
    pub libraries: Option<String>,
    /// The helpers that [old copies](splay_common::copies) got.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed_modules: RenamedModules,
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

impl RecordedFiles {
    /// Collects what a finished run has used. `outputs` are the files that it's about to write or append to.
    pub fn of_run(spec: &RunSpec<impl Engine>, outputs: &[PathBuf]) -> Result<RecordedFiles, Failure> {
        let mut files = RecordedFiles {
            libraries: earlier_libraries().map(|(version, _)| version.to_string()),
            renamed_modules: lua_files::renamed_modules(),
            ..RecordedFiles::default()
        };
        for name in SEARCH_VARIABLES {
            files.variables.extend(std::env::var(name).map(|value| (name.to_owned(), value)));
        }
        let words = Words::path_beside(&spec.common.app);
        let traces = spec.traces();
        let settings = spec.inputs().into_iter().chain(traces.iter().map(PathBuf::as_path)).chain([&*words]);
        for path in settings.filter(|path| snapshot::is_file(path)) {
            let text =
                snapshot::read(path).map_err(|source| Failure::Read { path: path.to_owned(), source })?;
            files.own.insert(plain(path).to_owned(), RecordedFile::Setting(Bytes(text)));
        }
        for file in lua_files::loaded() {
            let source = Bytes(file.source.to_vec());
            match file.origin {
                Origin::Shipped(path) => drop(files.bundled.insert(path, source)),
                Origin::File(path) => match shipped::path_in_apps(&path) {
                    Some(within) => drop(files.bundled.insert(within.to_owned(), source)),
                    None => drop(files.own.insert(plain(&path).to_owned(), RecordedFile::Code(source))),
                },
            }
        }
        for file in opened_files::read_by_instances() {
            let path = plain(Path::new(&file.path));
            let is_bundled = shipped::path_in_apps(path).is_some_and(|path| files.bundled.contains_key(path));
            if !is_bundled && !files.own.contains_key(path) {
                let data = RecordedFile::of_data(path, file.stamp, outputs)?;
                files.own.extend(data.map(|data| (path.to_owned(), data)));
            }
        }
        let folders = opened_files::output_folders().into_iter();
        files.own.extend(folders.map(|folder| (folder, RecordedFile::Folder)));
        // JSON has no form for other paths.
        files.own.retain(|path, _| path.to_str().is_some());
        files.renamed_modules.retain(|path, _| path.to_str().is_some());
        Ok(files)
    }

    pub fn bundled(&self) -> released::Files {
        self.bundled.iter().map(|(path, source)| (path.clone(), source.0.clone())).collect()
    }

    /// The folder in which the run saw the bundled files, if `app` is one of them. Up to release 0.6.0, it was in the user's cache.
    pub fn bundled_folder_of<'a>(&self, app: &'a Path) -> Option<&'a Path> {
        if self.own.contains_key(plain(app)) {
            return None;
        }
        let matching = self.bundled.keys().filter(|path| app.ends_with(path));
        app.ancestors().nth(matching.map(|path| Path::new(path).components().count()).max()?)
    }

    /// Makes `require` search where it did in the recorded run.
    ///
    /// # Safety
    /// The process has one thread.
    pub unsafe fn restore_search_paths(&self) {
        for name in SEARCH_VARIABLES {
            // SAFETY: as promised by the caller.
            unsafe {
                match self.variables.get(name) {
                    Some(value) => std::env::set_var(name, value),
                    None => std::env::remove_var(name),
                }
            }
        }
    }

    /// The files that have a content, each under a relative path that stays inside any folder. `working_folder` is the run's.
    pub fn contents(&self, working_folder: &Path) -> Vec<(PathBuf, &[u8])> {
        let mut contents = Vec::new();
        for (path, file) in &self.own {
            let path = match path.strip_prefix(snapshot::BUNDLED) {
                Ok(of_bundled) => &Path::new("_bundled").join(of_bundled),
                Err(_) => path.strip_prefix(working_folder).unwrap_or(path),
            };
            let parts = path.components();
            let name = parts.filter_map(|part| match part {
                Component::Normal(name) => Some(name),
                Component::ParentDir => Some("_parent".as_ref()),
                Component::RootDir => Some("_root".as_ref()),
                Component::CurDir | Component::Prefix(_) => None,
            });
            contents.extend(file.bytes().map(|bytes| (name.collect(), bytes)));
        }
        for (path, source) in &self.bundled {
            let parts = Path::new(path).components().filter(|part| matches!(part, Component::Normal(_)));
            contents.push((Path::new("_bundled").join(parts.collect::<PathBuf>()), &source.0));
        }
        contents
    }
}

impl RecordedFile {
    /// A file that the program has opened, when it had this stamp. `None`: the recording can't contain it.
    fn of_data(path: &Path, stamp: Stamp, outputs: &[PathBuf]) -> Result<Option<RecordedFile>, Failure> {
        let (present, place) = snapshot::version(path).unwrap_or_else(|| (Stamp::of(path), path.to_owned()));
        Ok(match stamp {
            Stamp::Missing => Some(RecordedFile::Missing),
            Stamp::File { .. } if present != stamp => {
                warn(&format!(
                    "{} changed during the run, so the recording doesn't contain it",
                    path.display()
                ));
                None
            }
            // The program couldn't read it either.
            Stamp::File { .. } if File::open(&place).is_err() => None,
            Stamp::File { bytes, .. } if bytes <= MAX_DATA_BYTES => {
                Some(RecordedFile::Data(Bytes(read_file(&place)?)))
            }
            // The program has read none of it, and its hash is about to change.
            Stamp::File { .. } if outputs.iter().any(|output| plain(output) == path) => None,
            Stamp::File { .. } => Some(RecordedFile::Large {
                sha256: hash_of(&place).map_err(|source| Failure::Read { path: path.to_owned(), source })?,
            }),
            Stamp::Special | Stamp::Listing(_) => None,
        })
    }

    fn bytes(&self) -> Option<&[u8]> {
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
                RecordedFile::Large { sha256 } => hash_of(path).is_ok_and(|present| present != *sha256),
                // A new Lua file takes the place of a bundled module.
                RecordedFile::Missing => path.extension().is_some_and(|extension| extension == "lua"),
                RecordedFile::Folder => false,
            }
    }

    /// Puts the file back into the snapshot. A large one has to be at one of the `places`.
    pub fn restore(&self, path: &Path, places: &[PathBuf]) -> Result<(), Failure> {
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
pub fn restore(path: &Path, content: Content<'_>) -> Result<(), Failure> {
    snapshot::restore(path, content).map_err(|source| Failure::Write { path: std::env::temp_dir(), source })
}

/// Makes this process find another release's bundled files in `folder`.
pub fn restore_bundled(files: &released::Files, folder: &Path) -> Result<(), Failure> {
    files.iter().try_for_each(|(path, source)| restore(&folder.join(path), Content::Bytes(source)))
}

fn hash_of(path: &Path) -> io::Result<String> {
    let (mut file, mut hash) = (BufReader::new(File::open(path)?), Sha256::new());
    while !file.fill_buf()?.is_empty() {
        hash.update(file.buffer());
        file.consume(file.buffer().len());
    }
    Ok(hex::encode(hash.finalize()))
}

fn find_large_file<'a>(sha256: &str, places: &'a [PathBuf]) -> Result<&'a Path, Failure> {
    let mut existing = places.iter().filter(|place| place.is_file());
    if let Some(place) = existing.clone().find(|place| hash_of(place).is_ok_and(|hash| hash == sha256)) {
        return Ok(place);
    }
    let (path, problem) = existing.next().map_or((&places[0], "is missing"), |place| (place, "has changed"));
    let text =
        format!("this data file {problem}, and was too large to save in the recording (SHA-256 {sha256})");
    Err(Failure::Read { path: path.clone(), source: io::Error::other(text) })
}
