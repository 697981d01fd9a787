//! The byte formats of SPLAY messages: bencode and MessagePack between Lua values and bytes, and length-prefixed
//! frames. Pure functions of their input: no sockets, no scheduling.

pub mod benc;
pub mod ipv4;
pub mod llenc;
pub mod message;

/// Describes a long binary string, such as a signature or a digest, whose bytes tell a reader nothing.
pub fn opaque_text(bytes: &[u8]) -> Option<String> {
    (bytes.len() >= 32 && str::from_utf8(bytes).is_err()).then(|| format!("<{} bytes>", bytes.len()))
}
