//! Addresses, numbers and strings as text.

pub mod ipv4;

pub use splay_history::{is_identifier, quote};

/// A number as a Lua literal.
pub fn number_literal(number: f64) -> String {
    splay_history::show(format!("i{number}e").to_lowercase().as_bytes())
}

/// Describes a long binary string, such as a signature or a digest, whose bytes tell a reader nothing.
pub fn opaque_text(bytes: &[u8]) -> Option<String> {
    (bytes.len() >= 32 && str::from_utf8(bytes).is_err()).then(|| format!("<{} bytes>", bytes.len()))
}
