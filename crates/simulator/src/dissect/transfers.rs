//! Puts the parts of a layer's messages and calls together, so that traces can show their contents.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use splay_model::transfer::{Body, Datagram, PART_BYTES};

/// Larger payloads are only shown part by part.
const MAX_PAYLOAD_BYTES: u32 = 64 << 10;
/// At least this much of the latest payloads is kept.
const GENERATION_BYTES: usize = 16 << 20;

/// Describes one datagram of a transfer by itself.
pub(super) fn describe(datagram: &[u8]) -> Option<String> {
    Some(match Datagram::read(datagram)?.body {
        Body::Parts { header, first, .. } => {
            let name = if header.label.is_empty() { "reply" } else { header.label };
            format!("{}, part {} of {}", name.escape_debug(), u64::from(first) + 1, header.part_count())
        }
        Body::Probe { .. } => "probe".to_owned(),
        Body::Receipt(_) | Body::Duplicate { .. } => "receipt".to_owned(),
    })
}

#[derive(Debug, Default)]
pub(super) struct Payloads {
    /// The parts of each transfer.
    recent: FxHashMap<u64, BTreeMap<u32, Box<[u8]>>>,
    older: FxHashMap<u64, BTreeMap<u32, Box<[u8]>>>,
    recent_bytes: usize,
}

impl Payloads {
    /// If a datagram is a part, and all others have been seen, returns their payload.
    pub(super) fn complete(&mut self, datagram: &[u8]) -> Option<Vec<u8>> {
        let Datagram { transfer, body: Body::Parts { header, first, bytes, .. } } = Datagram::read(datagram)?
        else {
            return None;
        };
        if header.total_bytes > MAX_PAYLOAD_BYTES || bytes.len() > PART_BYTES {
            return None;
        }
        if self.recent_bytes > GENERATION_BYTES {
            (self.older, self.recent_bytes) = (std::mem::take(&mut self.recent), 0);
        }
        self.recent_bytes += PART_BYTES;
        let parts =
            self.recent.entry(transfer).or_insert_with(|| self.older.remove(&transfer).unwrap_or_default());
        parts.insert(first, bytes.into());
        parts.keys().copied().eq(0..header.part_count()).then(|| parts.values().flatten().copied().collect())
    }
}
