//! `splay.http_core`: header fields of HTTP messages. Lua reads the lines, because it can wait; this module
//! parses them.

use httparse::{EMPTY_HEADER, Error, Header, ParserConfig, Response, Status};

use crate::native;
use crate::vm::{NativeModule, Return, Stack};

use super::function_table;

pub const MODULE: NativeModule =
    NativeModule { name: "splay.http_core", open: |_, stack| function_table(stack, &[(c"fields", fields)]) };

/// Fields of an ordinary message. The parser tries again with more room if necessary.
const INITIAL_FIELDS: usize = 64;

/// A message with more fields is refused.
const MAX_FIELDS: usize = 1024;

/// The parser wants a whole message, so this line stands before the fields.
const STATUS_LINE: &[u8] = b"HTTP/1.1 200 OK\r\n";

/// Accepts the output of old servers: folded fields, spaces before the colon.
fn lenient() -> ParserConfig {
    let mut config = ParserConfig::default();
    config
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true);
    config
}

/// Joins a value of several lines with spaces.
fn unfold(value: &[u8]) -> Vec<u8> {
    let mut unfolded = Vec::with_capacity(value.len());
    for line in value.split(|&byte| byte == b'\n') {
        let line = line.trim_ascii();
        if !unfolded.is_empty() && !line.is_empty() {
            unfolded.push(b' ');
        }
        unfolded.extend_from_slice(line);
    }
    unfolded
}

/// Pushes a table of the fields by lower-case names. The values of repeated fields are joined with commas.
fn push_fields(stack: Stack, fields: &[Header<'_>]) {
    stack.new_table(0, fields.len() as i32);
    for field in fields {
        let mut value = unfold(field.value);
        stack.push_str(&field.name.to_ascii_lowercase());
        stack.push_value(-1);
        stack.raw_get(-3);
        if let Some(first) = stack.bytes(-1) {
            value = [&*first, b", ", &value].concat();
        }
        stack.pop(1);
        stack.push_bytes(&value);
        stack.raw_set(-3);
    }
}

/// Text of the error in Lua.
const MALFORMED: &str = "malformed response headers";

native! {
    /// `fields(lines) -> table` or nil and a reason. The lines end in CRLF, the empty one included.
    fn fields(cx, stack) {
        let message = [STATUS_LINE, &stack.check_bytes(1)?].concat();
        let mut room = INITIAL_FIELDS;
        loop {
            let mut headers = vec![EMPTY_HEADER; room];
            let mut response = Response::new(&mut headers);
            match lenient().parse_response(&mut response, &message) {
                Ok(Status::Complete(_)) => {
                    push_fields(stack, response.headers);
                    return Ok(Return::Values(1));
                }
                Err(Error::TooManyHeaders) if room < MAX_FIELDS => room *= 4,
                Ok(Status::Partial) | Err(_) => break,
            }
        }
        stack.push_nil();
        stack.push_str(MALFORMED);
        Ok(Return::Values(2))
    }
}
