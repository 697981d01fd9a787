//! The model that all engines share: nodes, jobs, node lists, scripts, churn, faults, topologies and quantities. Pure.
//!
//! `splay-import` reads the files of other programs into it, and `splay-protocol` sends it between machines.

#![forbid(unsafe_code)]

pub mod access;
pub mod churn;
pub mod departure;
pub mod distribution;
pub mod drops;
pub mod environment;
pub mod errno;
pub mod faults;
pub mod groups;
pub mod host;
pub mod invariants;
pub mod job;
pub mod layer;
pub mod limits;
pub mod list;
pub mod long_lines;
pub mod message_kind;
pub mod node;
pub mod processor;
pub mod quantity;
pub mod queues;
mod regions;
pub mod scenario;
pub mod script;
pub mod seed;
pub mod similarity;
mod sites;
pub mod statistics;
pub mod token_bucket;
pub mod topology;
pub mod transfer;
pub mod view;

pub use errno::Errno;
pub use job::{Job, ListType};
pub use limits::Limits;
pub use list::{ListError, NodeList, NodeLists, loopback_nodes, loopback_nodes_with_ports};
pub use node::Node;
