//! Decides whether a history is linearizable. Independent parts of an object are checked separately: first for known
//! patterns of violations, then with a search.

use std::collections::BTreeMap;

use crate::OperationKind::Cas;
use crate::contradiction::smallest;
use crate::search::{DeadEnd, OutOfBudget, Search, observed, written};
use crate::{History, Model, Operation, Outcome, Value, queue, register, set};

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
    Linearizable,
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
    /// For transactions: the name of the anomaly.
    pub anomaly: Option<&'static str>,
    /// For transactions: why, with the operations numbered from 1.
    pub reasons: Vec<String>,
}

/// The facts about operations that need no search.
pub(crate) enum Finding<'a> {
    /// Some order explains them.
    Fine,
    /// These operations contradict each other.
    Violated(Vec<&'a Operation>),
    /// Only a search tells.
    Unknown,
}

fn patterns<'a>(model: Model, operations: &[&'a Operation]) -> Finding<'a> {
    match model {
        Model::Register | Model::Map => register::patterns(operations),
        Model::Set => set::patterns(operations),
        Model::Queue => queue::patterns(operations),
        Model::Append | Model::Registers => Finding::Unknown,
    }
}

/// Checks a history.
pub fn check(history: &History, budget: Budget) -> Verdict {
    let model = history.model();
    if matches!(model, Model::Append | Model::Registers) {
        return crate::transactions::check(history, budget);
    }
    let whole = history.operations().any(|operation| operation.arguments.is_empty());
    let mut parts: BTreeMap<Option<Value>, Vec<&Operation>> = BTreeMap::new();
    for operation in history.operations() {
        parts.entry(model.part(operation, whole)).or_default().push(operation);
    }
    let mut left = budget.steps;
    let mut undecided = false;
    for (part, operations) in parts {
        let operations = needed(operations);
        match find_order(model, &operations, &mut left) {
            Ok(None) => {}
            Ok(Some(violation)) => return Verdict::Violated(Violation { part, ..violation }),
            Err(OutOfBudget) => undecided = true,
        }
    }
    if undecided { Verdict::Undecided } else { Verdict::Linearizable }
}

/// Looks for an order that explains the operations. Takes the steps of the search from `left`. Returns `None` if there is
/// one.
pub(crate) fn find_order(
    model: Model,
    operations: &[&Operation],
    left: &mut u64,
) -> Result<Option<Violation>, OutOfBudget> {
    let owned = |list: Vec<&Operation>| list.into_iter().cloned().collect::<Vec<Operation>>();
    match patterns(model, operations) {
        Finding::Fine => return Ok(None),
        Finding::Violated(wrong) => {
            let contradiction = match model {
                Model::Register | Model::Map => owned(smallest(model, &wrong)),
                _ => owned(wrong),
            };
            return Ok(Some(Violation {
                unexplained: contradiction.clone(),
                contradiction,
                ..Violation::default()
            }));
        }
        Finding::Unknown => {}
    }
    let found = Search::new(model, operations.to_vec()).run(left)?;
    Ok(found.map(|DeadEnd { explained, unexplained }| {
        let contradiction = owned(smallest(model, operations));
        Violation { explained, unexplained, contradiction, ..Violation::default() }
    }))
}

/// Whether no order explains the operations. Takes the steps of the search from `left`; without enough of them
/// the answer is no.
pub(crate) fn is_violated(model: Model, operations: &[&Operation], left: &mut u64) -> bool {
    *left = left.saturating_sub(operations.len() as u64);
    match patterns(model, operations) {
        Finding::Fine => false,
        Finding::Violated(_) => true,
        Finding::Unknown => matches!(Search::new(model, operations.to_vec()).run(left), Ok(Some(_))),
    }
}

/// Removes operations with an unknown result whose effect no client saw. If an order with such an operation
/// explains the history, so does the order without it. A comparison that may have failed because of it is an
/// exception.
fn needed(operations: Vec<&Operation>) -> Vec<&Operation> {
    let compared = operations.iter().any(|operation| operation.kind == Cas);
    let seen = observed(&operations);
    let idle = |operation: &Operation| match written(operation) {
        Some(value) => !compared && !seen.contains_key(&value[..]),
        None => operation.kind.is_read(),
    };
    let keep = |operation: &&Operation| operation.outcome != Outcome::Unknown || !idle(operation);
    operations.iter().copied().filter(keep).collect()
}
