//! Messages of a run for its page: remote calls with their answers, and datagrams of any content.

use std::collections::{HashMap, VecDeque};

use serde::Serialize;
use splay_runtime::codec::benc::Items;
use splay_simulator::Time;
use splay_simulator::causes::{Causes, PacketNumber};
use splay_simulator::observer::Packet;

use crate::report::calls::{Calls, Meaning, first_word};
use crate::report::payload::{payload, show_value};

/// Above this number, a page shows a span of the run. More would make it slow to open and to send.
pub const MAX_MESSAGES: usize = 50_000;

/// Longer arguments and results are cut.
const MAX_TEXT_CHARS: usize = 240;

/// Nanoseconds of virtual time in the unit of the page.
const MICROSECOND: Time = 1000;

/// Converts a virtual time to microseconds.
pub fn microseconds(at: Time) -> u64 {
    at / MICROSECOND
}

/// A message between two instances.
#[derive(Debug, Clone)]
pub struct Message {
    packet: PacketNumber,
    cause: Option<PacketNumber>,
    sent: u64,
    /// `None`: it is lost.
    arrives: Option<u64>,
    from: u32,
    to: u32,
    /// The function that it calls or answers.
    function: Box<str>,
    answer: bool,
    /// Arguments, results, or the content of a message that is no call.
    text: Box<str>,
    /// Number of the call; `None`: it is no call.
    call: Option<u32>,
}

/// The messages of a run in the order of sending: the first ones, and the last ones.
#[derive(Debug, Default)]
pub struct Messages {
    first: Vec<Message>,
    last: VecDeque<Message>,
    dropped: bool,
    calls: Calls,
    pub causes: Causes,
}

/// What a payload says.
struct Content {
    function: Box<str>,
    answer: bool,
    text: String,
    call: Option<u32>,
}

/// Messages as columns, as the page reads them. `sent` has differences, `what` and `text` are indices into the lists
/// of texts.
#[derive(Debug, Default, Serialize)]
pub struct Columns {
    sent: Vec<u64>,
    took: Vec<i64>,
    from: Vec<u32>,
    to: Vec<u32>,
    what: Vec<u32>,
    text: Vec<u32>,
    call: Vec<i64>,
    /// The cause of a message is N messages before it; 0: no message is; -1: one that the page lacks.
    cause: Vec<i64>,
    whats: Vec<String>,
    texts: Vec<String>,
}

impl Messages {
    /// Adds a packet. Parts of streams are messages only if they are remote calls or have a kind; [`super::connections`] has the
    /// others.
    pub fn add(&mut self, packet: &Packet<'_>) {
        let (number, cause) = self.causes.packet(packet);
        if packet.from == 0 || packet.to == 0 {
            return;
        }
        let content = match self.call_content(packet) {
            Some(content) => content,
            None if packet.stream => return,
            None => Content {
                function: first_word(packet.bytes).into(),
                answer: false,
                text: payload(packet.bytes),
                call: None,
            },
        };
        let message = Message {
            packet: number,
            cause,
            sent: microseconds(packet.left),
            arrives: packet.arrives.map(microseconds),
            from: packet.from,
            to: packet.to,
            function: content.function,
            answer: content.answer,
            text: cut(content.text).into(),
            call: content.call,
        };
        if self.first.len() < MAX_MESSAGES {
            self.first.push(message);
        } else {
            if self.last.len() == MAX_MESSAGES {
                self.last.pop_front();
                self.dropped = true;
            }
            self.last.push_back(message);
        }
    }

    /// Reads a message with a kind, a remote call or its answer; `None`: the payload is none of these.
    fn call_content(&mut self, packet: &Packet<'_>) -> Option<Content> {
        let (name, answer, text, call) = match self.calls.read(packet.from, packet.to, packet.bytes)? {
            Meaning::Message(message) => (message.kind, false, message.arguments(), None),
            Meaning::Free => ("free", false, String::new(), None),
            Meaning::Ping => ("ping", false, String::new(), None),
            Meaning::Call(call, arguments) => ("?", false, listed(arguments), Some(call)),
            Meaning::Answer(call, results) => {
                ("?", true, Items::new(results).map_or_else(|_| with_holes(results), listed), call)
            }
        };
        let function = call.as_ref().map_or(name, |call| &call.function).into();
        Some(Content { function, answer, text, call: call.map(|call| call.number) })
    }

    /// The span of time that the page shows, in microseconds; `None`: the whole run. `at_end`: its end is what matters.
    pub fn span(&self, at_end: bool) -> Option<(u64, u64)> {
        if self.last.is_empty() {
            return None;
        }
        Some(if at_end {
            (self.chosen(true).next().map_or(0, |message| message.sent), u64::MAX)
        } else {
            (0, self.first.last().map_or(0, |message| message.sent))
        })
    }

    fn chosen(&self, at_end: bool) -> Box<dyn Iterator<Item = &Message> + '_> {
        if self.last.is_empty() || !at_end {
            Box::new(self.first.iter())
        } else if self.dropped {
            Box::new(self.last.iter())
        } else {
            Box::new(self.first.iter().skip(self.last.len()).chain(&self.last))
        }
    }

    /// Returns the messages of the span as columns.
    pub fn columns(&self, at_end: bool) -> Columns {
        let mut columns = Columns::default();
        let (mut whats, mut texts) = (HashMap::new(), HashMap::new());
        let mut last = 0;
        let mut chosen: Vec<&Message> = self.chosen(at_end).collect();
        // Queues of limited links send some of them later.
        chosen.sort_by_key(|message| message.sent);
        let places: HashMap<PacketNumber, i64> =
            chosen.iter().map(|message| message.packet).zip(0..).collect();
        for (message, place) in chosen.into_iter().zip(0..) {
            columns.cause.push(
                message.cause.map_or(0, |cause| places.get(&cause).map_or(-1, |earlier| place - earlier)),
            );
            let what = format!("{}{}", message.function, if message.answer { " →" } else { "" });
            columns.sent.push(message.sent - last);
            last = message.sent;
            columns.took.push(message.arrives.map_or(-1, |arrives| (arrives - message.sent) as i64));
            columns.from.push(message.from);
            columns.to.push(message.to);
            columns.what.push(number_of(what, &mut whats, &mut columns.whats));
            columns.text.push(number_of(message.text.to_string(), &mut texts, &mut columns.texts));
            columns.call.push(message.call.map_or(-1, i64::from));
        }
        columns
    }
}

/// Returns the index of a text in a list, to which it is added if it is new.
fn number_of(text: String, known: &mut HashMap<String, u32>, list: &mut Vec<String>) -> u32 {
    *known.entry(text).or_insert_with_key(|text| {
        list.push(text.clone());
        list.len() as u32 - 1
    })
}

/// The remaining items, separated by commas.
fn listed(mut items: Items<'_>) -> String {
    let mut text = String::new();
    while let Ok(Some(item)) = items.next_item() {
        if !text.is_empty() {
            text.push_str(", ");
        }
        show_value(item, &mut text);
    }
    text
}

/// Results that are a dictionary from position to value, separated by commas.
fn with_holes(results: &[u8]) -> String {
    // As a list, it has positions and values in turn.
    let list = [b"l", &results[1..]].concat();
    let mut values = Vec::new();
    let Ok(mut items) = Items::new(&list) else { return String::new() };
    while let (Ok(Some(position)), Ok(Some(value))) = (items.next_item(), items.next_item()) {
        let position = (position.as_number().unwrap_or_default() as usize).clamp(1, MAX_TEXT_CHARS);
        values.resize(values.len().max(position), "nil".to_owned());
        values[position - 1].clear();
        show_value(value, &mut values[position - 1]);
    }
    values.join(", ")
}

fn cut(text: String) -> String {
    match text.char_indices().nth(MAX_TEXT_CHARS) {
        Some((at, _)) => format!("{} …", &text[..at]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(left: Time, bytes: &[u8]) -> Packet<'_> {
        Packet {
            left,
            from: 1,
            to: 2,
            arrives: Some(left + 20_000_000),
            faulted: false,
            stream: false,
            bytes,
        }
    }

    #[test]
    fn answers_belong_to_their_calls() {
        let mut messages = Messages::default();
        messages.add(&packet(1_000_000, b"d4:calll4:votei3ee3:key2:ab4:type4:calle"));
        messages.add(&Packet { from: 2, to: 1, ..packet(2_000_000, b"d4:calllte3:key2:ab5:replyte") });
        messages.add(&Packet { arrives: None, ..packet(3_000_000, b"hello world") });
        // Other parts of streams are no messages.
        messages.add(&Packet { stream: true, ..packet(4_000_000, b"HTTP/1.1 200 OK") });
        let columns = messages.columns(false);
        assert_eq!(columns.sent, [1000, 1000, 1000]);
        assert_eq!(columns.took, [20_000, 20_000, -1]);
        assert_eq!(columns.call, [0, 0, -1]);
        let what: Vec<&str> = columns.what.iter().map(|&what| &columns.whats[what as usize][..]).collect();
        assert_eq!(what, ["vote", "vote →", "hello"]);
        let text: Vec<&str> = columns.text.iter().map(|&text| &columns.texts[text as usize][..]).collect();
        assert_eq!(text, ["3", "true", "\"hello world\""]);
        assert_eq!(messages.span(false), None);
        assert_eq!(with_holes(b"di1ei7ei3e1:xe"), r#"7, nil, "x""#);
    }

    #[test]
    fn long_runs_keep_a_span() {
        let mut messages = Messages::default();
        for n in 0..MAX_MESSAGES as u64 * 2 + 10 {
            messages.add(&packet(n * 1000, b"x"));
        }
        assert_eq!(messages.span(false), Some((0, MAX_MESSAGES as u64 - 1)));
        assert_eq!(messages.span(true), Some((MAX_MESSAGES as u64 + 10, u64::MAX)));
        assert_eq!(messages.columns(true).sent.len(), MAX_MESSAGES);
        assert_eq!(messages.columns(true).sent[0], MAX_MESSAGES as u64 + 10);
    }
}
