//! The page of a run: one HTML file that shows a simulation, message by message. It needs no network and no SPLAY.
//!
//! A [`PageRecorder`] collects the data while the simulation runs, and [`document`] writes them into the page, whose
//! modules are in `assets/`. [`server`] answers what a page of `splay replay --page` asks.

mod connections;
mod document;
mod messages;
mod recorder;
mod repeat;
pub mod server;
mod states;
mod watcher;

pub use recorder::{PageEvents, PageHead, PageRecorder};
pub use repeat::{repeat_run, write_page};
pub use watcher::watch;
