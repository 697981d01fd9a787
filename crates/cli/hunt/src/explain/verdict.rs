//! Finds the part of a run to which a judge objects. A judge asks all nodes, and stops at the first answer that is wrong. So
//! the answers that it has read last name the nodes and the fields of the violation.
//!
//! The explanation follows the last two answers of `splay.parallel` that the property has read. It finds a
//! value on its node by its name, or because it is equal. Only changes of globals and of a file's locals
//! show. A verdict comes long after its cause, so some messages of the answering nodes count as near although
//! no data lead to them:
//!
//! * two messages that carry, as a value, the name of the field that the judge read last;
//! * two messages that arrive a second time and change a state again;
//! * the first message of each of the four rarest kinds, after the first fault if there is one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_runtime::vm::inspection::data_flow::{Point, ResultRead, Write};
use splay_simulator::dissect::calls::Content;

use super::lines::{READ, is_telling, value_text};
use super::trace::{EventId, Message, Trace};
use crate::monitor::FoundViolation;

/// A judge compares at most this many answers at a time.
const MAX_ANSWERS: usize = 2;

/// Kinds of messages whose first one has a line.
const MAX_PHASES: usize = 4;

/// Further lines for repeated messages, and for those that name the field which the judge has read last.
const MAX_SUSPECTS: usize = 2;

/// The end of a judge's last attempt.
pub struct Verdict<'a> {
    trace: &'a Trace,
    /// Its event has also received the last answer, which may be any node's.
    pub point: Point,
    reads: &'a [ResultRead],
    /// The points at which the answers with these reads have arrived, the one that was read last first.
    pub answers: Vec<Point>,
}

/// Receipts that are candidates for a line although the flow of data may not lead to them.
pub struct Landmarks {
    pub suspects: Vec<EventId>,
    pub phases: Vec<EventId>,
}

/// A message of the protocol to or from a node that has answered.
struct Receipt<'a> {
    event: EventId,
    message: &'a Message,
    kind: Vec<&'a str>,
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
        let text = |read: &ResultRead| {
            Some(format!("{READ}{} = {}", read.variable.as_ref()?, value_text(&read.value)?))
        };
        self.reads.iter().rev().filter(|read| read.origin == answer).filter_map(text).collect()
    }

    /// Whether the judge may have read this write in an answer. A node answers with more than that, often under other names.
    pub fn has_read(&self, write: &Write) -> bool {
        let parts: Vec<&str> = write.variable.iter().flat_map(|name| last_parts(name)).collect();
        self.reads.iter().any(|read| {
            let is_equal =
                read.value == write.value && value_text(&read.value).is_some_and(|text| is_telling(&text));
            let is_named_alike =
                read.variable.iter().flat_map(|name| last_parts(name)).any(|part| parts.contains(&part));
            is_named_alike || is_equal
        })
    }

    fn messages(&self) -> impl Iterator<Item = &Message> {
        self.answers.iter().filter_map(|answer| self.trace.received(answer.activation as usize))
    }

    /// Whether a message belongs to the judging, and not to the protocol.
    pub fn is_of_judge(&self, message: &Message) -> bool {
        let Content { function, .. } = &message.content;
        let is_question = self.messages().any(|answer| answer.content.function == *function);
        is_question || function == "job.judges" || message.content.is_upkeep()
    }

    /// The kind of a message of the protocol; `None`: an answer, a question of the judge, or binary data.
    fn phase_of<'m>(&self, message: &'m Message) -> Option<Vec<&'m str>> {
        let Content { function, text, is_answer, is_known, .. } = &message.content;
        if *is_answer || self.is_of_judge(message) {
            return None;
        }
        if *is_known {
            return Some(vec![function]);
        }
        // A line of text, such as `GET /announce`.
        let words = text.split(|letter: char| !letter.is_ascii_alphabetic()).filter(|word| !word.is_empty());
        text.trim_start_matches('"').starts_with(function).then(|| words.take(2).collect())
    }

    /// A verdict comes long after its cause, which has often left no trace in the data: later messages overwrite its values, or
    /// a message is missing.
    pub fn landmarks(&self) -> Landmarks {
        let trace = self.trace;
        let nodes: BTreeSet<u32> = self.messages().map(|answer| answer.from).collect();
        let end = trace.event(self.point.activation as usize).at;
        let receipt = |event: EventId| {
            let message = trace.received(event).filter(|_| trace.event(event).at < end)?;
            let is_of_nodes =
                nodes.is_empty() || nodes.contains(&message.from) || nodes.contains(&message.to);
            Some(Receipt { event, message, kind: self.phase_of(message).filter(|_| is_of_nodes)? })
        };
        let mut receipts: Vec<Receipt<'_>> = (0..trace.flow.activations.len()).filter_map(receipt).collect();
        receipts.sort_by_key(|receipt| trace.order(receipt.event));
        let suspects = [self.naming_the_field(&receipts), self.repeated(&receipts)].concat();
        Landmarks { suspects, phases: self.phases(&receipts) }
    }

    /// The first different messages that have the key of the judge's last read as a value.
    fn naming_the_field(&self, receipts: &[Receipt<'_>]) -> Vec<EventId> {
        let Some(key) = self.reads.last().and_then(|read| last_parts(read.variable.as_ref()?).last()) else {
            return Vec::new();
        };
        let (value, mut seen) = (format!("\"{}\"", key.trim_matches(['[', '"', ']'])), BTreeSet::new());
        let is_first = |receipt: &&Receipt<'_>| {
            let text = &receipt.message.content.text;
            text.contains(&value) && seen.insert(text.clone())
        };
        receipts.iter().filter(is_first).take(MAX_SUSPECTS).map(|receipt| receipt.event).collect()
    }

    /// Second arrivals of messages that have changed the state of their receiver again, of a kind that mostly arrives once.
    fn repeated(&self, receipts: &[Receipt<'_>]) -> Vec<EventId> {
        let changes = self.trace.flow.writes.iter().filter(|write| write.is_state);
        let writers: BTreeSet<EventId> = changes.map(|write| write.point.activation as usize).collect();
        let (mut seen, mut balances, mut again) = (BTreeSet::new(), BTreeMap::<_, i64>::new(), Vec::new());
        for Receipt { event, message, kind } in receipts {
            let is_new = seen.insert((message.from, message.to, kind, &message.content.text));
            *balances.entry(kind).or_default() += if is_new { 1 } else { -1 };
            again.extend((!is_new && writers.contains(event)).then_some((kind, *event)));
        }
        again
            .into_iter()
            .filter(|(kind, _)| balances[kind] > 0)
            .take(MAX_SUSPECTS)
            .map(|(_, event)| event)
            .collect()
    }

    /// The first message of each of the rarest kinds after the first fault. They show how the protocol has reacted.
    fn phases(&self, receipts: &[Receipt<'_>]) -> Vec<EventId> {
        let fault = self.trace.faults.iter().map(|fault| fault.from).min().unwrap_or(Duration::ZERO);
        let is_early = |event: &EventId| self.trace.event(*event).at < fault;
        let mut kinds: BTreeMap<&[&str], Vec<EventId>> = BTreeMap::new();
        receipts.iter().for_each(|receipt| kinds.entry(&receipt.kind).or_default().push(receipt.event));
        let first = |events: Vec<EventId>| Some((events.len(), events.into_iter().min_by_key(is_early)?));
        let mut firsts: Vec<(usize, EventId)> = kinds.into_values().filter_map(first).collect();
        firsts.sort_by_key(|(count, event)| (is_early(event), *count));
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
