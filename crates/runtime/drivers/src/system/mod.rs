//! What this process has on its machine: addresses, a clock, storage and memory.

pub mod addresses;
pub mod clock;
pub mod descriptors;
pub mod file_system;
pub mod host;
pub mod memory;
pub mod port_claims;
pub mod refused_writes;
pub mod signals;
pub mod stalls;
