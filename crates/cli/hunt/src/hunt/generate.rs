//! Generates faults: a few random rules, and simpler variants of a script. Pure: every choice comes from the generator
//! that the caller passes.
//!
//! Half of the rules begin within 2 s of each other. A majority of the nodes is always up, and joins and leaves keep
//! the [quorum](super::quorums) of each replicated group.
//!
//! If the application has conditions of `check.eventually`, the last fault ends early enough for the longest
//! of them. A first run without faults tells how long that is. If the runs are too short for it, the hunt
//! says so.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_model::faults::{CrashMode, Fault, LinkSet, TOLERATED_DELAY};
use splay_model::scenario::RESTART_INTERVAL;
use splay_model::script::{FaultRule, NodeSelector, RuleTime, Script};
use splay_model::seed::SplitMix64;

use super::draw::some_of;
use super::kind::{FaultKind, leave_mode};
use super::limits::FaultLimits;

const MAX_RULES: u32 = 8;

const MIN_SECONDS: f64 = 0.02;

/// Half of the faults of a run begin within this time of each other: a protocol may tolerate each fault, but
/// not all of them together.
const CLUSTER_SECONDS: f64 = 2.0;

/// A replacement of a fault begins at least this long before or after it.
const MIN_SHIFT_SECONDS: f64 = 0.002;

/// Number of times that a rule is generated again if too many nodes would be down with it.
const ATTEMPTS: u32 = 8;

/// Generates faults for runs of a fixed number of nodes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FaultGenerator {
    /// Number of instances, twins included.
    pub nodes: u32,
    /// Each twinned node and its twin.
    pub twins: Vec<(u32, u32)>,
    /// End of the last fault.
    pub until: Duration,
    pub kinds: Vec<FaultKind>,
    pub limits: FaultLimits,
}

impl FaultGenerator {
    /// The generator for a run of `nodes` nodes and the twins of a script.
    pub fn for_run(&self, nodes: u32, script: &Script) -> FaultGenerator {
        let twins = script.twins(nodes).unwrap_or_default();
        let twins: Vec<(u32, u32)> = twins.iter().map(|pair| (pair.node, pair.twin)).collect();
        FaultGenerator { nodes: nodes + twins.len() as u32, twins, ..self.clone() }
    }

    /// Adds random rules to a script.
    pub fn add_rules(&self, script: &Script, random: &mut SplitMix64) -> Script {
        let mut script = script.clone();
        if !self.twins.is_empty() && self.kinds.contains(&FaultKind::Partition) {
            self.add_phases(&mut script, random);
        }
        let focus = round_to_millis(random.unit() * self.until.as_secs_f64());
        for _ in 0..1 + random.below(MAX_RULES) {
            let within = if random.below(2) == 0 { CLUSTER_SECONDS } else { f64::MAX };
            let after = if within == CLUSTER_SECONDS { focus } else { Duration::ZERO };
            self.add_rule(&mut script, after, within, random);
        }
        script
    }

    /// Removes random rules from a script, and may add one rule in place of the removed ones.
    pub fn simplify(&self, script: &Script, random: &mut SplitMix64) -> Script {
        let mut script = script.clone();
        let twins: Vec<FaultRule> = script.faults.extract_if(.., |rule| is_twin(&rule.fault)).collect();
        let kept = random.below(script.faults.len().max(1) as u32) as usize;
        let mut gone = None;
        while script.faults.len() > kept {
            gone = Some(script.faults.remove(random.below(script.faults.len() as u32) as usize));
        }
        script.faults.splice(..0, twins);
        if let Some(gone) = gone.filter(|_| random.below(8) > 0)
            && let Some(rule) = self.replacement(&gone, random)
        {
            self.add_if_allowed(&mut script, rule);
        }
        script
    }

    /// A rule in place of a removed one, at about the same time. One fault of a node can have the effect of
    /// many lost messages.
    fn replacement(&self, gone: &FaultRule, random: &mut SplitMix64) -> Option<FaultRule> {
        let strikes =
            |kind: &FaultKind| matches!(kind, FaultKind::Pause | FaultKind::Crash | FaultKind::Restart);
        let few: Vec<FaultKind> = self.kinds.iter().copied().filter(strikes).collect();
        let kinds = if few.is_empty() || random.below(4) == 0 { &self.kinds } else { &few };
        let kind = *kinds.get(random.below(kinds.len().max(1) as u32) as usize)?;
        let away = MIN_SHIFT_SECONDS * (CLUSTER_SECONDS / MIN_SHIFT_SECONDS).powf(random.unit());
        let away = if random.below(2) == 0 { away } else { -away };
        let from = (gone.when.start().as_secs_f64() + away).max(0.0);
        Some(self.rule_at(kind, from, random))
    }

    /// The last time at which the shortest fault still ends by `until`.
    pub fn latest_start(&self) -> Duration {
        round_to_millis(self.until.as_secs_f64() - MIN_SECONDS)
    }

    fn add_rule(&self, script: &mut Script, after: Duration, within: f64, random: &mut SplitMix64) {
        for _ in 0..ATTEMPTS {
            let Some(rule) = self.random_rule(after, within, random) else { return };
            if self.add_if_allowed(script, rule) {
                return;
            }
        }
    }

    /// Returns whether it has added the rule.
    pub fn add_if_allowed(&self, script: &mut Script, rule: FaultRule) -> bool {
        script.faults.push(rule);
        let is_allowed = self.allows(&script.faults);
        script.faults.pop_if(|_| !is_allowed);
        is_allowed
    }

    /// From one to all of the other nodes.
    pub fn others_than(&self, node: u32, random: &mut SplitMix64) -> NodeSelector {
        if self.nodes == 1 {
            return NodeSelector::Rest;
        }
        node_set(some_of(
            (1..=self.nodes).filter(|other| *other != node),
            1 + random.below(self.nodes - 1),
            random,
        ))
    }

    fn random_rule(&self, after: Duration, within: f64, random: &mut SplitMix64) -> Option<FaultRule> {
        let kind = *self.kinds.get(random.below(self.kinds.len().max(1) as u32) as usize)?;
        let (after, until) = (after.as_secs_f64(), self.until.as_secs_f64());
        let from = after + random.unit() * (until - after).clamp(0.0, within);
        Some(self.rule_at(kind, from, random))
    }

    fn rule_at(&self, kind: FaultKind, from: f64, random: &mut SplitMix64) -> FaultRule {
        let fault = self.fault(kind, random);
        let from = from.min(self.latest_start().as_secs_f64());
        // Logarithmic: short faults are as likely as long ones.
        let longest = (self.until.as_secs_f64() - from).max(MIN_SECONDS);
        let lasts = MIN_SECONDS * (longest / MIN_SECONDS).powf(random.unit());
        let when = if fault.is_momentary() {
            RuleTime::At(round_to_millis(from))
        } else {
            RuleTime::During(round_to_millis(from), round_to_millis(from + lasts))
        };
        FaultRule::new(when, fault)
    }

    fn fault(&self, kind: FaultKind, random: &mut SplitMix64) -> Fault<NodeSelector> {
        self.fault_near(1 + random.below(self.nodes), kind, random)
    }

    /// A fault that hits this node, or its links, unless it is one of the whole network.
    pub fn fault_near(&self, first: u32, kind: FaultKind, random: &mut SplitMix64) -> Fault<NodeSelector> {
        let node = |random: &mut SplitMix64| 1 + random.below(self.nodes);
        let one = node_set([first]);
        let other = |random: &mut SplitMix64| match node(random) {
            same if same == first => node_set([first % self.nodes + 1]),
            other => node_set([other]),
        };
        let share = |random: &mut SplitMix64| [0.01, 0.05, 0.2, 0.5][random.below(4) as usize];
        let time = |random: &mut SplitMix64, longest: f64| {
            round_to_millis(0.002 * (longest / 0.002).powf(random.unit()))
        };
        let some = match random.below(3) {
            0 => LinkSet { from: NodeSelector::All, to: NodeSelector::All, both_ways: true },
            1 => LinkSet { from: one.clone(), to: NodeSelector::All, both_ways: true },
            _ => LinkSet { from: one.clone(), to: other(random), both_ways: false },
        };
        let mode = [CrashMode::Killed, CrashMode::Killed, CrashMode::Silently, CrashMode::Gracefully]
            [random.below(4) as usize];
        match kind {
            FaultKind::Partition if !self.twins.is_empty() && random.below(4) > 0 => self.split_twins(random),
            FaultKind::Partition => {
                let side = 1 + random.below((self.nodes / 2).max(1));
                let side: BTreeSet<u32> = (0..side).map(|_| node(random)).collect();
                Fault::Partition(vec![node_set(side), NodeSelector::Rest])
            }
            FaultKind::Drop => Fault::Drop(LinkSet { from: one, to: other(random), both_ways: false }),
            FaultKind::Loss => Fault::Loss(some, share(random)),
            FaultKind::Delay => {
                Fault::Delay(some, Duration::ZERO, time(random, TOLERATED_DELAY.as_secs_f64()))
            }
            FaultKind::Duplicate => Fault::Duplicate(some, share(random)),
            FaultKind::Reorder => Fault::Reorder(some, share(random), time(random, 1.0)),
            FaultKind::Pause => Fault::Pause(one),
            FaultKind::Crash => Fault::Crash { nodes: one, mode, keeps_files: true },
            FaultKind::Restart => {
                // A graceful one disturbs no protocol.
                let mode = if mode == CrashMode::Silently { mode } else { CrashMode::Killed };
                Fault::Restart { nodes: one, mode, keeps_files: true }
            }
            FaultKind::Reset => Fault::Reset(some),
            FaultKind::Clock => match random.below(3) {
                0 => Fault::Clock(one, time(random, 5.0).as_nanos() as i64),
                1 => Fault::Clock(one, -(time(random, 5.0).as_nanos() as i64)),
                _ => Fault::Drift(one, [0.001, 0.01, -0.001, -0.01][random.below(4) as usize]),
            },
            FaultKind::Wipe => Fault::Restart { nodes: one, mode: CrashMode::Killed, keeps_files: false },
            FaultKind::Join => Fault::Join(one),
            FaultKind::Leave | FaultKind::GracefulLeave => Fault::Leave(one, leave_mode(kind, random)),
            FaultKind::Blackout => {
                Fault::Restart { nodes: NodeSelector::All, mode: CrashMode::Silently, keeps_files: true }
            }
            FaultKind::Corrupt => Fault::Corrupt(some, share(random)),
            FaultKind::Disk => match random.below(3) {
                0 => Fault::FullDisk(one),
                1 => Fault::ReadErrors(one, share(random)),
                _ => Fault::WriteErrors(one, share(random)),
            },
        }
    }

    pub fn has_churn(&self) -> bool {
        self.kinds.iter().any(|kind| kind.is_churn())
    }

    pub fn minority(&self) -> u32 {
        (self.nodes.saturating_sub(1) / 2).max(1)
    }

    /// Whether the last rule names existing nodes, all rules keep to the limits, and a majority of the nodes is up while it acts.
    pub fn allows(&self, rules: &[FaultRule]) -> bool {
        let exist = |set: &&NodeSelector| listed_nodes(set).iter().all(|&node| node <= self.nodes);
        rules.last().is_none_or(|rule| rule.fault.targets().iter().all(exist))
            && self.limits.allow(rules)
            && self.keeps_majority(rules)
            && (rules.last().is_none_or(|rule| !rule.fault.is_churn()) || self.keeps_quorums(rules))
    }

    /// Whether each replicated group has a quorum of members that neither join nor leave. Unlike a count of the members at each
    /// moment, this stays true when the shrinker removes a rule.
    pub fn keeps_quorums(&self, rules: &[FaultRule]) -> bool {
        let churn = rules.iter().filter(|rule| rule.fault.is_churn());
        self.limits.have_quorums(&churn.flat_map(|rule| nodes_down(&rule.fault)).collect(), self.nodes)
    }

    fn keeps_majority(&self, rules: &[FaultRule]) -> bool {
        let is_active = |rule: &FaultRule, at: Duration| {
            down_periods(rule).any(|(from, to)| from <= at && to.is_none_or(|to| at < to))
        };
        let away = |at: Duration| -> BTreeSet<u32> {
            rules.iter().filter(|rule| is_active(rule, at)).flat_map(|rule| nodes_down(&rule.fault)).collect()
        };
        let Some(last) = rules.last().filter(|last| !nodes_down(&last.fault).is_empty()) else { return true };
        let starts = rules.iter().flat_map(|rule| down_periods(rule).next()).map(|(from, _)| from);
        starts.filter(|at| is_active(last, *at)).all(|at| away(at).len() as u32 <= self.minority())
    }
}

/// Rounds to milliseconds, for scripts that people read.
pub fn round_to_millis(seconds: f64) -> Duration {
    Duration::from_millis((seconds * 1000.0).round().max(1.0) as u64)
}

pub fn node_set(nodes: impl IntoIterator<Item = u32>) -> NodeSelector {
    NodeSelector::Numbers(nodes.into_iter().map(|node| (node, node)).collect())
}

/// The nodes that a set lists by number.
pub fn listed_nodes(set: &NodeSelector) -> Vec<u32> {
    match set {
        NodeSelector::Numbers(ranges) => ranges.iter().flat_map(|&(from, to)| from..=to).collect(),
        _ => Vec::new(),
    }
}

/// Start and end of each time that a fault is active; `None`: the end of the run. A momentary fault, such as
/// a restart, ends [`RESTART_INTERVAL`] later.
pub fn active_periods(rule: &FaultRule) -> impl Iterator<Item = (Duration, Option<Duration>)> {
    let momentary = rule.fault.is_momentary();
    rule.times().map(move |(from, to)| (from, if momentary { Some(from + RESTART_INTERVAL) } else { to }))
}

/// As [`active_periods`], but a node is also away before its join, and after its leave.
fn down_periods(rule: &FaultRule) -> impl Iterator<Item = (Duration, Option<Duration>)> {
    active_periods(rule).map(|(from, to)| match rule.fault {
        Fault::Join(_) => (Duration::ZERO, Some(from)),
        Fault::Leave(..) => (from, None),
        _ => (from, to),
    })
}

/// The nodes that do not run while the fault is active.
pub fn nodes_down(fault: &Fault<NodeSelector>) -> Vec<u32> {
    match fault {
        Fault::Pause(nodes)
        | Fault::Crash { nodes, .. }
        | Fault::Restart { nodes, .. }
        | Fault::Join(nodes)
        | Fault::Leave(nodes, _) => listed_nodes(nodes),
        _ => Vec::new(),
    }
}

pub fn is_twin(fault: &Fault<NodeSelector>) -> bool {
    matches!(fault, Fault::Twin(..))
}

#[cfg(test)]
mod tests {
    use splay_model::scenario::FaultPlan;
    use splay_model::seed::Seed;

    use super::*;

    #[test]
    fn generated_scripts_are_valid() {
        let kinds = FaultKind::ALL.to_vec();
        for nodes in [1, 2, 5, 9] {
            let (until, limits) = (Duration::from_secs(30), FaultLimits::default());
            let generator = FaultGenerator { nodes, twins: Vec::new(), until, kinds: kinds.clone(), limits };
            let mut random = SplitMix64::new(7);
            for _ in 0..200 {
                let script = generator.add_rules(&Script::default(), &mut random);
                let varied = generator.simplify(&script, &mut random);
                // A run without faults has no script.
                for script in [script, varied].into_iter().filter(|script| !script.faults.is_empty()) {
                    let text = script.to_string();
                    let mut periods = script.faults.iter().flat_map(active_periods);
                    assert!(periods.all(|(_, to)| to.is_some_and(|to| to <= until)), "{text}");
                    let read = Script::parse(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
                    assert_eq!(read.to_string(), text);
                    FaultPlan::new(&read, nodes, Seed::new(1))
                        .unwrap_or_else(|error| panic!("{text}: {error}"));
                }
            }
        }
    }

    #[test]
    fn a_majority_stays() {
        let (until, limits) = (Duration::from_secs(30), FaultLimits::default());
        let generator =
            FaultGenerator { nodes: 5, twins: Vec::new(), until, kinds: vec![FaultKind::Crash], limits };
        let crash = |node: u32| Script::parse(&format!("from 1s to 9s crash {{{node}}}")).unwrap().faults;
        let two = [crash(1), crash(2)].concat();
        assert!(generator.keeps_majority(&two));
        assert!(!generator.keeps_majority(&[two, crash(3)].concat()));
        // A node that restarts at once is up again: all may restart, one after the other.
        let restarts = Script::parse("at 1s restart {1}\nat 2s restart {2}\nat 3s restart {3}\n").unwrap();
        assert!(generator.keeps_majority(&restarts.faults));
    }
}
