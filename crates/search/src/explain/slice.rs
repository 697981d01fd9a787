//! Chooses the events that explain a violation. From the events that the check objects to, it goes back to the messages and
//! timers whose writes they read, and to the senders of these messages. The nearest events fill the explanation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;

use splay_engines::viewer::explanation::ExplanationLine;
use splay_runtime::host::VERDICT;
use splay_runtime::vm::data_flow::{Point, Read, ReadKind, Trigger, Write};
use splay_simulator::causes::PacketNumber;

use super::lines::{Changes, Item, is_single_drop, lines};
use super::trace::{EventId, Message, Trace, end_of, whole_microseconds};
use crate::hunt::messages::FoundViolation;

/// With the two sentences about a passing run, an explanation has 15 lines.
const MAX_LINES: usize = 13;

/// The distance between two events says how little one has to do with the other. Further events are left out.
const MAX_DISTANCE: u32 = 7;

/// From a message to the event that sent it.
const TO_SENDER: u32 = 1;

/// To an earlier message of the same kind whose write was read, as among the votes of a quorum.
const TO_PEER: u32 = 1;

/// To the writer of a field. Its key was chosen by the reader, so both concern the same slot, name or request.
const TO_FIELD: u32 = 2;

/// To the writer of a variable, or of any part of a table. Counters and the like connect everything.
const TO_VARIABLE: u32 = 3;

/// A field is nearer if its first key is among those of the violation, as in `votes[4]` and `log[4]`, and else further away.
const TO_SAME_KEY: u32 = 1;
const TO_OTHER_KEY: u32 = 5;

/// From the violation to the event that a crash or pause has interrupted, and to the first lost message of each kind.
const TO_VICTIM: u32 = 2;

/// A fault has interrupted an event if it begins within this time.
const INTERRUPTION: Duration = Duration::from_millis(10);

/// Kinds of lost messages that are candidates, at most.
const MAX_LOST_KINDS: usize = 3;

/// Only the nearest events are visited, because many of them can make one line, or none.
const MAX_VISITS: usize = 500;

/// A part of a run to which a check objects.
pub struct Objection {
    /// The points that have made it, the latest first.
    pub points: Vec<Point>,
    /// Such as `log[4] = "a"` or `get(x) -> 1`.
    pub texts: Vec<String>,
}

struct Search<'a> {
    trace: &'a Trace,
    /// The nearest first, and of these the latest. An event counts up to an instruction.
    queue: BinaryHeap<(Reverse<u32>, Duration, Item, u32)>,
    changes: Changes,
    /// The keys of the fields to which the check objects, and their tables.
    keys: BTreeSet<String>,
    tables: BTreeSet<String>,
}

/// Returns the lines of the explanation. `objections`: those of a global check.
pub fn select(trace: &Trace, found: &FoundViolation, mut objections: Vec<Objection>) -> Vec<ExplanationLine> {
    let fields = objections.iter().flat_map(|objection| &objection.texts);
    let names: Vec<&str> = fields.filter_map(|field| field.split(" = ").next()).collect();
    let keys = names.iter().flat_map(|name| keys_in(name)).map(str::to_owned).collect();
    let tables = names.iter().map(|name| table_in(name).to_owned()).collect();
    let changes = Changes::new(found.name == VERDICT);
    let mut search = Search { trace, queue: BinaryHeap::new(), changes, keys, tables };
    if objections.is_empty() {
        objections = other_objections(trace, found);
    }
    for Objection { points, texts } in objections {
        points.iter().for_each(|&point| search.add_point(0, point));
        points
            .first()
            .into_iter()
            .for_each(|latest| search.changes.add_texts(latest.activation as usize, &texts));
    }
    search.add_victims(found.at);
    let (mut visited, mut chosen) = (BTreeMap::new(), Vec::new());
    while let Some((Reverse(distance), _, item, until)) =
        search.queue.pop().filter(|_| visited.len() < MAX_VISITS)
    {
        let before = visited.get(&item).copied();
        if before >= Some(until) {
            continue;
        }
        visited.insert(item, until);
        if before.is_none() {
            chosen.push(item);
            if lines(trace, found, &chosen, &search.changes).len() > MAX_LINES {
                chosen.pop();
            }
        }
        if chosen.contains(&item) {
            search.add_causes(distance, item, until);
        }
    }
    // A later reader can give a line to a timer that had none.
    while lines(trace, found, &chosen, &search.changes).len() > MAX_LINES && chosen.pop().is_some() {}
    lines(trace, found, &chosen, &search.changes)
}

/// The operations of a history, the point at which a check of one instance has failed, or the last event of a failed instance.
fn other_objections(trace: &Trace, found: &FoundViolation) -> Vec<Objection> {
    let last_of = |node, at| trace.last_events(node, at).first().copied().map(end_of);
    let operation = |(node, at, text): &(u32, Duration, String)| {
        let is_it = |point: &&Point| {
            let event = trace.event(point.activation as usize);
            (event.instance, event.at) == (*node, whole_microseconds(*at))
        };
        let point = trace.flow.operations.iter().find(is_it).copied().or_else(|| last_of(*node, *at));
        Objection { points: point.into_iter().collect(), texts: vec![text.clone()] }
    };
    if !found.operations.is_empty() {
        return found.operations.iter().map(operation).collect();
    }
    let point = trace.check_of(found).or_else(|| last_of(found.instance?, found.at));
    vec![Objection { points: point.into_iter().collect(), texts: Vec::new() }]
}

/// The keys in the brackets of a name such as `log[4].votes[2]`.
fn keys_in(name: &str) -> impl Iterator<Item = &str> {
    name.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0))
}

/// The part of a name before its first bracket.
fn table_in(name: &str) -> &str {
    name.split('[').next().unwrap_or_default()
}

impl Search<'_> {
    fn add(&mut self, distance: u32, item: Item, until: u32) {
        if distance <= MAX_DISTANCE {
            self.queue.push((Reverse(distance), item.at(self.trace), item, until));
        }
    }

    fn add_point(&mut self, distance: u32, point: Point) {
        self.add(distance, Item::Event(point.activation as usize), point.instruction);
    }

    /// Adds the events and messages that the faults have hit. Shrinking has left only faults that matter.
    fn add_victims(&mut self, until: Duration) {
        let trace = self.trace;
        for fault in trace.faults.iter().filter(|fault| fault.is_of_nodes && fault.from <= until) {
            let last = fault.nodes.iter().filter_map(|&node| {
                // A restart is itself an event of that instant.
                let is_earlier = |event: &EventId| matches!(trace.event(*event).trigger, Trigger::Step(_));
                let last = |until| trace.last_events(node, until).into_iter().find(is_earlier);
                last(fault.from).or_else(|| last(fault.from.saturating_sub(Duration::from_micros(1))))
            });
            for event in last.filter(|&event| fault.from - trace.event(event).at <= INTERRUPTION) {
                self.changes.mention(event);
                self.add_point(TO_VICTIM, end_of(event));
            }
        }
        let mut kinds = Vec::new();
        let lost = trace.messages.iter().filter(|message| message.is_faulted && message.arrives.is_none());
        // The drop of a single message has its line in any case.
        let has_line = |message: &Message| {
            let mut drops = trace.faults.iter().filter(|fault| is_single_drop(fault));
            drops.any(|fault| fault.from <= message.sent && Some(message.sent) <= fault.to)
        };
        for message in
            lost.filter(|message| message.sent <= until && !message.content.is_upkeep() && !has_line(message))
        {
            let kind = (&message.content.function, message.content.is_answer);
            if kinds.len() < MAX_LOST_KINDS && !kinds.contains(&kind) {
                kinds.push(kind);
                self.add(TO_VICTIM, Item::Lost(message.packet), 0);
            }
        }
    }

    fn add_causes(&mut self, distance: u32, item: Item, until: u32) {
        let trace = self.trace;
        let packet: Option<PacketNumber> = match item {
            Item::Lost(packet) => Some(packet),
            Item::Event(event) => trace.received(event).map(|message| message.packet),
        };
        for sender in packet.into_iter().flat_map(|packet| trace.senders(trace.message(packet))) {
            self.add_point(distance + TO_SENDER, sender);
            // The timer that has sent the fatal message is a part of the story, even if no one here has read its writes.
            if distance == 0 && trace.is_timer(sender.activation as usize) {
                let is_before = |write: &&Write| {
                    write.point.activation == sender.activation
                        && write.point.instruction <= sender.instruction
                };
                trace.flow.writes.iter().filter(is_before).for_each(|write| self.changes.add_write(write));
            }
        }
        let Item::Event(reader) = item else { return };
        // The start has the reads of all code that no step has caused.
        if matches!(trace.event(reader).trigger, Trigger::Start(_)) {
            return;
        }
        for read in trace.event(reader).reads.iter().filter(|read| read.instruction <= until) {
            if let Some(further) = self.distance(reader, read) {
                self.changes.add_write(&trace.flow.writes[read.write as usize]);
                self.add_point(distance + further, trace.writer(read));
            }
        }
    }

    /// Whether the first key of a field is one of the violation; `None`: one of them has no key.
    fn has_same_key(&self, read: &Read) -> Option<bool> {
        let key = keys_in(self.trace.variable(read)).next().filter(|_| !self.keys.is_empty());
        key.map(|key| self.keys.contains(key))
    }

    /// `None`: the read is about another entry of a table that also has the entry of the violation, such as another slot.
    fn distance(&self, reader: EventId, read: &Read) -> Option<u32> {
        let trace = self.trace;
        let table = table_in(trace.variable(read));
        let is_of_table =
            |other: &Read| table_in(trace.variable(other)) == table && self.has_same_key(other) == Some(true);
        let is_indexed_alike =
            || self.tables.contains(table) || trace.event(reader).reads.iter().any(is_of_table);
        let messages = trace.received(reader).zip(trace.received(trace.writer(read).activation as usize));
        let is_peer = messages.is_some_and(|(later, earlier)| {
            let (new, old) = (&later.content, &earlier.content);
            let is_about_the_same = read.kind != ReadKind::Variable || new.text == old.text;
            let is_of_one_kind = (&new.function, new.is_answer) == (&old.function, old.is_answer);
            is_of_one_kind && later.from != earlier.from && is_about_the_same
        });
        Some(match (self.has_same_key(read), read.kind) {
            // The values that a condition reads are the violation itself.
            (_, kind) if trace.event(reader).trigger == Trigger::Check => u32::from(kind == ReadKind::Table),
            _ if is_peer => TO_PEER,
            (Some(true), _) => TO_SAME_KEY,
            (Some(false), _) if is_indexed_alike() => return None,
            (Some(false), _) => TO_OTHER_KEY,
            (None, ReadKind::Field) => TO_FIELD,
            (None, ReadKind::Variable | ReadKind::Table) => TO_VARIABLE,
        })
    }
}
