//! The lines that an explanation needs although the flow of data doesn't lead to them.
//!
//! Data flow finds the writes that somebody has read. It misses a right value that was overwritten, an update that was acknowledged
//! and then lost, and anything that crossed a restart in a file.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_runtime::vm::inspection::data_flow::{Trigger, Write};

use super::checked::variable_of;
use super::reads::FailingRead;
use super::slice::Objection;
use super::subject::table_in;
use super::trace::{EventId, Trace};

/// The number of assignments that show what has happened to one key. The latest ones are kept.
const MAX_STAGES: usize = 7;

/// The number of other variables that are shown for a wrong change. The ones that were read last are kept.
const MAX_GUARDS: usize = 2;

/// A line that isn't a message or a timer.
#[derive(Debug, Clone)]
pub struct Remark {
    pub at: Duration,
    pub nodes: Vec<u32>,
    pub text: String,
    /// It comes after all other lines of its instant.
    pub is_conclusion: bool,
}

#[derive(Default)]
pub struct Story {
    pub objections: Vec<Objection>,
    pub reads: Vec<FailingRead>,
    pub remarks: Vec<Remark>,
    /// Assignments that get a line, as indices of the flow's writes.
    pub writes: Vec<u32>,
    /// A restart's assignments to the variables that its node had saved.
    pub restored: Vec<u32>,
    /// Receipts that get a line even without assignments.
    pub receipts: Vec<EventId>,
    /// The nodes that a failed condition names.
    pub named_nodes: BTreeSet<u32>,
    /// It follows one update of a set or counter. All the others look alike, so they mustn't fill the remaining lines.
    pub follows_update: bool,
    /// The time and the value of an update that the node never applied.
    pub missed: Option<(Duration, String)>,
    /// The wrong value has changed again, so later messages weren't failed attempts to repair it.
    pub has_moved_on: bool,
}

impl Story {
    pub fn add_remark(&mut self, at: Duration, node: u32, text: String) {
        self.remarks.push(Remark { at, nodes: vec![node], text, is_conclusion: false });
    }

    /// Says what stays true of a node until the violation.
    pub fn add_conclusion(&mut self, at: Duration, node: u32, text: String) {
        self.remarks.push(Remark { at, nodes: vec![node], text, is_conclusion: true });
    }

    /// Adds the entries for a key in any table, such as `slots[key]` and `tombstones[key]`. Each line of the program appears once for
    /// each table, preferably when `node` first ran it.
    pub fn add_entries(&mut self, trace: &Trace, key: &str, node: u32, until: Duration) {
        let mut stages = BTreeMap::new();
        for (write, index) in trace.flow.writes.iter().zip(0..) {
            let (event, keys) = (trace.event(write.point.activation as usize), variable_of(write));
            let Some((last, table)) = keys.split_last() else { continue };
            if last == key && write.is_state && event.at <= until && event.trigger != Trigger::Check {
                let rank = (event.instance != node, write.point.instruction, index);
                let best = stages.entry((table.to_vec(), write.line.map(|line| line.number))).or_insert(rank);
                *best = rank.min(*best);
            }
        }
        let mut stages: Vec<_> =
            stages.into_values().map(|(_, instruction, index)| (instruction, index)).collect();
        stages.sort_unstable();
        self.writes.extend(stages.iter().rev().take(MAX_STAGES).map(|(_, index)| index));
    }

    /// Adds the last change of the other variables that a wrong write's event has read. They could have prevented the write, or
    /// undone it, so reads after it count too.
    pub fn add_guards(&mut self, trace: &Trace, wrong: u32) {
        let wrong = trace.write(wrong);
        let event = trace.event(wrong.point.activation as usize);
        // The start has the reads of all code that no step has caused.
        if matches!(event.trigger, Trigger::Start(_)) {
            return;
        }
        let table = table_in(wrong.variable.as_deref().unwrap_or_default());
        let guards = event
            .reads
            .iter()
            .filter(|read| trace.write(read.write).is_state && table_in(trace.variable(read)) != table);
        self.writes.extend(guards.rev().take(MAX_GUARDS).map(|read| last_change(trace, read.write)));
    }
}

/// Goes back past the writes that have only replaced a table with an equal one.
fn last_change(trace: &Trace, mut write: u32) -> u32 {
    let contents = &trace.write(write).contents;
    while contents.is_some()
        && let Some(earlier) = overwritten(trace, write)
        && trace.write(earlier).contents == *contents
    {
        write = earlier;
    }
    write
}

/// The write whose value a write has replaced.
pub fn overwritten(trace: &Trace, write: u32) -> Option<u32> {
    let node_of = |write: &Write| trace.event(write.point.activation as usize).instance;
    let later = Some(trace.write(write)).filter(|write| write.variable.is_some())?;
    let earlier = trace.flow.writes.iter().zip(0..).filter(|(write, _)| {
        write.variable == later.variable
            && node_of(write) == node_of(later)
            && write.point.instruction < later.point.instruction
    });
    earlier.max_by_key(|(write, _)| write.point.instruction).map(|(_, index)| index)
}

/// The previous message from the same sender, if it arrived at the same instant. Nothing has read its writes in between.
pub fn simultaneous_receipt(trace: &Trace, event: EventId) -> Option<EventId> {
    let (sender, own) = (trace.received(event)?.from, trace.event(event));
    trace.last_events(own.instance, own.at).into_iter().find(|&other| {
        trace.order(other) < trace.order(event)
            && trace.received(other).is_some_and(|message| message.from == sender)
    })
}
