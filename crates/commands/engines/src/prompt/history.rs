//! The file with the history of typed lines. Only its owner can read it, because lines may contain secrets.

use std::fs::{DirBuilder, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::PathBuf;

/// Creates the file and its folder if they are missing, and removes the permissions of other users.
pub fn create_file() -> io::Result<Option<PathBuf>> {
    let Some(state) = splay_common::xdg::state_folder() else { return Ok(None) };
    let path = state.join("splay/history");
    let folder = path.parent().expect("it is in a folder");
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let file = OpenOptions::new().append(true).create(true).mode(0o600).open(&path)?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    Ok(Some(path))
}
