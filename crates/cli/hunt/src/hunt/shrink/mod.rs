//! Shrinks a failing run: fewer rules, fewer fault events, fewer instances, less time. A part is removed for good if the
//! same check is still violated without it (delta debugging). Removal alone stops early, because each removed
//! event shifts all later ones, and five lost messages never become the one pause with the same effect. So
//! the shrinker also tries runs with fewer faults and other seeds.
//!
//! A hunt reduces a failing run while the same condition is still violated. The result never has more
//! instances, rules, fault events or virtual time than the first failing run. It first tries each targeted
//! fault alone, and replaces random nodes in rules by the nodes that were chosen. Then it tries less time,
//! fewer rules (delta debugging) and fewer instances, each number with up to six seeds. A missed deadline or
//! a wrong verdict keeps a majority of the instances, and at least three. It also tries shorter faults, each
//! fault alone at nearby times, and single lost messages instead of a rule that loses many, if a few of them
//! suffice. From a long script it cuts out stretches of time.
//!
//! Generated runs lack some rules, and have a fault of one node near the time of a removed one. Half of them
//! have other seeds. Lost messages of one node become a partition if that breaks the same condition.
//! Shrinking keeps the reason that a verdict or a condition gives, except for words that contain digits, and the line of an error.
//! It never goes to a number of instances with which a run fails without faults, unless the first run had none either.

mod drops;
mod rules;

use std::collections::BTreeMap;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_model::script::{FaultRule, NodeGroup, NodeSelector, RuleTime, Script};
use splay_model::seed::Purpose;
use splay_runtime::host::{CheckKind, NO_FAILURE, VERDICT};

use super::blackout::is_blackout;
use super::generate::{FaultGenerator, is_twin, listed_nodes, node_set};
use super::kind::FaultKind;
use super::messages::RunOutcome;
use super::planner::{counts_as_violation, smallest_cluster};
use super::pool::{FinishedRun, RunId, RunnerPool};
use super::targets::TargetedFault;
use super::{SearchControl, TestCase};
use crate::monitor::FoundViolation;

const MAX_RUNS: u32 = 1000;

/// The shrinker stops trying random runs after this many without progress.
const MAX_IDLE_RUNS: u32 = 150;

/// Random runs per batch.
const BATCH_RUNS: u32 = 50;

/// Numbers of injection points that pass before a single targeted fault is injected.
const EARLY_POINTS: [u32; 8] = [0, 1, 2, 3, 4, 6, 9, 14];

const MAX_ROUNDS: u32 = 3;

/// A run with this many fault events explains little, so it's worth all rounds if none of the events has been removed yet.
const MANY_EVENTS: u32 = 100;

/// Of up to this number of rules, each is tried alone and moved by these fractions of its duration.
const MAX_MOVED_RULES: usize = 3;
const SHIFTS: [f64; 8] = [-0.125, -0.25, -0.375, -0.5, -0.75, -1.0, 0.25, 0.5];

/// A smaller number of instances changes the whole run, so several seeds are tried for each number.
const SEEDS_PER_SIZE: u64 = 6;

/// Faults that are shorter are not shortened.
const MIN_SHRINKABLE: Duration = Duration::from_millis(4);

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
    /// Fault events, rules and virtual time of the first failing run. No run with more of any counts as smaller.
    pub most_events: u32,
    pub most_rules: usize,
    pub longest: Duration,
    pub generator: &'a FaultGenerator,
    /// Whether the user gave the faults.
    pub user_faults: bool,
    /// Whether the number of instances may change. Churn, groups and twins fix it.
    pub may_reduce_instances: bool,
    /// Runs so far, without those that started after the accepted one.
    pub runs: u32,
    /// For each number of instances that was tried: whether a run without faults passes.
    pub passing_sizes: BTreeMap<u32, bool>,
}

impl Shrinker<'_> {
    /// Returns the smallest failing run that was found. `targeted` were injected in the given one.
    pub fn shrink(&mut self, case: TestCase, targeted: &[TargetedFault]) -> Result<TestCase, Failure> {
        let max_limit = case.limit;
        let case = self.target_alone(case, targeted, 0)?;
        let case = self.resolve_nodes(case)?;
        let plain = TestCase { latency: None, ..case.clone() };
        let case = if plain == case { case } else { self.try_cases(case, vec![plain])?.0 };
        let case = self.shorten_run(case)?;
        let case = self.remove_patterns(case)?;
        let case = self.remove_rules(case)?;
        let mut case = self.condense(case)?;
        for round in 1..=MAX_ROUNDS {
            let before = (self.events, case.instances);
            case = self.reduce_instances(case, max_limit)?;
            case = self.pause_instead(case)?;
            if self.events > 1 {
                case = self.target_alone(case, targeted, round)?;
            }
            case = self.try_simpler_runs(case, max_limit)?;
            case = self.isolate_messages(case)?;
            case = self.shorten_rules(case)?;
            // A shortened fault may have no effect any more.
            case = self.remove_rules(case)?;
            case = self.move_alone(case)?;
            // The next round tries other seeds, so it can succeed where this one has failed.
            let is_unshrunk = self.events >= self.most_events.max(MANY_EVENTS);
            if self.events <= 1 || (self.events, case.instances) == before && !is_unshrunk {
                break;
            }
        }
        let case = self.narrow_blackouts(case)?;
        let case = self.merge_rules(case)?;
        let case = self.join_drops(case)?;
        self.shorten_run(case)
    }

    /// Tries each targeted fault without all other faults, the last one first. Removing rules does not find these runs,
    /// because the injection point then comes at another time. Later rounds try the first point with other seeds,
    /// and every second one has restarts in place of crashes.
    fn target_alone(
        &mut self,
        case: TestCase,
        targeted: &[TargetedFault],
        round: u32,
    ) -> Result<TestCase, Failure> {
        let mut candidates = Vec::new();
        let twins = case.script.faults.iter().filter(|rule| is_twin(&rule.fault)).cloned().collect();
        let bare = Script { faults: twins, ..Script::default() };
        let is_last = |(index, fault): &(usize, &TargetedFault)| !targeted[index + 1..].contains(fault);
        let targeted: Vec<TargetedFault> =
            targeted.iter().enumerate().filter(is_last).map(|(_, fault)| *fault).collect();
        for (latency, skip) in [None, case.latency].into_iter().cycle().zip(EARLY_POINTS) {
            candidates.extend(targeted.iter().rev().copied().map(|mut fault| {
                (fault.skip, fault.recurs) = (if round == 0 { skip } else { 0 }, false);
                if round % 2 == 1 {
                    fault = fault.without_downtime(&self.generator.kinds);
                }
                let seed = case.seed.plus((skip + round * BATCH_RUNS).into());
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
        // All verdicts have one name, and so have all errors. An error begins with its file and line. One condition can also fail
        // for several reasons, which the program words differently.
        let (message, first) = (&found.message, &self.found.message);
        let has_same_reason = match found.name.as_str() {
            VERDICT => words(message).eq(words(first)),
            NO_FAILURE => message.split(": ").next() == first.split(": ").next(),
            _ if found.kind == CheckKind::Other || found.difference.is_some() => true,
            _ => words(message).eq(words(first)),
        };
        found.name == self.found.name
            && has_same_reason
            && counts_as_violation(
                found,
                script,
                self.pool.settings.own_faults.as_ref(),
                &self.generator.limits,
            )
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
            Ok(script) => self.try_expanded(case, script, self.most_rules),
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

    fn reduce_instances(&mut self, case: TestCase, max_limit: Duration) -> Result<TestCase, Failure> {
        if !self.may_reduce_instances {
            return Ok(case);
        }
        let few = |instances: &u32| *instances < 8 || instances.is_power_of_two();
        let fewest = match self.found.within {
            // Too few instances for a quorum miss every deadline.
            Some(_) => smallest_cluster(self.pool.settings.generator.nodes),
            None => 1,
        };
        let mut smaller = Vec::new();
        for instances in (fewest..case.instances).filter(few) {
            if self.most_rules == 0 || self.passes_without_faults(&case, instances, max_limit)? {
                smaller.push(instances);
            }
        }
        let candidates = smaller.into_iter().flat_map(|instances| {
            let scripts = [without_nodes_above(&case.script, instances), folded(&case.script, instances)];
            let (case, seeds) = (&case, 0..SEEDS_PER_SIZE);
            seeds.map(move |more| TestCase {
                instances,
                seed: case.seed.plus(more),
                script: scripts[more as usize % 2].clone(),
                limit: (case.limit * 2).min(max_limit),
                ..case.clone()
            })
        });
        let is_allowed = |other: &TestCase| {
            let (generator, rules) =
                (self.generator.for_run(other.instances, &other.script), &other.script.faults);
            // The user's own rules may exceed the limits, but only on the nodes that they name.
            let is_unmoved = || other.script == without_nodes_above(&case.script, other.instances);
            self.user_faults && is_unmoved()
                || generator.limits.allow(rules) && generator.keeps_quorums(rules)
        };
        let candidates = candidates.filter(is_allowed).collect();
        let (case, better) = self.try_cases(case, candidates)?;
        if better { self.shorten_run(case) } else { Ok(case) }
    }

    /// A size that fails without any fault may simply be too small for the program, such as one node for three copies.
    fn passes_without_faults(
        &mut self,
        case: &TestCase,
        instances: u32,
        limit: Duration,
    ) -> Result<bool, Failure> {
        if let Some(passes) = self.passing_sizes.get(&instances) {
            return Ok(*passes);
        }
        let calm = TestCase { instances, limit, script: Script::default(), latency: None, ..case.clone() };
        let passes = self.run_detailed(&calm)?.is_some_and(|outcome| outcome.found.is_none());
        self.passing_sizes.insert(instances, passes);
        Ok(passes)
    }

    /// Tries the restart of a single node in place of each blackout.
    fn narrow_blackouts(&mut self, mut case: TestCase) -> Result<TestCase, Failure> {
        for index in 0..case.script.faults.len() {
            let fault = &case.script.faults[index].fault;
            if !is_blackout(fault) || !self.generator.kinds.contains(&FaultKind::Restart) {
                continue;
            }
            let narrowed = (1..=case.instances.min(BATCH_RUNS)).filter_map(|node| {
                let mut other = case.clone();
                other.script.faults[index].fault = fault.try_map(|_| Ok::<_, ()>(node_set([node]))).ok()?;
                self.generator.limits.allow(&other.script.faults).then_some(other)
            });
            let candidates = narrowed.collect();
            case = self.try_cases(case, candidates)?.0;
        }
        Ok(case)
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

/// The script in which the remaining nodes get the faults of single nodes above `instances`.
fn folded(script: &Script, instances: u32) -> Script {
    let fold = |set: &NodeSelector| match listed_nodes(set)[..] {
        [node] => Ok(node_set([(node - 1) % instances + 1])),
        _ => Err(()),
    };
    let mut script = script.clone();
    for rule in script.faults.iter_mut().filter(|rule| rule.fault.is_of_nodes()) {
        rule.fault = rule.fault.try_map(fold).unwrap_or(rule.fault.clone());
    }
    without_nodes_above(&script, instances)
}

/// The script without nodes above `instances`. A rule goes if one of its sets or groups has no other nodes.
pub(super) fn without_nodes_above(script: &Script, instances: u32) -> Script {
    let mut groups: Vec<NodeGroup> = Vec::new();
    for group in &script.groups {
        if let Ok(nodes) = nodes_up_to(&group.nodes, instances, &groups) {
            groups.push(NodeGroup { nodes, ..group.clone() });
        }
    }
    let rules = script.faults.iter().filter_map(|rule| {
        let fault = rule.fault.try_map(|set| nodes_up_to(set, instances, &groups)).ok()?;
        Some(FaultRule { fault, ..rule.clone() })
    });
    Script { faults: rules.collect(), groups, ..script.clone() }
}

fn nodes_up_to(set: &NodeSelector, instances: u32, groups: &[NodeGroup]) -> Result<NodeSelector, ()> {
    match set {
        NodeSelector::Numbers(ranges) if ranges.iter().any(|(_, last)| *last > instances) => {
            let left: Vec<u32> = listed_nodes(set).into_iter().filter(|&node| node <= instances).collect();
            if left.is_empty() { Err(()) } else { Ok(node_set(left)) }
        }
        NodeSelector::Where(nodes, code) => {
            Ok(NodeSelector::Where(Box::new(nodes_up_to(nodes, instances, groups)?), code.clone()))
        }
        NodeSelector::Named(name) | NodeSelector::Random(_, Some(name))
            if groups.iter().all(|group| group.name != *name) =>
        {
            Err(())
        }
        set => Ok(set.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_of_missing_nodes_go() {
        let script = Script::parse("at 1s crash {3, 5}\nat 2s crash {5}\nat 3s loss 5%\n").unwrap();
        let text = "at 1s crash {3}\nat 3s loss 5% between all and all\n";
        assert_eq!(without_nodes_above(&script, 3).to_string(), text);
        let text = "group far = {4}\nat 1s crash 1 of far\nat 2s pause {3..4} where `x`\n";
        assert_eq!(
            without_nodes_above(&Script::parse(text).unwrap(), 3).to_string(),
            "at 2s pause {3} where `x`\n"
        );
    }
}
