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

use std::time::Duration;

use splay_runtime::vm::inspection::data_flow::Point;
use splay_viewer::explanation::ExplanationLine;

use super::distances::{Candidate, candidates};
use super::lines::{Changes, Item, lines};
use super::trace::{Trace, end_of, whole_microseconds};
use super::verdict::Verdict;
use crate::monitor::FoundViolation;

/// With the two sentences about a passing run, an explanation has 15 lines.
const MAX_LINES: usize = 13;

/// Each line with the same kind of message moves a candidate away by this distance, so that all phases of a protocol appear.
const TO_REPETITION: u32 = 2;

/// Further candidates are left out, even if there is room.
const MAX_DISTANCE: u32 = 8;

/// A part of a run to which a check objects.
pub struct Objection {
    /// The points that have made it, the latest first.
    pub points: Vec<Point>,
    /// Such as `log[4] = "a"` or `get(x) -> 1`.
    pub texts: Vec<String>,
}

/// Returns the lines of the explanation. `objections`: those of a global check.
pub fn select(
    trace: &Trace,
    found: &FoundViolation,
    mut objections: Vec<Objection>,
    verdict: Option<&Verdict<'_>>,
) -> Vec<ExplanationLine> {
    if let Some(verdict) = verdict {
        let objection = |&answer| Objection { points: vec![answer], texts: verdict.texts(answer) };
        objections = verdict.answers.iter().map(objection).collect();
    } else if objections.is_empty() {
        objections = other_objections(trace, found);
    }
    let mut changes = Changes::new(verdict.is_some());
    for Objection { points, texts } in &objections {
        points
            .first()
            .into_iter()
            .for_each(|latest| changes.add_objection(latest.activation as usize, texts));
    }
    let mut open = candidates(trace, found, &objections, verdict);
    let (mut chosen, mut shown) = (Vec::new(), Vec::new());
    while let Some(candidate) = take_nearest(trace, &mut open, &shown) {
        let mut more = changes.clone();
        candidate.writes.iter().for_each(|&write| more.add_write(&trace.flow.writes[write as usize]));
        if let (true, Item::Event(event)) = (candidate.is_mentioned, candidate.item) {
            more.mention(event);
        }
        chosen.push(candidate.item);
        let longer = lines(trace, found, &chosen, &more);
        // A message that joins a line costs nothing, and completes a quorum.
        let is_near = distance(trace, &candidate, &shown) <= MAX_DISTANCE;
        if longer.len() <= shown.len() || is_near && longer.len() <= MAX_LINES {
            (changes, shown) = (more, longer);
        } else {
            chosen.pop();
        }
    }
    lines(trace, found, &chosen, &changes)
}

/// Of equally near candidates, the first one is taken.
fn take_nearest(trace: &Trace, open: &mut Vec<Candidate>, shown: &[ExplanationLine]) -> Option<Candidate> {
    let nearest = (0..open.len()).min_by_key(|&index| distance(trace, &open[index], shown))?;
    Some(open.remove(nearest))
}

fn distance(trace: &Trace, candidate: &Candidate, shown: &[ExplanationLine]) -> u32 {
    let Some(message) =
        candidate.item.message(trace).filter(|message| candidate.distance > 1 && message.arrives.is_some())
    else {
        return candidate.distance;
    };
    let kinds = shown.iter().filter_map(|line| Some(trace.message(*line.packets.first()?).kind()));
    candidate.distance
        + TO_REPETITION * kinds.filter(|kind| *kind == message.kind()).count().saturating_sub(1) as u32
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
    let point = trace.check_of(found).map(|check| check.point).or_else(|| last_of(found.instance?, found.at));
    vec![Objection { points: point.into_iter().collect(), texts: Vec::new() }]
}
