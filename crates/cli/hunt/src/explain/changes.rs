//! What the lines of an explanation say about their events: mostly the values that these have set and others have read.

use std::collections::{BTreeMap, BTreeSet};

use splay_overlay_svg::svg::shortened;
use splay_runtime::vm::inspection::data_flow::{Activation, SourceLine, Trigger, Value};

use super::aftermath::Aftermath;
use super::checked::{Checked, variable_of};
use super::lines::{Item, MAX_CHANGE_CHARS, assignment_text};
use super::slice::Objection;
use super::story::{Remark, Story};
use super::trace::{EventId, Trace};

/// Further changes of an event are left out: the nearest readers have named theirs first.
const MAX_CHANGES: usize = 3;

#[derive(Debug, Clone, Default)]
pub struct Changes {
    pub texts: BTreeMap<EventId, Vec<String>>,
    /// The line of the program at which an event has changed a checked variable.
    pub sources: BTreeMap<EventId, SourceLine>,
    /// See [`super::aftermath::Attempt::note`].
    pub notes: BTreeMap<EventId, String>,
    /// See [`Aftermath::silence`].
    pub silence: Option<(Vec<u32>, String)>,
    pub remarks: Vec<Remark>,
    /// What crashes have taken from files.
    pub losses: Vec<Remark>,
    /// See [`Story::follows_update`].
    pub follows_update: bool,
    /// The events to which the check objects.
    pub objected: BTreeSet<EventId>,
    /// The writes whose values failing reads have returned.
    returned: BTreeSet<u32>,
    /// The variables that a text of an event shows, with all their fields.
    covered: Vec<(EventId, Vec<String>)>,
    /// A judge collects the states of all nodes with messages that explain nothing. So only changes of state have lines, also
    /// of tables.
    pub is_of_verdict: bool,
}

impl Changes {
    pub fn new(is_of_verdict: bool) -> Changes {
        Changes { is_of_verdict, ..Changes::default() }
    }

    /// Gives an event a line, even without changes.
    pub fn mention(&mut self, event: EventId) {
        self.texts.entry(event).or_default();
    }

    pub fn add_story(&mut self, trace: &Trace, story: &Story) {
        (self.remarks, self.follows_update) = (story.remarks.clone(), story.follows_update);
        self.returned = story.reads.iter().flat_map(|read| read.writes(trace)).collect();
        for objection in &story.objections {
            self.add_objection(trace, objection);
        }
        for write in story.restored.iter().map(|&write| trace.write(write)) {
            if let Some(text) = assignment_text(write, true) {
                self.add(write.point.activation as usize, &text);
            }
        }
        for write in story.writes.iter().map(|&write| trace.write(write)) {
            if let Some(line) = write.line {
                self.sources.entry(write.point.activation as usize).or_insert(line);
            }
        }
    }

    fn add_objection(&mut self, trace: &Trace, objection: &Objection) {
        let Some(event) = objection.event() else { return };
        self.objected.insert(event);
        if objection.is_ambiguous() {
            let Activation { instance, at, .. } = *trace.event(event);
            let change = shortened(&objection.texts.join(", "), MAX_CHANGE_CHARS);
            let text = format!("{instance} now exposes {change}");
            return self.remarks.push(Remark { at, nodes: vec![instance], text, is_conclusion: true });
        }
        for text in &objection.texts {
            self.add(event, text);
        }
        let Some(write) = objection.write.map(|write| trace.write(write)) else { return };
        if let Some(line) = write.line {
            self.sources.entry(event).or_insert(line);
        }
        // The exposed field stands for the variable of the same name.
        let variable = variable_of(write);
        let is_only_a_part = objection.field.is_empty() && variable.len() > 1;
        if variable.ends_with(&objection.field) && !variable.is_empty() && !is_only_a_part {
            self.covered.push((event, variable));
        }
    }

    pub fn add_aftermath(&mut self, aftermath: &Aftermath) {
        self.silence = aftermath.silence.clone();
        for attempt in &aftermath.attempts {
            if let (Item::Event(event), Some(note)) = (attempt.item, &attempt.note) {
                self.notes.insert(event, note.clone());
            }
        }
        for (event, texts) in &aftermath.restarts {
            for text in texts {
                self.add(*event, text);
            }
        }
    }

    /// Adds an event's changes of checked variables, and then the writes that others have read.
    pub fn add_writes(&mut self, trace: &Trace, checked: &Checked, event: EventId, read: &[u32]) {
        let own = checked.writes_of(event);
        // A restart sets all the variables, and restores all the other elements.
        let is_start = matches!(trace.event(event).trigger, Trigger::Start(_));
        let read = if self.follows_update && is_start { &[] } else { read };
        for index in own.iter().chain(read) {
            let (write, is_checked) = (trace.write(*index), own.contains(index));
            let keys = variable_of(write);
            let is_covered =
                self.covered.iter().any(|(other, outer)| *other == event && keys.starts_with(outer));
            // Beside a checked variable, a temporary one only repeats a part of it.
            let is_temporary = !write.is_state && !is_checked;
            if is_covered || is_temporary && (self.is_of_verdict || self.follows_update || !own.is_empty()) {
                continue;
            }
            let is_returned = self.returned.contains(index);
            if let Some(text) = assignment_text(write, is_checked || is_returned || self.follows_update) {
                // One event can end a round of a loop and begin the next, whose values don't belong together.
                let place = match write
                    .line
                    .zip(self.sources.get(&event))
                    .filter(|_| self.follows_update && !is_start)
                {
                    Some((own, named)) if own.file == named.file && own.number != named.number => {
                        format!(" (line {})", own.number)
                    }
                    _ => String::new(),
                };
                self.add(event, &format!("{text}{place}"));
                if write.value == Value::Object && !text.ends_with('…') {
                    self.covered.push((event, keys));
                }
                if let Some(line) = write.line.filter(|_| is_checked) {
                    self.sources.entry(event).or_insert(line);
                }
            } else if let Some(variable) =
                write.variable.as_ref().filter(|_| self.is_of_verdict || is_returned)
            {
                self.add(event, &format!("{variable} = {{...}}"));
            }
        }
    }

    fn add(&mut self, event: EventId, change: &str) {
        let (changes, change) = (self.texts.entry(event).or_default(), shortened(change, MAX_CHANGE_CHARS));
        let is_new = changes.iter().all(|other| other.split(" = ").next() != change.split(" = ").next());
        if changes.len() < MAX_CHANGES && is_new {
            changes.push(change);
        }
    }
}
