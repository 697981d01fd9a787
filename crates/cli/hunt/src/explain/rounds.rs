//! Finds the round of a message: the equal messages that its receiver has counted together with it, such as the votes of a quorum.
//!
//! A program collects votes either as the entries of a table, or in a counter. But a variable that an equal message wrote can be
//! anything, such as the number of finished ballots. So a variable only links two messages that answer the same request.

use std::collections::BTreeSet;

use splay_runtime::vm::inspection::data_flow::{Read, ReadKind};

use super::trace::{EventId, Message, Trace};

/// Whether two messages have the same words. Answers must also belong to equal calls.
pub fn is_equal(one: &Message, other: &Message, trace: &Trace) -> bool {
    let call = |message: &Message| message.call.map(|call| &trace.message(call).content.text);
    (one.kind(), &one.content.text, call(one)) == (other.kind(), &other.content.text, call(other))
}

fn is_entry(read: &Read, trace: &Trace) -> bool {
    read.kind == ReadKind::Table || read.kind == ReadKind::Field && trace.variable(read).ends_with(']')
}

/// Whether both messages were sent in response to what one node sent in a single step, or are copies of one message.
fn have_same_request(one: &Message, other: &Message, trace: &Trace) -> bool {
    let request = |message: &Message| {
        let received = || {
            trace.last_events(message.from, message.sent).into_iter().find_map(|event| trace.received(event))
        };
        let request = message.call.map(|call| trace.message(call)).or_else(received)?;
        Some((request.from, request.origin?))
    };
    one.packet == other.packet || request(one).is_some_and(|own| request(other) == Some(own))
}

/// Returns the receipts of the round that ends with this one. A sender is in it once, or else with duplicates and its answers to them.
pub fn round_of(trace: &Trace, last: EventId) -> Vec<EventId> {
    let Some(message) = trace.received(last) else { return Vec::new() };
    let (mut round, mut next) = (vec![(last, message)], 0);
    let answers_duplicate = |message: &Message| {
        !trace.duplicated.is_empty()
            && trace
                .last_events(message.from, message.sent)
                .into_iter()
                .any(|event| trace.is_duplicate(event))
    };
    while let Some(&(reader, _)) = round.get(next) {
        for read in trace.event(reader).reads.iter().rev() {
            let writer = trace.writer(read).activation as usize;
            let Some(earlier) = trace.received(writer).filter(|earlier| is_equal(earlier, message, trace))
            else {
                continue;
            };
            if !is_entry(read, trace) && !have_same_request(earlier, message, trace) {
                continue;
            }
            let is_new = round.iter().all(|&(event, other)| {
                let is_copy = || other.packet == earlier.packet || answers_duplicate(other);
                event != writer && (other.from != earlier.from || is_copy())
            });
            round.extend(is_new.then_some((writer, earlier)));
        }
        next += 1;
    }
    round.into_iter().map(|(event, _)| event).collect()
}

/// The senders of messages of the same kind, but with other words, that a receipt has found in a table, as when it counts votes.
pub fn other_votes(trace: &Trace, event: EventId) -> BTreeSet<u32> {
    let Some(message) = trace.received(event) else { return BTreeSet::new() };
    let reads = trace.event(event).reads.iter().filter(|read| read.kind == ReadKind::Table);
    let earlier = reads.filter_map(|read| trace.received(trace.writer(read).activation as usize));
    let is_other = |other: &&Message| other.kind() == message.kind() && !is_equal(other, message, trace);
    earlier.filter(is_other).map(|other| other.from).collect()
}
