//! Chooses the events that explain a violation. From the points that the check objects to, `distances.rs` goes back to the
//! messages and timers whose writes they read, and to the senders of these messages. The nearest events fill the explanation,
//! with few of each kind.
//!
//! Other entries of a table, such as other slots of a log, are left out, unless their message has caused the
//! violation. Some messages come first if a chain of messages leads from them to the violation: those with a
//! value that the violation names, a duplicate, and two of the kinds that are rare or begin only after a
//! fault.
//!
//! Code that goes on after a socket's `connect` or a wait for the disk is attributed to the preceding event.
//! A lost request for a connection has no line and is no fault event; only its fault shows.

use splay_report::checks::CheckKind;
use splay_runtime::vm::inspection::data_flow::Point;
use splay_simulator::causes::PacketNumber;
use splay_viewer::explanation::ExplanationLine;

use super::aftermath::Aftermath;
use super::changes::Changes;
use super::checked::Checked;
use super::distances::{Candidate, candidates};
use super::files;
use super::lines::{Item, lines};
use super::reads::{self, FailingRead};
use super::story::Story;
use super::trace::{EventId, Message, Trace};
use super::verdict::Verdict;
use crate::monitor::FoundViolation;

/// With the two sentences about a passing run, an explanation has 15 lines.
const MAX_LINES: usize = 13;

/// Each line with the same kind of message moves a candidate away by this distance, so that all phases of a protocol appear.
const TO_REPETITION: u32 = 2;

/// Further candidates are left out, even if there is room.
const MAX_DISTANCE: u32 = 8;
const MAX_DISTANCE_FROM_UPDATE: u32 = 3;

/// A part of a run to which a check objects.
#[derive(Default)]
pub struct Objection {
    /// The point that has made it. If there are several, the latest first, any of them may have.
    pub points: Vec<Point>,
    /// Such as `log[4] = "a"` or `get(x) -> 1`.
    pub texts: Vec<String>,
    /// For a change of an exposed state: the keys of its field, and the write behind it if that is known.
    pub field: Vec<String>,
    pub write: Option<u32>,
    /// The writes that may have made the change.
    pub suspects: Vec<u32>,
}

impl Objection {
    pub fn new(points: impl IntoIterator<Item = Point>, texts: Vec<String>) -> Objection {
        Objection { points: points.into_iter().collect(), texts, ..Objection::default() }
    }

    pub fn is_ambiguous(&self) -> bool {
        self.points.len() > 1
    }

    /// The latest event that has made it.
    pub fn event(&self) -> Option<EventId> {
        Some(self.points.first()?.activation as usize)
    }
}

/// Returns the lines of the explanation. `story` is empty unless the check is global.
pub fn select(
    trace: &Trace,
    found: &FoundViolation,
    mut story: Story,
    verdict: Option<&Verdict<'_>>,
) -> Vec<ExplanationLine> {
    if let Some(verdict) = verdict {
        let objection = |&answer| Objection::new([answer], verdict.texts(answer));
        story.objections = verdict.answers.iter().map(objection).collect();
    } else if story.objections.is_empty() {
        (story.objections, story.reads) = other_objections(trace, found);
    }
    let checked = Checked::of(trace, found, &story.objections);
    // A set or counter can also be wrong at once, before any message could repair it.
    let is_convergence = found.kind == CheckKind::Converges && found.within.is_some();
    let aftermath =
        if is_convergence { Aftermath::of(trace, found, &story, &checked) } else { Aftermath::default() };
    let mut changes = Changes::new(verdict.is_some());
    changes.add_story(trace, &story);
    changes.losses = files::losses(trace, found.at);
    let max_distance = if story.follows_update { MAX_DISTANCE_FROM_UPDATE } else { MAX_DISTANCE };
    changes.add_aftermath(&aftermath);
    let mut open = candidates(trace, found, &story, verdict, &checked, &aftermath);
    let (mut chosen, mut line_count, mut shown) = (Vec::new(), 0, Vec::new());
    while let Some(candidate) = take_nearest(trace, &mut open, &shown) {
        let mut more = changes.clone();
        if let Item::Event(event) = candidate.item {
            more.add_writes(trace, &checked, event, &candidate.writes);
            if candidate.is_mentioned {
                more.mention(event);
            }
        }
        chosen.push(candidate.item);
        // Excerpts take time, and don't change the number of lines.
        let longer = lines(trace, found, &chosen, &more, &[]);
        // A message that joins a line costs nothing, and completes a quorum.
        let is_near = distance(trace, &candidate, &shown) <= max_distance;
        if longer.len() <= line_count && (is_near || !story.follows_update)
            || is_near && longer.len() <= MAX_LINES
        {
            (changes, line_count, shown) = (more, longer.len(), causing_messages(trace, &longer, &aftermath));
        } else {
            chosen.pop();
        }
    }
    lines(trace, found, &chosen, &changes, &checked.paths)
}

/// One message of each line that tells how the violation arose, as opposed to why it stayed.
fn causing_messages<'a>(
    trace: &'a Trace,
    lines: &[ExplanationLine],
    aftermath: &Aftermath,
) -> Vec<&'a Message> {
    let attempts = aftermath.attempts.iter().filter_map(|attempt| attempt.item.message(trace));
    let is_cause = |packet: &&PacketNumber| attempts.clone().all(|attempt| attempt.packet != **packet);
    lines
        .iter()
        .filter_map(|line| line.packets.first())
        .filter(is_cause)
        .map(|&packet| trace.message(packet))
        .collect()
}

/// Of equally near candidates, the first one is taken.
fn take_nearest(trace: &Trace, open: &mut Vec<Candidate>, shown: &[&Message]) -> Option<Candidate> {
    let nearest = (0..open.len()).min_by_key(|&index| distance(trace, &open[index], shown))?;
    Some(open.remove(nearest))
}

fn distance(trace: &Trace, candidate: &Candidate, shown: &[&Message]) -> u32 {
    let Some(message) =
        candidate.item.message(trace).filter(|message| candidate.distance > 1 && message.arrives.is_some())
    else {
        return candidate.distance;
    };
    let repetitions = shown.iter().filter(|other| other.kind() == message.kind()).count().saturating_sub(1);
    candidate.distance + TO_REPETITION * repetitions as u32
}

/// The operations of a history, the point at which a check of one instance has failed, or the last event of a failed instance.
fn other_objections(trace: &Trace, found: &FoundViolation) -> (Vec<Objection>, Vec<FailingRead>) {
    if !found.operations.is_empty() {
        return reads::of_history(trace, found);
    }
    let check = trace.check_of(found).map(|check| check.point);
    let point = check.or_else(|| trace.last_point(found.instance?, found.at));
    let read = point.and_then(|point| FailingRead::of_reason(trace, point, &found.message));
    (vec![Objection::new(point, Vec::new())], read.into_iter().collect())
}
