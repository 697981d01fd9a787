//! Values of operations, in the bencoding of `splay.benc`. Nil is empty. A number equals its text, because many stores
//! return texts.

use crate::Value;

/// Encoding of Lua's nil.
pub(crate) const NIL: &[u8] = b"";
/// Encoding of Lua's true.
pub(crate) const TRUE: &[u8] = b"t";
/// Encoding of Lua's false.
pub(crate) const FALSE: &[u8] = b"f";

/// Returns the value with each text that is a number encoded as a number, so that equal values have equal bytes.
pub(crate) fn canonical(value: &Value) -> Value {
    // Texts that begin like a number are rare, and lists can be long.
    let may_change = |pair: &[u8]| pair[0] == b':' && (pair[1] == b'-' || pair[1].is_ascii_digit());
    if !value.windows(2).any(may_change) {
        return value.clone();
    }
    let mut out = Vec::with_capacity(value.len());
    match copy(value, &mut out) {
        Some(length) if length == value.len() && out[..] != value[..] => out.into(),
        _ => value.clone(),
    }
}

/// Copies the first value, and returns its length.
fn copy(bytes: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    match bytes.first()? {
        b'l' => {
            out.push(b'l');
            let mut at = 1;
            while *bytes.get(at)? != b'e' {
                at += copy(&bytes[at..], out)?;
            }
            out.push(b'e');
            Some(at + 1)
        }
        b'd' => {
            out.push(b'd');
            let mut at = 1;
            while *bytes.get(at)? != b'e' {
                // The order of the entries depends on the kinds of their keys, which stay.
                let key = length(&bytes[at..])?;
                out.extend_from_slice(&bytes[at..at + key]);
                at += key;
                at += copy(&bytes[at..], out)?;
            }
            out.push(b'e');
            Some(at + 1)
        }
        b'0'..=b'9' => {
            let length = length(bytes)?;
            let text = text(&bytes[..length])?;
            match number(text) {
                Some(number) => {
                    out.push(b'i');
                    out.extend_from_slice(number.as_bytes());
                    out.push(b'e');
                }
                None => out.extend_from_slice(&bytes[..length]),
            }
            Some(length)
        }
        _ => {
            let length = length(bytes)?;
            out.extend_from_slice(&bytes[..length]);
            Some(length)
        }
    }
}

/// The content of a bencoded text.
pub(crate) fn text(bytes: &[u8]) -> Option<&[u8]> {
    let colon = bytes.iter().position(|byte| *byte == b':')?;
    bytes[0].is_ascii_digit().then(|| &bytes[colon + 1..])
}

pub(crate) fn list(items: &[&[u8]]) -> Value {
    [b"l", &items.concat()[..], b"e"].concat().into()
}

/// The digits of a number as `splay.benc` writes them, if a text is what Lua's `tostring` gives for a number.
fn number(text: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(text).ok()?;
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (mantissa, has_exponent) = match digits.split_once("e+").or_else(|| digits.split_once("e-")) {
        Some((mantissa, exponent)) => {
            let is_number = !exponent.is_empty() && exponent.bytes().all(|byte| byte.is_ascii_digit());
            (is_number.then_some(mantissa)?, true)
        }
        None => (digits, false),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "1"));
    let all_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_plain = whole == "0" || !whole.starts_with('0');
    if !is_plain || !all_digits(whole) || !all_digits(fraction) || fraction.ends_with('0') {
        return None;
    }
    if has_exponent {
        let number: f64 = text.parse().ok()?;
        return Some(if number.fract() == 0.0 { format!("{number:.0}") } else { number.to_string() });
    }
    Some(if text == "-0" { "0".to_owned() } else { text.to_owned() })
}

/// The items of a bencoded list; `None`: it is none.
pub(crate) fn items(list: &[u8]) -> Option<Vec<&[u8]>> {
    let inside = list.strip_prefix(b"l")?.strip_suffix(b"e")?;
    let items = split_items(inside);
    (items.iter().map(|item| item.len()).sum::<usize>() == inside.len()).then_some(items)
}

/// The items whose encodings are these bytes.
pub(crate) fn split_items(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut items = Vec::new();
    while let Some(length) = length(bytes) {
        let (item, rest) = bytes.split_at(length);
        items.push(item);
        bytes = rest;
    }
    items
}

/// Length of the first value.
pub(crate) fn length(bytes: &[u8]) -> Option<usize> {
    let end = |mark: u8| bytes.iter().position(|byte| *byte == mark);
    match bytes.first()? {
        b'n' | b't' | b'f' => Some(1),
        b'i' => Some(end(b'e')? + 1),
        b'l' | b'd' => {
            let mut at = 1;
            while *bytes.get(at)? != b'e' {
                at += length(&bytes[at..])?;
            }
            Some(at + 1)
        }
        _ => {
            let colon = end(b':')?;
            let text: usize = std::str::from_utf8(&bytes[..colon]).ok()?.parse().ok()?;
            let total = (colon + 1).checked_add(text)?;
            (total <= bytes.len()).then_some(total)
        }
    }
}

/// A value as a Lua literal, such as `{ age = 30, city = "Berne" }`.
pub fn show(value: &[u8]) -> String {
    let table = |entries: Vec<String>| {
        if entries.is_empty() { "{}".to_owned() } else { format!("{{ {} }}", entries.join(", ")) }
    };
    match value {
        [] | b"n" => "nil".to_owned(),
        b"t" => "true".to_owned(),
        b"f" => "false".to_owned(),
        b"inane" => "0/0".to_owned(),
        [b'i', digits @ .., b'e'] => String::from_utf8_lossy(digits).replace("inf", "math.huge"),
        [b'l', items @ .., b'e'] => table(split_items(items).into_iter().map(show).collect()),
        [b'd', entries @ .., b'e'] => {
            let field = |entry: &[&[u8]; 2]| match text(entry[0]) {
                Some(name) if is_identifier(name) => format!("{} = {}", name.escape_ascii(), show(entry[1])),
                _ => format!("[{}] = {}", show(entry[0]), show(entry[1])),
            };
            table(split_items(entries).as_chunks().0.iter().map(field).collect())
        }
        _ => quote(text(value).unwrap_or(value)),
    }
}

/// As in a Lua table, a key that is an identifier needs no quotes.
pub fn show_key(key: &[u8]) -> String {
    match text(key) {
        Some(name) if is_identifier(name) => name.escape_ascii().to_string(),
        _ => show(key),
    }
}

/// Like [`show`], but a string never has quotes. This is for names in sentences.
pub(crate) fn show_name(value: &[u8]) -> String {
    let literal = show(value);
    match literal.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(name) if !name.is_empty() => name.to_owned(),
        _ => literal,
    }
}

/// Whether Lua accepts it as a field's name, without brackets.
pub fn is_identifier(name: &[u8]) -> bool {
    const KEYWORDS: &str = "and break do else elseif end false for function goto if in local nil not or \
                            repeat return then true until while";
    name.first().is_some_and(|first| !first.is_ascii_digit())
        && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
        && !KEYWORDS.split(' ').any(|keyword| keyword.as_bytes() == name)
}

/// A string as a Lua literal.
pub fn quote(bytes: &[u8]) -> String {
    let escaped = |bytes: &[u8]| bytes.iter().map(|byte| format!("\\{byte:03}")).collect::<String>();
    let mut literal = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' | '\n' | '\r' | '\t' => literal.extend(character.escape_default()),
                _ if character.is_control() => literal += &escaped(character.to_string().as_bytes()),
                _ => literal.push(character),
            }
        }
        literal += &escaped(chunk.invalid());
    }
    literal + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_equals_its_text() {
        let same = |value: &str| String::from_utf8(canonical(&value.as_bytes().into()).to_vec()).unwrap();
        for (value, expected) in [
            ("1:5", "i5e"),
            ("2:-0", "i0e"),
            ("5:-1.25", "i-1.25e"),
            ("5:1e+15", "i1000000000000000e"),
            ("5:1e-07", "i0.0000001e"),
            ("i12345678901234567e", "i12345678901234567e"),
            ("l1:5l1:xee", "li5el1:xee"),
            ("d1:51:6e", "d1:5i6ee"),
            // These are no results of `tostring`.
            ("2:05", "2:05"),
            ("3:1.0", "3:1.0"),
            ("1:.", "1:."),
            ("2:1e", "2:1e"),
            ("0:", "0:"),
            ("", ""),
            ("not bencoded", "not bencoded"),
        ] {
            assert_eq!(same(value), expected, "{value}");
        }
    }

    #[test]
    fn items_are_whole_values() {
        assert_eq!(items(b"li1el1:aed1:b1:cee").unwrap(), [&b"i1e"[..], b"l1:ae", b"d1:b1:ce"]);
        for bad in [&b""[..], b"l", b"l5:abe", b"lei1e", b"i1e"] {
            assert_eq!(items(bad), None, "{}", String::from_utf8_lossy(bad));
        }
    }

    #[test]
    fn values_are_shown_as_lua_literals() {
        assert_eq!(show(b"d3:agei30e4:city5:Bernee"), r#"{ age = 30, city = "Berne" }"#);
        assert_eq!(show(b"li1.5e1:atflei-infeinanee"), r#"{ 1.5, "a", true, false, {}, -math.huge, 0/0 }"#);
        assert_eq!(
            show(b"di7et3:end0:3:a bde1:_ne"),
            r#"{ [7] = true, ["end"] = "", ["a b"] = {}, _ = nil }"#
        );
        assert_eq!(show(b"8:\"\\\n\x1b1\xff\xc3\xa9"), r#""\"\\\n\0271\255é""#);
    }
}
