//! Loads C modules that were compiled for Lua 5.3.
//!
//! A module imports functions such as `lua_gettop`, and in this process those names belong to LuaJIT. We therefore load
//! an in-memory copy of the module whose imports carry the names from `c/symbols.h`.

use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::fs::{self, File};
use std::io::Write;
use std::os::fd::IntoRawFd;
use std::os::unix::ffi::OsStrExt;

use elf::ElfBytes;
use elf::endian::NativeEndian;
use rustix::fs::{MemfdFlags, memfd_create};

/// Returns the file offsets of the names that a library imports from Lua.
fn lua_imports(library: &[u8]) -> Option<Vec<usize>> {
    let file = ElfBytes::<NativeEndian>::minimal_parse(library).ok()?;
    let (symbols, names) = file.dynamic_symbol_table().ok()??;
    let mut offsets = Vec::new();
    for symbol in symbols.iter().filter(|symbol| symbol.is_undefined()) {
        let name = names.get_raw(symbol.st_name as usize).ok()?;
        if [&b"lua_"[..], b"luaL_", b"luaopen_"].iter().any(|prefix| name.starts_with(prefix)) {
            offsets.push(name.as_ptr().addr() - library.as_ptr().addr());
        }
    }
    Some(offsets)
}

/// Returns the path of the copy.
fn renamed_copy(path: &CStr) -> Option<CString> {
    let mut library = fs::read(OsStr::from_bytes(path.to_bytes())).ok()?;
    for offset in lua_imports(&library)? {
        library[offset..offset + 3].copy_from_slice(b"l53");
    }
    let mut copy = File::from(memfd_create(c"lua53-module", MemfdFlags::CLOEXEC).ok()?);
    copy.write_all(&library).ok()?;
    // The descriptor stays open, because the dynamic linker would take the next module with this path for the same one.
    CString::new(format!("/proc/self/fd/{}", copy.into_raw_fd())).ok()
}

#[unsafe(no_mangle)]
unsafe extern "C" fn l53_dlopen(path: *const c_char, flags: c_int) -> *mut c_void {
    // SAFETY: the arguments are those of `dlopen`.
    unsafe {
        match renamed_copy(CStr::from_ptr(path)) {
            Some(copy) => libc::dlopen(copy.as_ptr(), flags),
            // This loads nothing, but makes `dlerror` say what is wrong with the file.
            None => libc::dlopen(path, flags | libc::RTLD_NOLOAD),
        }
    }
}
