//! Mapping between the instances of the network and the nodes that faults name.

use splay_drivers::driver::Owner;
use splay_model::faults::LinkSet;

use super::NO_OWNER;

/// An active fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaultId(pub u32);

/// Returns the node of an instance: node 1 is the first owner. An instance without a host of its own is no
/// node.
pub(crate) fn node(owner: Owner) -> u32 {
    owner.0.wrapping_add(1)
}

/// Returns the nodes of two instances.
pub(super) fn nodes(from: Owner, to: Owner) -> (u32, u32) {
    (node(from), node(to))
}

/// Whether packets from one instance to another belong to a set of links.
pub(crate) fn covers(between: &LinkSet, from: Owner, to: Owner) -> bool {
    between.covers(node(from), node(to))
}

/// Whether the model decides about packets between two hosts: they are different, and both have instances.
pub(crate) fn is_modelled(here: Owner, there: Owner) -> bool {
    here != there && here != NO_OWNER && there != NO_OWNER
}
