//! Data that crosses a process or file boundary: nodes, jobs, node lists, scripts, topologies, the session
//! between splayd and controller, the controller's HTTP API, join tokens, log lines. Pure.

pub mod api;
pub mod churn;
pub mod errno;
pub mod faults;
pub mod instant;
pub mod job;
pub mod join;
pub mod limits;
pub mod list;
pub mod log_lines;
pub mod message_kind;
pub mod named_columns;
pub mod node;
pub mod quantity;
pub mod scenario;
pub mod script;
pub mod seed;
pub mod session;
pub mod similarity;
pub mod statistics;
pub mod submission;
mod table;
pub mod text;
pub mod token_bucket;
pub mod topology;
pub mod view;
mod words;

pub use errno::Errno;
pub use job::{Job, ListType};
pub use join::{JoinToken, JoinTokenError};
pub use limits::Limits;
pub use list::{ListError, NodeList, NodeLists, loopback_nodes};
pub use node::Node;
pub use submission::Submission;
