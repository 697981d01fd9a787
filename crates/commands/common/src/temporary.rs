//! Folders that a command removes before it ends.

use std::path::{Path, PathBuf};

use crate::failure::Failure;

/// A temporary folder that is removed when dropped.
pub struct TemporaryFolder(PathBuf);

impl TemporaryFolder {
    pub fn create(what: &str) -> Result<TemporaryFolder, Failure> {
        let name = format!("splay-{what}-{}-{:08x}", std::process::id(), rand::random::<u32>());
        let path = std::env::temp_dir().join(name);
        match std::fs::create_dir_all(&path) {
            Ok(()) => Ok(TemporaryFolder(path)),
            Err(source) => Err(Failure::Write { path, source }),
        }
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        // A remaining folder does no harm.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
