//! Decodes the datagrams of urpc.

use std::net::SocketAddr;
use std::time::Duration;

use super::call::literal;
use super::caller::PROOF_FIELD;
use crate::codec::benc::Reader;

/// A received datagram's fields.
#[derive(Default)]
pub(super) struct Message<'a> {
    pub(super) key: &'a [u8],
    pub(super) call: Option<&'a [u8]>,
    pub(super) proof: Option<&'a [u8]>,
    pub(super) keys: Option<&'a [u8]>,
    pub(super) error: Option<&'a [u8]>,
    pub(super) source: Option<SocketAddr>,
    /// How long the caller waits for the reply.
    pub(super) timeout: Option<Duration>,
    pub(super) reply: bool,
    /// The reply needs no acknowledgement.
    pub(super) expires: bool,
    pub(super) free: bool,
    pub(super) ping: bool,
    /// The caller is a layer, which accepts a reply in parts.
    pub(super) long: bool,
    /// A layer has sent this request before.
    pub(super) redo: bool,
    /// The same, and it wants to hear if the handler is still working.
    pub(super) wait: bool,
}

impl<'a> Message<'a> {
    pub(super) fn read(data: &'a [u8]) -> Option<Message<'a>> {
        let mut message = Message::default();
        let mut source = (None, None);
        let mut reader = Reader::new(data).ok()?;
        while let Some((key, value)) = reader.next_entry().ok()? {
            match key {
                b"key" => message.key = value.as_bytes()?,
                b"call" => message.call = Some(value.raw()),
                PROOF_FIELD => message.proof = value.as_bytes(),
                b"keys" => message.keys = Some(value.raw()),
                b"error" => message.error = value.as_bytes(),
                b"reply" => message.reply = value.as_bool() == Some(true),
                b"expires" => message.expires = value.as_bool() == Some(true),
                b"timeout" => {
                    message.timeout = value.as_number().map(|millis| Duration::from_millis(millis as u64));
                }
                b"free" => message.free = value.as_bool() == Some(true),
                b"type" => {
                    message.ping = value.as_bytes() == Some(b"ping");
                    message.wait = value.as_bytes() == Some(b"wait");
                    message.redo = message.wait || value.as_bytes() == Some(b"redo");
                    message.long = message.redo || value.as_bytes() == Some(b"long");
                }
                b"source_ip" => source.0 = value.as_bytes().and_then(literal),
                b"source_port" => source.1 = value.as_number(),
                _ => {}
            }
        }
        if let (Some(ip), Some(port)) = source {
            message.source = Some(SocketAddr::new(ip, port as u16));
        }
        (!message.key.is_empty()).then_some(message)
    }
}
