//! The user's files: which version a command reads, and how each run used them.

pub mod caller;
mod file_state;
pub mod lua_files;
pub mod mirror;
pub mod opened_files;
pub mod snapshot;
