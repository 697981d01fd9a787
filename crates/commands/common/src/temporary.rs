//! Folders that a command removes before it ends.

use std::path::Path;

use tempfile::TempDir;

use crate::failure::Failure;

/// A temporary folder that is removed when dropped.
pub struct TemporaryFolder(TempDir);

impl TemporaryFolder {
    pub fn create(what: &str) -> Result<TemporaryFolder, Failure> {
        let folder = TempDir::with_prefix(format!("splay-{what}-"));
        folder.map(TemporaryFolder).map_err(|source| Failure::Write { path: std::env::temp_dir(), source })
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}
