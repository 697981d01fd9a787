//! Linearizability of concurrent operations (Herlihy and Wing, 1990): whether some order, with each operation
//! between its call and its answer, explains all results. The same for transactions over several keys, and for
//! [weaker levels](Level). Pure: time is the order of events.

#![forbid(unsafe_code)]

mod blocks;
mod contradiction;
mod history;
pub mod jepsen;
mod kind;
mod level;
mod levels;
mod linearizability;
mod model;
mod order;
mod patterns;
mod search;
mod steps;
mod tally;
mod value;
mod verdict;

pub use history::{History, HistoryError, Operation, Outcome, Phase};
pub use kind::OperationKind;
pub use level::Level;
pub use levels::{check, check_at, stronger_level_broken};
pub use model::Model;
pub use tally::{Tally, has_session_order, reads_after_writes};
pub use verdict::{Budget, Verdict, Violation};

pub use value::{is_identifier, quote, show, show_key};

/// A value of an operation in the encoding of `splay.benc`; nil is empty.
pub type Value = std::sync::Arc<[u8]>;
