//! Runs SPLAY applications: one [`mlua`] LuaJIT state per instance, a coroutine scheduler,
//! native libraries, limits. Knows no daemon, no controller and no HTTP.

pub mod codec;
pub mod compat;
pub mod core;
pub mod disk;
pub mod disk_share;
pub mod driver;
pub mod emulation;
pub mod fork;
pub mod host;
pub mod memory;
pub mod mirror;
pub mod opened_files;
pub mod perimeter;
pub mod program;
pub mod real;
pub mod registry;
pub mod requires;
pub mod scheduler;
pub mod signals;
pub mod standalone;
pub mod vm;
pub mod worker;

#[cfg(test)]
use splay_lualib as _;

pub use vm::profiler as profile;

use splay_luajit as _;
