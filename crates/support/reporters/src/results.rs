//! The results folder of a run, and the `latest` link to it.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use jiff::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;
use splay_report::status::{STATUS_INSTANCE_FAILED, STATUS_UNDECIDED};

/// A file of the results cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write `{path}`: {source}")]
pub struct WriteError {
    pub path: PathBuf,
    pub source: io::Error,
}

/// A file of the results is missing or damaged.
#[derive(Debug, thiserror::Error)]
#[error("cannot read `{path}`: {source}")]
pub struct ReadError {
    pub path: PathBuf,
    pub source: io::Error,
}

impl ReadError {
    pub fn damaged(path: &Path, problem: impl std::fmt::Display) -> ReadError {
        let source = io::Error::new(io::ErrorKind::InvalidData, format!("the file is damaged ({problem})"));
        ReadError { path: path.to_owned(), source }
    }

    pub fn is_missing(&self) -> bool {
        self.source.kind() == io::ErrorKind::NotFound
    }
}

#[derive(Debug, Clone)]
pub struct Results {
    folder: PathBuf,
}

impl Results {
    /// Creates the folder of a command that begins now.
    pub fn begin(root: &Path, name: &str) -> Result<Results, WriteError> {
        Results::create(root, name, Timestamp::now(), &format!("{:04x}", rand::random::<u16>()))
    }

    /// Creates `root/name/time-id/` and points `root/name/latest` to it.
    pub fn create(root: &Path, name: &str, started: Timestamp, id: &str) -> Result<Results, WriteError> {
        let parent = root.join(name);
        let own = format!("{}-{id}", started.strftime("%Y%m%dT%H%M%SZ"));
        let results = Results { folder: parent.join(&own) };
        let instances = results.folder.join("instances");
        fs::create_dir_all(&instances).map_err(|source| WriteError { path: instances, source })?;
        // Create the link under another name and rename it: `latest` exists at any moment, also when several
        // runs start together.
        let link = parent.join("latest");
        let aside = parent.join(format!(".latest-{id}"));
        std::os::unix::fs::symlink(&own, &aside)
            .and_then(|()| fs::rename(&aside, &link))
            .map_err(|source| WriteError { path: link, source })?;
        Ok(results)
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Path of an instance's log.
    pub fn instance_log(&self, instance: u32) -> PathBuf {
        self.folder.join("instances").join(format!("{instance}.log"))
    }

    /// Folder with a folder for the files of each instance.
    pub fn files(&self) -> PathBuf {
        self.folder.join("files")
    }

    /// Creates the folder for the files of a sandboxed instance.
    pub fn sandbox(&self, instance: u32) -> Result<PathBuf, WriteError> {
        let path = self.files().join(instance.to_string());
        match fs::create_dir_all(&path) {
            Ok(()) => Ok(path),
            Err(source) => Err(WriteError { path, source }),
        }
    }

    /// Creates a file in the folder.
    pub fn open(&self, name: &str) -> Result<BufWriter<File>, WriteError> {
        let path = self.folder.join(name);
        match File::create(&path) {
            Ok(file) => Ok(BufWriter::new(file)),
            Err(source) => Err(WriteError { path, source }),
        }
    }

    pub fn write(&self, name: &str, contents: &[u8]) -> Result<(), WriteError> {
        let path = self.folder.join(name);
        fs::write(&path, contents).map_err(|source| WriteError { path, source })
    }

    /// Writes a file into a folder within this one. `path` may name folders too.
    pub fn write_below(&self, folder: &str, path: &str, contents: &[u8]) -> Result<(), WriteError> {
        let file = self.folder.join(folder).join(path);
        let written =
            file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&file, contents));
        written.map_err(|source| WriteError { path: file, source })
    }

    /// Writes a value as indented JSON.
    pub fn write_json(&self, name: &str, value: &impl Serialize) -> Result<(), WriteError> {
        self.write_with(name, |file| {
            serde_json::to_writer_pretty(&mut *file, value)?;
            writeln!(file)
        })
    }

    /// Writes a file piece by piece.
    pub fn write_with(
        &self,
        name: &str,
        write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
    ) -> Result<(), WriteError> {
        let mut file = self.open(name)?;
        let written = write(&mut file).and_then(|()| file.flush());
        written.map_err(|source| WriteError { path: self.folder.join(name), source })
    }
}

/// Reads a JSON file that SPLAY has written.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<T, ReadError> {
    let text = fs::read(path).map_err(|source| ReadError { path: path.to_owned(), source })?;
    serde_json::from_slice(&text).map_err(|problem| ReadError::damaged(path, problem))
}

/// The same for a file that not every run has. A damaged one is still an error.
pub fn read_if_present<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ReadError> {
    match read(path) {
        Err(error) if error.is_missing() => Ok(None),
        other => other.map(Some),
    }
}

/// Reads a file that a run writes when it ends, given the exit of the run's process. A run that succeeded must have the file.
/// Any other may have given up before writing it, and one that was killed or ran out of space may have left half of it.
pub fn read_after_exit<T: DeserializeOwned>(path: &Path, exit: ExitStatus) -> Result<Option<T>, ReadError> {
    match exit.code().map(|code| code as u8) {
        Some(0) => read(path).map(Some),
        Some(STATUS_INSTANCE_FAILED | STATUS_UNDECIDED) => read_if_present(path),
        _ => Ok(read(path).ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_is_the_last() {
        let root = tempfile::tempdir().unwrap();
        let time = Timestamp::from_second(1_700_000_000).unwrap();
        Results::create(root.path(), "app", time, "aaaa").unwrap();
        let second = Results::create(root.path(), "app", time, "bbbb").unwrap();
        assert!(second.folder().ends_with("app/20231114T221320Z-bbbb"));
        let latest = fs::read_link(root.path().join("app/latest")).unwrap();
        assert_eq!(latest, Path::new("20231114T221320Z-bbbb"));
        second.write("x", b"1").unwrap();
        assert_eq!(fs::read(root.path().join("app/latest/x")).unwrap(), b"1");
    }

    #[test]
    fn only_a_run_that_broke_off_may_lack_a_file_or_half_of_it() {
        use std::os::unix::process::ExitStatusExt;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("list.json");
        // Success, a violation, a full disk and SIGKILL.
        let exits = [0, 1 << 8, 6 << 8, 9].map(ExitStatus::from_raw);
        let errors = || exits.map(|exit| read_after_exit::<Vec<u8>>(&path, exit).is_err());
        assert_eq!(errors(), [true, false, false, false]);
        fs::write(&path, "[1,").unwrap();
        assert_eq!(errors(), [true, true, false, false]);
        assert!(read::<Vec<u8>>(&path).unwrap_err().to_string().contains("list.json"));
    }

    #[test]
    fn unwritable_place_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = Results::create(file.path(), "app", Timestamp::UNIX_EPOCH, "x").unwrap_err();
        assert!(error.to_string().contains(&file.path().display().to_string()), "{error}");
    }
}
