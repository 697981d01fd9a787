//! The search: chooses each run and decides when to stop. A run depends on its number and on the results of
//! runs at least [`LEARNING_DELAY`] before it, never on which runner was faster. So a command makes the same
//! runs on any number of cores.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use splay_dissect::points::PointKind;
use splay_engines::failure::Failure;
use splay_engines::report::check_results::VerdictState;
use splay_model::script::Script;
use splay_model::seed::{Purpose, SplitMix64};

use super::generate::{FaultGenerator, active_periods, only_reorders};
use super::messages::RunOutcome;
use super::pool::{FinishedRun, RunId, RunnerPool};
use super::targets::{TargetedFault, Targets};
use super::twins::TwinChoice;
use super::{SearchControl, TestCase, note};
use crate::monitor::FoundViolation;

/// Number of runs after which a result influences the choice of new ones. It limits the useful number of
/// cores.
pub const LEARNING_DELAY: u64 = 64;

/// Fraction of the runs that vary an earlier run.
const MUTATION_FRACTION: f64 = 0.6;

/// The first runs have only faults at random times, which suffice for plain mistakes.
const UNTARGETED_RUNS: u64 = 40;

pub struct Search<'a> {
    /// The run without generated faults; its seed is the first one.
    pub start: TestCase,
    /// Whether the user gave the faults with `--faults`.
    pub user_faults: bool,
    pub generator: &'a FaultGenerator,
    /// Every second new script ends its faults by this time, so that the longest deadline is judged. The others use the whole
    /// time of faults, so that a deadline hides no later violation.
    pub early_end: Duration,
    pub twins: TwinChoice,
    /// Greatest number of runs.
    pub runs: u64,
    /// Real time after which no run begins.
    pub budget: Option<Duration>,
    /// Whether runs get other latencies than the first one.
    pub varies_latency: bool,
    /// Whether runs may have fewer instances than the first one.
    pub varies_size: bool,
    /// Runs of earlier hunts, which come first.
    pub kept: &'a [TestCase],
    /// The injection points of the first run.
    pub points: &'a [(PointKind, u32)],
}

/// Protocols that agree need three nodes.
const SMALLEST_CLUSTER: u32 = 3;

/// Latencies of runs. A constant one delivers packets in the order in which they were sent, and most faults of
/// protocols need another order.
pub const LATENCIES: [Option<&str>; 4] =
    [None, Some("uniform(5ms,60ms)"), Some("uniform(5ms,60ms)"), Some("uniform(1ms,300ms)")];

/// Totals of all runs.
#[derive(Debug, Default)]
pub struct SearchStats {
    pub runs: u64,
    pub virtual_time: Duration,
    /// Hashes of the states that the runs reached.
    pub states: BTreeSet<u64>,
    /// Names of the states that programs declared, and whether a run reached them.
    pub goals: BTreeMap<String, bool>,
    /// Whether a program checked anything.
    pub checks: bool,
    /// Number of runs in which `proof.judge` gave its verdict.
    pub verdicts: u64,
    /// Histories of operations, and whether an operation succeeded in any run.
    pub histories: BTreeMap<String, bool>,
    /// Number of runs with a history that was too long to check.
    pub undecided: u64,
    /// Events, and the number of the first run with each.
    pub seen: BTreeMap<String, u64>,
    /// Number of runs, and of states that they had reached, each time that it grew.
    pub growth: Vec<(u64, usize)>,
    /// Numbers of instances that runs had.
    pub sizes: BTreeSet<u32>,
    /// For each kind of fault, the number of runs in which it began.
    pub faults: BTreeMap<String, u64>,
    /// Runs that reached new states.
    pub productive: Vec<TestCase>,
}

/// A run that violates a check.
#[derive(Debug, Clone)]
pub struct FailingRun {
    /// Number of the run, from 1.
    pub run: u64,
    pub case: TestCase,
    pub found: FoundViolation,
    /// The targeted faults that were injected in it.
    pub targeted: Vec<TargetedFault>,
}

/// Runs that reached new states, and all states reached so far.
#[derive(Default)]
struct Corpus {
    seen: BTreeSet<u64>,
    cases: Vec<TestCase>,
}

impl Corpus {
    fn learn(&mut self, case: TestCase, outcome: &RunOutcome) {
        let before = self.seen.len();
        self.seen.extend(&outcome.states);
        if self.seen.len() > before {
            self.cases.push(case);
        }
    }
}

impl Search<'_> {
    /// Whether a violation counts: a state that must be reached within a time needs that time without faults.
    pub fn counts_as_violation(&self, found: &FoundViolation, script: &Script) -> bool {
        counts_as_violation(found, script, self.user_faults)
    }

    fn case(&self, number: u64, corpus: &Corpus, targets: &mut Targets<'_>) -> TestCase {
        let first = &self.start;
        if number == 0 {
            return first.clone();
        }
        if let Some(kept) = self.kept.get(number as usize - 1) {
            return kept.clone();
        }
        let mut random = first.seed.stream(Purpose::HuntRun(number));
        let plain = self.random_case(number, corpus, &mut random);
        if number < UNTARGETED_RUNS {
            return plain;
        }
        let targeted = match random.below(8) {
            0..4 => {
                let (seed, script) = (first.seed.plus(number), first.script.clone());
                Some(TestCase { seed, script, targeted: targets.usual_faults(&mut random), ..plain.clone() })
            }
            4 => Some(TestCase { targeted: targets.usual_faults(&mut random), ..plain.clone() }),
            5 => targets.rare_case(&mut random),
            _ => None,
        };
        targeted.filter(|case| !case.targeted.is_empty()).unwrap_or(plain)
    }

    /// A missed deadline does not count if faults began while it ran. Returns the run without them.
    fn without_excuse(&self, case: &TestCase, found: &FoundViolation) -> Option<TestCase> {
        let since = found.at.saturating_sub(found.within?);
        let mut calm = case.clone();
        calm.script.faults.retain(|rule| rule.when.start() < since);
        let has_cause = calm.script.faults.iter().any(|rule| !only_reorders(&rule.fault));
        (has_cause && calm != *case && self.counts_as_violation(found, &calm.script)).then_some(calm)
    }

    /// A run with new faults at random times, or a variation of an earlier run.
    fn random_case(&self, number: u64, corpus: &Corpus, random: &mut SplitMix64) -> TestCase {
        let first = &self.start;
        let seed = first.seed.plus(number);
        let latency =
            if self.varies_latency { LATENCIES[random.below(LATENCIES.len() as u32) as usize] } else { None };
        if corpus.cases.is_empty() || random.unit() >= MUTATION_FRACTION {
            let instances = self.cluster_size(random);
            let script = self.twins.vary(&first.script, random);
            let mut generator = self.generator.for_run(instances, &script);
            if number % 2 == 1 {
                generator.until = self.early_end;
            }
            let script = generator.add_rules(&script, random);
            return TestCase { seed, instances, script, latency, ..first.clone() };
        }
        // Prefer recent runs: they reached states that need more steps.
        let back = (random.unit().powi(2) * corpus.cases.len() as f64) as usize;
        let like = &corpus.cases[corpus.cases.len() - 1 - back];
        let generator = self.generator.for_run(like.instances, &like.script);
        let script = generator.mutate(&like.script, first.script.faults.len(), random);
        let seed = if random.below(3) == 0 { seed } else { like.seed };
        TestCase { seed, script, ..like.clone() }
    }

    /// Number of instances of a run: a quarter of the runs may have fewer than the user asks for, but a majority of them.
    fn cluster_size(&self, random: &mut SplitMix64) -> u32 {
        let most = self.start.instances;
        let least = smallest_cluster(most);
        if self.varies_size && least < most && random.below(4) == 0 {
            least + random.below(most - least)
        } else {
            most
        }
    }

    /// Executes runs until one violates a check, all are done or the user stops the search.
    pub fn run(
        &self,
        pool: &mut RunnerPool,
        stats: &mut SearchStats,
        control: &SearchControl<'_>,
    ) -> Result<Option<FailingRun>, Failure> {
        let begun = Instant::now();
        let mut corpus = Corpus::default();
        let mut follow_ups = Vec::new();
        let mut targets = Targets::new(self.generator, &self.start, self.points);
        let (mut next, mut learned, mut last) = (0, 0, self.runs);
        let mut in_progress: BTreeMap<RunId, u64> = BTreeMap::new();
        let mut made: BTreeMap<u64, (TestCase, RunOutcome)> = BTreeMap::new();
        let mut failing: Option<FailingRun> = None;
        loop {
            while next < last && pool.has_idle() {
                while learned + LEARNING_DELAY <= next
                    && let Some((case, outcome)) = made.remove(&learned)
                {
                    targets.learn(&case, &outcome.injections.points);
                    follow_ups.extend(
                        outcome
                            .excused
                            .as_ref()
                            .or(outcome.found.as_ref())
                            .and_then(|found| self.without_excuse(&case, found)),
                    );
                    corpus.learn(case, &outcome);
                    learned += 1;
                }
                if learned + LEARNING_DELAY <= next {
                    break;
                }
                let follow_up = follow_ups.pop_if(|_| next as usize > self.kept.len());
                let case = follow_up.unwrap_or_else(|| self.case(next, &corpus, &mut targets));
                in_progress.insert(pool.submit(case, false), next);
                next += 1;
            }
            // An earlier run that is still under way may violate a check too; the first one counts.
            if self.budget.is_some_and(|budget| begun.elapsed() >= budget) {
                last = last.min(next);
            }
            if control.is_interrupted() || !in_progress.values().any(|number| *number < last) {
                while let Some((case, outcome)) = made.remove(&learned) {
                    corpus.learn(case, &outcome);
                    learned += 1;
                }
                stats.productive = corpus.cases;
                return Ok(failing);
            }
            if let Some(FinishedRun { id, case, outcome }) = pool.next_outcome()?
                && let Some(number) = in_progress.remove(&id)
            {
                stats.sizes.insert(case.instances);
                stats.add(number + 1, &outcome);
                if let Some(found) =
                    outcome.found.as_ref().filter(|found| self.counts_as_violation(found, &case.script))
                    && number < last
                {
                    last = number;
                    let targeted = outcome.injections.injected.iter().map(|(fault, _)| *fault).collect();
                    failing = Some(FailingRun {
                        run: number + 1,
                        case: case.clone(),
                        found: found.clone(),
                        targeted,
                    });
                }
                made.insert(number, (case, outcome));
            }
            control.show_progress(|| stats.line(begun.elapsed()));
        }
    }
}

/// A majority of the instances that the user asks for, and at least three.
pub fn smallest_cluster(instances: u32) -> u32 {
    (instances / 2 + 1).max(SMALLEST_CLUSTER)
}

/// See [`Search::counts_as_violation`]. `user_faults`: the user gave the faults.
pub fn counts_as_violation(found: &FoundViolation, script: &Script, user_faults: bool) -> bool {
    let Some(within) = found.within.filter(|_| !user_faults) else { return true };
    let since = found.at.saturating_sub(within);
    let faults = script.faults.iter().filter(|rule| rule.fault.excuses_deadlines());
    let mut times = faults.flat_map(active_periods);
    !times.any(|(from, to)| from <= found.at && to.is_none_or(|to| to > since))
}

impl SearchStats {
    fn add(&mut self, run: u64, outcome: &RunOutcome) {
        self.runs += 1;
        self.virtual_time += outcome.now;
        let before = self.states.len();
        self.states.extend(&outcome.states);
        if self.states.len() > before {
            self.growth.push((self.runs, self.states.len()));
        }
        self.add_seen(run, &outcome.seen);
        outcome.fault_kinds.iter().for_each(|kind| *self.faults.entry(kind.clone()).or_default() += 1);
        self.checks |= outcome.checks;
        self.verdicts += u64::from(outcome.verdict == VerdictState::Given);
        if let Some(history) = outcome.undecided.first() {
            if self.undecided == 0 {
                note(&format!("in the first such run, {history}"));
            }
            self.undecided += 1;
        }
        for (name, succeeded) in &outcome.histories {
            *self.histories.entry(name.clone()).or_default() |= succeeded;
        }
        for (name, reached) in &outcome.goals {
            *self.goals.entry(name.clone()).or_default() |= reached;
        }
    }

    /// Adds what a run has reached.
    pub fn add_seen(&mut self, run: u64, seen: &[String]) {
        for label in seen {
            let first = self.seen.entry(label.clone()).or_insert(run);
            *first = run.min(*first);
        }
    }

    /// Declared states that no run reached.
    pub fn unreached(&self) -> impl Iterator<Item = &String> {
        self.goals.iter().filter(|(_, reached)| !**reached).map(|(name, _)| name)
    }

    fn line(&self, taken: Duration) -> String {
        format!(
            "{} runs, {:.0} s of virtual time, {} states, {:.1} runs/s",
            self.runs,
            self.virtual_time.as_secs_f64(),
            self.states.len(),
            self.runs as f64 / taken.as_secs_f64().max(1e-6)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_needs_time_without_faults() {
        let script = Script::parse("from 10s to 20s partition {1}\nfrom 0s to 60s delay 5ms\n").unwrap();
        let found = |at: u64, within: Option<u64>| FoundViolation {
            at: Duration::from_secs(at),
            instance: Some(1),
            name: "joined".to_owned(),
            message: String::new(),
            within: within.map(Duration::from_secs),
            ..FoundViolation::default()
        };
        assert!(counts_as_violation(&found(15, None), &script, false));
        assert!(counts_as_violation(&found(9, Some(9)), &script, false));
        assert!(!counts_as_violation(&found(25, Some(9)), &script, false));
        assert!(counts_as_violation(&found(30, Some(9)), &script, false));
        assert!(counts_as_violation(&found(25, Some(9)), &script, true));
    }
}
