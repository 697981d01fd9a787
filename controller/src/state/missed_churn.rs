//! Notes at the end of a job that its churn differed from the schedule. A splayd that is cut off for longer than `timing.ahead` gets
//! its steps late or never, while its instances run on.

use std::collections::BTreeMap;

use splay_model::churn::{ChurnEvent, NodeAction};
use splay_protocol::api::ChurnFlaw;
use splay_protocol::session::Ending;

use super::churn::step_time;
use super::wording::counted;
use super::*;

/// A busy machine can execute an event this late.
const TOLERATED_DELAY: Micros = 5_000_000;

/// The end of a job can overtake an event that is this close to it.
const END_MARGIN: Micros = 1_000_000;

/// Error of a splayd's estimate of the controller's clock.
const CLOCK_MARGIN: Micros = 100_000;

/// Whether the seat shows no effect of the last event of its instance.
fn has_missed(seat: &Seat, action: NodeAction, due: Micros) -> bool {
    let is_since_due = |at: Option<Micros>| at.is_some_and(|at| at + CLOCK_MARGIN >= due);
    match (action, seat.ending) {
        (_, Some(Ending::Lost)) => false,
        (_, Some(Ending::Stopped)) => !is_since_due(seat.started_us),
        (NodeAction::Start, _) => !is_since_due(seat.started_us.max(seat.ended_us)),
        _ => false,
    }
}

/// Counts the instances that have missed an event before the job was stopped.
fn count_missing(job: &Job, stopped: Micros) -> usize {
    let (Some(start), Some(replay)) = (job.progress.start_at_us, &job.churn) else { return 0 };
    let is_overdue = |event: &&ChurnEvent| {
        let grace = if event.action == NodeAction::Leave { job.grace_us() } else { 0 };
        step_time(start, event.at).saturating_add(grace + END_MARGIN) < stopped
    };
    let overdue =
        replay.schedule().events().iter().filter(|event| !event.action.keeps_instance()).filter(is_overdue);
    let last_events: BTreeMap<u32, &ChurnEvent> = overdue.map(|event| (event.node, event)).collect();
    let is_missed = |event: &&&ChurnEvent| {
        job.seat(event.node)
            .is_some_and(|(_, _, seat)| has_missed(seat, event.action, step_time(start, event.at)))
    };
    last_events.values().filter(is_missed).count()
}

impl State {
    /// `stopped`: the time until which the job has run.
    pub(super) fn note_missed_churn(&mut self, now: Micros, id: &str, stopped: Micros) {
        let job = &self.jobs[id];
        let late_seconds = job.progress.lateness.spread().map_or(0.0, |lateness| lateness.max_ms / 1000.0);
        let what = match count_missing(job, stopped) {
            0 if micros(late_seconds) <= TOLERATED_DELAY => return,
            0 => format!("an event was {late_seconds:.0} s late"),
            count => format!("{} missed events", counted(count as u32, "instance")),
        };
        let text = format!(
            "the churn differed from its schedule: {what}, because a machine was cut off or overloaded"
        );
        self.add_event(now, id, JobEventKind::Note { text, flaw: Some(ChurnFlaw::MissedEvents) });
    }
}
