//! Walks back through the causal past of a violation. The distance of an event says how little it has to do with the
//! violation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;

use splay_report::checks::CheckKind;
use splay_runtime::vm::inspection::data_flow::{Point, Read, ReadKind, Trigger};

use super::aftermath::Aftermath;
use super::checked::Checked;
use super::landmarks::Past;
use super::lines::{Item, is_single_drop};
use super::pauses::waiting_messages;
use super::routine::Routine;
use super::slice::Objection;
use super::story::Story;
use super::subject::{Subject, keys_in, table_in};
use super::trace::{EventId, Message, Trace, end_of};
use super::verdict::{Landmarks, Verdict};
use crate::monitor::FoundViolation;

/// The walk ends at this distance, or after this number of events.
const MAX_DISTANCE: u32 = 10;
const MAX_VISITS: usize = 400;

/// From a message to the event that sent it.
const TO_SENDER: u32 = 1;

/// To an earlier message of the same kind whose write was read, as among the votes of a quorum.
const TO_PEER: u32 = 1;

/// To a message that carries a value of the violation. It is as near as the event that has read the value. A judge also reads many
/// values that are right, so their carriers are further.
const TO_CARRIER: u32 = 0;
const TO_JUDGED_CARRIER: u32 = 1;

/// To the writer of a field. Its key was chosen by the reader, so both concern the same slot, name or request.
const TO_FIELD: u32 = 2;

/// To the writer of a variable, or of any part of a table. Counters and the like connect everything.
const TO_VARIABLE: u32 = 3;

/// A field is nearer if its first key is among those of the violation, as in `votes[4]` and `log[4]`, and else further away.
const TO_SAME_KEY: u32 = 1;
const TO_OTHER_KEY: u32 = 5;

/// From the violation to an event that is suspicious in itself: a duplicate, a message of `landmarks.rs`, a suspect of a
/// verdict, or the first messages that carry one of its values, because the conflict begins there.
const TO_LANDMARK: u32 = 1;
const FIRST_KINDS: usize = 2;

/// From the violation to an event that sets the scene: one that a crash or pause has interrupted, a lost message, the
/// beginning of a phase, or the first message of a later kind that carries one of its values.
const TO_CONTEXT: u32 = 2;

/// From a missed deadline to the last message that its instance has received.
const TO_LAST_RECEIPT: u32 = 5;

/// From a verdict to its own event, and to the answer that the judge has read before the last one.
const TO_JUDGE: u32 = 1;
const TO_EARLIER_ANSWER: u32 = 1;

/// From an answer to a part of it that the judge has not read, and further for a temporary variable.
const TO_UNREAD: u32 = 7;
const TO_TEMPORARY: u32 = 1;

/// A fault has interrupted an event if it begins within this time.
const INTERRUPTION: Duration = Duration::from_millis(10);

/// Kinds of lost messages that are candidates, at most.
const MAX_LOST_KINDS: usize = 3;

/// The writes behind failing reads and the messages that waited come before all other lines, up to these numbers.
const MAX_READ_WRITES: usize = 6;
const MAX_WAITING: usize = 3;

/// An event or a lost message that may get a line.
pub struct Candidate {
    pub item: Item,
    pub distance: u32,
    /// Its writes that were read on the way, as indices of the flow's writes.
    pub writes: Vec<u32>,
    /// It has a line even without them.
    pub is_mentioned: bool,
}

struct Walk<'a> {
    trace: &'a Trace,
    subject: &'a Subject,
    checked: &'a Checked,
    routine: Routine<'a>,
    verdict: Option<&'a Verdict<'a>>,
    /// The events that have answered the judge, and its own.
    reporters: BTreeSet<EventId>,
    /// The nearest first, and of these the latest. An event counts up to an instruction.
    queue: BinaryHeap<(Reverse<u32>, Duration, Item, u32)>,
    writes: BTreeMap<EventId, Vec<u32>>,
    mentioned: BTreeSet<EventId>,
    /// Each with its distance.
    landmarks: Vec<(EventId, u32)>,
}

/// Whether `check.eventually` has reported the violation.
fn is_missed_deadline(found: &FoundViolation) -> bool {
    found.kind == CheckKind::Eventually
}

/// Returns the candidates, in the order in which the walk finds them.
pub fn candidates(
    trace: &Trace,
    found: &FoundViolation,
    story: &Story,
    verdict: Option<&Verdict<'_>>,
    checked: &Checked,
    aftermath: &Aftermath,
) -> Vec<Candidate> {
    let objections = &story.objections;
    let subject = &Subject::of(trace, objections);
    let mut walk = Walk {
        trace,
        subject,
        checked,
        routine: Routine::of(trace),
        verdict,
        reporters: BTreeSet::new(),
        queue: BinaryHeap::new(),
        writes: BTreeMap::new(),
        mentioned: BTreeSet::new(),
        landmarks: Vec::new(),
    };
    match verdict {
        Some(verdict) => walk.add_verdict(verdict),
        None => objections
            .iter()
            .flat_map(|objection| &objection.points)
            .for_each(|&point| walk.add_point(0, point)),
    }
    let mut required = walk.add_failing_reads(story);
    walk.add_story(story);
    walk.add_aftermath(aftermath, story);
    walk.add_interrupted(found.at);
    walk.add_lost(found);
    if let Some(node) = found.instance.filter(|_| is_missed_deadline(found)) {
        trace
            .last_receipt(node, found.at)
            .into_iter()
            .for_each(|event| walk.add_point(TO_LAST_RECEIPT, end_of(event)));
    }
    let (mut visited, mut reached) = (BTreeMap::new(), Vec::new());
    while let Some((Reverse(distance), _, item, until)) =
        walk.queue.pop().filter(|_| reached.len() < MAX_VISITS)
    {
        let before = visited.get(&item).copied();
        if before < Some(until) {
            reached.extend(before.is_none().then_some((item, distance)));
            visited.insert(item, until);
            walk.add_causes(distance, item, until);
        }
    }
    let own_items = |reached: &[(Item, u32)]| -> Vec<Item> {
        reached.iter().map(|(item, _)| *item).filter(|item| !subject.is_stranger(*item)).collect()
    };
    if verdict.is_none() && !story.follows_update {
        walk.add_landmarks(found, objections, &own_items(&reached));
    }
    let waiting = waiting_messages(trace, found.at, &own_items(&reached));
    if !waiting.is_empty() {
        required.extend(objections.first().and_then(Objection::event).map(Item::Event));
    }
    for item in waiting.into_iter().take(MAX_WAITING) {
        if let Item::Event(event) = item {
            walk.mentioned.insert(event);
        }
        required.push(item);
    }
    let landmarks = walk.landmarks.iter().map(|&(event, distance)| (Item::Event(event), distance));
    for (landmark, distance) in required.into_iter().map(|item| (item, 0)).chain(landmarks).rev() {
        let before =
            reached.iter().position(|(item, _)| *item == landmark).map(|index| reached.remove(index).1);
        reached.insert(0, (landmark, distance.min(before.unwrap_or(distance))));
    }
    let origins = origins(trace, subject, own_items(&reached));
    let candidate = |(item, distance): (Item, u32)| {
        let event = if let Item::Event(event) = item { Some(event) } else { None };
        Candidate {
            item,
            distance: origins.get(&item).map_or(distance, |origin| distance.min(*origin)),
            writes: event.and_then(|event| walk.writes.remove(&event)).unwrap_or_default(),
            is_mentioned: event.is_some_and(|event| walk.mentioned.contains(&event)),
        }
    };
    reached.into_iter().map(candidate).collect()
}

/// For each value of the violation, the first of these items of each kind that carries it, with its distance.
fn origins(trace: &Trace, subject: &Subject, mut items: Vec<Item>) -> BTreeMap<Item, u32> {
    items.sort_by_key(|item| item.at(trace));
    let (mut kinds, mut origins) = (BTreeMap::<&str, BTreeSet<_>>::new(), BTreeMap::new());
    for (item, message) in items.into_iter().filter_map(|item| Some((item, item.message(trace)?))) {
        for value in subject.values_of(message) {
            let kinds = kinds.entry(value).or_default();
            if kinds.insert(message.kind()) {
                origins.entry(item).or_insert(if kinds.len() <= FIRST_KINDS {
                    TO_LANDMARK
                } else {
                    TO_CONTEXT
                });
            }
        }
    }
    origins
}

impl Walk<'_> {
    fn add(&mut self, distance: u32, item: Item, until: u32) {
        if distance <= MAX_DISTANCE {
            self.queue.push((Reverse(distance), item.at(self.trace), item, until));
        }
    }

    fn add_point(&mut self, distance: u32, point: Point) {
        self.add(distance, Item::Event(point.activation as usize), point.instruction);
    }

    /// `reached`: the items to which the data lead, the nearest first.
    fn add_landmarks(&mut self, found: &FoundViolation, objections: &[Objection], reached: &[Item]) {
        let trace = self.trace;
        let events: Vec<EventId> = reached
            .iter()
            .filter_map(|item| if let Item::Event(event) = *item { Some(event) } else { None })
            .collect();
        let points = objections.iter().flat_map(|objection| &objection.points);
        let past = Past::of(trace, points.map(|point| point.activation as usize));
        // The operations of a history have lines of their own.
        let carriers = if found.operations.is_empty() { past.carriers(&found.message) } else { Vec::new() };
        let duplicate = events.iter().copied().find(|&event| trace.is_duplicate(event));
        let all = past.rare_kinds(&events).into_iter().chain(duplicate).chain(carriers);
        self.landmarks.extend(
            all.filter(|event| !self.subject.strangers.contains(event)).map(|event| (event, TO_LANDMARK)),
        );
    }

    /// Returns the events of the failing reads, each followed by the writes of its values.
    fn add_failing_reads(&mut self, story: &Story) -> Vec<Item> {
        let (trace, mut items) = (self.trace, Vec::new());
        let writes = story
            .reads
            .iter()
            .flat_map(|read| read.writes(trace).into_iter().map(move |write| (read, write)));
        for (read, write) in writes.take(MAX_READ_WRITES) {
            let point = trace.write(write).point;
            self.add_write(write);
            self.mentioned.insert(point.activation as usize);
            self.add_point(TO_CONTEXT, point);
            items.extend([read.end(), point].map(|point| Item::Event(point.activation as usize)));
        }
        items
    }

    fn add_story(&mut self, story: &Story) {
        self.landmarks.extend(story.receipts.iter().map(|&event| (event, TO_LANDMARK)));
        for objection in story.objections.iter().filter(|objection| objection.is_ambiguous()) {
            objection.suspects.iter().for_each(|&write| self.add_write(write));
        }
        for &write in &story.writes {
            let point = self.trace.write(write).point;
            self.add_write(write);
            self.landmarks.push((point.activation as usize, TO_LANDMARK));
            self.add_point(TO_CONTEXT, point);
        }
    }

    fn add_aftermath(&mut self, aftermath: &Aftermath, story: &Story) {
        for attempt in &aftermath.attempts {
            let Item::Event(event) = attempt.item else {
                self.add(attempt.rank, attempt.item, 0);
                continue;
            };
            // Its line is as important as the change itself, but most of its causes have nothing to do with the field.
            self.landmarks.push((event, attempt.rank));
            if !story.follows_update {
                self.add_point(attempt.rank + TO_LANDMARK, end_of(event));
            }
            if let Some(write) = attempt.obstacle.and_then(|write| self.routine.origin(write)) {
                self.add_write(write);
                self.add_point(attempt.rank + TO_LANDMARK, self.trace.write(write).point);
            }
        }
        for &(event, _) in &aftermath.restarts {
            self.add_point(0, end_of(event));
        }
    }

    fn add_verdict(&mut self, verdict: &Verdict<'_>) {
        let trace = self.trace;
        for (&answer, earlier) in verdict.answers.iter().zip(0..) {
            let event = answer.activation as usize;
            let senders = trace.received(event).into_iter().flat_map(|message| trace.senders(message));
            self.reporters.extend(senders.map(|sender| sender.activation as usize));
            self.mentioned.insert(event);
            self.add_point(earlier * TO_EARLIER_ANSWER, answer);
        }
        self.reporters.insert(verdict.point.activation as usize);
        self.add_reads(TO_JUDGE, verdict.point.activation as usize, verdict.point.instruction);
        if verdict.answers.is_empty() {
            self.add_point(TO_JUDGE, verdict.point);
        }
        let Landmarks { suspects, phases } = verdict.landmarks();
        let suspects = suspects.into_iter().map(|event| (event, TO_LANDMARK));
        for (event, distance) in suspects.chain(phases.into_iter().map(|event| (event, TO_CONTEXT))) {
            self.mentioned.insert(event);
            let is_own = |write: &u32| trace.flow.writes[*write as usize].point.activation as usize == event;
            (0..trace.flow.writes.len() as u32).filter(is_own).for_each(|write| self.add_write(write));
            // Its causes are no nearer to the verdict than other events.
            self.landmarks.push((event, distance));
        }
    }

    /// Adds the events that faults of nodes have interrupted. Shrinking has left only faults that matter.
    fn add_interrupted(&mut self, until: Duration) {
        let trace = self.trace;
        for fault in trace.faults.iter().filter(|fault| fault.is_of_nodes && fault.from <= until) {
            let last = fault.nodes.iter().filter_map(|&node| {
                // A restart is itself an event of that instant.
                let is_earlier = |event: &EventId| matches!(trace.event(*event).trigger, Trigger::Step(_));
                let last = |until| trace.last_events(node, until).into_iter().find(is_earlier);
                last(fault.from).or_else(|| last(fault.from.saturating_sub(Duration::from_micros(1))))
            });
            for event in last.filter(|&event| fault.from - trace.event(event).at <= INTERRUPTION) {
                self.mentioned.insert(event);
                self.add_point(TO_CONTEXT, end_of(event));
            }
        }
    }

    /// Adds messages that faults have lost. The drop of a single message has its line in any case.
    fn add_lost(&mut self, found: &FoundViolation) {
        let (trace, until) = (self.trace, found.at);
        let has_line = |message: &Message| {
            trace.faults.iter().any(|fault| is_single_drop(fault) && message.is_lost_in(fault))
        };
        let lost = trace.messages.iter().filter(|message| message.is_faulted && message.arrives.is_none());
        let mut lost: Vec<&Message> = lost
            .filter(|message| message.sent <= until && !message.content.is_upkeep() && !has_line(message))
            .collect();
        // At a missed deadline, the last losses concern the operation that still waits.
        if is_missed_deadline(found) {
            lost.reverse();
        }
        // A message that was in flight at a crash tells less than one that was sent to the dead node.
        let was_in_flight = |message: &Message| !trace.faults.iter().any(|fault| message.is_lost_in(fault));
        lost.sort_by_key(|message| {
            (self.subject.values_of(message).next().is_none(), was_in_flight(message))
        });
        let mut kinds = BTreeSet::new();
        for message in lost {
            if kinds.len() < MAX_LOST_KINDS && kinds.insert(message.kind()) {
                self.add(TO_CONTEXT, Item::Lost(message.packet), 0);
            }
        }
    }

    fn add_write(&mut self, write: u32) {
        let writes =
            self.writes.entry(self.trace.flow.writes[write as usize].point.activation as usize).or_default();
        writes.extend((!writes.contains(&write)).then_some(write));
    }

    fn add_causes(&mut self, distance: u32, item: Item, until: u32) {
        let trace = self.trace;
        for sender in item.message(trace).into_iter().flat_map(|message| trace.senders(message)) {
            let is_stranger = self.subject.strangers.contains(&(sender.activation as usize));
            self.add_point(distance + if is_stranger { TO_OTHER_KEY } else { TO_SENDER }, sender);
            // The timer that has sent the fatal message is a part of the story, even if no one here has read its writes.
            if distance == 0 && trace.is_timer(sender.activation as usize) {
                let is_before = |point: Point| {
                    point.activation == sender.activation && point.instruction <= sender.instruction
                };
                let writes = trace.flow.writes.iter().zip(0..).filter(|(write, _)| is_before(write.point));
                for (write, index) in writes {
                    if !self.routine.only_counts(write) {
                        self.add_write(index);
                    }
                }
            }
        }
        if let Item::Event(reader) = item {
            if let Some(failed) = trace.failed_call(reader) {
                self.add_point(distance + TO_SENDER, failed.call.point);
            }
            self.add_reads(distance, reader, until);
        }
    }

    fn add_reads(&mut self, distance: u32, reader: EventId, until: u32) {
        let trace = self.trace;
        // The start has the reads of all code that no step has caused.
        if matches!(trace.event(reader).trigger, Trigger::Start(_)) {
            return;
        }
        let reads = trace.event(reader).reads.iter().filter(|read| read.instruction <= until);
        let write = |read: &Read| &trace.flow.writes[read.write as usize];
        let is_judged = |read: &Read| self.verdict.is_some_and(|verdict| verdict.has_read(write(read)));
        let is_report = self.reporters.contains(&reader) && reads.clone().any(is_judged);
        let further = |read: &Read| match is_report {
            true if is_judged(read) => Some(0),
            true => Some(TO_UNREAD),
            false if self.verdict.is_some() && !write(read).is_state => {
                Some(self.distance(reader, read)? + TO_TEMPORARY)
            }
            false => self.distance(reader, read),
        };
        // A value that a check or a judge has seen matters, even if it is only a count.
        let is_checking = is_report || trace.event(reader).trigger == Trigger::Check;
        for (read, further) in reads.map(|read| (read, further(read))).collect::<Vec<_>>() {
            let origin = if is_checking { Some(read.write) } else { self.routine.origin(read.write) };
            if let (Some(further), Some(origin)) = (further, origin) {
                self.add_write(origin);
                self.add_point(distance + further, trace.write(origin).point);
            }
        }
    }

    /// Whether the first key of a field is one of the violation; `None`: one of them has no key.
    fn has_same_key(&self, read: &Read) -> Option<bool> {
        let key = keys_in(self.trace.variable(read)).next().filter(|_| !self.subject.keys.is_empty());
        key.map(|key| self.subject.keys.contains(key))
    }

    /// `None`: the read is about another entry of a table that also has the entry of the violation, such as another slot.
    fn distance(&self, reader: EventId, read: &Read) -> Option<u32> {
        let trace = self.trace;
        let table = table_in(trace.variable(read));
        let is_of_table =
            |other: &Read| table_in(trace.variable(other)) == table && self.has_same_key(other) == Some(true);
        let earlier = trace.received(trace.writer(read).activation as usize);
        let is_peer = trace.received(reader).zip(earlier).is_some_and(|(later, earlier)| {
            let is_about_the_same =
                read.kind != ReadKind::Variable || later.content.text == earlier.content.text;
            later.kind() == earlier.kind() && later.from != earlier.from && is_about_the_same
        });
        let is_carrier = earlier.is_some_and(|message| self.subject.values_of(message).next().is_some());
        Some(match (self.has_same_key(read), read.kind) {
            // The values that a condition reads are the violation itself.
            (_, kind) if trace.event(reader).trigger == Trigger::Check => u32::from(kind == ReadKind::Table),
            (Some(false), _) if self.subject.tables.contains(table) => return None,
            _ if is_peer => TO_PEER,
            (Some(true), _) => TO_SAME_KEY,
            _ if is_carrier && self.verdict.is_some() => TO_JUDGED_CARRIER,
            _ if is_carrier => TO_CARRIER,
            _ if self.checked.is_changed_by(trace.write(read.write)) => TO_SAME_KEY,
            (Some(false), _) if trace.event(reader).reads.iter().any(is_of_table) => return None,
            (Some(false), _) => TO_OTHER_KEY,
            (None, ReadKind::Field) => TO_FIELD,
            (None, ReadKind::Variable | ReadKind::Table) => TO_VARIABLE,
        })
    }
}
