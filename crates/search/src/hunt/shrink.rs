//! Shrinks a failing run: fewer fault events, fewer instances, less time. A part is removed for good if the
//! same check is still violated without it (delta debugging). Removal alone stops early, because each removed
//! event shifts all later ones, and five lost messages never become the one pause with the same effect. So
//! the shrinker also tries runs with fewer faults and other seeds.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_engines::failure::Failure;
use splay_model::faults::{Fault, LinkSet};
use splay_model::script::{FaultRule, NodeGroup, NodeSelector, RuleTime, Script};
use splay_model::seed::Purpose;
use splay_runtime::host::VERDICT;

use super::generate::{FaultGenerator, is_twin, listed_nodes, node_set};
use super::messages::RunOutcome;
use super::pool::{FinishedRun, RunId, RunnerPool};
use super::search::{counts_as_violation, smallest_cluster};
use super::targets::TargetedFault;
use super::{SearchControl, TestCase};
use crate::monitor::{FoundViolation, LostPacket};

const MAX_RUNS: u32 = 1000;

/// The shrinker stops trying random runs after this many without progress.
const MAX_IDLE_RUNS: u32 = 150;

/// Random runs per batch.
const BATCH_RUNS: u32 = 50;

/// Numbers of injection points that pass before a single targeted fault is injected.
const EARLY_POINTS: [u32; 8] = [0, 1, 2, 3, 4, 6, 9, 14];

const MAX_ROUNDS: u32 = 3;

/// Of up to this number of rules, each is tried alone and moved by these fractions of its duration.
const MAX_MOVED_RULES: usize = 3;
const SHIFTS: [f64; 8] = [-0.125, -0.25, -0.375, -0.5, -0.75, -1.0, 0.25, 0.5];

/// A smaller number of instances changes the whole run, so several seeds are tried for each number.
const SEEDS_PER_SIZE: u64 = 6;

/// With more lost messages than this, single ones are not removed.
const MAX_DROP_RULES: usize = 800;

/// Faults that are shorter are not shortened.
const MIN_SHRINKABLE: Duration = Duration::from_millis(4);

/// Scripts have times in microseconds: a rule around a message covers this much before and after it.
const DROP_MARGIN: Duration = Duration::from_micros(1);

/// The words of a message that contain no digit.
fn words(message: &str) -> impl Iterator<Item = &str> {
    message.split_whitespace().filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
}

/// The period that covers those of several rules.
fn whole_period(rules: &[FaultRule]) -> Option<RuleTime> {
    let periods = rules.iter().filter_map(|rule| match rule.when {
        RuleTime::During(from, to) => Some((from, to)),
        RuleTime::At(_) => None,
    });
    let (from, to) = periods.reduce(|whole, one| (whole.0.min(one.0), whole.1.max(one.1)))?;
    (rules.len() > 1).then_some(RuleTime::During(from, to))
}

pub struct Shrinker<'a> {
    pub pool: &'a mut RunnerPool,
    pub control: &'a SearchControl<'a>,
    /// The violation to preserve.
    pub found: FoundViolation,
    /// Fault events of the smallest run so far.
    pub events: u32,
    /// Fault events and virtual time of the first failing run. No run with more of either counts as smaller.
    pub most_events: u32,
    pub longest: Duration,
    pub generator: &'a FaultGenerator,
    /// Whether the user gave the faults; see [`counts_as_violation`].
    pub user_faults: bool,
    /// Whether the number of instances may change. Churn, groups and twins fix it.
    pub may_reduce_instances: bool,
    /// Runs so far, without those that started after the accepted one.
    pub runs: u32,
}

impl Shrinker<'_> {
    /// Returns the smallest failing run that was found. `targeted` were injected in the given one.
    pub fn shrink(&mut self, case: TestCase, targeted: &[TargetedFault]) -> Result<TestCase, Failure> {
        let max_limit = case.limit;
        let case = self.target_alone(case, targeted)?;
        let case = self.resolve_nodes(case)?;
        let plain = TestCase { latency: None, ..case.clone() };
        let case = if plain == case { case } else { self.try_cases(case, vec![plain])?.0 };
        let case = self.shorten_run(case)?;
        let mut case = self.remove_rules(case)?;
        for _ in 0..MAX_ROUNDS {
            let before = (self.events, case.instances);
            case = self.reduce_instances(case)?;
            case = self.try_simpler_runs(case, max_limit)?;
            case = self.isolate_messages(case)?;
            case = self.shorten_rules(case)?;
            // A shortened fault may have no effect any more.
            case = self.remove_rules(case)?;
            case = self.move_alone(case)?;
            if self.events <= 1 || (self.events, case.instances) == before {
                break;
            }
        }
        let case = self.merge_rules(case)?;
        let case = self.join_drops(case)?;
        self.shorten_run(case)
    }

    /// Tries each targeted fault without all other faults, the last one first. Removing rules does not find these runs,
    /// because the injection point then comes at another time.
    fn target_alone(&mut self, case: TestCase, targeted: &[TargetedFault]) -> Result<TestCase, Failure> {
        let mut candidates = Vec::new();
        let twins = case.script.faults.iter().filter(|rule| is_twin(&rule.fault)).cloned().collect();
        let bare = Script { faults: twins, ..Script::default() };
        let mut targeted = targeted.to_vec();
        targeted.dedup();
        for (latency, skip) in [None, case.latency].into_iter().cycle().zip(EARLY_POINTS) {
            candidates.extend(targeted.iter().rev().copied().map(|mut fault| {
                fault.skip = skip;
                let seed = case.seed.plus(skip.into());
                TestCase { seed, latency, script: bare.clone(), targeted: vec![fault], ..case.clone() }
            }));
        }
        Ok(self.try_cases(case, candidates)?.0)
    }

    /// Executes these runs. Returns the first in their order that violates the same check with at most `most`
    /// fault events.
    fn first_failing(
        &mut self,
        mut cases: Vec<TestCase>,
        most: u32,
    ) -> Result<Option<(TestCase, FoundViolation, u32)>, Failure> {
        cases.truncate(MAX_RUNS.saturating_sub(self.runs) as usize);
        let mut in_progress: BTreeMap<RunId, usize> = BTreeMap::new();
        let (mut next, mut best) = (0, cases.len());
        let mut found = None;
        loop {
            while next < best && self.pool.has_idle() {
                in_progress.insert(self.pool.submit(cases[next].clone(), false), next);
                next += 1;
            }
            if self.control.is_interrupted() || !in_progress.values().any(|number| *number < best) {
                // Runs after the accepted one do not count: their number depends on the number of cores.
                self.runs += cases.len().min(best + 1) as u32;
                return Ok(found);
            }
            if let Some(FinishedRun { id, case, outcome }) = self.pool.next_outcome()?
                && let Some(number) = in_progress.remove(&id)
                && number < best
                && outcome.events.all() <= most.min(self.most_events)
                && outcome.now <= self.longest
                && let Some(same) = outcome.found.filter(|found| self.is_same(found, &case.script))
            {
                best = number;
                found = Some((case, same, outcome.events.all()));
            }
            self.control
                .show_progress(|| format!("shrinking: {} runs, {} fault events", self.runs, self.events));
        }
    }

    fn is_same(&self, found: &FoundViolation, script: &Script) -> bool {
        // All verdicts have one name, so their reasons tell them apart.
        let has_same_reason = found.name != VERDICT || words(&found.message).eq(words(&self.found.message));
        found.name == self.found.name
            && has_same_reason
            && counts_as_violation(found, script, self.user_faults)
    }

    /// Returns the first of `candidates` that violates the same check with no more fault events, else `case`.
    fn try_cases(&mut self, case: TestCase, candidates: Vec<TestCase>) -> Result<(TestCase, bool), Failure> {
        self.try_within(case, candidates, self.events)
    }

    fn try_within(
        &mut self,
        case: TestCase,
        candidates: Vec<TestCase>,
        most: u32,
    ) -> Result<(TestCase, bool), Failure> {
        Ok(match self.first_failing(candidates, most)? {
            Some((smaller, found, events)) => {
                (self.found, self.events) = (found, events);
                (smaller, true)
            }
            None => (case, false),
        })
    }

    /// Tries random runs with fewer faults until one violates the same check with fewer fault events.
    fn try_simpler_runs(&mut self, mut case: TestCase, max_limit: Duration) -> Result<TestCase, Failure> {
        let mut random = case.seed.stream(Purpose::Shrinking(self.runs));
        let mut idle = 0;
        while self.events > 1 && idle < MAX_IDLE_RUNS && self.runs < MAX_RUNS {
            let limit = (case.limit * 3 / 2).min(max_limit);
            // A longer fault than the search allows can break the same check for another reason.
            let until = limit.min(self.generator.until);
            let generator = FaultGenerator { until, ..self.generator.for_run(case.instances, &case.script) };
            // Half of them keep the seed: they equal the run up to the first changed fault.
            let candidates = (0..BATCH_RUNS).map(|number| TestCase {
                seed: case.seed.plus(u64::from(number % 2 * random.below(MAX_IDLE_RUNS))),
                script: generator.simplify(&case.script, &mut random),
                limit,
                ..case.clone()
            });
            let candidates = candidates.collect();
            let (smaller, better) = self.try_within(case, candidates, self.events - 1)?;
            case = smaller;
            idle = if better { 0 } else { idle + BATCH_RUNS };
            if better {
                case = self.shorten_run(case)?;
            }
        }
        Ok(case)
    }

    /// Executes a run and records its lost packets and its faults. `None`: the user interrupted the hunt.
    pub fn run_detailed(&mut self, case: &TestCase) -> Result<Option<RunOutcome>, Failure> {
        let mut run_id = None;
        while !self.control.is_interrupted() {
            if run_id.is_none() && self.pool.has_idle() {
                run_id = Some(self.pool.submit(case.clone(), true));
                self.runs += 1;
            }
            if let Some(FinishedRun { id, outcome, .. }) = self.pool.next_outcome()?
                && Some(id) == run_id
            {
                return Ok(Some(outcome));
            }
        }
        Ok(None)
    }

    /// Replaces random sets by the nodes that were drawn, and a repeated rule by one rule for each
    /// repetition.
    fn resolve_nodes(&mut self, case: TestCase) -> Result<TestCase, Failure> {
        if !self.user_faults {
            return Ok(case);
        }
        let Some(detail) = self.run_detailed(&case)?.and_then(|outcome| outcome.detail) else {
            return Ok(case);
        };
        let mut text = String::new();
        for period in &detail.faults {
            let when = match period.to {
                Some(to) if to > period.from => RuleTime::During(period.from, to),
                _ => RuleTime::At(period.from),
            };
            text.push_str(&format!("{when} {}\n", period.fault));
        }
        match Script::parse(&text) {
            Ok(script) => {
                let other = TestCase { script, ..case.clone() };
                Ok(self.try_cases(case, vec![other])?.0)
            }
            // A fault without a node cannot be written as a rule.
            Err(_) => Ok(case),
        }
    }

    /// Ends the run at the violation. A check that is only judged at the end is tried with earlier ends.
    fn shorten_run(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        if self.found.instance.is_some() {
            let millis = self.found.at.as_millis() as u64 + 1;
            let limit = Duration::from_millis(millis.div_ceil(10) * 10).min(case.limit);
            return Ok(self.try_cases(case.clone(), vec![TestCase { limit, ..case }])?.0);
        }
        for _ in 0..4 {
            let eighths = (1..8).map(|part| case.limit * part / 8);
            let rounded = eighths.map(|limit| Duration::from_millis(limit.as_millis() as u64 / 10 * 10));
            let candidates = rounded.filter(|limit| !limit.is_zero() && *limit < case.limit);
            let candidates = candidates.map(|limit| TestCase { limit, ..case.clone() }).collect();
            let (smaller, better) = self.try_cases(case, candidates)?;
            case = smaller;
            if !better {
                break;
            }
        }
        Ok(case)
    }

    /// Removes rules, in groups first and then one by one.
    fn remove_rules(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        let mut parts = 1;
        while !case.script.faults.is_empty() {
            let rules = case.script.faults.len();
            let size = rules.div_ceil(parts);
            let without = |start: usize| {
                let mut other = case.clone();
                other.script.faults.drain(start..rules.min(start + size));
                // Other rules may name a twin that is gone.
                other.script =
                    without_nodes_above(&other.script, other.instances + other.script.twin_count());
                other
            };
            let candidates = (0..rules).step_by(size).map(without).collect();
            let (smaller, better) = self.try_cases(case, candidates)?;
            case = smaller;
            if better {
                parts = parts.saturating_sub(1).max(2).min(case.script.faults.len().max(1));
            } else if size == 1 {
                break;
            } else {
                parts = (parts * 2).min(rules);
            }
        }
        Ok(case)
    }

    /// Tries each rule alone at nearby times. Other rules may only delay the run until this one hits.
    fn move_alone(&mut self, case: TestCase) -> Result<TestCase, Failure> {
        let (twins, rules): (Vec<FaultRule>, Vec<FaultRule>) =
            case.script.faults.iter().cloned().partition(|rule| is_twin(&rule.fault));
        if !(2..=MAX_MOVED_RULES).contains(&rules.len()) {
            return Ok(case);
        }
        let moved = rules.iter().flat_map(|rule| SHIFTS.into_iter().filter_map(|shift| moved(rule, shift)));
        let candidates = moved.map(|rule| {
            let faults = twins.iter().cloned().chain([rule]).collect();
            TestCase { script: Script { faults, ..case.script.clone() }, ..case.clone() }
        });
        let candidates = candidates.collect();
        Ok(self.try_cases(case, candidates)?.0)
    }

    fn reduce_instances(&mut self, case: TestCase) -> Result<TestCase, Failure> {
        if !self.may_reduce_instances {
            return Ok(case);
        }
        let few = |instances: &u32| *instances < 8 || instances.is_power_of_two();
        // Too few instances for a quorum miss every deadline.
        let fewest =
            if self.found.within.is_some() { smallest_cluster(self.pool.generator.nodes) } else { 1 };
        let smaller = (fewest..case.instances).filter(few);
        let candidates = smaller.flat_map(|instances| {
            let script = without_nodes_above(&case.script, instances);
            let (case, seeds) = (&case, 0..SEEDS_PER_SIZE);
            seeds.map(move |more| TestCase {
                instances,
                seed: case.seed.plus(more),
                script: script.clone(),
                limit: case.limit * 2,
                ..case.clone()
            })
        });
        let candidates = candidates.collect();
        let (case, better) = self.try_cases(case, candidates)?;
        if better { self.shorten_run(case) } else { Ok(case) }
    }

    /// Replaces rules that lose messages by one rule for each lost message, then removes as many of these as
    /// possible. If none can be removed, the original rules stay: they are shorter.
    fn isolate_messages(&mut self, case: TestCase) -> Result<TestCase, Failure> {
        let loses =
            |rule: &&FaultRule| matches!(rule.fault, Fault::Loss(..) | Fault::Drop(_) | Fault::Partition(_));
        // The sides of two twins explain more than their lost messages.
        if !case.script.faults.iter().any(|rule| loses(&rule)) || case.script.twin_count() > 0 {
            return Ok(case);
        }
        let Some(detail) = self.run_detailed(&case)?.and_then(|outcome| outcome.detail) else {
            return Ok(case);
        };
        let during = |lost: &LostPacket| {
            let mut times = case.script.faults.iter().filter(loses).flat_map(FaultRule::times);
            times.any(|(from, to)| from <= lost.left && to.is_none_or(|to| lost.left < to))
        };
        let mut faults: Vec<FaultRule> =
            case.script.faults.iter().filter(|rule| !loses(rule)).cloned().collect();
        let mut drops: Vec<FaultRule> =
            detail.lost.iter().filter(|lost| during(lost)).map(drop_rule).collect();
        drops.dedup();
        if drops.len() > MAX_DROP_RULES {
            return Ok(case);
        }
        faults.extend(drops);
        let before = (self.found.clone(), self.events);
        let other = TestCase { script: Script { faults, ..case.script.clone() }, ..case.clone() };
        let (other, same) = self.try_cases(case.clone(), vec![other])?;
        if !same {
            return Ok(case);
        }
        let other = self.remove_rules(other)?;
        if self.events == before.1 {
            (self.found, self.events) = before;
            return Ok(case);
        }
        Ok(other)
    }

    /// Merges rules with the same fault into one rule over the whole time, if that adds no fault events.
    fn merge_rules(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        let mut index = 0;
        while let Some(rule) = case.script.faults.get(index).cloned() {
            let (same, mut faults): (Vec<FaultRule>, Vec<FaultRule>) =
                case.script.faults.iter().cloned().partition(|other| other.fault == rule.fault);
            if let Some(when) = whole_period(&same) {
                faults.insert(index.min(faults.len()), FaultRule { when, ..rule });
                let script = Script { faults, ..case.script.clone() };
                case = self.try_cases(case.clone(), vec![TestCase { script, ..case }])?.0;
            }
            index += 1;
        }
        Ok(case)
    }

    /// Tells lost messages of one node as a partition, if that has the same effect: people understand it sooner than five
    /// drops. It may lose some more messages.
    fn join_drops(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        for node in 1..=case.instances {
            let is_of_node = |rule: &FaultRule| match (&rule.fault, rule.when) {
                (Fault::Drop(LinkSet { from, to, .. }), RuleTime::During(..)) => {
                    [from, to].into_iter().any(|nodes| listed_nodes(nodes) == [node])
                }
                _ => false,
            };
            let (drops, mut faults): (Vec<FaultRule>, Vec<FaultRule>) =
                case.script.faults.iter().cloned().partition(is_of_node);
            if let Some(when) = whole_period(&drops) {
                let fault = Fault::Partition(vec![node_set([node]), NodeSelector::Rest]);
                faults.push(FaultRule::new(when, fault));
                let script = Script { faults, ..case.script.clone() };
                let most = self.events.saturating_mul(2);
                case = self.try_within(case.clone(), vec![TestCase { script, ..case }], most)?.0;
            }
        }
        Ok(case)
    }

    /// Halves the duration of each fault as often as possible.
    fn shorten_rules(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        for index in 0..case.script.faults.len() {
            while let RuleTime::During(from, to) = case.script.faults[index].when
                && to - from > MIN_SHRINKABLE
            {
                let quarter = Duration::from_millis((to - from).as_millis() as u64 / 4);
                let (early, late) = (from + quarter, to - quarter);
                let parts = [(from, from + 2 * quarter), (from + 2 * quarter, to), (early, to), (from, late)];
                // A fault at a step keeps its beginning.
                let can_move = case.script.faults[index].before_step.is_none();
                let parts = parts.into_iter().filter(|(begin, _)| can_move || *begin == from);
                let parts = parts.map(|(from, to)| RuleTime::During(from, to));
                let candidates = parts.map(|when| {
                    let mut other = case.clone();
                    other.script.faults[index].when = when;
                    other
                });
                let candidates = candidates.collect();
                let (smaller, better) = self.try_cases(case, candidates)?;
                case = smaller;
                if !better {
                    break;
                }
            }
        }
        Ok(case)
    }
}

/// A rule that is later by a fraction of its duration; `None`: it is too short, or would begin before the run.
fn moved(rule: &FaultRule, fraction: f64) -> Option<FaultRule> {
    let RuleTime::During(from, to) = rule.when else { return None };
    let length = to - from;
    let shift = Duration::from_millis(length.mul_f64(fraction.abs()).as_millis() as u64);
    let from = if fraction < 0.0 { from.checked_sub(shift)? } else { from + shift };
    let when = RuleTime::During(from, from + length);
    (length > MIN_SHRINKABLE).then(|| FaultRule { when, before_step: None, ..rule.clone() })
}

/// A rule that drops this message.
fn drop_rule(lost: &LostPacket) -> FaultRule {
    let micros = Duration::from_micros(lost.left.as_micros() as u64);
    let between = LinkSet { from: node_set([lost.from]), to: node_set([lost.to]), both_ways: false };
    FaultRule::new(
        RuleTime::During(micros.saturating_sub(DROP_MARGIN), micros + DROP_MARGIN),
        Fault::Drop(between),
    )
}

/// The script without nodes above `instances`.
fn without_nodes_above(script: &Script, instances: u32) -> Script {
    let keep = |set: &NodeSelector| match set {
        NodeSelector::Numbers(ranges) if ranges.iter().any(|(_, last)| *last > instances) => {
            let left: Vec<u32> = listed_nodes(set).into_iter().filter(|&node| node <= instances).collect();
            if left.is_empty() { Err(()) } else { Ok(node_set(left)) }
        }
        set => Ok(set.clone()),
    };
    let rules = script.faults.iter().filter_map(|rule| {
        let fault = rule.fault.try_map(keep).ok()?;
        Some(FaultRule { fault, ..rule.clone() })
    });
    let groups = script.groups.iter().filter_map(|group| {
        let nodes = keep(&group.nodes).ok()?;
        Some(NodeGroup { nodes, ..group.clone() })
    });
    Script { faults: rules.collect(), groups: groups.collect(), ..script.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_of_missing_nodes_go() {
        let script = Script::parse("at 1s crash {3, 5}\nat 2s crash {5}\nat 3s loss 5%\n").unwrap();
        let text = "at 1s crash {3}\nat 3s loss 5% between all and all\n";
        assert_eq!(without_nodes_above(&script, 3).to_string(), text);
    }

    #[test]
    fn a_message_is_dropped_at_its_instant() {
        let lost = LostPacket { left: Duration::from_nanos(3_200_000_400), from: 1, to: 2 };
        assert_eq!(drop_rule(&lost).to_string(), "from 3.199999s to 3.200001s drop from {1} to {2}");
    }
}
