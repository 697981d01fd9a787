//! Counts what the instances of a worker send, by group and kind, until the worker reports it.

use std::cell::RefCell;
use std::collections::BTreeMap;

use splay_model::Job;
use splay_model::groups::Groups;
use splay_model::message_kind::ALL_TRAFFIC;

use crate::host::SentTraffic;
use crate::vm::Ctx;
use crate::vm::reporting::kinds::Kind;
use crate::vm::reporting::kinds::KindTable;

#[derive(Debug, Default)]
pub(crate) struct TrafficTable {
    /// Those of the job, once an instance has sent something.
    groups: Option<Groups>,
    /// By group, with the nodes of none last; then by kind, with all sockets first: messages and bytes.
    counts: Vec<Vec<(i64, i64)>>,
}

impl TrafficTable {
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
            let named = [ALL_TRAFFIC].into_iter().chain(kinds.names()).zip(counts);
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
    /// Counts a sent message of a kind.
    #[inline]
    pub(crate) fn count_kind(&self, kind: Kind, bytes: usize) {
        self.kinds.count_sent(kind, bytes);
        self.add_traffic(Some(kind), 1, bytes);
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
            Dequeued::Written => self.add_traffic(Some(kind), 1, bytes),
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
    pub(in crate::vm) fn add_traffic(&self, kind: Option<Kind>, messages: i64, bytes: usize) {
        if let Some(job) = &self.job {
            self.totals.traffic.borrow_mut().add(
                job,
                kind.map_or(0, |kind| kind.index() + 1),
                messages,
                bytes,
            );
        }
    }
}
