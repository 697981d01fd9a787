//! The file with the history of typed lines. Only its owner can read it, because lines may contain secrets.

use std::io;
use std::path::PathBuf;

use splay_files::private;

/// Creates the file and its folder if they are missing, and removes the permissions of other users.
pub fn create_file() -> io::Result<Option<PathBuf>> {
    let Some(state) = splay_common::xdg::state_folder() else { return Ok(None) };
    let path = state.join("splay/history");
    let folder = path.parent().expect("it is in a folder");
    private::create_folder(folder)?;
    private::append(&path)?;
    Ok(Some(path))
}
