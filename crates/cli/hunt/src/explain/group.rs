//! One line of an explanation, with the messages that share it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use splay_overlay_svg::svg::shortened;
use splay_runtime::vm::inspection::data_flow::SourceLine;
use splay_viewer::explanation::{ExplanationLine, LineKind};

use super::lines::{Item, MAX_CHANGE_CHARS, READ, message_text};
use super::pauses::has_waited;
use super::rounds::{is_equal, other_votes, round_of};
use super::trace::{Message, Trace, whole_microseconds};

/// Equal messages to one node belong to one round if they arrive within this time. A message that takes longer is late.
pub const ROUND: Duration = Duration::from_millis(500);

/// The receipt of a message, or its loss.
#[derive(Clone, Copy)]
pub struct Arrival<'a> {
    pub item: Item,
    at: Duration,
    pub message: &'a Message,
}

impl<'a> Arrival<'a> {
    pub fn of(item: Item, trace: &'a Trace) -> Option<Arrival<'a>> {
        Some(Arrival { item, at: item.at(trace), message: item.message(trace)? })
    }

    fn is_duplicate(&self, trace: &Trace) -> bool {
        matches!(self.item, Item::Event(event) if trace.is_duplicate(event))
    }

    fn is_waiting(&self) -> bool {
        matches!(self.item, Item::Waiting(_))
    }

    fn is_late(&self, trace: &Trace) -> bool {
        let is_delayed = self.message.is_faulted && !trace.duplicated.contains(&self.message.packet);
        self.message.arrives.is_some_and(|arrives| is_delayed || self.at > arrives + ROUND)
            || has_waited(trace, self.message)
    }
}

/// A line, with the messages that share it: those of one broadcast, or those of one round to one node. A broadcast has its line at
/// the first. A round has it at the last, where the quorum is complete.
pub struct Group<'a> {
    pub line: ExplanationLine,
    /// In the order of time.
    pub arrivals: Vec<Arrival<'a>>,
    /// The line of the program that has made its first change.
    pub source: Option<SourceLine>,
    /// Why its message has repaired nothing. Such a message shares its line with no other.
    pub note: Option<String>,
}

impl<'a> Group<'a> {
    pub fn new(at: Duration, kind: LineKind, nodes: Vec<u32>, text: String) -> Group<'a> {
        // A replay up to a later time would have passed the event.
        let at = whole_microseconds(at);
        let line = ExplanationLine { at, kind, nodes, text, changes: Vec::new(), packets: Vec::new() };
        Group { line, arrivals: Vec::new(), source: None, note: None }
    }

    pub fn of_arrival(arrival: Arrival<'a>) -> Group<'a> {
        let Arrival { at, message, .. } = arrival;
        let kind = if message.arrives.is_some() { LineKind::Message } else { LineKind::Lost };
        Group { arrivals: vec![arrival], ..Group::new(at, kind, vec![message.to], String::new()) }
    }

    /// Even a message's own text is cut, and a judge may have read beyond it.
    fn is_read(&self) -> bool {
        self.line.changes.iter().any(|change| change.starts_with(READ))
    }

    /// Adds the earlier votes that its receiver has read with the last one.
    pub fn complete_round(&mut self, trace: &'a Trace) {
        let Some(&Arrival { item: Item::Event(last), .. }) = self.arrivals.last() else { return };
        if self.line.nodes.len() == 1 && !self.is_read() && self.note.is_none() {
            let mut items: BTreeSet<Item> = round_of(trace, last).into_iter().map(Item::Event).collect();
            items.extend(self.arrivals.iter().map(|arrival| arrival.item));
            self.arrivals = items.into_iter().filter_map(|item| Arrival::of(item, trace)).collect();
            self.arrivals.sort_by_key(|arrival| arrival.item.order(trace));
        }
    }

    /// Adds the message of a later group, if it belongs here.
    pub fn take(&mut self, later: &Group<'a>, trace: &Trace) -> bool {
        let (Some(first), &[arrival]) = (self.arrivals.first(), &later.arrivals[..]) else { return false };
        let (message, mut others) = (arrival.message, self.arrivals.iter().map(|other| other.message));
        let is_equal = self.line.kind == later.line.kind
            && is_equal(first.message, message, trace)
            && (message.arrives.is_some()
                || trace.later_arrival(first.message) == trace.later_arrival(message))
            && first.is_waiting() == arrival.is_waiting()
            && first.is_duplicate(trace) == arrival.is_duplicate(trace);
        let is_of_broadcast = |other: &Message| {
            (other.from, other.sent) == (message.from, message.sent) && other.to != message.to
        };
        let is_of_round = |other: &Message| other.to == message.to && other.from != message.from;
        let is_broadcast = others.clone().all(is_of_broadcast) && self.line.changes == later.line.changes;
        // A round has the time of its last message, so it cannot show the values of an earlier one.
        let would_move_changes =
            later.line.changes.is_empty() && !self.line.changes.is_empty() && arrival.at > self.line.at;
        let is_round = others.all(is_of_round) && arrival.at - first.at <= ROUND && !would_move_changes;
        if !is_equal
            || self.note.is_some()
            || later.note.is_some()
            || self.is_read() && self.line.changes != later.line.changes
            || !(is_broadcast || is_round)
        {
            return false;
        }
        self.arrivals.push(arrival);
        if is_broadcast {
            self.line.nodes.push(message.to);
            return true;
        }
        self.line.at = arrival.at;
        if !later.line.changes.is_empty() {
            // The later values replace the earlier ones. An operation of a history has no variable, and stays.
            self.line.changes.retain(|change| !change.contains(" = "));
            self.line.changes.extend(later.line.changes.iter().cloned());
            self.source = later.source;
        }
        true
    }

    /// `has_call`: whether a line has this call. `paths`: see [`message_text`].
    pub fn finish(
        self,
        trace: &Trace,
        paths: &[Vec<String>],
        has_call: impl Fn(Option<u32>) -> bool,
    ) -> ExplanationLine {
        let Group { mut line, arrivals, source, note } = self;
        let place = source.map_or(String::new(), |source| format!(" ({})", trace.place(source)));
        let (Some(first), Some(last)) = (arrivals.first(), arrivals.last()) else {
            line.text.push_str(&place);
            return line;
        };
        // By node: the number of copies of its message.
        let ends = |end: fn(&Message) -> u32, counts_copies: bool| {
            let mut copies = BTreeMap::<u32, usize>::new();
            arrivals.iter().for_each(|arrival| *copies.entry(end(arrival.message)).or_default() += 1);
            let name = |(node, copies)| match copies {
                2.. if counts_copies => format!("{node} ({copies} copies)"),
                _ => format!("{node}"),
            };
            copies.into_iter().map(name).collect::<Vec<_>>().join(", ")
        };
        let (from, to) =
            (ends(|message| message.from, line.nodes.len() == 1), ends(|message| message.to, false));
        let seconds = |time: Duration| format!("{:.3} s", time.as_secs_f64());
        let has_one_sender = arrivals.iter().all(|other| other.message.from == first.message.from);
        let fate = match arrivals.iter().rfind(|arrival| arrival.is_late(trace)).map(|late| late.message) {
            _ if line.kind == LineKind::Lost => match trace.later_arrival(first.message) {
                Some(at) => format!(" is lost, and TCP delivers it at {}", seconds(at)),
                None => " is lost".to_owned(),
            },
            _ if first.is_waiting() => " waits at the paused node".to_owned(),
            _ if arrivals.iter().all(|arrival| arrival.is_duplicate(trace)) => " arrives again".to_owned(),
            Some(late) if has_one_sender => format!(", sent at {}", seconds(late.sent)),
            Some(late) => format!(", sent at {} by {}", seconds(late.sent), late.from),
            None => String::new(),
        };
        let until = match seconds(line.at) {
            at if at != seconds(last.at) => format!(", the last at {}", seconds(last.at)),
            at if at != seconds(first.at) => format!(", the first at {}", seconds(first.at)),
            _ => String::new(),
        };
        let is_round = line.nodes.len() == 1 && (arrivals.len() > 1 || !line.changes.is_empty());
        let others = match last.item {
            Item::Event(event) if is_round && note.is_none() => other_votes(trace, event),
            _ => BTreeSet::new(),
        };
        let is_unnamed = |node: &&u32| arrivals.iter().all(|arrival| arrival.message.from != **node);
        let others: Vec<String> = others.iter().filter(is_unnamed).map(u32::to_string).collect();
        let others = if others.is_empty() {
            String::new()
        } else {
            format!(", other values from {}", others.join(", "))
        };
        let message = first.message;
        let text = if has_call(message.content.call) {
            message_text(message, paths)
        } else {
            whole_text(message, trace, paths)
        };
        let ending = note.unwrap_or(place);
        line.text = format!("{from} > {to}  {text}{fate}{until}{others}{ending}");
        line.packets = arrivals.iter().map(|arrival| arrival.message.packet).collect();
        line
    }
}

/// As [`message_text`], but an answer has the arguments of its call.
fn whole_text(message: &Message, trace: &Trace, paths: &[Vec<String>]) -> String {
    let Some(call) =
        message.call.map(|call| trace.message(call)).filter(|call| !call.content.text.is_empty())
    else {
        return message_text(message, paths);
    };
    let answer = message_text(message, paths);
    format!(
        "{}{}",
        shortened(&call.content.to_string(), MAX_CHANGE_CHARS),
        answer.strip_prefix(message.kind().0).unwrap_or_default()
    )
}
