//! The budget and the result of a check.

use crate::{Operation, Value};

/// Bound of a search, since the problem is NP-complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// Steps of about 200 ns.
    pub steps: u64,
}

impl Default for Budget {
    fn default() -> Self {
        Budget { steps: 50_000_000 }
    }
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq)]
pub enum Verdict {
    /// Some order explains all results.
    Holds,
    /// No order does.
    Violated(Violation),
    /// The budget was too small.
    Undecided,
}

/// The evidence that no order exists.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Violation {
    /// The key or element, if operations touch a single one.
    pub part: Option<Value>,
    /// The longest order that explains its operations.
    pub explained: Vec<Operation>,
    /// Operations that could follow, none of which fits.
    pub unexplained: Vec<Operation>,
    /// Few operations that already contradict each other.
    pub contradiction: Vec<Operation>,
    /// For transactions, and at the levels below linearizability: the name of the anomaly.
    pub anomaly: Option<&'static str>,
    /// With an anomaly: why, with the operations numbered from 1.
    pub reasons: Vec<String>,
    /// How the level is stricter than another definition with the same name, if that may matter here.
    pub caveat: Option<&'static str>,
}
