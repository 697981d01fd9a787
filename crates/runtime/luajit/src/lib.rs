//! LuaJIT as SPLAY needs it: `build.rs` compiles it with the changes and options that simulations and the watchdog rely on.
//! `mlua` finds its functions here. Every crate that uses `mlua` names this one: `use splay_luajit as _;`.
//!
//! LuaJIT lets a program yield across `pcall`, iterators and metamethods. The price is that SPLAY is tied to
//! one version of it: the runtime reads its memory and rewrites its bytecode, and `luajit.patch` has to be
//! carried over to each new one.
//!
//! The patch keeps the order of `pairs` independent of the heap (see `keys.h`), and skips the few
//! optimizations in which compiled code differs from the interpreter. Editing a library therefore can't
//! reorder a user's tables, and a simulation can choose its collector and compiler for speed alone. The patch
//! also refuses bit operators and conversions that would lose bits, and lets a coroutine wait during a debug
//! hook.

use std::ffi::c_char;
use std::sync::atomic::{AtomicPtr, Ordering};

// Only a dependency for the sake of its features; see the workspace's manifest.
use bstr as _;

pub mod frames;
pub mod keys;
mod maths;

/// Opcodes, constants and offsets from LuaJIT's headers, under their C names. `GCtab_array` is the offset of that field.
#[allow(non_upper_case_globals)]
pub mod headers {
    include!(concat!(env!("OUT_DIR"), "/headers.rs"));
}

/// Fails the build unless a Rust struct has the offsets, and optionally the size, that [`headers`] gives.
#[macro_export]
macro_rules! assert_layout {
    ($mirror:ident { $($field:ident: $offset:ident),* $(,)? } $(size = $size:ident)?) => {
        $(const _: () = assert!(std::mem::offset_of!($mirror, $field) == $crate::headers::$offset);)*
        $(const _: () = assert!(size_of::<$mirror>() == $crate::headers::$size);)?
    };
}

unsafe extern "C" {
    /// LuaJIT has a function named after its version.
    #[link_name = "luaJIT_version_2_1_1794386141"]
    fn version();

    /// Defined in luajit.patch.
    safe static splay_rename_in_error: AtomicPtr<()>;
}

/// Lets `rename` overwrite a chunk's short name in errors and in `lua_getinfo`, from which tracebacks are made. It doesn't affect
/// `debug.getinfo`.
pub fn rename_files_in_errors(rename: unsafe extern "C" fn(name: *mut c_char, chunk: *const c_char)) {
    splay_rename_in_error.store(rename as *mut (), Ordering::Release);
}

/// Refers to the one version whose memory layout `splay-runtime` knows: a program with another one does not link.
#[used]
static VERSION: unsafe extern "C" fn() = version;
