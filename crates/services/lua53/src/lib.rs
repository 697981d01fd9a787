//! The reference implementation of Lua 5.3, linked beside LuaJIT.
//!
//! Ceph's object classes and nbdkit's plugins are written for Lua 5.3, and depend on its 64-bit integers and its
//! libraries. They run in one of two kinds of state: a [`Sandbox`] is deterministic and has a budget, whereas an
//! [`Interpreter`] has every standard library and no limits. `c/config.h` adapts Lua's sources to both.
//!
//! The interpreter's symbols are renamed, because LuaJIT uses the same ones.

pub mod bridge;
mod c_modules;
mod ffi;
mod file_names;
mod interpreter;
pub mod sandbox;
pub mod spellings;
mod stack;
mod unwind;

pub use ffi::{NativeFunction, REGISTRY, State};
pub use interpreter::Interpreter;
pub use sandbox::Sandbox;
pub use stack::{Bytecode, NativeResult, Stack, enter};
