//! Runs SPLAY applications on LuaJIT. From the bottom up: [`vm`] has the state and the threads of an instance, [`codec`] turns Lua
//! values into bytes, [`natives`] has the modules behind the libraries, and a [`worker`] runs many instances over one driver.

pub mod c_modules;
pub mod codec;
mod file_notes;
pub mod fork;
pub mod host;
pub mod memory;
pub mod natives;
pub mod program;
pub mod requires;
pub mod signals;
pub mod standalone;
pub mod text;
pub mod vm;
pub mod worker;

#[cfg(test)]
use splay_lualib as _;

use natives::BUILTINS;
pub use vm::inspection::profiler as profile;
pub use vm::loading::registry;

use splay_luajit as _;
