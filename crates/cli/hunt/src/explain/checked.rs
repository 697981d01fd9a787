//! The variables of the program that are behind a violated check, such as `members[3]` for the exposed field `dead[3]`.
//! Lines show their assignments first, with the place in the program, and long messages keep the entries that concern them.

use std::collections::BTreeMap;

use splay_runtime::vm::inspection::data_flow::{ReadKind, Trigger, Write};

use super::paths::keys_of;
use super::slice::Objection;
use super::trace::{EventId, Trace};
use crate::monitor::FoundViolation;

#[derive(Default)]
pub struct Checked {
    /// Each as its keys.
    variables: Vec<Vec<String>>,
    /// The variables and the exposed fields.
    pub paths: Vec<Vec<String>>,
    /// By event, on any node: its assignments to these variables, as indices of the flow's writes.
    writes: BTreeMap<EventId, Vec<u32>>,
}

impl Checked {
    pub fn of(trace: &Trace, found: &FoundViolation, objections: &[Objection]) -> Checked {
        let mut checked = Checked::default();
        for objection in objections {
            let mut variable = objection.write.map_or(Vec::new(), |write| variable_of(trace.write(write)));
            // The check is about all of `members[3]`, even if only `members[3].status` has changed.
            if let Some(last) = variable.iter().rposition(|key| Some(key) == objection.field.last()) {
                variable.truncate(last + 1);
            }
            checked.variables.push(variable);
            checked.paths.push(objection.field.clone());
        }
        if !found.kind.reads_exposed_states() {
            checked.variables.extend(last_read(trace, found).map(variable_of));
        }
        checked.variables.retain(|variable| !variable.is_empty());
        checked.paths.extend(checked.variables.iter().cloned());
        for (write, index) in trace.flow.writes.iter().zip(0..) {
            if checked.is_changed_by(write) {
                checked.writes.entry(write.point.activation as usize).or_default().push(index);
            }
        }
        // A table comes before its fields, which it makes redundant.
        for writes in checked.writes.values_mut() {
            writes.sort_by_key(|&write| variable_of(trace.write(write)).len());
        }
        checked
    }

    /// Whether a write goes to a checked variable, or to a field inside one.
    pub fn is_changed_by(&self, write: &Write) -> bool {
        let keys = variable_of(write);
        self.variables.iter().any(|variable| keys.starts_with(variable))
    }

    /// Whether a write goes to a checked variable, or to another entry of the same table.
    pub fn is_table_changed_by(&self, write: &Write) -> bool {
        let keys = variable_of(write);
        let is_of_table = |variable: &Vec<String>| match variable.split_last() {
            Some((_, table)) if !table.is_empty() => keys.starts_with(table),
            _ => keys.starts_with(variable),
        };
        self.variables.iter().any(is_of_table)
    }

    pub fn writes_of(&self, event: EventId) -> &[u32] {
        self.writes.get(&event).map_or(&[], Vec::as_slice)
    }
}

/// The keys of the variable that a write changes; none if it has no name.
pub fn variable_of(write: &Write) -> Vec<String> {
    keys_of(write.variable.as_deref().unwrap_or_default())
}

/// A condition returns as soon as it has seen something wrong, so the last variable that it reads has decided. That says
/// nothing if it has read a table as a whole, as `pairs` does.
fn last_read<'a>(trace: &'a Trace, found: &FoundViolation) -> Option<&'a Write> {
    let condition = trace.event(trace.check_of(found)?.point.activation as usize);
    let read = condition
        .reads
        .last()
        .filter(|read| condition.trigger == Trigger::Check && read.kind != ReadKind::Table)?;
    Some(trace.write(read.write))
}
