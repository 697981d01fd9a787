//! The reference of the Lua libraries: annotations in their sources, the catalogue of all modules, and the
//! pages and stubs generated from them.

#![forbid(unsafe_code)]

pub mod annotations;
pub mod catalogue;
pub mod generate;

#[cfg(test)]
use splay_lualib as _;
