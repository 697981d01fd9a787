//! Stands in for the functions of the C library that use a file by its name, and passes the name to
//! [`splay_runtime::opened_files`]. LuaJIT, the runtime, C modules and `ffi` all call these functions. `build.rs` gives each
//! hook the names of the functions that it replaces.

use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::LazyLock;

use libc::{AT_FDCWD, FILE, mode_t};
use splay_runtime::opened_files::{self, Use};

/// Calls the C library's own function of a name.
macro_rules! call_original {
    ($name:literal, $signature:ty, $($argument:expr),*) => {{
        static ORIGINAL: LazyLock<$signature> = LazyLock::new(|| {
            // SAFETY: the C library has a function of this name and signature.
            unsafe { std::mem::transmute::<*mut c_void, $signature>(libc::dlsym(libc::RTLD_NEXT, $name.as_ptr())) }
        });
        ORIGINAL($($argument),*)
    }};
}

/// # Safety
/// `text` is null or a C string that outlives the result.
unsafe fn bytes<'a>(text: *const c_char) -> &'a [u8] {
    // SAFETY: as promised by the caller.
    if text.is_null() { b"" } else { unsafe { CStr::from_ptr(text) }.to_bytes() }
}

fn note(name: &[u8], file_use: Use) {
    if !name.is_empty() {
        opened_files::note(Path::new(OsStr::from_bytes(name)), file_use);
    }
}

fn use_of_mode(mode: &[u8]) -> Use {
    match (mode.first(), mode.contains(&b'+')) {
        (Some(b'w'), _) | (Some(b'a'), false) => Use::Write,
        (_, true) => Use::Update,
        (_, false) => Use::Read,
    }
}

fn use_of_flags(flags: c_int) -> Use {
    match flags & libc::O_ACCMODE {
        libc::O_RDONLY => Use::Read,
        libc::O_RDWR if flags & libc::O_TRUNC == 0 => Use::Update,
        _ => Use::Write,
    }
}

/// Linux passes the optional `mode` as it passes a third argument. The kernel ignores it unless the call creates a file.
#[unsafe(no_mangle)]
unsafe extern "C" fn splay_open(name: *const c_char, flags: c_int, mode: mode_t) -> c_int {
    // SAFETY: the arguments are those of `open`.
    unsafe {
        note(bytes(name), use_of_flags(flags));
        libc::openat64(AT_FDCWD, name, flags, mode)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_fopen(name: *const c_char, mode: *const c_char) -> *mut FILE {
    // SAFETY: the arguments are those of `fopen`.
    unsafe {
        note(bytes(name), use_of_mode(bytes(mode)));
        call_original!(
            c"fopen64",
            unsafe extern "C" fn(*const c_char, *const c_char) -> *mut FILE,
            name,
            mode
        )
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_rename(old: *const c_char, new: *const c_char) -> c_int {
    // SAFETY: the arguments are those of `rename`.
    unsafe {
        // `os.rename(name, name)` is Lua's usual test for a file.
        note(bytes(old), Use::Update);
        note(bytes(new), if bytes(old) == bytes(new) { Use::Update } else { Use::Write });
        libc::renameat(AT_FDCWD, old, AT_FDCWD, new)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_unlink(name: *const c_char) -> c_int {
    // SAFETY: the argument is that of `unlink`.
    unsafe {
        note(bytes(name), Use::Write);
        libc::unlinkat(AT_FDCWD, name, 0)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_remove(name: *const c_char) -> c_int {
    // SAFETY: the argument is that of `remove`.
    unsafe {
        note(bytes(name), Use::Write);
        call_original!(c"remove", unsafe extern "C" fn(*const c_char) -> c_int, name)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_system(command: *const c_char) -> c_int {
    // SAFETY: the argument is that of `system`.
    unsafe {
        opened_files::note_command(bytes(command));
        call_original!(c"system", unsafe extern "C" fn(*const c_char) -> c_int, command)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn splay_popen(command: *const c_char, mode: *const c_char) -> *mut FILE {
    // SAFETY: the arguments are those of `popen`.
    unsafe {
        opened_files::note_command(bytes(command));
        call_original!(
            c"popen",
            unsafe extern "C" fn(*const c_char, *const c_char) -> *mut FILE,
            command,
            mode
        )
    }
}

/// Gets only the calls of this program: `dlopen` searches the folders of its caller, so libraries must call it directly.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_dlopen(name: *const c_char, flags: c_int) -> *mut c_void {
    // SAFETY: the arguments are those of `dlopen`.
    unsafe {
        // Any other name is that of a system library.
        if bytes(name).contains(&b'/') {
            note(bytes(name), Use::Read);
        }
        call_original!(c"dlopen", unsafe extern "C" fn(*const c_char, c_int) -> *mut c_void, name, flags)
    }
}
