//! The search: executes the runs of the planner, and decides when to stop. A run depends on its number and on the results of
//! runs at least [`LEARNING_DELAY`] before it, never on which runner was faster. So a command makes the same
//! runs on any number of cores.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use splay_common::failure::Failure;
use splay_model::script::{FaultRule, Script};
use splay_report::checks::{Check, CheckKind, CheckState, Checks, Deadline, Gap};
use splay_reporters::check_results::VerdictState;
use splay_reporters::warnings::warn;
use splay_simulator::dissect::points::PointKind;

use super::evidence::HuntEvidence;
use super::kind::{FaultKind, narrowest_kind};
use super::messages::RunOutcome;
use super::plan::HuntPlan;
use super::planner::{Planner, counts_as_violation};
use super::pool::{FinishedRun, RunId, RunnerPool};
use super::targets::{MAX_KINDS, MAX_TARGETED, TargetedFault};
use super::{SearchControl, TestCase, note};
use crate::monitor::FoundViolation;

/// Number of runs after which a result influences the choice of new ones. It limits the useful number of
/// cores.
pub const LEARNING_DELAY: u64 = 64;

pub struct Search<'a> {
    pub planner: Planner<'a>,
    /// Greatest number of runs.
    pub runs: u64,
    /// Real time after which no run begins.
    pub budget: Option<Duration>,
}

/// Totals of all runs.
#[derive(Debug, Default)]
pub struct SearchStats {
    pub runs: u64,
    pub virtual_time: Duration,
    /// The kinds of injection points that the runs reached. `hunt.json` calls them states.
    pub states: BTreeSet<PointKind>,
    /// The checks of all runs together.
    pub checks: Checks,
    /// Number of runs in which a fault has excused a missed deadline of `check.eventually`.
    pub excused: u64,
    /// Number of runs that ended before the nodes had to agree.
    pub unagreed: u64,
    /// Number of instances that end by themselves in the run without generated faults.
    pub usual_ends: u32,
    /// Number of runs in which more of them did, and so escaped a convergence check.
    pub deserted: u64,
    /// By the name of a check and a gap that faults have caused: the number of runs. Other runs hide these gaps in `checks`.
    pub weakened: BTreeMap<(String, Gap), u64>,
    pub evidence: HuntEvidence,
    /// Number of runs in which an instance failed or a thread died.
    pub failed: u64,
    /// The error of the first of them.
    pub first_error: Option<String>,
    /// Number of runs in which `proof.judge` gave its verdict.
    pub verdicts: u64,
    /// Number of runs with permanent faults.
    pub permanent: u64,
    /// Number of those in which a check of progress held.
    pub permanent_progress: u64,
    /// The program has such a check.
    pub awaits_progress: bool,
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
    /// The kinds of the rules that began in some run.
    pub tried: BTreeSet<FaultKind>,
    /// Runs that reached new states.
    pub productive: Vec<TestCase>,
    /// The warnings about SPLAY's own bounds so far.
    pub thresholds: BTreeSet<String>,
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

impl Search<'_> {
    /// Executes runs until one violates a check, all are done or the user stops the search.
    pub fn run(
        mut self,
        pool: &mut RunnerPool,
        stats: &mut SearchStats,
        control: &SearchControl<'_>,
    ) -> Result<Option<FailingRun>, Failure> {
        let begun = Instant::now();
        let (mut next, mut learned, mut last) = (0, 0, self.runs);
        let mut in_progress: BTreeMap<RunId, u64> = BTreeMap::new();
        let mut made: BTreeMap<u64, (TestCase, RunOutcome)> = BTreeMap::new();
        let mut failing: Option<FailingRun> = None;
        loop {
            while next < last && pool.has_idle() {
                if learned + LEARNING_DELAY <= next {
                    let Some((case, outcome)) = made.remove(&learned) else { break };
                    self.planner.learn(&case, &outcome);
                    learned += 1;
                }
                in_progress.insert(pool.submit(self.planner.case(next), false), next);
                next += 1;
            }
            if self.budget.is_some_and(|budget| begun.elapsed() >= budget) {
                last = last.min(next);
            }
            // An earlier run that is still under way may violate a check too; the first one counts.
            if control.is_interrupted() || !in_progress.values().any(|number| *number < last) {
                return Ok(failing);
            }
            if let Some(FinishedRun { id, case, outcome }) = pool.next_outcome()?
                && let Some(number) = in_progress.remove(&id).filter(|number| *number < last)
            {
                let counts = |found: &&FoundViolation| {
                    counts_as_violation(
                        found,
                        &case.script,
                        pool.settings.own_faults.as_ref(),
                        &pool.settings.generator.limits,
                    )
                };
                if let Some(found) = outcome.found.as_ref().filter(counts) {
                    last = number + 1;
                    let targeted =
                        outcome.injections.injected.iter().filter_map(|(fault, _)| *fault).collect();
                    failing =
                        Some(FailingRun { run: last, case: case.clone(), found: found.clone(), targeted });
                }
                made.insert(number, (case, outcome));
            }
            while let Some((case, outcome)) = made.get(&stats.runs).filter(|_| stats.runs < last) {
                let is_failing = failing.as_ref().is_some_and(|failing| failing.run == stats.runs + 1);
                stats.add(case, outcome, is_failing);
                stats.add_kinds(case, outcome, pool.settings.own_faults.as_ref());
            }
            control.show_progress(|| stats.line(begun.elapsed()));
        }
    }
}

impl SearchStats {
    pub fn new(plan: &HuntPlan) -> SearchStats {
        let mut stats = SearchStats {
            usual_ends: plan.first.finished,
            awaits_progress: plan.awaits_progress,
            ..SearchStats::default()
        };
        // The search makes the first run again, but a runner reports each event only once.
        stats.add_seen(1, &plan.first.seen);
        stats
    }

    /// Adds the next run, in the order of their numbers.
    fn add(&mut self, case: &TestCase, outcome: &RunOutcome, is_failing: bool) {
        self.sizes.insert(case.instances);
        self.runs += 1;
        self.virtual_time += outcome.now;
        let before = self.states.len();
        self.states.extend(outcome.injections.points.iter().map(|(kind, _)| kind));
        if self.states.len() > before {
            self.growth.push((self.runs, self.states.len()));
            self.productive.push(case.clone());
        }
        self.warn_of_thresholds(outcome);
        self.note_short_wave(case, outcome);
        self.add_seen(self.runs, &outcome.seen);
        outcome.fault_kinds.iter().for_each(|kind| *self.faults.entry(kind.clone()).or_default() += 1);
        // A missed deadline that doesn't count is no violation.
        for check in outcome.checks.iter().filter(|check| is_failing || check.state != CheckState::Violated) {
            self.checks.add(check.clone());
        }
        for check in outcome.checks.iter() {
            if let Some(
                gap @ (Gap::Abandoned
                | Gap::Restarted
                | Gap::LostMemory
                | Gap::LackedNode
                | Gap::StoppedEarly
                | Gap::NodeFailed
                | Gap::RestartFailed
                | Gap::NotRecovered),
            ) = check.gap
            {
                *self.weakened.entry((check.name.clone(), gap)).or_default() += 1;
            }
        }
        self.evidence.add(self.runs, outcome);
        let is_late =
            outcome.found.as_ref().is_some_and(|found| found.kind.row().deadline == Some(Deadline::Progress));
        self.excused += u64::from(outcome.excuses_eventually || is_late && !is_failing);
        let convergences = || outcome.checks.iter().filter(|check| check.kind.awaits_convergence());
        let is_unagreed =
            convergences().any(|check| matches!(check.gap, Some(Gap::TimeLimit | Gap::Excused)));
        let may_desert = convergences().next().is_some() && outcome.verdict == VerdictState::Absent;
        self.deserted += u64::from(may_desert && outcome.finished > self.usual_ends);
        let has_verdict = outcome.verdict == VerdictState::Given;
        self.unagreed += u64::from(is_unagreed && !has_verdict && outcome.found.is_none());
        if let Some((_, error)) = &outcome.failure {
            self.failed += 1;
            self.first_error.get_or_insert_with(|| error.clone());
        }
        if case.script.core().is_some() {
            let mut held = outcome.checks.in_state(CheckState::Held);
            self.permanent += 1;
            self.permanent_progress += u64::from(held.any(|check| check.kind.demands_progress()));
        }
        self.verdicts += u64::from(has_verdict);
        if let Some(history) = outcome.undecided.first() {
            if self.undecided == 0 {
                note(&format!("in the first such run, {history}"));
            }
            self.undecided += 1;
        }
    }

    fn warn_of_thresholds(&mut self, outcome: &RunOutcome) {
        let mut texts: Vec<&str> = outcome.thresholds.iter().map(String::as_str).collect();
        if outcome.injections.has_ignored_points || self.states.len() > MAX_KINDS {
            texts.push(
                "the program has so many kinds of messages or files that the hunt injects no faults \
                 between some of its steps; keep data out of their names",
            );
        }
        for text in texts {
            if self.thresholds.insert(text.to_owned()) {
                warn(text);
            }
        }
    }

    /// A wave of restarts that has used up its faults would have gone on to further nodes.
    fn note_short_wave(&mut self, case: &TestCase, outcome: &RunOutcome) {
        let injected = || outcome.injections.injected.iter().filter_map(|(fault, _)| *fault);
        let is_used_up = |wave: TargetedFault| {
            wave.fault == FaultKind::Restart
                && !wave.recurs
                && injected().filter(|other| *other == wave).count() >= MAX_TARGETED as usize
        };
        if case.instances > MAX_TARGETED && injected().any(is_used_up) {
            let text = format!(
                "the hunt restarts at most {MAX_TARGETED} nodes between the same two steps of the program"
            );
            if self.thresholds.insert(text.clone()) {
                note(&text);
            }
        }
    }

    /// Adds the kinds of the rules that began in a run. `own` is the script of `--faults`.
    fn add_kinds(&mut self, case: &TestCase, outcome: &RunOutcome, own: Option<&Script>) {
        let begun = case.script.faults.iter().filter(|rule| rule.when.start() <= outcome.now);
        let kind_of = |rule: &FaultRule| match narrowest_kind(&rule.fault) {
            // A scripted restart of several nodes needn't include all of them.
            Some(FaultKind::Blackout) if own.is_some_and(|own| own.faults.contains(rule)) => {
                Some(FaultKind::Restart)
            }
            kind => kind,
        };
        let kinds: BTreeSet<FaultKind> = begun.filter_map(kind_of).collect();
        if kinds.contains(&FaultKind::Blackout) {
            *self.faults.entry(FaultKind::Blackout.name()).or_default() += 1;
        }
        self.tried.extend(kinds);
    }

    /// Adds what a run has reached.
    fn add_seen(&mut self, run: u64, seen: &[String]) {
        for label in seen {
            let first = self.seen.entry(label.clone()).or_insert(run);
            *first = run.min(*first);
        }
    }

    /// Judges the checks by all runs together. `first` is the run without generated faults. `verdict`: why no verdict was taken.
    pub fn conclude(&mut self, first: &Checks, verdict: Option<Gap>) {
        let is_complete = !self.checks.has(CheckState::Violated);
        for Check { name, kind, state, gap, .. } in Vec::from(self.checks.clone()) {
            match (kind, verdict) {
                _ if state == CheckState::Violated => {}
                _ if kind.row().must_be_reached && gap.is_some() && is_complete => {
                    self.checks.replace(Check::violated(&name, kind, &Gap::NotReached.to_string()));
                }
                (CheckKind::Verdict, Some(gap)) => self.checks.replace(Check::with_gap(&name, kind, gap)),
                _ => {}
            }
        }
        // A fault that kills the instances that give up, or that never take part, doesn't make the program right.
        let is_inherent = |check: &&Check| {
            matches!(check.gap, Some(Gap::Abandoned | Gap::FewNodes | Gap::Unanswered))
                || crate::unchecked::is_met_by_few(check)
        };
        for check in first.iter().filter(|check| is_complete && is_inherent(check)) {
            // If the other runs have the same gap, their evidence counts too.
            let is_same =
                |all: &Check| (&all.name, all.kind, all.gap) == (&check.name, check.kind, check.gap);
            if !self.checks.iter().any(is_same) || crate::unchecked::is_met_by_few(check) {
                self.checks.replace(check.clone());
            }
        }
    }

    /// Declared states that no run reached.
    pub fn unreached(&self) -> impl Iterator<Item = &String> {
        let violated = self.checks.in_state(CheckState::Violated);
        violated.filter(|check| check.kind.row().must_be_reached).map(|check| &check.name)
    }

    fn line(&self, taken: Duration) -> String {
        format!(
            "{} runs, {:.0} s of virtual time, {:.1} runs/s",
            self.runs,
            self.virtual_time.as_secs_f64(),
            self.runs as f64 / taken.as_secs_f64().max(1e-6)
        )
    }
}
