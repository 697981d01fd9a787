//! Sequential specifications of objects, against which histories are checked.

use rpds::{HashTrieMap, HashTrieSet, Queue};
use xxhash_rust::xxh3::xxh3_128;

use crate::OperationKind::{
    self, Add, Cas, Contains, Delete, Dequeue, Enqueue, Get, Put, Read, Remove, Txn, Write,
};
use crate::steps::{Action, Step, appended};
use crate::value::{FALSE, NIL, TRUE, items, length};
use crate::{HistoryError, Operation, Outcome, Value};

/// Kinds of objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Model {
    /// One value: `write(v)`, `read() -> v`, `cas(old, new) -> true or false`.
    Register,
    /// A value for each key: `put(k, v)`, `get(k) -> v`, `delete(k)`, `cas(k, old, new) -> true or false`.
    Map,
    /// `add(v)`, `remove(v)`, `contains(v) -> true or false`, `read() -> all`.
    Set,
    /// First in, first out: `enqueue(v)`, `dequeue() -> v, or nil when empty`.
    Queue,
    /// Transactions on lists: `txn(step, ...)`, see `steps.rs`.
    Append,
    /// Transactions on registers.
    Registers,
}

impl Model {
    /// Finds a model by name.
    pub fn named(name: &str) -> Option<Model> {
        const ALL: [Model; 6] =
            [Model::Register, Model::Map, Model::Set, Model::Queue, Model::Append, Model::Registers];
        ALL.into_iter().find(|model| model.name() == name)
    }

    /// Name of the model.
    pub fn name(self) -> &'static str {
        match self {
            Model::Register => "register",
            Model::Map => "map",
            Model::Set => "set",
            Model::Queue => "queue",
            Model::Append => "append",
            Model::Registers => "registers",
        }
    }

    fn operations(self) -> (&'static [(OperationKind, usize)], &'static str) {
        match self {
            Model::Register => (&[(Read, 0), (Write, 1), (Cas, 2)], "read(), write(value), cas(old, new)"),
            Model::Map => (
                &[(Get, 1), (Put, 2), (Delete, 1), (Cas, 3)],
                "get(key), put(key, value), delete(key), cas(key, old, new)",
            ),
            Model::Set => (
                &[(Add, 1), (Remove, 1), (Contains, 1), (Read, 0)],
                "add(value), remove(value), contains(value), read()",
            ),
            Model::Queue => (&[(Enqueue, 1), (Dequeue, 0)], "enqueue(value), dequeue()"),
            Model::Append | Model::Registers => (&[], "txn(step, ...)"),
        }
    }

    /// Returns the kind of an operation, if the model has it.
    pub fn accepts(self, name: &str, arguments: &[Value]) -> Result<OperationKind, HistoryError> {
        let (operations, known) = self.operations();
        if operations.is_empty() && name == Txn.name() && !arguments.is_empty() {
            return self.accepts_steps(arguments).map(|()| Txn);
        }
        let found = operations.iter().find(|(kind, count)| kind.name() == name && *count == arguments.len());
        found.map(|(kind, _)| *kind).ok_or_else(|| {
            let (name, arguments) = (name.to_owned(), arguments.len());
            HistoryError::NoOperation { model: self.name(), name, arguments, known }
        })
    }

    /// Checks the type of an operation's results. A missing result is that of an operation which succeeded.
    pub fn accepts_result(self, name: &str, results: &[Value]) -> Result<(), HistoryError> {
        let wrong = |wanted| Err(HistoryError::NoResult { operation: name.to_owned(), wanted });
        let mut kinds = self.operations().0.iter().map(|(kind, _)| *kind).chain([Txn]);
        let Some(kind) = kinds.find(|kind| kind.name() == name) else { return Ok(()) };
        match (kind, results) {
            (Txn, []) => Ok(()),
            (Txn, _) => self.accepts_steps(results),
            (Cas | Contains, [result, ..]) if ![NIL, TRUE, FALSE].contains(&&result[..]) => {
                wrong("true or false")
            }
            (Read, [result, ..]) if self == Model::Set && result.starts_with(b"d") => {
                wrong("an array of all elements")
            }
            _ => Ok(()),
        }
    }

    fn accepts_steps(self, steps: &[Value]) -> Result<(), HistoryError> {
        let (change, known) = match self {
            Model::Append => (Action::Append, "{\"append\", key, value} or {\"read\", key, list}"),
            _ => (Action::Write, "{\"write\", key, value} or {\"read\", key, value}"),
        };
        let is_known = |step: &Value| {
            let Some(Step { action, value, .. }) = Step::read(step) else { return false };
            let needs_list = action == Action::Read && self == Model::Append;
            let is_valid =
                |value: &[u8]| length(value) == Some(value.len()) && (!needs_list || value[0] == b'l');
            (action == Action::Read || action == change) && value.is_none_or(is_valid)
        };
        if steps.iter().all(is_known) {
            Ok(())
        } else {
            Err(HistoryError::NoStep { model: self.name(), known })
        }
    }

    /// Returns the part of the object that an operation touches, if operations on different parts are
    /// independent. `whole`: some operation touches all parts.
    pub(crate) fn part(self, operation: &Operation, whole: bool) -> Option<Value> {
        match self {
            Model::Map => operation.arguments.first().cloned(),
            Model::Set if !whole => operation.arguments.first().cloned(),
            _ => None,
        }
    }

    /// The state before the first operation.
    pub(crate) fn initial(self) -> State {
        match self {
            Model::Register | Model::Map => State::Cell(None),
            Model::Append | Model::Registers => State::Store { values: HashTrieMap::new(), hash: 0 },
            Model::Set => State::Set { values: HashTrieSet::new(), hash: 0 },
            Model::Queue => State::Queue { values: Queue::new(), hash: 0, power: 1 },
        }
    }
}

/// A state. Cloning is cheap, because the search keeps many.
#[derive(Debug, Clone)]
pub(crate) enum State {
    Cell(Option<Value>),
    Set {
        values: HashTrieSet<Value>,
        hash: u128,
    },
    Queue {
        values: Queue<Value>,
        hash: u128,
        power: u128,
    },
    /// Registers or lists by key.
    Store {
        values: HashTrieMap<Value, Value>,
        hash: u128,
    },
}

/// An odd number, so that it has an inverse modulo 2^128.
const BASE: u128 = 0x2d35_8dcc_aa6c_78a5_8bb8_4b93_962e_acc9;

/// The inverse, by Newton's iteration: each step doubles the correct bits.
const INVERSE: u128 = {
    let mut inverse = BASE;
    let mut step = 0;
    while step < 7 {
        inverse = inverse.wrapping_mul(2u128.wrapping_sub(BASE.wrapping_mul(inverse)));
        step += 1;
    }
    inverse
};

fn value(results: &[Value]) -> Option<&Value> {
    results.first().filter(|value| value[..] != *NIL)
}

impl State {
    /// Returns the state after an operation; `None`: the operation cannot have had its result in this state.
    pub(crate) fn after(&self, operation: &Operation) -> Option<State> {
        let results = match &operation.outcome {
            Outcome::Ok(results) => Some(&results[..]),
            Outcome::Unknown | Outcome::Failed => None,
        };
        // An unknown result fits any value.
        let gave = |truth: bool| results.is_none_or(|results| answered(results) == truth);
        let arguments = &operation.arguments;
        match self {
            State::Cell(held) => {
                // The first argument of a map's operations is the key.
                let values = match operation.kind {
                    Get | Delete | Put => &arguments[1..],
                    Cas => &arguments[arguments.len() - 2..],
                    _ => &arguments[..],
                };
                match operation.kind {
                    Read | Get => {
                        let fits = results.is_none_or(|results| value(results) == held.as_ref());
                        fits.then(|| self.clone())
                    }
                    Write | Put => Some(State::Cell(value(values).cloned())),
                    Delete => Some(State::Cell(None)),
                    _ => {
                        let same = value(&values[..1]) == held.as_ref();
                        let next =
                            if same { State::Cell(value(&values[1..]).cloned()) } else { self.clone() };
                        gave(same).then_some(next)
                    }
                }
            }
            State::Set { values, hash } => {
                let Some(element) = arguments.first() else {
                    let fits = results.is_none_or(|results| {
                        let elements = elements(results);
                        elements.len() == values.size()
                            && elements.into_iter().all(|element| values.contains(element))
                    });
                    return fits.then(|| self.clone());
                };
                let there = values.contains(element);
                match operation.kind {
                    Contains => gave(there).then(|| self.clone()),
                    Add if there => Some(self.clone()),
                    Add => Some(State::Set {
                        values: values.insert(element.clone()),
                        hash: hash.wrapping_add(xxh3_128(element)),
                    }),
                    _ if there => Some(State::Set {
                        values: values.remove(element),
                        hash: hash.wrapping_sub(xxh3_128(element)),
                    }),
                    _ => Some(self.clone()),
                }
            }
            State::Queue { values, hash, power } => match arguments.first() {
                Some(new) => Some(State::Queue {
                    values: values.enqueue(new.clone()),
                    hash: hash.wrapping_mul(BASE).wrapping_add(xxh3_128(new)),
                    power: power.wrapping_mul(BASE),
                }),
                None => {
                    let first = values.peek();
                    if results.is_some_and(|results| value(results) != first) {
                        return None;
                    }
                    let Some(first) = first else { return Some(self.clone()) };
                    let power = power.wrapping_mul(INVERSE);
                    Some(State::Queue {
                        hash: hash.wrapping_sub(xxh3_128(first).wrapping_mul(power)),
                        values: values.dequeue()?,
                        power,
                    })
                }
            },
            State::Store { values, hash } => {
                let (mut values, mut hash) = (values.clone(), *hash);
                let steps = results.filter(|results| !results.is_empty()).unwrap_or(arguments);
                for step in steps.iter().filter_map(|step| Step::read(step)) {
                    let held = values.get(step.key);
                    let next: Value = match (step.action, step.value) {
                        (Action::Read, value) => {
                            // A list without elements may be nil.
                            let fits = match held {
                                Some(held) => value == Some(&held[..]),
                                None => value.is_none_or(|value| value == b"le"),
                            };
                            if results.is_some() && !fits {
                                return None;
                            }
                            continue;
                        }
                        (Action::Append, value) => appended(held, value.unwrap_or_default()),
                        (Action::Write, value) => value.unwrap_or_default().into(),
                    };
                    let entry = |value: &[u8]| xxh3_128(&[step.key, b"=", value].concat());
                    hash = hash.wrapping_add(entry(&next)).wrapping_sub(held.map_or(0, |held| entry(held)));
                    values.insert_mut(step.key.into(), next);
                }
                Some(State::Store { values, hash })
            }
        }
    }

    /// The next value of a queue.
    pub(crate) fn first(&self) -> Option<&Value> {
        match self {
            State::Queue { values, .. } => values.peek(),
            State::Cell(_) | State::Set { .. } | State::Store { .. } => None,
        }
    }

    /// A hash. Different states share it with a probability of 2^-128.
    pub(crate) fn hash(&self) -> u128 {
        match self {
            State::Cell(None) => 0,
            State::Cell(Some(value)) => xxh3_128(value),
            State::Set { hash, .. } | State::Store { hash, .. } => *hash,
            State::Queue { hash, power, .. } => hash.wrapping_add(power.wrapping_mul(BASE)),
        }
    }
}

/// Whether results confirm the operation. Empty results do.
pub(crate) fn answered(results: &[Value]) -> bool {
    results.first().is_none_or(|value| value[..] == *TRUE)
}

/// The elements that a read of a set returned: an array, or a result for each element.
pub(crate) fn elements(results: &[Value]) -> Vec<&[u8]> {
    match results {
        [list] if list[..] == *NIL => Vec::new(),
        [list] => items(list).unwrap_or_else(|| vec![&list[..]]),
        _ => results.iter().map(|value| &value[..]).collect(),
    }
}
