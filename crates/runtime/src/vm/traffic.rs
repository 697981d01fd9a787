//! Counts what the instances of a worker send, by group and kind, until the worker reports it.

use splay_model::Job;
use splay_model::groups::Groups;
use splay_model::message_kind::ALL_TRAFFIC;

use super::Ctx;
use crate::core::messages::{Kind, KindTable};
use crate::host::SentTraffic;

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
            Some(count) => *count = (count.0 + messages, count.1 + messages * bytes as i64),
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
        row.push((messages, messages * bytes as i64));
    }

    pub(super) fn take(&mut self, kinds: &KindTable) -> Vec<SentTraffic> {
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

impl Ctx {
    /// Counts a sent message of a kind.
    #[inline]
    pub(crate) fn count_kind(&self, kind: Kind, bytes: usize) {
        self.kinds.count_sent(kind, bytes);
        self.add_traffic(Some(kind), 1, bytes);
    }

    /// Counts a message as dropped that has been counted as sent.
    pub(crate) fn count_unsent(&self, kind: Kind, bytes: usize) {
        self.kinds.count_unsent(kind, bytes);
        self.add_traffic(Some(kind), -1, bytes);
    }

    #[inline]
    pub(super) fn add_traffic(&self, kind: Option<Kind>, messages: i64, bytes: usize) {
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
