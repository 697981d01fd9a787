//! The site of each node, for all engines. Pure.
//!
//! A file's first sites are rarely typical: they may be a graph's hubs, or all lie on one continent. So a run with fewer nodes than
//! sites draws them. In a larger run, the nodes take the sites in turn. That alone would put every fifth node on the same one of five
//! sites, so if it leaves a group uneven, the groups take their turns one after the other.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Topology;
use crate::access::Access;
use crate::groups::Groups;
use crate::seed::{Purpose, Seed};

/// How the nodes that aren't pinned get their sites.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "lowercase")]
pub enum PlaceOrder {
    /// The seed draws them if there are fewer nodes than sites, unless the topology names its nodes.
    #[default]
    Auto,
    /// Position n is at site n.
    Ordered,
    /// The seed always shuffles the sites.
    Shuffled,
}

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

    /// The site of each position. A pinned group takes its own sites in turn.
    pub fn place(
        &self,
        groups: &Groups,
        nodes: usize,
        topology: &Topology,
        order: PlaceOrder,
        seed: Seed,
    ) -> Vec<u32> {
        let mut sites: Vec<u32> = (0..topology.sites() as u32).collect();
        let is_sample = order == PlaceOrder::Auto && nodes < sites.len() && !topology.names_nodes();
        if is_sample || order == PlaceOrder::Shuffled {
            shuffle(&mut sites, seed);
        }
        let pinned = |position| {
            let (name, index) = groups.member(position)?;
            let own = self.0.get(name)?;
            Some(own[index as usize % own.len()])
        };
        let positions = 1..=nodes as u32;
        if is_sample {
            let taken: BTreeSet<u32> = positions.clone().filter_map(pinned).collect();
            let mut free = sites.into_iter().filter(|site| !taken.contains(site));
            let site = |position| pinned(position).or_else(|| free.next());
            return positions.map(site).collect::<Option<_>>().expect("there are more sites than nodes");
        }
        let mut turns: Vec<u32> = positions.clone().collect();
        let keeps_order = order == PlaceOrder::Ordered || topology.names_nodes();
        if !keeps_order
            && !is_even(positions.filter(|position| pinned(*position).is_none()), groups, sites.len())
        {
            turns.sort_by_cached_key(|position| groups.number(*position));
            // A small group would get neighbouring sites. The nodes whose turn hasn't moved keep theirs.
            let unmoved = (1..).zip(&turns).take_while(|(turn, position)| turn == *position).count();
            shuffle(sites.get_mut(unmoved..).unwrap_or_default(), seed);
        }
        let mut placed = vec![0; nodes];
        for (position, site) in turns.into_iter().zip(sites.iter().cycle()) {
            placed[position as usize - 1] = pinned(position).unwrap_or(*site);
        }
        placed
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

/// Whether each group has the same number of these positions at every site, give or take one, when they take the sites in turn.
fn is_even(positions: impl Iterator<Item = u32>, groups: &Groups, sites: usize) -> bool {
    let mut counts: BTreeMap<usize, Vec<u32>> = BTreeMap::new();
    for position in positions {
        let of_group = counts.entry(groups.number(position)).or_insert_with(|| vec![0; sites]);
        of_group[(position as usize - 1) % sites] += 1;
    }
    counts.values().all(|counts| counts.iter().max().copied() <= counts.iter().min().map(|least| least + 1))
}

fn shuffle(sites: &mut [u32], seed: Seed) {
    let mut random = seed.stream(Purpose::Sites);
    for index in (1..sites.len()).rev() {
        sites.swap(index, random.below(index as u32 + 1) as usize);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seed::SplitMix64;
    use crate::topology::Generator;

    #[test]
    fn a_group_overrides_the_default_rate() {
        let groups = Groups::new(&["fast=1:up=1Gbps".parse().unwrap()], 2).unwrap();
        let links = access_links(2, &groups, None, Some(5_000_000));
        let rates: Vec<_> = links.iter().map(|link| (link.up_bps.unwrap(), link.down_bps.unwrap())).collect();
        assert_eq!(rates, [(1_000_000_000, 5_000_000), (5_000_000, 5_000_000)]);
        assert!(access_links(2, &Groups::default(), None, Some(5_000_000)).is_empty());
    }

    fn star(sites: u32) -> Topology {
        Topology::Graph("star".parse::<Generator>().unwrap().generate(sites, Seed::new(1)).unwrap())
    }

    fn groups(text: &str, nodes: usize) -> Groups {
        Groups::new(&Vec::from_iter(text.split_terminator(',').map(|one| one.parse().unwrap())), nodes as u32)
            .unwrap()
    }

    fn place(text: &str, nodes: usize, topology: &Topology, seed: u64) -> Vec<u32> {
        let groups = groups(text, nodes);
        Pins::find(&groups, topology).unwrap().place(
            &groups,
            nodes,
            topology,
            PlaceOrder::Auto,
            Seed::new(seed),
        )
    }

    #[test]
    fn nodes_take_the_sites_in_turn_unless_they_are_fewer() {
        assert_eq!(place("", 3, &star(3), 7), [0, 1, 2]);
        assert_eq!(place("a=2,b=3", 5, &star(3), 7), [0, 1, 2, 0, 1]);
        for seed in 0..50 {
            let placed = place("pinned=2@1+2", 9, &star(10), seed);
            assert_eq!(placed[..2], [0, 1]);
            assert_eq!(BTreeSet::from_iter(placed).len(), 9, "seed {seed}");
        }
    }

    #[test]
    fn a_file_that_names_its_nodes_keeps_their_order_on_a_testbed_too() {
        let Topology::Graph(graph) = star(40) else { unreachable!() };
        for names_nodes in [true, false] {
            let text = Topology::Graph(graph.clone().naming_nodes(names_nodes)).to_text();
            assert_eq!(place("", 4, &Topology::parse(&text).unwrap(), 1) == [0, 1, 2, 3], names_nodes);
        }
    }

    #[test]
    fn an_uneven_group_moves_no_node_whose_order_is_given() {
        let Topology::Graph(graph) = star(5) else { unreachable!() };
        for (names_nodes, order) in [(true, PlaceOrder::Auto), (false, PlaceOrder::Ordered)] {
            let topology = Topology::Graph(graph.clone().naming_nodes(names_nodes));
            let placed = Pins::default().place(&groups("a=20%", 100), 100, &topology, order, Seed::new(2));
            assert_eq!(placed, Vec::from_iter((0..100).map(|node| node % 5)), "{order:?}");
        }
    }

    #[test]
    fn every_group_is_spread_evenly() {
        let mut random = SplitMix64::new(1);
        for seed in 0..300 {
            let (sites, count) = (1 + random.below(12), random.below(5));
            let nodes = 20 + random.below(100) as usize;
            let text = format!("a={count},b={}%,c={}%", random.below(35), random.below(35));
            let placed = place(&text, nodes, &star(sites), seed);
            let (groups, mut counts) = (groups(&text, nodes), vec![vec![0; sites as usize]; 5]);
            for (position, site) in (1..).zip(&placed) {
                counts[groups.number(position)][*site as usize] += 1;
                counts[4][*site as usize] += 1;
            }
            for one in &counts {
                assert!(
                    one.iter().max().unwrap() - one.iter().min().unwrap() <= 1,
                    "{text}, {nodes}: {counts:?}"
                );
            }
            assert!((0..count).all(|index| placed[index as usize] == index % sites), "{text}: {placed:?}");
        }
    }
}
