//! Prints a run and writes its results folder. An engine only produces reports. It hands them to a [`RunSink`], which decides
//! when the run stops and passes each event to the reporters, so all engines have the same output. This crate knows no Lua.

#![forbid(unsafe_code)]

pub mod across_runs;
pub mod attendance;
pub mod check_results;
pub mod conditions;
pub mod counted;
pub mod counters;
pub mod coverage;
mod event_log;
pub mod histories;
pub mod history_files;
pub mod instance_set;
pub mod job_checks;
pub mod kinds;
mod log_limit;
mod logs;
pub mod machines;
pub mod measures;
pub mod page;
mod participation;
pub mod perfetto;
pub mod population;
pub mod progress;
pub mod protobuf;
mod repeats;
pub mod reporter;
pub mod requests;
pub mod results;
pub mod run_state;
mod samples;
pub mod script_audit;
pub mod seeds;
mod sink;
pub mod summary;
pub mod terminal;
pub mod traffic;
pub mod views;
pub mod warnings;

pub use sink::RunSink;
