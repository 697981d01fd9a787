//! Messages between the three programs: the controller's HTTP API, the session between splayd and controller,
//! submissions, join tokens and log lines. Pure.

#![forbid(unsafe_code)]

pub mod api;
pub mod instant;
pub mod job_reports;
pub mod join;
pub mod log_lines;
pub mod release;
pub mod session;
pub mod submission;
