//! The engines of the `splay` command. [`run`] uses real sockets, [`sim`] virtual time,
//! [`replay`] repeats a recording, and [`job`] describes a run on a testbed. This crate knows no experiment, no hunt and no
//! controller.
//!
//! Each module uses only those after it: `replay`, `sim`, `job`, `run`, `prompt`, `report`, `spec`, `input`.

pub mod held_appends;
pub mod input;
pub mod job;
pub mod memory_guard;
pub mod prompt;
pub mod replay;
pub mod report;
pub mod run;
pub mod sim;
pub mod spec;

#[cfg(test)]
use splay_lualib as _;
