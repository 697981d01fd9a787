//! Notices when the disk has no room for an instance's files. `build.rs` links these hooks.

use std::ffi::c_char;

use libc::FILE;
use splay_drivers::system::refused_writes;

splay_drivers::hook_stream_writes!();

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_fopen64(name: *const c_char, mode: *const c_char) -> *mut FILE {
    unsafe extern "C" {
        fn __real_fopen64(name: *const c_char, mode: *const c_char) -> *mut FILE;
    }
    // SAFETY: the arguments are those of `fopen`.
    let stream = unsafe { __real_fopen64(name, mode) };
    if stream.is_null() {
        refused_writes::note_last_error();
    }
    stream
}
