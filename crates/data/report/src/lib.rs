//! The reports of instances, and what becomes of them. An engine is only a source of reports: it hands them to a [`RunSink`],
//! which decides when the run stops, prints it, and writes its results folder. This crate knows no Lua.

pub mod check_results;
pub mod checks;
pub mod counters;
mod description;
mod end_reason;
pub mod event;
mod event_log;
mod histories;
pub mod instance_set;
mod kinds;
mod logs;
pub mod machines;
pub mod measures;
pub mod perfetto;
pub mod population;
pub mod progress;
pub mod protobuf;
mod repeats;
mod report;
pub mod reporter;
pub mod results;
pub mod run_state;
mod samples;
mod sink;
pub mod status;
pub mod summary;
pub mod terminal;
pub mod traffic;
pub mod views;
pub mod warnings;

pub use description::{Engine, RunDescription};
pub use end_reason::EndReason;
pub use report::{
    CallStep, CheckReport, Difference, INSTANCE_CONTINUES, InstanceNumber, MessageCounts, NO_FAILURE,
    OutputStream, Report, ResourceUsage, Sample, SentTraffic, VERDICT, WorkerLoad,
};
pub use sink::RunSink;
