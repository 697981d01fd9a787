//! Generates and measures traffic between a server and its clients: `tcp_stream`, `tcp_rr`, `tcp_crr`, `udp_stream`,
//! `udp_rr`. The flows run in threads of their own over epoll. [`run`] runs one test and returns its [`Outcome`].
//! [`hooks`] can take part in opening, closing, reading and writing of every socket; [`lua`] has those written in Lua.
//! This module knows no instance, job or driver.

mod control;
mod error;
mod figures;
pub mod hooks;
pub mod lua;
mod net;
mod options;
mod outcome;
mod run;
mod samples;
mod signal;
mod worker;

#[cfg(test)]
mod tests;

pub use error::Error;
pub use figures::{Latency, correlation};
pub use options::{Allowance, Family, Options, Workload, parse_rate};
pub use outcome::{Figures, Outcome};
pub use run::run;
pub use samples::{Sample, Usage};
pub use signal::Stop;
