//! The messages of a run, for the trace viewer.
//!
//! Someone who studies an overlay asks where one lookup or broadcast went, but a page has no room for millions of messages,
//! and a sample of single messages tears every path apart. So the [`MessageLog`] keeps all packets while the run lasts, with
//! the little that is cheap to find out: kind, fate and cause. Afterwards, `chains.rs` divides them into causal chains,
//! `excerpt.rs` chooses whole chains for a page or for a request to its server, and `columns.rs` formats only those.
//!
//! The log holds [`MAX_ENTRIES`] packets. In a longer run it has the last ones, or those of the period that was asked for.
//!
//! This code runs for every packet, so it's here and not in the viewer, which development builds don't optimize.

mod chains;
mod columns;
mod excerpt;
mod siblings;
mod traffic;
mod values;
mod waits;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use splay_model::message_kind;
use splay_runtime::codec::llenc::unframed;

use crate::causes::{Causes, Origin, PacketNumber};
use crate::dissect::calls::Calls;
use crate::entry::hash;
use crate::observer::{ConnectionId, Observation, Packet};
use crate::steps::NodeStep;
use crate::time::Time;
pub use chains::Chains;
pub use columns::Columns;
pub use excerpt::Request;
pub use traffic::Traffic;
use values::Rule;
use waits::Waits;

/// These take about 200 MB, without their payloads.
pub const MAX_ENTRIES: usize = 2_000_000;
const MAX_PAYLOAD_BYTES: usize = 256 << 20;

/// Of a longer write to a connection, the log has the beginning.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// A payload that equals one of about this many recent ones is stored only once.
const SHARED_PAYLOADS: usize = 1 << 10;

/// An answer finds its call among this many of the latest.
const RECENT_CALLS: usize = 1 << 17;

/// Converts a virtual time to the unit of the log.
pub fn microseconds(at: Time) -> u64 {
    at / 1000
}

/// How a message follows from an earlier one, if not just from its receipt. See `LINKS` in the viewer's `messages.js`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Link {
    Receipt,
    /// The earlier one is a call that has timed out.
    Timeout,
    /// It repeats the earlier one.
    Retry,
    /// It passes on a value that the earlier one has brought.
    Value,
    /// It answers the earlier one, whose handler has slept.
    Answer,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Kind {
    name: String,
    is_answer: bool,
    /// A message with a kind, or a part of a remote call.
    is_known: bool,
}

/// One packet. Times are microseconds, and packet 0 is none.
#[derive(Debug, Clone)]
struct Entry {
    packet: PacketNumber,
    sent: u64,
    /// -1: it is lost.
    took: i64,
    /// From its arrival until the receiver reads it; -1: that never happens.
    waited: i64,
    /// Of a call: for how long its caller waits; -1: to the end. 0: it is no call.
    pending: i64,
    has_timed_out: bool,
    /// The number of its calls that threads wait for.
    waits: u16,
    /// The packet whose receipt ran the code that sent it.
    cause: PacketNumber,
    /// The packet that it follows in its chain.
    parent: PacketNumber,
    link: Link,
    /// Equal for the packets that a node sends in one step.
    step: u32,
    from: u32,
    to: u32,
    kind: u32,
    call: Option<u32>,
    connection: Option<ConnectionId>,
    /// False: it only carries causes, like the bytes of a connection that are neither calls nor messages.
    is_message: bool,
    /// An earlier entry has the same payload.
    is_repeated: bool,
    payload: Arc<[u8]>,
}

impl Entry {
    /// The time at which its receiver reads it.
    fn handled(&self) -> Option<u64> {
        (self.waited >= 0).then(|| self.sent + (self.took + self.waited) as u64)
    }
}

/// Sender, receiver and connection, with the hash of a payload; `None`: any.
type StreamKey = (u32, u32, ConnectionId, Option<u64>);

pub struct MessageLog {
    /// Consecutive packets.
    entries: Vec<Entry>,
    payload_bytes: usize,
    /// The period that matters, in microseconds.
    period: Option<RangeInclusive<u64>>,
    /// Packets that a page has in any case, and those of them that are older than the entries.
    wanted: BTreeSet<PacketNumber>,
    rescued: Vec<Entry>,
    has_dropped: bool,
    is_full: bool,
    kinds: Vec<Kind>,
    /// By kind: how its messages name their chain; missing: not known yet.
    rules: FxHashMap<u32, Option<Rule>>,
    kind_numbers: FxHashMap<Kind, u32>,
    /// The same for the kinds of `splay.messages`, which are found without an allocation.
    message_kinds: FxHashMap<String, u32>,
    shared_payloads: Vec<Arc<[u8]>>,
    /// By the number of a call: its latest attempt.
    attempts: Vec<PacketNumber>,
    lost_writes: FxHashMap<StreamKey, PacketNumber>,
    calls: Calls,
    causes: Causes,
    waits: Waits,
    traffic: Traffic,
    /// By node: the messages from it or to it, in the whole run.
    totals: Vec<u64>,
}

impl MessageLog {
    pub fn new(period: Option<RangeInclusive<u64>>, wanted: BTreeSet<PacketNumber>) -> MessageLog {
        MessageLog {
            entries: Vec::new(),
            payload_bytes: 0,
            period,
            wanted,
            rescued: Vec::new(),
            has_dropped: false,
            is_full: false,
            kinds: Vec::new(),
            rules: FxHashMap::default(),
            kind_numbers: FxHashMap::default(),
            message_kinds: FxHashMap::default(),
            shared_payloads: vec![Arc::default(); SHARED_PAYLOADS],
            attempts: vec![0; RECENT_CALLS],
            lost_writes: FxHashMap::default(),
            calls: Calls::default(),
            causes: Causes::default(),
            waits: Waits::default(),
            traffic: Traffic::default(),
            totals: Vec::new(),
        }
    }

    pub fn observe(&mut self, observation: &Observation<'_>) {
        match *observation {
            Observation::Packet(ref packet) => self.add(packet),
            Observation::Step(step) => self.step(step),
            Observation::Call { at, node, thread, event, cause } => {
                let now = microseconds(at);
                let received = self.causes.received_by(node, cause);
                if let Some(end) = self.waits.add_event(((node, thread), now), event, cause, received)
                    && let Some(entry) = self.entry_mut(end.packet)
                    && !entry.has_timed_out
                {
                    entry.pending = now.saturating_sub(entry.sent).max(1) as i64;
                    entry.has_timed_out = end.has_timed_out;
                }
            }
            _ => {}
        }
    }

    fn index_of(&self, packet: PacketNumber) -> Option<usize> {
        let index = packet.checked_sub(self.entries.first()?.packet)? as usize;
        (index < self.entries.len()).then_some(index)
    }

    fn entry_mut(&mut self, packet: PacketNumber) -> Option<&mut Entry> {
        self.index_of(packet).map(|index| &mut self.entries[index])
    }

    fn step(&mut self, step: &NodeStep<'_>) {
        if let Some(packet) = self.causes.step(step)
            && let Some(entry) = self.entry_mut(packet)
        {
            let arrived = entry.sent + entry.took as u64;
            entry.waited = (step.at.as_micros() as u64).saturating_sub(arrived) as i64;
        }
    }

    fn add(&mut self, packet: &Packet<'_>) {
        let origin = self.causes.packet(packet);
        self.causes.keep_last_receipts(MAX_ENTRIES);
        let sent = microseconds(packet.left);
        let mut entry = Entry {
            packet: origin.number,
            sent,
            took: packet.arrives.map_or(-1, |arrives| (microseconds(arrives) - sent) as i64),
            // One read of a connection can take several writes, so some of them get no receipt of their own.
            waited: if packet.connection.is_some() && packet.arrives.is_some() { 0 } else { -1 },
            pending: 0,
            has_timed_out: false,
            waits: 0,
            cause: origin.packet.unwrap_or(0),
            parent: origin.packet.unwrap_or(0),
            link: Link::Receipt,
            step: origin.step.filter(|step| *step != 0).unwrap_or(!sent) as u32,
            from: packet.from,
            to: packet.to,
            kind: 0,
            call: None,
            connection: packet.connection,
            is_message: false,
            is_repeated: false,
            payload: self.shared_payloads[0].clone(),
        };
        let whole = self.dissect(packet, &mut entry);
        self.find_parent(packet, origin, &mut entry);
        let kind = &self.kinds[entry.kind as usize];
        entry.is_message =
            packet.from != 0 && packet.to != 0 && (kind.is_known || packet.connection.is_none());
        if entry.is_message {
            self.traffic.add(&kind.name, sent, packet.arrives.is_none());
            self.count(packet.from, packet.to);
        }
        if self.is_full {
            return;
        }
        if entry.is_message || self.wanted.contains(&entry.packet) {
            self.store_payload(whole.as_deref().unwrap_or(packet.bytes), &mut entry);
        }
        self.entries.push(entry);
        if self.entries.len() >= MAX_ENTRIES || self.payload_bytes >= MAX_PAYLOAD_BYTES {
            self.make_room();
        }
    }

    /// Finds the kind and the call. If the packet completes a payload that came in parts, returns that payload.
    fn dissect(&mut self, packet: &Packet<'_>, entry: &mut Entry) -> Option<Vec<u8>> {
        if let Some(name) = message_kind::of(unframed(packet.bytes)) {
            entry.kind = self.message_kinds.get(name).copied().unwrap_or_else(|| {
                let kind = self.kind_number(Kind { name: name.to_owned(), is_answer: false, is_known: true });
                self.message_kinds.insert(name.to_owned(), kind);
                kind
            });
            return None;
        }
        let (content, whole) = self.calls.outline(packet);
        let is_ping = content.is_upkeep() && content.function == "ping";
        let is_answer = content.is_answer || (is_ping && packet.bytes.ends_with(b"5:replyte"));
        // A large request begins with a part that doesn't tell its call.
        if content.is_known && !is_answer && (is_ping || !content.is_upkeep()) {
            let calls = 1 + content.further.len();
            if self.waits.add_request((packet.from, packet.to), entry.packet, entry.sent, calls) {
                entry.pending = -1;
                entry.waits = calls.try_into().unwrap_or(u16::MAX);
            }
        }
        entry.call = content.call;
        entry.kind = self.kind_number(Kind { name: content.function, is_answer, is_known: content.is_known });
        whole
    }

    fn kind_number(&mut self, kind: Kind) -> u32 {
        *self.kind_numbers.entry(kind).or_insert_with_key(|kind| {
            self.kinds.push(kind.clone());
            self.kinds.len() as u32 - 1
        })
    }

    /// Finds what a packet follows from, if no receipt has caused it.
    fn find_parent(&mut self, packet: &Packet<'_>, origin: Origin, entry: &mut Entry) {
        let mut found = origin.step.and_then(|step| self.waits.continued_by(step));
        if let Some(call) = entry.call {
            let attempt = &mut self.attempts[call as usize % RECENT_CALLS];
            if self.kinds[entry.kind as usize].is_answer {
                found = found.or(Some((*attempt, Link::Answer)));
            } else {
                *attempt = entry.packet;
            }
        }
        if let Some(connection) = packet.connection {
            let key = |hash| (packet.from, packet.to, connection, hash);
            let keys = [key(Some(hash(packet.bytes) as u64)), key(None)];
            if origin.step.is_none() {
                let lost =
                    self.lost_writes.remove(&keys[0]).or_else(|| self.lost_writes.get(&keys[1]).copied());
                found = lost.map(|lost| (lost, Link::Retry)).or(found);
            }
            if packet.arrives.is_none() {
                self.lost_writes.extend(keys.map(|key| (key, entry.packet)));
            }
        } else if origin.step.is_none()
            && let Some(last) = self.entries.last()
            && (last.from, last.to, &last.payload[..]) == (packet.from, packet.to, packet.bytes)
        {
            // The network has duplicated it.
            found = Some((last.packet, Link::Retry));
        }
        if entry.cause == 0
            && let Some(found) = found
        {
            (entry.parent, entry.link) = found;
        }
    }

    fn count(&mut self, from: u32, to: u32) {
        let highest = from.max(to) as usize;
        if self.totals.len() <= highest {
            self.totals.resize(highest + 1, 0);
        }
        self.totals[from as usize] += 1;
        self.totals[to as usize] += u64::from(from != to);
    }

    fn store_payload(&mut self, bytes: &[u8], entry: &mut Entry) {
        let bytes = &bytes[..bytes.len().min(MAX_MESSAGE_BYTES)];
        let shared = &mut self.shared_payloads[hash(bytes) as usize % SHARED_PAYLOADS];
        entry.is_repeated = **shared == *bytes;
        if !entry.is_repeated {
            *shared = bytes.into();
            self.payload_bytes += bytes.len();
        }
        entry.payload = shared.clone();
    }

    /// Drops the older half of the entries, except those of the period. If that leaves too little room, the log ends.
    fn make_room(&mut self) {
        // A rule can only be learned from the beginnings of chains.
        self.learn_rules();
        let older = &self.entries[..self.entries.len() / 2];
        let from = self.period.as_ref().map_or(u64::MAX, |period| *period.start());
        let count = older.iter().take_while(|entry| entry.sent < from).count();
        if count < older.len() / 4 {
            self.is_full = true;
            return;
        }
        self.has_dropped = true;
        self.waits.drop_before(self.entries[count].sent);
        for entry in self.entries.drain(..count) {
            if !entry.is_repeated && entry.is_message {
                self.payload_bytes -= entry.payload.len();
            }
            if self.wanted.contains(&entry.packet) {
                self.rescued.push(entry);
            }
        }
    }

    fn learn_rules(&mut self) {
        for (kind, sample) in values::samples(self).into_iter().enumerate() {
            let rule = Rule::learn(self, &sample);
            if !sample.is_empty() {
                self.rules.insert(kind as u32, rule);
            }
        }
    }
}
