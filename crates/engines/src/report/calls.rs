//! Recognises messages and remote calls of `rpc`, `urpc` and `rpcq` in payloads, and finds the call of each answer.

use std::collections::HashMap;
use std::sync::Arc;

use splay_runtime::codec::benc::{Items, Reader, Value};

use super::message::OneWayMessage;

/// Calls whose answers are still recognised, at least.
const KNOWN_CALLS: usize = 200_000;

/// The meaning of a payload.
pub enum Meaning<'a> {
    /// A call with its arguments.
    Call(Call, Items<'a>),
    /// A call, if it is known, and its results: a bencoded list, or a dictionary if one of them is nil.
    Answer(Option<Call>, &'a [u8]),
    /// A message of `splay.messages`.
    Message(OneWayMessage<'a>),
    /// A ping or its answer.
    Ping,
    /// The acknowledgement of answers.
    Free,
}

#[derive(Debug, Clone)]
pub struct Call {
    pub function: Arc<str>,
    /// Counts the calls of a run from 0. A retransmission has the number of the original.
    pub number: u32,
}

/// Caller, server, and the key or number of a call. Calls of `rpc` have none, so an answer counts for the last one.
type CallKey = (u32, u32, Vec<u8>);

/// The recent calls of a run.
#[derive(Debug, Default)]
pub struct Calls {
    recent: HashMap<CallKey, Call>,
    older: HashMap<CallKey, Call>,
    count: u32,
}

impl Calls {
    /// Reads a payload from one node to another; `None`: it is neither a message nor a part of a remote call.
    pub fn read<'a>(&mut self, from: u32, to: u32, bytes: &'a [u8]) -> Option<Meaning<'a>> {
        if let Some(message) = OneWayMessage::read(bytes) {
            return Some(Meaning::Message(message));
        }
        // On a stream, the length stands before a message.
        let begin = bytes.iter().position(|byte| !byte.is_ascii_digit())?;
        let is_framed = bytes[begin] == b'\n';
        let block = if is_framed { &bytes[begin + 1..] } else { bytes };
        if is_framed && (block.starts_with(b"l") || block.starts_with(b"di")) {
            return Some(Meaning::Answer(Some(self.find(&(to, from, Vec::new()))?), block));
        }
        let mut fields = Reader::new(block).ok()?;
        let (mut call, mut reply, mut key): (Option<Value<'a>>, Option<Value<'a>>, _) =
            (None, None, Vec::new());
        while let Ok(Some((name, value))) = fields.next_entry() {
            match name {
                b"free" if value.as_bool() == Some(true) => return Some(Meaning::Free),
                b"type" if value.as_bytes() == Some(b"ping") => return Some(Meaning::Ping),
                b"call" => call = Some(value),
                b"reply" => reply = Some(value),
                b"key" | b"n" => key = value.raw().to_vec(),
                _ => {}
            }
        }
        let values = call.or(reply)?.raw();
        if reply.is_some() {
            return Some(Meaning::Answer(self.find(&(to, from, key)), values));
        }
        let mut items = Items::new(values).ok()?;
        let function = items.next_item().ok()??.as_bytes().unwrap_or(b"?").escape_ascii().to_string();
        let key = (from, to, key);
        let repeated = self.find(&key).filter(|known| !key.2.is_empty() && *known.function == function);
        Some(Meaning::Call(repeated.unwrap_or_else(|| self.add(key, function.into())), items))
    }

    fn find(&self, key: &CallKey) -> Option<Call> {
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
        assert!(exchanges.iter().all(|(call, _)| matches!(calls.read(1, 2, call), Some(Meaning::Call(..)))));
        for ((_, answer), function) in exchanges.iter().zip(["a", "b", "c"]) {
            assert!(
                matches!(calls.read(2, 1, answer), Some(Meaning::Answer(Some(call), _)) if *call.function == *function)
            );
        }
        assert!(calls.read(3, 1, exchanges[2].1).is_none());
    }
}
