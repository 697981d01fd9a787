//! Finds the part of a run to which a judge objects. A judge asks all nodes, and stops at the first answer that is wrong. So
//! the answers that it has read last name the nodes and the fields of the violation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_engines::report::calls::Content;
use splay_runtime::vm::data_flow::{Point, ResultRead, Value, Write};

use super::lines::value_text;
use super::trace::{EventId, Message, Trace};
use crate::monitor::FoundViolation;

/// A judge compares at most this many answers at a time.
const MAX_ANSWERS: usize = 2;

/// Kinds of messages whose first one has a line.
const MAX_PHASES: usize = 4;

/// The end of a judge's last attempt.
pub struct Verdict<'a> {
    trace: &'a Trace,
    /// Its event has also received the last answer, which may be any node's.
    pub point: Point,
    reads: &'a [ResultRead],
    /// The points at which the answers with these reads have arrived, the one that was read last first.
    pub answers: Vec<Point>,
}

/// The last field or variable in a name, and the key after it: `sum` for `reports[2].sum`, `got` and `[7]` for `one.got[7]`.
fn last_parts(name: &str) -> impl Iterator<Item = &str> {
    let (path, key) =
        name.split_at(name.strip_suffix(']').and_then(|name| name.rfind('[')).unwrap_or(name.len()));
    let field = path.rsplit('.').next().filter(|field| !field.ends_with(']'));
    field.into_iter().chain((!key.is_empty()).then_some(key))
}

impl<'a> Verdict<'a> {
    /// `None`: the flow of data does not reach the verdict.
    pub fn of(trace: &'a Trace, found: &FoundViolation) -> Option<Verdict<'a>> {
        let violation = trace.check_of(found)?;
        let mut answers = Vec::new();
        for read in violation.results.iter().rev() {
            if answers.len() < MAX_ANSWERS && !answers.contains(&read.origin) {
                answers.push(read.origin);
            }
        }
        Some(Verdict { trace, point: violation.point, reads: &violation.results, answers })
    }

    /// The values that the judge has read in an answer, the last one first.
    pub fn texts(&self, answer: Point) -> Vec<String> {
        let text =
            |read: &ResultRead| Some(format!("{} = {}", read.variable.as_ref()?, value_text(&read.value)?));
        self.reads.iter().rev().filter(|read| read.origin == answer).filter_map(text).collect()
    }

    /// Whether the judge may have read this write in an answer. A node answers with more than that, often under other names.
    pub fn has_read(&self, write: &Write) -> bool {
        let parts: Vec<&str> = write.variable.iter().flat_map(|name| last_parts(name)).collect();
        self.reads.iter().any(|read| {
            let is_telling = matches!(&read.value, Value::Text(text) if text.starts_with('"'));
            let is_named_alike =
                read.variable.iter().flat_map(|name| last_parts(name)).any(|part| parts.contains(&part));
            is_named_alike || is_telling && read.value == write.value
        })
    }

    fn messages(&self) -> impl Iterator<Item = &Message> {
        self.answers.iter().filter_map(|answer| self.trace.received(answer.activation as usize))
    }

    /// The kind of a message of the protocol; `None`: an answer, a question of the judge, or binary data.
    fn phase_of<'m>(&self, message: &'m Message) -> Option<Vec<&'m str>> {
        let Content { function, text, is_answer, is_known, .. } = &message.content;
        let is_question = self.messages().any(|answer| answer.content.function == *function);
        if *is_answer || is_question || message.content.is_upkeep() {
            return None;
        }
        if *is_known {
            return Some(vec![function]);
        }
        // A line of text, such as `GET /announce`.
        let words = text.split(|letter: char| !letter.is_ascii_alphabetic()).filter(|word| !word.is_empty());
        text.trim_start_matches('"').starts_with(function).then(|| words.take(2).collect())
    }

    /// The first messages of the rarest kinds to and from the nodes that have answered, after the first fault.
    ///
    /// A verdict comes long after its cause, which has often left no trace in the data: later messages overwrite its values, or
    /// a message is missing. The rare messages show how the protocol has reacted.
    pub fn phases(&self) -> Vec<EventId> {
        let trace = self.trace;
        let nodes: BTreeSet<u32> = self.messages().map(|answer| answer.from).collect();
        let fault = trace.faults.iter().map(|fault| fault.from).min().unwrap_or(Duration::ZERO);
        let is_of_nodes = |message: &&Message| {
            nodes.is_empty() || nodes.contains(&message.from) || nodes.contains(&message.to)
        };
        let end = trace.event(self.point.activation as usize).at;
        let mut kinds: BTreeMap<Vec<&str>, Vec<EventId>> = BTreeMap::new();
        for event in (0..trace.flow.activations.len()).filter(|&event| trace.event(event).at < end) {
            if let Some(kind) =
                trace.received(event).filter(is_of_nodes).and_then(|message| self.phase_of(message))
            {
                kinds.entry(kind).or_default().push(event);
            }
        }
        // A kind that only occurs before the fault comes last.
        let rank = |event: &EventId| (trace.event(*event).at < fault, trace.order(*event));
        let first = |events: Vec<EventId>| Some((events.len(), events.into_iter().min_by_key(rank)?));
        let mut firsts: Vec<(usize, EventId)> = kinds.into_values().filter_map(first).collect();
        firsts.sort_by_key(|(count, event)| (rank(event).0, *count));
        firsts.into_iter().take(MAX_PHASES).map(|(_, event)| event).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_ends_with_a_field_and_its_key() {
        let parts = |name| last_parts(name).collect::<Vec<_>>();
        assert_eq!((parts("sum"), parts("reports[2].sum")), (vec!["sum"], vec!["sum"]));
        assert_eq!(
            (parts(r#"one.got["a.b"]"#), parts("log[1][2]")),
            (vec!["got", r#"["a.b"]"#], vec!["[2]"])
        );
    }
}
