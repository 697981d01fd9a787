//! The trace viewer: one HTML file that shows a simulation, message by message. It needs no network and no SPLAY.
//!
//! A [`ViewerRecorder`] collects the data while the simulation runs. Counts cover all nodes and the whole run, whereas large
//! runs have only some of their messages and states. `document.rs` writes the data into the page, whose modules are in
//! `page/src` of this crate. `data.js` there describes the format.
//!
//! The limits of details, and what the page keeps beyond them:
//!
//! * single messages: about 150,000; whole causal chains, as [`splay_simulator::message_log`] explains.
//! * nodes with states: 20,000; every second, third or further node.
//! * changes of states: 5 MB; the changes of a node within an interval are merged, status changes last.
//! * lines of output, connections: 5,000 each; the first ones.
//! * faults, errors: 2,000 and 200; the first ones.
//!
//! Contents are cut after 4,000 characters. Calls that `rpcq` sends in one packet appear as the first of
//! them. Bytes of a connection count only as remote calls or as messages of `splay.messages`. A node that has
//! ended well keeps its last status.
//!
//! The JavaScript has no build step. The page embeds the modules' sources in an import map, so users don't
//! need any JavaScript tooling.

#![forbid(unsafe_code)]

mod census;
mod connections;
pub mod document;
mod events;
pub mod explanation;
mod histories;
mod recorder;
mod states;
mod watcher;
mod words;

pub use document::write_page;
pub use recorder::{PageData, PageHead, ViewerRecorder};
pub use watcher::{look_plan, watch};
pub use words::{Words, WordsError};

#[cfg(test)]
use splay_lualib as _;
