//! How a script names nodes: by number, by group or site, by an amount of random ones, or by their state.

use std::fmt;

use super::names::quoted;
use crate::faults::NodeSet;

/// An amount of nodes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum NodeAmount {
    /// A number of nodes.
    Nodes(f64),
    /// A percentage of the live nodes.
    Percent(f64),
}

impl fmt::Display for NodeAmount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeAmount::Nodes(nodes) => write!(f, "{nodes}"),
            NodeAmount::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

/// Nodes as a rule of faults names them.
#[derive(Debug, Clone, PartialEq)]
pub enum NodeSelector {
    /// `all`.
    All,
    /// `rest`: all nodes that the rule names nowhere else.
    Rest,
    /// `{1..5, 9}`: ranges with both ends, in the order of the text. `node 9` is short for `{9}`.
    Numbers(Vec<(u32, u32)>),
    /// `3` or `10%`: random live nodes, chosen when the fault begins. `3 of replicas` takes them from a group.
    Random(NodeAmount, Option<String>),
    /// The name of a [`super::NodeGroup`].
    Named(String),
    /// ``1 of replicas where `is_leader` ``: only live nodes in which this Lua expression is true when the fault begins.
    Where(Box<NodeSelector>, String),
}

impl NodeSelector {
    /// Lists nodes that are in ascending order.
    pub fn of_sorted(nodes: &[u32]) -> NodeSelector {
        let ranges = nodes.chunk_by(|one, next| one + 1 == *next).map(|run| (run[0], run[run.len() - 1]));
        NodeSelector::Numbers(ranges.collect())
    }

    /// The group that it names.
    pub(crate) fn group(&self) -> Option<&String> {
        match self {
            NodeSelector::Named(name) | NodeSelector::Random(_, Some(name)) => Some(name),
            NodeSelector::Where(nodes, _) => nodes.group(),
            _ => None,
        }
    }

    /// Its Lua expression.
    pub fn condition(&self) -> Option<&str> {
        match self {
            NodeSelector::Where(_, code) => Some(code),
            _ => None,
        }
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeSelector::All => f.write_str("all"),
            NodeSelector::Rest => f.write_str("rest"),
            NodeSelector::Numbers(ranges) => NodeSet::write_ranges(f, ranges),
            NodeSelector::Random(amount, None) => write!(f, "{amount}"),
            NodeSelector::Random(amount, Some(group)) => write!(f, "{amount} of {}", quoted(group)),
            NodeSelector::Named(name) => f.write_str(&quoted(name)),
            NodeSelector::Where(nodes, code) => write!(f, "{nodes} where `{code}`"),
        }
    }
}
