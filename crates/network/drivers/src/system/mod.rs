//! The memory and the addresses that this process has on its machine.

pub mod addresses;
pub mod host;
pub mod memory;
