//! The operations of a history, in the order of time.

use std::collections::BTreeMap;

use crate::steps::same_steps;
use crate::value::canonical;
use crate::{Level, Model, OperationKind, Value};

/// The known result of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It happened and returned these values.
    Ok(Vec<Value>),
    /// It may have happened, or may still happen.
    Unknown,
    /// It had no effect and never will.
    Failed,
}

/// An operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// Number of the client that called it.
    pub client: u32,
    pub session: u32,
    pub kind: OperationKind,
    /// The set or queue that it belongs to, if a file has several.
    pub object: Option<Value>,
    /// Arguments.
    pub arguments: Vec<Value>,
    /// Result.
    pub outcome: Outcome,
    /// Index of the call among all events.
    pub called: u64,
    /// Index of the answer; `None`: there was none.
    pub answered: Option<u64>,
    /// Index of the event that ended it, whatever the outcome.
    pub ended: Option<u64>,
}

impl Operation {
    /// The first argument of a map's operation.
    pub fn key(&self) -> Option<&Value> {
        match (self.kind, &self.arguments[..]) {
            (OperationKind::Get | OperationKind::Put | OperationKind::Delete, [key, ..]) => Some(key),
            (OperationKind::Cas, [key, _, _]) => Some(key),
            _ => None,
        }
    }
}

/// Events of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// The call.
    Invoke {
        /// Name.
        name: String,
        /// Arguments.
        arguments: Vec<Value>,
    },
    /// The operation happened and returned these values.
    Ok(Vec<Value>),
    /// The operation did not happen, and will not.
    Fail,
    /// Its result is unknown.
    Info,
}

/// An event that does not fit the history.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// The model has no such operation.
    #[error("a {model} has no operation `{name}` of {arguments} arguments: it has {known}")]
    NoOperation {
        /// Name of the model.
        model: &'static str,
        /// Name of the operation.
        name: String,
        /// Number of arguments.
        arguments: usize,
        /// The operations of the model.
        known: &'static str,
    },
    /// A step of a transaction that the model does not have.
    #[error("a step of {model} is {known}")]
    NoStep {
        /// Name of the model.
        model: &'static str,
        /// The steps of the model.
        known: &'static str,
    },
    /// A result of another type than that of the operation.
    #[error("the result of `{operation}` is {wanted}")]
    NoResult {
        /// Name of the operation.
        operation: String,
        /// The right type.
        wanted: &'static str,
    },
    /// The steps of a transaction's result are not those of its call.
    #[error(
        "operation {0} of client {1} ends with other steps than it began with: `ok` gets the same steps, with the results of the reads"
    )]
    OtherSteps(u64, u32),
    /// An end without a call, or a second end.
    #[error("operation {0} of client {1} ends, and is not under way")]
    NotUnderWay(u64, u32),
    #[error("unknown level `{0}`: {known}", known = Level::ALL.map(Level::name).join(", "))]
    NoLevel(String),
    #[error("a {model} can only be checked for linearizability, not at the level `{level}`")]
    OnlyLinearizable { model: &'static str, level: &'static str },
}

/// The operations of all clients on one object.
#[derive(Debug, Clone)]
pub struct History {
    model: Model,
    operations: Vec<Operation>,
    /// Operations without an end, by client and the client's number.
    open: BTreeMap<(u32, u64), usize>,
    events: u64,
    /// The number of operations at the beginning that only establish the initial state.
    setup: usize,
}

impl History {
    /// Makes an empty history.
    pub fn new(model: Model) -> History {
        History { model, operations: Vec::new(), open: BTreeMap::new(), events: 0, setup: 0 }
    }

    /// The model of the object.
    pub fn model(&self) -> Model {
        self.model
    }

    /// Adds the next event of an operation, which the client identifies by a number. Each client is one session.
    pub fn add(&mut self, client: u32, number: u64, phase: Phase) -> Result<(), HistoryError> {
        self.add_in_session(client, client, number, phase)
    }

    /// Like [`History::add`]. An operation belongs to the session of its call.
    pub fn add_in_session(
        &mut self,
        client: u32,
        session: u32,
        number: u64,
        phase: Phase,
    ) -> Result<(), HistoryError> {
        self.events += 1;
        let now = self.events;
        match phase {
            Phase::Invoke { name, arguments } => {
                let arguments: Vec<Value> = arguments.iter().map(canonical).collect();
                let kind = self.model.accepts(&name, &arguments)?;
                self.open.insert((client, number), self.operations.len());
                self.operations.push(Operation {
                    client,
                    session,
                    kind,
                    object: None,
                    arguments,
                    outcome: Outcome::Unknown,
                    called: now,
                    answered: None,
                    ended: None,
                });
                Ok(())
            }
            end => {
                let place = self.open.remove(&(client, number));
                let place = place.ok_or(HistoryError::NotUnderWay(number, client))?;
                let operation = &mut self.operations[place];
                operation.ended = Some(now);
                match end {
                    Phase::Ok(results) => {
                        let results: Vec<Value> = results.iter().map(canonical).collect();
                        self.model.accepts_result(operation.kind.name(), &results)?;
                        if operation.kind == OperationKind::Txn && !same_steps(&operation.arguments, &results)
                        {
                            return Err(HistoryError::OtherSteps(number, client));
                        }
                        operation.outcome = Outcome::Ok(results);
                        operation.answered = Some(now);
                    }
                    Phase::Fail => operation.outcome = Outcome::Failed,
                    Phase::Info | Phase::Invoke { .. } => {}
                }
                Ok(())
            }
        }
    }

    /// Adds a whole operation that establishes a part of the initial state. These must precede all others.
    pub(crate) fn add_setup(&mut self, client: u32, name: &str, arguments: Vec<Value>) {
        assert_eq!(self.setup, self.operations.len(), "the history has begun");
        // Each has its own session, so that they don't count as a test of session order.
        let session = u32::MAX - self.setup as u32;
        for phase in [Phase::Invoke { name: name.to_owned(), arguments }, Phase::Ok(Vec::new())] {
            self.add_in_session(client, session, 0, phase).expect("the model has this operation");
        }
        self.setup += 1;
    }

    /// Sets the [object](Operation::object) of the operation that was called last.
    pub(crate) fn set_object(&mut self, object: &Value) {
        self.operations.last_mut().expect("an operation has been called").object = Some(canonical(object));
    }

    /// The operations that establish the initial state, and all others.
    pub(crate) fn split_setup(&self) -> (&[Operation], &[Operation]) {
        self.operations.split_at(self.setup)
    }

    /// The operations that happened or may have happened, in the order of their calls.
    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.operations.iter().filter(|operation| operation.outcome != Outcome::Failed)
    }

    /// All operations, in the order of their calls.
    pub(crate) fn all(&self) -> &[Operation] {
        &self.operations
    }

    /// The history as it was just before the call that follows its setup and this many operations.
    pub(crate) fn beginning(&self, count: usize) -> History {
        let count = self.setup + count;
        let end = self.operations.get(count).map_or(u64::MAX, |next| next.called);
        let mut operations = self.operations[..count.min(self.operations.len())].to_vec();
        for operation in operations.iter_mut().filter(|operation| operation.ended > Some(end)) {
            (operation.outcome, operation.answered, operation.ended) = (Outcome::Unknown, None, None);
        }
        History { operations, events: self.events.min(end), setup: self.setup, ..History::new(self.model) }
    }

    /// Number of events.
    pub fn events(&self) -> u64 {
        self.events
    }
}
