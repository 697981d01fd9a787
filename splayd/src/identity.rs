//! Identity of this splayd: its Ed25519 key and the controller that it has joined. Both are in the
//! data folder, and only splayd's user can read them.
//!
//! At the first `join` splayd creates an Ed25519 key in `key.pk8` in its data folder, which only its user can
//! read. In every session it signs a fresh number together with the fingerprint of the controller, and so
//! proves that it has the key.
//!
//! The join token has the fingerprint of the controller's certificate authority. splayd accepts only
//! certificates that this authority has signed and that have not expired. With a token without a fingerprint,
//! splayd checks the certificate against the root certificates of the system.
//!
//! `controller.json` names the controller that splayd has joined. `splayd join` with a token of another one
//! replaces it, and sets aside what is meant for the first one. If the key was revoked, `join` makes a new one.
//!
//! If two machines have one key, the connected one keeps its session. The other tries again every 30 s, and
//! all three logs name both addresses.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use ring::rand::SystemRandom;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde::{Deserialize, Serialize};
use splay_files::private;

/// Error of the data folder.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("use {path} (--data-directory chooses the folder)")]
    File { path: PathBuf, source: io::Error },
    /// The file does not hold an Ed25519 key.
    #[error("{0}: not an Ed25519 key; remove it and join again")]
    Key(PathBuf),
    #[error("{path}: {message}; remove it and join again")]
    Controller { path: PathBuf, message: String },
    /// Another splayd process holds the lock.
    #[error("{0}: in use by another splayd")]
    InUse(PathBuf),
}

/// The controller that this splayd has joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JoinedController {
    /// `https://host:port`.
    pub url: String,
    /// SHA-256 of its certificate, in hexadecimal; empty: trust the system's root certificates.
    pub fingerprint: String,
    /// Identifier of this splayd on the controller.
    pub splayd: String,
}

/// The data folder. An open file holds its lock.
#[derive(Debug)]
pub struct DataFolder {
    path: PathBuf,
    _lock: File,
}

impl DataFolder {
    /// Creates the folder if it does not exist, and locks it for this process.
    pub fn open(path: &Path) -> Result<DataFolder, IdentityError> {
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| IdentityError::File { path, source }
        };
        // A folder that exists may have other uses, so it keeps its mode. Everything that splayd puts there is private.
        private::create_folder(path).map_err(failed(path))?;
        let lock_path = path.join("lock");
        let lock =
            private::options().truncate(false).write(true).open(&lock_path).map_err(failed(&lock_path))?;
        lock.try_lock().map_err(|error| match error {
            std::fs::TryLockError::WouldBlock => IdentityError::InUse(path.to_owned()),
            std::fs::TryLockError::Error(source) => IdentityError::File { path: lock_path, source },
        })?;
        Ok(DataFolder { path: path.to_owned(), _lock: lock })
    }

    /// Removes everything that an earlier splayd has left.
    pub fn clear(&self) -> Result<(), IdentityError> {
        let failed = |source| IdentityError::File { path: self.path.clone(), source };
        for entry in std::fs::read_dir(&self.path)
            .map_err(failed)?
            .flatten()
            .filter(|entry| entry.file_name() != "lock")
        {
            std::fs::remove_file(entry.path())
                .or_else(|_| std::fs::remove_dir_all(entry.path()))
                .map_err(failed)?;
        }
        Ok(())
    }

    /// Moves the reports and results for the present controller into a data folder of their own, and returns that. A splayd that is
    /// started there delivers them.
    pub fn set_aside(&self) -> Result<PathBuf, IdentityError> {
        let aside = self.path.join(format!("undelivered-{}", crate::clock::local_us()));
        let carry = || {
            private::create_own_folder(&aside)?;
            let present = |names: &'static [&str]| names.iter().filter(|name| self.path.join(name).exists());
            for name in present(&["key.pk8", "controller.json"]) {
                std::fs::copy(self.path.join(name), aside.join(name))?;
            }
            for name in present(&["spool", "jobs", "survivors", "unstored"]) {
                std::fs::rename(self.path.join(name), aside.join(name))?;
            }
            Ok(())
        };
        carry().map_err(|source| IdentityError::File { path: aside.clone(), source })?;
        Ok(aside)
    }

    /// True if results wait outside the spool.
    pub fn has_results(&self) -> bool {
        let has_entries =
            |name| std::fs::read_dir(self.path.join(name)).is_ok_and(|mut all| all.next().is_some());
        ["jobs", "survivors", "unstored"].into_iter().any(has_entries)
    }

    /// Notes which machine joins with this folder. Returns the one before, if that was another.
    pub fn replace_machine(&self, name: &str) -> Result<Option<String>, IdentityError> {
        let path = self.path.join("machine");
        let earlier = std::fs::read_to_string(&path).ok().filter(|earlier| earlier != name);
        write_private(&path, name.as_bytes()).map(|()| earlier)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the key. Creates it at the first call.
    pub fn key(&self) -> Result<SplaydKey, IdentityError> {
        let path = self.path.join("key.pk8");
        let pair = match std::fs::read(&path) {
            Ok(bytes) => Ed25519KeyPair::from_pkcs8(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let (key, bytes) = self.new_key()?;
                self.set_key(&bytes)?;
                return Ok(key);
            }
            Err(source) => return Err(IdentityError::File { path, source }),
        };
        pair.map(SplaydKey).map_err(|_| IdentityError::Key(path))
    }

    /// Makes a key, and returns it with the bytes for [`DataFolder::set_key`].
    pub fn new_key(&self) -> Result<(SplaydKey, Vec<u8>), IdentityError> {
        let failed = || IdentityError::Key(self.path.join("key.pk8"));
        let bytes = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).map_err(|_| failed())?;
        let pair = Ed25519KeyPair::from_pkcs8(bytes.as_ref()).map_err(|_| failed())?;
        Ok((SplaydKey(pair), bytes.as_ref().to_vec()))
    }

    /// Replaces the key.
    pub fn set_key(&self, bytes: &[u8]) -> Result<(), IdentityError> {
        write_private(&self.path.join("key.pk8"), bytes)
    }

    /// Returns the controller that was joined.
    pub fn controller(&self) -> Result<Option<JoinedController>, IdentityError> {
        let path = self.path.join("controller.json");
        match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map(Some)
                .map_err(|error| IdentityError::Controller { path, message: error.to_string() }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(IdentityError::File { path, source }),
        }
    }

    pub fn set_controller(&self, controller: &JoinedController) -> Result<(), IdentityError> {
        let bytes = serde_json::to_vec_pretty(controller).expect("three strings are JSON");
        write_private(&self.path.join("controller.json"), &bytes)
    }
}

/// Writes a file atomically; only its owner can read it.
fn write_private(path: &Path, bytes: &[u8]) -> Result<(), IdentityError> {
    let new = path.with_extension("new");
    let write = || {
        let mut file = private::create(&new)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        std::fs::rename(&new, path)
    };
    write().map_err(|source| IdentityError::File { path: path.to_owned(), source })
}

pub struct SplaydKey(Ed25519KeyPair);

impl std::fmt::Debug for SplaydKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SplaydKey({})", hex::encode(self.public()))
    }
}

impl SplaydKey {
    /// Public key, 32 bytes.
    pub fn public(&self) -> &[u8] {
        self.0.public_key().as_ref()
    }

    pub fn sign(&self, text: &[u8]) -> Vec<u8> {
        self.0.sign(text).as_ref().to_vec()
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_key_is_made_once_and_kept_private() {
        let folder = tempfile::tempdir().unwrap();
        let data = DataFolder::open(folder.path()).unwrap();
        let first = data.key().unwrap();
        assert_eq!(first.public(), data.key().unwrap().public());
        let mode = std::fs::metadata(folder.path().join("key.pk8")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert!(matches!(DataFolder::open(folder.path()), Err(IdentityError::InUse(_))));
    }

    #[test]
    fn a_damaged_key_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let data = DataFolder::open(folder.path()).unwrap();
        std::fs::write(folder.path().join("key.pk8"), "x").unwrap();
        assert!(
            data.key().unwrap_err().to_string().ends_with("not an Ed25519 key; remove it and join again")
        );
    }

    #[test]
    fn the_controller_is_saved() {
        let folder = tempfile::tempdir().unwrap();
        let data = DataFolder::open(folder.path()).unwrap();
        assert_eq!(data.controller().unwrap(), None);
        let controller =
            JoinedController { url: "https://a".into(), fingerprint: String::new(), splayd: "s1".into() };
        data.set_controller(&controller).unwrap();
        assert_eq!(data.controller().unwrap(), Some(controller));
    }
}
