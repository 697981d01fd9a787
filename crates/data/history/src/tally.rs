//! Counts the operations of a history that succeeded. A history of writes alone is linearizable whatever the store does, so a
//! verdict is only worth as much as the reads behind it.

use std::collections::BTreeMap;

use crate::steps::{Action, Step};
use crate::value::TRUE;
use crate::{Model, OperationKind, Phase, Value};

#[derive(Debug, Default)]
pub struct Tally {
    /// Successful operations whose result depends on the object's state. A `cas` or a transaction can be a write as well.
    pub reads: u64,
    pub writes: u64,
    /// Operations that have failed, have an unknown outcome or are still open.
    pub unsuccessful: u64,
    /// For each kind of operation that was invoked, whether one has succeeded.
    has_succeeded: BTreeMap<&'static str, bool>,
    /// Unfinished operations, by client and number.
    open: BTreeMap<(u32, u64), (OperationKind, Vec<Value>)>,
}

impl Tally {
    /// Adds an event, and returns whether it completes a read. Only each client's own events have to be in order.
    pub fn add(&mut self, model: Model, client: u32, number: u64, phase: &Phase) -> bool {
        if let Phase::Invoke { name, arguments } = phase {
            if let Ok(kind) = model.accepts(name, arguments) {
                self.has_succeeded.entry(kind.name()).or_default();
                self.unsuccessful += 1;
                self.open.insert((client, number), (kind, arguments.clone()));
            }
            return false;
        }
        let (Some((kind, arguments)), Phase::Ok(results)) = (self.open.remove(&(client, number)), phase)
        else {
            return false;
        };
        let actions = || arguments.iter().filter_map(|step| Some(Step::read(step)?.action));
        let (is_read, is_write) = match kind {
            OperationKind::Txn => (
                actions().any(|action| action == Action::Read),
                actions().any(|action| action != Action::Read),
            ),
            OperationKind::Cas => (true, results.first().is_some_and(|result| **result == *TRUE)),
            OperationKind::Dequeue => (true, false),
            _ => (kind.is_read(), !kind.is_read()),
        };
        self.has_succeeded.insert(kind.name(), true);
        self.unsuccessful -= 1;
        self.reads += u64::from(is_read);
        self.writes += u64::from(is_write);
        is_read
    }

    /// A kind of operation that was invoked, but never succeeded.
    pub fn never_succeeded(&self) -> Option<&'static str> {
        self.has_succeeded.iter().find(|(_, has_succeeded)| !**has_succeeded).map(|(name, _)| *name)
    }
}
