//! The trace viewer: one HTML file that shows a simulation, message by message. It needs no network and no SPLAY.
//!
//! A [`ViewerRecorder`] collects the data while the simulation runs. Counts (`census.rs`, `traffic.rs`) cover all nodes and the
//! whole run; single messages and states are sampled in large runs. `document.rs` writes the data into the page, whose
//! modules are in `viewer/src` of this crate. `data.js` there describes the format.

mod census;
mod connections;
pub(crate) mod document;
mod events;
pub mod explanation;
mod messages;
mod recorder;
mod states;
mod traffic;
mod watcher;
mod words;

pub use document::write_page;
pub use recorder::{PageData, PageHead, ViewerRecorder};
pub(crate) use watcher::{look_plan, watch};
pub use words::Words;
