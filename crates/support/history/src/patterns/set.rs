//! Sets without a search, as far as elements are never removed. What two clients saw is then a part of each other, and
//! the time of each observation has a lower and an upper bound.

use rustc_hash::{FxHashMap, FxHashSet};

use super::Finding;
use crate::OperationKind::{Add, Contains, Read, Remove};
use crate::model::{answered, elements};
use crate::{Operation, Outcome};

/// What an operation saw of the elements that are never removed.
struct Observation<'a> {
    operation: &'a Operation,
    elements: FxHashSet<&'a [u8]>,
}

/// The additions of an element.
#[derive(Clone, Copy)]
struct Added<'a> {
    /// The first call.
    called: &'a Operation,
    /// The first answer, if any.
    answered: Option<&'a Operation>,
}

/// Looks for operations that contradict each other.
pub(crate) fn patterns<'a>(operations: &[&'a Operation]) -> Finding<'a> {
    let of_kind = |kind| operations.iter().copied().filter(move |operation| operation.kind == kind);
    let removed: FxHashSet<&[u8]> = of_kind(Remove).map(|operation| &operation.arguments[0][..]).collect();
    let mut additions: FxHashMap<&[u8], Added<'a>> = FxHashMap::default();
    for add in of_kind(Add).filter(|operation| !removed.contains(&operation.arguments[0][..])) {
        let first = Added { called: add, answered: None };
        let added = additions.entry(&add.arguments[0]).or_insert(first);
        if add.called < added.called.called {
            added.called = add;
        }
        let is_earlier = |other: &Operation| add.answered < other.answered;
        if add.answered.is_some() && added.answered.is_none_or(is_earlier) {
            added.answered = Some(add);
        }
    }
    let is_on_one = operations.windows(2).all(|pair| pair[0].arguments == pair[1].arguments);
    let mut is_complete = removed.is_empty();
    let mut observations = Vec::new();
    for operation in operations {
        let Outcome::Ok(results) = &operation.outcome else { continue };
        let seen = match operation.kind {
            Read => elements(results),
            // It saw the whole set.
            Contains if is_on_one && removed.is_empty() => {
                operation.arguments.iter().filter(|_| answered(results)).map(|value| &value[..]).collect()
            }
            Contains => {
                is_complete = false;
                continue;
            }
            _ => continue,
        };
        let count = seen.len();
        let mut elements: FxHashSet<&[u8]> = seen.into_iter().collect();
        let is_added = |element: &&[u8]| additions.contains_key(element) || removed.contains(element);
        if elements.len() < count || !elements.iter().all(is_added) {
            return Finding::Violated(vec![operation]);
        }
        elements.retain(|element| !removed.contains(element));
        observations.push(Observation { operation, elements });
    }
    observations.sort_by_key(|observation| observation.elements.len());
    if let Some(pair) = observations.windows(2).find(|pair| !pair[0].elements.is_subset(&pair[1].elements)) {
        return Finding::Violated(vec![pair[0].operation, pair[1].operation]);
    }
    match bounds(&observations, additions) {
        Some(wrong) => Finding::Violated(wrong),
        None if is_complete => Finding::Fine,
        None => Finding::Unknown,
    }
}

/// Finds operations without a time for an observation. Each of `observations` has the elements of the ones before it.
fn bounds<'a>(
    observations: &[Observation<'a>],
    mut additions: FxHashMap<&'a [u8], Added<'a>>,
) -> Option<Vec<&'a Operation>> {
    // For each observation, the additions of which it is the first one that saw the element.
    let mut first_seen: Vec<Vec<Added<'a>>> = Vec::new();
    for observation in observations {
        let new = observation.elements.iter().filter_map(|element| additions.remove(element));
        first_seen.push(new.collect());
    }
    // For each observation: the first answer of an addition that it did not see.
    let earliest = |added: &mut dyn Iterator<Item = &'a Operation>| added.min_by_key(|add| add.answered);
    let mut unseen = vec![earliest(&mut additions.values().filter_map(|added| added.answered))];
    for added in first_seen.iter().skip(1).rev() {
        let later = unseen[unseen.len() - 1];
        unseen.push(earliest(&mut added.iter().filter_map(|added| added.answered).chain(later)));
    }
    // It took place after these calls.
    let mut last_call: Option<&'a Operation> = None;
    let mut group: Option<&'a Operation> = None;
    for (index, observation) in observations.iter().enumerate() {
        let is_new = index == 0 || observation.elements.len() > observations[index - 1].elements.len();
        if is_new {
            let calls = first_seen[index].iter().map(|added| added.called);
            last_call = calls.chain(last_call).chain(group.take()).max_by_key(|call| call.called);
        }
        let own = observation.operation;
        let latest = last_call.into_iter().chain([own]).max_by_key(|call| call.called)?;
        group = group.into_iter().chain([own]).max_by_key(|call| call.called);
        if own.answered.is_some_and(|answered| answered < latest.called) {
            return Some(vec![own, latest]);
        }
        let missed = unseen[observations.len() - 1 - index];
        if let Some(missed) = missed.filter(|missed| missed.answered.is_some_and(|at| at < latest.called)) {
            let mut wrong = vec![missed, own];
            wrong.extend(Some(latest).filter(|latest| !std::ptr::eq(*latest, own)));
            return Some(wrong);
        }
    }
    None
}
