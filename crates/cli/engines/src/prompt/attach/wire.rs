//! Messages between a run and its prompts: one JSON object a line.

use std::io::{self, BufRead, Read};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Version of the messages. A run rejects prompts of other versions.
pub const VERSION: u32 = 1;

/// Longest line. Code is far shorter, and output of instances is cut at 1 MiB.
const MAX_LINE_BYTES: u64 = 16 << 20;

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "snake_case")]
pub enum PromptRequest {
    /// First request: names the instance.
    Hello { version: u32, instance: u32 },
    /// Evaluate code; `id` is the prompt's number for the evaluation.
    Evaluate { id: u64, code: String },
    /// Cancel an evaluation.
    Cancel { id: u64 },
    /// Ask how a line may continue.
    Complete { id: u64, line: String },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "tell", rename_all = "snake_case")]
pub enum RunMessage {
    /// The run accepts the prompt.
    Welcome { app: String, instances: u32 },
    /// The run rejects the prompt.
    Refused { reason: String },
    /// An evaluation wrote a line.
    Output { id: u64, error: bool, line: String },
    /// An evaluation returned values.
    Values { id: u64, values: Vec<String> },
    /// An evaluation failed.
    Error { id: u64, message: String },
    /// An evaluation was cancelled.
    Cancelled { id: u64 },
    /// An evaluation ended because its instance ended.
    Over { id: u64 },
    /// Possible continuations; `start` is their position in the line.
    Completed { id: u64, start: usize, candidates: Vec<String> },
    /// The instance ended.
    Ended { reason: String },
}

/// Encodes a message as a line.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(message).expect("plain data always has a JSON form");
    line.push(b'\n');
    line
}

/// Reads the next message; `None` at the end of the stream.
pub fn read_message<T: DeserializeOwned>(from: &mut impl BufRead) -> io::Result<Option<T>> {
    let mut line = Vec::new();
    from.take(MAX_LINE_BYTES).read_until(b'\n', &mut line)?;
    if line.is_empty() {
        return Ok(None);
    }
    serde_json::from_slice(&line).map(Some).map_err(io::Error::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_form_is_stable() {
        let text = |line: Vec<u8>| String::from_utf8(line).unwrap();
        let ask = PromptRequest::Evaluate { id: 1, code: "x =\n1".into() };
        assert_eq!(text(encode(&ask)), "{\"ask\":\"evaluate\",\"id\":1,\"code\":\"x =\\n1\"}\n");
        let tell = RunMessage::Output { id: 1, error: false, line: "a".into() };
        assert_eq!(text(encode(&tell)), "{\"tell\":\"output\",\"id\":1,\"error\":false,\"line\":\"a\"}\n");
    }

    #[test]
    fn lines_are_read_one_by_one() {
        let both =
            [encode(&PromptRequest::Cancel { id: 1 }), encode(&PromptRequest::Cancel { id: 2 })].concat();
        let mut from = &both[..];
        for expected in [1, 2] {
            assert!(
                matches!(read_message(&mut from), Ok(Some(PromptRequest::Cancel { id })) if id == expected)
            );
        }
        assert!(matches!(read_message::<PromptRequest>(&mut from), Ok(None)));
        assert!(read_message::<PromptRequest>(&mut &b"{\"ask\":\"dance\"}\n"[..]).is_err());
    }
}
