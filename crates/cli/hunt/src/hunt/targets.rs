//! Chooses targeted faults for the kinds of [injection points](super::injection) that runs have shown, first for those with
//! the fewest injections. Pure.
//!
//! Injection points are of one kind if the same steps surround them: the same function, answer or file,
//! whatever the nodes and data. Each has its preferred faults:
//!
//! * before a file is emptied, written, synced, renamed or removed: a crash or restart.
//! * while written data or changed names are not synced: the same as a power failure.
//! * before a message is sent, also between those of a broadcast: a pause, delay, cut or crash.
//! * after an answer that grants something, such as a lock or a lease: a pause.
//! * when the node begins to wait; at a timer or a message: a crash; while it waits also a pause or cut.
//!
//! A run targets up to 12 points of the first run, mostly with one kind of fault. Some runs repeat a run that
//! has shown another kind of point, such as one in a recovery, and inject a fault there. A targeted fault
//! lasts from 1/32 of the fault phase to all of it.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_drivers::driver::Step;
use splay_model::faults::{CrashMode, Fault, LinkSet, TOLERATED_DELAY};
use splay_model::script::{FaultRule, NodeSelector, RuleTime};
use splay_model::seed::SplitMix64;
use splay_simulator::dissect::points::{PointKind, StepKind};
use splay_simulator::steps::NodeStep;

use super::TestCase;
use super::draw::{log_uniform, some_of};
use super::generate::{FaultGenerator, node_set, round_to_millis};
use super::kind::FaultKind;

/// A targeted fault lasts from this fraction of the time of faults to all of it: long enough for a timeout or a lease to expire.
const SHORTEST_FRACTION: f64 = 1.0 / 32.0;

/// Delays go down to this fraction of the longest. Delays below the timeouts of a protocol reorder its messages, and lose none.
const SHORTEST_DELAY_FRACTION: f64 = 1.0 / 8.0;

/// The most faults that a run draws, and the most nodes in a wave of restarts. Each becomes a rule that
/// has to be checked against all others, and that shrinking has to try without.
pub const MAX_TARGETED: u32 = 12;

/// Recurring cuts strike at up to this number of kinds of points in a run.
const MAX_RECURRING_KINDS: u32 = 3;

/// Recurring faults leave out points that each node passes more often than this in a second. A fault at each heartbeat would leave the
/// protocol no time for anything else.
const MAX_RECURRING_RATE: f64 = 0.5;

/// They last for a fraction of the time of faults between these two.
const RECURRING_FRACTIONS: (f64, f64) = (1.0 / 20.0, 1.0 / 3.0);

/// Further kinds of injection points are not targeted.
pub const MAX_KINDS: usize = 2000;

/// A fault that waits for a kind of injection point. The run turns it into a rule with a time, a node and a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetedFault {
    pub point: PointKind,
    /// Number of such injection points that pass first.
    pub skip: u32,
    pub fault: FaultKind,
    lasts: Duration,
    /// Longest delay of a message, for that fault.
    delay: Duration,
    /// A fault of messages concerns all that the node sends, not only those to one node.
    to_all: bool,
    /// It is injected again at later points of its kind.
    pub recurs: bool,
}

impl TargetedFault {
    /// A restart at the first point of this kind.
    pub fn restart_at(point: PointKind) -> TargetedFault {
        let (fault, lasts, delay) = (FaultKind::Restart, Duration::from_secs(1), Duration::ZERO);
        TargetedFault { point, skip: 0, fault, lasts, delay, to_all: true, recurs: false }
    }

    /// The same fault, but a node that crashes is back at once if `kinds` allows that.
    pub fn without_downtime(self, kinds: &[FaultKind]) -> TargetedFault {
        let may_restart = self.fault == FaultKind::Crash && kinds.contains(&FaultKind::Restart);
        TargetedFault { fault: if may_restart { FaultKind::Restart } else { self.fault }, ..self }
    }

    /// The rule that begins before a step and ends by `until`; `None`: the fault would have no effect there.
    pub fn rule(&self, step: &NodeStep<'_>, until: Duration) -> Option<FaultRule> {
        let nodes = node_set([step.node]);
        let end = round_to_millis((step.at + self.lasts).min(until).as_secs_f64());
        if end < step.at + Duration::from_millis(1) {
            return None;
        }
        let mode = if self.point.unsynced { CrashMode::Silently } else { CrashMode::Killed };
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

/// How often a fault is injected at a kind of point, relative to others. The weights are heuristics: a fault counts more where
/// it can split two steps that belong together. The programs in `crates/cli/tests/hunt/moments` test them.
fn weight(fault: FaultKind, point: PointKind) -> f64 {
    let of_crashes = match point.next {
        // The node has changed nothing since it last waited.
        StepKind::Wake => 0.25,
        // A crash can leave half of an update on the disk.
        StepKind::File => 3.0,
        // Others can learn of data that the crash loses.
        StepKind::Send | StepKind::Wait if point.unsynced => 2.0,
        StepKind::Send | StepKind::Wait => 1.0,
    };
    match (fault, point.next) {
        (FaultKind::Restart, _) => of_crashes,
        // A node that stays down also misses what it waits for.
        (FaultKind::Crash, StepKind::Wait) => 1.0,
        (FaultKind::Crash, _) => of_crashes / 2.0,
        // A lease can expire between its grant and its use.
        (FaultKind::Pause, StepKind::Send | StepKind::Wait) if point.granted => 6.0,
        // The message arrives after later ones of other nodes.
        (FaultKind::Pause | FaultKind::Delay, StepKind::Send) => 2.0,
        (FaultKind::Pause, StepKind::Wait) => 1.0,
        (FaultKind::Partition | FaultKind::Drop, StepKind::Send) => 1.0,
        (FaultKind::Partition, StepKind::Wait) => 0.5,
        _ => 0.0,
    }
}

/// A kind of injection point and a kind of fault.
struct Target {
    point: PointKind,
    fault: FaultKind,
    /// The first run with such injection points, and their number in it.
    shown_by: Rc<TestCase>,
    count: u32,
    chosen: u32,
}

impl Target {
    fn draw(&mut self, until: Duration, random: &mut SplitMix64) -> TargetedFault {
        self.chosen += 1;
        // A longer pause lets more leases expire, and hides nothing.
        let skew = if self.fault == FaultKind::Pause { 2 } else { 1 };
        TargetedFault {
            point: self.point,
            // Faults slow a protocol down, so late injection points may not come.
            skip: (random.unit().powi(2) * f64::from(self.count)) as u32,
            fault: self.fault,
            lasts: until.mul_f64(SHORTEST_FRACTION.powf(random.unit().powi(skew))),
            delay: round_to_millis(
                TOLERATED_DELAY.as_secs_f64() * SHORTEST_DELAY_FRACTION.powf(random.unit()),
            ),
            to_all: random.below(2) == 0,
            recurs: false,
        }
    }
}

/// Chooses the target that was chosen least for its weight.
fn least_chosen<'a>(
    targets: impl Iterator<Item = &'a mut Target>,
    random: &mut SplitMix64,
) -> Option<&'a mut Target> {
    let rank = |target: &'a mut Target| {
        ((f64::from(target.chosen) + random.unit()) / weight(target.fault, target.point), target)
    };
    targets.map(rank).min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, target)| target)
}

/// All targets of a hunt.
pub struct Targets<'a> {
    generator: &'a FaultGenerator,
    known: BTreeSet<PointKind>,
    /// Injection points of the first run, which most runs have.
    usual: Vec<Target>,
    /// Injection points that only later runs have shown, such as those of a recovery.
    rare: Vec<Target>,
}

impl<'a> Targets<'a> {
    /// Begins with the injection points of the first run.
    pub fn new(generator: &'a FaultGenerator, first: &TestCase, points: &[(PointKind, u32)]) -> Targets<'a> {
        let mut targets = Targets { generator, known: BTreeSet::new(), usual: Vec::new(), rare: Vec::new() };
        targets.learn(first, points);
        targets.usual = std::mem::take(&mut targets.rare);
        targets
    }

    pub fn learn(&mut self, case: &TestCase, points: &[(PointKind, u32)]) {
        let case = Rc::new(case.clone());
        for &(point, count) in points {
            if self.known.len() < MAX_KINDS && self.known.insert(point) {
                let faults = self.generator.kinds.iter().filter(|&&fault| weight(fault, point) > 0.0);
                self.rare.extend(faults.map(|&fault| Target {
                    point,
                    fault,
                    shown_by: case.clone(),
                    count,
                    chosen: 0,
                }));
            }
        }
    }

    /// Chooses targeted faults for a new run.
    pub fn usual_faults(&mut self, random: &mut SplitMix64) -> Vec<TargetedFault> {
        let mut targeted: Vec<TargetedFault> = Vec::new();
        // Faults of different kinds often undo each other: a restart ends the work that a pause has made late.
        let is_mixed = random.below(4) == 0;
        // Few targeted faults leave the quiet time that `check.eventually` needs, many try more injection points.
        for _ in 0..f64::from(MAX_TARGETED + 1).powf(random.unit()) as u32 {
            let fits = |target: &&mut Target| {
                is_mixed || targeted.first().is_none_or(|first| first.fault == target.fault)
            };
            let Some(target) = least_chosen(self.usual.iter_mut().filter(fits), random) else { break };
            let fault = target.draw(self.generator.until, random);
            // Replicas hide the loss of state at one node. So some restarts affect all nodes that pass the point next.
            let is_wave = fault.fault == FaultKind::Restart && random.below(3) == 0;
            let times = if is_wave { self.generator.nodes.min(MAX_TARGETED) } else { 1 };
            targeted.extend(std::iter::repeat_n(fault, times as usize));
        }
        targeted
    }

    /// Chooses faults that strike whenever a node takes one of a few steps. For example, each leader is cut off as soon as it has
    /// a new entry, or each node restarts after its vote.
    pub fn recurring_faults(&self, fault: FaultKind, random: &mut SplitMix64) -> Vec<TargetedFault> {
        let next = if fault == FaultKind::Restart { StepKind::Wait } else { StepKind::Send };
        let mut targets: Vec<&Target> =
            self.usual.iter().filter(|target| (target.fault, target.point.next) == (fault, next)).collect();
        let most = MAX_RECURRING_RATE * f64::from(self.generator.nodes) * self.generator.until.as_secs_f64();
        let fewest = targets.iter().map(|target| target.count).min().unwrap_or_default();
        targets.retain(|target| target.count <= fewest.max(most as u32));
        let lasts =
            self.generator.until.mul_f64(log_uniform(RECURRING_FRACTIONS.0, RECURRING_FRACTIONS.1, random));
        // Only few of the points for restarts follow an answer.
        let count = if fault == FaultKind::Restart {
            (targets.len() as u32 * 3).div_ceil(4)
        } else {
            1 + random.below(MAX_RECURRING_KINDS)
        };
        let chosen = some_of(0..targets.len(), count, random);
        let at = |index: usize| TargetedFault {
            point: targets[index].point,
            skip: 0,
            fault,
            lasts,
            delay: Duration::ZERO,
            to_all: true,
            recurs: true,
        };
        chosen.into_iter().map(at).collect()
    }

    /// Repeats the run that has shown a rare injection point, with a fault there.
    pub fn rare_case(&mut self, random: &mut SplitMix64) -> Option<TestCase> {
        let target = least_chosen(self.rare.iter_mut(), random)?;
        Some(TestCase {
            targeted: vec![target.draw(self.generator.until, random)],
            ..(*target.shown_by).clone()
        })
    }
}
