//! The engines of the `splay` command, and everything that they share. [`run`] uses real sockets, [`sim`] virtual time,
//! and [`replay`] repeats a recording. This crate knows no experiment, no hunt and no controller.
//!
//! Each module uses only those after it: `replay`, `sim`, `run`, `prompt`, `report`, `input`,
//! `pool`, `interrupt`, `temporary`, `failure`, `shipped`, `excerpt`.

pub mod excerpt;
pub mod failure;
pub mod hints;
pub mod input;
pub mod interrupt;
pub mod memory_guard;
pub mod pool;
pub mod prompt;
pub mod replay;
pub mod report;
pub mod run;
pub mod shipped;
pub mod sim;
pub mod temporary;

#[cfg(test)]
use splay_lualib as _;
