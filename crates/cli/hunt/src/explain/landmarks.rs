//! Finds messages that belong into an explanation however far the data lead: those that carry a value which the violation names,
//! and those of rare kinds. All of them happened before the violation, in Lamport's sense.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::lines::is_telling;
use super::trace::{EventId, Message, Trace};

/// Values of a violation that get lines, and kinds of messages for each.
const MAX_VALUES: usize = 2;
const MAX_CARRYING_KINDS: usize = 3;

/// A kind is rare if the most frequent one has this many times its messages.
const RARITY: usize = 8;
const MAX_RARE_KINDS: usize = 2;

/// The receipts from which a chain of messages leads to some events, the earliest first.
pub struct Past<'a> {
    trace: &'a Trace,
    receipts: Vec<(EventId, &'a Message)>,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| is_telling(word))
}

/// Whether a message has the word as a value, and not as the name of a field.
fn carries(message: &Message, value: &str) -> bool {
    let text = &message.content.text;
    words(text).any(|word| word == value) && !text.contains(&format!("{value} = "))
}

impl<'a> Past<'a> {
    pub fn of(trace: &'a Trace, events: impl Iterator<Item = EventId>) -> Past<'a> {
        // By node: the time up to which its events count.
        let mut horizons = BTreeMap::<u32, Duration>::new();
        let extend = |horizons: &mut BTreeMap<u32, Duration>, node, at: Duration| {
            horizons.entry(node).and_modify(|known| *known = at.max(*known)).or_insert(at);
        };
        events
            .map(|event| trace.event(event))
            .for_each(|event| extend(&mut horizons, event.instance, event.at));
        let mut receipts: Vec<_> = (0..trace.flow.activations.len())
            .filter_map(|event| Some((event, trace.received(event)?)))
            .collect();
        receipts.sort_by_key(|(event, _)| Reverse(trace.order(*event)));
        receipts.retain(|(event, message)| {
            let counts = horizons.get(&message.to).is_some_and(|horizon| trace.event(*event).at <= *horizon);
            if counts {
                extend(&mut horizons, message.from, message.first_sent);
            }
            counts && !message.content.is_upkeep()
        });
        receipts.reverse();
        Past { trace, receipts }
    }

    /// For the rarest values in the text of a violation: the first message of each kind that carries one. A digest is made from
    /// a message that does not carry it, so the message that has caused the very first one counts too.
    pub fn carriers(&self, violation: &str) -> Vec<EventId> {
        let of_value =
            |value| self.receipts.iter().copied().filter(|(_, message)| carries(message, value)).collect();
        let mut by_value: Vec<Vec<_>> =
            BTreeSet::from_iter(words(violation)).into_iter().map(of_value).collect();
        by_value.retain(|receipts| !receipts.is_empty());
        by_value.sort_by_key(Vec::len);
        let mut found = Vec::new();
        for mut receipts in by_value.into_iter().take(MAX_VALUES) {
            let mut senders = self.trace.senders(receipts[0].1).map(|point| point.activation as usize);
            let source = senders.find(|event| self.trace.received(*event).is_some());
            let mut kinds = BTreeSet::new();
            receipts.retain(|(_, message)| kinds.insert(message.kind()));
            found.extend(
                source.into_iter().chain(receipts.iter().map(|(event, _)| *event)).take(MAX_CARRYING_KINDS),
            );
        }
        found
    }

    /// One message of each of the rarest kinds that are no part of the normal case, such as a view change. These begin after the
    /// first fault, or are rare and begin after the most frequent kind. It is the first of `nearest`, or else the last of its kind.
    pub fn rare_kinds(&self, nearest: &[EventId]) -> Vec<EventId> {
        let faults = self.trace.faults.iter().filter(|fault| fault.twins.is_empty());
        let fault = faults.map(|fault| fault.from).min().unwrap_or(Duration::MAX);
        // By kind: its number of messages, and the time of the first.
        let mut kinds = BTreeMap::new();
        for message in self
            .trace
            .messages
            .iter()
            .filter(|message| message.content.is_known && !message.content.is_upkeep())
        {
            kinds.entry(message.kind()).or_insert((0, message.sent)).0 += 1;
        }
        let (most, normal_since) = kinds.values().copied().max().unwrap_or_default();
        let near = nearest.iter().filter_map(|&event| Some((true, event, self.trace.received(event)?)));
        let far = self.receipts.iter().rev().map(|&(event, message)| (false, event, message));
        let mut found = Vec::new();
        for (is_near, event, message) in near.chain(far) {
            let Some((count, first)) = kinds.remove(&message.kind()) else { continue };
            let is_rare =
                count * RARITY <= most && first > normal_since && !message.content.function.starts_with('_');
            found.extend((is_rare || is_near && first > fault).then_some((!is_near, count, event)));
        }
        found.sort_by_key(|&(is_far, count, _)| (is_far, count));
        found.into_iter().take(MAX_RARE_KINDS).map(|(_, _, event)| event).collect()
    }
}
