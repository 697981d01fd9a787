//! Reduces a history that no order explains to a few operations that already contradict each other.

use crate::OperationKind::{Cas, Get, Put, Read, Write};
use crate::patterns::{Finding, patterns};
use crate::search::Search;
use crate::{Model, Operation, Outcome, Value};

/// Steps of all searches together. A result that is not minimal is still right.
const MAX_STEPS: u64 = 1_000_000;

/// Returns operations that no order explains, as few as possible, in the order of their calls.
pub(crate) fn smallest<'a>(model: Model, operations: &[&'a Operation]) -> Vec<&'a Operation> {
    let mut reduction = Reduction { model, left: MAX_STEPS, kept: operations.to_vec() };
    let compares = |operation: &&Operation| operation.kind == Cas;
    if matches!(model, Model::Register | Model::Map) && !operations.iter().any(compares) {
        reduction.remove_by(|operation| value_of(operation).cloned());
    }
    reduction.remove_reads();
    reduction.kept
}

struct Reduction<'a> {
    model: Model,
    left: u64,
    kept: Vec<&'a Operation>,
}

impl<'a> Reduction<'a> {
    /// Removes all operations on one value at once. An order without them explains the others as well as
    /// before, so the rest contradicts itself only if the whole does.
    fn remove_by(&mut self, value: impl Fn(&Operation) -> Option<Value>) {
        let mut values: Vec<Option<Value>> = self.kept.iter().map(|operation| value(operation)).collect();
        values.sort_unstable();
        values.dedup();
        self.remove(values, |operation, removed| removed.binary_search(&value(operation)).is_ok());
    }

    /// Removes operations that change nothing.
    fn remove_reads(&mut self) {
        let reads = |operation: &&&Operation| operation.kind.is_read();
        let reads: Vec<u64> = self.kept.iter().filter(reads).map(|operation| operation.called).collect();
        self.remove(reads, |operation, removed| removed.binary_search(&operation.called).is_ok());
    }

    /// Removes as many of the sorted units as possible, large pieces first (delta debugging).
    fn remove<U>(&mut self, mut units: Vec<U>, is_in: impl Fn(&Operation, &[U]) -> bool) {
        let mut size = units.len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < units.len() {
                let piece = from..(from + size).min(units.len());
                let part = &units[piece.clone()];
                let rest: Vec<&'a Operation> =
                    self.kept.iter().copied().filter(|operation| !is_in(operation, part)).collect();
                if rest.len() < self.kept.len() && is_violated(self.model, &rest, &mut self.left) {
                    self.kept = rest;
                    units.drain(piece);
                } else {
                    from += size;
                }
            }
            size = if size == 1 { 0 } else { size.div_ceil(2) };
        }
    }
}

/// The value that an operation of a register or a key writes or returns.
fn value_of(operation: &Operation) -> Option<&Value> {
    match (operation.kind, &operation.outcome) {
        (Write | Put, _) => operation.arguments.last().filter(|value| !value.is_empty()),
        (Read | Get, Outcome::Ok(results)) => results.first().filter(|value| !value.is_empty()),
        _ => None,
    }
}

/// Whether no order explains the operations. Takes the steps of the search from `left`; without enough of them
/// the answer is no.
fn is_violated(model: Model, operations: &[&Operation], left: &mut u64) -> bool {
    *left = left.saturating_sub(operations.len() as u64);
    match patterns(model, operations) {
        Finding::Fine => false,
        Finding::Violated(_) => true,
        Finding::Unknown => matches!(Search::new(model, operations.to_vec()).run(left), Ok(Some(_))),
    }
}
