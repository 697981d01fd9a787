//! Creates the folders that hold a controller's secrets. The command's umask protects the files that it puts anywhere else.

use std::fs::{DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use tempfile::TempDir;

const OWNER_ONLY: u32 = 0o700;

/// Creates a folder that only its owner can enter, or closes one that exists.
pub fn create(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(OWNER_ONLY).create(folder)?;
    match std::fs::set_permissions(folder, Permissions::from_mode(OWNER_ONLY)) {
        // A volume of Kubernetes belongs to root. The files in it are private instead.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        closed => closed,
    }
}

/// Creates one with a new name for unfinished files, so that they can't replace anybody's.
pub fn scratch_in(parent: &Path, prefix: &str) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(OWNER_ONLY)).tempdir_in(parent)
}
