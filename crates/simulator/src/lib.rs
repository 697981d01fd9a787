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
//!
//! The simulator replaces each source of differences between two processes:
//!
//! * clocks (`os.time`, `os.clock`, `os.date`, `misc.time`): the virtual clock, from 2000-01-01T00:00:00Z;
//!   the time zone is UTC.
//! * order of `pairs`; `tostring` of objects: depend only on the seed and on what the instance has done (see
//!   `crates/runtime/luajit/keys.h`).
//! * `math.random`, seeded or not; `crypto.rand`; keys of remote calls: derived from `--seed` and the
//!   instance's position.
//! * garbage collection, `__gc`, weak tables, `collectgarbage("count")`: follow the heap, so SPLAY's own libraries
//!   never let them affect a run.
//! * `os.getenv`: nil: there is no environment.
//! * `os.setlocale`: the locale is C.
//! * duration of reading and writing files: 0.
//! * `os.tmpname`: `/tmp/splay-sim-<position>-<count>`; the file is not created.
//! * names, addresses, ports: those of the simulated network.
//! * threads of the operating system: a single one runs everything.
//! * events at the same instant: happen in the order in which they were caused.

#![forbid(unsafe_code)]

mod addresses;
pub mod causes;
mod disks;
pub mod dissect;
mod driver;
mod entry;
pub mod message_log;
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
pub use network::NetworkConfig;
pub use program::simulate_program;
pub use simulation::{Simulation, SimulationConfig};
pub use time::Time;
