//! Finds the messages that waited at paused nodes.
//!
//! A pause only matters through what it delays. The flow of data misses a message whose handler ran too late to have an effect, or
//! hasn't run at all.

use std::collections::BTreeSet;
use std::time::Duration;

use super::lines::Item;
use super::trace::{Message, Trace};
use crate::monitor::FaultPeriod;

/// Much can queue up during a long pause.
const MAX_KINDS_PER_PAUSE: usize = 2;

/// Whether a message has arrived during a pause of its receiver.
pub fn has_waited(trace: &Trace, message: &Message) -> bool {
    trace.faults.iter().any(|fault| has_waited_in(fault, message))
}

fn has_waited_in(fault: &FaultPeriod, message: &Message) -> bool {
    let is_during = |at: Duration| fault.from <= at && fault.to.is_none_or(|to| at < to);
    fault.is_pause && fault.nodes.contains(&message.to) && message.arrives.is_some_and(is_during)
}

/// For each pause, the latest first, the waiting messages that matter most. `causes` are the items that have led to the violation,
/// the nearest first. If these leave room, the first waiting message of another kind stands for those that came too late to be causes.
pub fn waiting_messages(trace: &Trace, until: Duration, causes: &[Item]) -> Vec<Item> {
    let mut found = Vec::new();
    for pause in trace.faults.iter().rev().filter(|fault| fault.is_pause && fault.from <= until) {
        let has_waited = |message: &&Message| has_waited_in(pause, message) && !message.content.is_upkeep();
        let mut kinds = BTreeSet::new();
        let is_new = |item: &Item| {
            item.message(trace).filter(has_waited).is_some_and(|message| kinds.insert(message.kind()))
        };
        found.extend(causes.iter().copied().filter(is_new).take(MAX_KINDS_PER_PAUSE));
        if kinds.len() < MAX_KINDS_PER_PAUSE {
            let waiting = trace
                .messages
                .iter()
                .filter(has_waited)
                .filter(|message| message.arrives <= Some(until) && !kinds.contains(&message.kind()));
            found.extend(
                waiting.min_by_key(|message| message.arrives).map(|message| item_of(trace, message, until)),
            );
        }
    }
    found
}

fn item_of(trace: &Trace, message: &Message, until: Duration) -> Item {
    let is_receipt = |event: &usize| {
        trace.received(*event).is_some_and(|other| other.packet == message.packet)
            && trace.event(*event).at <= until
    };
    (0..trace.flow.activations.len()).find(is_receipt).map_or(Item::Waiting(message.packet), Item::Event)
}
