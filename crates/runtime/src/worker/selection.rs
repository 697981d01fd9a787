//! Evaluates the `where` of a fault. The expression is the user's code, which could change variables, draw random numbers, send
//! messages or never return. So it runs in a copy of the process, and the run is the same as if the rule had listed the nodes.

use std::collections::BTreeSet;

use splay_model::scenario::Question;

use super::Worker;
use crate::fork::{compute_in_copy, restart_time_limit};
use crate::host::{CheckReport, Event, EventKind, InstanceNumber};
use crate::vm::Instance;

/// The name under which an error in a `where` is a violation. The fault can't happen as planned, so the run must not pass.
pub const CONDITIONS_CHECK: &str = "the conditions of faults have no errors";

/// The last resort for an expression that is stuck outside Lua, such as in a shell command. Each instance gets this long.
const STUCK_SECONDS: u32 = 60;

/// The copy answers with one byte for each instance, up to the first error. The last of these bytes introduces a text.
const MATCHES: u8 = b'+';
const DIFFERS: u8 = b'-';
const FAILS: u8 = b'!';
const UNKNOWN_NAMES: u8 = b'?';

/// The answer of one or more workers.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    matches: BTreeSet<InstanceNumber>,
    /// The names that no candidate knows; `None`: there was no candidate.
    unknown_names: Option<BTreeSet<String>>,
    has_failed: bool,
}

impl Selection {
    pub fn add(&mut self, other: Selection) {
        self.matches.extend(other.matches);
        self.has_failed |= other.has_failed;
        if let Some(names) = other.unknown_names {
            narrow(&mut self.unknown_names, names);
        }
    }

    /// `None`: the expression failed, which has been reported.
    pub fn matches(&self) -> Option<Vec<InstanceNumber>> {
        (!self.has_failed).then(|| self.matches.iter().copied().collect())
    }

    /// A misspelled name is nil, so the fault would silently hit the wrong nodes.
    pub fn warnings(&self, question: &Question) -> Vec<String> {
        let warning = |name| {
            format!(
                "where `{}`: `{name}` is nil, because no candidate has a global or a top-level local of that name",
                question.code
            )
        };
        self.unknown_names.iter().flatten().map(warning).collect()
    }
}

/// Keeps only the names that one more candidate doesn't know either.
fn narrow(unknown: &mut Option<BTreeSet<String>>, names: BTreeSet<String>) {
    match unknown {
        Some(unknown) => unknown.retain(|name| names.contains(name)),
        None => *unknown = Some(names),
    }
}

/// Runs in the copy, and returns its answer.
fn ask(instances: &[(InstanceNumber, &Instance)], expression: &str) -> Vec<u8> {
    let (mut answers, mut unknown) = (Vec::new(), None);
    for (_, instance) in instances {
        restart_time_limit(STUCK_SECONDS);
        match instance.test_predicate(expression) {
            Ok(outcome) => {
                answers.push(if outcome.matches { MATCHES } else { DIFFERS });
                narrow(&mut unknown, outcome.unknown_names.into_iter().collect());
            }
            Err(error) => return [&answers[..], &[FAILS], error.as_bytes()].concat(),
        }
    }
    let unknown: Vec<String> = unknown.into_iter().flatten().collect();
    [&answers[..], &[UNKNOWN_NAMES], unknown.join(" ").as_bytes()].concat()
}

impl Worker {
    /// Asks this worker's live candidates, among `population`.
    pub fn select(&self, question: &Question, population: u32) -> Selection {
        let mut candidates = question.candidates.members(population);
        candidates.retain(|number| self.is_live(*number) && !self.is_offline(*number));
        let instances: Vec<_> =
            candidates.into_iter().filter_map(|number| Some((number, self.slot_of(number)?.1))).collect();
        if instances.is_empty() {
            return Selection::default();
        }
        // SAFETY: the instances and their driver belong to this thread. Other threads share data with it only under a lock.
        let answers = match unsafe { compute_in_copy(STUCK_SECONDS, || ask(&instances, &question.code)) } {
            Ok(answers) => answers,
            Err(error) => return self.fail_selection(question, instances[0].0, &error.to_string()),
        };
        let asked = answers.iter().take_while(|answer| [MATCHES, DIFFERS].contains(answer)).count();
        let text = String::from_utf8_lossy(&answers[asked + 1..]);
        if answers[asked] == FAILS {
            return self.fail_selection(question, instances[asked].0, &text);
        }
        let matching = instances.iter().zip(&answers).filter(|(_, answer)| **answer == MATCHES);
        Selection {
            matches: matching.map(|((number, _), _)| *number).collect(),
            unknown_names: Some(text.split_terminator(' ').map(str::to_owned).collect()),
            has_failed: false,
        }
    }

    fn fail_selection(&self, question: &Question, instance: InstanceNumber, error: &str) -> Selection {
        let message = format!("where `{}`: {error}", question.code);
        let check = Box::new(CheckReport::violation(CONDITIONS_CHECK.to_owned(), message));
        let at = self.driver.borrow().wall();
        (self.sink.borrow_mut())(Event { at, what: EventKind::Checked { instance, check } });
        Selection { has_failed: true, ..Selection::default() }
    }

    /// Warns of something that concerns no single instance.
    pub fn warn(&self, text: String) {
        let at = self.driver.borrow().wall();
        (self.sink.borrow_mut())(Event::warning(0, at, text));
    }
}
