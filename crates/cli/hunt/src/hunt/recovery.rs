//! Generates runs in which a second fault strikes while the program recovers from a first one. Pure.
//!
//! Recoveries, view changes and reconfigurations are short, so faults at random times rarely hit them. These runs provoke a
//! recovery with an outage, and then disturb it in one of three ways:
//!
//! * Interruption: a node comes back from an outage, and a node crashes partway through the catch-up.
//! * Amnesia: a node stops hearing from its leader and calls for a new one. It restarts, as do some of the nodes that
//!   answer it, and their messages arrive afterwards. This is the scenario of E. Michael et al., DISC 2017.
//! * Rivalry: the leader is cut off until the others have just replaced it. Then it gets some of them back, and both
//!   sides have to choose leaders again and again.
//!
//! Nothing here knows the protocol. A *leader* is a node that sent a message on its own initiative before the first fault of an
//! earlier run, and `ambush.rs` recognizes a recovery by steps that are otherwise rare.

use std::time::Duration;

use splay_model::faults::{CrashMode, Fault, LinkSet, TOLERATED_DELAY};
use splay_model::script::{FaultRule, NodeSelector, RuleTime};
use splay_model::seed::SplitMix64;

use super::TestCase;
use super::ambush::{Ambush, Tactic};
use super::draw::{log_uniform, one_of, some_of};
use super::generate::{FaultGenerator, node_set, round_to_millis};
use super::kind::FaultKind;

/// An outage that provokes a change of leader lasts for this fraction of the fault phase: a few timeouts.
const TIMEOUT_FRACTIONS: (f64, f64) = (1.0 / 20.0, 1.0 / 7.0);

/// An outage that leaves a node behind may also last long enough for the others to compact their logs.
const LAG_FRACTIONS: (f64, f64) = (1.0 / 16.0, 2.0 / 3.0);

/// An interruption lets up to this many steps of the catch-up pass.
const MAX_SKIPPED_STEPS: f64 = 12.0;

/// At most this many nodes in a row forget that they have called for a new leader.
const MAX_FORGETFUL: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plot {
    Interruption,
    Amnesia,
    Rivalry,
}

/// How often each plot is tried. Amnesia leaves the least to chance.
pub const PLOTS: [Plot; 5] =
    [Plot::Interruption, Plot::Interruption, Plot::Amnesia, Plot::Rivalry, Plot::Rivalry];

const MAX_OPENINGS: usize = 64;

/// A run without generated faults, and its leaders for as long as they are known.
struct Opening {
    case: TestCase,
    /// See [`super::messages::Injections::initiatives`].
    initiatives: Vec<(Duration, u32)>,
}

pub struct Recoveries {
    /// A seed fixes each node's random choices, which can rule a bug out whatever the faults. So plots use many seeds.
    openings: Vec<Opening>,
    has_files: bool,
}

impl Recoveries {
    /// `start` is the run without generated faults.
    pub fn new(start: &TestCase, initiatives: &[(Duration, u32)], has_files: bool) -> Recoveries {
        Recoveries {
            openings: vec![Opening { case: start.clone(), initiatives: initiatives.to_vec() }],
            has_files,
        }
    }

    /// Remembers how a run began, if its first generated fault came late enough in the fault phase, which ends at `until`.
    pub fn learn(&mut self, case: &TestCase, initiatives: &[(Duration, u32)], until: Duration) {
        let start = &self.openings[0].case;
        let generated = case.script.faults.iter().filter(|rule| !start.script.faults.contains(rule));
        let first_fault = generated.map(|rule| rule.when.start()).min().unwrap_or(until);
        let is_scripted = case.targeted.is_empty() && case.ambushes.is_empty();
        let is_new = self.openings.iter().all(|opening| opening.case.seed != case.seed);
        let is_comparable = case.instances == start.instances && first_fault >= until / 6;
        if is_scripted && is_new && is_comparable && self.openings.len() < MAX_OPENINGS {
            let case = TestCase { seed: case.seed, latency: case.latency, ..start.clone() };
            let initiatives = initiatives.iter().copied().take_while(|(at, _)| *at < first_fault).collect();
            self.openings.push(Opening { case, initiatives });
        }
    }

    /// Adds faults to `bare`, or to the beginning of an earlier run if the plot has to know the leader. Returns `None` if the
    /// hunt's kinds and limits rule the plot out.
    pub fn case(
        &self,
        plots: &[Plot],
        bare: &TestCase,
        generator: &FaultGenerator,
        random: &mut SplitMix64,
    ) -> Option<TestCase> {
        let plot = one_of(plots, random);
        let opening = (plot != Plot::Interruption)
            .then(|| &self.openings[random.below(self.openings.len() as u32) as usize]);
        let base = opening.map_or(bare, |opening| &opening.case);
        let generator = &generator.for_run(base.instances, &base.script);
        let mut run = RecoveryRun { case: base.clone(), generator, random };
        match plot {
            Plot::Interruption => run.add_interruptions(self.has_files)?,
            Plot::Amnesia => run.add_amnesia(&opening?.initiatives)?,
            Plot::Rivalry => run.add_rivalry(&opening?.initiatives)?,
        }
        (run.case != *base).then_some(run.case)
    }
}

/// The faults of one run. Times are in seconds.
struct RecoveryRun<'a> {
    case: TestCase,
    generator: &'a FaultGenerator,
    random: &'a mut SplitMix64,
}

impl RecoveryRun<'_> {
    fn has(&self, kinds: &[FaultKind]) -> bool {
        kinds.iter().all(|kind| self.generator.kinds.contains(kind))
    }

    fn until(&self) -> f64 {
        self.generator.latest_start().as_secs_f64()
    }

    fn length(&mut self, (shortest, longest): (f64, f64)) -> f64 {
        self.until() * log_uniform(shortest, longest, self.random)
    }

    fn add(&mut self, from: f64, to: f64, fault: Fault<NodeSelector>) -> bool {
        let (from, to) = (round_to_millis(from), round_to_millis(to.min(self.until())));
        let when = if fault.is_momentary() { RuleTime::At(from) } else { RuleTime::During(from, to) };
        from < to && self.generator.add_if_allowed(&mut self.case.script, FaultRule::new(when, fault))
    }

    /// Chooses a node that leads, and a time at which it does, early enough for the rest of a plot.
    fn leader(&mut self, initiatives: &[(Duration, u32)]) -> Option<(f64, u32)> {
        let early = &initiatives[..initiatives.partition_point(|(at, _)| *at < self.generator.until / 3)];
        let (at, node) =
            (self.generator.nodes >= 3 && !early.is_empty()).then(|| one_of(early, self.random))?;
        Some((at.as_secs_f64(), node))
    }

    fn others_than(&mut self, node: u32, count: u32) -> Vec<u32> {
        some_of((1..=self.generator.nodes).filter(|other| *other != node), count, self.random)
    }

    fn add_interruptions(&mut self, has_files: bool) -> Option<()> {
        let outages = [FaultKind::Partition, FaultKind::Partition, FaultKind::Crash, FaultKind::Pause];
        let outages: Vec<FaultKind> = outages.into_iter().filter(|kind| self.has(&[*kind])).collect();
        if outages.is_empty() || !self.has(&[FaultKind::Restart]) {
            return None;
        }
        let mut from = self.length(LAG_FRACTIONS) * self.random.unit() / 2.0;
        loop {
            let back = from + self.length(LAG_FRACTIONS);
            if back >= self.until() {
                return Some(());
            }
            let node = 1 + self.random.below(self.generator.nodes);
            // Retries back off during a long outage, which delays the catch-up.
            let calm = self.length(TIMEOUT_FRACTIONS) + (back - from) * self.random.unit() / 2.0;
            let outage = match one_of(&outages, self.random) {
                FaultKind::Partition => Fault::Partition(vec![node_set([node]), NodeSelector::Rest]),
                kind => self.generator.fault_near(node, kind, self.random),
            };
            if self.add(from, back, outage) {
                let tactic = Tactic::Interrupt {
                    skip: log_uniform(1.0, MAX_SKIPPED_STEPS + 1.0, self.random) as u32 - 1,
                    only_at_files: has_files && self.random.below(4) > 0,
                };
                let during = (round_to_millis(back), round_to_millis(back + calm));
                self.case.ambushes.push(Ambush { node, during, tactic });
            }
            from = back + calm;
        }
    }

    fn add_amnesia(&mut self, initiatives: &[(Duration, u32)]) -> Option<()> {
        if !self.has(&[FaultKind::Drop, FaultKind::Delay, FaultKind::Restart]) {
            return None;
        }
        let ((from, leader), length) = (self.leader(initiatives)?, self.length(TIMEOUT_FRACTIONS));
        let node = self.others_than(leader, 1)[0];
        let cut = LinkSet { from: node_set([leader]), to: node_set([node]), both_ways: false };
        self.add(from, from + length, Fault::Drop(cut));
        let mut delay = round_to_millis(length);
        if self.generator.limits.has_short_delays {
            delay = delay.min(TOLERATED_DELAY);
        }
        let restarts = 1 + self.random.below(MAX_FORGETFUL);
        let during = (round_to_millis(from), round_to_millis(from + length));
        self.case.ambushes.push(Ambush { node, during, tactic: Tactic::Forget { leader, restarts, delay } });
        Some(())
    }

    fn add_rivalry(&mut self, initiatives: &[(Duration, u32)]) -> Option<()> {
        if !self.has(&[FaultKind::Partition]) {
            return None;
        }
        let ((from, leader), length) = (self.leader(initiatives)?, self.length(TIMEOUT_FRACTIONS));
        let split = from + length;
        self.add(from, split, Fault::Partition(vec![node_set([leader]), NodeSelector::Rest]));
        let followers = 1 + self.random.below((self.generator.nodes - 1) / 2);
        let side = self.others_than(leader, followers).into_iter().chain([leader]);
        let end = split + 6.0 * length;
        self.add(split, end, Fault::Partition(vec![node_set(side), NodeSelector::Rest]));
        let (mut at, interval) = (split, length / f64::from(self.generator.nodes.min(5)));
        while at < end && self.has(&[FaultKind::Restart]) {
            at += 2.0 * interval * self.random.unit();
            let nodes = node_set([1 + self.random.below(self.generator.nodes)]);
            self.add(at, end, Fault::Restart { nodes, mode: CrashMode::Killed, keeps_files: true });
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use splay_model::scenario::FaultPlan;
    use splay_model::script::Script;
    use splay_model::seed::Seed;

    use super::*;
    use crate::hunt::kind::narrowest_kind;
    use crate::hunt::limits::FaultLimits;

    #[test]
    fn faults_are_valid_end_in_time_and_have_the_allowed_kinds() {
        let (random, mut rules) = (&mut SplitMix64::new(7), 0);
        for _ in 0..900 {
            let nodes = one_of(&[1, 2, 3, 4, 40], random);
            let until = round_to_millis(log_uniform(0.01, 600.0, random));
            let kinds = some_of(FaultKind::ALL.to_vec(), 14, random);
            let generator =
                FaultGenerator { nodes, twins: Vec::new(), until, kinds, limits: FaultLimits::default() };
            let start = TestCase::plain(Seed::new(1), nodes, until, Script::default());
            let recoveries = Recoveries::new(&start, &[(until / 10, nodes)], true);
            let Some(case) = recoveries.case(&PLOTS, &start, &generator, random) else { continue };
            for rule in &case.script.faults {
                let kinds = [FaultKind::named(rule.fault.name()).ok(), narrowest_kind(&rule.fault)];
                assert!(kinds.iter().flatten().any(|kind| generator.kinds.contains(kind)), "{rule}");
                assert!(rule.when.last() <= until, "{rule}");
                let read = Script::parse(&rule.to_string()).unwrap_or_else(|error| panic!("{rule}: {error}"));
                FaultPlan::new(&read, nodes, start.seed).unwrap_or_else(|error| panic!("{rule}: {error}"));
                rules += 1;
            }
        }
        assert!(rules > 1000, "{rules}");
    }
}
