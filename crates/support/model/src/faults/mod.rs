//! Faults: disturbances that a script orders, and their effect on packets. Pure: one implementation for the
//! simulated network and for the emulated one.

mod active;
mod bursts;
mod fault;
mod kind;
mod link_rate;
mod node_set;
pub mod packets;
mod rate_schedule;
mod table;

pub use active::ActiveFaults;
pub use bursts::{Bursts, BurstyLoss};
pub use fault::{CrashMode, Fault, FaultError, LinkSet, TOLERATED_DELAY};
pub use kind::FaultKind;
pub use link_rate::{Direction, LinkRate, RateTrace, TraceColumn, TraceSource};
pub use node_set::NodeSet;
pub use rate_schedule::{AccessSchedules, RateRule, RateSchedule};
pub use table::{Effect, Row, Targets};
