//! Queues in front of the shared links. Each flow sends one transmission after the other, and exists while it
//! has any.

use std::collections::{BTreeMap, VecDeque};

use splay_tcp_model::links::LinkId;

use super::fair_share::{FairShares, FlowId};
use crate::time::Time;

/// Time at which a flow has sent its first transmission. The caller schedules it and then calls
/// [`FlowQueues::complete`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Completion<K> {
    pub(crate) key: K,
    pub(crate) at: Time,
    /// Only the newest completion of a flow is valid.
    pub(crate) version: u32,
}

#[derive(Debug)]
struct FlowQueue<P> {
    flow: FlowId,
    queue: VecDeque<(u64, P)>,
    version: u32,
}

/// All flows that have something to send, by a key of the caller.
#[derive(Debug)]
pub(crate) struct FlowQueues<K, P> {
    shares: FairShares,
    queues: BTreeMap<K, FlowQueue<P>>,
    names: BTreeMap<FlowId, K>,
    changed: Vec<FlowId>,
    versions: u32,
}

impl<K: Ord + Copy, P> Default for FlowQueues<K, P> {
    fn default() -> Self {
        FlowQueues {
            shares: FairShares::default(),
            queues: BTreeMap::new(),
            names: BTreeMap::new(),
            changed: Vec::new(),
            versions: 0,
        }
    }
}

impl<K: Ord + Copy, P> FlowQueues<K, P> {
    /// Number of transmissions of a flow, with the present one.
    pub(crate) fn waiting(&self, key: K) -> usize {
        self.queues.get(&key).map_or(0, |queue| queue.queue.len())
    }

    /// Queues a transmission of `bytes`. `links` are those of the flow, in case it is new.
    pub(crate) fn push(
        &mut self,
        now: Time,
        key: K,
        links: &[(LinkId, u64)],
        bytes: usize,
        transmission: P,
        due: &mut Vec<Completion<K>>,
    ) {
        let bits = bytes as u64 * 8;
        if let Some(queue) = self.queues.get_mut(&key) {
            queue.queue.push_back((bits, transmission));
            return;
        }
        let flow = self.shares.open(now, links, &mut self.changed);
        self.shares.load(now, flow, bits);
        self.names.insert(flow, key);
        self.queues
            .insert(key, FlowQueue { flow, queue: VecDeque::from([(bits, transmission)]), version: 0 });
        if !self.changed.contains(&flow) {
            self.changed.push(flow);
        }
        self.update_completions(due);
    }

    /// Removes the first transmission of a flow, which has been sent, unless the completion is outdated.
    pub(crate) fn complete(
        &mut self,
        now: Time,
        completion: Completion<K>,
        due: &mut Vec<Completion<K>>,
    ) -> Option<P> {
        let queue =
            self.queues.get_mut(&completion.key).filter(|queue| queue.version == completion.version)?;
        let (_, transmission) = queue.queue.pop_front()?;
        match queue.queue.front() {
            Some(&(bits, _)) => {
                self.shares.load(now, queue.flow, bits);
                self.changed.push(queue.flow);
                self.update_completions(due);
            }
            None => self.drop(now, completion.key, due),
        }
        Some(transmission)
    }

    /// Closes a flow and drops its transmissions.
    pub(crate) fn drop(&mut self, now: Time, key: K, due: &mut Vec<Completion<K>>) {
        if let Some(queue) = self.queues.remove(&key) {
            self.names.remove(&queue.flow);
            self.shares.close(now, queue.flow, &mut self.changed);
            self.update_completions(due);
        }
    }

    /// Keys of all flows, whose links may have changed.
    pub(crate) fn keys(&self) -> Vec<K> {
        self.queues.keys().copied().collect()
    }

    /// Closes a flow and returns its transmissions, to be queued for other links. The first one begins again.
    pub(crate) fn take(&mut self, now: Time, key: K, due: &mut Vec<Completion<K>>) -> Vec<(usize, P)> {
        let queue = self.queues.get_mut(&key).map(|queue| std::mem::take(&mut queue.queue));
        self.drop(now, key, due);
        queue.into_iter().flatten().map(|(bits, transmission)| ((bits / 8) as usize, transmission)).collect()
    }

    fn update_completions(&mut self, due: &mut Vec<Completion<K>>) {
        for flow in self.changed.drain(..) {
            let Some(&key) = self.names.get(&flow) else { continue };
            let Some(queue) = self.queues.get_mut(&key) else { continue };
            // The counter covers all flows, so that a flow that ends and begins again gets a new number.
            self.versions = self.versions.wrapping_add(1);
            queue.version = self.versions;
            due.push(Completion { key, at: self.shares.done_at(flow), version: queue.version });
        }
    }
}
