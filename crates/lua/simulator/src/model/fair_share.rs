//! Bandwidth sharing of the ideal model: every flow gets its max-min fair share, computed by progressive filling.
//! A new or ended flow changes the shares only of flows that share a link with it, directly or through
//! others.

use std::collections::{BTreeMap, BTreeSet};

use slab::Slab;
use splay_tcp_model::links::LinkId;

use crate::time::Time;

/// An open flow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlowId(pub u32);

#[derive(Debug)]
struct Flow {
    links: Box<[LinkId]>,
    /// Bits per nanosecond; infinite if no link limits the flow.
    rate: f64,
    /// Bits that remain of its transmission, at time `since`.
    left: f64,
    since: Time,
}

#[derive(Debug)]
struct Link {
    /// Bits per nanosecond.
    capacity: f64,
    flows: BTreeSet<FlowId>,
}

/// All flows and the links that they share.
#[derive(Debug, Default)]
pub struct FairShares {
    flows: Slab<Flow>,
    links: BTreeMap<LinkId, Link>,
    /// Number of rates that were computed.
    work: u64,
}

impl FairShares {
    /// Opens a flow over these links, whose capacities are in bits per second. Appends the flows whose rates
    /// change, with the new one, to `changed`.
    pub fn open(&mut self, now: Time, links: &[(LinkId, u64)], changed: &mut Vec<FlowId>) -> FlowId {
        let names = links.iter().map(|(link, _)| *link).collect();
        let key = self.flows.insert(Flow { links: names, rate: f64::INFINITY, left: 0.0, since: now });
        let flow = FlowId(u32::try_from(key).expect("fewer than 2^32 flows"));
        for &(link, capacity) in links {
            let capacity = capacity as f64 / 1e9;
            let link = self.links.entry(link).or_insert_with(|| Link { capacity, flows: BTreeSet::new() });
            link.capacity = capacity;
            link.flows.insert(flow);
        }
        self.share(now, &[flow], changed);
        flow
    }

    /// Closes a flow. Appends the flows whose rates change to `changed`.
    pub fn close(&mut self, now: Time, flow: FlowId, changed: &mut Vec<FlowId>) {
        let Some(ended) = self.flows.try_remove(flow.0 as usize) else { return };
        let mut neighbours = Vec::new();
        for name in &ended.links {
            let Some(link) = self.links.get_mut(name) else { continue };
            link.flows.remove(&flow);
            if link.flows.is_empty() {
                self.links.remove(name);
            } else {
                neighbours.extend(link.flows.iter().copied());
            }
        }
        if !neighbours.is_empty() {
            self.share(now, &neighbours, changed);
        }
    }

    /// Share of a flow in bits per second.
    pub fn rate(&self, flow: FlowId) -> f64 {
        self.flows[flow.0 as usize].rate * 1e9
    }

    /// Sets the number of bits that a flow sends from this time on.
    pub fn load(&mut self, now: Time, flow: FlowId, bits: u64) {
        let flow = &mut self.flows[flow.0 as usize];
        flow.left = bits as f64;
        flow.since = now;
    }

    /// Time at which a flow has sent its bits, if no rate changes.
    pub fn done_at(&self, flow: FlowId) -> Time {
        let flow = &self.flows[flow.0 as usize];
        if flow.left <= 0.0 || flow.rate.is_infinite() {
            return flow.since;
        }
        flow.since.saturating_add((flow.left / flow.rate).ceil() as Time)
    }

    /// Number of rates that were computed.
    pub fn work(&self) -> u64 {
        self.work
    }

    /// Computes the shares of all flows that are connected with these by shared links.
    fn share(&mut self, now: Time, from: &[FlowId], changed: &mut Vec<FlowId>) {
        let (flows, links) = self.connected(from);
        self.work += flows.len() as u64;
        // Progressive filling: all rates grow equally. The first full link fixes the rates of its flows, and
        // the others continue with the remaining capacity.
        let mut open: BTreeMap<LinkId, (f64, usize)> = BTreeMap::new();
        for name in links {
            let link = &self.links[&name];
            open.insert(name, (link.capacity, link.flows.len()));
        }
        let mut waiting: BTreeSet<FlowId> = flows;
        while !waiting.is_empty() {
            let fair = |&(left, count): &(f64, usize)| (left / count as f64).max(0.0);
            let fullest = open.iter().filter(|(_, state)| state.1 > 0);
            let fullest =
                fullest.map(|(name, state)| (fair(state), *name)).min_by(|a, b| a.0.total_cmp(&b.0));
            let Some((rate, name)) = fullest else {
                for flow in std::mem::take(&mut waiting) {
                    self.set_rate(now, flow, f64::INFINITY, changed);
                }
                break;
            };
            let fixed: Vec<FlowId> = self.links[&name].flows.intersection(&waiting).copied().collect();
            for flow in fixed {
                waiting.remove(&flow);
                for name in &self.flows[flow.0 as usize].links {
                    if let Some((left, count)) = open.get_mut(name) {
                        *left -= rate;
                        *count -= 1;
                    }
                }
                self.set_rate(now, flow, rate, changed);
            }
        }
    }

    /// Returns the flows that shared links connect with these, and the links.
    fn connected(&self, from: &[FlowId]) -> (BTreeSet<FlowId>, BTreeSet<LinkId>) {
        let (mut flows, mut links) = (BTreeSet::new(), BTreeSet::new());
        let mut left: Vec<FlowId> = from.to_vec();
        while let Some(flow) = left.pop() {
            if !flows.insert(flow) {
                continue;
            }
            for name in &self.flows[flow.0 as usize].links {
                if links.insert(*name) {
                    left.extend(self.links[name].flows.iter().filter(|flow| !flows.contains(flow)));
                }
            }
        }
        (flows, links)
    }

    fn set_rate(&mut self, now: Time, flow: FlowId, rate: f64, changed: &mut Vec<FlowId>) {
        let state = &mut self.flows[flow.0 as usize];
        if state.rate == rate {
            return;
        }
        if state.rate.is_finite() {
            state.left = (state.left - (now - state.since) as f64 * state.rate).max(0.0);
        }
        state.since = now;
        state.rate = rate;
        changed.push(flow);
    }
}
