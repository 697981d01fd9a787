//! Addresses and binary strings as text.

pub mod ipv4;

/// Describes a long binary string, such as a signature or a digest, whose bytes tell a reader nothing.
pub fn opaque_text(bytes: &[u8]) -> Option<String> {
    (bytes.len() >= 32 && str::from_utf8(bytes).is_err()).then(|| format!("<{} bytes>", bytes.len()))
}
