//! Folders that a command removes before it ends.

use std::path::Path;

use tempfile::TempDir;

use crate::failure::Failure;

/// A temporary folder that only this user can enter. It is removed when dropped.
pub struct TemporaryFolder(TempDir);

impl TemporaryFolder {
    pub fn create(what: &str) -> Result<TemporaryFolder, Failure> {
        let folder = splay_files::private::temporary_folder(&std::env::temp_dir(), &format!("splay-{what}-"));
        folder.map(TemporaryFolder).map_err(|source| Failure::Write { path: std::env::temp_dir(), source })
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}
