//! Evaluates the `where` of a fault. The expression is the user's code, which could change variables, draw random numbers, send
//! messages or never return. So it runs in a copy of the process, and the run is the same as if the rule had listed the nodes.

use splay_model::scenario::Question;

use super::Worker;
use crate::fork::compute_in_copy;
use crate::host::{CheckReport, InstanceNumber, Report};

/// The name under which an error in a `where` is a violation. The fault can't happen as planned, so the run must not pass.
pub const CONDITIONS_CHECK: &str = "the conditions of faults have no errors";

/// The real time for all instances together.
const MAX_SECONDS: u32 = 10;

/// The copy answers with one byte for each instance, up to the first error, whose text follows.
const MATCHES: u8 = b'+';
const DIFFERS: u8 = b'-';
const FAILS: u8 = b'!';

impl Worker {
    /// Returns this worker's live instances that match, among `population`. `None`: the expression failed, which is reported.
    pub fn select(&self, question: &Question, population: u32) -> Option<Vec<InstanceNumber>> {
        let mut candidates = question.candidates.members(population);
        candidates.retain(|number| self.is_live(*number));
        let instances: Vec<_> =
            candidates.into_iter().filter_map(|number| Some((number, self.slot_of(number)?.1))).collect();
        if instances.is_empty() {
            return Some(Vec::new());
        }
        let code = format!("= not not ({}\n)", question.code);
        let evaluate = || {
            let mut answers = Vec::new();
            for (_, instance) in &instances {
                instance.prepare_look();
                match instance.try_value_of(&code) {
                    Ok(value) => answers.push(if value == "true" { MATCHES } else { DIFFERS }),
                    Err(error) => return [&answers[..], &[FAILS], error.as_bytes()].concat(),
                }
            }
            answers
        };
        // SAFETY: the instances and their driver belong to this thread. Other threads share data with it only under a lock.
        let (instance, error) = match unsafe { compute_in_copy(MAX_SECONDS, evaluate) } {
            Ok(answers) => match answers.iter().position(|answer| *answer == FAILS) {
                Some(index) => {
                    (instances[index].0, String::from_utf8_lossy(&answers[index + 1..]).into_owned())
                }
                None => {
                    let matching = instances.iter().zip(answers).filter(|(_, answer)| *answer == MATCHES);
                    return Some(matching.map(|((number, _), _)| *number).collect());
                }
            },
            Err(error) => (instances[0].0, error.to_string()),
        };
        let message =
            format!("where `{}`: {}", question.code, error.strip_prefix("prompt:1: ").unwrap_or(&error));
        let check = Box::new(CheckReport::violation(CONDITIONS_CHECK.to_owned(), message));
        let at = self.driver.borrow().wall();
        (self.sink.borrow_mut())(Report::Check { instance, at, check });
        None
    }

    /// Warns of something that concerns no single instance.
    pub fn warn(&self, text: String) {
        let at = self.driver.borrow().wall();
        (self.sink.borrow_mut())(Report::warning(0, at, text));
    }
}
