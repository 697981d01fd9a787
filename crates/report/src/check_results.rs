//! Collects the results of `splay.check`: violations when they occur, and at the end the judgement of
//! histories and of states that some instance had to reach. Pure: events in, violations out.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_history::{Budget, History, Model, Operation, Outcome, Phase, Verdict, check, show};

use crate::event::seconds;
use crate::{CheckReport, InstanceNumber};

/// Greatest number of operations in the message about a history.
const MAX_OPERATIONS: usize = 12;

/// Time for the check of a history, if no option says otherwise.
pub const DEFAULT_CHECK_TIME: Duration = Duration::from_secs(1);

/// A search takes this number of steps in a second, or more. Steps are counted instead of time, so that a run has the same
/// result on every machine.
const STEPS_PER_SECOND: f64 = 5e6;

/// Greatest length of a value in a message.
const SHOWN_CHARACTERS: usize = 100;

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
    /// The ends of the operations that contradict each other, each with its instance and its text.
    #[serde(skip)]
    pub operations: Vec<(InstanceNumber, Duration, String)>,
}

/// An event of a history.
#[derive(Debug, Clone)]
struct HistoryEvent {
    at: Duration,
    instance: InstanceNumber,
    number: u64,
    phase: Phase,
}

/// The verdict of `proof.judge` in a run with `--judge-after`.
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
    violations: Vec<Violation>,
    declared: BTreeSet<String>,
    reached: BTreeSet<String>,
    /// The names of `check.eventually` and `check.converges`, and whether any condition of that name is decided.
    awaited: BTreeMap<String, bool>,
    verdict: VerdictState,
    /// A run without a verdict is a violation.
    pub needs_verdict: bool,
    histories: BTreeMap<String, (Model, Vec<HistoryEvent>)>,
    undecided: Vec<Undecided>,
}

/// A history that was too long to check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undecided {
    /// Name of the history.
    pub name: String,
    /// Number of operations.
    pub operations: usize,
    /// Number of operations with an unknown result.
    pub unknown: usize,
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Undecided { name, operations, unknown } = self;
        write!(f, "the history `{name}` is too long to check: {operations} operations, {unknown} of them ")?;
        write!(
            f,
            "with an unknown result; give it more time (--check-time 1m), shorten the run (--for), let "
        )?;
        write!(
            f,
            "written values differ and fewer clients call at the same time, or call `fail()` if an operation "
        )?;
        write!(f, "surely had no effect")
    }
}

impl CheckResults {
    /// Adds the report of an instance.
    pub fn apply(&mut self, at: Duration, instance: InstanceNumber, check: &CheckReport) {
        match check.clone() {
            CheckReport::Violated { name, message, global, .. } => {
                let concerned = if global { Vec::new() } else { vec![instance] };
                let (instance, operations) = (Some(instance), Vec::new());
                self.violations.push(Violation { at, instance, name, message, concerned, operations });
            }
            CheckReport::Declared { name } => drop(self.declared.insert(name)),
            CheckReport::Reached { name } => drop(self.reached.insert(name)),
            CheckReport::Awaited { name, .. } => drop(self.awaited.entry(name).or_default()),
            CheckReport::Decided { name } => drop(self.awaited.insert(name, true)),
            CheckReport::Pending { name } => drop(self.awaited.insert(name, false)),
            CheckReport::VerdictAwaited { after } if self.verdict == VerdictState::Absent => {
                self.verdict = VerdictState::Awaited(after);
            }
            CheckReport::VerdictGiven => self.verdict = VerdictState::Given,
            CheckReport::VerdictAwaited { .. }
            | CheckReport::Excused { .. }
            | CheckReport::Assumed { .. } => {}
            CheckReport::Operation { history, model, number, phase } => {
                let (_, steps) = self.histories.entry(history).or_insert((model, Vec::new()));
                steps.push(HistoryEvent { at, instance, number, phase });
            }
        }
    }

    pub fn verdict(&self) -> VerdictState {
        self.verdict
    }

    /// Judges histories, declared states and a missing verdict at the end of the run. `check_time`: for each history.
    pub fn conclude(&mut self, at: Duration, check_time: Duration) {
        let steps = (check_time.as_secs_f64() * STEPS_PER_SECOND) as u64;
        self.conclude_within(at, Budget { steps });
    }

    fn conclude_within(&mut self, at: Duration, budget: Budget) {
        let end = |name: &String, message: String| Violation {
            at,
            instance: None,
            name: name.clone(),
            message,
            concerned: Vec::new(),
            operations: Vec::new(),
        };
        let missed = self.declared.difference(&self.reached);
        let missed = missed.map(|name| end(name, "no instance reached it".to_owned())).collect::<Vec<_>>();
        self.violations.extend(missed);
        if self.needs_verdict && self.verdict != VerdictState::Given && self.violations.is_empty() {
            let message = "the first instance gave none before the run ended".to_owned();
            self.violations.push(end(&crate::VERDICT.to_owned(), message));
        }
        for (name, (model, mut steps)) in std::mem::take(&mut self.histories) {
            // Reports of different workers arrive out of order, but their clock is the same.
            steps.sort_by_key(|step| step.at);
            let mut history = History::new(model);
            let mut fits = Ok(());
            let times: Vec<Duration> = steps.iter().map(|step| step.at).collect();
            for step in steps {
                // Numbers of operations are unique until the instance restarts.
                fits = fits.and(history.add(step.instance, step.number, step.phase));
            }
            match fits.map(|()| check(&history, budget)) {
                Err(error) => self.violations.push(end(&name, error.to_string())),
                Ok(Verdict::Linearizable) => {}
                Ok(Verdict::Undecided) => {
                    let unknown = |operation: &&Operation| operation.outcome == Outcome::Unknown;
                    self.undecided.push(Undecided {
                        name,
                        operations: history.operations().count(),
                        unknown: history.operations().filter(unknown).count(),
                    });
                }
                Ok(Verdict::Violated(why)) => {
                    let involved = why.contradiction.iter().map(|operation| operation.client);
                    let concerned = involved.collect::<BTreeSet<_>>().into_iter().collect();
                    let message = describe_history(model, &history, &why, &times);
                    let operations = ends_of(&why, &times);
                    self.violations.push(Violation { concerned, operations, ..end(&name, message) });
                }
            }
        }
    }

    /// The violations in the order of their discovery.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// The names of `check.eventually` of which no condition has become true or late.
    pub fn still_awaited(&self) -> Vec<&str> {
        self.awaited.iter().filter(|(_, is_decided)| !**is_decided).map(|(name, _)| name.as_str()).collect()
    }

    /// Histories that were too long to check.
    pub fn undecided(&self) -> &[Undecided] {
        &self.undecided
    }
}

/// The instances and times at which the operations of a violation have ended; an operation without an end counts with its
/// beginning.
fn ends_of(why: &splay_history::Violation, times: &[Duration]) -> Vec<(InstanceNumber, Duration, String)> {
    let operations =
        if why.contradiction.len() <= MAX_OPERATIONS { &why.contradiction } else { &why.unexplained };
    let end = |operation: &Operation| {
        let event = operation.answered.unwrap_or(operation.called);
        let text = call_and_result(operation);
        let begun = text.strip_suffix(" -> unknown").filter(|_| operation.answered.is_none());
        let text = begun.map_or(text.clone(), |call| format!("{call} begins"));
        Some((operation.client, *times.get(event as usize - 1)?, text))
    };
    operations.iter().take(MAX_OPERATIONS).filter_map(end).collect()
}

/// `times` has the time of each event of the history.
fn describe_history(
    model: Model,
    history: &History,
    why: &splay_history::Violation,
    times: &[Duration],
) -> String {
    let is_transactional = matches!(model, Model::Append | Model::Registers);
    let part = why.part.as_ref().map_or(String::new(), |part| format!(" of {}", shown(part)));
    let total = history.operations().count();
    let mut explanation = if is_transactional {
        let anomaly = why.anomaly.map_or(String::new(), |anomaly| format!(": {anomaly}"));
        format!("no serial order explains the {total} transactions{anomaly}")
    } else {
        format!("the {}{part} is not linearizable ({total} operations)", model.name())
    };
    let mut list = |title: &str, operations: &[Operation]| {
        if !operations.is_empty() {
            explanation.push_str(title);
            operations.iter().for_each(|operation| {
                explanation.push_str(&format!("\n    {}", format_operation(operation, times)))
            });
        }
    };
    if why.contradiction.len() <= MAX_OPERATIONS {
        list("\n  no order explains these:", &why.contradiction);
        let because = why.reasons.iter().map(|reason| format!("\n  because {reason}"));
        explanation.extend(because);
        return explanation;
    }
    let last = &why.explained[why.explained.len().saturating_sub(MAX_OPERATIONS)..];
    list("\n  the last that can be explained:", last);
    list("\n  none of these fits:", &why.unexplained[..why.unexplained.len().min(MAX_OPERATIONS)]);
    explanation
}

/// Formats an operation: `put(x, 1) -> ok`.
fn call_and_result(operation: &Operation) -> String {
    let arguments = operation.arguments.iter().map(|value| shown(value)).collect::<Vec<_>>().join(", ");
    let result = match &operation.outcome {
        Outcome::Ok(results) if results.is_empty() => "ok".to_owned(),
        Outcome::Ok(results) => results.iter().map(|value| shown(value)).collect::<Vec<_>>().join(", "),
        Outcome::Unknown => "unknown".to_owned(),
        Outcome::Failed => "failed".to_owned(),
    };
    format!("{}({arguments}) -> {result}", operation.kind.name())
}

/// Formats an operation: `[3] put(x, 1) -> ok, from 1.200 s to 1.250 s`.
fn format_operation(operation: &Operation, times: &[Duration]) -> String {
    // Events are numbered from 1.
    let time = |event: u64| times.get(event as usize - 1).map_or(0.0, Duration::as_secs_f64);
    let until = operation.answered.map_or(String::new(), |event| format!(" to {:.3} s", time(event)));
    let from = time(operation.called);
    format!("[{}] {}, from {from:.3} s{until}", operation.client, call_and_result(operation))
}

fn shown(value: &[u8]) -> String {
    let text = show(value);
    match text.char_indices().nth(SHOWN_CHARACTERS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(history: &str, number: u64, phase: Phase) -> CheckReport {
        CheckReport::Operation { history: history.into(), model: Model::Register, number, phase }
    }

    fn invoke(name: &str, arguments: &[&str]) -> Phase {
        let arguments = arguments.iter().map(|text| format!("i{text}e").as_bytes().into()).collect();
        Phase::Invoke { name: name.into(), arguments }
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
            check_results.apply(MS(1), 1, &CheckReport::Declared { name: name.into() });
        }
        check_results.apply(MS(2), 2, &CheckReport::Reached { name: "seen".into() });
        check_results.conclude(MS(3), DEFAULT_CHECK_TIME);
        let names: Vec<&str> =
            check_results.violations().iter().map(|violation| violation.name.as_str()).collect();
        assert_eq!(names, ["missed"]);
    }
}
