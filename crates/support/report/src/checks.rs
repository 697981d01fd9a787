//! The four states in which a check can end, and the table of all checks of a run or of a search.

mod table;

use std::collections::BTreeMap;
use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::evidence::Evidence;

pub use table::{CheckKind, Deadline, Role, Row, Subject};

/// The terminal names this many checks of each state. The JSON files list all of them.
pub const MAX_NAMED: usize = 5;

/// How far a check has come, as the runtime reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckStage {
    /// The program has declared it. This never undoes another stage.
    Registered,
    /// It was put to the test, and held.
    Exercised,
    /// The same, but no exposed state has changed so far.
    ExercisedOnConstantStates,
    /// It was evaluated, but all exposed states have been nil, or it had too few nodes to compare.
    Stateless,
    /// It was evaluated, but no update of its set or counter was acknowledged.
    WithoutSuccess,
    /// A convergence check has a new deadline, or a fault has excused it.
    Pending,
    /// An instance has ended by itself without ever meeting this condition of `check.eventually`.
    Abandoned,
    /// A node has waited for longer than `check.eventually` allows, but each of its instances was stopped before its deadline.
    Restarted,
    /// An instance was stopped before its deadline, without ever meeting this condition of `check.eventually`.
    Interrupted,
    /// A global condition has ended with its instance, and another one has begun without its memory.
    LostMemory,
    /// A global condition has raised an error while its own node was down.
    LackedNode,
    /// The engine can't evaluate it.
    Unsupported,
}

/// The word for a [`CheckKind`] or a [`CheckStage`] in a job's reports.
pub fn word_of(value: impl Serialize) -> String {
    let value = serde_json::to_value(value).expect("plain data has a JSON form");
    value.as_str().expect("a variant without fields is a string").to_owned()
}

/// The reverse of [`word_of`]; `None`: this release doesn't know the word.
pub fn from_word<T: DeserializeOwned>(word: String) -> Option<T> {
    serde_json::from_value(word.into()).ok()
}

/// The state in which a check ends. When runs are combined, a later variant outranks an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckState {
    NotSupported,
    NeverExercised,
    Held,
    Violated,
}

/// Why a check says nothing about the program, or less than it seems to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Gap {
    TimeLimit,
    InstancesEnded,
    Abandoned,
    Restarted,
    Excused,
    NoRead,
    NoReadOfWrite,
    ShortSessions,
    SomeOperations,
    Unanswered,
    FewNodes,
    StoppedEarly,
    NodeFailed,
    RestartFailed,
    NotRecovered,
    NoState,
    ConstantStates,
    SomeInstances,
    LostMemory,
    LackedNode,
    NoSuccess,
    TooLong,
    UncertainClocks,
    Stopped,
    StillRunning,
    NotReached,
    MissingReports,
    DuringFaults,
    NeedsSimulation,
    IncompleteHistory,
    NeedsTime,
    Twins,
    /// Only for stored jobs.
    MixedReleases,
}

impl Gap {
    fn state(self) -> CheckState {
        match self {
            Gap::SomeOperations
            | Gap::ShortSessions
            | Gap::Unanswered
            | Gap::FewNodes
            | Gap::StoppedEarly
            | Gap::NodeFailed
            | Gap::RestartFailed
            | Gap::NotRecovered
            | Gap::ConstantStates
            | Gap::SomeInstances
            | Gap::LostMemory
            | Gap::LackedNode => CheckState::Held,
            Gap::NeedsSimulation
            | Gap::IncompleteHistory
            | Gap::NeedsTime
            | Gap::Twins
            | Gap::MixedReleases => CheckState::NotSupported,
            _ => CheckState::NeverExercised,
        }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Gap::TimeLimit => "the run reached its time limit first; try a longer --for",
            Gap::InstancesEnded => "the instances ended first",
            Gap::Abandoned => "an instance ended before the condition had ever become true",
            Gap::Restarted => "a node kept restarting before its deadline, without meeting the condition",
            Gap::Excused => "faults or churn never left it enough time",
            Gap::NoRead => "no read succeeded, and writes alone can't reveal a violation",
            Gap::NoReadOfWrite => "no read could have seen a write; read the keys that were written",
            Gap::ShortSessions => {
                "no session had two operations in a row; each thread is its own session, unless you name one with history:session"
            }
            Gap::SomeOperations => "one kind of operation never succeeded",
            Gap::Unanswered => "a remote function never answered",
            Gap::FewNodes => {
                "most of the live nodes expose no state; call check.expose at startup, or give clients their own group"
            }
            Gap::StoppedEarly => "evaluation stopped with the node that declared it",
            Gap::NodeFailed => "a node failed, and wasn't checked from then on",
            Gap::RestartFailed => "a node failed after restarting, and wasn't checked from then on",
            Gap::NotRecovered => "a node never exposed a state again after restarting",
            Gap::NoState => "too few live nodes expose a state; see check.expose",
            Gap::ConstantStates => "no exposed state ever changed",
            Gap::SomeInstances => "some instances were stopped before they had met the condition",
            Gap::LostMemory => {
                "its condition lost its memory when a node stopped; take all values from `nodes`"
            }
            Gap::LackedNode => {
                "its condition raised errors while its own node was down, and these were ignored"
            }
            Gap::NoSuccess => "none of its operations succeeded",
            Gap::TooLong => "the history is too long to check; see --check-time",
            Gap::UncertainClocks => "the machines' clocks were too uncertain to order its operations",
            Gap::Stopped => "the run was stopped first",
            Gap::StillRunning => "the job is still running",
            Gap::NotReached => "no instance reached it",
            Gap::MissingReports => "some of the job's reports are missing",
            Gap::DuringFaults => "the faults aren't over when the program gives it",
            Gap::NeedsSimulation => "only a simulation sees all nodes at the same instant",
            Gap::IncompleteHistory => "the testbed couldn't deliver all of it: it exceeds max_log_bytes, an operation exceeds 1 MiB, or a splayd is lost",
            Gap::NeedsTime => "messages can take any time in an exploration; use `splay hunt`",
            Gap::MixedReleases => "some instances ran on splayds that ignored its `level`",
            Gap::Twins => "the judge would query the Byzantine nodes too",
        })
    }
}

/// A check and the state in which it ended: an entry of `checks` in the JSON files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub name: String,
    pub kind: CheckKind,
    pub state: CheckState,
    pub gap: Option<Gap>,
    /// The gap in words, or the message of the first violation.
    pub reason: Option<String>,
    /// What the state rests on, unless the check was violated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<Evidence>,
}

impl Check {
    pub fn held(name: &str, kind: CheckKind) -> Check {
        Check {
            name: name.to_owned(),
            kind,
            state: CheckState::Held,
            gap: None,
            reason: None,
            evidence: None,
        }
    }

    pub fn violated(name: &str, kind: CheckKind, message: &str) -> Check {
        Check { state: CheckState::Violated, reason: Some(message.to_owned()), ..Check::held(name, kind) }
    }

    pub fn with_gap(name: &str, kind: CheckKind, gap: Gap) -> Check {
        Check { state: gap.state(), gap: Some(gap), reason: Some(gap.to_string()), ..Check::held(name, kind) }
    }

    /// Its state and reason in words.
    pub fn outcome(&self) -> String {
        let state = word_of(self.state).replace('_', " ") + &self.evidence_text();
        self.reason.as_ref().map_or(state.clone(), |reason| format!("{state}: {reason}"))
    }

    fn evidence_text(&self) -> String {
        self.evidence.map_or(String::new(), |evidence| format!(" ({evidence})"))
    }

    /// The verdict has no name in the program, so it's described instead.
    pub fn label(&self) -> String {
        match self.kind {
            CheckKind::Verdict => "the program's own verdict".to_owned(),
            _ => format!("`{}`", self.name),
        }
    }

    /// When runs are combined, the highest rank counts. A gap in the run as a whole matters less than one in the check itself.
    pub fn rank(&self) -> (CheckState, u8) {
        let completeness = match (self.state, self.gap) {
            (CheckState::Held, None) => 2,
            (CheckState::Held, Some(Gap::Unanswered | Gap::FewNodes)) => 1,
            _ => 0,
        };
        (self.state, completeness)
    }

    /// The terminal's line about a check with a gap.
    fn warning(&self) -> Option<String> {
        let has_verdict = matches!(self.state, CheckState::Held | CheckState::Violated);
        self.gap_text().map(|text| if has_verdict { format!("warning: {text}") } else { text })
    }

    fn gap_text(&self) -> Option<String> {
        let (name, gap) = (self.label(), self.gap.and(self.reason.as_ref())?);
        Some(match self.state {
            CheckState::NotSupported => format!("not checked: {name}; not supported by this engine: {gap}"),
            CheckState::NeverExercised => format!("not checked: {name}; never exercised: {gap}"),
            CheckState::Held | CheckState::Violated => format!("{name} held, but {gap}"),
        })
    }
}

/// Checks by name and kind. Its JSON form is an array.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Check>", into = "Vec<Check>")]
pub struct Checks(BTreeMap<(String, CheckKind), Check>);

impl Checks {
    /// Adds a check's state in one more run. Of two equal states, the earlier one keeps its reason, and the evidence adds up.
    pub fn add(&mut self, check: Check) {
        match self.0.get_mut(&(check.name.clone(), check.kind)) {
            Some(known) if known.rank() > check.rank() => {}
            Some(known) if known.rank() == check.rank() => {
                known.evidence = known.evidence.into_iter().chain(check.evidence).reduce(Evidence::merged);
            }
            _ => self.replace(check),
        }
    }

    /// Sets a check's state, whatever it was.
    pub fn replace(&mut self, check: Check) {
        self.0.insert((check.name.clone(), check.kind), check);
    }

    pub fn iter(&self) -> impl Iterator<Item = &Check> {
        self.0.values()
    }

    pub fn in_state(&self, state: CheckState) -> impl Iterator<Item = &Check> {
        self.iter().filter(move |check| check.state == state)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, state: CheckState) -> bool {
        self.in_state(state).next().is_some()
    }

    /// Whether a complete history was examined without reaching a verdict.
    pub fn has_undecided(&self) -> bool {
        self.iter().any(|check| matches!(check.gap, Some(Gap::TooLong | Gap::UncertainClocks)))
    }

    /// One line that names the checks that held or were violated; `None`: there are none.
    pub fn results_line(&self) -> Option<String> {
        let mut parts = Vec::new();
        // Scripts count the lines with `violated:`, of which each violation has one.
        for (state, word) in [(CheckState::Violated, "violated checks"), (CheckState::Held, "checks held")] {
            let mut names: Vec<String> =
                self.in_state(state).map(|check| check.label() + &check.evidence_text()).collect();
            if names.len() > MAX_NAMED {
                let more = names.split_off(MAX_NAMED).len();
                names.push(format!("and {more} more"));
            }
            if !names.is_empty() {
                parts.push(format!("{word}: {}", names.join(", ")));
            }
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// A line for each of the first checks with a gap. A violation ends a run early, so after one, gaps are no news.
    pub fn warnings(&self) -> Vec<String> {
        self.describe_gaps(Check::warning)
    }

    /// The sentences of [`Checks::warnings`], without their labels.
    pub fn gaps(&self) -> Vec<String> {
        self.describe_gaps(Check::gap_text)
    }

    fn describe_gaps(&self, describe: fn(&Check) -> Option<String>) -> Vec<String> {
        if self.has(CheckState::Violated) {
            return Vec::new();
        }
        let mut lines: Vec<String> = self.iter().filter_map(describe).collect();
        if lines.len() > MAX_NAMED {
            let more = lines.split_off(MAX_NAMED).len();
            lines.push(format!("not checked: {more} more, listed under `checks` in the JSON results"));
        }
        lines
    }

    /// The brief form for the terminal.
    pub fn lines(&self) -> Vec<String> {
        self.results_line().into_iter().chain(self.warnings()).collect()
    }
}

impl FromIterator<Check> for Checks {
    fn from_iter<I: IntoIterator<Item = Check>>(all: I) -> Checks {
        let mut checks = Checks::default();
        for check in all {
            checks.add(check);
        }
        checks
    }
}

impl From<Vec<Check>> for Checks {
    fn from(all: Vec<Check>) -> Checks {
        all.into_iter().collect()
    }
}

impl From<Checks> for Vec<Check> {
    fn from(checks: Checks) -> Vec<Check> {
        checks.0.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_run_that_exercises_a_check_outranks_the_others() {
        let gap = |gap| Check::with_gap("a", CheckKind::Global, gap);
        let state = |all: Vec<Check>| Vec::from(Checks::from(all)).remove(0);
        assert_eq!(state(vec![gap(Gap::NoState), gap(Gap::Stopped)]), gap(Gap::NoState));
        assert_eq!(state(vec![gap(Gap::NoState), gap(Gap::ConstantStates)]).state, CheckState::Held);
        let held = Check::held("a", CheckKind::Global);
        assert_eq!(state(vec![gap(Gap::ConstantStates), held.clone(), gap(Gap::NoState)]), held);
    }

    #[test]
    fn the_summary_is_not_mistaken_for_another_violation() {
        let all = vec![Check::violated("a", CheckKind::Always, "no"), Check::held("b", CheckKind::Always)];
        assert_eq!(Checks::from(all).lines(), ["violated checks: `a`; checks held: `b`"]);
    }

    #[test]
    fn the_json_form_is_stable() {
        let checks = Checks::from(vec![Check::with_gap("a", CheckKind::History, Gap::NoSuccess)]);
        assert_eq!(
            serde_json::to_string(&checks).unwrap(),
            concat!(
                r#"[{"name":"a","kind":"history","state":"never_exercised","gap":"no_success","#,
                r#""reason":"none of its operations succeeded"}]"#
            )
        );
    }
}
