//! The receiver's side of transfers, as a state machine without a clock or a socket.

use std::collections::BTreeMap;
use std::time::Duration;

use rustc_hash::FxHashSet;
use splay_model::transfer::{Body, Datagram, Header, PART_BYTES, Receipt};

use super::MAX_BYTES;

/// Everything is remembered for one to two generations, which is longer than a sender keeps probing.
const GENERATION: Duration = Duration::from_secs(60);
/// These bound the memory, which is outside the instance's limit.
const GENERATION_ENTRIES: usize = 1 << 16;
const MAX_OPEN_TRANSFERS: usize = 1 << 14;
pub const MAX_BUFFERED_BYTES: usize = 16 * MAX_BYTES;
/// How many earlier transfers a receipt mentions.
const EARLIER_TRANSFERS: u64 = 4;

struct Incoming {
    digest: u64,
    total_bytes: usize,
    /// Ends with the last part that has arrived. Its whole length counts as buffered from the first part on, so that it can finish.
    payload: Vec<u8>,
    /// A bit for each part, up to the last one that has arrived.
    arrived: Vec<u8>,
    /// The leading bytes of `arrived` in which every bit is set.
    complete_bytes: usize,
    missing_parts: u32,
    heard_at: Duration,
}

/// A part was dropped for lack of memory.
pub struct Full;

/// How a part relates to those that have arrived before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    InOrder,
    Overtaken,
    Duplicate,
}

#[derive(Default)]
pub struct Receiver {
    open: BTreeMap<u64, Incoming>,
    buffered_bytes: usize,
    /// The young generation, and the old one.
    finished: [FxHashSet<u64>; 2],
    generation_ends: Duration,
}

impl Receiver {
    /// Ask before [`Receiver::on_parts`] takes the part.
    pub fn arrival_of(&self, id: u64, part: u32) -> Arrival {
        let part = part as usize;
        match self.open.get(&id) {
            Some(incoming) if part * PART_BYTES >= incoming.payload.len() => Arrival::InOrder,
            Some(incoming) if incoming.arrived[part / 8] & 1 << (part % 8) == 0 => Arrival::Overtaken,
            None if !self.is_finished(id) => Arrival::InOrder,
            _ => Arrival::Duplicate,
        }
    }

    /// Returns the payload if it's complete now.
    pub fn on_parts(&mut self, id: u64, first: u32, bytes: &[u8]) -> Result<Option<Vec<u8>>, Full> {
        let Some(incoming) = self.open.get_mut(&id) else { return Ok(None) };
        let total_bytes = incoming.total_bytes;
        if incoming.payload.capacity() == 0 {
            if self.buffered_bytes + total_bytes > MAX_BUFFERED_BYTES {
                return Err(Full);
            }
            incoming.payload.reserve_exact(total_bytes);
            self.buffered_bytes += incoming.payload.capacity();
        }
        for (number, part) in (first as usize..total_bytes.div_ceil(PART_BYTES)).zip(bytes.chunks(PART_BYTES))
        {
            let (begin, bit) = (number * PART_BYTES, 1 << (number % 8));
            let is_new = incoming.arrived.get(number / 8).is_none_or(|byte| byte & bit == 0);
            if !is_new || part.len() != PART_BYTES.min(total_bytes - begin) {
                continue;
            }
            if begin >= incoming.payload.len() {
                incoming.payload.resize(begin, 0);
                incoming.payload.extend_from_slice(part);
                incoming.arrived.resize(number / 8 + 1, 0);
            } else {
                incoming.payload[begin..][..part.len()].copy_from_slice(part);
            }
            incoming.arrived[number / 8] |= bit;
            incoming.missing_parts -= 1;
        }
        while incoming.arrived.get(incoming.complete_bytes) == Some(&u8::MAX) {
            incoming.complete_bytes += 1;
        }
        if incoming.missing_parts > 0 {
            return Ok(None);
        }
        self.finished[0].insert(id);
        self.buffered_bytes -= incoming.payload.capacity();
        Ok(self.open.remove(&id).map(|incoming| incoming.payload))
    }

    /// Encodes the receipt of a transfer.
    pub fn receipt(&self, id: u64, probe: Option<u32>) -> Vec<u8> {
        let (first_missing, arrived) = match self.open.get(&id) {
            Some(Incoming { arrived, complete_bytes, .. }) => {
                (8 * *complete_bytes as u32, &arrived[*complete_bytes..])
            }
            None => (if self.is_finished(id) { Receipt::COMPLETE.first_missing } else { 0 }, &[][..]),
        };
        let bit = |i| u8::from(self.is_finished(id.wrapping_sub(1 + i))) << i;
        let finished = (0..EARLIER_TRANSFERS).map(bit).sum();
        let receipt =
            Receipt { probe, finished, first_missing, arrived: &arrived[..arrived.len().min(PART_BYTES)] };
        Datagram { transfer: id, body: Body::Receipt(receipt) }.encode()
    }

    /// When an incomplete payload was last heard of, or one of those that are ahead of it in the sender's lane.
    pub fn heard_at(&self, digest: u64) -> Option<Duration> {
        let ids = self.open.iter().filter(|(_, incoming)| incoming.digest == digest).map(|(id, _)| *id);
        let ahead = ids.flat_map(|id| self.open.range(id.saturating_sub(u32::MAX.into())..=id));
        ahead.map(|(_, incoming)| incoming.heard_at).max()
    }

    fn is_finished(&self, id: u64) -> bool {
        self.finished.iter().any(|generation| generation.contains(&id))
    }

    /// Opens a transfer, unless its payload has arrived.
    pub fn admit(&mut self, now: Duration, id: u64, header: &Header) -> Result<(), Full> {
        self.age(now);
        let (digest, total_bytes, missing_parts) =
            (header.digest, header.total_bytes as usize, header.part_count());
        if let Some(incoming) = self.open.get_mut(&id) {
            incoming.heard_at = now;
        } else if !self.is_finished(id) && (1..=MAX_BYTES).contains(&total_bytes) {
            if self.open.len() >= MAX_OPEN_TRANSFERS {
                return Err(Full);
            }
            let (payload, arrived) = (Vec::new(), Vec::new());
            let incoming = Incoming {
                digest,
                total_bytes,
                payload,
                arrived,
                complete_bytes: 0,
                missing_parts,
                heard_at: now,
            };
            self.open.insert(id, incoming);
        }
        Ok(())
    }

    fn age(&mut self, now: Duration) {
        if now < self.generation_ends && self.finished[0].len() < GENERATION_ENTRIES {
            return;
        }
        self.generation_ends = now + GENERATION;
        self.finished[1] = std::mem::take(&mut self.finished[0]);
        self.open.retain(|_, incoming| now < incoming.heard_at + GENERATION);
        self.buffered_bytes = self.open.values().map(|incoming| incoming.payload.capacity()).sum();
    }
}
