//! Loads C modules that were compiled for Lua 5.3.
//!
//! A module imports functions such as `lua_gettop`, and in this process those names belong to LuaJIT. We therefore load
//! an in-memory copy of the module whose imports carry the names from `c/symbols.h`. The libraries that it links to may
//! call Lua too, as LuaSocket does for LuaSec. They get copies of their own, and the module's copy links to those.

mod library;

use std::collections::BTreeMap;
use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::fs::{self, File};
use std::io::Write;
use std::os::fd::IntoRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use elf::abi::{DT_NEEDED, DT_RPATH, DT_RUNPATH};
use rustix::fs::{MemfdFlags, memfd_create};

use self::library::Library;

/// Where the dynamic linker looks last.
const SYSTEM_FOLDERS: [&str; 4] = ["/lib64", "/usr/lib64", "/lib", "/usr/lib"];

/// The copy of each library, by its canonical path, or `None` if it needs no copy. A library that's both a module and
/// another module's dependency must be loaded only once, or it would have two sets of variables.
type Copies = BTreeMap<PathBuf, Option<PathBuf>>;

static COPIES: Mutex<Copies> = Mutex::new(BTreeMap::new());

/// Whether a name belongs to the C interface of either Lua. A library's own functions may have the same prefixes.
fn is_lua_function(name: &[u8]) -> bool {
    let is_exported = |name: Vec<u8>| {
        // SAFETY: only looks up a C string.
        CString::new(name)
            .is_ok_and(|name| !unsafe { libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr()) }.is_null())
    };
    [&b"lua_"[..], b"luaL_", b"luaopen_"].iter().any(|prefix| name.starts_with(prefix))
        && (is_exported([b"l53", &name[3..]].concat()) || is_exported(name.to_vec()))
}

/// Splits a search path, in which `$ORIGIN` is the folder of the library at `path`.
fn folders(list: &[u8], path: &Path) -> Vec<PathBuf> {
    let origin = path.parent().unwrap_or(path).to_string_lossy();
    let list = String::from_utf8_lossy(list).replace("${ORIGIN}", &origin).replace("$ORIGIN", &origin);
    list.split(':').filter(|folder| !folder.is_empty()).map(PathBuf::from).collect()
}

/// Finds a dependency as the dynamic linker does: in the given folders, in its cache, and then in the system's folders.
fn find(name: &Path, folders: &[PathBuf], user: &Library) -> Option<PathBuf> {
    if name.components().count() > 1 {
        return Some(name.to_owned());
    }
    let cache = fs::read("/etc/ld.so.cache").unwrap_or_default();
    let cached = cache.split(|&byte| byte == 0).map(|text| Path::new(OsStr::from_bytes(text)));
    let cached = cached.filter(|path| path.is_absolute() && path.ends_with(name)).map(Path::to_owned);
    let system = SYSTEM_FOLDERS.iter().map(|folder| Path::new(folder).join(name));
    folders
        .iter()
        .map(|folder| folder.join(name))
        .chain(cached)
        .chain(system)
        .find(|path| user.can_link(path))
}

/// Returns the path of a library's copy, or `None` if neither it nor its dependencies call Lua. `inherited` lists the
/// DT_RPATH folders of the libraries that led to it.
fn copy_of(path: &Path, inherited: &[PathBuf], copies: &mut Copies) -> Option<PathBuf> {
    let (path, key) = (std::path::absolute(path).ok()?, path.canonicalize().ok()?);
    if let Some(copy) = copies.get(&key) {
        return copy.clone();
    }
    let mut library = Library::read(&path)?;
    // This also ends the search if libraries depend on each other.
    copies.insert(key.clone(), None);
    let listed = |tag| library.strings(tag).iter().flat_map(|list| folders(list, &path)).collect::<Vec<_>>();
    let (rpath, runpath) = ([&listed(DT_RPATH), inherited].concat(), listed(DT_RUNPATH));
    let variable = folders(std::env::var_os("LD_LIBRARY_PATH").unwrap_or_default().as_bytes(), &path);
    let searched =
        if runpath.is_empty() { [&rpath[..], &variable] } else { [&variable[..], &runpath] }.concat();

    let mut needs_copy = library.rename_imports(is_lua_function)?;
    let mut links = BTreeMap::new();
    for name in library.strings(DT_NEEDED) {
        let Some(found) = find(Path::new(OsStr::from_bytes(&name)), &searched, &library) else { continue };
        if let Some(copy) = copy_of(&found, &rpath, copies) {
            needs_copy = true;
            links.insert(name, copy);
        } else if searched.iter().any(|folder| found.parent() == Some(folder)) {
            // The copy has another `$ORIGIN`.
            links.insert(name, found);
        }
    }
    if !needs_copy {
        return None;
    }
    let copy = library.relink(&links).and_then(|bytes| store(&bytes));
    // Even if the copy has failed, the original must not be loaded, because it would call LuaJIT.
    let copy = copy.unwrap_or_else(|| format!("{} (can't be adapted to Lua 5.3)", path.display()).into());
    copies.insert(key, Some(copy.clone()));
    Some(copy)
}

/// Puts a library into an in-memory file, and returns that file's path.
fn store(library: &[u8]) -> Option<PathBuf> {
    let mut file = File::from(memfd_create(c"lua53-module", MemfdFlags::CLOEXEC).ok()?);
    file.write_all(library).ok()?;
    // The descriptor stays open, because the dynamic linker would take the next module with this path for the same one.
    Some(format!("/proc/self/fd/{}", file.into_raw_fd()).into())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn l53_dlopen(name: *const c_char, flags: c_int) -> *mut c_void {
    // SAFETY: the arguments are those of `dlopen`.
    unsafe {
        let path = Path::new(OsStr::from_bytes(CStr::from_ptr(name).to_bytes()));
        let mut copies = COPIES.lock().unwrap_or_else(PoisonError::into_inner);
        let copy =
            copy_of(path, &[], &mut copies).and_then(|copy| CString::new(copy.as_os_str().as_bytes()).ok());
        match copy {
            Some(copy) => libc::dlopen(copy.as_ptr(), flags),
            None if path.canonicalize().is_ok_and(|key| copies.contains_key(&key)) => {
                libc::dlopen(name, flags)
            }
            // This loads nothing, but makes `dlerror` say what is wrong with the file.
            None => libc::dlopen(name, flags | libc::RTLD_NOLOAD),
        }
    }
}
