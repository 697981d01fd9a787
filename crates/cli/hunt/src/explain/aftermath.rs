//! Finds out why a difference between nodes has stayed. The flow of data only shows how it arose, because the messages that
//! should have repaired it have changed nothing, or were never sent.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use splay_runtime::vm::inspection::data_flow::{Activation, Read, Trigger, Write};

use super::checked::{Checked, variable_of};
use super::excerpt::Outline;
use super::exposed::Tree;
use super::lines::{Item, assignment_text};
use super::paths::field_name;
use super::slice::Objection;
use super::states::changes_at;
use super::story::Story;
use super::trace::{EventId, Message, Trace};
use crate::monitor::FoundViolation;

/// What has happened to the nodes of a failed convergence since they began to differ.
#[derive(Default)]
pub struct Aftermath {
    pub attempts: Vec<Attempt>,
    /// The last restart of each node, with the changes of its exposed state.
    pub restarts: Vec<(EventId, Vec<String>)>,
    /// The nodes to which the others have sent nothing, and a line that says so.
    pub silence: Option<(Vec<u32>, String)>,
}

/// A message that could have repaired the difference.
pub struct Attempt {
    pub item: Item,
    /// The number of more promising attempts at the same node.
    pub rank: u32,
    /// What its receiver has done instead.
    pub note: Option<String>,
    /// The write that the note mentions.
    pub obstacle: Option<u32>,
}

struct Search<'a> {
    trace: &'a Trace,
    checked: &'a Checked,
    objections: &'a [Objection],
    until: Duration,
    /// Such as `dead[3] = nil`, for a node that has never changed the differing field.
    unset_field: Option<String>,
    /// The element that a set lacks.
    missing: Option<String>,
    /// The kinds of messages that have changed the table of a checked variable, on any node.
    repairing_kinds: BTreeSet<(&'a str, bool)>,
}

impl Aftermath {
    pub fn of(trace: &Trace, found: &FoundViolation, story: &Story, checked: &Checked) -> Aftermath {
        let objections = &story.objections;
        let events = || objections.iter().filter_map(Objection::event);
        let mut nodes: BTreeSet<u32> = match &found.difference {
            Some(difference) => difference.nodes.iter().copied().collect(),
            None => {
                events().map(|event| trace.event(event).instance).chain(story.named_nodes.clone()).collect()
            }
        };
        // Other copies of the message that made the difference may arrive earlier.
        let began = |event| {
            trace
                .received(event)
                .filter(|_| story.named_nodes.is_empty())
                .map_or(trace.event(event).at, |message| message.first_sent)
        };
        let restarts: Vec<EventId> =
            nodes.iter().filter_map(|&node| last_restart(trace, node, found.at)).collect();
        let since = events().chain(restarts.iter().copied()).map(began).max().unwrap_or_default();
        let changes = trace.flow.writes.iter().filter(|write| checked.is_table_changed_by(write));
        let receipts = changes.filter_map(|write| trace.received(write.point.activation as usize));
        let repairing_kinds = receipts.map(Message::kind).collect();
        let path =
            found.difference.as_ref().map(|difference| &difference.path).filter(|path| !path.is_empty());
        let unset_field = path.map(|path| format!("{} = nil", field_name(path)));
        let element = found.difference.as_ref().and_then(|difference| difference.element.as_deref());
        let missing = element.map(|element| Tree::read(element).to_string());
        let unset_field = unset_field.filter(|_| !story.follows_update);
        let search =
            Search { trace, checked, objections, until: found.at, unset_field, missing, repairing_kinds };

        // A condition may object to a change at one node only, although the others should have followed it.
        if found.difference.is_none() && nodes.len() == 1 {
            nodes.extend(nodes.first().and_then(|&node| search.last_addressee(node, since)));
        }
        let (mut aftermath, mut unreached) = (Aftermath::default(), Vec::new());
        for &node in &nodes {
            let delivery =
                story.missed.as_ref().and_then(|(at, value)| search.first_delivery(node, *at, value));
            let has_arrived = delivery.as_ref().is_some_and(|attempt| matches!(attempt.item, Item::Event(_)));
            let is_explained = has_arrived || story.has_moved_on;
            aftermath.attempts.extend(delivery);
            if is_explained {
                continue;
            }
            let is_peer = |from: u32| from != node && (nodes.len() == 1 || nodes.contains(&from));
            let messages = search.messages_to(node, since);
            if !messages.iter().any(|(_, message)| is_peer(message.from)) {
                unreached.push(node);
            }
            aftermath.attempts.extend(search.attempts(node, &messages, is_peer));
        }
        for restart in restarts {
            let start = trace.event(restart);
            // The other elements of a set are beside the point.
            let changes =
                if element.is_some() { Vec::new() } else { changes_at(trace, start.instance, start.at) };
            aftermath.restarts.push((restart, changes));
            aftermath.attempts.extend(search.first_news(start.instance, start.at));
        }
        aftermath.silence = silence_text(&nodes, &unreached, since).map(|text| (unreached, text));
        aftermath
    }
}

pub fn last_restart(trace: &Trace, node: u32, until: Duration) -> Option<EventId> {
    let is_restart = |event: &Activation| event.instance == node && event.trigger == Trigger::Start(true);
    trace.flow.activations.iter().rposition(|event| is_restart(event) && event.at <= until)
}

/// A restart writes a program's constants like any other variable.
fn is_constant(trace: &Trace, write: &Write) -> bool {
    let is_of_start =
        |write: &Write| matches!(trace.event(write.point.activation as usize).trigger, Trigger::Start(_));
    trace.flow.writes.iter().filter(|other| other.variable == write.variable).all(is_of_start)
}

fn silence_text(nodes: &BTreeSet<u32>, unreached: &[u32], since: Duration) -> Option<String> {
    let listed = |nodes: &[u32]| nodes.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
    let others: Vec<u32> = nodes.iter().copied().filter(|node| !unreached.contains(node)).collect();
    let way = match unreached {
        [] => return None,
        [node] if others.is_empty() => format!("to {node}"),
        [first @ .., last] if others.is_empty() => format!("between {} and {last}", listed(first)),
        _ => format!("from {} to {}", listed(&others), listed(unreached)),
    };
    Some(format!("no message {way} since {:.3} s", since.as_secs_f64()))
}

impl<'a> Search<'a> {
    /// The messages that a node has received or missed, the latest first.
    fn messages_to(&self, node: u32, since: Duration) -> Vec<(Item, &'a Message)> {
        let trace = self.trace;
        let receipts = (0..trace.flow.activations.len()).map(Item::Event);
        let lost = trace.messages.iter().filter(|message| message.arrives.is_none());
        let mut messages = Vec::new();
        for item in receipts.chain(lost.map(|message| Item::Lost(message.packet))) {
            let Some(message) = item.message(trace) else { continue };
            if message.to == node
                && (since..=self.until).contains(&item.at(trace))
                && !message.content.is_upkeep()
            {
                messages.push((item, message));
            }
        }
        messages.sort_by_key(|(item, _)| Reverse(item.order(trace)));
        messages
    }

    /// The node that a node has last told about the field, or else about anything.
    fn last_addressee(&self, node: u32, since: Duration) -> Option<u32> {
        let is_its = |message: &&Message| {
            let is_in_time = message.sent >= since && message.arrives.unwrap_or(message.sent) <= self.until;
            message.from == node && message.to != node && is_in_time && !message.content.is_upkeep()
        };
        let mut sent = self.trace.messages.iter().filter(is_its);
        let last = sent.clone().rfind(|message| self.is_mentioned_in(message)).or_else(|| sent.next_back());
        last.map(|message| message.to)
    }

    /// Of each kind that could have changed the field at a node, the last message from a peer; if there is none, its last
    /// message of any kind. If no such message concerns the field itself, one from a third node may.
    fn attempts(
        &self,
        node: u32,
        messages: &[(Item, &Message)],
        is_peer: impl Fn(u32) -> bool,
    ) -> Vec<Attempt> {
        let trace = self.trace;
        let is_own = |objection: &&Objection| {
            objection.event().is_some_and(|event| trace.event(event).instance == node)
        };
        let objection = self.objections.iter().find(is_own);
        let changed = objection.and_then(Objection::event).map(|event| trace.order(event));
        let later = messages.iter().filter(|(item, _)| Some(item.order(trace)) > changed);
        let (of_field, others): (Vec<_>, Vec<_>) =
            later.partition(|(item, message)| self.concerns_field(*item, message));

        let repairs = others.iter().filter(|(_, message)| self.repairing_kinds.contains(&message.kind()));
        let (mut items, mut kinds) = (Vec::new(), BTreeSet::new());
        for (item, message) in of_field.iter().chain(repairs) {
            if is_peer(message.from) && kinds.insert(message.kind()) {
                items.push(*item);
            }
        }
        if !of_field.iter().any(|(_, message)| is_peer(message.from)) {
            if items.is_empty() {
                items.extend(others.iter().find(|(_, message)| is_peer(message.from)).map(|(item, _)| *item));
            }
            items.extend(of_field.first().map(|(item, _)| *item));
        }
        let field = objection.map_or(self.unset_field.as_ref(), |objection| objection.texts.first());
        let field = field.filter(|text| text.contains(" = "));
        items.into_iter().zip(0..).map(|(item, rank)| self.attempt(item, rank, field)).collect()
    }

    fn concerns_field(&self, item: Item, message: &Message) -> bool {
        matches!(item, Item::Event(event) if self.checked_reads(event).next().is_some())
            || self.is_mentioned_in(message)
    }

    fn is_mentioned_in(&self, message: &Message) -> bool {
        let outline = Outline::of(&message.content.text);
        self.checked.paths.iter().filter_map(|path| path.last()).any(|key| outline.mentions(key))
    }

    fn checked_reads(&self, event: EventId) -> impl Iterator<Item = &'a Read> {
        let reads = self.trace.event(event).reads.iter();
        reads.filter(|read| self.checked.is_changed_by(self.trace.write(read.write)))
    }

    /// `field`: the differing field with its value at the receiver.
    fn attempt(&self, item: Item, rank: u32, field: Option<&String>) -> Attempt {
        let trace = self.trace;
        let Item::Event(event) = item else { return Attempt { item, rank, note: None, obstacle: None } };
        // A handler that never looks at the field has usually given up because of the last thing that it read.
        let outermost =
            self.checked_reads(event).min_by_key(|read| variable_of(trace.write(read.write)).len());
        // The other entries of a table, such as other replicas' slots, aren't what keeps this one wrong.
        let is_entry = |write: &Write| write.variable.as_ref().is_some_and(|name| name.ends_with(']'));
        let is_other_element = |write: &Write| {
            (self.missing.is_some() || is_entry(write)) && self.checked.is_table_changed_by(write)
        };
        let is_state =
            |write: &Write| write.is_state && !is_constant(trace, write) && !is_other_element(write);
        let last_of_state = trace.event(event).reads.iter().rfind(|read| is_state(trace.write(read.write)));
        // Nothing at the receiver has kept out an element that the message didn't bring.
        let is_without_element = self
            .missing
            .as_ref()
            .zip(trace.received(event))
            .is_some_and(|(element, message)| !Outline::of(&message.content.text).carries(element));
        let obstacle = outermost.or(last_of_state).filter(|_| !is_without_element).map(|read| read.write);

        let mut deeds = Vec::new();
        let value = obstacle.and_then(|write| assignment_text(trace.write(write), true));
        let read_line = self.checked_reads(event).last().and_then(|read| read.line);
        match (value, read_line) {
            (Some(value), Some(line)) => deeds.push(format!("reads {value} at {}", trace.place(line))),
            (value, _) => {
                deeds.extend(value.map(|value| format!("reads {value}")));
                deeds.extend(
                    trace.event(event).last_line.map(|line| format!("returns at {}", trace.place(line))),
                );
            }
        }
        let note = match (&self.missing, field) {
            (Some(element), _) => format!(" leaves {element} missing"),
            (None, Some(field)) => format!(" leaves {field}"),
            (None, None) => " repairs nothing".to_owned(),
        };
        let note = if deeds.is_empty() { note } else { format!("{note} (it {})", deeds.join(" and ")) };
        Attempt { item, rank, note: Some(note), obstacle }
    }

    /// The first message that brought a node an update's value, or else the first that was lost with it.
    fn first_delivery(&self, node: u32, since: Duration, value: &str) -> Option<Attempt> {
        let messages = self.messages_to(node, since).into_iter().rev();
        let carriers = messages.filter(|(_, message)| Outline::of(&message.content.text).carries(value));
        let (item, _) = carriers.min_by_key(|(_, message)| message.arrives.is_none())?;
        // Amounts aren't unique, so a counter may well have applied this message.
        Some(match &self.missing {
            Some(_) => self.attempt(item, 0, None),
            None => Attempt { item, rank: 0, note: None, obstacle: None },
        })
    }

    /// A node that has restarted depends on the first thing that it hears about the field.
    fn first_news(&self, node: u32, restart: Duration) -> Option<Attempt> {
        let is_news =
            |(_, message): &(Item, &Message)| message.arrives.is_some() && self.is_mentioned_in(message);
        let (item, _) = self.messages_to(node, restart).into_iter().rfind(is_news)?;
        Some(Attempt { item, rank: 1, note: None, obstacle: None })
    }
}
