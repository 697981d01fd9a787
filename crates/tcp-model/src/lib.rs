//! The timing of connections and of limited links. The simulator and the emulation on real sockets share this crate, so
//! that both follow one model. It has no clock, socket or random generator.

pub mod byte_queue;
pub mod fifo;
pub mod link_queue;
pub mod tcp;

/// A time or a duration in nanoseconds.
pub type Nanos = u64;
