//! Recognises the messages, remote calls and steps of a simulation.

pub mod calls;
mod message;
pub mod payload;
pub mod points;
mod transfers;
