//! The settings of the queues in front of bandwidth-limited links: `--queue` and `--queueing`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How many of a flow's datagrams a link queues, unless the topology or `--queue` says otherwise.
pub const DEFAULT_DATAGRAMS: u32 = 100;

/// The same for a connection's segments, and for a FIFO queue. Linux's interfaces queue as many.
pub const DEFAULT_SEGMENTS: u32 = 1000;

/// The environment variables that take the two settings to a job's splayds.
pub const PACKETS_VARIABLE: &str = "SPLAY_QUEUE";
pub const DISCIPLINE_VARIABLE: &str = "SPLAY_QUEUEING";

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

    pub fn of_environment(environment: &BTreeMap<String, String>) -> Result<Queues, String> {
        let length = |text: &String| {
            text.parse()
                .ok()
                .filter(|packets| *packets > 0)
                .ok_or_else(|| format!("`{text}` is not a positive queue length"))
        };
        let is_fifo = match environment.get(DISCIPLINE_VARIABLE).map(String::as_str) {
            None | Some("fair") => false,
            Some("fifo") => true,
            Some(other) => return Err(format!("`{other}` is neither fair nor fifo")),
        };
        Ok(Queues { packets: environment.get(PACKETS_VARIABLE).map(length).transpose()?, is_fifo })
    }

    pub fn add_to(&self, environment: &mut BTreeMap<String, String>) {
        environment.extend(self.packets.map(|packets| (PACKETS_VARIABLE.to_owned(), packets.to_string())));
        environment.extend(self.is_fifo.then(|| (DISCIPLINE_VARIABLE.to_owned(), "fifo".to_owned())));
    }
}
