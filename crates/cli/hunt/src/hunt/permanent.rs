//! Generates the faults of `--permanent`: crashes and cuts that never end, around a connected majority. Pure.
//!
//! A program that keeps its state in memory rules out `crash` faults, because those nodes come back without it. A node that stays
//! down does it no such harm, so these crashes are still tried.

use std::collections::{BTreeMap, BTreeSet};

use splay_model::faults::{CrashMode, Fault, LinkSet};
use splay_model::groups::Groups;
use splay_model::script::{Core, FaultRule, NodeGroup, NodeSelector, RuleTime, Script, SourceSpan};
use splay_model::seed::SplitMix64;

use super::draw::{one_of, some_of};
use super::generate::{FaultGenerator, listed_nodes, node_set, round_to_millis};
use super::kind::FaultKind;
use super::sites::SiteFaults;

/// If the topology has a few sites, one in this many runs loses one of them, as far as the quorums allow.
const SITE_RUNS: u32 = 4;

pub struct PermanentFaults {
    /// For each group: the nodes that are not spared, and how many of them can be outside the core.
    candidates: Vec<(Vec<u32>, u32)>,
    kinds: Vec<FaultKind>,
    /// They keep their links to servers outside the core. Such a server can be a working leader, and few protocols serve a client
    /// that cannot reach the leader.
    clients: BTreeSet<u32>,
    sites: Option<SiteFaults>,
}

impl PermanentFaults {
    /// `waiting`: the nodes with deadlines. They are clients if other nodes are as many, or fill a group.
    /// `may_crash`: the hunt had crashes before the program ruled any faults out.
    pub fn new(
        generator: &FaultGenerator,
        groups: &Groups,
        waiting: &BTreeSet<u32>,
        may_crash: bool,
    ) -> Result<PermanentFaults, &'static str> {
        let mut members: BTreeMap<usize, Vec<u32>> = BTreeMap::new();
        (1..=generator.nodes).for_each(|node| members.entry(groups.number(node)).or_default().push(node));
        let has_servers = 2 * waiting.len() as u32 <= generator.nodes
            || members.values().any(|nodes| !nodes.iter().any(|node| waiting.contains(node)));
        let clients = if has_servers { waiting.clone() } else { BTreeSet::new() };
        let mut candidates = Vec::new();
        for mut nodes in members.into_values() {
            let minority = (nodes.len() as u32 - 1) / 2;
            nodes.retain(|&node| !generator.limits.spares_from_all(node));
            candidates.extend((minority > 0 && !nodes.is_empty()).then_some((nodes, minority)));
        }
        let mut kinds = vec![FaultKind::Crash, FaultKind::Partition, FaultKind::Drop];
        kinds.retain(|kind| generator.kinds.contains(kind) || *kind == FaultKind::Crash && may_crash);
        if kinds.is_empty() {
            return Err("requires crash, partition or drop faults, but this hunt has none of them");
        }
        if candidates.is_empty() {
            return Err("requires at least three instances in one group, including one that isn't spared");
        }
        Ok(PermanentFaults { candidates, kinds, clients, sites: SiteFaults::new(groups.sites()) })
    }

    /// The faults begin within a period, in seconds.
    pub fn add_to(
        &self,
        script: &mut Script,
        generator: &FaultGenerator,
        (from, to): (f64, f64),
        random: &mut SplitMix64,
    ) {
        let site =
            self.sites.as_ref().filter(|_| random.below(SITE_RUNS) == 0).map(|sites| sites.draw(random));
        let mut outside = Vec::new();
        for (nodes, minority) in &self.candidates {
            // The smallest core has no node to spare, so it comes most often.
            let count = one_of(&[*minority, 1 + random.below(*minority)], random);
            let count = if site.is_some() { *minority } else { count };
            let nodes: Vec<u32> =
                nodes.iter().copied().filter(|node| site.is_none_or(|site| site.contains(node))).collect();
            for node in some_of(nodes.iter().copied(), count, random) {
                let absent = outside.iter().copied().chain([node]).collect();
                outside.extend(generator.limits.have_quorums(&absent, generator.nodes).then_some(node));
            }
        }
        let nodes = node_set((1..=generator.nodes).filter(|node| !outside.contains(node)));
        script.groups.push(NodeGroup { name: Core::GROUP.to_owned(), nodes, span: SourceSpan::default() });
        if site.is_some() && !outside.is_empty() {
            outside.sort_unstable();
            let at = RuleTime::At(round_to_millis(from + random.unit() * (to - from)));
            if let Some(fault) = self.site_fault(&outside, generator, random)
                && generator.add_if_allowed(script, FaultRule::new(at, fault))
            {
                return;
            }
        }
        for node in outside {
            // A node that is cut off from some others can crash later, when it has told only the rest.
            for _ in 0..1 + random.below(2) {
                let at = round_to_millis(from + random.unit() * (to - from));
                if let Some(fault) = self.fault(node, generator, random) {
                    generator.add_if_allowed(script, FaultRule::new(RuleTime::At(at), fault));
                }
            }
        }
    }

    /// Takes the nodes of a site out together.
    fn site_fault(
        &self,
        site: &[u32],
        generator: &FaultGenerator,
        random: &mut SplitMix64,
    ) -> Option<Fault<NodeSelector>> {
        let nodes = NodeSelector::of_sorted(site);
        let is_cut_off = |other: &u32| !site.contains(other) && !self.clients.contains(other);
        let others: Vec<u32> = (1..=generator.nodes).filter(is_cut_off).collect();
        match one_of(&self.kinds, random) {
            FaultKind::Crash => Some(Fault::Crash { nodes, mode: CrashMode::Silently, keeps_files: true }),
            _ if others.is_empty() => None,
            _ => Some(Fault::Drop(LinkSet {
                from: nodes,
                to: NodeSelector::of_sorted(&others),
                both_ways: true,
            })),
        }
    }

    fn fault(
        &self,
        node: u32,
        generator: &FaultGenerator,
        random: &mut SplitMix64,
    ) -> Option<Fault<NodeSelector>> {
        let mut others = listed_nodes(&generator.others_than(node, random));
        others.retain(|other| self.clients.contains(&node) || !self.clients.contains(other));
        let (one, others) = (node_set([node]), (!others.is_empty()).then(|| node_set(others)));
        Some(match (one_of(&self.kinds, random), random.below(2)) {
            (FaultKind::Crash, 0) => Fault::Crash { nodes: one, mode: CrashMode::Killed, keeps_files: true },
            (FaultKind::Crash, _) => {
                Fault::Crash { nodes: one, mode: CrashMode::Silently, keeps_files: true }
            }
            (FaultKind::Partition, _) => Fault::Drop(LinkSet { from: one, to: others?, both_ways: true }),
            (_, 0) => Fault::Drop(LinkSet { from: one, to: others?, both_ways: false }),
            (_, _) => Fault::Drop(LinkSet { from: others?, to: one, both_ways: false }),
        })
    }
}
