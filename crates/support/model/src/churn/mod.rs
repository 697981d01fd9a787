//! Churn: when each node starts and stops. Pure: one implementation for every engine and for the controller.
//!
//! A [`Script`](crate::script::Script) describes the population (`from 5m to 10m join 50%`). [`expand()`] makes a
//! [`ChurnTrace`] of it, which has one line of times per node.
//! A trace gives a [`ChurnSchedule`] of events, and [`ChurnProgress`] follows that while time passes.

mod expand;
mod forecast;
mod live_set;
mod of_job;
mod population;
mod progress;
mod rule_order;
mod schedule;
pub mod stats;
mod trace;

#[cfg(test)]
mod properties;
#[cfg(test)]
mod session_tests;
#[cfg(test)]
mod tests;

pub use expand::{ExpandOptions, ExpandedScript, expand};
pub use live_set::LiveSet;
pub use of_job::expand_for_job;
pub use progress::{ChurnProgress, SeatAssignment};
pub use rule_order::{OrderedRules, order_rules};
pub use schedule::{ChurnEvent, ChurnSchedule, NodeAction};
pub use stats::ChurnStatistics;
pub use trace::{ChurnTrace, NodeSession, exact_seconds};

/// Bound of a script's starts and stops. A script beyond it has a mistake, and its trace would fill the memory.
pub const MAX_EVENTS: u64 = 5_000_000;
