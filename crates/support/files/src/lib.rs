//! The user's files: which version a command reads, and how each run used them.
//!
//! Nobody can tell in advance which files a program will use, so every access passes through this crate, which keeps one `record`
//! with an entry for each file. Four modules fill it in:
//!
//! * [`snapshot`] chooses the version, and keeps a copy of it in the `store` that the command's processes share.
//! * [`code`] notes the Lua files that are loaded.
//! * [`uses`] notes what programs read, write and list.
//! * [`shell`] notes what their shell commands name and change.
//!
//! Whatever outlives the process is a query on that record. [`saved`] gives the files that a recording must contain. [`staleness`]
//! gives the hashes on which a stored result depends, and with them the files that belong in its archive.

pub mod bundled;
pub mod caller;
pub mod code;
mod file_state;
mod listing;
pub mod mirror;
pub mod paths;
pub mod private;
mod record;
pub mod saved;
pub mod shell;
mod size_limit;
pub mod snapshot;
pub mod staleness;
mod store;
mod temporary;
pub mod uses;

pub use file_state::{Stamp, Use};
pub use size_limit::SizeLimit;
