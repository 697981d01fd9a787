//! The world of an instance, without Lua: the [`driver::Driver`] trait for time and sockets, the driver of [`real`] sockets, the
//! [`emulation`] of networks in front of it, and the [`disk`] of a simulated instance.

pub mod disk;
pub mod disk_share;
pub mod driver;
pub mod emulation;
pub mod real;
pub mod system;
