//! Replays the churn schedule of a job. Steps are sent a few seconds ahead of their time. Instances
//! of lost splayds move to spare seats.
//!
//! Step numbers increase on every splayd. Event `n` of the schedule (from 1) has the number `n *
//! 1024`. The extra steps of an instance that moved get numbers after the last event that was
//! sent.
//!
//! The controller may ask a splayd whose jobd died again, up to three times per job. After that, the job
//! fails if no other splayd can run it. `strict` concerns only the time before the start.
//!
//! `churn.sent` counts the events whose time has come, or is at most `timing.ahead` away. `churn.done` leaves
//! out the stop of an instance that had already ended. `churn.moved` includes instances that are down, which
//! move without being started. `start_skew` includes the initial starts of instances that restarted or moved
//! later.
//!
//! A node that goes offline and returns keeps its instance, so these events aren't steps. Each splayd reads them off the
//! schedule, and `churn.done` counts them together with `churn.sent`.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use splay_model::ListType;
use splay_model::churn::{ChurnEvent, ChurnProgress, ChurnSchedule, NodeAction};
use splay_protocol::api::{ChurnFlaw, EXTRA_STEP_BITS, InstanceState, JobState};
use splay_protocol::session::{Action as StepAction, Agenda, AgendaStep, JobRef, StopOrder, ToSplayd};

use super::wording::counted;
use super::*;

/// A message gets no further step beyond this size. A step and each of its live positions take at most the other two.
const AGENDA_BYTES: usize = 1 << 20;
const STEP_BYTES: usize = 100;
const POSITION_BYTES: usize = 8;

/// Interval between searches for a spare seat.
const SPARE_SEARCH_INTERVAL: Micros = 10_000_000;

/// A splayd whose part of a job ended early this often gets no more instances of it. It would
/// probably end again.
const MAX_EARLY_ENDS: u32 = 3;

/// Returns the positions that start with the job.
pub(super) fn initial_positions(schedule: &ChurnSchedule) -> HashSet<u32> {
    let at_once = schedule.events().iter().take_while(|event| event.at == Duration::ZERO);
    at_once.filter(|event| event.action == NodeAction::Start).map(|event| event.node).collect()
}

pub(super) fn step_time(start: Micros, at: Duration) -> Micros {
    start.saturating_add(at.as_micros() as u64)
}

/// Whether a splayd needs a step to carry out an event. The first instances start with the job.
pub(super) fn needs_step(event: &ChurnEvent) -> bool {
    let is_initial_start = event.at == Duration::ZERO && event.action == NodeAction::Start;
    !is_initial_start && !event.action.keeps_instance()
}

/// Builds the step for an event of the schedule.
pub(super) fn agenda_step(
    job: &Job,
    replay: &ChurnProgress,
    start: Micros,
    index: usize,
    event: &ChurnEvent,
) -> AgendaStep {
    let action = match event.action {
        NodeAction::Start => StepAction::Start,
        NodeAction::Stop | NodeAction::Vanish => StepAction::Stop,
        NodeAction::Leave => StepAction::Leave,
        NodeAction::Offline | NodeAction::Online => unreachable!("these events need no step"),
    };
    let live = if event.action == NodeAction::Start { live_positions(job, replay) } else { Vec::new() };
    let number = (index as u64 + 1) << EXTRA_STEP_BITS;
    let ends_job = replay.schedule().ends_run(event).into();
    let moved_to = seat_after_move(job, event.node);
    AgendaStep {
        number,
        at_us: step_time(start, event.at),
        position: event.node,
        action,
        ends_job,
        moved_to,
        live,
    }
}

/// The number of an instance's seat, if the instance has moved there.
pub(super) fn seat_after_move(job: &Job, position: u32) -> Option<u32> {
    job.seat(position).filter(|(_, _, seat)| seat.after_step > 0).map(|(_, number, _)| number)
}

/// Returns the live positions for an instance that starts.
pub(super) fn live_positions(job: &Job, replay: &ChurnProgress) -> Vec<u32> {
    let mut up = replay.live_nodes();
    up.retain(|position| !membership::has_ended(job, *position));
    let size = job.spec.submission.list_size as usize;
    if job.spec.submission.list_type == ListType::Head && size > 0 {
        up.truncate(size);
    }
    up
}

/// True if a position without a seat is live according to the schedule, or will be.
fn needs_vacant_positions(job: &Job) -> bool {
    let Some(replay) = &job.churn else { return false };
    let later = replay.schedule().events()[replay.processed()..].iter().map(|event| event.node);
    replay.live_nodes().into_iter().chain(later).any(|position| job.seat(position).is_none())
}

impl State {
    /// Sends the steps that are due soon.
    pub(super) fn send_agenda(&mut self, now: Micros, id: &str) {
        let ahead = now + self.timing.ahead;
        let Some(job) = self.jobs.get_mut(id) else { return };
        let (Some(start), Some(mut replay)) = (job.progress.start_at_us, job.churn.take()) else { return };
        let mut steps: BTreeMap<String, Vec<AgendaStep>> = BTreeMap::new();
        while let Some(at) = replay.next_at().filter(|at| step_time(start, *at) <= ahead) {
            let first = replay.processed();
            let events = replay.due(at).to_vec();
            for (index, event) in (first..).zip(&events).filter(|(_, event)| needs_step(event)) {
                if let Some((splayd, _, _)) = job.seat(event.node) {
                    steps
                        .entry(splayd.to_owned())
                        .or_default()
                        .push(agenda_step(job, &replay, start, index, event));
                }
            }
            job.progress.churn_done +=
                events.iter().filter(|event| event.action.keeps_instance()).count() as u64;
            job.progress.churn_sent = replay.processed();
            self.changed.progress.insert(id.to_owned());
        }
        // The job can end a moment after its last step, when the reports have arrived.
        let next = replay.next_at().map(|at| step_time(start, at).saturating_sub(self.timing.ahead));
        let last = step_time(start, replay.schedule().end()) + LAST_REPORTS_TIME;
        job.churn = Some(replay);
        match next {
            Some(at) => self.set_timer(at.max(now + 1), Timer::Job(id.to_owned())),
            None if last > now => self.set_timer(last, Timer::Job(id.to_owned())),
            None => {}
        }
        for (splayd, steps) in steps {
            self.send_steps(id, &splayd, steps);
        }
    }

    /// Sends steps in as many messages as they need.
    pub(super) fn send_steps(&mut self, id: &str, splayd: &str, mut steps: Vec<AgendaStep>) {
        while !steps.is_empty() {
            let mut bytes = 0;
            let has_room = |step: &&AgendaStep| {
                let before = bytes;
                bytes += STEP_BYTES + POSITION_BYTES * step.live.len();
                before < AGENDA_BYTES
            };
            let later = steps.split_off(steps.iter().take_while(has_room).count());
            let steps = std::mem::replace(&mut steps, later);
            self.send(splayd, ToSplayd::Agenda(Agenda { job: id.to_owned(), steps }));
        }
    }

    /// True if reports of the last steps may still arrive.
    pub(super) fn steps_pending(&self, id: &str, now: Micros) -> bool {
        let job = &self.jobs[id];
        let (Some(start), Some(replay)) = (job.progress.start_at_us, &job.churn) else { return false };
        now < step_time(start, replay.schedule().end()) + LAST_REPORTS_TIME
    }

    /// Sends the steps after `last` again, to a splayd that was offline.
    pub(super) fn resend_agenda(&mut self, id: &str, splayd: &str, last: u64) {
        let Some(job) = self.jobs.get(id) else { return };
        let (Some(start), Some(replay)) = (job.progress.start_at_us, &job.churn) else { return };
        let mut again = ChurnProgress::new(replay.schedule().clone());
        let here = |number: u64, position: u32| {
            let seat = job.seat(position).filter(|(owner, _, _)| *owner == splayd);
            seat.is_some_and(|(_, _, seat)| number > last.max(seat.after_step))
        };
        let mut steps = Vec::new();
        while again.processed() < job.progress.churn_sent {
            let Some(at) = again.next_at() else { break };
            let first = again.processed();
            for (index, event) in (first..).zip(again.due(at).to_vec()) {
                if here((index as u64 + 1) << EXTRA_STEP_BITS, event.node) && needs_step(&event) {
                    steps.push(agenda_step(job, &again, start, index, &event));
                }
            }
        }
        let extra_steps = job.progress.repairs.iter().filter(|extra| here(extra.number, extra.position));
        steps.extend(extra_steps.map(|extra| extra.agenda_step(job, replay, start)));
        steps.sort_by_key(|step| step.number);
        self.send_steps(id, splayd, steps);
    }

    /// With churn, marks the positions of a lost splayd as vacant.
    pub(super) fn vacate_positions(&mut self, id: &str, splayd: &str) {
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.churn.is_some()) else { return };
        let name = self.splayds.get(splayd).map_or(splayd, |splayd| splayd.record.info.name.as_str());
        for (position, place) in (1..).zip(&mut job.seat_index) {
            if place.as_ref().is_some_and(|(owner, _)| owner == splayd) {
                *place = None;
                job.displaced.insert(position, name.to_owned());
            }
        }
        if let Some(host) = job.hosts.get_mut(splayd) {
            host.seats.values_mut().for_each(|seat| seat.position = 0);
            self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        }
    }

    /// Handles a splayd that ends its part of a job early, because its jobd has died or the splayd
    /// stops. The instances move to other seats, possibly on the same splayd.
    pub(super) fn handle_early_end(&mut self, id: &str, splayd: &str) {
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.churn.is_some()) else { return };
        if !matches!(job.progress.state, JobState::Starting | JobState::Running) {
            return;
        }
        if self.splayds.get(splayd).is_none_or(|splayd| !splayd.record.drained) {
            *job.progress.early_ends.entry(splayd.to_owned()).or_default() += 1;
            self.changed.progress.insert(id.to_owned());
        }
        if let Some(host) = job.hosts.get_mut(splayd) {
            host.phase = HostPhase::Lost;
        }
        if let Some(restarted) = self.restarted.get_mut(splayd) {
            restarted.jobs.remove(id);
        }
        self.vacate_positions(id, splayd);
        self.send(splayd, ToSplayd::Forget(JobRef { job: id.to_owned() }));
    }

    /// Moves a job's instances away from a drained splayd, if churn may move them and others have room.
    pub(super) fn move_away(&mut self, now: Micros, id: &str, splayd: &str) {
        let Some(job) = self.jobs.get(id).filter(|job| job.churn.is_some()) else { return };
        let Some(host) = job.hosts.get(splayd).filter(|host| host.phase.holds()) else { return };
        if job.progress.state != JobState::Running {
            return;
        }
        let moving = host.seats.values().filter(|seat| seat.position > 0).count();
        let missing = moving.saturating_sub(self.present_spares(job).0.len()) as u32;
        if missing > 0 && self.find_seats(now, id, missing).is_err() {
            return;
        }
        let reason = "its splayd is drained".to_owned();
        let order = StopOrder { job: id.to_owned(), grace_ms: job.grace_us() / 1000, reason };
        self.send(splayd, ToSplayd::Stop(order));
    }

    /// Returns spare seats that can take an instance, and the number of those that were requested.
    fn present_spares(&self, job: &Job) -> (Vec<(u32, String)>, usize) {
        let (mut spares, mut coming) = (Vec::new(), 0);
        for (splayd, host) in job.active_hosts() {
            let known = self.splayds.get(splayd);
            if known.is_some_and(|splayd| splayd.record.drained) {
                continue;
            }
            let online = known.is_some_and(|splayd| splayd.state == SplaydState::Online);
            let free = host.seats.iter().filter(|(_, seat)| seat.position == 0);
            if online && host.phase >= HostPhase::Deployed {
                for (number, seat) in free {
                    if seat.is_requested() {
                        coming += 1;
                    } else {
                        spares.push((*number, splayd.clone()));
                    }
                }
            } else {
                coming += free.count()
            }
        }
        spares.sort();
        (spares, coming)
    }

    /// Returns the splayds that ended their part of the job too often.
    pub(super) fn unreliable_splayds(job: &Job) -> impl Iterator<Item = &String> {
        job.progress.early_ends.iter().filter(|(_, ends)| **ends >= MAX_EARLY_ENDS).map(|(splayd, _)| splayd)
    }

    /// Moves vacant positions to spare seats, and requests more seats if there are not enough.
    pub(super) fn fill_vacant_positions(&mut self, now: Micros, id: &str) {
        let Some(job) = self.jobs.get(id).filter(|job| job.churn.is_some()) else { return };
        let empty: Vec<u32> = (1..)
            .zip(&job.seat_index)
            .filter(|(_, place)| place.is_none())
            .map(|(position, _)| position)
            .collect();
        if empty.is_empty() {
            return self.report_unseated(now, id, 0);
        }
        self.remove_silent_candidates(now, id);
        let (spares, coming) = self.present_spares(&self.jobs[id]);
        let mut moved = Vec::new();
        for (position, (number, splayd)) in empty.iter().zip(spares) {
            let job = self.jobs.get_mut(id).expect("it was there above");
            let host = job.hosts.get_mut(&splayd).expect("a spare's host");
            let fresh = host.phase < HostPhase::Listed;
            host.phase = host.phase.max(HostPhase::Listed);
            let (port, after_step) =
                (host.seats[&number].port, (job.progress.churn_sent as u64) << EXTRA_STEP_BITS);
            *host.seats.get_mut(&number).expect("a spare") =
                Seat { position: *position, port, after_step, ..Seat::default() };
            job.seat_index[*position as usize - 1] = Some((splayd.clone(), number));
            job.progress.moved += 1;
            self.changed.hosts.insert((id.to_owned(), splayd.clone()));
            let to = self.splayds.get(&splayd).map_or(&splayd, |splayd| &splayd.record.info.name).clone();
            let from = job.displaced.remove(position).unwrap_or_default();
            self.add_event(now, id, JobEventKind::Moved { position: *position, from, to });
            moved.push((*position, splayd, fresh));
        }
        // Splayds with a new instance get the node list at once, others with the next update.
        let receivers: BTreeSet<String> = moved.iter().map(|(_, splayd, _)| splayd.clone()).collect();
        if !moved.is_empty() {
            self.send_node_lists(id, Some(&receivers));
            self.membership_changed(now, id, true);
        }
        let fresh: BTreeSet<String> =
            moved.iter().filter(|(_, _, fresh)| *fresh).map(|(_, splayd, _)| splayd.clone()).collect();
        for splayd in fresh {
            self.send(&splayd, ToSplayd::Load(JobRef { job: id.to_owned() }));
            self.send_start(id, &splayd);
        }
        receivers.iter().for_each(|splayd| self.send_live_nodes(id, splayd));
        for splayd in &receivers {
            let positions = moved.iter().filter(|(_, to, _)| to == splayd).map(|(position, ..)| *position);
            self.resume_moved_instances(now, id, splayd, &positions.collect());
        }
        let missing = (empty.len() - moved.len()).saturating_sub(coming);
        if missing > 0 && self.jobs[id].progress.state == JobState::Running {
            match self.find_seats(now, id, missing as u32) {
                Ok(more) => self.request_seats(now, id, &more),
                Err(PlacementError::Never(why)) if self.has_no_splayd_left(id) => {
                    let why = format!("it ended {MAX_EARLY_ENDS} times wherever it ran, and {why}");
                    self.stop_job(now, id, JobState::Failed, why);
                }
                Err(_) => {
                    self.report_unseated(now, id, missing);
                    self.set_timer(now + SPARE_SEARCH_INTERVAL, Timer::Job(id.to_owned()));
                }
            }
        }
    }

    /// Tells the user if more instances than before have no seat, because the schedule goes on without them.
    fn report_unseated(&mut self, now: Micros, id: &str, count: usize) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        if count > std::mem::replace(&mut job.unseated, count) {
            let why = if job.runs_on_other_release() {
                "a job that was started before the controller's upgrade gets no new seats"
            } else {
                "no splayd has room"
            };
            let mut text = format!(
                "no seat for {}: the spares are used up (`--factor`), and {why}",
                counted(count as u32, "instance")
            );
            let mut flaw = None;
            if needs_vacant_positions(job) {
                text = format!("the churn differed from its schedule: {text}");
                flaw = Some(ChurnFlaw::NoSeat);
            }
            self.add_event(now, id, JobEventKind::Note { text, flaw });
        }
    }

    /// Gives up the splayds that were asked for seats and went offline, such as one that was shutting down.
    fn remove_silent_candidates(&mut self, now: Micros, id: &str) {
        let is_offline =
            |splayd: &str| self.splayds.get(splayd).is_none_or(|known| known.state != SplaydState::Online);
        let asked = self.jobs[id].active_hosts().filter(|(_, host)| host.phase == HostPhase::Ordered);
        let silent: Vec<String> =
            asked.map(|(splayd, _)| splayd.clone()).filter(|splayd| is_offline(splayd)).collect();
        for splayd in silent {
            self.remove_host(now, id, &splayd, "it went offline before it gave seats");
        }
    }

    /// True if no splayd hosts the job, and some were excluded because they ended it too often.
    fn has_no_splayd_left(&self, id: &str) -> bool {
        let job = &self.jobs[id];
        job.active_hosts().next().is_none() && State::unreliable_splayds(job).next().is_some()
    }

    /// Number of spare seats.
    pub(super) fn spare_seats(&self, job: &Job) -> u32 {
        let seats = job.active_hosts().flat_map(|(_, host)| host.seats.values());
        seats
            .filter(|seat| seat.position == 0 && seat.port > 0 && seat.state != InstanceState::Running)
            .count() as u32
    }
}

/// Time for the reports of the last steps to arrive, before a job without instances ends.
pub(super) const LAST_REPORTS_TIME: Micros = 3_000_000;
