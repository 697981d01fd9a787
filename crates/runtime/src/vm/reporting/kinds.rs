//! Counts messages by kind: those of `splay.messages`, and the packets of remote calls.

use std::cell::RefCell;

use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use splay_model::message_kind;

use super::handler_files::HandlerFiles;
use crate::host::MessageCounts;
use crate::vm::raw::prefetch::fetch;

/// Most kinds that the programs of a worker send or handle.
const MAX_KINDS: usize = 1024;

/// Most kinds that only peers have named. Further ones count as [`Kind::UNKNOWN`].
const MAX_FOREIGN_KINDS: usize = 64;

/// With up to this many kinds, comparing their names is faster than hashing one.
const MAX_COMPARED_KINDS: usize = 8;

/// A kind of messages, by its number in the worker's [`KindTable`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind(u32);

/// The kinds that all workers know, by number. Programs cannot send them, because they are no names.
const FIXED_KINDS: [&str; 13] = [
    "(malformed)",
    "(unknown)",
    "urpc.call",
    "urpc.reply",
    "urpc.retransmission",
    "urpc.acknowledgement",
    "rpc.call",
    "rpc.reply",
    "rpcq.call",
    "rpcq.reply",
    "rpcq.retransmission",
    "(repair)",
    "(receipt)",
];

impl Kind {
    pub const MALFORMED: Kind = Kind(0);
    pub const UNKNOWN: Kind = Kind(1);
    pub const URPC_CALL: Kind = Kind(2);
    pub const URPC_REPLY: Kind = Kind(3);
    pub const URPC_RETRANSMISSION: Kind = Kind(4);
    pub const URPC_ACKNOWLEDGEMENT: Kind = Kind(5);
    pub const RPC_CALL: Kind = Kind(6);
    pub const RPC_REPLY: Kind = Kind(7);
    pub const RPCQ_CALL: Kind = Kind(8);
    pub const RPCQ_REPLY: Kind = Kind(9);
    pub const RPCQ_RETRANSMISSION: Kind = Kind(10);
    /// Parts of a layer's large payload that are sent again.
    pub const REPAIR: Kind = Kind(11);
    /// The polls and receipts for those payloads.
    pub const RECEIPT: Kind = Kind(12);

    /// Its place among [`KindTable::names`].
    #[inline]
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

#[derive(Debug)]
struct KindEntry {
    name: Box<str>,
    /// Of the instances that have ended.
    counts: MessageCounts,
    /// An instance has warned of a dropped message.
    has_warned: bool,
    handlers: HandlerFiles,
}

/// The kinds of a worker's instances.
#[derive(Debug)]
pub struct KindTable {
    entries: Vec<KindEntry>,
    /// Of the kinds that are names. Never iterated.
    numbers: FxHashMap<Box<[u8]>, Kind>,
    foreign: usize,
    /// The layers that make remote calls, with the kinds of their calls and replies.
    layers: Vec<(Box<[u8]>, [Kind; 2])>,
    has_warned_of_link: bool,
}

impl Default for KindTable {
    fn default() -> Self {
        KindTable {
            entries: FIXED_KINDS.map(KindEntry::new).into(),
            numbers: FxHashMap::default(),
            foreign: 0,
            layers: Vec::new(),
            has_warned_of_link: false,
        }
    }
}

impl KindEntry {
    fn new(name: &str) -> KindEntry {
        KindEntry {
            name: name.into(),
            counts: MessageCounts::default(),
            has_warned: false,
            handlers: HandlerFiles::default(),
        }
    }
}

impl KindTable {
    #[inline(always)]
    fn find(&self, name: &[u8]) -> Option<Kind> {
        let named = &self.entries[FIXED_KINDS.len()..];
        if named.len() > MAX_COMPARED_KINDS {
            return self.numbers.get(name).copied();
        }
        let index = named.iter().position(|entry| {
            entry.name.len() == name.len() && entry.name.bytes().zip(name).all(|(one, other)| one == *other)
        })?;
        Some(Kind((FIXED_KINDS.len() + index) as u32))
    }

    /// Returns a kind that a program names.
    #[inline]
    pub fn of_program(&mut self, name: &[u8]) -> Result<Kind, String> {
        match self.find(name) {
            Some(kind) => Ok(kind),
            None if !message_kind::is_valid(name) => Err(format!(
                "a kind is a name of at most {} letters, digits and `_`, not \"{}\"",
                message_kind::MAX_BYTES,
                name[..name.len().min(80)].escape_ascii()
            )),
            None if self.numbers.len() - self.foreign >= MAX_KINDS => {
                Err(format!("more than {MAX_KINDS} kinds of messages; send data as arguments"))
            }
            None => Ok(self.add(name)),
        }
    }

    /// Returns the kind under which a received message counts.
    #[inline]
    pub fn of_peer(&mut self, name: &[u8]) -> Kind {
        match self.find(name) {
            Some(kind) => kind,
            None if !message_kind::is_valid(name) => Kind::MALFORMED,
            None if self.foreign == MAX_FOREIGN_KINDS => Kind::UNKNOWN,
            None => {
                self.foreign += 1;
                self.add(name)
            }
        }
    }

    fn add(&mut self, name: &[u8]) -> Kind {
        let kind = Kind(self.entries.len() as u32);
        self.entries.push(KindEntry::new(&String::from_utf8_lossy(name)));
        self.numbers.insert(name.into(), kind);
        kind
    }

    /// Gives the remote calls of a layer kinds of their own.
    pub fn add_layer(&mut self, layer: &[u8]) -> Result<(), String> {
        if self.layers.iter().any(|(known, _)| **known == *layer) {
            return Ok(());
        }
        if self.numbers.len() - self.foreign >= MAX_KINDS {
            return Err(format!("more than {MAX_KINDS} kinds of messages; start fewer layers"));
        }
        let kinds = [&b".urpc.call"[..], b".urpc.reply"].map(|ending| self.add(&[layer, ending].concat()));
        self.layers.push((layer.into(), kinds));
        Ok(())
    }

    /// The kinds of an encoded call of `splay.urpc`, and of its reply.
    #[inline]
    pub fn of_call(&self, call: &[u8]) -> [Kind; 2] {
        let layer = self.layers.first().and_then(|_| message_kind::layer_of_call(call));
        let known = self.layers.iter().find(|(known, _)| Some(&**known) == layer);
        known.map_or([Kind::URPC_CALL, Kind::URPC_REPLY], |(_, kinds)| *kinds)
    }

    #[inline]
    pub(crate) fn handlers(&mut self, kind: Kind) -> &mut HandlerFiles {
        &mut self.entries[kind.index()].handlers
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| &*entry.name)
    }

    pub fn name(&self, kind: Kind) -> &str {
        &self.entries[kind.0 as usize].name
    }

    /// Whether this is the first call for a kind.
    pub fn should_warn(&mut self, kind: Kind) -> bool {
        !std::mem::replace(&mut self.entries[kind.0 as usize].has_warned, true)
    }

    /// Whether this is the first call.
    pub fn should_warn_of_link(&mut self) -> bool {
        !std::mem::replace(&mut self.has_warned_of_link, true)
    }

    pub fn count_unhandled(&mut self, kind: Kind) {
        self.entries[kind.index()].counts.unhandled += 1;
    }

    pub fn count_on_link(&mut self, kind: Kind) {
        self.entries[kind.0 as usize].counts.on_links += 1;
    }

    /// Adds the counts of an instance that ends.
    pub fn collect(&mut self, counters: &KindCounters) {
        counters.for_each(|kind, counts| self.entries[kind.0 as usize].counts += counts);
    }

    /// Takes the counts that have been collected.
    pub fn take_counts(&mut self) -> Vec<(String, MessageCounts)> {
        let used = self.entries.iter_mut().filter(|entry| entry.counts != MessageCounts::default());
        used.map(|entry| (entry.name.to_string(), std::mem::take(&mut entry.counts))).collect()
    }
}

/// [`MessageCounts`] with their kind, in half a cache line.
#[derive(Debug, Clone, Copy)]
struct Counter {
    kind: Kind,
    dropped: u32,
    sent: u64,
    received: u64,
    bytes: u64,
}

/// The counters of one instance, in the order of their first use.
#[derive(Debug, Default)]
pub struct KindCounters(RefCell<SmallVec<Counter, 2>>);

impl KindCounters {
    #[inline(always)]
    fn change(&self, kind: Kind, change: impl FnOnce(&mut Counter)) {
        let mut counters = self.0.borrow_mut();
        let index = counters.iter().position(|counter| counter.kind == kind).unwrap_or_else(|| {
            counters.push(Counter { kind, dropped: 0, sent: 0, received: 0, bytes: 0 });
            counters.len() - 1
        });
        change(&mut counters[index]);
    }

    #[inline]
    pub fn count_sent(&self, kind: Kind, bytes: usize) {
        self.change(kind, |counter| {
            (counter.sent, counter.bytes) = (counter.sent + 1, counter.bytes + bytes as u64)
        });
    }

    #[inline]
    pub fn count_received(&self, kind: Kind) {
        self.change(kind, |counter| counter.received += 1);
    }

    /// Counts a message as dropped that has been counted as sent.
    pub fn count_unsent(&self, kind: Kind, bytes: usize) {
        self.count_withdrawn(kind, bytes);
        self.count_dropped(kind);
    }

    /// Undoes the counting of a sent message.
    pub fn count_withdrawn(&self, kind: Kind, bytes: usize) {
        self.change(kind, |counter| {
            (counter.sent, counter.bytes) = (counter.sent - 1, counter.bytes - bytes as u64)
        });
    }

    pub fn count_dropped(&self, kind: Kind) {
        self.change(kind, |counter| counter.dropped = counter.dropped.saturating_add(1));
    }

    pub fn for_each(&self, mut visit: impl FnMut(Kind, MessageCounts)) {
        let counters = self.0.borrow().clone();
        for Counter { kind, dropped, sent, received, bytes } in counters {
            visit(
                kind,
                MessageCounts { sent, received, bytes, dropped: dropped.into(), ..Default::default() },
            );
        }
    }

    #[inline]
    pub fn prefetch(&self) {
        let counters = self.0.borrow();
        if counters.spilled() {
            fetch(&counters[..]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_cannot_grow_the_table_without_bound() {
        let mut table = KindTable::default();
        let last = (0..5000).map(|number| table.of_peer(format!("kind{number}").as_bytes())).last();
        assert_eq!((last, table.numbers.len()), (Some(Kind::UNKNOWN), MAX_FOREIGN_KINDS));
        let own = table.of_program(b"push").expect("there is room for the program");
        assert_eq!((table.of_peer(b"push"), table.of_peer(b"=1+1")), (own, Kind::MALFORMED));
    }
}
