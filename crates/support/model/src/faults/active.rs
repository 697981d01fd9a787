//! The faults that are in effect, indexed by the nodes that they concern.
//!
//! A script can have a rule for each of thousands of nodes, and a crash without an end stays in effect for good. If every packet
//! were compared with every fault, such a run would take quadratic time. So each fault is listed under some nodes, chosen so that
//! any packet that it affects has one of them at either end. A packet then meets only the faults of its two nodes.

use std::collections::BTreeMap;

use super::{Fault, NodeSet, Targets};

/// Lookups return faults in the order of their identifiers, because that order decides which random number each of them draws.
#[derive(Debug, Clone, PartialEq)]
pub struct ActiveFaults<Id> {
    faults: BTreeMap<Id, Fault>,
    /// The faults that can concern any node, in ascending order.
    general: Vec<Id>,
    /// The others, for each node's number, in ascending order.
    by_node: Vec<Vec<Id>>,
}

impl<Id> Default for ActiveFaults<Id> {
    fn default() -> Self {
        ActiveFaults { faults: BTreeMap::new(), general: Vec::new(), by_node: Vec::new() }
    }
}

impl<Id: Copy + Ord> ActiveFaults<Id> {
    pub fn insert(&mut self, id: Id, fault: Fault) {
        self.remove(id);
        self.change_lists(&fault, |list| {
            if let Err(index) = list.binary_search(&id) {
                list.insert(index, id);
            }
        });
        self.faults.insert(id, fault);
    }

    pub fn remove(&mut self, id: Id) -> Option<Fault> {
        let fault = self.faults.remove(&id)?;
        self.change_lists(&fault, |list| {
            if let Ok(index) = list.binary_search(&id) {
                list.remove(index);
            }
        });
        Some(fault)
    }

    fn change_lists(&mut self, fault: &Fault, mut change: impl FnMut(&mut Vec<Id>)) {
        for set in listed_under(fault) {
            let NodeSet::Numbers(nodes) = set else {
                change(&mut self.general);
                continue;
            };
            for &node in nodes {
                let index = node as usize;
                if self.by_node.len() <= index {
                    self.by_node.resize_with(index + 1, Vec::new);
                }
                change(&mut self.by_node[index]);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.faults.is_empty()
    }

    pub fn all(&self) -> impl Iterator<Item = (Id, &Fault)> {
        self.faults.iter().map(|(id, fault)| (*id, fault))
    }

    /// Every fault that [is in](Fault::is_of_nodes) this node, and possibly others.
    #[inline]
    pub fn of_node(&self, node: u32) -> impl Iterator<Item = (Id, &Fault)> {
        Merged([&self.general, self.list(node), &[]]).map(|id| (id, &self.faults[&id]))
    }

    /// Every fault that affects packets between two nodes in either direction, and possibly others.
    #[inline]
    pub fn of_pair(&self, (one, other): (u32, u32)) -> impl Iterator<Item = &Fault> + Clone {
        Merged([&self.general, self.list(one), self.list(other)]).map(|id| &self.faults[&id])
    }

    #[inline]
    fn list(&self, node: u32) -> &[Id] {
        self.by_node.get(node as usize).map_or(&[], Vec::as_slice)
    }

    /// Whether the lists are those that the faults would give if they were inserted again.
    pub fn is_consistent(&self) -> bool {
        let mut rebuilt = ActiveFaults::default();
        rebuilt.by_node.resize_with(self.by_node.len(), Vec::new);
        for (id, fault) in self.all() {
            rebuilt.insert(id, fault.clone());
        }
        rebuilt == *self
    }
}

fn listed_under(fault: &Fault) -> Vec<&NodeSet> {
    let size = |set: &NodeSet| match set {
        NodeSet::All => usize::MAX,
        NodeSet::Numbers(nodes) => nodes.len(),
    };
    match fault.row().targets {
        Targets::Nodes(nodes) => vec![nodes],
        // A packet has one end in each set, so either would do.
        Targets::Between(links) if size(&links.from) <= size(&links.to) => vec![&links.from],
        Targets::Between(links) => vec![&links.to],
        // Nodes that aren't listed form one side, so no packet between two of them is cut.
        Targets::Sides(sides) => sides.iter().collect(),
    }
}

/// The union of ascending lists, in ascending order.
#[derive(Clone)]
struct Merged<'a, Id>([&'a [Id]; 3]);

impl<Id: Copy + Ord> Iterator for Merged<'_, Id> {
    type Item = Id;

    #[inline]
    fn next(&mut self) -> Option<Id> {
        let least = *self.0.iter().filter_map(|list| list.first()).min()?;
        for list in &mut self.0 {
            if list.first() == Some(&least) {
                *list = &list[1..];
            }
        }
        Some(least)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::{CrashMode, LinkSet};
    use crate::seed::SplitMix64;

    const NODES: u32 = 8;

    fn random_set(random: &mut SplitMix64) -> NodeSet {
        match random.below(5) {
            0 => NodeSet::All,
            count => NodeSet::numbers((1..count).map(|_| 1 + random.below(NODES))),
        }
    }

    fn random_fault(random: &mut SplitMix64) -> Fault {
        let from = random_set(random);
        let to = random_set(random);
        match random.below(3) {
            0 => Fault::Partition(vec![from, to]),
            1 => Fault::Drop(LinkSet { from, to, both_ways: random.below(2) == 0 }),
            _ => Fault::Crash { nodes: from, mode: CrashMode::Silently, keeps_files: true },
        }
    }

    #[test]
    fn lookups_find_what_a_scan_of_all_faults_finds() {
        let mut random = SplitMix64::new(1);
        let mut active = ActiveFaults::default();
        for _ in 0..300 {
            let id = random.below(12);
            if active.remove(id).is_none() {
                active.insert(id, random_fault(&mut random));
            }
            assert!(active.is_consistent());
            for from in 0..=NODES + 1 {
                let is_in =
                    |(_, fault): &(u32, &Fault)| fault.is_of_nodes() && fault.targets()[0].contains(from);
                assert!(active.of_node(from).filter(is_in).eq(active.all().filter(is_in)));
                for to in 0..=NODES + 1 {
                    let cuts = |fault: &&Fault| fault.cuts(from, to) || fault.cuts(to, from);
                    let scanned = active.all().map(|(_, fault)| fault).filter(cuts);
                    assert!(active.of_pair((from, to)).filter(cuts).eq(scanned), "{from}, {to}: {active:?}");
                }
            }
        }
        active.general.push(99);
        assert!(!active.is_consistent());
    }
}
