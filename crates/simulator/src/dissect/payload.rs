//! Formats what programs send and record. Bencoded data, such as remote calls, are decoded.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use splay_runtime::codec::benc::{Items, Packed, Reader, Value, read_node, read_packed, skip};
use splay_runtime::text::{is_identifier, number_literal, quote};

use crate::dissect::message::{OneWayMessage, show_sized};
use crate::dissect::transfers;

/// Longer payloads are cut.
const SHOWN_BYTES: usize = 300;

/// Formats a payload. Bencoded data are decoded, with or without the length of a block before them. Long ones are cut.
pub fn payload(bytes: &[u8]) -> String {
    cut(&whole_payload(bytes))
}

/// Formats a payload with all of its bytes.
pub fn whole_payload(bytes: &[u8]) -> String {
    if let Some(message) = OneWayMessage::read(bytes) {
        return message.to_string();
    }
    let decoded = transfers::describe(bytes).or_else(|| decoded(bytes)).or_else(|| {
        let end = bytes.iter().position(|&byte| byte == b'\n')?;
        let length: usize = std::str::from_utf8(&bytes[..end]).ok()?.parse().ok()?;
        let block = bytes[end + 1..].get(..length)?;
        decoded(block).map(|text| format!("block {text}"))
    });
    decoded.unwrap_or_else(|| format!("\"{}\"", bytes.escape_ascii()))
}

/// Formats a remote call or a message: `work(7, "x")`; `None`: the payload is neither.
pub fn call(bytes: &[u8]) -> Option<String> {
    if let Some(message) = OneWayMessage::read(bytes) {
        return Some(cut(&message.to_string()));
    }
    // A length stands before a call on a stream.
    let begin = bytes.iter().position(|byte| !byte.is_ascii_digit())?;
    let block = if bytes[begin] == b'\n' { &bytes[begin + 1..] } else { bytes };
    let mut fields = Reader::new(block).ok()?;
    while let Ok(Some((key, value))) = fields.next_entry() {
        if key == b"call" {
            let mut items = Items::new(value.raw()).ok()?;
            let name = items.next_item().ok()??;
            let mut text = format!("{}(", name.as_bytes()?.escape_ascii());
            let mut separator = "";
            while let Ok(Some(argument)) = items.next_item() {
                text.push_str(separator);
                show_value(argument, &mut text);
                separator = ", ";
            }
            text.push(')');
            return Some(cut(&text));
        }
    }
    None
}

/// Formats a bencoded table; `None`: the bytes are none.
fn decoded(bytes: &[u8]) -> Option<String> {
    // Text may begin like a bencoded value.
    if skip(bytes).ok()? != bytes.len() {
        return None;
    }
    let mut text = String::new();
    match bytes.first()? {
        b'd' | b'l' => show_table(bytes, &mut text).then_some(text),
        _ => None,
    }
}

fn show_table(bytes: &[u8], text: &mut String) -> bool {
    if let Some((address, _)) = read_node(bytes) {
        return write!(text, "{address}").is_ok();
    }
    match read_packed(bytes) {
        Some((Packed::Vector(precision, bytes), _)) => {
            return write!(text, "{}", precision.describe(bytes.len() / precision.bytes())).is_ok();
        }
        Some((Packed::Sized(sized), _)) => return show_sized(sized, 0, text).is_some(),
        None => {}
    }
    // As a list, a dictionary has keys and values in turn.
    let (has_keys, list) = (bytes.starts_with(b"d"), [b"l", &bytes[1..]].concat());
    let Ok(mut items) = Items::new(&list) else { return false };
    text.push('{');
    for index in 0.. {
        let Ok(item) = items.next_item() else { return false };
        let Some(item) = item else { break };
        let is_key = has_keys && index % 2 == 0;
        if index > 0 && (is_key || !has_keys) {
            text.push_str(", ");
        }
        match item.as_bytes().filter(|name| is_identifier(name)) {
            Some(name) if is_key => text.push_str(&format!("{} = ", name.escape_ascii())),
            None if is_key => {
                text.push('[');
                show_value(item, text);
                text.push_str("] = ");
            }
            _ => show_value(item, text),
        }
    }
    text.push('}');
    true
}

/// Appends a value as Lua writes it.
pub fn show_value(value: Value<'_>, text: &mut String) {
    let raw = value.raw();
    if value.is_table() {
        if !show_table(raw, text) {
            text.push('?');
        }
    } else if let Some(bytes) = value.as_bytes() {
        text.push_str(&quote(bytes));
    } else if let Some(number) = value.as_number() {
        text.push_str(&number_literal(number));
    } else if let Some(truth) = value.as_bool() {
        let _ = write!(text, "{truth}");
    } else {
        text.push_str("nil");
    }
}

/// Cuts a long text, and adds its length.
pub fn cut(text: &str) -> String {
    match text.char_indices().nth(SHOWN_BYTES) {
        Some((at, _)) => format!("{}... ({} bytes)", &text[..at], text.len()),
        None => text.to_owned(),
    }
}

/// Splits the address from the start of recorded bytes.
pub fn address(bytes: &[u8]) -> (Option<SocketAddr>, &[u8]) {
    let Some((&length, rest)) = bytes.split_first() else { return (None, bytes) };
    let Some((ip, rest)) = rest.split_at_checked(length.into()) else { return (None, bytes) };
    let Some((port, rest)) = rest.split_at_checked(2) else { return (None, bytes) };
    let ip = match length {
        4 => <[u8; 4]>::try_from(ip).ok().map(|ip| IpAddr::V4(Ipv4Addr::from(ip))),
        16 => <[u8; 16]>::try_from(ip).ok().map(|ip| IpAddr::V6(Ipv6Addr::from(ip))),
        _ => None,
    };
    let port = u16::from_be_bytes([port[0], port[1]]);
    (ip.map(|ip| SocketAddr::new(ip, port)), rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_are_decoded() {
        let call = b"d4:calll4:echoi1e3:two1:xe4:type4:call4:goodte";
        assert_eq!(payload(call), r#"{call = {"echo", 1, "two", "x"}, type = "call", good = true}"#);
        assert_eq!(self::call(call).as_deref(), Some(r#"echo(1, "two", "x")"#));
        assert_eq!(self::call(b"31\nd4:calll6:reportee").as_deref(), Some("report()"));
        assert_eq!(self::call(b"d5:replyli1eee"), None);
        assert_eq!(payload(b"10\nli1e3:twoe"), r#"block {1, "two"}"#);
        let packed = b"ld4:#pad02:\x07\0ed4:#f324:\0\0\x80\x3fee";
        assert_eq!(payload(packed), "{sized(10, 7), float32[1]}");
        assert_eq!(payload(b"GET / HTTP/1.0\r\n"), r#""GET / HTTP/1.0\r\n""#);
        assert_eq!(payload(b"le, and more"), r#""le, and more""#);
    }
}
