//! What all commands of `splay` share, whether or not they run a program: errors and their hints, child processes, temporary
//! folders, and the files of programs and of the bundled applications.

pub mod excerpt;
pub mod failure;
pub mod hints;
pub mod interrupt;
pub mod opened_files;
pub mod pool;
pub mod program_files;
pub mod shell;
pub mod shipped;
pub mod snapshot;
pub mod temporary;
pub mod xdg;

#[cfg(test)]
use splay_lualib as _;
