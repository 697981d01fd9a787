//! Puts chosen events and the faults of a run into lines. Equal messages of one round share a line.

use std::collections::BTreeMap;
use std::time::Duration;

use splay_engines::viewer::explanation::{ExplanationLine, LineKind};
use splay_plot::svg::shortened;
use splay_runtime::vm::data_flow::{Trigger, Value, Write};
use splay_simulator::EPOCH;
use splay_simulator::causes::PacketNumber;

use super::trace::{EventId, Message, Trace};
use crate::hunt::messages::{FaultPeriod, FoundViolation};

/// Further faults share one line.
const MAX_FAULTS: usize = 5;

/// Further changes of an event are left out: the nearest readers have named theirs first.
const MAX_CHANGES: usize = 3;

/// Longer messages and values are cut.
const MAX_MESSAGE_CHARS: usize = 100;
const MAX_CHANGE_CHARS: usize = 60;

/// Equal messages to one node belong to one round if they arrive within this time.
const ROUND: Duration = Duration::from_millis(500);

/// A rule that is not longer drops one message, whose line says all.
const SINGLE_DROP: Duration = Duration::from_micros(2);

/// A fraction within this number of seconds after [`EPOCH`] is a time of `misc.time`.
const MAX_RUN_SECONDS: f64 = 1e6;

/// A candidate for a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Item {
    Event(EventId),
    Lost(PacketNumber),
}

impl Item {
    pub fn at(self, trace: &Trace) -> Duration {
        match self {
            Item::Event(event) => trace.event(event).at,
            Item::Lost(packet) => trace.message(packet).sent,
        }
    }
}

/// For each event, the values that it has set and that others have read.
#[derive(Debug)]
pub struct Changes {
    texts: BTreeMap<EventId, Vec<String>>,
    /// A judge collects the states of all nodes with messages that explain nothing. So only changes have lines, also of tables.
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

    fn of(&self, item: Item) -> Vec<String> {
        let Item::Event(event) = item else { return Vec::new() };
        self.texts.get(&event).cloned().unwrap_or_default()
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

/// Messages that share a line: those of one broadcast, or those of one round to one node.
struct Group<'a> {
    line: ExplanationLine,
    messages: Vec<&'a Message>,
}

impl<'a> Group<'a> {
    /// Adds a message if it belongs here.
    fn take(&mut self, line: &ExplanationLine, message: &'a Message) -> bool {
        let is_equal = |other: &&Message| message_text(other) == message_text(message);
        let is_of_broadcast = |other: &&Message| {
            (other.from, other.origin) == (message.from, message.origin) && other.to != message.to
        };
        let is_of_round = |other: &&Message| other.to == message.to && other.from != message.from;
        let is_broadcast = self.messages.iter().all(is_of_broadcast) && self.line.changes == line.changes;
        let is_round = self.messages.iter().all(is_of_round) && line.at - self.line.at <= ROUND;
        if self.line.kind != line.kind
            || !self.messages.first().is_some_and(is_equal)
            || !(is_broadcast || is_round)
        {
            return false;
        }
        self.messages.push(message);
        self.line.packets.push(message.packet);
        if is_round {
            // The last message completes a quorum.
            self.line.at = line.at;
            self.line.changes.clone_from(&line.changes);
        }
        true
    }

    fn finish(mut self) -> ExplanationLine {
        let Some(first) = self.messages.first() else { return self.line };
        let ends = |end: fn(&Message) -> u32| {
            let mut nodes: Vec<u32> = self.messages.iter().map(|message| end(message)).collect();
            nodes.sort_unstable();
            nodes.dedup();
            nodes
        };
        let (senders, receivers) = (ends(|message| message.from), ends(|message| message.to));
        let is_late = first.arrives.is_some_and(|arrives| first.is_faulted || self.line.at > arrives + ROUND);
        let fate = match self.line.kind {
            LineKind::Lost => " is lost".to_owned(),
            _ if is_late => format!(", sent at {:.3} s", first.sent.as_secs_f64()),
            _ => String::new(),
        };
        self.line.text =
            format!("{} > {}  {}{fate}", listed(&senders), listed(&receivers), message_text(first));
        self.line.nodes = receivers;
        self.line
    }
}

fn listed(nodes: &[u32]) -> String {
    nodes.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
}

/// The lines in the order of time. A timer has one only if it has changed something, or found the violation.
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
    let mut groups: Vec<Group<'_>> = Vec::new();
    for item in items {
        let is_mentioned = matches!(item, Item::Event(event) if changes.texts.contains_key(&event));
        let (at, is_of_verdict, changes) = (item.at(trace), changes.is_of_verdict, changes.of(item));
        let (kind, message, nodes, text) = match item {
            Item::Lost(packet) => (LineKind::Lost, Some(trace.message(packet)), Vec::new(), String::new()),
            Item::Event(event) => {
                let node = trace.event(event).instance;
                match (trace.received(event), trace.event(event).trigger) {
                    (Some(message), _) if !is_mentioned && (is_of_verdict || message.content.is_upkeep()) => {
                        continue;
                    }
                    (Some(message), _) => (LineKind::Message, Some(message), Vec::new(), String::new()),
                    (_, Trigger::Start(true)) => {
                        (LineKind::Start, None, vec![node], format!("{node} starts again"))
                    }
                    _ if trace.is_timer(event)
                        && (is_mentioned || !is_of_verdict && at + SINGLE_DROP > found.at) =>
                    {
                        (LineKind::Timer, None, vec![node], format!("timer of {node}"))
                    }
                    _ => continue,
                }
            }
        };
        let packets = message.iter().map(|message| message.packet).collect();
        let line = ExplanationLine { at, kind, nodes, text, changes, packets };
        if !message.is_some_and(|message| groups.iter_mut().rev().any(|group| group.take(&line, message))) {
            groups.push(Group { line, messages: message.into_iter().collect() });
        }
    }
    let mut lines: Vec<ExplanationLine> = groups.into_iter().map(Group::finish).collect();
    lines.extend(fault_lines(trace, found.at));
    // At one instant, a fault follows the event that it interrupts, and a node starts after its fault.
    lines.sort_by_key(|line| {
        (line.at.as_micros(), line.kind == LineKind::Start, line.kind == LineKind::Fault)
    });
    lines
}

fn fault_lines(trace: &Trace, until: Duration) -> Vec<ExplanationLine> {
    let lost_in = |fault: &FaultPeriod| {
        let is_during = |at| fault.from <= at && fault.to.is_none_or(|to| at <= to);
        let is_lost =
            |message: &&Message| message.is_faulted && message.arrives.is_none() && is_during(message.sent);
        trace.messages.iter().find(is_lost)
    };
    let line = |fault: &FaultPeriod| {
        let (at, nodes, changes) = (fault.from, fault.nodes.clone(), Vec::new());
        let end = fault.to.filter(|to| *to > at && *to < until);
        let end = end.map_or(String::new(), |to| format!(" until {:.3} s", to.as_secs_f64()));
        let text = format!("{}{end}", shortened(&fault.fault, MAX_MESSAGE_CHARS));
        let line = ExplanationLine { at, kind: LineKind::Fault, nodes, text, changes, packets: Vec::new() };
        let Some(lost) = is_single_drop(fault).then(|| lost_in(fault)).flatten() else { return line };
        let line =
            ExplanationLine { at: lost.sent, kind: LineKind::Lost, packets: vec![lost.packet], ..line };
        Group { line, messages: vec![lost] }.finish()
    };
    let faults: Vec<&FaultPeriod> = trace.faults.iter().filter(|fault| fault.from <= until).collect();
    let shown = if faults.len() > MAX_FAULTS { MAX_FAULTS - 1 } else { faults.len() };
    let mut lines: Vec<ExplanationLine> = faults[..shown].iter().map(|fault| line(fault)).collect();
    if let Some(next) = faults.get(shown) {
        let text = format!("{} more faults from here on", faults.len() - shown);
        lines.push(ExplanationLine {
            text,
            kind: LineKind::Fault,
            nodes: Vec::new(),
            packets: Vec::new(),
            ..line(next)
        });
    }
    lines
}

/// Whether a fault drops the messages of one instant.
pub fn is_single_drop(fault: &FaultPeriod) -> bool {
    !fault.is_of_nodes && fault.to.is_some_and(|to| to - fault.from <= SINGLE_DROP)
}
