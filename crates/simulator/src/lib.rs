//! The deterministic driver: a virtual clock and an in-memory network behind [`splay_drivers::driver::Driver`].
//!
//! The same program, options and seed give the same run, byte for byte. These rules ensure it; this crate's
//! `clippy.toml` enforces most of them:
//!
//! 1. Time is a number in [`VirtualDriver`] that only `poll` moves. This crate reads no clock.
//! 2. Random numbers come from generators with seeds of the run: one for the programs, one for each pair of hosts. So
//!    the packets of one pair do not change the random numbers of another.
//! 3. Iteration follows an order that the programs determine: slabs, queues and B-trees, never a hash map. Two events
//!    at the same time happen in the order in which they were scheduled.
//! 4. One thread. Other threads can only cause a [`Wake::External`], which moves no time and touches no socket.
//! 5. There is no I/O inside [`network`]: a call changes the state and schedules events.
//!
//! [`Wake::External`]: splay_drivers::driver::Wake::External

mod addresses;
pub mod causes;
mod disks;
mod driver;
mod entry;
pub mod model;
pub mod network;
pub mod observer;
mod program;
pub mod recording;
pub mod simulation;
pub mod steps;
mod time;

#[cfg(test)]
use splay_lualib as _;

pub use driver::{EPOCH, VirtualDriver, VirtualWaker};
pub use model::ModelConfig;
pub use network::{NetworkConfig, TcpModel};
pub use program::simulate_program;
pub use simulation::{Simulation, SimulationConfig};
pub use time::Time;
