//! The nodes that a fault affects.

use std::collections::BTreeSet;
use std::fmt;

/// A set of nodes. Their numbers begin with 1: lines of the trace, or positions in the job.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeSet {
    /// Every node, also those that start later.
    All,
    /// The nodes with these numbers.
    Numbers(BTreeSet<u32>),
}

impl NodeSet {
    /// The nodes with these numbers.
    pub fn numbers(nodes: impl IntoIterator<Item = u32>) -> NodeSet {
        NodeSet::Numbers(nodes.into_iter().collect())
    }

    /// Whether the set has this node.
    pub fn contains(&self, node: u32) -> bool {
        match self {
            NodeSet::All => true,
            NodeSet::Numbers(nodes) => nodes.contains(&node),
        }
    }

    /// Lists the members in a run of `population` nodes, in ascending order.
    pub fn members(&self, population: u32) -> Vec<u32> {
        match self {
            NodeSet::All => (1..=population).collect(),
            NodeSet::Numbers(nodes) => nodes.iter().copied().filter(|&node| node <= population).collect(),
        }
    }

    /// Writes `{1..5, 9}`, the form that scripts have.
    pub(crate) fn write_ranges(f: &mut fmt::Formatter<'_>, ranges: &[(u32, u32)]) -> fmt::Result {
        let range =
            |&(from, to): &(u32, u32)| if from == to { from.to_string() } else { format!("{from}..{to}") };
        write!(f, "{{{}}}", ranges.iter().map(range).collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Display for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NodeSet::Numbers(nodes) = self else { return f.write_str("all") };
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        for &node in nodes {
            match ranges.last_mut() {
                Some((_, to)) if *to + 1 == node => *to = node,
                _ => ranges.push((node, node)),
            }
        }
        NodeSet::write_ranges(f, &ranges)
    }
}
