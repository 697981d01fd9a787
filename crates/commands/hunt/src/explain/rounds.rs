//! Finds the round of a message: the equal messages whose writes its receiver has read, such as the other votes of a quorum.

use std::collections::BTreeSet;

use splay_runtime::vm::inspection::data_flow::ReadKind;

use super::trace::{EventId, Message, Trace};

/// Whether two messages have the same words. Answers must also belong to equal calls.
pub fn is_equal(one: &Message, other: &Message, trace: &Trace) -> bool {
    let call = |message: &Message| message.call.map(|call| &trace.message(call).content.text);
    (one.kind(), &one.content.text, call(one)) == (other.kind(), &other.content.text, call(other))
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
