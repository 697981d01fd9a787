//! Recognises messages and remote calls of `rpc`, `urpc` and `rpcq` in payloads, and finds the call of each answer.

use std::sync::Arc;

use rustc_hash::FxHashMap;
use splay_model::transfer::{Body, Datagram, Header};
use splay_runtime::codec::benc::{Items, Reader, Value};
use splay_runtime::codec::llenc::{self, Parsed};

use crate::dissect::message::OneWayMessage;
use crate::dissect::payload::{show_value, whole_payload};
use crate::dissect::transfers::Payloads;
use crate::observer::{ConnectionId, Packet};

/// Calls whose answers are still recognised, at least.
const KNOWN_CALLS: usize = 200_000;

/// A result with a later position is shown at this one.
const MAX_RESULTS: usize = 250;

/// The meaning of a payload.
pub enum Meaning<'a> {
    /// A call with its arguments.
    Call(Call, Items<'a>),
    /// A call, if it is known, and its results: a bencoded list, or a dictionary if one of them is nil.
    Answer(Option<Call>, &'a [u8]),
    /// A call, if it is known, and the error that its function has raised.
    Error(Option<Call>, Value<'a>),
    /// A message of `splay.messages`.
    Message(OneWayMessage<'a>),
    /// A ping or its answer.
    Ping,
    /// The acknowledgement of answers.
    Free,
    /// The end of a reliable link, or its confirmation.
    LinkEnd(&'static str),
    /// Parts of a layer's large payload, with the number of the first one.
    Parts(Header<'a>, u32),
    /// A probe or a receipt for such parts.
    Transfer(&'static str),
}

#[derive(Debug, Clone)]
pub struct Call {
    pub function: Arc<str>,
    /// Counts the calls of a run from 0. A retransmission has the number of the original.
    pub number: u32,
}

/// A payload for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// The function that it calls or answers, its kind, or its first word.
    pub function: String,
    pub is_answer: bool,
    /// Arguments, results, or the whole payload.
    pub text: String,
    /// Number of the call; `None`: it is no call.
    pub call: Option<u32>,
    /// It is a message with a kind, or a part of a remote call.
    pub is_known: bool,
    /// The other calls or answers of the same write. `splay.rpcq` sends those of one instant together.
    pub further: Vec<Content>,
}

impl Content {
    /// Whether a transport of remote calls or a reliable link sends it by itself.
    pub fn is_upkeep(&self) -> bool {
        let is_of_calls = self.text.is_empty() && matches!(&self.function[..], "free" | "ping");
        self.is_known
            && self.call.is_none()
            && (is_of_calls || matches!(&self.function[..], "_link" | "_transfer"))
    }
}

impl std::fmt::Display for Content {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Content { is_known: false, text, .. } => f.write_str(text),
            Content { is_answer: true, function, text, .. } if text.is_empty() => {
                write!(f, "{function} returns")
            }
            Content { is_answer: true, function, text, .. } => write!(f, "{function} -> {text}"),
            Content { function, text, .. } => write!(f, "{function}({text})"),
        }?;
        self.further.iter().try_for_each(|other| write!(f, " and {other}"))
    }
}

/// Caller, server, connection, and the key or number of a call. A call of `rpc` has no key, but a connection of its own.
type CallKey = (u32, u32, Option<ConnectionId>, Vec<u8>);

/// The recent calls of a run.
#[derive(Debug, Default)]
pub struct Calls {
    recent: FxHashMap<CallKey, Call>,
    older: FxHashMap<CallKey, Call>,
    count: u32,
    payloads: Payloads,
    /// Any answer counts as that of a known call.
    trusts_answers: bool,
}

impl Calls {
    /// Reads a payload from one node to another; `None`: it is neither a message nor a part of a remote call.
    pub fn read<'a>(
        &mut self,
        from: u32,
        to: u32,
        connection: Option<ConnectionId>,
        bytes: &'a [u8],
    ) -> Option<Meaning<'a>> {
        if let Some(message) = OneWayMessage::read(bytes) {
            return Some(Meaning::Message(message));
        }
        if let Some(datagram) = Datagram::read(bytes).filter(|_| connection.is_none()) {
            return Some(match datagram.body {
                Body::Parts { header, first, .. } => Meaning::Parts(header, first),
                Body::Probe { .. } => Meaning::Transfer("probe"),
                Body::Receipt(_) | Body::Duplicate { .. } => Meaning::Transfer("receipt"),
            });
        }
        match bytes {
            b"_close\n" => return Some(Meaning::LinkEnd("close")),
            b"_done\n" => return Some(Meaning::LinkEnd("done")),
            b"_keep\n" => return Some(Meaning::LinkEnd("keep")),
            _ => {}
        }
        // On a stream, the length stands before a message.
        let begin = bytes.iter().position(|byte| !byte.is_ascii_digit())?;
        let is_framed = bytes[begin] == b'\n';
        let block = if is_framed { &bytes[begin + 1..] } else { bytes };
        if is_framed && (block.starts_with(b"l") || block.starts_with(b"di")) {
            return Some(Meaning::Answer(Some(self.find(&(to, from, connection, Vec::new()))?), block));
        }
        if is_framed && block == b"t" {
            return Some(Meaning::Ping);
        }
        let mut fields = Reader::new(block).ok()?;
        let (mut call, mut reply, mut key): (Option<Value<'a>>, Option<Value<'a>>, _) =
            (None, None, Vec::new());
        let mut error = None;
        while let Ok(Some((name, value))) = fields.next_entry() {
            match name {
                b"free" if value.as_bool() == Some(true) => return Some(Meaning::Free),
                b"type" if value.as_bytes() == Some(b"ping") => return Some(Meaning::Ping),
                b"call" => call = Some(value),
                b"reply" => reply = Some(value),
                b"error" => error = Some(value),
                b"key" | b"n" => key = value.raw().to_vec(),
                _ => {}
            }
        }
        if let Some(error) = error {
            let call = self.find(&(to, from, connection, key));
            return (call.is_some() || reply.is_some()).then_some(Meaning::Error(call, error));
        }
        let values = call.or(reply)?.raw();
        if reply.is_some() {
            return Some(Meaning::Answer(self.find(&(to, from, connection, key)), values));
        }
        let mut items = Items::new(values).ok()?;
        let function = items.next_item().ok()??.as_bytes().unwrap_or(b"?").escape_ascii().to_string();
        let key = (from, to, connection, key);
        let repeated = self.find(&key).filter(|known| !key.3.is_empty() && *known.function == function);
        Some(Meaning::Call(repeated.unwrap_or_else(|| self.add(key, function.into())), items))
    }

    /// Describes any packet.
    pub fn content(&mut self, packet: &Packet<'_>) -> Content {
        self.describe(packet, true).0
    }

    /// Like [`Calls::content`], but much faster, because it leaves out arguments and results. If the packet completes a payload
    /// that came in parts, also returns that payload.
    pub fn outline(&mut self, packet: &Packet<'_>) -> (Content, Option<Vec<u8>>) {
        self.describe(packet, false)
    }

    /// What [`Calls::outline`] has left out of a payload that it knows. The function of an answer is unknown.
    pub fn details_of(bytes: &[u8], connection: Option<ConnectionId>) -> Content {
        let packet = Packet { left: 0, from: 0, to: 0, arrives: None, faulted: false, connection, bytes };
        Calls { trusts_answers: true, ..Calls::default() }.with_further(&packet, true)
    }

    fn describe(&mut self, packet: &Packet<'_>, has_text: bool) -> (Content, Option<Vec<u8>>) {
        if packet.connection.is_none()
            && let Some(bytes) = self.payloads.complete(packet.bytes)
        {
            return (self.first_content(&Packet { bytes: &bytes, ..*packet }, has_text), Some(bytes));
        }
        (self.with_further(packet, has_text), None)
    }

    fn with_further(&mut self, packet: &Packet<'_>, has_text: bool) -> Content {
        let (mut content, mut rest) = (self.first_content(packet, has_text), packet.bytes);
        while content.call.is_some()
            && packet.connection.is_some()
            && let Parsed::Frame { payload } = llenc::parse(rest, rest.len())
            && payload.end < rest.len()
        {
            rest = &rest[payload.end..];
            content.further.push(self.first_content(&Packet { bytes: rest, ..*packet }, has_text));
        }
        content
    }

    fn first_content(&mut self, packet: &Packet<'_>, has_text: bool) -> Content {
        let (name, is_answer, text, call) =
            match self.read(packet.from, packet.to, packet.connection, packet.bytes) {
                Some(Meaning::Call(call, _)) if !has_text => ("?", false, String::new(), Some(call)),
                Some(Meaning::Answer(call, _)) if !has_text => ("?", true, String::new(), call),
                Some(Meaning::Message(message)) => (message.kind, false, message.arguments(), None),
                Some(Meaning::Free) => ("free", false, String::new(), None),
                Some(Meaning::LinkEnd(word)) => ("_link", false, word.to_owned(), None),
                Some(Meaning::Transfer(word)) => ("_transfer", false, word.to_owned(), None),
                Some(Meaning::Parts(header, first)) => {
                    let name = if header.label.is_empty() { "_call" } else { header.label };
                    (name, false, format!("part {} of {}", u64::from(first) + 1, header.part_count()), None)
                }
                Some(Meaning::Ping) => ("ping", false, String::new(), None),
                Some(Meaning::Call(call, arguments)) => ("?", false, listed(arguments), Some(call)),
                Some(Meaning::Answer(call, results)) => {
                    ("?", true, Items::new(results).map_or_else(|_| with_holes(results), listed), call)
                }
                Some(Meaning::Error(call, error)) => {
                    let mut text = "error ".to_owned();
                    show_value(error, &mut text);
                    ("?", true, text, call)
                }
                None => {
                    return Content {
                        function: first_word(packet.bytes),
                        is_answer: false,
                        text: if has_text { whole_payload(packet.bytes) } else { String::new() },
                        call: None,
                        is_known: false,
                        further: Vec::new(),
                    };
                }
            };
        let function = call.as_ref().map_or(name, |call| &call.function).to_owned();
        Content {
            function,
            is_answer,
            text,
            call: call.map(|call| call.number),
            is_known: true,
            further: Vec::new(),
        }
    }

    fn find(&self, key: &CallKey) -> Option<Call> {
        if self.trusts_answers {
            return Some(Call { function: "?".into(), number: 0 });
        }
        self.recent.get(key).or_else(|| self.older.get(key)).cloned()
    }

    fn add(&mut self, key: CallKey, function: Arc<str>) -> Call {
        if self.recent.len() == KNOWN_CALLS {
            self.older = std::mem::take(&mut self.recent);
        }
        let call = Call { function, number: self.count };
        self.count = self.count.wrapping_add(1);
        self.recent.insert(key, call.clone());
        call
    }
}

/// Formats a list of a function and its arguments: `work(7, "x")`.
pub fn call_text(encoded: &[u8]) -> String {
    let Ok(mut items) = Items::new(encoded) else { return "ping()".to_owned() };
    let function = items.next_item().ok().flatten().and_then(|name| name.as_bytes()).unwrap_or(b"?");
    format!("{}({})", function.escape_ascii(), listed(items))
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
        let position = (position.as_number().unwrap_or_default() as usize).clamp(1, MAX_RESULTS);
        values.resize(values.len().max(position), "nil".to_owned());
        values[position - 1].clear();
        show_value(value, &mut values[position - 1]);
    }
    values.join(", ")
}

/// The first word of a message that is no call, such as `GET`.
pub fn first_word(bytes: &[u8]) -> String {
    let mut words = bytes[..bytes.len().min(24)].split(|byte| !byte.is_ascii_alphabetic());
    // Single letters are marks of bencode, or bytes of binary data.
    words
        .find(|word| word.len() > 2)
        .map_or("data".to_owned(), |word| String::from_utf8_lossy(word).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_of_all_transports_find_their_calls() {
        let exchanges: [(&[u8], &[u8]); 3] = [
            (b"d4:calll1:ai3ee3:key2:ab4:type4:calle", b"d4:calll1:xe3:key2:ab5:replyte"),
            (b"31\nd4:calll1:be4:type4:call1:ni1ee", b"20\nd5:replyli1ee1:ni1ee"),
            (b"25\nd4:calll1:ce4:type4:calle", b"5\nli1ee"),
        ];
        let mut calls = Calls::default();
        assert!(
            exchanges.iter().all(|(call, _)| matches!(calls.read(1, 2, None, call), Some(Meaning::Call(..))))
        );
        for ((_, answer), function) in exchanges.iter().zip(["a", "b", "c"]) {
            assert!(
                matches!(calls.read(2, 1, None, answer), Some(Meaning::Answer(Some(call), _)) if *call.function == *function)
            );
        }
        assert!(calls.read(3, 1, None, exchanges[2].1).is_none());
        assert_eq!(with_holes(b"di1ei7ei3e1:xe"), r#"7, nil, "x""#);
    }
}
