//! Puts chosen events and the faults of a run into lines. Equal messages of one round share a line.
//!
//! The line of a broadcast has the time of its first arrival, and that of a round the time of its last.

use std::collections::BTreeSet;
use std::time::Duration;

use splay_overlay_svg::svg::shortened;
use splay_runtime::text::number_literal;
use splay_runtime::vm::inspection::data_flow::{FailedCall, Trigger, Value, Write};
use splay_simulator::EPOCH;
use splay_simulator::causes::PacketNumber;
use splay_simulator::dissect::calls::{Content, call_text};
use splay_simulator::simulation::position;
use splay_viewer::explanation::{ExplanationLine, LineKind};

use super::changes::Changes;
use super::excerpt::Outline;
use super::group::{Arrival, Group};
use super::story::Remark;
use super::trace::{EventId, Message, Trace};
use crate::monitor::{FaultPeriod, FoundViolation};

/// It stands before a value that a judge has read in an answer.
pub const READ: &str = "read ";

/// Lines of faults. If there are more faults, those after the first two share a line, because the last ones often decide.
const MAX_FAULTS: usize = 5;
const FIRST_FAULTS: usize = 2;

/// Longer messages and values are cut.
pub const MAX_MESSAGE_CHARS: usize = 100;
pub const MAX_CHANGE_CHARS: usize = 60;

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
    /// It has arrived at a paused node, which hasn't received it yet.
    Waiting(PacketNumber),
}

impl Item {
    /// The message that is received or lost.
    pub fn message(self, trace: &Trace) -> Option<&Message> {
        match self {
            Item::Event(event) => trace.received(event),
            Item::Lost(packet) | Item::Waiting(packet) => Some(trace.message(packet)),
        }
    }

    pub fn at(self, trace: &Trace) -> Duration {
        match self {
            Item::Event(event) => trace.event(event).at,
            Item::Lost(packet) => trace.message(packet).sent,
            Item::Waiting(packet) => trace.message(packet).arrives.unwrap_or_default(),
        }
    }

    pub fn order(self, trace: &Trace) -> (Duration, u64, u32) {
        match self {
            Item::Event(event) => trace.order(event),
            Item::Lost(_) | Item::Waiting(_) => (self.at(trace), u64::MAX, 0),
        }
    }
}

/// Such as `votes = 2`; `None`: the variable has no name, or its value is a table that isn't wanted or is too large.
pub fn assignment_text(write: &Write, shows_table: bool) -> Option<String> {
    let value = value_text(&write.value).or_else(|| write.contents.clone().filter(|_| shows_table))?;
    Some(shortened(&format!("{} = {value}", write.variable.as_ref()?), MAX_CHANGE_CHARS))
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
    let rounded = (number * 1e4).round() / 1e4;
    match number.fract() {
        _ if !number.is_finite() => number_literal(number),
        0.0 => number.to_string(),
        _ if (0.0..MAX_RUN_SECONDS).contains(&since_start) => format!("{since_start:.3} s"),
        // Rounding must not turn 0.00001 into 0.
        _ if rounded.fract() == 0.0 => number.to_string(),
        _ => rounded.to_string(),
    }
}

/// A message as lines and sentences have it. A long one keeps the fields with these paths, or else its beginning.
pub fn message_text(message: &Message, paths: &[Vec<String>]) -> String {
    let (content, whole) = (&message.content, message.content.to_string());
    if content.is_known && !paths.is_empty() && whole.chars().count() > MAX_MESSAGE_CHARS {
        let outline = Outline::of(&content.text);
        if let Some(text) = outline.excerpt(paths, MAX_MESSAGE_CHARS) {
            let excerpt = Content { text, further: Vec::new(), ..content.clone() };
            let further = if content.further.is_empty() { "" } else { " and …" };
            return format!("{excerpt}{further}");
        }
    }
    shortened(&whole, MAX_MESSAGE_CHARS)
}

/// The lines in the order of time. `paths`: see [`message_text`].
pub fn lines(
    trace: &Trace,
    found: &FoundViolation,
    items: &[Item],
    changes: &Changes,
    paths: &[Vec<String>],
) -> Vec<ExplanationLine> {
    let mut items = items.to_vec();
    items.sort_by_key(|item| item.order(trace));
    let mut single: Vec<Group<'_>> =
        items.into_iter().filter_map(|item| group_of(trace, found, item, changes)).collect();
    // A vote needs no line of its own beside its round, unless it has had other effects.
    let earlier = single.iter().flat_map(|group| group.arrivals.iter().rev().skip(1));
    let is_plain = |item: &Item| matches!(*item, Item::Event(event) if !trace.has_sent(event) && !changes.objected.contains(&event));
    let votes: BTreeSet<Item> = earlier.map(|arrival| arrival.item).filter(is_plain).collect();
    single.retain(|group| group.arrivals.last().is_none_or(|last| !votes.contains(&last.item)));
    let ends = single.iter().flat_map(|group| &group.arrivals).map(|arrival| arrival.message.from);
    let nodes: BTreeSet<u32> = ends.chain(single.iter().flat_map(|group| group.line.nodes.clone())).collect();
    single.extend(fault_groups(trace, found.at, &nodes));
    for (kind, remarks) in [(LineKind::Timer, &changes.remarks), (LineKind::Fault, &changes.losses)] {
        single.extend(
            remarks.iter().cloned().map(|Remark { at, nodes, text, .. }| Group::new(at, kind, nodes, text)),
        );
    }
    // At one instant, a fault follows the event that it interrupts, and a start or a loss follows its fault.
    single.sort_by_key(|Group { line, .. }| {
        (
            line.at.as_micros(),
            changes.remarks.iter().any(|remark| remark.is_conclusion && remark.text == line.text),
            matches!(line.kind, LineKind::Start | LineKind::Lost),
            line.kind == LineKind::Fault,
        )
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
    // Equal gossip from different nodes isn't a quorum.
    for group in groups.iter_mut().filter(|_| !changes.follows_update) {
        group.complete_round(trace);
    }
    let messages = groups.iter().flat_map(|group| &group.arrivals).map(|arrival| arrival.message);
    let calls = messages.filter(|message| !message.content.is_answer);
    let calls: BTreeSet<Option<u32>> = calls.map(|message| message.content.call).collect();
    if let Some((nodes, text)) = changes.silence.clone() {
        groups.push(Group::new(found.at, LineKind::Timer, nodes, text));
    }
    groups.into_iter().map(|group| group.finish(trace, paths, |call| calls.contains(&call))).collect()
}

/// A timer has a line only if it has changed something, or found the violation.
fn group_of<'a>(
    trace: &'a Trace,
    found: &FoundViolation,
    item: Item,
    changes: &Changes,
) -> Option<Group<'a>> {
    let at = item.at(trace);
    let Item::Event(event) = item else { return Arrival::of(item, trace).map(Group::of_arrival) };
    let (node, texts) = (trace.event(event).instance, changes.texts.get(&event));
    let has_line = |by_itself: bool| texts.is_some() || by_itself && !changes.is_of_verdict;
    let mut group = match (Arrival::of(item, trace), trace.event(event).trigger) {
        (Some(arrival), _) if has_line(!arrival.message.content.is_upkeep()) => Group::of_arrival(arrival),
        (_, Trigger::Start(true)) => {
            Group::new(at, LineKind::Start, vec![node], format!("{node} starts again"))
        }
        _ if !has_line(trace.failed_call(event).is_some() || at + SINGLE_DROP > found.at) => return None,
        _ if trace.is_timer(event) => Group::new(at, LineKind::Timer, vec![node], format!("timer of {node}")),
        _ => Group::new(at, LineKind::Timer, vec![node], failure_text(node, trace.failed_call(event)?)),
    };
    // A start sets all variables of the program.
    let is_all = changes.is_of_verdict && group.line.kind == LineKind::Start;
    group.line.changes = texts.filter(|_| !is_all).cloned().unwrap_or_default();
    group.note = changes.notes.get(&event).cloned();
    // A start runs the whole file, so a line number would say nothing.
    group.source = changes.sources.get(&event).copied().filter(|_| group.line.kind != LineKind::Start);
    // Without changes, a message may as well be a part of a broadcast.
    if !group.line.changes.is_empty() && !changes.follows_update {
        group.complete_round(trace);
    }
    Some(group)
}

/// Such as `1 > 3  prepare(4) fails with timeout`.
fn failure_text(node: u32, FailedCall { call, error, .. }: &FailedCall) -> String {
    let to = call.to.map_or(0, |to| position(to.ip().to_canonical()));
    let (to, text) = (if to > 0 { format!(" > {to}") } else { String::new() }, call_text(&call.encoded));
    format!("{node}{to}  {} fails with {error:?}", shortened(&text, MAX_CHANGE_CHARS))
}

/// `nodes`: those that have other lines.
fn fault_groups<'a>(trace: &'a Trace, until: Duration, nodes: &BTreeSet<u32>) -> Vec<Group<'a>> {
    let mut faults: Vec<&FaultPeriod> = trace.faults.iter().filter(|fault| fault.from <= until).collect();
    // Shrinking doesn't remove the events of --churn, so most of a long script has no part in the violation.
    let is_bystander =
        |fault: &FaultPeriod| fault.is_churn && !fault.nodes.iter().any(|node| nodes.contains(node));
    if faults.len() > MAX_FAULTS && !faults.iter().all(|fault| is_bystander(fault)) {
        faults.retain(|fault| !is_bystander(fault));
    }
    let (drops, others): (Vec<&FaultPeriod>, _) = faults.into_iter().partition(|fault| is_single_drop(fault));
    let of_fault = |fault: &FaultPeriod| {
        let end = fault.to.filter(|to| *to > fault.from && *to <= until);
        let end = end.map_or(String::new(), |to| format!(" until {:.3} s", to.as_secs_f64()));
        let text = format!("{}{end}", shortened(&fault.fault, MAX_MESSAGE_CHARS));
        Group::new(fault.from, LineKind::Fault, fault.nodes.clone(), text)
    };
    let lost = trace.messages.iter().filter(|message| drops.iter().any(|fault| message.is_lost_in(fault)));
    // A request for a connection is no message.
    let without_message =
        drops.iter().copied().filter(|fault| !lost.clone().any(|message| message.is_lost_in(fault)));
    let mut groups: Vec<Group<'_>> = others.into_iter().chain(without_message).map(of_fault).collect();
    groups.extend(
        lost.filter_map(|message| Arrival::of(Item::Lost(message.packet), trace)).map(Group::of_arrival),
    );
    groups.sort_by_key(|group| group.line.at);
    if groups.len() > MAX_FAULTS {
        let (at, more) = (groups[FIRST_FAULTS].line.at, groups.len() - (MAX_FAULTS - 1));
        let folded = Group::new(at, LineKind::Fault, Vec::new(), format!("{more} more faults from here on"));
        groups.splice(FIRST_FAULTS..FIRST_FAULTS + more, [folded]);
    }
    groups
}

/// Whether a fault drops the messages of one instant.
pub fn is_single_drop(fault: &FaultPeriod) -> bool {
    !fault.is_of_nodes && fault.to.is_some_and(|to| to - fault.from <= SINGLE_DROP)
}
