//! Keeps the cost of a convergence check proportional to the changes in a run, rather than to changes times nodes.
//!
//! The worker calls every check whenever any exposed state changes. A check that looked at all nodes each time would take
//! quadratic time, but a convergence check rarely needs to. Before its deadline it compares nothing, and only has to hear what's
//! new. After its deadline, a verdict stands until a node comes or goes, or the compared field changes.

use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::ExposedState;
use super::new_entries::{NewEntries, field_of};
use crate::host::InstanceNumber;

/// What has happened since the checks were last called.
#[derive(Debug, Default)]
pub struct Changes {
    /// Counts the calls. A condition that has missed one can't rely on the rest.
    pub round: u64,
    /// The nodes that have a new state, with their previous one.
    pub states: Vec<(InstanceNumber, ExposedState)>,
    /// Something else has happened too: a node has come or gone, or a check is new or due.
    pub has_other_news: bool,
}

/// The states of the live nodes, in ascending order.
pub(super) type States = [(InstanceNumber, ExposedState)];

fn state_of(states: &States, number: InstanceNumber) -> Option<&Rc<[u8]>> {
    let index = states.binary_search_by_key(&number, |(number, _)| *number).ok()?;
    states[index].1.as_ref()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    /// A function of the program, which can read anything.
    Goal,
    /// All nodes have the same state, or the same field.
    Agreement,
    /// A set or a counter has the recorded updates.
    Updates,
}

/// What one convergence condition has been shown.
pub(super) struct Reader {
    comparison: Comparison,
    field: Option<String>,
    seen: FxHashMap<InstanceNumber, (Rc<[u8]>, NewEntries)>,
    /// The last round in which `seen` was brought up to date.
    seen_in: Option<u64>,
    /// The last round in which the condition was known to hold, and the number of updates at that time.
    held_in: Option<(u64, usize)>,
}

impl Reader {
    pub fn new(comparison: Comparison, field: Option<String>) -> Reader {
        Reader { comparison, field, seen: FxHashMap::default(), seen_in: None, held_in: None }
    }

    /// Before the deadline: shows the nodes that have news for the condition, in ascending order.
    pub fn show_news(
        &mut self,
        states: &States,
        changes: &Changes,
        mut show: impl FnMut(InstanceNumber, &[u8]),
    ) {
        if self.comparison == Comparison::Goal {
            return;
        }
        let is_up_to_date =
            self.seen_in.replace(changes.round).is_some_and(|round| round + 1 == changes.round);
        let candidates = if is_up_to_date { &changes.states[..] } else { states };
        let mut numbers: Vec<InstanceNumber> = candidates.iter().map(|(number, _)| *number).collect();
        numbers.sort_unstable();
        for number in numbers {
            let Some(state) = state_of(states, number) else { continue };
            let (previous, entries) = self.seen.entry(number).or_default();
            match self.comparison {
                Comparison::Updates if !Rc::ptr_eq(previous, state) => {
                    show(number, entries.take(state, self.field.as_deref()).as_deref().unwrap_or(state));
                }
                Comparison::Agreement if previous.is_empty() => show(number, state),
                _ => {}
            }
            previous.clone_from(state);
        }
    }

    /// After the deadline: whether the condition held in the last round, and nothing that it reads has changed.
    pub fn still_holds(&self, states: &States, changes: &Changes, updates: usize) -> bool {
        let (Some(field), Some((round, known_updates))) = (&self.field, self.held_in) else { return false };
        let keeps_field = |(number, previous): &(InstanceNumber, ExposedState)| {
            let before = previous.as_deref().and_then(|state| field_of(state, field));
            before.is_some() && before == state_of(states, *number).and_then(|state| field_of(state, field))
        };
        round + 1 == changes.round
            && known_updates == updates
            && !changes.has_other_news
            && changes.states.iter().all(keeps_field)
    }

    pub fn note_holding(&mut self, changes: &Changes, updates: usize) {
        self.held_in = Some((changes.round, updates));
    }
}
