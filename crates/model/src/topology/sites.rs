//! The site of each node, for all engines. Pure.

use std::collections::BTreeMap;
use std::fmt;

use super::Topology;
use crate::groups::Groups;
use crate::seed::{Purpose, Seed};

/// The variable of a job's environment with its [`Pins`]. A job also has it if its nodes share sites: splayds up to release
/// 0.3.0 know neither pins nor the latency within a site, and get no such job.
pub const SITES_VARIABLE: &str = "SPLAY_SITES";

/// The sites of the groups that have their own, numbered from 0. Their text is `replicas=0+3,clients=2`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Pins(BTreeMap<String, Vec<u32>>);

impl Pins {
    /// Finds the sites that the groups name.
    pub fn find(groups: &Groups, topology: &Topology) -> Result<Pins, String> {
        let mut pins = Pins::default();
        for group in groups.pinned() {
            for name in group.sites() {
                let site = topology.find_site(name).map_err(|problem| format!("`{group}`: {problem}"))?;
                pins.0.entry(group.name().to_owned()).or_default().push(site as u32);
            }
        }
        Ok(pins)
    }

    /// Reads the pins of a job whose topology has this number of sites.
    pub fn of_environment(environment: &BTreeMap<String, String>, sites: usize) -> Result<Pins, String> {
        let site = |number: &str| number.parse().ok().filter(|site: &u32| (*site as usize) < sites);
        let pin = |word: &str| {
            let (name, numbers) = word.split_once('=')?;
            Some((name.to_owned(), numbers.split('+').map(site).collect::<Option<_>>()?))
        };
        let text = environment.get(SITES_VARIABLE).map_or("", String::as_str);
        let pins = text.split_terminator(',').map(pin).collect::<Option<_>>();
        pins.map(Pins).ok_or_else(|| format!("{SITES_VARIABLE} names no sites of the topology: `{text}`"))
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

impl fmt::Display for Pins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |(name, sites): (&String, &Vec<u32>)| {
            format!("{name}={}", sites.iter().map(u32::to_string).collect::<Vec<_>>().join("+"))
        };
        f.write_str(&self.0.iter().map(word).collect::<Vec<_>>().join(","))
    }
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
