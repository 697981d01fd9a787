//! Aims faults at the kinds of [moments](super::moments) that runs have shown, first at those that were struck least. Pure.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_model::faults::{CrashMode, Fault, LinkSet};
use splay_model::script::{FaultRule, NodeSelector, RuleTime};
use splay_model::seed::SplitMix64;
use splay_runtime::driver::Step;
use splay_simulator::steps::NodeStep;

use super::TestCase;
use super::generate::{FaultGenerator, MAX_DELAY, node_set, round_to_millis};
use super::kind::FaultKind;
use super::moments::{MomentKind, StepKind};

/// An aimed fault lasts from this share of the time of faults to all of it: long enough for a timeout or a lease to expire.
const SHORTEST_SHARE: f64 = 1.0 / 32.0;

/// Delays go down to this share of the longest. Delays below the timeouts of a protocol reorder its messages, and lose none.
const SHORTEST_DELAY_SHARE: f64 = 1.0 / 8.0;

const MAX_AIMS: u32 = 12;

/// Further kinds of moments are not aimed at.
const MAX_KINDS: usize = 2000;

/// A fault that waits for a kind of moment. The run turns it into a rule with a time, a node and a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aim {
    pub moment: MomentKind,
    /// Number of such moments that pass first.
    pub skip: u32,
    fault: FaultKind,
    lasts: Duration,
    /// Longest delay of a message, for that fault.
    delay: Duration,
    /// A fault of messages concerns all that the node sends, not only those to one node.
    to_all: bool,
}

impl Aim {
    /// The rule that strikes before a step and ends by `until`; `None`: the fault would have no effect there.
    pub fn rule(&self, step: &NodeStep<'_>, until: Duration) -> Option<FaultRule> {
        let nodes = node_set([step.node]);
        let end = round_to_millis((step.at + self.lasts).min(until).as_secs_f64());
        if end < step.at + Duration::from_millis(1) {
            return None;
        }
        let mode = if self.moment.unsynced { CrashMode::Silently } else { CrashMode::Killed };
        let links = || {
            let to = match step.step {
                _ if self.to_all => NodeSelector::All,
                Step::Send(to, _) if to != 0 && to != step.node => node_set([to]),
                _ => return None,
            };
            Some(LinkSet { from: nodes.clone(), to, both_ways: false })
        };
        let fault = match self.fault {
            FaultKind::Restart => Fault::Restart { nodes, mode, keeps_files: true },
            FaultKind::Crash => Fault::Crash { nodes, mode, keeps_files: true },
            FaultKind::Pause => Fault::Pause(nodes),
            FaultKind::Partition => Fault::Partition(vec![nodes, NodeSelector::Rest]),
            FaultKind::Drop => Fault::Drop(links()?),
            _ => Fault::Delay(links()?, Duration::ZERO, self.delay),
        };
        let when = if fault.is_momentary() { RuleTime::At(step.at) } else { RuleTime::During(step.at, end) };
        Some(FaultRule { before_step: Some(step.number), ..FaultRule::new(when, fault) })
    }
}

/// How often a fault is aimed at a kind of moment, relative to others.
fn weight(fault: FaultKind, moment: MomentKind) -> f64 {
    let of_crashes = match moment.next {
        StepKind::Wake => 0.25,
        StepKind::File => 3.0,
        StepKind::Send | StepKind::Wait if moment.unsynced => 2.0,
        StepKind::Send | StepKind::Wait => 1.0,
    };
    match (fault, moment.next) {
        (FaultKind::Restart, _) => of_crashes,
        // A node that stays down also misses what it waits for.
        (FaultKind::Crash, StepKind::Wait) => 1.0,
        (FaultKind::Crash, _) => of_crashes / 2.0,
        (FaultKind::Pause, StepKind::Send | StepKind::Wait) if moment.granted => 6.0,
        (FaultKind::Pause, StepKind::Send) => 2.0,
        (FaultKind::Pause, StepKind::Wait) => 1.0,
        (FaultKind::Delay, StepKind::Send) => 2.0,
        (FaultKind::Partition | FaultKind::Drop, StepKind::Send) => 1.0,
        (FaultKind::Partition, StepKind::Wait) => 0.5,
        _ => 0.0,
    }
}

/// A kind of moment and a kind of fault.
struct Target {
    moment: MomentKind,
    fault: FaultKind,
    /// The first run with such moments, and their number in it.
    shown_by: Rc<TestCase>,
    count: u32,
    aimed: u32,
}

impl Target {
    fn aim(&mut self, until: Duration, random: &mut SplitMix64) -> Aim {
        self.aimed += 1;
        // A longer pause lets more leases expire, and hides nothing.
        let skew = if self.fault == FaultKind::Pause { 2 } else { 1 };
        Aim {
            moment: self.moment,
            // Faults slow a protocol down, so late moments may not come.
            skip: (random.unit().powi(2) * f64::from(self.count)) as u32,
            fault: self.fault,
            lasts: until.mul_f64(SHORTEST_SHARE.powf(random.unit().powi(skew))),
            delay: round_to_millis(MAX_DELAY.as_secs_f64() * SHORTEST_DELAY_SHARE.powf(random.unit())),
            to_all: random.below(2) == 0,
        }
    }
}

/// Chooses the target that was aimed at least for its weight.
fn least_struck<'a>(
    targets: impl Iterator<Item = &'a mut Target>,
    random: &mut SplitMix64,
) -> Option<&'a mut Target> {
    let rank = |target: &'a mut Target| {
        ((f64::from(target.aimed) + random.unit()) / weight(target.fault, target.moment), target)
    };
    targets.map(rank).min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, target)| target)
}

/// All targets of a hunt.
pub struct Targets<'a> {
    generator: &'a FaultGenerator,
    known: BTreeSet<MomentKind>,
    /// Moments of the first run, which most runs have.
    usual: Vec<Target>,
    /// Moments that only later runs have shown, such as those of a recovery.
    rare: Vec<Target>,
}

impl<'a> Targets<'a> {
    /// Begins with the moments of the first run.
    pub fn new(
        generator: &'a FaultGenerator,
        first: &TestCase,
        moments: &[(MomentKind, u32)],
    ) -> Targets<'a> {
        let mut targets = Targets { generator, known: BTreeSet::new(), usual: Vec::new(), rare: Vec::new() };
        targets.learn(first, moments);
        targets.usual = std::mem::take(&mut targets.rare);
        targets
    }

    pub fn learn(&mut self, case: &TestCase, moments: &[(MomentKind, u32)]) {
        let case = Rc::new(case.clone());
        for &(moment, count) in moments {
            if self.known.len() < MAX_KINDS && self.known.insert(moment) {
                let faults = self.generator.kinds.iter().filter(|&&fault| weight(fault, moment) > 0.0);
                self.rare.extend(faults.map(|&fault| Target {
                    moment,
                    fault,
                    shown_by: case.clone(),
                    count,
                    aimed: 0,
                }));
            }
        }
    }

    /// Chooses aims for a new run.
    pub fn usual_aims(&mut self, random: &mut SplitMix64) -> Vec<Aim> {
        let mut aims: Vec<Aim> = Vec::new();
        // Faults of different kinds often undo each other: a restart ends the work that a pause has made late.
        let is_mixed = random.below(4) == 0;
        // Few aims leave the quiet time that `check.eventually` needs, many try more moments.
        for _ in 0..f64::from(MAX_AIMS + 1).powf(random.unit()) as u32 {
            let fits = |target: &&mut Target| {
                is_mixed || aims.first().is_none_or(|first| first.fault == target.fault)
            };
            let Some(target) = least_struck(self.usual.iter_mut().filter(fits), random) else { break };
            let aim = target.aim(self.generator.until, random);
            // Replicas hide the loss of state at one node. So some restarts strike all nodes that pass the moment next.
            let is_wave = aim.fault == FaultKind::Restart && random.below(3) == 0;
            let times = if is_wave { self.generator.nodes.min(MAX_AIMS) } else { 1 };
            aims.extend(std::iter::repeat_n(aim, times as usize));
        }
        aims
    }

    /// Repeats the run that has shown a rare moment, with an aim at it.
    pub fn rare_case(&mut self, random: &mut SplitMix64) -> Option<TestCase> {
        let target = least_struck(self.rare.iter_mut(), random)?;
        Some(TestCase { aims: vec![target.aim(self.generator.until, random)], ..(*target.shown_by).clone() })
    }
}
