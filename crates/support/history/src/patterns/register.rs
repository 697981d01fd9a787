//! Registers without a search, as far as each value that was read has one writer.

use rustc_hash::{FxHashMap, FxHashSet};

use super::Finding;
use crate::OperationKind::{Delete, Get, Put, Read, Write};
use crate::blocks::{Access, blocks, disorder, overlap};
use crate::model::answered;
use crate::value::NIL;
use crate::{Operation, Outcome};

/// What an operation does, with values in their encoding.
#[derive(Clone, Copy)]
struct Effect<'a> {
    read: Option<&'a [u8]>,
    written: Option<&'a [u8]>,
    /// It read another value than this one.
    missed: Option<&'a [u8]>,
}

impl<'a> Effect<'a> {
    /// The effect if the operation happened. The first argument of a map's operations is the key.
    fn of(operation: &'a Operation) -> Effect<'a> {
        let none = Effect { read: None, written: None, missed: None };
        let last = |from_end: usize| {
            let index = operation.arguments.len().checked_sub(from_end);
            index.map_or(NIL, |index| &operation.arguments[index][..])
        };
        let results = match &operation.outcome {
            Outcome::Ok(results) => Some(&results[..]),
            Outcome::Unknown | Outcome::Failed => None,
        };
        match operation.kind {
            Read | Get => Effect {
                read: results.map(|results| results.first().map_or(NIL, |value| &value[..])),
                ..none
            },
            Write | Put => Effect { written: Some(last(1)), ..none },
            Delete => Effect { written: Some(NIL), ..none },
            _ if results.is_none_or(answered) => {
                Effect { read: Some(last(2)), written: Some(last(1)), ..none }
            }
            _ => Effect { missed: Some(last(2)), ..none },
        }
    }
}

/// Looks for operations on one register that contradict each other.
pub(crate) fn patterns<'a>(operations: &[&'a Operation]) -> Finding<'a> {
    let effects: Vec<Effect<'a>> = operations.iter().map(|operation| Effect::of(operation)).collect();
    // The register has no value before all writes, as if a write had ended before them.
    let mut writers: FxHashMap<&[u8], u32> = FxHashMap::from_iter([(NIL, 1)]);
    for written in effects.iter().filter_map(|effect| effect.written) {
        *writers.entry(written).or_default() += 1;
    }
    let happened = happened(operations, &effects, &writers);
    let mut numbers: FxHashMap<&[u8], usize> = FxHashMap::from_iter([(NIL, 0)]);
    let mut values = 1;
    let mut fresh = || {
        values += 1;
        values - 1
    };
    // Otherwise what is left out could still contradict the rest.
    let mut is_complete = true;
    let mut accesses = Vec::new();
    for (place, (operation, effect)) in operations.iter().zip(&effects).enumerate() {
        if !happened[place] {
            continue;
        }
        is_complete &= effect.missed.is_none_or(|value| !writers.contains_key(value));
        let read = match effect.read {
            Some(value) => match writers.get(value) {
                None => return Finding::Violated(vec![operation]),
                Some(1) => Some(*numbers.entry(value).or_insert_with(&mut fresh)),
                Some(_) => {
                    is_complete = false;
                    None
                }
            },
            None => None,
        };
        let written = effect.written.map(|value| match writers.get(value) {
            Some(1) => *numbers.entry(value).or_insert_with(&mut fresh),
            _ => fresh(),
        });
        let answered = operation.answered.unwrap_or(u64::MAX);
        accesses.push(Access { place, called: operation.called, answered, read, written });
    }
    let involved = |accesses: &mut dyn Iterator<Item = &Access>| {
        let mut places: Vec<usize> = accesses.map(|access| access.place).collect();
        places.sort_unstable();
        Finding::Violated(places.into_iter().map(|place| operations[place]).collect())
    };
    let blocks = match blocks(&accesses, values) {
        Ok(blocks) => blocks,
        Err(wrong) => return involved(&mut wrong.iter()),
    };
    if let Some(block) = blocks.iter().find(|block| disorder(block).is_some()) {
        return involved(&mut block.accesses());
    }
    match overlap(&blocks) {
        Some([one, other]) => involved(&mut one.accesses().chain(other.accesses())),
        None if is_complete => Finding::Fine,
        None => Finding::Unknown,
    }
}

/// By operation: whether it happened. One without an answer did if another one saw its value, which nobody else wrote.
/// `writers`: their number for each value.
fn happened(operations: &[&Operation], effects: &[Effect<'_>], writers: &FxHashMap<&[u8], u32>) -> Vec<bool> {
    let mut happened: Vec<bool> =
        operations.iter().map(|operation| operation.outcome != Outcome::Unknown).collect();
    let known = effects.iter().zip(&happened).filter(|(_, happened)| **happened);
    let mut seen: FxHashSet<&[u8]> = known.filter_map(|(effect, _)| effect.read).collect();
    let mut left: Vec<usize> = (0..operations.len()).filter(|&place| !happened[place]).collect();
    loop {
        let before = left.len();
        left.retain(|&place| {
            happened[place] =
                effects[place].written.is_some_and(|value| seen.contains(value) && writers[value] == 1);
            if happened[place] {
                seen.extend(effects[place].read);
            }
            !happened[place]
        });
        if left.len() == before {
            return happened;
        }
    }
}
