//! The words of a violation, which tell its own messages and entries from those of other slots, names or requests.

use std::collections::{BTreeMap, BTreeSet};

use super::lines::{Item, is_telling};
use super::slice::Objection;
use super::trace::{EventId, Message, Trace};

/// The words of the fields and operations to which a check objects. For `log[4] = "a1"` these are `log`, `4` and `a1`.
#[derive(Default)]
pub struct Subject {
    pub tables: BTreeSet<String>,
    pub keys: BTreeSet<String>,
    values: BTreeSet<String>,
    /// The events that have changed only other entries of these tables, such as other slots of a log.
    pub strangers: BTreeSet<EventId>,
}

/// The keys in the brackets of a name such as `log[4].votes[2]`.
pub fn keys_in(name: &str) -> impl Iterator<Item = &str> {
    name.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0))
}

/// The part of a name before its first bracket.
pub fn table_in(name: &str) -> &str {
    name.split('[').next().unwrap_or_default()
}

/// The strings and numbers in a text of values.
fn values_in(text: &str) -> impl Iterator<Item = &str> {
    let strings = text.split('"').skip(1).step_by(2).filter(|string| !string.is_empty());
    let parts = text.split('"').step_by(2).flat_map(|between| between.split([',', '(', ')', '{', '}']));
    let others = parts.map(|part| part.rsplit(['=', '>']).next().unwrap_or(part).trim());
    strings.chain(others.filter(|value| is_telling(value)))
}

impl Subject {
    pub fn of(trace: &Trace, objections: &[Objection]) -> Subject {
        let mut subject = Subject::default();
        for text in objections.iter().flat_map(|objection| &objection.texts) {
            let (name, values) = text.split_once(" = ").or_else(|| text.split_once('(')).unwrap_or_default();
            subject.tables.insert(table_in(name).to_owned());
            subject.keys.extend(keys_in(name).map(str::to_owned));
            subject.values.extend(values_in(values).map(str::to_owned));
            // Messages carry the key of `seen.m1` as a string.
            subject.values.extend(name.split('.').skip(1).map(str::to_owned));
        }
        let has_key = |name: &str| keys_in(name).next().map(|key| subject.keys.contains(key));
        // `executed[4]` was made from `log[4]`, so the log has the same slots.
        let points = objections.iter().flat_map(|objection| &objection.points);
        let read = points
            .flat_map(|point| &trace.event(point.activation as usize).reads)
            .map(|read| trace.variable(read));
        subject
            .tables
            .extend(read.filter(|name| has_key(name) == Some(true)).map(|name| table_in(name).to_owned()));
        let mut has_own_entry = BTreeMap::<EventId, bool>::new();
        for write in trace.flow.writes.iter().filter(|_| !subject.keys.is_empty()) {
            let name = write.variable.as_deref().filter(|name| subject.tables.contains(table_in(name)));
            if let Some(is_own) = name.and_then(has_key) {
                *has_own_entry.entry(write.point.activation as usize).or_default() |= is_own;
            }
        }
        subject.strangers =
            has_own_entry.into_iter().filter(|(_, is_own)| !is_own).map(|(event, _)| event).collect();
        subject
    }

    pub fn is_stranger(&self, item: Item) -> bool {
        matches!(item, Item::Event(event) if self.strangers.contains(&event))
    }

    pub fn values_of<'a>(&self, message: &'a Message) -> impl Iterator<Item = &'a str> {
        values_in(&message.content.text).filter(|value| self.values.contains(*value))
    }
}
