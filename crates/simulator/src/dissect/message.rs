//! Formats the messages of `splay.messages`.

use std::fmt::Write;

use splay_model::message_kind;
use splay_runtime::codec::llenc::unframed;
use splay_runtime::codec::message::{Reader, SizedValue, Token, padded_value};
use splay_runtime::text::{is_identifier, number_literal, opaque_text, quote};

/// Deeper tables are no message of a program.
const MAX_DEPTH: usize = 256;

/// A message in a datagram or on a reliable link.
pub struct OneWayMessage<'a> {
    pub kind: &'a str,
    bytes: &'a [u8],
}

impl<'a> OneWayMessage<'a> {
    /// `None`: the payload is no message.
    pub fn read(payload: &'a [u8]) -> Option<OneWayMessage<'a>> {
        let bytes = unframed(payload);
        Some(OneWayMessage { kind: message_kind::of(bytes)?, bytes })
    }

    /// The arguments as Lua writes them. An ellipsis stands for a part that is missing or malformed.
    pub fn arguments(&self) -> String {
        let (mut reader, mut text) = (Reader::new(self.bytes), String::new());
        let count = reader.header().ok().map(|(_, count)| count);
        if count.and_then(|count| show_entries(&mut reader, (count, false), 0, &mut text)).is_none() {
            text.push('…');
        }
        text
    }
}

impl std::fmt::Display for OneWayMessage<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}({})", self.kind, self.arguments())
    }
}

fn show_entries(
    reader: &mut Reader<'_>,
    (count, has_keys): (usize, bool),
    depth: usize,
    text: &mut String,
) -> Option<()> {
    for index in 0..count {
        text.push_str(if index > 0 { ", " } else { "" });
        if has_keys {
            match reader.token().ok()? {
                Token::Bytes(name) if is_identifier(name) => {
                    write!(text, "{} = ", name.escape_ascii()).ok()?
                }
                key => {
                    text.push('[');
                    show_value(key, reader, depth, text)?;
                    text.push_str("] = ");
                }
            }
        }
        show_value(reader.token().ok()?, reader, depth, text)?;
    }
    Some(())
}

fn show_value(token: Token<'_>, reader: &mut Reader<'_>, depth: usize, text: &mut String) -> Option<()> {
    match token {
        Token::Nil => write!(text, "nil"),
        Token::Boolean(truth) => write!(text, "{truth}"),
        Token::Number(number) => write!(text, "{}", number_literal(number)),
        Token::Bytes(bytes) => match opaque_text(bytes) {
            Some(opaque) => write!(text, "{opaque}"),
            None => write!(text, "{}", quote(bytes)),
        },
        Token::Node(address) => write!(text, "{address}"),
        Token::Vector(precision, bytes) => {
            write!(text, "{}", precision.describe(bytes.len() / precision.bytes()))
        }
        Token::Array(_) | Token::Map(_) | Token::View { .. } | Token::Padded(..) if depth == MAX_DEPTH => {
            return None;
        }
        Token::Padded(size, bytes) => return show_sized(padded_value(size, bytes).ok()?, depth, text),
        Token::View { count, has_data, .. } => {
            text.push_str("view{");
            for index in 0..count {
                let (node, age) = reader.entry().ok()?;
                write!(text, "{}{node} age {age}", if index > 0 { ", " } else { "" }).ok()?;
                if has_data {
                    text.push(' ');
                    show_value(reader.token().ok()?, reader, depth + 1, text)?;
                }
            }
            write!(text, "}}")
        }
        Token::Array(count) | Token::Map(count) => {
            text.push('{');
            show_entries(reader, (count, matches!(token, Token::Map(_))), depth + 1, text)?;
            write!(text, "}}")
        }
    }
    .ok()
}

pub(super) fn show_sized(sized: SizedValue<'_>, depth: usize, text: &mut String) -> Option<()> {
    let mut reader = Reader::new(sized.contents());
    write!(text, "sized({}, ", sized.size()).ok()?;
    show_value(reader.token().ok()?, &mut reader, depth + 1, text)?;
    text.push(')');
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(payload: &[u8]) -> Option<String> {
        OneWayMessage::read(payload).map(|message| message.to_string())
    }

    #[test]
    fn messages_look_like_calls() {
        let table = b"\x93\xa4push\x82\xa3age\x03\xc7\x06\x01\x0a\0\0\x02\x4e\x20\x91\xc3\xa1x";
        assert_eq!(shown(table).unwrap(), r#"push({age = 3, [10.0.0.2:20000] = {true}}, "x")"#);
        assert_eq!(shown(b"6\n\x91\xa4ping").unwrap(), "ping()");
        assert_eq!(shown(b"\x93\xa4push\x01").unwrap(), "push(1, …)");
        let view = b"\x92\xa3a.b\xc9\0\0\0\x0d\x03\0\x01\xc7\x06\x01\x0a\0\0\x02\x4e\x20\x05\xc3";
        assert_eq!(shown(view).unwrap(), "a.b(view{10.0.0.2:20000 age 5 true})");
        let packed = b"\x93\xa1m\xc7\x08\x06\x91\x07\0\0\0\0\0\0\xc9\0\0\0\x04\x04\0\0\x80\x3f";
        assert_eq!(shown(packed).unwrap(), "m(sized(10, {7}), float32[1])");
        assert_eq!(shown(b"GET /"), None);
    }
}
