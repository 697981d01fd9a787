//! Names files in error texts relative to the program's folder.
//!
//! Programs catch errors and send their texts to each other. If a text began with the path as it was typed, `splay sim app.lua` and
//! `splay sim study/app.lua` would send messages of different sizes, and give different results. But programs also find their data
//! through `arg[0]` and `debug.getinfo`, so chunks keep their paths. Only the position in an error or a traceback is renamed, when
//! LuaJIT writes it. Before an error reaches the user, [`with_paths`] undoes that.

use std::collections::BTreeMap;
use std::ffi::{CStr, c_char};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use splay_files::paths::{folder_of, plain, without_parents};

use crate::program::Program;

/// `LUA_IDSIZE`: the room for a name, including its final zero.
const NAME_BYTES: usize = 60;

static NAMES: Mutex<Names> = Mutex::new(Names { folders: None, by_path: BTreeMap::new() });

struct Names {
    /// `None`: errors name files by their paths, as they do in plain Lua.
    folders: Option<Folders>,
    /// The files that were loaded. Libraries aren't among them, even if their names look like paths in the program's folder.
    by_path: BTreeMap<String, String>,
}

struct Folders {
    /// As it was typed.
    program: PathBuf,
    working: PathBuf,
}

fn names() -> MutexGuard<'static, Names> {
    NAMES.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Folders {
    /// A file outside the program's folder keeps the name that the program gave it.
    fn name_of(&self, path: &str) -> String {
        let absolute = without_parents(&self.working.join(path));
        let name = match Path::new(path).strip_prefix(&self.program) {
            // This also covers a path that leaves the folder again, such as `study/../common/util.lua`.
            Ok(within) => within,
            Err(_) => {
                let folder = without_parents(&self.working.join(&self.program));
                absolute.strip_prefix(folder).unwrap_or(plain(Path::new(path)))
            }
        };
        name.to_string_lossy().into_owned()
    }
}

/// Starts to name files relative to this program's folder. A replay passes the working folder of the recorded run.
pub fn use_folder_of(program: &Program, working_folder: &Path) {
    let folder = folder_of(Path::new(&program.name)).to_owned();
    names().folders = Some(Folders { program: folder, working: working_folder.to_owned() });
    splay_luajit::rename_files_in_errors(rename);
    note_file(&program.name);
}

/// The name of a file in an error text.
pub(crate) fn name_of(path: &str) -> String {
    names().folders.as_ref().map_or_else(|| path.to_owned(), |folders| folders.name_of(path))
}

/// Notes a file whose chunk is called `@path`.
pub(super) fn note_file(path: &str) {
    let mut names = names();
    let Some(folders) = &names.folders else { return };
    let mut name = folders.name_of(path);
    if name.len() >= NAME_BYTES {
        // As LuaJIT does it.
        name = format!("...{}", &name[name.ceil_char_boundary(name.len() - (NAME_BYTES - 4))..]);
    }
    names.by_path.insert(path.to_owned(), name);
}

/// Replaces LuaJIT's short name of a chunk, if the chunk is one of the program's files.
///
/// # Safety
/// `name` has room for [`NAME_BYTES`], and `chunk` is a C string.
unsafe extern "C" fn rename(name: *mut c_char, chunk: *const c_char) {
    // SAFETY: as promised by the caller.
    let chunk = unsafe { CStr::from_ptr(chunk) }.to_bytes();
    let Some(Ok(path)) = chunk.strip_prefix(b"@").map(str::from_utf8) else { return };
    if let Some(short) = names().by_path.get(path) {
        // SAFETY: as promised by the caller.
        let name = unsafe { std::slice::from_raw_parts_mut(name.cast::<u8>(), NAME_BYTES) };
        name[..short.len()].copy_from_slice(short.as_bytes());
        name[short.len()] = 0;
    }
}

/// Turns the positions in an error text back into paths that the user can open.
pub fn with_paths(error: &str) -> String {
    let names = names();
    let is_separator = |c: char| c.is_whitespace() || "(<'\"`".contains(c);
    let mut text = String::new();
    for (index, part) in error.split(':').enumerate() {
        // A line number follows the name, except in some lines of a traceback.
        if index > 0 && (part.starts_with(|c: char| c.is_ascii_digit()) || part.starts_with(" in ")) {
            let is_last_word = |name: &str| {
                text.strip_suffix(name).is_some_and(|before| before.chars().last().is_none_or(is_separator))
            };
            let files = names.by_path.iter().filter(|(_, name)| is_last_word(name));
            if let Some((path, name)) = files.max_by_key(|(_, name)| name.len()) {
                text.truncate(text.len() - name.len());
                text.push_str(path);
            }
        }
        if index > 0 {
            text.push(':');
        }
        text.push_str(part);
    }
    text
}
