//! Chooses the messages that explain a violation. Messages that an instance sends again and again with the same
//! content, such as pings, hide them.

use std::collections::{BTreeMap, BTreeSet};

/// A call is routine if an instance makes it more often than this with the same arguments.
const MAX_REPEATS: usize = 3;

/// A message between two instances.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    pub from: u32,
    /// 0: no instance.
    pub to: u32,
    /// Function and arguments of a remote call; `None`: no call.
    pub call: Option<String>,
    /// Hash of the payload. A retransmission has the payload of the first attempt.
    pub payload: u128,
}

/// Returns the indices of up to `most` messages, the last ones. `concerned` lists the instances that have the
/// violation; empty: all. A call that is made again and again appears once, if there is room.
pub fn notable(messages: &[Message], concerned: &[u32], most: usize) -> Vec<usize> {
    let concerns = |message: &Message| {
        concerned.is_empty() || [message.from, message.to].iter().any(|node| concerned.contains(node))
    };
    // By sender, receiver and text: the payloads, and the index of the last one.
    let mut calls: BTreeMap<(u32, u32, &str), (BTreeSet<u128>, usize)> = BTreeMap::new();
    for (index, message) in messages.iter().enumerate().filter(|(_, message)| concerns(message)) {
        if let Some(call) = &message.call {
            let (payloads, last) = calls.entry((message.from, message.to, call)).or_default();
            payloads.insert(message.payload);
            *last = index;
        }
    }
    let (mut rare, mut routine) = (Vec::new(), Vec::new());
    for (index, message) in messages.iter().enumerate() {
        let Some(call) = &message.call else { continue };
        match calls.get(&(message.from, message.to, &call[..])) {
            Some((payloads, _)) if payloads.len() <= MAX_REPEATS => rare.push(index),
            Some((_, last)) if *last == index => routine.push(index),
            _ => {}
        }
    }
    if rare.is_empty() && routine.is_empty() {
        rare = (0..messages.len()).filter(|&index| concerns(&messages[index])).collect();
    }
    let mut chosen = rare.split_off(rare.len().saturating_sub(most));
    let room = most - chosen.len();
    chosen.extend(routine.split_off(routine.len().saturating_sub(room)));
    chosen.sort_unstable();
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(from: u32, to: u32, call: &str, payload: u128) -> Message {
        Message { from, to, call: Some(call.to_owned()), payload }
    }

    #[test]
    fn routine_messages_appear_once() {
        let mut messages: Vec<Message> = (0..9).map(|number| message(1, 2, "ping()", number)).collect();
        messages.insert(4, message(2, 3, "vote(7)", 100));
        messages.insert(7, message(3, 1, "win(7)", 101));
        assert_eq!(notable(&messages, &[], 9), [4, 7, 10]);
        assert_eq!(notable(&messages, &[3], 9), [4, 7]);
        assert_eq!(notable(&messages, &[], 2), [4, 7]);
        // Attempts of one call are no routine.
        messages.extend((0..6).map(|_| message(2, 1, "write(5)", 102)));
        assert_eq!(notable(&messages, &[1], 9), [7, 10, 11, 12, 13, 14, 15, 16]);
    }

    #[test]
    fn other_messages_are_better_than_none() {
        let plain = [Message { from: 1, to: 2, call: None, payload: 1 }];
        assert_eq!(notable(&plain, &[2], 3), [0]);
        assert!(notable(&plain, &[3], 3).is_empty());
        assert!(notable(&[], &[], 3).is_empty());
    }
}
