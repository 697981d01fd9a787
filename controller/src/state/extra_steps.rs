//! Continues the churn of instances that have moved. The new seat lacks the steps that were sent ahead to the old one, and a start
//! if the instance should be live.

use std::collections::{BTreeMap, BTreeSet};

use splay_model::churn::{ChurnProgress, NodeAction};
use splay_protocol::api::{EXTRA_STEP_BITS, JobEventKind, scheduled_event};
use splay_protocol::session::{Action as StepAction, AgendaStep};

use super::churn::{agenda_step, live_positions, needs_step, seat_after_move, step_time};
use super::{ExtraStep, Job, Micros, State};

impl ExtraStep {
    /// `start` is the start of the job.
    pub(super) fn agenda_step(&self, job: &Job, replay: &ChurnProgress, start: Micros) -> AgendaStep {
        let ExtraStep { number, at_us, position, event } = *self;
        match event {
            Some(index) => AgendaStep {
                number,
                ..agenda_step(job, replay, start, index, &replay.schedule().events()[index])
            },
            None => AgendaStep {
                ends_job: 0,
                moved_to: seat_after_move(job, position),
                number,
                at_us,
                position,
                action: StepAction::Start,
                live: live_positions(job, replay),
            },
        }
    }
}

/// Returns the steps that these positions lack, without numbers, in the order of their times.
fn lacking_steps(
    replay: &ChurnProgress,
    start: Micros,
    now: Micros,
    positions: &BTreeSet<u32>,
) -> Vec<ExtraStep> {
    let sent = &replay.schedule().events()[..replay.processed()];
    let past = sent.partition_point(|event| step_time(start, event.at) <= now);
    let (mut ahead, mut next_actions) = (Vec::new(), BTreeMap::new());
    for (index, event) in sent.iter().enumerate().skip(past) {
        if positions.contains(&event.node) && needs_step(event) {
            next_actions.entry(event.node).or_insert(event.action);
            ahead.push(ExtraStep {
                number: 0,
                at_us: step_time(start, event.at),
                position: event.node,
                event: Some(index),
            });
        }
    }
    let has_instance = |position: &&u32| {
        next_actions.get(*position).map_or(replay.has_instance(**position), |next| *next != NodeAction::Start)
    };
    let restart = |&position| ExtraStep { number: 0, at_us: now, position, event: None };
    positions.iter().filter(has_instance).map(restart).chain(ahead).collect()
}

impl State {
    /// Sends a splayd the steps of the instances that have just moved to it.
    pub(super) fn resume_moved_instances(
        &mut self,
        now: Micros,
        id: &str,
        splayd: &str,
        positions: &BTreeSet<u32>,
    ) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        job.progress.repairs.retain(|extra| !positions.contains(&extra.position));
        let (Some(start), Some(replay)) = (job.progress.start_at_us, &job.churn) else { return };
        let base = (job.progress.churn_sent as u64) << EXTRA_STEP_BITS;
        let is_here =
            |extra: &&ExtraStep| job.seat(extra.position).is_some_and(|(owner, ..)| owner == splayd);
        let last = job.progress.repairs.iter().filter(is_here).map(|extra| extra.number).fold(base, u64::max);
        let lacking = lacking_steps(replay, start, now, positions);
        let numbered = lacking.iter().zip(last + 1..base + (1 << EXTRA_STEP_BITS));
        let extras: Vec<ExtraStep> = numbered.map(|(extra, number)| ExtraStep { number, ..*extra }).collect();
        let steps = extras.iter().map(|extra| extra.agenda_step(job, replay, start)).collect();
        let left_out = lacking.len() - extras.len();
        job.progress.repairs.extend(extras);
        self.changed.progress.insert(id.to_owned());
        self.send_steps(id, splayd, steps);
        if left_out > 0 {
            let text = format!(
                "{}: {left_out} steps of instances that have moved there are left out",
                self.splayd_name(splayd)
            );
            self.add_event(now, id, JobEventKind::note(text));
        }
    }

    /// Counts a step that was executed, and its lateness. Returns its number for the history: an extra step that carries out an
    /// event of the schedule has that event's number there.
    pub(super) fn count_executed_step(
        job: &mut Job,
        position: u32,
        number: u64,
        start: bool,
        late: i64,
    ) -> u64 {
        let Some(replay) = &job.churn else { return number };
        let is_extra = scheduled_event(number).is_none();
        let index = scheduled_event(number).or_else(|| {
            let mut extras = job.progress.repairs.iter().rev();
            extras.find(|extra| (extra.position, extra.number) == (position, number))?.event
        });
        match index.and_then(|index| replay.schedule().events().get(index)) {
            None if is_extra && start => job.progress.replacements.add(late),
            // A start can first stop the old instance, which is not an event of its own.
            Some(event) if (event.action == NodeAction::Start) == start => {
                job.progress.churn_done += 1;
                job.progress.lateness.add(late);
            }
            _ => {}
        }
        index.map_or(number, |index| (index as u64 + 1) << EXTRA_STEP_BITS)
    }
}
