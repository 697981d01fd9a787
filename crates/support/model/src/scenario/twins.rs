//! Twins: second instances of nodes, with the same identity. They have the numbers after the last node.

use crate::faults::Fault;
use crate::script::{FaultRule, NodeSelector, Script, SourceError};

/// A node and the number of its second instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Twin {
    pub node: u32,
    pub twin: u32,
}

impl Twin {
    /// Whether an instance is one of the two.
    pub fn has(self, instance: u32) -> bool {
        instance == self.node || instance == self.twin
    }
}

fn twinned_ranges(rule: &FaultRule) -> &[(u32, u32)] {
    match &rule.fault {
        Fault::Twin(NodeSelector::Numbers(ranges), _) => ranges,
        _ => &[],
    }
}

fn twinned(rule: &FaultRule) -> impl Iterator<Item = u32> {
    twinned_ranges(rule).iter().flat_map(|&(from, to)| from..=to)
}

impl Script {
    /// Number of instances that rules add to the nodes.
    pub fn twin_count(&self) -> u32 {
        let ranges = self.faults.iter().flat_map(twinned_ranges);
        ranges.fold(0, |count: u32, (from, to)| count.saturating_add(to - from + 1))
    }

    /// The twins of a run with this number of nodes, in the order of the rules.
    pub fn twins(&self, nodes: u32) -> Result<Vec<Twin>, SourceError> {
        let mut twins: Vec<Twin> = Vec::new();
        for rule in &self.faults {
            let first = twins.len();
            for node in twinned(rule) {
                if node > nodes {
                    return Err(rule.span.error(format!("there is no node {node}: the run has {nodes}")));
                }
                if twins.iter().any(|pair| pair.node == node) {
                    return Err(rule.span.error(format!("node {node} already has a twin")));
                }
                twins.push(Twin { node, twin: 0 });
            }
            // Reports list the nodes of a rule in ascending order.
            twins[first..].sort_by_key(|pair| pair.node);
        }
        (nodes + 1..).zip(&mut twins).for_each(|(number, pair)| pair.twin = number);
        Ok(twins)
    }
}
