//! The kind of a message of `splay.messages`, which faults and tools read from its first bytes.

/// Longest kind in bytes: the longest string that MessagePack writes with a header of one byte.
pub const MAX_BYTES: usize = 31;

/// Whether a text can be a kind: a short name, as in Lua.
pub fn is_valid(text: &[u8]) -> bool {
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
