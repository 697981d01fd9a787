//! Collects the reports of `splay.check` in one run: violations as they occur, and at the end the state of every check.
//! Pure: reports in, violations and states out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_history::Budget;
use splay_report::checks::{Check, CheckKind, CheckStage, Checks, Gap};
use splay_report::event::seconds;
use splay_report::{CheckReport, InstanceNumber, VERDICT};

use crate::coverage::Coverage;
pub use crate::histories::Undecided;
use crate::histories::{self, HistoryResult, RecordedHistory, Strength, TimedOperation, Timeline};
use crate::machines::MachineClock;

/// Time for the check of a history, if no option says otherwise.
pub const DEFAULT_CHECK_TIME: Duration = Duration::from_secs(1);

/// A search takes this number of steps in a second, or more. Steps are counted instead of time, so that a run has the same
/// result on every machine.
const STEPS_PER_SECOND: f64 = 5e6;

/// What `--check-time` allows.
pub fn budget(check_time: Duration) -> Budget {
    Budget { steps: (check_time.as_secs_f64() * STEPS_PER_SECOND) as u64 }
}

/// A violated check.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Violation {
    /// Time since the start of the run.
    #[serde(serialize_with = "seconds")]
    pub at: Duration,
    /// The instance that found it; `None`: found at the end, from the data of all.
    pub instance: Option<InstanceNumber>,
    /// Name of the check.
    pub name: String,
    /// Why it was violated.
    pub message: String,
    /// The instances that it concerns; empty: all.
    #[serde(skip)]
    pub concerned: Vec<InstanceNumber>,
    /// The operations that contradict each other.
    #[serde(skip)]
    pub operations: Vec<TimedOperation>,
    /// For a history, the operations that the trace viewer draws.
    #[serde(skip)]
    pub timeline: Option<Timeline>,
}

impl Violation {
    /// A violation that only the complete run shows.
    fn at_end(at: Duration, name: &str, message: String) -> Violation {
        let name = name.to_owned();
        Violation {
            at,
            instance: None,
            name,
            message,
            concerned: Vec::new(),
            operations: Vec::new(),
            timeline: None,
        }
    }
}

/// The verdict of `proof.judge`, for a run with `--judge-after`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum VerdictState {
    /// No instance has called the judge.
    #[default]
    Absent,
    /// An instance has called it, and its verdict counts after this time.
    Awaited(Duration),
    Given,
}

#[derive(Debug, Default)]
pub struct CheckResults {
    /// Tell it when instances start and end.
    pub coverage: Coverage,
    violations: Vec<Violation>,
    stages: BTreeMap<(String, CheckKind), CheckStage>,
    /// Names of the checks that missed a deadline because of a fault.
    excused: BTreeSet<String>,
    /// By name: why a check says less than it seems to, even if it holds.
    caveats: BTreeMap<String, Gap>,
    verdict: VerdictState,
    /// The line of the first verdict that wasn't correct.
    wrong_verdict: Option<String>,
    /// A run without a verdict is a violation.
    pub needs_verdict: bool,
    /// The run is one of a search, so another run may reach the states of `check.reachable`.
    pub is_one_of_many: bool,
    /// On a testbed, the clocks by which the operations of histories were timed.
    clocks: Vec<MachineClock>,
    histories: BTreeMap<String, RecordedHistory>,
    /// The histories that were judged without a violation, each with its gap if it didn't hold.
    judged: BTreeMap<String, Result<Strength, Gap>>,
    undecided: Vec<Undecided>,
    is_concluded: bool,
}

impl CheckResults {
    /// Adds the report of an instance.
    pub fn apply(&mut self, at: Duration, instance: InstanceNumber, check: &CheckReport) {
        self.coverage.apply(at, instance, check);
        match check.clone() {
            CheckReport::Violated { name, message, kind, .. } => {
                let concerned = if kind.is_about_all_nodes() { Vec::new() } else { vec![instance] };
                let (instance, operations, timeline) = (Some(instance), Vec::new(), None);
                self.violations.push(Violation {
                    at,
                    instance,
                    name,
                    message,
                    concerned,
                    operations,
                    timeline,
                });
            }
            CheckReport::Stage { name, kind, stage } => self.advance(name, kind, stage),
            CheckReport::Excused { name, .. } => drop(self.excused.insert(name)),
            CheckReport::VerdictAwaited { after } if self.verdict == VerdictState::Absent => {
                self.verdict = VerdictState::Awaited(after);
            }
            CheckReport::VerdictGiven { wrong } => {
                self.verdict = VerdictState::Given;
                self.wrong_verdict = self.wrong_verdict.take().or(wrong);
                self.advance(VERDICT.to_owned(), CheckKind::Verdict, CheckStage::Exercised);
            }
            CheckReport::VerdictAwaited { .. }
            | CheckReport::Coverage(_)
            | CheckReport::Awaited { .. }
            | CheckReport::Assumed { .. }
            | CheckReport::Tolerated { .. } => {}
            CheckReport::Operation { history, model, level, session, number, phase } => {
                let recorded =
                    self.histories.entry(history).or_insert_with(|| RecordedHistory::new(model, level));
                recorded.require_level(level);
                recorded.add(at, instance, session, number, phase);
            }
        }
    }

    fn advance(&mut self, name: String, kind: CheckKind, stage: CheckStage) {
        let caveat = match stage {
            CheckStage::Interrupted => Some(Gap::SomeInstances),
            CheckStage::LostMemory => Some(Gap::LostMemory),
            CheckStage::LackedNode => Some(Gap::LackedNode),
            _ => None,
        };
        if let Some(gap) = caveat {
            self.caveats.insert(name, gap);
            return;
        }
        let known = self.stages.entry((name, kind)).or_insert(stage);
        match (*known, stage) {
            // The success of other instances doesn't make up for one that has given up.
            (_, CheckStage::Registered)
            | (CheckStage::Abandoned | CheckStage::Restarted | CheckStage::Unsupported, _) => {}
            // Nodes that have converged may end one after the other.
            (CheckStage::Exercised | CheckStage::ExercisedOnConstantStates, CheckStage::Stateless) => {}
            _ => *known = stage,
        }
    }

    /// Like [`CheckResults::conclude`], for a job whose reports [end](crate::job_checks::end_of) for this reason.
    pub(crate) fn conclude_job(
        &mut self,
        at: Duration,
        check_time: Duration,
        end: Gap,
        clocks: Vec<MachineClock>,
    ) {
        if end == Gap::MissingReports {
            // A history that lacks a write would blame the read that has seen it.
            for name in self.histories.keys() {
                self.stages.insert((name.clone(), CheckKind::History), CheckStage::Unsupported);
            }
        } else if end != Gap::StillRunning && self.violations.is_empty() {
            self.clocks = clocks;
            // A killed job has a complete history, but isn't blamed for the states that it hasn't reached yet.
            self.is_one_of_many = end == Gap::Stopped;
            self.conclude(at, check_time);
        }
    }

    /// Like [`CheckResults::checks`], but a violation counts as having stopped the run.
    pub(crate) fn checks_of_run(&self, end: Gap) -> Checks {
        let is_stopped =
            !self.violations.is_empty() && !matches!(end, Gap::MissingReports | Gap::StillRunning);
        self.checks(if is_stopped { Gap::Stopped } else { end })
    }

    pub fn verdict(&self) -> VerdictState {
        self.verdict
    }

    /// Whether a check is violated. A wrong verdict counts, although it doesn't stop the run.
    pub fn has_failed(&self) -> bool {
        !self.violations.is_empty() || self.wrong_verdict.is_some()
    }

    /// Judges histories, declared states and a missing verdict at the end of the run. `check_time`: for each history.
    pub fn conclude(&mut self, at: Duration, check_time: Duration) {
        self.conclude_within(at, budget(check_time));
    }

    fn conclude_within(&mut self, at: Duration, budget: Budget) {
        let was_concluded = std::mem::replace(&mut self.is_concluded, true);
        for ((name, kind), stage) in &self.stages {
            if kind.row().must_be_reached && *stage == CheckStage::Registered && !self.is_one_of_many {
                self.violations.push(Violation::at_end(at, name, Gap::NotReached.to_string()));
            }
        }
        if self.needs_verdict && self.verdict != VerdictState::Given && self.violations.is_empty() {
            let message = "the first instance gave none before the run ended".to_owned();
            self.advance(VERDICT.to_owned(), CheckKind::Verdict, CheckStage::Registered);
            self.violations.push(Violation::at_end(at, VERDICT, message));
        }
        let unjudged = self.complete_histories().filter(|_| !was_concluded);
        let judge = |(name, recorded): (&String, _)| {
            (name.clone(), histories::judge(name, recorded, budget, &self.clocks))
        };
        for (name, result) in unjudged.map(judge).collect::<Vec<_>>() {
            let outcome = match result {
                HistoryResult::Held(strength) => Ok(strength),
                HistoryResult::NoSuccess => Err(Gap::NoSuccess),
                HistoryResult::UncertainClocks => Err(Gap::UncertainClocks),
                HistoryResult::MixedReleases => Err(Gap::MixedReleases),
                HistoryResult::Undecided(undecided) => {
                    self.undecided.push(undecided);
                    Err(Gap::TooLong)
                }
                HistoryResult::Violated { message, concerned, operations, timeline } => {
                    self.violations.push(Violation {
                        concerned,
                        operations,
                        timeline,
                        ..Violation::at_end(at, &name, message)
                    });
                    continue;
                }
            };
            self.judged.insert(name, outcome);
        }
    }

    /// The histories that lack none of their operations.
    pub(crate) fn complete_histories(&self) -> impl Iterator<Item = (&String, &RecordedHistory)> {
        let stage = |name: &String| self.stages.get(&(name.clone(), CheckKind::History));
        self.histories.iter().filter(move |(name, _)| stage(name) != Some(&CheckStage::Unsupported))
    }

    /// The violations in the order of their discovery.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Histories that were too long to check.
    pub fn undecided(&self) -> &[Undecided] {
        &self.undecided
    }

    /// The state of every check. `end` says why the run didn't go on, which is the gap of the checks that were still waiting.
    pub fn checks(&self, end: Gap) -> Checks {
        let mut messages: BTreeMap<&str, &str> = BTreeMap::new();
        messages.extend(self.wrong_verdict.as_deref().map(|line| (VERDICT, line)));
        for violation in &self.violations {
            messages.entry(&violation.name).or_insert(&violation.message);
        }
        let mut checks = Checks::default();
        for ((name, kind), stage) in &self.stages {
            let check = match (messages.get(name.as_str()), self.gap(name, *kind, *stage, end)) {
                (Some(message), _) => Check::violated(name, *kind, message),
                (None, Some(gap)) => Check::with_gap(name, *kind, gap),
                (None, None) => Check::held(name, *kind),
            };
            let check = self.coverage.qualify(check);
            checks.add(match self.judged.get(name) {
                Some(Ok(strength)) if *kind == CheckKind::History => strength.qualify(check),
                _ => check,
            });
        }
        for (name, message) in messages {
            if !self.stages.keys().any(|(known, _)| known == name) {
                checks.add(Check::violated(name, CheckKind::Other, message));
            }
        }
        checks
    }

    fn gap(&self, name: &str, kind: CheckKind, stage: CheckStage, end: Gap) -> Option<Gap> {
        Some(match (stage, kind) {
            (CheckStage::Exercised, _) => return self.caveats.get(name).copied(),
            (CheckStage::ExercisedOnConstantStates, _) => Gap::ConstantStates,
            (CheckStage::Stateless, _) => Gap::NoState,
            (CheckStage::WithoutSuccess, _) => Gap::NoSuccess,
            (CheckStage::Abandoned, _) => Gap::Abandoned,
            (CheckStage::Restarted, _) => Gap::Restarted,
            (CheckStage::Unsupported, CheckKind::History) => Gap::IncompleteHistory,
            (CheckStage::Unsupported, _) => Gap::NeedsSimulation,
            (_, CheckKind::History) if self.is_concluded => {
                return self.judged.get(name).map_or(Some(Gap::NoSuccess), |outcome| outcome.err());
            }
            _ if kind.row().must_be_reached && self.is_concluded => Gap::NotReached,
            _ if self.excused.contains(name) => Gap::Excused,
            _ => end,
        })
    }
}

#[cfg(test)]
mod tests {
    use splay_history::{Level, Model, Phase};

    use super::*;

    fn operation(history: &str, number: u64, phase: Phase) -> CheckReport {
        CheckReport::Operation {
            history: history.into(),
            model: Model::Register,
            level: Level::Linearizable,
            session: None,
            number,
            phase,
        }
    }

    fn invoke(name: &str, arguments: &[&str]) -> Phase {
        let arguments = arguments.iter().map(|text| format!("i{text}e").as_bytes().into()).collect();
        Phase::Invoke { name: name.into(), arguments }
    }

    fn stage(name: &str, kind: CheckKind, stage: CheckStage) -> CheckReport {
        CheckReport::Stage { name: name.into(), kind, stage }
    }

    const MS: fn(u64) -> Duration = Duration::from_millis;

    #[test]
    fn histories_of_all_instances_are_one() {
        let mut check_results = CheckResults::default();
        // Workers report out of order.
        check_results.apply(MS(3), 2, &operation("r", 1, invoke("read", &[])));
        check_results.apply(MS(4), 2, &operation("r", 1, Phase::Ok(vec![b""[..].into()])));
        check_results.apply(MS(1), 1, &operation("r", 1, invoke("write", &["5"])));
        check_results.apply(MS(2), 1, &operation("r", 1, Phase::Ok(vec![])));
        check_results.conclude(MS(9), DEFAULT_CHECK_TIME);
        let [violation] = check_results.violations() else { panic!("{check_results:?}") };
        assert_eq!((violation.at, violation.instance, violation.name.as_str()), (MS(9), None, "r"));
        assert_eq!(
            violation.message,
            "the register is not linearizable (2 operations)\n  no order explains these:\n    \
             [1] write(5) -> ok, from 0.001 s to 0.002 s\n    [2] read() -> nil, from 0.003 s to 0.004 s"
        );
        assert_eq!(violation.concerned, [1, 2]);
    }

    #[test]
    fn levels_that_differ_are_a_violation() {
        let mut results = CheckResults::default();
        results.apply(MS(0), 1, &stage("r", CheckKind::History, CheckStage::Registered));
        for (instance, level) in [(1, Level::Linearizable), (2, Level::Causal)] {
            let thread = Some(splay_report::Session::Thread(1));
            for (phase, session) in [(invoke("write", &["5"]), thread), (Phase::Ok(vec![]), None)] {
                let (history, model) = ("r".into(), Model::Register);
                let report = CheckReport::Operation { history, model, level, session, number: 1, phase };
                results.apply(MS(1), instance, &report);
            }
        }
        results.conclude(MS(9), DEFAULT_CHECK_TIME);
        assert_eq!(
            Vec::from(results.checks(Gap::TimeLimit))[0].state,
            splay_report::checks::CheckState::Violated
        );
    }

    #[test]
    fn a_history_that_is_too_long_says_so() {
        let mut check_results = CheckResults::default();
        for number in 0..20 {
            check_results.apply(MS(number), 1, &operation("r", number, invoke("write", &["5"])));
            check_results.apply(MS(20 + number), 1, &operation("r", number, Phase::Ok(vec![])));
        }
        check_results.apply(MS(1), 2, &operation("r", 1, invoke("write", &["6"])));
        check_results.apply(MS(50), 2, &operation("r", 2, invoke("read", &[])));
        // Of twenty writes of 5, this could be any.
        check_results.apply(MS(51), 2, &operation("r", 2, Phase::Ok(vec![b"i5e"[..].into()])));
        check_results.conclude_within(MS(60), Budget { steps: 5 });
        let [undecided] = check_results.undecided() else { panic!("{check_results:?}") };
        let text = undecided.to_string();
        assert!(
            text.contains("`r` is too long to check: 22 operations, 1 of them with an unknown"),
            "{text}"
        );
        assert!(check_results.violations().is_empty());
    }

    #[test]
    fn unreached_states_are_violations() {
        let mut check_results = CheckResults::default();
        for name in ["seen", "missed"] {
            check_results.apply(MS(1), 1, &stage(name, CheckKind::Reachable, CheckStage::Registered));
        }
        check_results.apply(MS(2), 2, &stage("seen", CheckKind::Reachable, CheckStage::Exercised));
        check_results.conclude(MS(3), DEFAULT_CHECK_TIME);
        let names: Vec<&str> =
            check_results.violations().iter().map(|violation| violation.name.as_str()).collect();
        assert_eq!(names, ["missed"]);
    }

    #[test]
    fn a_check_holds_only_once_it_is_exercised() {
        use CheckStage::{Abandoned, Exercised, Pending, Registered};
        for (stages, gap) in [
            (&[Registered][..], Some(Gap::TimeLimit)),
            (&[Registered, Exercised, Registered], None),
            (&[Registered, Exercised, Pending], Some(Gap::TimeLimit)),
            (&[Registered, Abandoned, Exercised], Some(Gap::Abandoned)),
        ] {
            let mut check_results = CheckResults::default();
            for reached in stages {
                check_results.apply(MS(1), 1, &stage("a", CheckKind::Eventually, *reached));
            }
            let checks = Vec::from(check_results.checks(Gap::TimeLimit));
            assert_eq!(checks[0].gap, gap, "{stages:?}");
        }
    }
}
