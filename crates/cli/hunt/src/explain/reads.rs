//! Finds the writes whose values the failing reads returned.
//!
//! Distance can't be trusted to find them. A stale write is often one of many messages of its kind, and an earlier copy of it may
//! have a line already. So this module follows the value itself, back through the messages and variables that had it.

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use splay_reporters::histories::TimedOperation;
use splay_runtime::vm::inspection::data_flow::{Operation, Point, Value, Write};
use splay_simulator::dissect::calls::Content;

use super::excerpt::Outline;
use super::slice::Objection;
use super::trace::{Trace, whole_microseconds};
use crate::monitor::FoundViolation;

/// A coordinator's copies of a value lie between the reader and the replica that stored it.
const MAX_WRITES: usize = 3;

/// Gossip can pass a value on for the whole run.
const MAX_VISITS: usize = 50;

/// Values that a program has obtained and a check objects to.
pub struct FailingRead {
    end: Point,
    /// Writes from this time on may only be copies that were made for this read.
    began: Duration,
    /// As Lua literals.
    values: Vec<String>,
}

/// The operations of a history that contradict each other, and the reads among them, the latest first.
pub fn of_history(trace: &Trace, found: &FoundViolation) -> (Vec<Objection>, Vec<FailingRead>) {
    let (mut objections, mut reads) = (Vec::new(), Vec::new());
    for timed in &found.operations {
        let operation = find_operation(trace, timed);
        let point =
            operation.map(|(_, end)| end.point).or_else(|| trace.last_point(timed.instance, timed.ended));
        objections.push(Objection::new(point, vec![timed.text.clone()]));
        if let Some((begin, end)) = operation.filter(|(_, end)| end.name.is_none() && !end.values.is_empty())
        {
            let results = end.values.join(", ");
            let values = Outline::of(&results).plain_values().map(str::to_owned).collect();
            reads.push(FailingRead { end: end.point, began: begin.at, values });
        }
    }
    reads.sort_by_key(|read| Reverse(read.end.instruction));
    (objections, reads)
}

/// The beginning and the end of an operation. Several can end at one instant, as they do after a pause, so their beginnings and
/// their values decide.
fn find_operation<'a>(trace: &'a Trace, timed: &TimedOperation) -> Option<(&'a Operation, &'a Operation)> {
    let (node, text) = (timed.instance, timed.text.as_str());
    let is_own = |operation: &&Operation| trace.event(operation.point.activation as usize).instance == node;
    let own: Vec<&Operation> = trace.flow.operations.iter().filter(is_own).collect();
    let with_beginning = |index: usize| {
        let end = own[index];
        let is_beginning = |other: &&&Operation| other.name.is_some() && other.id == end.id;
        Some((*own[..=index].iter().rfind(is_beginning)?, end))
    };
    let mismatch = |&(begin, end): &(&Operation, &Operation)| {
        let words = begin.name.iter().chain(&begin.values).chain(&end.values);
        (
            end.name.is_some() != text.ends_with(" begins"),
            begin.at != whole_microseconds(timed.began),
            words.filter(|word| !text.contains(word.trim_matches('"'))).count(),
            end.name.is_none() && !text.ends_with(&format!("-> {}", end.values.join(", "))),
        )
    };
    let of_instant = (0..own.len()).filter(|&index| own[index].at == whole_microseconds(timed.ended));
    of_instant.filter_map(with_beginning).min_by_key(mismatch)
}

impl FailingRead {
    /// The values in the reason of a check that has failed at `end`. `None`: the reason has none.
    pub fn of_reason(trace: &Trace, end: Point, reason: &str) -> Option<FailingRead> {
        let event = trace.event(end.activation as usize);
        let words: BTreeSet<&str> = reason.split([' ', ',', ':', '"', '\t', '(', ')']).collect();
        let message = trace.received(end.activation as usize).map_or("", |message| &message.content.text);
        let read = event.reads.iter().filter_map(|read| plain_text(trace.write(read.write)));
        let mut values: Vec<String> =
            Outline::of(message).plain_values().map(str::to_owned).chain(read).collect();
        values.retain(|value| {
            let text = value.trim_matches('"');
            words.contains(text) || text.contains(' ') && reason.contains(text)
        });
        (!values.is_empty()).then_some(FailingRead { end, began: event.at, values })
    }

    pub fn end(&self) -> Point {
        self.end
    }

    /// The writes through which its values have reached it, the nearest first.
    pub fn writes(&self, trace: &Trace) -> Vec<u32> {
        let (mut found, mut open) = (Vec::new(), VecDeque::from([self.end]));
        for _ in 0..MAX_VISITS {
            let Some(point) = open.pop_front().filter(|_| found.len() < MAX_WRITES) else { break };
            let event = point.activation as usize;
            let reads = trace.event(event).reads.iter().filter(|read| read.instruction <= point.instruction);
            let mut read = reads.map(|read| read.write);
            let mut writes: Vec<u32> = read.clone().filter(|&write| self.is_in(trace.write(write))).collect();
            // The entries of a large table aren't known, so the last one that a sender has read may have the value.
            if writes.is_empty() && point != self.end {
                writes.extend(read.rfind(|&write| is_opaque(trace.write(write))));
            }
            writes.sort_by_key(|&write| Reverse(trace.write(write).point.instruction));
            for index in writes {
                let write = trace.write(index);
                let writer = write.point.activation as usize;
                if (write.is_state || trace.received(writer).is_some()) && !found.contains(&index) {
                    found.push(index);
                }
                if !write.is_state || trace.event(writer).at >= self.began {
                    open.push_back(write.point);
                }
            }
            if let Some(message) = trace.received(event) {
                let Content { text, is_answer, .. } = &message.content;
                let has_value = self.values.iter().any(|value| text.contains(value.trim_matches('"')));
                // An answer of nil has no text.
                if point == self.end || has_value || *is_answer && text.is_empty() {
                    open.extend(trace.senders(message));
                }
            }
        }
        found.truncate(MAX_WRITES);
        found
    }

    fn is_in(&self, write: &Write) -> bool {
        let Some(written) = plain_text(write).or_else(|| write.contents.clone()) else { return false };
        Outline::of(&written)
            .plain_values()
            .any(|written| self.values.iter().any(|value| is_same(written, value)))
    }
}

fn is_opaque(write: &Write) -> bool {
    write.is_state && write.value == Value::Object && write.contents.is_none()
}

/// Unlike in a line, numbers aren't rounded. `None`: a table.
fn plain_text(write: &Write) -> Option<String> {
    match &write.value {
        Value::Number(number) => Some(number.to_string()),
        Value::Text(text) => Some(text.clone()),
        Value::Object => None,
    }
}

/// A history takes a number and its text for the same value, and a long string in a write has lost its middle.
fn is_same(written: &str, value: &str) -> bool {
    let (written, value) = (written.trim_matches('"'), value.trim_matches('"'));
    written == value
        || written.parse::<f64>().is_ok_and(|number| value.parse() == Ok(number))
        || written
            .split_once("...")
            .is_some_and(|(start, end)| value.starts_with(start) && value.ends_with(end))
}
