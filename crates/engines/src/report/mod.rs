//! Reports on runs: events, the state computed from them, and the reporters that print and store them.

pub mod check_results;
pub mod counters;
pub mod draw;
pub mod event;
mod event_log;
mod hints;
mod kinds;
mod logs;
pub mod measures;
pub mod options;
mod perfetto;
pub mod places;
pub mod population;
pub(crate) mod profile;
pub mod progress;
mod protobuf;
mod repeats;
pub mod reporter;
pub mod results;
pub mod run_folder;
pub mod run_state;
pub(crate) mod samples;
pub mod source_errors;
pub mod summary;
pub mod terminal;
pub mod traffic;
pub mod views;
