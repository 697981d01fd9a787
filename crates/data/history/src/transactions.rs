//! Checks transactions over several keys, as Elle does (Kingsbury and Alvaro, 2020). Each result tells that some
//! transaction came before another. If these relations form a cycle, no serial order explains the results. A
//! transaction that began after the end of another comes after it, too.
//!
//! If each value of a key is written once, a read tells who wrote what it returned. Otherwise a search of all orders
//! decides.

mod graph;
mod lists;
mod registers;
mod serial;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::order::find_order;
use crate::search::OutOfBudget;
use crate::steps::{Action, Step};
use crate::value::{items, show_name as show};
use crate::{Budget, History, Model, Operation, Outcome, Value, Verdict, Violation};
use graph::{Cycle, Graph};

/// A transaction that happened or may have happened.
struct Transaction<'a> {
    operation: &'a Operation,
    steps: Vec<Step<'a>>,
    /// Whether the results of its reads are known.
    is_known: bool,
}

impl<'a> Transaction<'a> {
    fn read(operation: &'a Operation) -> Transaction<'a> {
        let steps: &[Value] = match &operation.outcome {
            Outcome::Ok(results) if !results.is_empty() => results,
            _ => &operation.arguments,
        };
        Transaction {
            operation,
            steps: steps.iter().filter_map(|step| Step::read(step)).collect(),
            is_known: matches!(operation.outcome, Outcome::Ok(_)),
        }
    }

    fn writes(&self) -> impl Iterator<Item = (Key<'a>, &'a [u8])> {
        let changes = self.steps.iter().filter(|step| step.action != Action::Read);
        changes.filter_map(|step| Some((step.key, step.value?)))
    }
}

type Key<'a> = &'a [u8];

/// The write of a value.
#[derive(Debug, Clone, Copy)]
struct Write {
    /// Its transaction.
    place: usize,
    /// Number among the writes of this transaction to the key.
    index: usize,
    /// The transaction wrote no later one to the key.
    is_last: bool,
}

/// Transactions, and who wrote which value of a key.
struct Transactions<'a> {
    all: Vec<Transaction<'a>>,
    writes: FxHashMap<(Key<'a>, &'a [u8]), Write>,
    failed: FxHashMap<(Key<'a>, &'a [u8]), &'a Operation>,
}

/// Why no serial order explains transactions.
struct Contradiction<'a> {
    anomaly: &'static str,
    operations: Vec<&'a Operation>,
    reasons: Vec<String>,
}

/// Checks a history of transactions.
pub(crate) fn check(history: &History, budget: Budget) -> Verdict {
    let mut left = budget.steps;
    let found = match Transactions::read(history) {
        Some(transactions) => transactions.check(history.model(), &mut left),
        None => {
            let operations: Vec<&Operation> = history.operations().collect();
            find_order(history.model(), &operations, &mut left)
        }
    };
    match found {
        Ok(None) => Verdict::Holds,
        Ok(Some(violation)) => Verdict::Violated(violation),
        Err(OutOfBudget) => Verdict::Undecided,
    }
}

impl<'a> Transactions<'a> {
    /// Returns `None` if a value was written to a key twice.
    fn read(history: &'a History) -> Option<Transactions<'a>> {
        let mut all: Vec<Transaction<'a>> = history.operations().map(Transaction::read).collect();
        let mut writes = FxHashMap::default();
        for (place, transaction) in all.iter().enumerate() {
            let mut last: FxHashMap<Key<'a>, (usize, &'a [u8])> = FxHashMap::default();
            for (key, value) in transaction.writes() {
                let index = last.get(key).map_or(0, |(index, _)| index + 1);
                let write = Write { place, index, is_last: true };
                if writes.insert((key, value), write).is_some() {
                    return None;
                }
                if let Some((_, before)) = last.insert(key, (index, value))
                    && let Some(before) = writes.get_mut(&(key, before))
                {
                    before.is_last = false;
                }
            }
        }
        // One without an answer happened if another one saw a value of it. Otherwise it makes no difference.
        let mut seen = FxHashSet::default();
        // The longest list of each key has all that others saw, or contradicts them.
        let mut longest: FxHashMap<Key<'a>, &'a [u8]> = FxHashMap::default();
        let mut note = |key: Key<'a>, value: &'a [u8]| {
            seen.extend(writes.get(&(key, value)).map(|write: &Write| write.place));
        };
        for transaction in all.iter().filter(|transaction| transaction.is_known) {
            for step in transaction.steps.iter().filter(|step| step.action == Action::Read) {
                let Some(value) = step.value else { continue };
                if history.model() != Model::Append {
                    note(step.key, value);
                } else if longest.get(step.key).is_none_or(|list| list.len() < value.len()) {
                    longest.insert(step.key, value);
                }
            }
        }
        for (key, list) in longest {
            items(list).unwrap_or_default().into_iter().for_each(|value| note(key, value));
        }
        let mut kept = Vec::new();
        for (place, transaction) in all.iter_mut().enumerate() {
            if transaction.is_known || seen.contains(&place) {
                kept.push(place);
            }
        }
        let numbers: FxHashMap<usize, usize> = kept.iter().copied().zip(0..).collect();
        writes.retain(|_, write| numbers.get(&write.place).map(|&number| write.place = number).is_some());
        let mut place = 0;
        all.retain(|_| {
            place += 1;
            numbers.contains_key(&(place - 1))
        });
        let failed = history.failed().flat_map(|operation| {
            let writes: Vec<_> = Transaction::read(operation).writes().collect();
            writes.into_iter().map(move |write| (write, operation))
        });
        let failed = failed.collect();
        Some(Transactions { all, writes, failed })
    }

    fn check(&self, model: Model, left: &mut u64) -> Result<Option<Violation>, OutOfBudget> {
        let mut graph = Graph::new(self.all.len());
        let related = match model {
            Model::Append => lists::relate(self, &mut graph).map(|()| None),
            _ => registers::relate(self, &mut graph).map(Some),
        };
        let orders = match related {
            Ok(orders) => orders,
            Err(contradiction) => return Ok(Some(contradiction.into())),
        };
        let ends: Vec<(u64, Option<u64>)> =
            self.all.iter().map(|one| (one.operation.called, one.operation.answered)).collect();
        graph.add_time(&ends);
        if let Some(orders) = &orders {
            serial::add_forced_orders(&mut graph, orders);
        }
        if let Some(cycle) = graph.shortest_cycle() {
            return Ok(Some(self.explain(&cycle, orders.as_ref()).into()));
        }
        let Some(orders) = orders else { return Ok(None) };
        let blocked = serial::search(&graph, &orders, &ends, left)?;
        Ok(blocked.map(|blocked| {
            let owned = |places: Vec<usize>| {
                places.into_iter().map(|place| self.all[place].operation.clone()).collect::<Vec<_>>()
            };
            Violation {
                explained: owned(blocked.longest),
                unexplained: owned(blocked.candidates),
                contradiction: owned((0..self.all.len()).collect()),
                ..Violation::default()
            }
        }))
    }

    fn explain(&self, cycle: &Cycle<'a>, orders: Option<&registers::Orders<'a>>) -> Contradiction<'a> {
        let mut places: Vec<usize> = cycle.steps.iter().map(|(place, _)| *place).collect();
        let count = places.len();
        let mut reasons = Vec::new();
        for (index, (place, relation)) in cycle.steps.iter().enumerate() {
            let next = (index + 1) % count;
            let mut reason = relation.tell(index + 1, next + 1);
            let evidence = orders.and_then(|orders| orders.evidence(*relation, *place, places[next]));
            if let Some(evidence) = evidence {
                let numbers = evidence.map(|place| {
                    places.iter().position(|known| *known == place).unwrap_or_else(|| {
                        places.push(place);
                        places.len() - 1
                    }) + 1
                });
                reason.push_str(&format!(", because T{} had ended when T{} began", numbers[0], numbers[1]));
            }
            reasons.push(reason);
        }
        let operations = places.into_iter().map(|place| self.all[place].operation).collect();
        Contradiction { anomaly: cycle.anomaly, operations, reasons }
    }

    fn contradiction(&self, anomaly: &'static str, places: &[usize], reason: String) -> Contradiction<'a> {
        let operations = places.iter().map(|place| self.all[*place].operation).collect();
        Contradiction { anomaly, operations, reasons: vec![reason] }
    }

    /// The write of a value that a transaction has read.
    fn write(&self, reader: usize, key: Key<'a>, value: &'a [u8]) -> Result<Write, Contradiction<'a>> {
        let what = format!("T1 read {} of {}", show(value), show(key));
        if let Some(write) = self.writes.get(&(key, value)) {
            return Ok(*write);
        }
        match self.failed.get(&(key, value)) {
            Some(failed) => Err(Contradiction {
                anomaly: "G1a, an aborted read",
                operations: vec![self.all[reader].operation, failed],
                reasons: vec![format!("{what}, which only a transaction that failed has written")],
            }),
            None => {
                let reason = format!("{what}, which no transaction has written, or one that failed");
                Err(self.contradiction("a value from nowhere", &[reader], reason))
            }
        }
    }

    /// Rejects a value that its transaction replaced before it ended, if another one saw it as the last one.
    fn reject_intermediate(
        &self,
        reader: usize,
        write: Write,
        key: Key<'a>,
        value: &'a [u8],
    ) -> Result<(), Contradiction<'a>> {
        if write.is_last || write.place == reader {
            return Ok(());
        }
        let what = format!("T1 read {} of {}", show(value), show(key));
        let reason = format!("{what}, which T2 had replaced before it ended");
        Err(self.contradiction("G1b, an intermediate read", &[reader, write.place], reason))
    }
}

impl From<Contradiction<'_>> for Violation {
    fn from(contradiction: Contradiction<'_>) -> Violation {
        Violation {
            contradiction: contradiction.operations.into_iter().cloned().collect(),
            anomaly: Some(contradiction.anomaly),
            reasons: contradiction.reasons,
            ..Violation::default()
        }
    }
}
