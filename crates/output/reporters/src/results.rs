//! The results folder of a run, and the `latest` link to it.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Serialize;

/// A file of the results cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write `{path}`: {source}")]
pub struct WriteError {
    pub path: PathBuf,
    pub source: io::Error,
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

/// Reads a JSON file that another process has written. A missing or broken file is `null`.
pub fn read_json(path: &Path) -> serde_json::Value {
    serde_json::from_slice(&fs::read(path).unwrap_or_default()).unwrap_or_default()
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
    fn unwritable_place_is_named() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = Results::create(file.path(), "app", Timestamp::UNIX_EPOCH, "x").unwrap_err();
        assert!(error.to_string().contains(&file.path().display().to_string()), "{error}");
    }
}
