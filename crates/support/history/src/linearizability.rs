//! Decides whether a history is linearizable. Independent parts of an object are checked separately: first for known
//! patterns of violations, then with a search. Transactions that write unique values don't come here: see [`crate::check`].

use std::collections::BTreeMap;

use crate::OperationKind::Cas;
use crate::order::find_order;
use crate::search::{OutOfBudget, observed, written};
use crate::{Budget, History, Operation, Outcome, Value, Verdict, Violation};

pub(crate) fn check(history: &History, budget: Budget) -> Verdict {
    let model = history.model();
    let whole = history.operations().any(|operation| operation.arguments.is_empty());
    let mut parts: BTreeMap<(Option<Value>, Option<Value>), Vec<&Operation>> = BTreeMap::new();
    for operation in history.operations() {
        parts.entry((operation.object.clone(), model.part(operation, whole))).or_default().push(operation);
    }
    let mut left = budget.steps;
    let mut undecided = false;
    for ((object, part), operations) in parts {
        let operations = needed(operations);
        match find_order(model, &operations, &mut left) {
            Ok(None) => {}
            Ok(Some(violation)) => {
                return Verdict::Violated(Violation { part: object.or(part), ..violation });
            }
            Err(OutOfBudget) => undecided = true,
        }
    }
    if undecided { Verdict::Undecided } else { Verdict::Holds }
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
