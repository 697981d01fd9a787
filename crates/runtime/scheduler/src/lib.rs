//! The pure parts of the scheduler: threads, timers, events, CPU shares. No Lua, no I/O, no clock;
//! the runtime drives them.

#![forbid(unsafe_code)]

pub mod calendar;
pub mod events;
pub mod processor;
pub mod share;
pub mod threads;
pub mod timers;
