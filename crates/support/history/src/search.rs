//! Searches for an order that explains a history: the algorithm of Wing and Gong (1993) with the cache of Lowe (2017).
//!
//! ```text
//! A: |------- write(1) -------|
//! B:    |-- read() -> 1 --|
//! C:                             |-- read() -> nil --|
//! ```
//! An operation may come next if it was called before any remaining one was answered: at first A or B. B does not fit the
//! empty register, so the search takes A, then B. C does not fit after them, and no other choice is left: no order exists.
//! The cache holds each set of chosen operations with its state, so that the search never continues twice from there.

use rustc_hash::{FxHashMap, FxHashSet};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::OperationKind::{
    Add, Cas, Contains, Delete, Dequeue, Enqueue, Get, Put, Read, Remove, Txn, Write,
};
use crate::model::{State, elements};
use crate::{Model, Operation, Outcome, Value};

/// The search took too many steps.
pub(crate) struct OutOfBudget;

/// The farthest point of a search that found no order.
pub(crate) struct DeadEnd {
    /// The longest order that explains its operations.
    pub explained: Vec<Operation>,
    /// The operations that could follow it, none of which fits.
    pub unexplained: Vec<Operation>,
}

/// A choice of the search, with everything that undoing it needs.
struct Frame {
    operation: usize,
    state_before: State,
    /// The operations that are still to be tried in its place.
    alternatives: Vec<usize>,
}

/// The call or the answer of an operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    at: u64,
    operation: usize,
    is_answer: bool,
}

/// The end of the list of events.
const NONE: usize = usize::MAX;

/// Events of calls and answers in the order of time. They form a list, from which operations are removed and
/// to which they return. Event 0 is its head.
pub(crate) struct Search<'a> {
    model: Model,
    operations: Vec<&'a Operation>,
    events: Vec<Event>,
    next: Vec<usize>,
    previous: Vec<usize>,
    /// By operation: its two events.
    call: Vec<usize>,
    answer: Vec<usize>,
}

impl<'a> Search<'a> {
    pub(crate) fn new(model: Model, operations: Vec<&'a Operation>) -> Search<'a> {
        let mut events = vec![Event { at: 0, operation: NONE, is_answer: false }];
        for (index, operation) in operations.iter().enumerate() {
            // An operation without an answer may happen at any later time.
            let answered = operation.answered.unwrap_or(u64::MAX);
            events.push(Event { at: operation.called, operation: index, is_answer: false });
            events.push(Event { at: answered, operation: index, is_answer: true });
        }
        events[1..].sort_unstable();
        let mut call = vec![0; operations.len()];
        let mut answer = vec![0; operations.len()];
        for (position, event) in events.iter().enumerate().skip(1) {
            let positions = if event.is_answer { &mut answer } else { &mut call };
            positions[event.operation] = position;
        }
        let count = events.len();
        let next = (1..count).chain([NONE]).collect();
        let previous = [NONE].into_iter().chain(0..count - 1).collect();
        Search { model, operations, events, next, previous, call, answer }
    }

    fn unlink(&mut self, event: usize) {
        let (before, after) = (self.previous[event], self.next[event]);
        self.next[before] = after;
        if after != NONE {
            self.previous[after] = before;
        }
    }

    fn link(&mut self, event: usize) {
        let (before, after) = (self.previous[event], self.next[event]);
        self.next[before] = event;
        if after != NONE {
            self.previous[after] = event;
        }
    }

    /// Takes its steps from `left`. Returns `None` if an order exists.
    pub(crate) fn run(mut self, left: &mut u64) -> Result<Option<DeadEnd>, OutOfBudget> {
        let hints = self.hints();
        let seen = self.distinct().then(|| observed(&self.operations));
        let mut state = self.model.initial();
        let mut visited: FxHashSet<(u128, u128)> = FxHashSet::default();
        let mut chosen: Vec<Frame> = Vec::new();
        // Hash of the set of chosen operations.
        let mut hash = 0u128;
        let (mut longest, mut blocked) = (Vec::new(), Vec::new());
        let Some(mut candidates) = self.candidates(&hints) else { return Ok(None) };
        loop {
            *left = left.checked_sub(1).ok_or(OutOfBudget)?;
            if let Some(index) = candidates.pop() {
                let operation = self.operations[index];
                // A removed value is not one whose removal has an unknown result.
                if let (Outcome::Unknown, None, Some(seen)) = (&operation.outcome, written(operation), &seen)
                    && state.first().is_some_and(|first| seen.contains_key(&first[..]))
                {
                    continue;
                }
                let Some(after) = state.after(operation) else { continue };
                let with = hash.wrapping_add(identity(index));
                if !visited.insert((with, after.hash())) {
                    continue;
                }
                let state_before = std::mem::replace(&mut state, after);
                chosen.push(Frame { operation: index, state_before, alternatives: candidates });
                hash = with;
                self.unlink(self.call[index]);
                self.unlink(self.answer[index]);
                match self.candidates(&hints) {
                    Some(next) => candidates = next,
                    None => return Ok(None),
                }
                continue;
            }
            if chosen.len() > longest.len() || blocked.is_empty() {
                longest = chosen.iter().map(|frame| frame.operation).collect();
                blocked = self.candidates(&hints).unwrap_or_default();
            }
            let Some(frame) = chosen.pop() else {
                let owned = |list: Vec<usize>| {
                    list.into_iter().map(|index| self.operations[index].clone()).collect::<Vec<_>>()
                };
                return Ok(Some(DeadEnd { explained: owned(longest), unexplained: owned(blocked) }));
            };
            (state, candidates) = (frame.state_before, frame.alternatives);
            hash = hash.wrapping_sub(identity(frame.operation));
            // In the reverse order of their removal.
            self.link(self.answer[frame.operation]);
            self.link(self.call[frame.operation]);
        }
    }

    /// Whether the object is a queue without repeated values.
    fn distinct(&self) -> bool {
        let mut values = FxHashSet::default();
        self.model == Model::Queue
            && self
                .operations
                .iter()
                .filter_map(|operation| written(operation))
                .all(|value| values.insert(value))
    }

    /// Returns a priority by operation, the lowest first. Any order of trying finds the result; a good one
    /// finds it soon.
    fn hints(&self) -> Vec<u64> {
        let seen = observed(&self.operations);
        let hint = |operation: &&Operation| match (&operation.outcome, written(operation)) {
            // An operation that fits and changes nothing never blocks a later one.
            (Outcome::Ok(_), None) => 0,
            // Values are written in the order in which they were first seen. An unseen value can wait until
            // its answer.
            (Outcome::Ok(_), Some(value)) => {
                seen.get(&value[..]).copied().or(operation.answered).unwrap_or(u64::MAX - 1)
            }
            (Outcome::Unknown | Outcome::Failed, Some(value)) => {
                seen.get(&value[..]).copied().unwrap_or(u64::MAX)
            }
            // An unknown removal happens, if at all, when no client saw the first value in the queue.
            (Outcome::Unknown | Outcome::Failed, None) => 0,
        };
        self.operations.iter().map(hint).collect()
    }

    /// Returns the operations that may come next: they were called before any remaining one was answered. The
    /// best is last; `None`: all answered operations are placed.
    fn candidates(&self, hints: &[u64]) -> Option<Vec<usize>> {
        let mut found = Vec::new();
        let mut event = self.next[0];
        while event != NONE {
            let Event { operation: index, is_answer, .. } = self.events[event];
            if is_answer {
                if matches!(self.operations[index].outcome, Outcome::Unknown) {
                    return None;
                }
                found.sort_unstable_by_key(|&index| std::cmp::Reverse((hints[index], index)));
                return Some(found);
            }
            // Among equal operations without an end, the first is enough.
            let operation = self.operations[index];
            let alike = |&other: &usize| {
                let other = self.operations[other];
                (other.kind, &other.arguments) == (operation.kind, &operation.arguments)
                    && other.outcome == Outcome::Unknown
            };
            if operation.outcome != Outcome::Unknown || !found.iter().any(alike) {
                found.push(index);
            }
            event = self.next[event];
        }
        None
    }
}

/// The value that an operation writes.
pub(crate) fn written(operation: &Operation) -> Option<&Value> {
    operation.arguments.last().filter(|_| operation.kind.stores_value())
}

/// Returns the values that were seen, each with the index of the first answer that has it.
pub(crate) fn observed<'a>(operations: &[&'a Operation]) -> FxHashMap<&'a [u8], u64> {
    let mut seen = FxHashMap::default();
    for operation in operations {
        let Outcome::Ok(results) = &operation.outcome else { continue };
        let values: Vec<&[u8]> = match operation.kind {
            // That of a set has no arguments and returns all elements; a register's value may be a list.
            Read => elements(results).into_iter().chain(results.iter().map(|value| &value[..])).collect(),
            Get | Dequeue => results.iter().map(|value| &value[..]).collect(),
            Contains => operation.arguments.iter().map(|value| &value[..]).collect(),
            Write | Cas | Put | Delete | Add | Remove | Enqueue | Txn => continue,
        };
        for value in values {
            let at = operation.answered.unwrap_or(u64::MAX);
            seen.entry(value).and_modify(|first: &mut u64| *first = at.min(*first)).or_insert(at);
        }
    }
    seen
}

/// A number per operation, so that sums identify sets.
pub(crate) fn identity(index: usize) -> u128 {
    xxh3_128_with_seed(&index.to_le_bytes(), 0x6c69_6e65)
}
