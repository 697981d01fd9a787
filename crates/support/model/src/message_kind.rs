//! The kind of a message of `splay.messages`, which faults and tools read from its first bytes, and the counters
//! of kinds.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Stands for a kind in counts of all messages.
pub const ALL_TRAFFIC: &str = "(all)";

/// Stands for a kind in a worker's count of the bytes on the wire.
pub const WIRE: &str = "(wire)";

/// Longest kind in bytes: the longest string that MessagePack writes with a header of one byte.
pub const MAX_BYTES: usize = 31;

/// Longest name of a layer in bytes. It leaves room for the layer's kinds.
pub const MAX_LAYER_BYTES: usize = 20;

/// The libraries of remote calls. Their packets count as kinds such as `urpc.call`.
pub const OF_CALLS: [&str; 3] = ["rpc", "urpc", "rpcq"];

/// Whether a text can be a kind: a name, which may follow that of a layer and a dot.
pub fn is_valid(text: &[u8]) -> bool {
    match text.iter().position(|byte| *byte == b'.') {
        Some(dot) => text.len() <= MAX_BYTES && is_layer(&text[..dot]) && is_name(&text[dot + 1..]),
        None => is_name(text),
    }
}

/// Whether a text can be the name of a layer.
pub fn is_layer(text: &[u8]) -> bool {
    is_name(text)
        && text.len() <= MAX_LAYER_BYTES
        && OF_CALLS.iter().all(|library| library.as_bytes() != text)
}

/// Whether the name in a fault is that of a kind, or of its layer.
pub fn selects(name: &str, kind: &str) -> bool {
    kind.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Whether the name in a fault selects a datagram: a message by its kind or layer, or a remote call by its layer.
pub fn selects_datagram(name: &str, datagram: &[u8]) -> bool {
    let of_transfer = || Some(crate::transfer::Datagram::read(datagram)?.header()?.label);
    of(datagram)
        .or_else(of_transfer)
        .map_or_else(|| layer_of_call(datagram) == Some(name.as_bytes()), |kind| selects(name, kind))
}

/// The layer of a remote call `{ "layer:function", ... }` in bencode, alone or in its datagram.
pub fn layer_of_call(bytes: &[u8]) -> Option<&[u8]> {
    // On a testbed, the first field is a proof of the job.
    let after_proof = || bytes.strip_prefix(b"d3:job16:")?.get(16..)?.strip_prefix(b"4:call");
    let call = bytes.strip_prefix(b"d4:call").or_else(after_proof).unwrap_or(bytes);
    // A list with nil among its arguments is a dictionary.
    let name = call.strip_prefix(b"l").or_else(|| call.strip_prefix(b"di1e")).unwrap_or(call);
    let mut parts = name.split(|byte| *byte == b':');
    let length: usize = str::from_utf8(parts.next()?).ok()?.parse().ok()?;
    parts.next().filter(|layer| layer.len() < length)
}

/// Whether a text is a short name, as in Lua.
pub fn is_name(text: &[u8]) -> bool {
    (1..=MAX_BYTES).contains(&text.len())
        && !text[0].is_ascii_digit()
        && text.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// Returns the kind of an encoded message; `None`: the bytes are no message.
pub fn of(payload: &[u8]) -> Option<&str> {
    let ([0x91..=0x9f, header @ 0xa1..=0xbf, rest @ ..] | [0xdc, _, _, header @ 0xa1..=0xbf, rest @ ..]) =
        payload
    else {
        return None;
    };
    let kind = rest.get(..usize::from(header & 0x1f)).filter(|kind| is_valid(kind))?;
    std::str::from_utf8(kind).ok()
}

/// Counters of one kind of messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MessageCounts {
    /// Messages that were sent.
    pub sent: u64,
    /// Messages that reached their handler.
    pub received: u64,
    /// Payload of the sent ones.
    pub bytes: u64,
    /// Messages that could not be sent, or that arrived without a handler. Losses in the network do not count.
    pub dropped: u64,
    /// The dropped ones that arrived without a handler.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unhandled: u64,
    /// Sent messages that took a reliable link, where faults of one kind do not apply.
    #[serde(skip)]
    pub on_links: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Counters by the name of their kind.
pub type CountsByKind = BTreeMap<String, MessageCounts>;

impl std::ops::AddAssign for MessageCounts {
    fn add_assign(&mut self, other: MessageCounts) {
        self.sent = self.sent.saturating_add(other.sent);
        self.received = self.received.saturating_add(other.received);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.dropped = self.dropped.saturating_add(other.dropped);
        self.unhandled = self.unhandled.saturating_add(other.unhandled);
        self.on_links += other.on_links;
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_messages_have_a_kind() {
        assert_eq!(super::of(b"\x92\xa4push\x07"), Some("push"));
        assert_eq!(super::of(b"\xdc\x00\x14\xa1x"), Some("x"));
        for other in [&b"d4:calll4:pushee"[..], b"\x91\xa4pus", b"\x91\xa2=1", b"\x90\xa1x", b""] {
            assert_eq!(super::of(other), None, "{other:?}");
        }
    }
}
