//! Encoding of session messages: bencode, with size and depth checked before decoding.

use std::ops::Range;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Greatest size of a message in either direction. Files, results and logs are sent in parts.
pub const MAX_MESSAGE_BYTES: usize = 4 << 20;

/// Greatest depth of nested lists and dictionaries; the messages of version 1 need 8.
pub const MAX_DEPTH: usize = 24;

/// Digits of the largest number of 63 bits.
const MAX_DIGITS: usize = 19;

/// Bytes that are no message.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The message is longer than [`MAX_MESSAGE_BYTES`].
    #[error("a message of {0} bytes is longer than the {MAX_MESSAGE_BYTES} allowed")]
    TooLong(usize),
    /// The nesting is deeper than [`MAX_DEPTH`], or broken.
    #[error("byte {0} of a message: not bencode, or nested deeper than {MAX_DEPTH}")]
    Shape(usize),
    /// Valid bencode, but no message of this version.
    #[error("not a session message: {0}")]
    Message(#[from] serde_bencode::Error),
}

/// Encodes a message.
pub fn encode<T: Serialize>(message: &T) -> Vec<u8> {
    serde_bencode::to_bytes(message).expect("messages hold neither fractions nor keys that are not text")
}

/// Decodes a message. A number beyond 63 bits becomes the largest one.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    if bytes.len() > MAX_MESSAGE_BYTES {
        return Err(DecodeError::TooLong(bytes.len()));
    }
    let long = check_shape(bytes)?;
    if long.is_empty() {
        return Ok(serde_bencode::from_bytes(bytes)?);
    }
    let mut fitting = Vec::with_capacity(bytes.len());
    let mut copied = 0;
    for digits in long {
        fitting.extend_from_slice(&bytes[copied..digits.start]);
        fitting.extend_from_slice(i64::MAX.to_string().as_bytes());
        copied = digits.end;
    }
    fitting.extend_from_slice(&bytes[copied..]);
    Ok(serde_bencode::from_bytes(&fitting)?)
}

/// Scans the bytes once: there must be one value, not nested too deep, and nothing after it. Returns the digits of positive
/// numbers beyond 63 bits.
fn check_shape(bytes: &[u8]) -> Result<Vec<Range<usize>>, DecodeError> {
    let (mut at, mut depth) = (0, 0_usize);
    let mut long = Vec::new();
    loop {
        let broken = DecodeError::Shape(at);
        match bytes.get(at) {
            Some(b'd' | b'l') if depth < MAX_DEPTH => {
                depth += 1;
                at += 1;
            }
            Some(b'e') if depth > 0 => {
                depth -= 1;
                at += 1;
            }
            Some(b'i') => {
                let end = bytes[at..].iter().take(24).position(|&byte| byte == b'e').ok_or(broken)?;
                let digits = &bytes[at + 1..at + end];
                if digits.len() >= MAX_DIGITS
                    && digits.iter().all(u8::is_ascii_digit)
                    && std::str::from_utf8(digits).is_ok_and(|digits| digits.parse::<i64>().is_err())
                {
                    long.push(at + 1..at + end);
                }
                at += end + 1;
            }
            Some(b'0'..=b'9') => {
                let colon = bytes[at..]
                    .iter()
                    .take(9)
                    .position(|&byte| byte == b':')
                    .ok_or(DecodeError::Shape(at))?;
                let digits = std::str::from_utf8(&bytes[at..at + colon]).ok();
                let length: usize = digits.and_then(|digits| digits.parse().ok()).ok_or(broken)?;
                at += colon + 1;
                if bytes.len() - at < length {
                    return Err(DecodeError::Shape(at));
                }
                at += length;
            }
            _ => return Err(broken),
        }
        if depth == 0 {
            return if at == bytes.len() { Ok(long) } else { Err(DecodeError::Shape(at)) };
        }
    }
}

/// Returns the text that a splayd signs to prove that it has its key: the controller's nonce, bound to this
/// protocol and to the certificate by which the splayd knows the controller, so that a machine in between
/// cannot forward it. `certificate_sha256` is empty where a proxy ends the TLS connection and the splayd trusts the
/// system's roots.
pub fn signed_text(nonce: &[u8], certificate_sha256: &[u8]) -> Vec<u8> {
    let mut text = b"splay session v1\0".to_vec();
    text.extend_from_slice(&(nonce.len() as u32).to_be_bytes());
    text.extend_from_slice(nonce);
    text.extend_from_slice(certificate_sha256);
    text
}
