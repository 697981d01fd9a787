//! A folder in which the processes of a sweep agree on one version of each Lua file.
//!
//! Nobody can tell in advance which files a program will load. So the first process that needs a file copies it here, and all
//! later ones read that copy, whatever happens to the original.

use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

use super::Origin;

/// Each copy is in a folder of its own, under this name. Renaming a folder never replaces one that has content, so the first
/// copy wins on every file system.
const COPY: &str = "source";

#[derive(Debug, Clone)]
pub struct FrozenFiles {
    folder: PathBuf,
}

impl FrozenFiles {
    /// The environment variable that passes the folder to a child process.
    pub const VARIABLE: &str = "SPLAY_FROZEN_FILES";

    /// `folder` is absolute, and exists.
    pub fn new(folder: PathBuf) -> FrozenFiles {
        FrozenFiles { folder }
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    fn place(&self, origin: &Origin) -> PathBuf {
        let digest = match origin {
            Origin::File(path) => {
                Sha256::digest(std::path::absolute(path).unwrap_or_default().as_os_str().as_bytes())
            }
            // These paths are relative, so they differ from those of files.
            Origin::Shipped(path) => Sha256::digest(path),
        };
        self.folder.join(hex::encode(digest))
    }

    /// The path of a file's copy, if there is one.
    pub fn copy_of(&self, origin: &Origin) -> Option<PathBuf> {
        Some(self.place(origin).join(COPY)).filter(|copy| copy.is_file())
    }

    /// See [`FrozenFiles::copy_of`].
    pub fn copy_of_file(&self, path: &Path) -> Option<PathBuf> {
        self.copy_of(&Origin::File(path.to_owned()))
    }

    /// Reads a file's copy, which is made now if there is none.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        match self.copy_of_file(path) {
            Some(copy) => fs::read(copy),
            None => self.keep(&Origin::File(path.to_owned()), &fs::read(path)?),
        }
    }

    /// Freezes this content, unless the file is frozen already. Returns the content that counts.
    pub fn keep(&self, origin: &Origin, source: &[u8]) -> io::Result<Vec<u8>> {
        let place = self.place(origin);
        if !place.exists() {
            let aside = place.with_added_extension(format!("{:016x}", rand::random::<u64>()));
            fs::create_dir(&aside)?;
            fs::write(aside.join(COPY), source)?;
            if fs::rename(&aside, &place).is_err() {
                // Another process was faster.
                fs::remove_dir_all(&aside)?;
            }
        }
        fs::read(place.join(COPY))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_version_outlives_edits_and_removal() {
        let [work, copies] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (frozen, path) = (FrozenFiles::new(copies.path().to_owned()), work.path().join("a.lua"));
        assert!(frozen.read(&path).is_err());
        fs::write(&path, "1").unwrap();
        assert_eq!(frozen.read(&path).unwrap(), b"1");
        fs::write(&path, "2").unwrap();
        assert_eq!(frozen.read(&work.path().join("./a.lua")).unwrap(), b"1");
        fs::remove_file(&path).unwrap();
        assert_eq!(frozen.read(&path).unwrap(), b"1");
    }

    #[test]
    fn racing_writers_agree() {
        let copies = tempfile::tempdir().unwrap();
        let frozen = &FrozenFiles::new(copies.path().to_owned());
        for round in 0..50 {
            let origin = &Origin::Shipped(format!("{round}.lua"));
            let kept = std::thread::scope(|scope| {
                let writers =
                    [0, 1, 2, 3].map(|byte| scope.spawn(move || frozen.keep(origin, &[byte]).unwrap()));
                writers.map(|writer| writer.join().unwrap())
            });
            assert!(kept.iter().all(|content| *content == kept[0]), "{kept:?}");
        }
    }
}
