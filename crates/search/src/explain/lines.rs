//! Puts chosen events and the faults of a run into lines. Equal messages of one round share a line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_engines::viewer::explanation::{ExplanationLine, LineKind};
use splay_plot::svg::shortened;
use splay_runtime::vm::data_flow::{Trigger, Value, Write};
use splay_simulator::EPOCH;
use splay_simulator::causes::PacketNumber;

use super::trace::{EventId, Message, Trace};
use crate::monitor::{FaultPeriod, FoundViolation};

/// It stands before a value that a judge has read in an answer.
pub const READ: &str = "read ";

/// Further faults share one line.
const MAX_FAULTS: usize = 5;

/// Further changes of an event are left out: the nearest readers have named theirs first.
const MAX_CHANGES: usize = 3;

/// Longer messages and values are cut.
const MAX_MESSAGE_CHARS: usize = 100;
const MAX_CHANGE_CHARS: usize = 60;

/// Equal messages to one node belong to one round if they arrive within this time. A message that takes longer is late.
const ROUND: Duration = Duration::from_millis(500);

/// A rule that is not longer drops one message, whose line says all.
const SINGLE_DROP: Duration = Duration::from_micros(2);

/// A fraction within this number of seconds after [`EPOCH`] is a time of `misc.time`.
const MAX_RUN_SECONDS: f64 = 1e6;

/// A shorter value, such as a small number, is in many messages by chance.
const MIN_VALUE_CHARS: usize = 3;

/// A candidate for a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Item {
    Event(EventId),
    Lost(PacketNumber),
}

impl Item {
    /// The message that is received or lost.
    pub fn message(self, trace: &Trace) -> Option<&Message> {
        match self {
            Item::Event(event) => trace.received(event),
            Item::Lost(packet) => Some(trace.message(packet)),
        }
    }

    pub fn at(self, trace: &Trace) -> Duration {
        match self {
            Item::Event(event) => trace.event(event).at,
            Item::Lost(packet) => trace.message(packet).sent,
        }
    }
}

/// For each event, the values that it has set and that others have read.
#[derive(Debug, Clone)]
pub struct Changes {
    texts: BTreeMap<EventId, Vec<String>>,
    /// A judge collects the states of all nodes with messages that explain nothing. So only changes of state have lines, also
    /// of tables.
    is_of_verdict: bool,
}

impl Changes {
    pub fn new(is_of_verdict: bool) -> Changes {
        Changes { texts: BTreeMap::new(), is_of_verdict }
    }

    /// Gives an event a line, even without changes.
    pub fn mention(&mut self, event: EventId) {
        self.texts.entry(event).or_default();
    }

    pub fn add_texts(&mut self, event: EventId, texts: &[String]) {
        texts.iter().for_each(|text| self.add(event, text));
    }

    pub fn add_write(&mut self, write: &Write) {
        let event = write.point.activation as usize;
        if self.is_of_verdict && !write.is_state {
            return;
        }
        let value = value_text(&write.value).or_else(|| self.is_of_verdict.then(|| "{...}".to_owned()));
        if let (Some(variable), Some(value)) = (&write.variable, value) {
            self.add(event, &format!("{variable} = {value}"));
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

/// `None`: a table.
pub fn value_text(value: &Value) -> Option<String> {
    match value {
        Value::Number(number) => Some(number_text(*number)),
        Value::Text(text) => Some(text.clone()),
        Value::Object => None,
    }
}

/// Whether two equal values with this text probably have one origin.
pub fn is_telling(value: &str) -> bool {
    value.len() >= MIN_VALUE_CHARS && !["true", "false", "nil"].contains(&value)
}

fn number_text(number: f64) -> String {
    let since_start = number - EPOCH.as_secs_f64();
    match number.fract() {
        0.0 => number.to_string(),
        _ if (0.0..MAX_RUN_SECONDS).contains(&since_start) => format!("{since_start:.3} s"),
        _ => ((number * 1e4).round() / 1e4).to_string(),
    }
}

/// A message as lines and sentences have it.
pub fn message_text(message: &Message) -> String {
    shortened(&message.content.to_string(), MAX_MESSAGE_CHARS)
}

/// A line, with the messages that share it: those of one broadcast, or those of one round to one node.
struct Group<'a> {
    line: ExplanationLine,
    messages: Vec<&'a Message>,
    /// The times of its first and its last message. A broadcast has its line at the first. A round has it at the last,
    /// where the quorum is complete.
    first: Duration,
    last: Duration,
}

impl<'a> Group<'a> {
    fn new(at: Duration, kind: LineKind, nodes: Vec<u32>, text: String) -> Group<'a> {
        let line = ExplanationLine { at, kind, nodes, text, changes: Vec::new(), packets: Vec::new() };
        Group { line, messages: Vec::new(), first: at, last: at }
    }

    fn of_message(at: Duration, message: &'a Message) -> Group<'a> {
        let kind = if message.arrives.is_some() { LineKind::Message } else { LineKind::Lost };
        Group { messages: vec![message], ..Group::new(at, kind, vec![message.to], String::new()) }
    }

    /// Adds the message of a later group, if it belongs here.
    fn take(&mut self, later: &Group<'a>, trace: &Trace) -> bool {
        let (Some(first), &[message]) = (self.messages.first(), &later.messages[..]) else { return false };
        // Lines cut their texts, also those of a call.
        let is_equal = self.line.kind == later.line.kind
            && first.content.text == message.content.text
            && whole_text(first, trace) == whole_text(message, trace);
        let is_of_broadcast = |other: &&Message| {
            (other.from, other.sent) == (message.from, message.sent) && other.to != message.to
        };
        let is_of_round = |other: &&Message| other.to == message.to && other.from != message.from;
        let is_broadcast =
            self.messages.iter().all(is_of_broadcast) && self.line.changes == later.line.changes;
        let is_round = self.messages.iter().all(is_of_round) && later.last - self.first <= ROUND;
        // Even a message's own text is cut, and a judge may have read beyond it.
        let is_read = |group: &Group<'_>| group.line.changes.iter().any(|change| change.starts_with(READ));
        if !is_equal
            || is_read(self) && self.line.changes != later.line.changes
            || !(is_broadcast || is_round)
        {
            return false;
        }
        self.messages.push(message);
        self.last = later.last;
        if is_broadcast {
            self.line.nodes.push(message.to);
            return true;
        }
        self.line.at = self.last;
        if !later.line.changes.is_empty() {
            // The later values replace the earlier ones. An operation of a history has no variable, and stays.
            self.line.changes.retain(|change| !change.contains(" = "));
            self.line.changes.extend(later.line.changes.iter().cloned());
        }
        true
    }

    /// `has_call`: whether a line has this call.
    fn finish(self, trace: &Trace, has_call: impl Fn(Option<u32>) -> bool) -> ExplanationLine {
        let Group { mut line, messages, first: began, last } = self;
        let Some(first) = messages.first() else { return line };
        let ends = |end: fn(&Message) -> u32| {
            let nodes: BTreeSet<u32> = messages.iter().map(|message| end(message)).collect();
            nodes.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
        };
        let seconds = |time: Duration| format!("{:.3} s", time.as_secs_f64());
        let is_late = first.arrives.is_some_and(|arrives| first.is_faulted || began > arrives + ROUND);
        let fate = match line.kind {
            LineKind::Lost => " is lost".to_owned(),
            _ if is_late => format!(", sent at {}", seconds(first.sent)),
            _ => String::new(),
        };
        let until = match seconds(line.at) {
            at if at != seconds(last) => format!(", the last at {}", seconds(last)),
            at if at != seconds(began) => format!(", the first at {}", seconds(began)),
            _ => String::new(),
        };
        let text = if has_call(first.content.call) { message_text(first) } else { whole_text(first, trace) };
        line.text =
            format!("{} > {}  {text}{fate}{until}", ends(|message| message.from), ends(|message| message.to));
        line.packets = messages.iter().map(|message| message.packet).collect();
        line
    }
}

/// As [`message_text`], but an answer has the arguments of its call.
fn whole_text(message: &Message, trace: &Trace) -> String {
    let Some(call) =
        message.call.map(|call| trace.message(call)).filter(|call| !call.content.text.is_empty())
    else {
        return message_text(message);
    };
    let answer = message_text(message);
    format!(
        "{}{}",
        shortened(&call.content.to_string(), MAX_CHANGE_CHARS),
        answer.strip_prefix(message.kind().0).unwrap_or_default()
    )
}

/// The lines in the order of time.
pub fn lines(
    trace: &Trace,
    found: &FoundViolation,
    items: &[Item],
    changes: &Changes,
) -> Vec<ExplanationLine> {
    let mut items = items.to_vec();
    items.sort_by_key(|item| match *item {
        Item::Event(event) => trace.order(event),
        Item::Lost(_) => (item.at(trace), u64::MAX),
    });
    let mut single: Vec<Group<'_>> =
        items.into_iter().filter_map(|item| group_of(trace, found, item, changes)).collect();
    single.extend(fault_groups(trace, found.at));
    // At one instant, a fault follows the event that it interrupts, and a node starts after its fault.
    single.sort_by_key(|Group { line, .. }| {
        (line.at.as_micros(), line.kind == LineKind::Start, line.kind == LineKind::Fault)
    });
    let mut groups: Vec<Group<'_>> = Vec::new();
    for group in single {
        // A message joins an earlier line only if that keeps the order of its receiver's events.
        let is_of_receiver =
            |other: &Group<'_>| group.line.nodes.iter().any(|node| other.line.nodes.contains(node));
        let earliest = groups.iter().rposition(is_of_receiver).unwrap_or_default();
        match (earliest..groups.len()).find(|&index| groups[index].take(&group, trace)) {
            // A round has moved to the time of this message.
            Some(index) if groups[index].line.nodes.len() == 1 => groups[index..].rotate_left(1),
            Some(_) => {}
            None => groups.push(group),
        }
    }
    let calls = groups.iter().flat_map(|group| &group.messages).filter(|message| !message.content.is_answer);
    let calls: BTreeSet<Option<u32>> = calls.map(|message| message.content.call).collect();
    groups.into_iter().map(|group| group.finish(trace, |call| calls.contains(&call))).collect()
}

/// A timer has a line only if it has changed something, or found the violation.
fn group_of<'a>(
    trace: &'a Trace,
    found: &FoundViolation,
    item: Item,
    changes: &Changes,
) -> Option<Group<'a>> {
    let at = item.at(trace);
    let Item::Event(event) = item else { return Some(Group::of_message(at, item.message(trace)?)) };
    let (node, texts) = (trace.event(event).instance, changes.texts.get(&event));
    let has_line = |by_itself: bool| texts.is_some() || by_itself && !changes.is_of_verdict;
    let mut group = match (trace.received(event), trace.event(event).trigger) {
        (Some(message), _) if has_line(!message.content.is_upkeep()) => Group::of_message(at, message),
        (_, Trigger::Start(true)) => {
            Group::new(at, LineKind::Start, vec![node], format!("{node} starts again"))
        }
        _ if trace.is_timer(event) && has_line(at + SINGLE_DROP > found.at) => {
            Group::new(at, LineKind::Timer, vec![node], format!("timer of {node}"))
        }
        _ => return None,
    };
    // A start sets all variables of the program.
    let is_all = changes.is_of_verdict && group.line.kind == LineKind::Start;
    group.line.changes = texts.filter(|_| !is_all).cloned().unwrap_or_default();
    Some(group)
}

fn fault_groups(trace: &Trace, until: Duration) -> Vec<Group<'_>> {
    let (drops, others): (Vec<&FaultPeriod>, _) =
        trace.faults.iter().filter(|fault| fault.from <= until).partition(|fault| is_single_drop(fault));
    let of_fault = |fault: &FaultPeriod| {
        let end = fault.to.filter(|to| *to > fault.from && *to < until);
        let end = end.map_or(String::new(), |to| format!(" until {:.3} s", to.as_secs_f64()));
        let text = format!("{}{end}", shortened(&fault.fault, MAX_MESSAGE_CHARS));
        Group::new(fault.from, LineKind::Fault, fault.nodes.clone(), text)
    };
    let lost = trace.messages.iter().filter(|message| drops.iter().any(|fault| message.is_lost_in(fault)));
    // A request for a connection is no message.
    let without_message =
        drops.iter().copied().filter(|fault| !lost.clone().any(|message| message.is_lost_in(fault)));
    let mut groups: Vec<Group<'_>> = others.into_iter().chain(without_message).map(of_fault).collect();
    groups.extend(lost.map(|message| Group::of_message(message.sent, message)));
    groups.sort_by_key(|group| group.line.at);
    if groups.len() > MAX_FAULTS {
        let (at, more) = (groups[MAX_FAULTS - 1].line.at, groups.len() - (MAX_FAULTS - 1));
        groups.truncate(MAX_FAULTS - 1);
        groups.push(Group::new(at, LineKind::Fault, Vec::new(), format!("{more} more faults from here on")));
    }
    groups
}

/// Whether a fault drops the messages of one instant.
pub fn is_single_drop(fault: &FaultPeriod) -> bool {
    !fault.is_of_nodes && fault.to.is_some_and(|to| to - fault.from <= SINGLE_DROP)
}
