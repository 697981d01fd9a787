//! The settings of the queues in front of bandwidth-limited links: `--queue` and `--queueing`.

use serde::{Deserialize, Serialize};

/// How many of a flow's datagrams a link queues, unless the topology or `--queue` says otherwise.
pub const DEFAULT_DATAGRAMS: u32 = 100;

/// The same for a connection's segments, and for a FIFO queue. Linux's interfaces queue as many.
pub const DEFAULT_SEGMENTS: u32 = 1000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queues {
    /// The length of a queue, where the topology sets none.
    pub packets: Option<u32>,
    /// All flows share one queue, instead of taking turns.
    pub is_fifo: bool,
}

impl Queues {
    pub fn is_default(&self) -> bool {
        *self == Queues::default()
    }
}

/// Parses the value of `--queue`.
pub fn queue_length(text: &str) -> Result<u32, String> {
    let packets = text.parse().ok().filter(|packets| *packets > 0);
    packets.ok_or_else(|| format!("`{text}` is not a positive queue length"))
}

/// Parses the value of `--queueing`.
pub fn is_fifo(text: &str) -> Result<bool, String> {
    match text {
        "fair" => Ok(false),
        "fifo" => Ok(true),
        _ => Err(format!("`{text}` is neither fair nor fifo")),
    }
}
