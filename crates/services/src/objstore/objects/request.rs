//! Arguments of the methods `eval_json`, `eval_bufferlist` and `eval` of the class `lua`: a script, the name
//! of a handler and its input, encoded in one string.
//!
//! The input of `eval_bufferlist` is the bytes 1 and 1, the length of the rest, and then script, handler and
//! input, each after its length. Lengths are four bytes, little-endian. In `eval_json`, the input is optional
//! and a comma may precede the closing brace. A request that cannot be decoded gets EINVAL.

use serde_json::Value;

/// A script to run on an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// Source text.
    pub script: Vec<u8>,
    /// Name of a global function; empty: only the script runs.
    pub handler: Vec<u8>,
    /// Argument of the handler.
    pub input: Vec<u8>,
}

/// Bytes that are no request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("no request for the class lua: {0}")]
pub struct RequestError(String);

/// Removes commas before a closing bracket, which RADOS's parser accepts.
fn without_trailing_commas(text: &[u8]) -> Vec<u8> {
    let mut kept = Vec::with_capacity(text.len());
    let (mut quoted, mut escaped) = (false, false);
    // Position of a comma that only blanks follow.
    let mut comma = None;
    for &byte in text {
        if quoted {
            quoted = escaped || byte != b'"';
            escaped = !escaped && byte == b'\\';
        } else {
            match byte {
                b',' => comma = Some(kept.len()),
                b'}' | b']' => {
                    if let Some(at) = comma.take() {
                        kept.remove(at);
                    }
                }
                _ if byte.is_ascii_whitespace() => {}
                _ => {
                    quoted = byte == b'"';
                    comma = None;
                }
            }
        }
        kept.push(byte);
    }
    kept
}

impl Request {
    /// Parses `{"script": TEXT, "handler": TEXT, "input": TEXT}`. The input may be absent.
    pub fn from_json(text: &[u8]) -> Result<Request, RequestError> {
        let fail = |what: &str| RequestError(what.to_owned());
        let value = serde_json::from_slice(&without_trailing_commas(text));
        let value: Value = value.map_err(|error| RequestError(error.to_string()))?;
        let Value::Object(mut fields) = value else { return Err(fail("not an object")) };
        let mut field = |name: &str| match fields.remove(name) {
            Some(Value::String(text)) => Ok(Some(text.into_bytes())),
            Some(_) => Err(RequestError(format!("`{name}` is not a string"))),
            None => Ok(None),
        };
        Ok(Request {
            script: field("script")?.ok_or_else(|| fail("`script` is missing"))?,
            handler: field("handler")?.ok_or_else(|| fail("`handler` is missing"))?,
            input: field("input")?.unwrap_or_default(),
        })
    }

    /// Decodes the binary form: version 1, oldest compatible version (one byte each), length of the rest,
    /// then script, handler and input, each after its length (four bytes, little-endian).
    pub fn from_bufferlist(bytes: &[u8]) -> Result<Request, RequestError> {
        let short = || RequestError("too short".to_owned());
        let (head, rest) = bytes.split_at_checked(6).ok_or_else(short)?;
        if head[0] < 1 || head[1] > 1 {
            return Err(RequestError("an unknown version".to_owned()));
        }
        let length = u32::from_le_bytes(head[2..].try_into().expect("four bytes")) as usize;
        // A later version may have further fields.
        let mut body = rest.get(..length).ok_or_else(short)?;
        let mut string = || {
            let (length, rest) = body.split_at_checked(4).ok_or_else(short)?;
            let length = u32::from_le_bytes(length.try_into().expect("four bytes")) as usize;
            let (string, rest) = rest.split_at_checked(length).ok_or_else(short)?;
            body = rest;
            Ok(string.to_vec())
        };
        Ok(Request { script: string()?, handler: string()?, input: string()? })
    }

    /// Decodes MessagePack's array of script, handler and input, which the first version used.
    pub fn from_msgpack(bytes: &[u8]) -> Result<Request, RequestError> {
        let fail = |what: &str| RequestError(what.to_owned());
        let mut rest = bytes.strip_prefix(b"\x93").ok_or_else(|| fail("not an array of three"))?;
        let mut string = || {
            let (&kind, after) = rest.split_first().ok_or_else(|| fail("too short"))?;
            // Strings and binary data, whose length is in the first byte or in the next one, two or four.
            let digits = match kind {
                0xa0..=0xbf => 0,
                0xc4 | 0xd9 => 1,
                0xc5 | 0xda => 2,
                0xc6 | 0xdb => 4,
                _ => return Err(fail("something that is no text")),
            };
            let (length, after) = after.split_at_checked(digits).ok_or_else(|| fail("too short"))?;
            let length = match digits {
                0 => usize::from(kind & 0x1f),
                _ => length.iter().fold(0, |length, &byte| length << 8 | usize::from(byte)),
            };
            let (string, after) = after.split_at_checked(length).ok_or_else(|| fail("too short"))?;
            rest = after;
            Ok(string.to_vec())
        };
        Ok(Request { script: string()?, handler: string()?, input: string()? })
    }

    /// Encodes the binary form.
    pub fn to_bufferlist(&self) -> Vec<u8> {
        let mut body = Vec::new();
        for part in [&self.script, &self.handler, &self.input] {
            body.extend_from_slice(&(part.len() as u32).to_le_bytes());
            body.extend_from_slice(part);
        }
        let length = (body.len() as u32).to_le_bytes();
        [&[1, 1][..], &length, &body].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(script: &str, handler: &str, input: &str) -> Request {
        Request { script: script.into(), handler: handler.into(), input: input.into() }
    }

    #[test]
    fn json() {
        let text = br#"{"script": "x = 1", "handler": "h", "input": "i,]",}"#;
        assert_eq!(Request::from_json(text), Ok(request("x = 1", "h", "i,]")));
        let text = br#"{"script": "a\",}", "handler": ""}"#;
        assert_eq!(Request::from_json(text), Ok(request("a\",}", "", "")));
        for (text, reason) in [
            ("", "EOF while parsing a value at line 1 column 0"),
            ("[]", "not an object"),
            ("{\"script\": \"\"}", "`handler` is missing"),
            ("{\"handler\": \"\"}", "`script` is missing"),
            ("{\"script\": 1, \"handler\": \"\"}", "`script` is not a string"),
            ("{\"script\": \"\", \"handler\": null}", "`handler` is not a string"),
            ("{\"script\": \"\", \"handler\": \"\", \"input\": {}}", "`input` is not a string"),
        ] {
            let error = Request::from_json(text.as_bytes()).unwrap_err();
            assert_eq!(error.to_string(), format!("no request for the class lua: {reason}"), "{text}");
        }
    }

    #[test]
    fn msgpack() {
        let golden = b"\x93\xa2ab\xda\0\x01c\xc4\x02de";
        assert_eq!(Request::from_msgpack(golden), Ok(request("ab", "c", "de")));
        for length in 0..golden.len() {
            assert!(Request::from_msgpack(&golden[..length]).is_err(), "{length}");
        }
        assert!(Request::from_msgpack(b"\x93\xa0\xa0\x05").is_err());
    }

    #[test]
    fn bufferlist() {
        let golden = b"\x01\x01\x11\0\0\0\x02\0\0\0ab\x01\0\0\0c\x02\0\0\0de";
        assert_eq!(request("ab", "c", "de").to_bufferlist(), golden);
        assert_eq!(Request::from_bufferlist(golden), Ok(request("ab", "c", "de")));
        for length in 0..golden.len() {
            assert!(Request::from_bufferlist(&golden[..length]).is_err(), "{length}");
        }
        let mut newer = golden.to_vec();
        newer[1] = 2;
        assert!(Request::from_bufferlist(&newer).is_err());
    }
}
