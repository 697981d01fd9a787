//! The core of a run with permanent faults: the nodes that still have to keep their deadlines.

use std::time::Duration;

use super::{NodeSelector, Script};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Core {
    /// First and last position of each range.
    ranges: Vec<(u32, u32)>,
    /// No fault begins or ends after this time, so deadlines count from it.
    pub stable_since: Duration,
}

impl Core {
    /// The name of its group in a script.
    pub const GROUP: &str = "core";

    pub fn contains(&self, node: u32) -> bool {
        self.ranges.iter().any(|&(first, last)| (first..=last).contains(&node))
    }
}

impl Script {
    /// The core that the script lists, as in `group core = {1, 2, 4}`.
    pub fn core(&self) -> Option<Core> {
        let group = self.groups.iter().find(|group| group.name == Core::GROUP)?;
        let NodeSelector::Numbers(ranges) = &group.nodes else { return None };
        let changes = self.faults.iter().map(|rule| rule.when.last() + rule.fault.longest_delay());
        Some(Core { ranges: ranges.clone(), stable_since: changes.max().unwrap_or_default() })
    }
}
