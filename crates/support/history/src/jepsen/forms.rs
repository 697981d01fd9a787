//! Reads the forms of EDN and JSON without building a syntax tree.
//!
//! Most of a Jepsen file is of no interest to a check, and Clojure prints things there that aren't valid EDN, such as regular
//! expressions in a stack trace. So [`Forms::skip`] finds the end of a form by its brackets and quotes alone, and only the
//! fields that a check uses go through [`Forms::encode`]. Numbers stay decimal text, so they're never rounded.
//!
//! JSON has the same structure if colons count as white space. It's up to the caller to validate it.

use std::borrow::Cow;

use super::MAX_DEPTH;

/// Covers every 64-bit float, and keeps `1e999999999` from filling the memory with zeros.
const MAX_EXPONENT: isize = 400;

#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(super) enum FormError {
    #[error("values are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("invalid EDN: this operation is incomplete")]
    Incomplete,
    #[error("invalid EDN: unexpected `{0}`")]
    Unexpected(String),
    #[error("a number is malformed or too large")]
    Number,
    #[error("a map or set has the same key twice")]
    Duplicate,
}

pub(super) struct Forms<'a> {
    pub(super) rest: &'a str,
    pub(super) is_json: bool,
}

pub(super) fn is_tag(token: &str) -> bool {
    matches!(token.as_bytes(), [b'#', rest @ ..] if !matches!(rest, [b'#' | b'{' | b'\'', ..]))
}

impl<'a> Forms<'a> {
    fn is_space(&self, byte: u8) -> bool {
        byte.is_ascii_whitespace() || byte == b',' || byte == b':' && self.is_json
    }

    /// Passes over white space, comments and forms that `#_` discards.
    pub(super) fn skip_space(&mut self, depth: usize) -> Result<(), FormError> {
        loop {
            match self.rest.as_bytes() {
                [byte, ..] if self.is_space(*byte) => self.rest = &self.rest[1..],
                [b';', ..] => self.rest = self.rest.trim_start_matches(|c| c != '\n' && c != '\r'),
                [b'#', b'_', ..] => {
                    self.rest = &self.rest[2..];
                    self.skip(depth + 1)?;
                }
                _ => return Ok(()),
            }
        }
    }

    /// Takes a bracket, a string, a tag or another literal. The result is empty at the end of the text.
    pub(super) fn token(&mut self) -> &'a str {
        let bytes = self.rest.as_bytes();
        let is_boundary = |byte: &u8| self.is_space(*byte) || b"()[]{}\";".contains(byte);
        let literal =
            |from: usize| bytes[from..].iter().position(is_boundary).map_or(bytes.len(), |at| from + at);
        let length = match bytes {
            [b'(' | b')' | b'[' | b']' | b'{' | b'}', ..] => 1,
            [b'#', b'{', ..] => 2,
            [b'"', ..] => {
                let mut at = 1;
                while at < bytes.len() && bytes[at] != b'"' {
                    at += if bytes[at] == b'\\' { 2 } else { 1 };
                }
                bytes.len().min(at + 1)
            }
            // A character, which may be a bracket.
            [b'\\', _, ..] => literal(2),
            _ => literal(0),
        };
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest;
        token
    }

    /// Takes the bracket that closes a collection, if it comes next.
    pub(super) fn closes(&mut self, opening: &str, depth: usize) -> Result<bool, FormError> {
        self.skip_space(depth)?;
        let closing = match opening {
            "(" => ')',
            "[" => ']',
            _ => '}',
        };
        let Some(rest) = self.rest.strip_prefix(closing) else { return Ok(false) };
        self.rest = rest;
        Ok(true)
    }

    /// Passes over the next form, and returns its text.
    pub(super) fn skip(&mut self, depth: usize) -> Result<&'a str, FormError> {
        if depth > MAX_DEPTH {
            return Err(FormError::TooDeep);
        }
        self.skip_space(depth)?;
        let start = self.rest;
        match self.token() {
            "" => return Err(FormError::Incomplete),
            closing @ (")" | "]" | "}") => return Err(FormError::Unexpected(closing.to_owned())),
            opening @ ("(" | "[" | "{" | "#{") => {
                while !self.closes(opening, depth)? {
                    self.skip(depth + 1)?;
                }
            }
            tag if is_tag(tag) => {
                self.skip(depth + 1)?;
            }
            _ => {}
        }
        Ok(&start[..start.len() - self.rest.len()])
    }

    /// Appends the next form in the encoding of [`crate::Value`]. Keywords and symbols become strings, and tags disappear. The
    /// form must have been [skipped](Forms::skip) before, which limits its depth.
    pub(super) fn encode(&mut self, out: &mut Vec<u8>) -> Result<(), FormError> {
        self.skip_space(0)?;
        let token = self.token();
        match token {
            "(" | "[" => {
                out.push(b'l');
                while !self.closes(token, 0)? {
                    self.encode(out)?;
                }
                out.push(b'e');
            }
            "{" | "#{" => self.encode_unordered(token, out)?,
            "}" => return Err(FormError::Unexpected(token.to_owned())),
            "true" => out.push(b't'),
            "false" => out.push(b'f'),
            _ if token == if self.is_json { "null" } else { "nil" } => out.push(b'n'),
            _ if is_tag(token) => self.encode(out)?,
            _ if is_number(token) => {
                let digits = decimal(token).ok_or(FormError::Number)?;
                out.extend([b"i", digits.as_bytes(), b"e"].into_iter().flatten());
            }
            _ => {
                let text = match token.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
                    Some(content) => unescape(content),
                    None => token.strip_prefix(':').unwrap_or(token).into(),
                };
                out.extend([text.len().to_string().as_bytes(), b":", text.as_bytes()].into_iter().flatten());
            }
        }
        Ok(())
    }

    /// Sorts the entries of a map or a set, so that equal collections have equal bytes.
    fn encode_unordered(&mut self, opening: &str, out: &mut Vec<u8>) -> Result<(), FormError> {
        let is_map = opening == "{";
        let mut entries = Vec::new();
        while !self.closes(opening, 0)? {
            let mut entry = [Vec::new(), Vec::new()];
            self.encode(&mut entry[0])?;
            if is_map {
                self.encode(&mut entry[1])?;
            }
            entries.push(entry);
        }
        entries.sort_unstable();
        if entries.windows(2).any(|pair| pair[0][0] == pair[1][0]) {
            return Err(FormError::Duplicate);
        }
        out.push(if is_map { b'd' } else { b'l' });
        out.extend(entries.into_iter().flatten().flatten());
        out.push(b'e');
        Ok(())
    }
}

/// EDN has JSON's escapes, but also allows raw line breaks. A string with any other escape keeps its spelling.
fn unescape(content: &str) -> Cow<'_, str> {
    if !content.contains('\\') {
        return content.into();
    }
    let escaped = content.replace('\n', "\\n").replace('\r', "\\r").replace('\t', "\\t");
    serde_json::from_str(&format!("\"{escaped}\"")).map_or(content.into(), Cow::Owned)
}

/// A ratio such as `1/3` doesn't count, because it may have no decimal form.
fn is_number(token: &str) -> bool {
    matches!(token.as_bytes(), [b'0'..=b'9', ..] | [b'-' | b'+', b'0'..=b'9', ..]) && !token.contains('/')
}

/// A number in plain decimal notation, without any redundant zeros; `None` if the token is anything else.
pub(super) fn decimal(token: &str) -> Option<Cow<'_, str>> {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(token) {
        return None;
    }
    if is_digits(token) && !token.starts_with('0') {
        return Some(token.into());
    }
    let sign = if token.starts_with('-') { "-" } else { "" };
    let mut text = token.trim_start_matches(['-', '+']).trim_end_matches(['N', 'M']).to_ascii_lowercase();
    if let Some((radix, digits)) =
        text.strip_prefix("0x").map(|digits| ("16", digits)).or(text.split_once('r'))
    {
        let radix = radix.parse().ok().filter(|radix| (2..=36).contains(radix))?;
        text = u128::from_str_radix(digits, radix).ok()?.to_string();
    }
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let exponent: isize = exponent.parse().ok()?;
    if !is_digits(whole) || !is_digits(fraction) || !(-MAX_EXPONENT..=MAX_EXPONENT).contains(&exponent) {
        return None;
    }
    let zeros = "0".repeat(exponent.unsigned_abs());
    let padded = [&zeros, whole, fraction, &zeros].concat();
    let (whole, fraction) = padded.split_at((zeros.len() + whole.len()).checked_add_signed(exponent)?);
    Some(match (whole.trim_start_matches('0'), fraction.trim_end_matches('0')) {
        ("", "") => "0".into(),
        (whole, "") => format!("{sign}{whole}").into(),
        (whole, fraction) => format!("{sign}{whole:0>1}.{fraction}").into(),
    })
}
