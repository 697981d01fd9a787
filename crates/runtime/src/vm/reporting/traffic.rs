//! Counts what the instances of a worker send, by group and kind, until the worker reports it.
//!
//! Messages and bytes are counted separately, because a stream can carry many messages in one write, or need many writes for one
//! message. Bytes on the wire are computed from the size of each datagram or write, so that all engines count them alike.

use std::cell::RefCell;
use std::collections::BTreeMap;

use splay_drivers::driver::{HEADER_BYTES, SEGMENT_BYTES, datagram_size};
use splay_model::Job;
use splay_model::groups::Groups;
use splay_model::message_kind::{ALL_TRAFFIC, WIRE};

use crate::host::SentTraffic;
use crate::vm::Ctx;
use crate::vm::reporting::counters::add;
use crate::vm::reporting::kinds::Kind;
use crate::vm::reporting::kinds::KindTable;

/// The columns of the table before those of the kinds.
const TOTALS: [&str; 2] = [ALL_TRAFFIC, WIRE];

#[derive(Debug, Default)]
pub(crate) struct TrafficTable {
    /// Those of the job, once an instance has sent something.
    groups: Option<Groups>,
    /// By group, with the nodes of none last; then by kind, with [`TOTALS`] first: messages and bytes.
    counts: Vec<Vec<(i64, i64)>>,
}

impl TrafficTable {
    /// Adds messages, their bytes, and the bytes on the wire.
    #[inline]
    fn add_totals(&mut self, job: &Job, messages: i64, bytes: usize, wire_bytes: usize) {
        let group = self.groups.as_ref().map_or(0, |groups| groups.number(job.position));
        if let Some([all, wire, ..]) = self.counts.get_mut(group).map(Vec::as_mut_slice) {
            (*all, wire.1) = ((all.0 + messages, all.1 + bytes as i64), wire.1 + wire_bytes as i64);
        } else {
            self.add(job, 0, messages, bytes);
            self.add(job, 1, 0, wire_bytes);
        }
    }

    #[inline]
    fn add(&mut self, job: &Job, column: usize, messages: i64, bytes: usize) {
        let group = self.groups.as_ref().map_or(0, |groups| groups.number(job.position));
        match self.counts.get_mut(group).and_then(|row| row.get_mut(column)) {
            Some(count) => *count = (count.0 + messages, count.1 + bytes as i64),
            None => self.add_first(job, column, messages, bytes),
        }
    }

    #[cold]
    fn add_first(&mut self, job: &Job, column: usize, messages: i64, bytes: usize) {
        let groups =
            self.groups.get_or_insert_with(|| Groups::of_environment(job.environment(), job.total()));
        self.counts.resize(groups.sizes().count() + 1, Vec::new());
        let row = &mut self.counts[groups.number(job.position)];
        row.resize(column, (0, 0));
        row.push((messages, bytes as i64));
    }

    pub(in crate::vm) fn take(&mut self, kinds: &KindTable) -> Vec<SentTraffic> {
        let groups = self.groups.iter().flat_map(Groups::sizes).map(|(group, _)| group.name());
        let mut rows = Vec::new();
        for (group, counts) in groups.chain([""]).zip(&mut self.counts) {
            let named = TOTALS.into_iter().chain(kinds.names()).zip(counts);
            for (kind, count) in named.filter(|(_, count)| **count != (0, 0)) {
                let (messages, bytes) = std::mem::take(count);
                rows.push(SentTraffic { group: group.to_owned(), kind: kind.to_owned(), messages, bytes });
            }
        }
        rows
    }
}

/// The messages that wait for the reliable links of an instance: their number by kind and size.
#[derive(Default)]
struct Queued(RefCell<BTreeMap<(Kind, usize), u32>>);

/// How a message has left the queue of a link.
#[derive(Clone, Copy)]
pub(crate) enum Dequeued {
    Written,
    Dropped,
    /// The program has taken it back.
    Withdrawn,
}

impl Ctx {
    /// Counts a sent datagram that is a whole message.
    #[inline]
    pub(crate) fn count_datagram(&self, bytes: usize) {
        self.count_traffic(1, bytes, datagram_size(bytes));
    }

    /// Counts a sent datagram that belongs to a larger message.
    pub(crate) fn count_part(&self, bytes: usize) {
        self.count_traffic(0, bytes, datagram_size(bytes));
    }

    /// Counts bytes that a TCP socket has taken.
    pub(crate) fn count_write(&self, bytes: usize) {
        self.count_traffic(0, bytes, bytes + bytes.div_ceil(SEGMENT_BYTES) * HEADER_BYTES);
    }

    /// Counts a message whose bytes are counted as they leave.
    pub fn count_message(&self) {
        self.count_traffic(1, 0, 0);
    }

    /// Counts the packets with which a client opens and closes a TCP connection: SYN, ACK and FIN.
    pub(crate) fn count_connect(&self) {
        self.count_traffic(0, 0, 3 * HEADER_BYTES);
    }

    /// The same for the server: SYN-ACK and FIN.
    pub(crate) fn count_accept(&self) {
        self.count_traffic(0, 0, 2 * HEADER_BYTES);
    }

    #[inline]
    pub(crate) fn count_traffic(&self, messages: u32, bytes: usize, wire_bytes: usize) {
        add(&self.counters.sent_bytes, bytes as u64);
        for (at, more) in [messages.into(), wire_bytes as u64].into_iter().enumerate() {
            let sum = u64::from(self.counters.sent[at].get()) + more;
            self.counters.sent[at].set(sum as u32);
            if sum > u64::from(u32::MAX) {
                add(&self.rare().sent[at], sum >> 32);
            }
        }
        self.totals.activity.count_messages(messages.into(), bytes);
        if let Some(job) = &self.job {
            self.totals.traffic.borrow_mut().add_totals(job, messages.into(), bytes, wire_bytes);
        }
    }

    /// The instance's sent messages, and its bytes on the wire.
    pub(in crate::vm) fn sent_totals(&self) -> [u64; 2] {
        let high = |at: usize| self.rare.get().map_or(0, |rare| rare.sent[at].get());
        [0, 1].map(|at| (high(at) << 32) + u64::from(self.counters.sent[at].get()))
    }

    /// Counts a call or reply that is about to be written to a stream.
    pub(crate) fn count_frame(&self, kind: Kind, bytes: usize) {
        self.count_message();
        self.count_kind(kind, bytes);
    }

    /// Counts a sent message of a kind.
    #[inline]
    pub(crate) fn count_kind(&self, kind: Kind, bytes: usize) {
        self.kinds.count_sent(kind, bytes);
        self.add_traffic(kind, bytes);
    }

    /// Counts a message that waits for a link. For the program it is sent, but it is no traffic yet.
    pub(crate) fn count_queued(&self, kind: Kind, bytes: usize) {
        self.kinds.count_sent(kind, bytes);
        *self.extension::<Queued>().0.borrow_mut().entry((kind, bytes)).or_default() += 1;
    }

    /// Counts such a message as traffic, or else as not sent after all.
    pub(crate) fn count_dequeued(&self, kind: Kind, bytes: usize, fate: Dequeued) {
        let queued = self.extension::<Queued>();
        let mut queued = queued.0.borrow_mut();
        match queued.get_mut(&(kind, bytes)) {
            None => return,
            Some(1) => drop(queued.remove(&(kind, bytes))),
            Some(count) => *count -= 1,
        }
        match fate {
            Dequeued::Written => self.add_traffic(kind, bytes),
            Dequeued::Dropped => self.kinds.count_unsent(kind, bytes),
            Dequeued::Withdrawn => self.kinds.count_withdrawn(kind, bytes),
        }
    }

    /// Counts the messages as dropped that still wait when the instance ends.
    pub(in crate::vm) fn drop_queued(&self) {
        let queued = self.existing_extension::<Queued>().map(|queued| queued.0.take());
        for ((kind, bytes), count) in queued.into_iter().flatten() {
            (0..count).for_each(|_| self.kinds.count_unsent(kind, bytes));
        }
    }

    #[inline]
    fn add_traffic(&self, kind: Kind, bytes: usize) {
        if let Some(job) = &self.job {
            self.totals.traffic.borrow_mut().add(job, TOTALS.len() + kind.index(), 1, bytes);
        }
    }
}
