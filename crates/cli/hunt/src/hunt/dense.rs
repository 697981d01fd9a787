//! Generates dense faults, for bugs that need several changes of a leader, or a rare order of messages. Pure.
//!
//! Each run has only a few patterns of faults, because some patterns keep a program from the states in which others do harm. This
//! is swarm testing (A. Groce et al., ISSTA 2012).
//!
//! * Another partition, one-way cut, crash or restart follows about every 1 to 4 s of a default run.
//! * A fault recurs at one kind of injection point. For example, each leader is cut off as soon as it has a
//!   new entry, or each node restarts after its vote.
//! * Each broadcast reaches only a bare majority in time, and the other nodes a second or two later. That
//!   majority differs by sender and kind of message.
//! * Up to half of the messages are lost, duplicated or several seconds late, or most messages of one kind
//!   are lost.
//! * Nodes join and leave in [bursts](super::churn), if the program tolerates that.
//!
//! The faults gather where the program is active. If its first run sends messages only in the first second,
//! they act in the first few seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_model::faults::{CrashMode, Fault, LinkSet, TOLERATED_DELAY};
use splay_model::script::{FaultRule, NodeSelector, RuleTime};
use splay_model::seed::SplitMix64;

use super::draw::{log_uniform, one_of, some_of};
use super::generate::{FaultGenerator, node_set, round_to_millis};
use super::kind::FaultKind;
use super::targets::Targets;
use super::{TestCase, churn};
use crate::monitor::Activity;
use Pattern::{
    BareQuorums, Crashes, CutsAtSteps, Duplicates, Loss, LossOfKind, OneWayCuts, Partitions, Restarts,
    RestartsAtSteps, Stragglers,
};

/// A pattern that changes divides its time into a number of phases between these two.
const PHASES: (f64, f64) = (10.0, 50.0);

/// Faults act for at least this time, also if the program needs less without them.
const MIN_SECONDS: f64 = 1.0;

/// Greatest number of pairs of a sender and a kind of messages that have slow receivers.
const MAX_SLOW_BROADCASTS: u32 = 16;

const MAX_CHURN_BURSTS: u32 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pattern {
    /// Another partition in each phase.
    Partitions,
    /// In each phase, another node cannot send to some others, or hear them.
    OneWayCuts,
    /// A restart after each phase.
    Restarts,
    /// Another node is down in each phase.
    Crashes,
    /// See [`Targets::recurring_faults`].
    CutsAtSteps,
    RestartsAtSteps,
    Loss,
    /// Most messages of one kind are lost.
    LossOfKind,
    Duplicates,
    /// Some messages come much later than the others.
    Stragglers,
    /// Each sender has slow receivers for each kind of its broadcasts, so that only a bare majority gets one in time.
    BareQuorums,
}

impl Pattern {
    fn kind(self) -> FaultKind {
        match self {
            Partitions | CutsAtSteps => FaultKind::Partition,
            OneWayCuts => FaultKind::Drop,
            Restarts | RestartsAtSteps => FaultKind::Restart,
            Crashes => FaultKind::Crash,
            Loss | LossOfKind => FaultKind::Loss,
            Duplicates => FaultKind::Duplicate,
            Stragglers => FaultKind::Reorder,
            BareQuorums => FaultKind::Delay,
        }
    }
}

/// For each list of patterns, the probability that a run has one of its entries. `scripts/bench/bugs` measures the effect.
type Mix = &'static [(f64, &'static [Pattern])];

/// In a short time, the order of messages matters more than timeouts.
const ORDER: Mix = &[(1.0, &[BareQuorums]), (0.25, &[RestartsAtSteps]), (0.15, &[Duplicates])];

/// The protocol runs well between the cuts, so that each new leader gets some work.
const CUTS: Mix = &[(1.0, &[CutsAtSteps]), (0.5, &[Partitions, OneWayCuts, BareQuorums])];

/// Short delays do not excuse a missed deadline, so they must not add up: only one list has them.
const STORM: Mix = &[
    (1.0, &[Partitions, Partitions, Partitions, OneWayCuts, Crashes, LossOfKind]),
    (0.75, &[Stragglers]),
    (0.5, &[Restarts, RestartsAtSteps]),
    (0.3, &[Duplicates]),
    (0.2, &[Loss]),
];

/// Nothing is cut off, so the membership protocol keeps running, but on stale news.
const LATE: Mix =
    &[(0.75, &[Stragglers, Stragglers, BareQuorums]), (0.25, &[Duplicates]), (0.25, &[Loss, LossOfKind])];

/// What runs have shown of a program's messages.
pub struct DenseFaults {
    /// For each kind: the seconds of its first and its last message in the run without faults.
    active_times: Vec<(f64, f64)>,
    /// The kinds that a fault can select.
    kinds: BTreeSet<String>,
    /// Those of the run without faults that go to several nodes at once.
    broadcasts: Vec<String>,
}

impl DenseFaults {
    pub fn new(first: &BTreeMap<String, Activity>) -> DenseFaults {
        let active_times =
            first.values().map(|kind| (kind.first.as_secs_f64(), kind.last.as_secs_f64())).collect();
        let broadcasts = first
            .iter()
            .filter(|(_, kind)| kind.is_selectable && kind.is_broadcast)
            .map(|(name, _)| name.clone())
            .collect();
        let mut dense = DenseFaults { active_times, broadcasts, kinds: BTreeSet::new() };
        dense.learn(first);
        dense
    }

    /// Adds the kinds of another run, such as those of a recovery.
    pub fn learn(&mut self, activity: &BTreeMap<String, Activity>) {
        self.kinds
            .extend(activity.iter().filter(|(_, kind)| kind.is_selectable).map(|(name, _)| name.clone()));
    }

    pub fn add_to(
        &self,
        case: &mut TestCase,
        generator: &FaultGenerator,
        targets: &Targets<'_>,
        random: &mut SplitMix64,
    ) {
        let until = generator.until.as_secs_f64();
        // The longer of two, because a short period needs few runs.
        let [one, other] = [(); 2].map(|()| self.period(until, random));
        let (from, to) = if one.1 - one.0 > other.1 - other.0 { one } else { other };
        let is_allowed = |pattern: &Pattern| generator.kinds.contains(&pattern.kind());
        // In a short time, the order of messages matters more than timeouts.
        let is_short = to - from < until / 2.0;
        let has_churn = generator.has_churn() && random.below(2) == 0;
        let mix = if has_churn && random.below(2) == 0 {
            LATE
        } else if is_short && is_allowed(&BareQuorums) {
            ORDER
        } else {
            one_of(&[CUTS, STORM], random)
        };
        let mut patterns = Vec::new();
        for (probability, choices) in mix {
            let count = u32::from(random.unit() < *probability);
            patterns.extend(some_of(choices.iter().copied().filter(is_allowed), count, random));
        }
        let mut run = DenseRun { dense: self, generator, targets, case, random, from, to };
        patterns.into_iter().for_each(|pattern| run.add_pattern(pattern));
        if has_churn {
            churn::add_bursts(&mut case.script, generator, (from, to), MAX_CHURN_BURSTS, random);
        }
    }

    /// The time in which one kind of messages is sent, and some more, because faults slow a protocol down. For a kind that is
    /// sent all the time, that is the whole fault phase.
    pub fn period(&self, until: f64, random: &mut SplitMix64) -> (f64, f64) {
        let times: Vec<_> =
            self.active_times.iter().copied().filter(|(first, _)| first + MIN_SECONDS < until).collect();
        let (first, last) = if times.is_empty() { (0.0, until) } else { one_of(&times, random) };
        let length = (last - first).max(MIN_SECONDS) * log_uniform(3.0, 8.0, random);
        ((first - length).max(0.0), (first + length).min(until))
    }
}

/// The faults of one run, between two times in seconds.
struct DenseRun<'a> {
    dense: &'a DenseFaults,
    generator: &'a FaultGenerator,
    targets: &'a Targets<'a>,
    case: &'a mut TestCase,
    random: &'a mut SplitMix64,
    from: f64,
    to: f64,
}

fn all_links() -> LinkSet<NodeSelector> {
    LinkSet { from: NodeSelector::All, to: NodeSelector::All, both_ways: true }
}

fn of_kind(fault: Fault<NodeSelector>, kind: Option<String>) -> Fault<NodeSelector> {
    match kind {
        Some(kind) => Fault::OfKind(Box::new(fault), kind),
        None => fault,
    }
}

impl DenseRun<'_> {
    fn add_pattern(&mut self, pattern: Pattern) {
        let share = one_of(&[0.2, 0.35, 0.5], self.random);
        let mode = one_of(&[CrashMode::Killed, CrashMode::Silently], self.random);
        let fault = match pattern {
            Partitions => return self.in_phases(Self::partition),
            OneWayCuts => return self.in_phases(Self::one_way_cut),
            Restarts => {
                return self.in_phases(|run| Fault::Restart { nodes: run.nodes(1), mode, keeps_files: true });
            }
            Crashes => {
                return self.in_phases(|run| Fault::Crash { nodes: run.nodes(1), mode, keeps_files: true });
            }
            CutsAtSteps | RestartsAtSteps => {
                return self.case.targeted.extend(self.targets.recurring_faults(pattern.kind(), self.random));
            }
            BareQuorums => return self.add_bare_quorums(),
            Loss => Fault::Loss(all_links(), share),
            LossOfKind => {
                let Some(kind) = self.kind() else { return };
                of_kind(Fault::Loss(all_links(), 1.0 - share), Some(kind))
            }
            Duplicates => Fault::Duplicate(all_links(), share),
            Stragglers => Fault::Reorder(all_links(), share, self.delay()),
        };
        self.add(self.from, self.to, fault);
    }

    /// Adds a rule if the limits allow it. Packets that it delays arrive within the fault phase.
    fn add(&mut self, from: f64, to: f64, fault: Fault<NodeSelector>) {
        let latest = self.generator.until.saturating_sub(fault.longest_delay());
        let (from, to) = (round_to_millis(from), round_to_millis(to).min(latest));
        if from < to.min(self.generator.latest_start()) {
            let when = if fault.is_momentary() { RuleTime::At(from) } else { RuleTime::During(from, to) };
            self.generator.add_if_allowed(&mut self.case.script, FaultRule::new(when, fault));
        }
    }

    fn in_phases(&mut self, fault: impl Fn(&mut Self) -> Fault<NodeSelector>) {
        let mean = (self.to - self.from) / log_uniform(PHASES.0, PHASES.1, self.random);
        let mut from = self.from;
        while from < self.to {
            let (to, fault) = (self.to.min(from + mean * (0.25 + 1.5 * self.random.unit())), fault(self));
            self.add(from, to, fault);
            from = to;
        }
    }

    fn add_bare_quorums(&mut self) {
        let (nodes, longest) = (self.generator.nodes, TOLERATED_DELAY.as_secs_f64());
        let whole = round_to_millis(log_uniform(longest / 2.0, longest, self.random));
        // The fast messages overtake each other too.
        let jitter = round_to_millis(whole.as_secs_f64() / 8.0);
        self.add(self.from, self.to, Fault::Delay(all_links(), Duration::ZERO, jitter));
        let mut kinds: Vec<_> = self.dense.broadcasts.iter().cloned().map(Some).collect();
        kinds.resize(kinds.len().max(1), None);
        let all = (1..=nodes).flat_map(|sender| kinds.iter().map(move |kind| (sender, kind)));
        for (sender, kind) in some_of(all.filter(|_| nodes > 1), MAX_SLOW_BROADCASTS, self.random) {
            let slow =
                some_of((1..=nodes).filter(|node| *node != sender), self.generator.minority(), self.random);
            let links = LinkSet { from: node_set([sender]), to: node_set(slow), both_ways: false };
            self.add(
                self.from,
                self.to,
                of_kind(Fault::Delay(links, whole - jitter, whole - jitter), kind.clone()),
            );
        }
    }

    /// From one to `most` random nodes.
    fn nodes(&mut self, most: u32) -> NodeSelector {
        node_set(some_of(1..=self.generator.nodes, 1 + self.random.below(most.max(1)), self.random))
    }

    fn kind(&mut self) -> Option<String> {
        some_of(&self.dense.kinds, 1, self.random).pop().cloned()
    }

    fn delay(&mut self) -> Duration {
        let longest = ((self.to - self.from) / 6.0).max(MIN_SECONDS);
        let delay = round_to_millis(log_uniform(longest / 4.0, longest, self.random));
        if self.generator.limits.has_short_delays { delay.min(TOLERATED_DELAY) } else { delay }
    }

    fn partition(&mut self) -> Fault<NodeSelector> {
        if !self.generator.twins.is_empty() {
            return self.generator.split_twins(self.random);
        }
        Fault::Partition(vec![self.nodes(self.generator.nodes / 2), NodeSelector::Rest])
    }

    fn one_way_cut(&mut self) -> Fault<NodeSelector> {
        let node = 1 + self.random.below(self.generator.nodes);
        let (one, others) = (node_set([node]), self.generator.others_than(node, self.random));
        let (from, to) = if self.random.below(2) == 0 { (one, others) } else { (others, one) };
        Fault::Drop(LinkSet { from, to, both_ways: false })
    }
}

#[cfg(test)]
mod tests {
    use splay_model::scenario::FaultPlan;
    use splay_model::script::Script;
    use splay_model::seed::Seed;

    use super::*;
    use crate::hunt::limits::FaultLimits;

    #[test]
    fn faults_are_valid_end_in_time_and_have_the_allowed_kinds() {
        let random = &mut SplitMix64::new(3);
        let mut rules = 0;
        for _ in 0..400 {
            let (nodes, until) =
                (one_of(&[1, 2, 3, 5, 40], random), round_to_millis(log_uniform(0.01, 600.0, random)));
            let (kinds, has_excuses) = (some_of(FaultKind::ALL.to_vec(), 9, random), random.below(2) == 0);
            let limits = FaultLimits { has_short_delays: !has_excuses, ..FaultLimits::default() };
            let generator = FaultGenerator { nodes, twins: Vec::new(), until, kinds, limits };
            let last = until.mul_f64(random.unit());
            let activity = Activity {
                first: last / 2,
                last,
                is_selectable: true,
                is_broadcast: true,
                has_arrived: true,
                was_lost: false,
            };
            let seed = Seed::new(1);
            let mut case = TestCase::plain(seed, nodes, until, Script::default());
            let targets = Targets::new(&generator, &case, &[]);
            DenseFaults::new(&[("vote".to_owned(), activity)].into())
                .add_to(&mut case, &generator, &targets, random);
            for rule in &case.script.faults {
                let delay = rule.fault.longest_delay();
                assert!(
                    rule.when.last() + delay <= until && (has_excuses || delay <= TOLERATED_DELAY),
                    "{rule}"
                );
                let kinds = [
                    FaultKind::named(rule.fault.name()).ok(),
                    crate::hunt::kind::narrowest_kind(&rule.fault),
                ];
                assert!(kinds.iter().flatten().any(|kind| generator.kinds.contains(kind)), "{rule}");
                let read = Script::parse(&rule.to_string()).unwrap_or_else(|error| panic!("{rule}: {error}"));
                FaultPlan::new(&read, nodes, seed).unwrap_or_else(|error| panic!("{rule}: {error}"));
                rules += 1;
            }
        }
        assert!(rules > 1000, "{rules}");
    }
}
