//! The queue of jobs that wait for seats: in which order they get them, and how many a user may hold.
//!
//! Jobs with the same files, number of instances, filters and limits are of one kind. Seats are kept for the
//! first job of at most 8 kinds of a user. If more than 32 kinds of a user wait, the later ones are tried
//! every 10 s.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use splay_protocol::api::{JobState, QueuePlace, SeatHolder, SplaydState};
use splay_protocol::submission::Submission;

use super::claims::Claim;
use super::placement::{PlacementError, PlacementRequest, ReservedSeats, place_seats};
use super::wording::counted;
use super::{Job, JobSpec, Micros, Rejected, State, Timer, UserLimit, micros};

/// Time between two reviews while a job waits for a limit of its user.
const LIMIT_CHECK_INTERVAL: Micros = 600_000_000;

/// Time between two reviews while a job waits for splayds that are away or busy.
const AWAY_CHECK_INTERVAL: Micros = 10_000_000;

/// After this many kinds of a user's jobs have found no seats, further kinds wait for a full review. Each attempt takes a
/// survey of all splayds, and the queue is reviewed up to ten times a second.
const MAX_FAILED_KINDS: usize = 32;

/// Shortest time between two full reviews.
const FULL_REVIEW_INTERVAL: Micros = 10_000_000;

/// Returns a hash of all that can decide whether a job finds seats. A new field counts unless it is left out here.
pub(super) fn kind_of(job: &Job) -> u64 {
    let submission = Submission {
        name: String::new(),
        description: String::new(),
        instances: job.instances(),
        scheduled_at: None,
        queue_timeout: 0.0,
        arguments: Vec::new(),
        environment: BTreeMap::new(),
        churn: None,
        topology: None,
        seed: None,
        ..job.spec.submission.clone()
    };
    let spec =
        JobSpec { id: String::new(), seed: 0, submitted_us: 0, etcd: None, submission, ..job.spec.clone() };
    let mut hasher = DefaultHasher::new();
    format!("{spec:?}").hash(&mut hasher);
    hasher.finish()
}

impl State {
    /// Sets the number of queued jobs that a user may have.
    pub fn set_max_queued_jobs(&mut self, most: usize) {
        self.max_queued_jobs = most;
    }

    /// Returns an error if a user may queue no further job.
    pub(super) fn check_queue_length(&self, owner: &str) -> Result<(), Rejected> {
        if self.queue.len() < self.max_queued_jobs {
            return Ok(());
        }
        let waits = |job: &&Job| job.progress.state == JobState::Queued && job.spec.owner == owner;
        let queued = self.jobs.values().filter(waits).count();
        if queued < self.max_queued_jobs {
            Ok(())
        } else {
            Err(Rejected::QueueFull(owner.to_owned(), queued))
        }
    }

    /// Sets the limits of users, by name.
    pub(super) fn set_user_limits(&mut self, now: Micros, limits: BTreeMap<String, UserLimit>) {
        self.user_limits = limits;
        self.review_queue_soon(now);
    }

    /// Seats that the jobs of a user hold.
    pub(super) fn seats_held_by(&self, owner: &str) -> u32 {
        let jobs = self.jobs.values().filter(|job| job.spec.owner == owner);
        jobs.map(|job| self.kept_seats(job)).sum()
    }

    /// Seats that a job may get at most, with spare ones; an error if a limit of its user does not allow it now.
    fn allowed_seats(&self, now: Micros, id: &str, least: u32, wanted: u32) -> Result<u32, PlacementError> {
        let owner = &self.jobs[id].spec.owner;
        let Some(limit) = self.user_limits.get(owner) else { return Ok(wanted) };
        if let Some(allowed) = limit.seat_hours {
            let used = self.seat_hours_of(now, owner);
            if used >= allowed {
                let why = format!("{owner} has used {used:.1} of {allowed} seat-hours in the last 30 days");
                return Err(PlacementError::Limit(why));
            }
        }
        let Some(limit) = limit.seats else { return Ok(wanted) };
        if least > limit {
            let why = format!("{least} seats are needed, and {owner} may hold {limit} at most");
            return Err(PlacementError::Never(why));
        }
        let held = self.seats_held_by(owner);
        if held + least > limit {
            let why = format!("{owner} holds {held} of {limit} allowed seats, and {least} more are needed");
            return Err(PlacementError::Limit(why));
        }
        Ok(wanted.min(limit - held))
    }

    /// True if a job may go back to the queue before its start, because the splayds can suffice later.
    pub(super) fn can_wait(&self, now: Micros, id: &str) -> bool {
        let job = &self.jobs[id];
        if job.spec.submission.strict || job.progress.start_at_us.is_some() {
            return false;
        }
        let (held, reserved, seats) = (BTreeMap::new(), ReservedSeats::new(), job.instances());
        let placed = self.place(now, id, (seats, seats), &reserved, |request| {
            place_seats(&self.splayds, &PlacementRequest { held: &held, ..request })
        });
        !matches!(placed, Err(PlacementError::Never(_)))
    }

    /// Gives back all seats of a job that has not started, because splayds that it needs are away.
    pub(super) fn return_to_queue(&mut self, now: Micros, id: &str, why: String) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        let hosts: Vec<String> = job.hosts.keys().cloned().collect();
        for host in job.hosts.values_mut() {
            host.seats.values_mut().for_each(|seat| seat.position = 0);
        }
        job.rebuild_seat_index();
        // Splayds that were only offline may take it again.
        let online =
            |id: &String| self.splayds.get(id).is_some_and(|splayd| splayd.state == SplaydState::Online);
        job.progress.excluded.retain(online);
        for splayd in hosts {
            self.changed.hosts.insert((id.to_owned(), splayd.clone()));
            self.release_host(now, id, &splayd);
        }
        self.set_job_state(now, id, JobState::Queued, why, None);
        self.review_queue_soon(now);
    }

    /// Reviews all queued jobs: those of users who hold few seats first, and among these the earlier ones.
    pub(super) fn review_queue(&mut self, now: Micros) {
        let is_full = now >= self.next_full_review;
        if is_full {
            self.next_full_review = now + FULL_REVIEW_INTERVAL;
        }
        let mut claims = self.claims(now);
        // A review frees no seat. So if a job finds none, later jobs of its kind find none either.
        let mut failures: HashMap<(u64, BTreeSet<String>), PlacementError> = HashMap::new();
        let mut failed_kinds: HashMap<String, usize> = HashMap::new();
        for id in self.review_order() {
            if self.waits_for_schedule(now, &id) {
                continue;
            }
            let job = &self.jobs[&id];
            let kind = (job.kind, job.progress.excluded.clone());
            if let Some(error) = failures.get(&kind) {
                self.wait_or_give_up(now, &id, error);
                continue;
            }
            let failed = failed_kinds.entry(job.spec.owner.clone()).or_default();
            if *failed >= MAX_FAILED_KINDS && !is_full {
                self.set_timer(self.next_full_review, Timer::Queue);
                continue;
            }
            match self.try_to_deploy(now, &id, &claims) {
                Ok(()) => claims = self.claims(now),
                Err(error) => {
                    *failed += 1;
                    self.wait_or_give_up(now, &id, &error);
                    failures.insert(kind, error);
                }
            }
        }
    }

    fn review_order(&self) -> Vec<String> {
        let mut held: BTreeMap<&str, u32> = BTreeMap::new();
        let mut ids: Vec<(u32, &String)> = Vec::new();
        for (_, id) in &self.queue {
            let owner = self.jobs[id].spec.owner.as_str();
            ids.push((*held.entry(owner).or_insert_with(|| self.seats_held_by(owner)), id));
        }
        ids.sort_by_key(|(seats, _)| *seats);
        ids.into_iter().map(|(_, id)| id.clone()).collect()
    }

    /// Reviews one queued job.
    pub(super) fn review_queued(&mut self, now: Micros, id: &str) {
        if self.waits_for_schedule(now, id) {
            return;
        }
        // Seats may have become free since the last review, and the jobs that have waited for them get the first chance.
        if self.queue.len() > 1
            && let Some(review) = self.next_queue_review(now)
        {
            return self.set_timer(review.max(now) + 1, Timer::Job(id.to_owned()));
        }
        if let Err(error) = self.try_to_deploy(now, id, &self.claims(now)) {
            self.wait_or_give_up(now, id, &error);
        }
    }

    /// Time from which a job may be deployed.
    fn ready_at(&self, job: &Job) -> Micros {
        let scheduled = job.spec.submission.scheduled_at.map(micros);
        scheduled.map_or(job.spec.submitted_us, |at| at.saturating_sub(self.timing.lead))
    }

    /// True if the time of a scheduled job has not come. Its reason then says so.
    fn waits_for_schedule(&mut self, now: Micros, id: &str) -> bool {
        let job = &self.jobs[id];
        let ready_us = self.ready_at(job);
        if now < ready_us {
            let scheduled = job.spec.submission.scheduled_at.map_or(0, micros);
            let seconds = scheduled.saturating_sub(job.spec.submitted_us) / 1_000_000;
            let why = format!("scheduled for {seconds} s from its submission");
            self.set_job_state(now, id, JobState::Queued, why, Some(ready_us));
        }
        now < ready_us
    }

    /// Requests the first seats of a queued job, if it finds them.
    fn try_to_deploy(&mut self, now: Micros, id: &str, claims: &[Claim]) -> Result<(), PlacementError> {
        let job = &self.jobs[id];
        let least = job.instances();
        let wanted = (f64::from(least) * job.spec.submission.factor).ceil() as u32;
        let wanted = self.allowed_seats(now, id, least, wanted)?;
        let seats = self.place_beside_claims(now, job, (least, wanted), claims)?;
        let splayds = seats.iter().collect::<BTreeSet<_>>().len();
        let why = format!("requested {} on {}", counted(seats.len(), "seat"), counted(splayds, "splayd"));
        self.set_job_state(now, id, JobState::Deploying, why, Some(now + self.timing.deploy));
        self.request_seats(now, id, &seats);
        Ok(())
    }

    /// Keeps a job that found no seats in the queue, or ends it.
    fn wait_or_give_up(&mut self, now: Micros, id: &str, error: &PlacementError) {
        let job = &self.jobs[id];
        let ready_us = self.ready_at(job).max(job.spec.submitted_us);
        let give_up = ready_us.saturating_add(micros(job.spec.submission.queue_timeout));
        let is_first_attempt = job.progress.why.is_empty() || job.progress.why.starts_with("scheduled");
        let (strict, why) = (job.spec.submission.strict, error.why());
        let (state, why) = match error {
            PlacementError::Never(_) if is_first_attempt || strict => (JobState::Refused, why.to_owned()),
            _ if strict => (JobState::Refused, format!("{why}; strict jobs do not wait")),
            _ if now >= give_up => {
                (JobState::QueueTimeout, format!("waited for {} s: {why}", (now - ready_us) / 1_000_000))
            }
            _ => return self.keep_waiting(now, id, error, (ready_us, give_up)),
        };
        self.set_job_state(now, id, state, why, None);
    }

    fn keep_waiting(
        &mut self,
        now: Micros,
        id: &str,
        error: &PlacementError,
        (from, until): (Micros, Micros),
    ) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        let is_new = job.waits_since.is_none();
        let waits_for_seats = matches!(error, PlacementError::Full(_));
        let was_overtakable = std::mem::replace(&mut job.overtakable, !waits_for_seats);
        let goes_on = waits_for_seats && !was_overtakable;
        // After a restart of the controller, the time since its submission counts.
        job.waits_since = Some(if goes_on { job.waits_since.unwrap_or(from) } else { now });
        if is_new {
            self.set_job_state(now, id, JobState::Queued, error.why().to_owned(), Some(until));
            self.set_timer(until, Timer::Job(id.to_owned()));
        } else {
            // The numbers in the reason change with each job that starts or ends, so the history has only the first one.
            error.why().clone_into(&mut job.progress.why);
        }
        // No event says that seat-hours have left the last 30 days, or that machines are less busy.
        let interval = match error {
            PlacementError::Limit(_) => LIMIT_CHECK_INTERVAL,
            PlacementError::Away(_) => AWAY_CHECK_INTERVAL,
            PlacementError::Full(_) | PlacementError::Never(_) => return,
        };
        // At a multiple, so that all jobs set one timer.
        self.set_timer((now / interval + 1) * interval, Timer::Queue);
    }

    /// For what a job waits; `None`: it does not wait for seats.
    pub(super) fn queue_place(&self, job: &Job) -> Option<QueuePlace> {
        job.waits_since.filter(|_| job.progress.state == JobState::Queued)?;
        let waiting = self.queue.iter().filter(|(_, id)| self.jobs[id].waits_since.is_some());
        let place = waiting.take_while(|(_, id)| *id != job.spec.id).count() as u32 + 1;
        let mut holders: BTreeMap<&str, SeatHolder> = BTreeMap::new();
        for other in self.jobs.values() {
            let seats = self.kept_seats(other);
            if seats == 0 {
                continue;
            }
            let begins = other.progress.start_at_us.unwrap_or(other.progress.since_us);
            let until = begins.saturating_add(micros(other.spec.submission.max_time)) as f64 / 1e6;
            let owner = &other.spec.owner;
            let empty = || SeatHolder { user: owner.clone(), seats: 0, until: 0.0 };
            let holder = holders.entry(owner).or_insert_with(empty);
            holder.seats += seats;
            holder.until = holder.until.max(until);
        }
        let mut holders: Vec<SeatHolder> = holders.into_values().collect();
        holders.sort_by_key(|holder| std::cmp::Reverse(holder.seats));
        Some(QueuePlace { place, holders })
    }
}
