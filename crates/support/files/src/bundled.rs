//! The files of apps/, which are built into the command. They aren't the user's, so no stored result depends on them.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// The folder in which programs see the files of apps/. It doesn't exist on any disk.
pub const BUNDLED: &str = "/splay-bundled";

/// Returns a bundled file by its path in apps/.
pub type FindBundled = fn(&str) -> Option<&'static [u8]>;

static FIND: OnceLock<FindBundled> = OnceLock::new();
static COPY: OnceLock<PathBuf> = OnceLock::new();

/// Makes the bundled files appear in [`BUNDLED`].
pub fn provide(find: FindBundled) {
    FIND.get_or_init(|| find);
}

/// Says that the command has copied the bundled files to this folder.
pub fn note_copy(folder: &Path) {
    COPY.get_or_init(|| folder.to_owned());
}

/// The path in apps/ of a bundled file, or of its copy in the cache. `None` for any other file.
pub fn path_in_apps(path: &Path) -> Option<&str> {
    let in_cache = || path.strip_prefix(COPY.get()?).ok();
    path.strip_prefix(BUNDLED).ok().or_else(in_cache)?.to_str()
}

/// The content of a file in [`BUNDLED`].
pub(crate) fn content(path: &Path) -> Option<&'static [u8]> {
    FIND.get()?(path.strip_prefix(BUNDLED).ok()?.to_str()?)
}
