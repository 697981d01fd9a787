//! Limits of the user for generated faults: nodes that are spared, and how many are affected.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use splay_model::faults::{Fault, Row, Targets};
use splay_model::groups::Groups;
use splay_model::script::{FaultRule, NodeSelector, RuleTime};
use splay_reporters::instance_set::InstanceSet;

use super::generate::listed_nodes;
use super::kind::FaultKind;
use super::quorums::ReplicatedGroup;

/// Which nodes faults may affect.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FaultLimits {
    /// Nodes that are never affected.
    pub spared: Vec<SparedNodes>,
    /// Greatest number of nodes that faults of a kind affect in one run.
    pub at_most: Vec<MostNodes>,
    pub replicated: Vec<ReplicatedGroup>,
    /// No fault excuses a missed deadline, so delays must stay within what programs have to tolerate.
    pub has_short_delays: bool,
}

/// A value of `--spare`: nodes that no fault affects, `1-3` or `clients`, or none of one kind, `crash:1`.
#[derive(Debug, Clone)]
pub struct Spare {
    kind: Option<FaultKind>,
    target: SpareTarget,
}

#[derive(Debug, Clone)]
enum SpareTarget {
    Nodes(InstanceSet),
    Group(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SparedNodes {
    kind: Option<FaultKind>,
    nodes: InstanceSet,
    /// Those of the nodes that may still crash if they never come back.
    may_stay_down: BTreeSet<u32>,
}

/// `disk:1`: faults of this kind affect no more nodes.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct MostNodes {
    kind: FaultKind,
    nodes: usize,
}

fn fault_kind(name: &str) -> Result<FaultKind, String> {
    let kind = FaultKind::named(name)?;
    if STRIKING_KINDS.contains(&kind) {
        Ok(kind)
    } else {
        let kinds = STRIKING_KINDS.map(FaultKind::name).join(", ");
        Err(format!("`{name}` can't be limited to particular nodes; expected one of {kinds}"))
    }
}

/// Kinds that affect single nodes.
const STRIKING_KINDS: [FaultKind; 8] = [
    FaultKind::Pause,
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::Clock,
    FaultKind::Wipe,
    FaultKind::Disk,
    FaultKind::Join,
    FaultKind::Leave,
];

impl Spare {
    /// The name of a group or a site, unless it lists nodes.
    pub fn name(&self) -> Option<&str> {
        match &self.target {
            SpareTarget::Nodes(_) => None,
            SpareTarget::Group(name) => Some(name),
        }
    }
}

impl FromStr for Spare {
    type Err = String;

    fn from_str(text: &str) -> Result<Spare, String> {
        let (kind, nodes) = match text.split_once(':') {
            Some((kind, nodes)) => (Some(fault_kind(kind)?), nodes),
            None => (None, text),
        };
        Ok(Spare { kind, target: nodes.parse()? })
    }
}

impl FromStr for SpareTarget {
    type Err = String;

    fn from_str(nodes: &str) -> Result<SpareTarget, String> {
        let is_name = nodes.starts_with(|first: char| first.is_alphabetic() || first == '@');
        Ok(if is_name { SpareTarget::Group(nodes.to_owned()) } else { SpareTarget::Nodes(nodes.parse()?) })
    }
}

impl SpareTarget {
    fn nodes(&self, groups: &Groups) -> Result<InstanceSet, String> {
        match self {
            SpareTarget::Nodes(nodes) => Ok(nodes.clone()),
            SpareTarget::Group(name) => Ok(groups.members(name)?.into_iter().collect()),
        }
    }
}

/// Parses a list of nodes, or the name of a group or site.
pub fn named_nodes(text: &str, groups: &Groups) -> Result<InstanceSet, String> {
    text.parse::<SpareTarget>()?.nodes(groups)
}

/// Replaces the names of groups by their members.
pub fn spared_nodes(spare: &[Spare], groups: &Groups) -> Result<Vec<SparedNodes>, String> {
    let mut spared = Vec::new();
    for Spare { kind, target } in spare {
        let nodes = target.nodes(groups)?;
        spared.extend((nodes.last() > 0).then_some(SparedNodes {
            kind: *kind,
            nodes,
            may_stay_down: BTreeSet::new(),
        }));
    }
    Ok(spared)
}

impl FromStr for MostNodes {
    type Err = String;

    fn from_str(text: &str) -> Result<MostNodes, String> {
        let (kind, nodes) = text.split_once(':').ok_or("must be a kind and a number, such as disk:1")?;
        let nodes = nodes.trim().parse().map_err(|_| format!("`{nodes}` is not a number of nodes"))?;
        Ok(MostNodes { kind: fault_kind(kind)?, nodes })
    }
}

impl FaultLimits {
    /// Keeps a node in the run from its start to its end.
    pub fn spare_from_churn(&mut self, node: u32) {
        for kind in [FaultKind::Join, FaultKind::Leave] {
            self.spared.push(SparedNodes {
                kind: Some(kind),
                nodes: [node].into_iter().collect(),
                may_stay_down: BTreeSet::new(),
            });
        }
    }

    /// Spares nodes because the program asks for it. If that includes a whole replicated group, no member is special, and the
    /// group is built to outlive some of them. They just can't return from a crash. Returns whether that is the case.
    pub fn assume_spared(&mut self, mut spared: SparedNodes, nodes: u32) -> bool {
        for group in self.replicated.iter().filter(|_| spared.kind == Some(FaultKind::Crash)) {
            let members: Vec<u32> = (1..=nodes).filter(|node| group.contains(*node)).collect();
            if members.iter().all(|node| spared.nodes.contains(*node)) {
                spared.may_stay_down.extend(members);
            }
        }
        let may_crash = !spared.may_stay_down.is_empty();
        self.spared.push(spared);
        may_crash
    }

    pub fn spares_from_all(&self, node: u32) -> bool {
        self.spared.iter().any(|spared| spared.kind.is_none() && spared.nodes.contains(node))
    }

    /// Whether every replicated group has a quorum without the `absent` nodes, in a run of `nodes` nodes.
    pub fn have_quorums(&self, absent: &BTreeSet<u32>, nodes: u32) -> bool {
        self.replicated.iter().all(|group| group.has_quorum(absent, nodes))
    }

    pub fn allow(&self, rules: &[FaultRule]) -> bool {
        if self.spared.is_empty() && self.at_most.is_empty() {
            return true;
        }
        let mut struck: BTreeMap<FaultKind, BTreeSet<u32>> = BTreeMap::new();
        for rule in rules {
            let Some((kind, nodes)) = struck_nodes(&rule.fault) else { continue };
            let stays_down = kind == FaultKind::Crash && matches!(rule.when, RuleTime::At(_));
            let spares = |spared: &SparedNodes| {
                let is_spared = |node: &u32| {
                    spared.nodes.contains(*node) && !(stays_down && spared.may_stay_down.contains(node))
                };
                spared.kind.is_none_or(|spared| spared == kind) && nodes.iter().any(is_spared)
            };
            if self.spared.iter().any(spares) {
                return false;
            }
            struck.entry(kind).or_default().extend(nodes);
        }
        self.at_most.iter().all(|most| struck.get(&most.kind).is_none_or(|nodes| nodes.len() <= most.nodes))
    }
}

/// The kind of a fault of nodes, and its nodes.
pub fn struck_nodes(fault: &Fault<NodeSelector>) -> Option<(FaultKind, Vec<u32>)> {
    let Row { targets: Targets::Nodes(nodes), hunt_kind: Some(kind), .. } = fault.row() else { return None };
    // A limit on leaves covers both kinds.
    let kind = if kind == FaultKind::GracefulLeave { FaultKind::Leave } else { kind };
    Some((kind, listed_nodes(nodes)))
}

#[cfg(test)]
mod tests {
    use splay_model::script::Script;

    use super::*;

    #[test]
    fn some_nodes_are_spared() {
        let limits = FaultLimits {
            spared: spared_nodes(&["crash:1", "5"].map(|text| text.parse().unwrap()), &Groups::default())
                .unwrap(),
            at_most: vec!["disk:1".parse().unwrap()],
            ..FaultLimits::default()
        };
        let rules = |text: &str| Script::parse(text).unwrap().faults;
        for allowed in
            ["at 1s restart {1}\nat 2s pause {2}\n", "at 1s full disk of {2}\nat 3s full disk of {2}\n"]
        {
            assert!(limits.allow(&rules(allowed)), "{allowed}");
        }
        for refused in
            ["at 1s crash {1}\n", "at 1s pause {5}\n", "at 1s full disk of {2}\nat 3s full disk of {3}\n"]
        {
            assert!(!limits.allow(&rules(refused)), "{refused}");
        }
        assert!("loss:1".parse::<Spare>().unwrap_err().contains("particular nodes"));
        assert!("disk".parse::<MostNodes>().is_err() && "heat:1".parse::<MostNodes>().is_err());
    }
}
