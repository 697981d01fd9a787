//! The replicated groups of a program, and what a hunt may demand of them. Pure.
//!
//! A majority of all nodes isn't enough for a program with three replicas and three clients: it can't make progress once two
//! replicas have left. So faults that never end, and late joins, leave each group its quorum. Crashes, pauses and cuts may still
//! take the quorum away for a while, because they excuse a missed deadline, and safety must not depend on a quorum.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use splay_model::faults::Fault;
use splay_model::groups::Groups;
use splay_model::script::NodeSelector;
use splay_reporters::instance_set::InstanceSet;

use super::generate::listed_nodes;
use super::limits::named_nodes;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReplicatedGroup {
    members: InstanceSet,
    /// The group needs this many members for each failure, and one more: 2f + 1 or 3f + 1.
    members_per_failure: usize,
    /// Whether the program has declared the group, rather than just being run with `--groups`.
    is_declared: bool,
}

impl ReplicatedGroup {
    /// Parses a word of `check.tolerates`, such as `minority:1-3` or `third:replicas`. Returns `None` for other words.
    pub fn declared(word: &str, groups: &Groups) -> Option<Result<ReplicatedGroup, String>> {
        let (members_per_failure, nodes) = match word.split_once(':')? {
            ("minority", nodes) => (2, nodes),
            ("third", nodes) => (3, nodes),
            _ => return None,
        };
        let group = |members| ReplicatedGroup { members, members_per_failure, is_declared: true };
        Some(named_nodes(nodes, groups).map(group))
    }

    /// The groups of `--groups` that are large enough to lose a minority.
    pub fn of_job(groups: &Groups) -> Vec<ReplicatedGroup> {
        let large = groups.sizes().filter(|(_, size)| *size >= 3);
        let members = large.filter_map(|(group, _)| Some(groups.positions(group.name())?.collect()));
        members
            .map(|members| ReplicatedGroup { members, members_per_failure: 2, is_declared: false })
            .collect()
    }

    pub fn is_empty(&self) -> bool {
        self.members.last() == 0
    }

    pub fn contains(&self, node: u32) -> bool {
        self.members.contains(node)
    }

    /// Whether the group still has a quorum without the `absent` nodes, in a run of `nodes` nodes.
    pub fn has_quorum(&self, absent: &BTreeSet<u32>, nodes: u32) -> bool {
        let missing = absent.iter().filter(|node| self.members.contains(**node)).count();
        let size = || (1..=nodes).filter(|node| self.members.contains(*node)).count();
        missing == 0 || missing * self.members_per_failure < size()
    }

    /// Whether a fault delays packets between the members of a declared group. Consensus only makes progress while
    /// messages are faster than its timeouts, so to the members a slow link is as bad as a cut.
    pub fn is_slowed_by(&self, fault: &Fault<NodeSelector>) -> bool {
        let has_member = |set: &&NodeSelector| match set {
            NodeSelector::Numbers(_) => listed_nodes(set).iter().any(|node| self.members.contains(*node)),
            _ => true,
        };
        self.is_declared && !fault.longest_delay().is_zero() && fault.targets().iter().all(has_member)
    }
}

#[cfg(test)]
mod tests {
    use splay_model::script::Script;

    use super::*;

    fn group(word: &str) -> ReplicatedGroup {
        ReplicatedGroup::declared(word, &Groups::default()).unwrap().unwrap()
    }

    #[test]
    fn a_group_tolerates_as_many_failures_as_its_size_allows() {
        for (word, nodes, failures) in [
            ("minority:1-4", 9, 1),
            ("minority:1-5", 9, 2),
            ("minority:1-5", 3, 1),
            ("third:1-6", 9, 1),
            ("third:1-3", 9, 0),
        ] {
            let has_quorum = |last| group(word).has_quorum(&(1..=last).chain([9]).collect(), nodes);
            assert!(has_quorum(failures) && !has_quorum(failures + 1), "{word} of {nodes}");
        }
    }

    #[test]
    fn only_delays_between_members_slow_a_group() {
        let slows = |fault: &str| {
            group("minority:1-3")
                .is_slowed_by(&Script::parse(&format!("at 1s {fault}")).unwrap().faults[0].fault)
        };
        assert!(slows("delay 1s") && slows("delay 1s from {1} to {3, 4}"));
        assert!(!slows("delay 1s between {4} and all") && !slows("duplicate 5%"));
    }
}
