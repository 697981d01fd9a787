//! Counts the operations of a history that succeeded. A history of writes alone is linearizable whatever the store does, so a
//! verdict is only worth as much as the reads behind it.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::model::answered;
use crate::steps::{Action, Step};
use crate::value::{FALSE, NIL, TRUE};
use crate::{History, Model, Operation, OperationKind, Outcome, Phase, Value};

#[derive(Debug, Default)]
pub struct Tally {
    /// Successful operations whose result depends on the object's state. A `cas` or a transaction can be a write as well.
    pub reads: u64,
    pub writes: u64,
    /// Operations that have failed, have an unknown outcome or are still open.
    pub unsuccessful: u64,
    /// For each kind of operation that was invoked, whether one has succeeded.
    has_succeeded: BTreeMap<&'static str, bool>,
    /// Unfinished operations, by client and number.
    open: BTreeMap<(u32, u64), (OperationKind, Vec<Value>)>,
}

impl Tally {
    /// The operations that establish an initial state don't count.
    pub fn of(history: &History) -> Tally {
        let mut tally = Tally::default();
        for Operation { kind, arguments, outcome, .. } in history.split_setup().1 {
            tally.add(
                history.model(),
                0,
                0,
                &Phase::Invoke { name: kind.name().to_owned(), arguments: arguments.clone() },
            );
            if let Outcome::Ok(results) = outcome {
                tally.add(history.model(), 0, 0, &Phase::Ok(results.clone()));
            }
        }
        tally
    }

    /// Adds an event, and returns whether it completes a read. Only each client's own events have to be in order.
    pub fn add(&mut self, model: Model, client: u32, number: u64, phase: &Phase) -> bool {
        if let Phase::Invoke { name, arguments } = phase {
            if let Ok(kind) = model.accepts(name, arguments) {
                self.has_succeeded.entry(kind.name()).or_default();
                self.unsuccessful += 1;
                self.open.insert((client, number), (kind, arguments.clone()));
            }
            return false;
        }
        let (Some((kind, arguments)), Phase::Ok(results)) = (self.open.remove(&(client, number)), phase)
        else {
            return false;
        };
        let actions = || arguments.iter().filter_map(|step| Some(Step::read(step)?.action));
        let (is_read, is_write) = match kind {
            OperationKind::Txn => (
                actions().any(|action| action == Action::Read),
                actions().any(|action| action != Action::Read),
            ),
            OperationKind::Cas => (true, results.first().is_some_and(|result| **result == *TRUE)),
            OperationKind::Dequeue => (true, false),
            _ => (kind.is_read(), !kind.is_read()),
        };
        self.has_succeeded.insert(kind.name(), true);
        self.unsuccessful -= 1;
        self.reads += u64::from(is_read);
        self.writes += u64::from(is_write);
        is_read
    }

    /// A kind of operation that was invoked, but never succeeded.
    pub fn never_succeeded(&self) -> Option<&'static str> {
        self.has_succeeded.iter().find(|(_, has_succeeded)| !**has_succeeded).map(|(name, _)| *name)
    }
}

/// The keys that a successful operation wrote, and those that it read, each with whether the read returned anything. A register,
/// a queue and a set as a whole have the empty key. Reads of a transaction's own writes don't count.
fn accesses<'a>(
    model: Model,
    operation: &'a Operation,
    results: &'a [Value],
) -> (FxHashSet<&'a [u8]>, Vec<(&'a [u8], bool)>) {
    let is_something = |value: &[u8]| ![NIL, b"le"].contains(&value);
    let (mut writes, mut reads) = (FxHashSet::default(), Vec::new());
    let is_keyed = matches!(model, Model::Map | Model::Set);
    let key = operation.arguments.first().filter(|_| is_keyed).map_or(NIL, |key| key);
    match operation.kind {
        OperationKind::Txn => {
            let steps = if results.is_empty() { &operation.arguments } else { results };
            for step in steps.iter().filter_map(|step| Step::read(step)) {
                if step.action != Action::Read {
                    writes.insert(step.key);
                } else if !writes.contains(step.key) {
                    reads.push((step.key, step.value.is_some_and(is_something)));
                } else if model == Model::Append {
                    reads.push((step.key, false));
                }
            }
        }
        OperationKind::Cas => {
            reads.push((key, false));
            writes.extend(answered(results).then_some(key));
        }
        OperationKind::Contains => reads.push((key, results.first().is_none_or(|result| **result != *FALSE))),
        OperationKind::Read | OperationKind::Get | OperationKind::Dequeue => {
            reads.push((key, results.first().is_some_and(|result| is_something(result))));
        }
        _ if model == Model::Set => writes.extend([key, NIL]),
        _ => writes.extend([key]),
    }
    (writes, reads)
}

/// Counts the reads that could have seen a write: they returned a value, or began after a write to their key had succeeded. Without
/// such reads, even a store that discards every write passes.
///
/// A history with nothing but `cas` records claims, such as the leader of each term. If it's correct, no key is claimed twice, so
/// every claim counts.
pub fn reads_after_writes(history: &History) -> u64 {
    let has_only_claims = history.operations().all(|operation| operation.kind == OperationKind::Cas);
    let mut first_written: FxHashMap<(&Option<Value>, &[u8]), u64> = FxHashMap::default();
    let mut count = 0;
    for operation in history.operations() {
        let (Outcome::Ok(results), Some(end)) = (&operation.outcome, operation.answered) else { continue };
        let (writes, reads) = accesses(history.model(), operation, results);
        let is_written =
            |key| first_written.get(&(&operation.object, key)).is_some_and(|at| *at < operation.called);
        count += u64::from(
            reads.into_iter().any(|(key, has_value)| has_value || has_only_claims || is_written(key)),
        );
        for key in writes {
            first_written.entry((&operation.object, key)).and_modify(|at| *at = end.min(*at)).or_insert(end);
        }
    }
    count
}

/// Whether any operation succeeded after another one in its session. Otherwise, session order constrains nothing.
pub fn has_session_order(history: &History) -> bool {
    let mut first_end: FxHashMap<u32, u64> = FxHashMap::default();
    history.operations().any(|operation| {
        let Some(end) = operation.answered else { return false };
        let first = first_end.entry(operation.session).or_insert(end);
        *first = end.min(*first);
        *first < operation.called
    })
}
