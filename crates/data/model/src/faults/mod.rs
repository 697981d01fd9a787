//! Faults: disturbances that a script orders, and their effect on packets. Pure: one implementation for the
//! simulated network and for the emulated one.

mod fault;
mod node_set;
pub mod packets;
mod support;

pub use fault::{CrashMode, Fault, FaultError, LinkSet, TOLERATED_DELAY};
pub use node_set::NodeSet;
