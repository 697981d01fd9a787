//! The site of each node, for all engines. Pure.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Topology;
use crate::access::Access;
use crate::groups::Groups;
use crate::seed::{Purpose, Seed};

/// The sites of the groups that have their own, numbered from 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Pins(BTreeMap<String, Vec<u32>>);

impl Pins {
    /// Finds the sites that the groups name.
    pub fn find(groups: &Groups, topology: &Topology) -> Result<Pins, String> {
        let mut pins = Pins::default();
        for (group, members) in groups.sizes().filter(|(group, _)| group.is_pinned()) {
            let turns = group.turns(members, |name| topology.find_site(name))?;
            pins.0.insert(group.name().to_owned(), turns.into_iter().map(|site| site as u32).collect());
        }
        Ok(pins)
    }

    /// Fails unless a topology with this number of sites has all of these.
    pub fn check(&self, sites: usize) -> Result<(), String> {
        for (group, own) in &self.0 {
            if own.is_empty() {
                return Err(format!("the pins of the group `{group}` name no site"));
            }
            if own.iter().any(|site| *site as usize >= sites) {
                return Err(format!(
                    "the pins of the group `{group}` name a site that the topology doesn't have"
                ));
            }
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The site of each position. A pinned group takes its sites in turn, and other nodes have that of their position.
    pub fn place(&self, groups: &Groups, nodes: usize, sites: usize, shuffled_by: Option<Seed>) -> Vec<u32> {
        let site = |(position, unpinned)| {
            let pinned = groups.member(position).and_then(|(name, index)| Some((self.0.get(name)?, index)));
            pinned.map_or(unpinned, |(own, index)| own[index as usize % own.len()])
        };
        (1..).zip(placement(nodes, sites, shuffled_by)).map(site).collect()
    }
}

impl FromIterator<(String, Vec<u32>)> for Pins {
    fn from_iter<I: IntoIterator<Item = (String, Vec<u32>)>>(pins: I) -> Pins {
        Pins(pins.into_iter().collect())
    }
}

/// Returns the access link of each node, or nothing if no group or site sets one. `placed` has the site of each node. A
/// group's rate replaces the others. Otherwise, the lower of the site's rate and `default_bps` applies.
pub fn access_links(
    nodes: u32,
    groups: &Groups,
    placed: Option<(&Topology, &[u32])>,
    default_bps: Option<u64>,
) -> Vec<Access> {
    let of_site = |position: u32| {
        placed.map_or([None; 2], |(topology, sites)| {
            topology.host_bandwidth(sites[position as usize - 1] as usize)
        })
    };
    if !groups.sets_access() && (1..=nodes).all(|position| of_site(position) == [None; 2]) {
        return Vec::new();
    }
    let of_node = |position| {
        let own = groups.access(position);
        let [up, down] = of_site(position).map(|rate| rate.into_iter().chain(default_bps).min());
        Access { up_bps: own.up_bps.or(up), down_bps: own.down_bps.or(down), ..own }
    };
    (1..=nodes).map(of_node).collect()
}

/// Position n gets site n; with more instances than sites, the sites repeat. `shuffled_by`: the sites are shuffled first.
fn placement(instances: usize, sites: usize, shuffled_by: Option<Seed>) -> Vec<u32> {
    let mut order: Vec<u32> = (0..sites as u32).collect();
    if let Some(seed) = shuffled_by {
        let mut random = seed.stream(Purpose::Sites);
        for index in (1..order.len()).rev() {
            order.swap(index, random.below(index as u32 + 1) as usize);
        }
    }
    order.iter().copied().cycle().take(instances).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_overrides_the_default_rate() {
        let groups = Groups::new(&["fast=1:up=1Gbps".parse().unwrap()], 2).unwrap();
        let links = access_links(2, &groups, None, Some(5_000_000));
        let rates: Vec<_> = links.iter().map(|link| (link.up_bps.unwrap(), link.down_bps.unwrap())).collect();
        assert_eq!(rates, [(1_000_000_000, 5_000_000), (5_000_000, 5_000_000)]);
        assert!(access_links(2, &Groups::default(), None, Some(5_000_000)).is_empty());
    }

    #[test]
    fn sites_are_in_order_or_shuffled_by_the_seed() {
        assert_eq!(placement(5, 3, None), [0, 1, 2, 0, 1]);
        assert_eq!(placement(5, 0, None), [0u32; 0]);
        let shuffled = placement(20, 40, Some(Seed::new(7)));
        assert_eq!(shuffled, placement(20, 40, Some(Seed::new(7))));
        assert_ne!(shuffled, placement(20, 40, Some(Seed::new(8))));
        let mut distinct = shuffled.clone();
        distinct.sort_unstable();
        distinct.dedup();
        assert_eq!(distinct.len(), 20);
    }
}
