//! Recognises the writes that explain nothing: those of a timer that only counts, and copies of a table that hasn't changed.

use std::collections::{BTreeMap, BTreeSet};

use splay_runtime::vm::inspection::data_flow::{Value, Write};

use super::trace::{EventId, Trace};

pub struct Routine<'a> {
    trace: &'a Trace,
    /// The variables that a timer has computed from their own value, and that no message ever changes.
    counters: BTreeSet<&'a str>,
    /// The timers that have changed state in other ways than by counting.
    working_timers: BTreeSet<EventId>,
}

impl<'a> Routine<'a> {
    pub fn of(trace: &'a Trace) -> Routine<'a> {
        let (mut is_counter, mut working_timers) = (BTreeMap::new(), BTreeSet::new());
        for write in &trace.flow.writes {
            let (event, Some(variable)) = (write.point.activation as usize, &write.variable) else {
                continue;
            };
            if trace.received(event).is_some() {
                is_counter.insert(variable.as_str(), false);
            } else if is_count(trace, write) {
                is_counter.entry(variable.as_str()).or_insert(true);
            } else if write.is_state && trace.is_timer(event) {
                working_timers.insert(event);
            }
        }
        is_counter.retain(|_, is_counter| *is_counter);
        Routine { trace, counters: is_counter.into_keys().collect(), working_timers }
    }

    pub fn only_counts(&self, write: &Write) -> bool {
        let event = write.point.activation as usize;
        let is_counter = write.variable.as_deref().is_some_and(|variable| self.counters.contains(variable));
        is_counter && self.trace.is_timer(event)
            || is_count(self.trace, write) && !self.working_timers.contains(&event)
    }

    /// The write from which a value really comes, such as the last reset of a counter; `None`: its initial value.
    pub fn origin(&self, mut index: u32) -> Option<u32> {
        loop {
            let write = self.trace.write(index);
            let earlier = replaced(self.trace, write);
            let is_copy =
                |earlier| write.contents.is_some() && self.trace.write(earlier).contents == write.contents;
            if !self.only_counts(write) && !earlier.is_some_and(is_copy) {
                return Some(index);
            }
            index = earlier?;
        }
    }
}

/// The earlier write to the same variable that the writer has read.
fn replaced(trace: &Trace, write: &Write) -> Option<u32> {
    let (variable, reads) = (write.variable.as_deref()?, &trace.event(write.point.activation as usize).reads);
    let mut earlier = reads.iter().filter(|read| read.instruction <= write.point.instruction);
    earlier.rfind(|read| trace.variable(read) == variable).map(|read| read.write)
}

fn is_count(trace: &Trace, write: &Write) -> bool {
    let is_number = |write: &Write| matches!(write.value, Value::Number(_));
    is_number(write)
        && trace.is_timer(write.point.activation as usize)
        && replaced(trace, write).is_some_and(|earlier| is_number(trace.write(earlier)))
}
