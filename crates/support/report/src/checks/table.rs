//! Describes each kind of check once.
//!
//! The runtime, the simulator, the reporters, the hunt and the lints all need to know what a check looks at and whether it has
//! a deadline. If each had its own list of kinds, a new kind would silently get the wrong answer wherever it was forgotten. So
//! they read one [`Row`], and the `match` that makes the rows has no wildcard.

use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};

/// The function that declared a check. Its name in JSON is also its name in `splay.check`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckKind {
    Always,
    Eventually,
    Unreachable,
    Reachable,
    Global,
    /// `check.converges`, `check.set` and `check.counter`.
    Converges,
    History,
    /// `proof.judge`.
    Verdict,
    /// An error of the program, or a check of a splayd that doesn't report kinds.
    #[default]
    #[serde(other)]
    Other,
}

/// What a check looks at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// The instance that declared it.
    Instance,
    /// The states that all instances expose, which only a simulation sees at the same instant.
    ExposedStates,
    /// The operations that clients record.
    Operations,
    /// Whatever the program's judge asks the nodes.
    Answers,
}

/// How a check's time limit works, which also decides what excuses missing it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deadline {
    /// One instance has to meet a condition in time. Only faults that can prevent progress excuse it.
    Progress,
    /// The nodes have to agree in time. Almost any fault, and any churn, gives them a new deadline.
    Convergence,
}

/// The nodes that a check is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// Nodes that have ever exposed a state.
    Replica,
    /// Nodes that have ever evaluated a `check.always`.
    Asserter,
    /// The check watches a service from outside, so every node matters.
    Any,
}

/// Everything about a kind of check except its implementation.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    pub subject: Subject,
    /// The nodes whose failure weakens it; `None`: losing a node doesn't.
    pub role: Option<Role>,
    pub deadline: Option<Deadline>,
    /// It demands that something happens, and not only that nothing goes wrong.
    pub demands_progress: bool,
    /// It is violated if it was never exercised, in a single run or in all runs of a search together.
    pub must_be_reached: bool,
    /// Its result is only known after the run.
    pub is_judged_afterwards: bool,
    /// An instance takes part for as long as it runs, so the check says less if the instance stops early.
    pub is_ongoing: bool,
    /// Each instance that exercises it counts in its evidence. The other kinds report their evidence themselves.
    pub counts_exercises: bool,
    /// The program gives it a function that returns true if all is well.
    pub takes_condition: bool,
}

impl Row {
    fn new(subject: Subject, role: Option<Role>) -> Row {
        Row {
            subject,
            role,
            deadline: None,
            demands_progress: false,
            must_be_reached: false,
            is_judged_afterwards: false,
            is_ongoing: false,
            counts_exercises: false,
            takes_condition: false,
        }
    }

    fn with_condition(self) -> Row {
        Row { takes_condition: true, ..self }
    }

    fn with_deadline(self, deadline: Deadline) -> Row {
        Row { deadline: Some(deadline), demands_progress: true, ..self }
    }
}

impl CheckKind {
    pub fn row(self) -> Row {
        use Role::{Any, Asserter, Replica};
        use Subject::{Answers, ExposedStates, Instance, Operations};
        let row = Row::new;
        match self {
            CheckKind::Always => Row {
                is_ongoing: true,
                counts_exercises: true,
                ..row(Instance, Some(Asserter)).with_condition()
            },
            CheckKind::Eventually => {
                row(Instance, Some(Any)).with_condition().with_deadline(Deadline::Progress)
            }
            CheckKind::Unreachable | CheckKind::Other => row(Instance, None),
            CheckKind::Reachable => Row {
                must_be_reached: true,
                is_judged_afterwards: true,
                counts_exercises: true,
                ..row(Instance, None)
            },
            CheckKind::Global => row(ExposedStates, Some(Replica)).with_condition(),
            CheckKind::Converges => {
                row(ExposedStates, Some(Replica)).with_condition().with_deadline(Deadline::Convergence)
            }
            CheckKind::History => {
                Row { is_judged_afterwards: true, is_ongoing: true, ..row(Operations, Some(Any)) }
            }
            CheckKind::Verdict => Row { demands_progress: true, ..row(Answers, None) },
        }
    }

    /// The kind that has the same name as a function of `splay.check`.
    pub fn of_function(name: &str) -> Option<CheckKind> {
        match CheckKind::deserialize(StrDeserializer::<Error>::new(name)) {
            Ok(CheckKind::Verdict | CheckKind::Other) | Err(_) => None,
            Ok(kind) => Some(kind),
        }
    }

    pub fn demands_progress(self) -> bool {
        self.row().demands_progress
    }

    pub fn reads_exposed_states(self) -> bool {
        self.row().subject == Subject::ExposedStates
    }

    pub fn awaits_convergence(self) -> bool {
        self.row().deadline == Some(Deadline::Convergence)
    }

    /// Whether a violation concerns all nodes, rather than the instance that reports it.
    pub fn is_about_all_nodes(self) -> bool {
        matches!(self.row().subject, Subject::ExposedStates | Subject::Answers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_functions_that_declare_a_check_name_a_kind() {
        assert_eq!(CheckKind::of_function("converges"), Some(CheckKind::Converges));
        for name in ["expose", "verdict", "other", "Always", ""] {
            assert_eq!(CheckKind::of_function(name), None, "{name}");
        }
    }
}
