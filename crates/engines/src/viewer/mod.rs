//! The trace viewer: one HTML file that shows a simulation, message by message. It needs no network and no SPLAY.
//!
//! A [`ViewerRecorder`] collects the data while the simulation runs, and `document.rs` writes them into the page, whose
//! modules are in `assets/`.

mod connections;
pub(crate) mod document;
mod messages;
mod recorder;
mod states;
mod watcher;

pub use document::write_page;
pub use recorder::{PageHead, ViewerRecorder};
pub(crate) use watcher::{exact_snapshots, watch};
