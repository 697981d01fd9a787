//! Finds the names of the sites on which a job's nodes are placed. Pure.
//!
//! Usually these are the topology's own sites. But the shape `regions` has a site for each node, whose name says nothing about
//! where the node is, so there the region takes its place.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Generator, REGIONS, Role, Shape, Topology};
use crate::sites::Sites;

/// What the sites of a topology are called, in a form that stays short for generated ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum SiteNames {
    Regions,
    /// Each name is this prefix and the site's number.
    Numbered(String),
    Listed(Vec<String>),
}

impl SiteNames {
    /// `source` is the value of `--topology`.
    pub fn of(topology: &Topology, source: &str) -> SiteNames {
        if source.parse::<Generator>().is_ok_and(|generator| generator.shape == Shape::Regions) {
            return SiteNames::Regions;
        }
        let names = || (0..topology.sites()).map(|site| topology.site_name(site));
        let is_prefix =
            |prefix: &&str| (1..).zip(names()).all(|(number, name)| name == format!("{prefix}{number}"));
        match ["", "p"].into_iter().find(is_prefix) {
            Some(prefix) => SiteNames::Numbered(prefix.to_owned()),
            None => SiteNames::Listed(names().collect()),
        }
    }
}

impl Sites {
    /// `placement` has each node's site in the topology. Names that don't fit the topology give way to numbers.
    pub fn new(names: SiteNames, topology: &Topology, placement: &[u32]) -> Sites {
        let numbered =
            |prefix: &str| (1..=topology.sites()).map(|number| format!("{prefix}{number}")).collect();
        let (names, of_nodes) = match names {
            SiteNames::Regions => {
                regions(topology, placement).unwrap_or_else(|| (numbered(""), placement.to_vec()))
            }
            SiteNames::Listed(names) if names.len() == topology.sites() => (names, placement.to_vec()),
            SiteNames::Listed(_) => (numbered(""), placement.to_vec()),
            SiteNames::Numbered(prefix) => (numbered(&prefix), placement.to_vec()),
        };
        Sites::named(names, of_nodes)
    }
}

/// The routers of the shape `regions` are its first vertices, and each site's only link leads to one of them.
fn regions(topology: &Topology, placement: &[u32]) -> Option<(Vec<String>, Vec<u32>)> {
    let Topology::Graph(graph) = topology else { return None };
    let count = graph.vertices().iter().take_while(|vertex| vertex.role == Role::Router).count();
    let region = |site: &u32| {
        let link = graph.leaving(graph.sites()[*site as usize]).first()?;
        Some(graph.links()[*link as usize].to).filter(|router| (*router as usize) < count)
    };
    let names = REGIONS.get(..count)?.iter().map(|region| region.0.to_owned()).collect();
    Some((names, placement.iter().map(region).collect::<Option<_>>()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seed::Seed;
    use crate::topology::Matrix;

    #[test]
    fn names_survive_the_way_to_a_testbed() {
        let generated = |text: &str| {
            Topology::Graph(text.parse::<Generator>().unwrap().generate(3, Seed::new(1)).unwrap())
        };
        let matrix = |names: &[&str]| {
            Topology::Matrix(Matrix::new(vec![1.0; 9], names.iter().map(|name| (*name).to_owned()).collect()))
        };
        for (source, topology, expected) in [
            ("regions", generated("regions"), ["us-east", "us-west", "eu-west"]),
            ("star", generated("star"), ["p1", "p2", "p3"]),
            ("a.csv", matrix(&[]), ["1", "2", "3"]),
            ("b.csv", matrix(&["Paris, TX", "100%2C", "regions"]), ["Paris, TX", "100%2C", "regions"]),
        ] {
            let names = SiteNames::of(&topology, source);
            let sent = Topology::parse(&topology.to_text()).unwrap();
            let sites = Sites::new(names, &sent, &[0, 1, 2]);
            assert_eq!([1, 2, 3].map(|position| sites.of(position).unwrap()), expected);
        }
    }
}
