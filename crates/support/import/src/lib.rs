//! Readers of the tables and graphs that other programs write. They return the types of `splay-model`. Pure.

#![forbid(unsafe_code)]

pub mod churn;
mod graph;
pub mod latency;
pub mod rate_trace;
pub mod reference;
mod table;
pub mod text;
pub mod topology;

pub use table::TableError;
