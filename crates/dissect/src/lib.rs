//! Recognises the messages, remote calls and steps of a simulation. A hunt calls it at every step, so every profile optimises
//! this crate, unlike the large `splay-engines`.

pub mod calls;
mod message;
pub mod payload;
pub mod points;
