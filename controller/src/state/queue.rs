//! The queue of jobs that wait for seats: in which order they get them, and how many a user may hold.

use std::collections::{BTreeMap, BTreeSet};

use splay_protocol::api::{JobState, QueuePlace, SeatHolder, SplaydState};

use super::matching::Survey;
use super::placement::{PlacementError, PlacementRequest, place_seats};
use super::{Job, Micros, Splayd, State, UserLimit, micros};

impl State {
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
    pub(super) fn allowed_seats(
        &self,
        now: Micros,
        id: &str,
        least: u32,
        wanted: u32,
    ) -> Result<u32, PlacementError> {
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

    /// Returns the splayds that are kept free for earlier exclusive jobs, or an error if another job comes first: no later
    /// one may overtake a job that has waited for seats for long, unless it ends before that one can start. One that waits
    /// for something else blocks no other job.
    pub(super) fn reserved_before(&self, now: Micros, id: &str) -> Result<BTreeSet<String>, PlacementError> {
        let submitted = self.jobs[id].spec.submitted_us;
        let waited = |job: &Job| now.saturating_sub(job.waits_since.unwrap_or(now)) >= self.timing.overtake;
        let before = self.queue.iter().take_while(|(at, other)| (*at, other.as_str()) < (submitted, id));
        let own = &self.jobs[id];
        let longest = micros(own.spec.submission.max_time).saturating_add(own.grace_us());
        let end = now.saturating_add(self.timing.deploy + self.timing.load).saturating_add(longest);
        let mut reserved = BTreeSet::new();
        for (_, first) in before {
            let job = &self.jobs[first];
            if job.overtakable || !waited(job) {
                continue;
            }
            if !job.spec.submission.exclusive {
                if end <= self.latest_start(now, first) {
                    continue;
                }
                let minutes = self.timing.overtake / 60_000_000;
                let why = format!("job {first} has waited for over {minutes} min and comes first");
                return Err(PlacementError::Full(why));
            }
            reserved.extend(self.machines_to_reserve(now, first));
        }
        Ok(reserved)
    }

    /// Time at which a waiting job gets its seats at the latest, because other jobs reach their time limits.
    fn latest_start(&self, now: Micros, id: &str) -> Micros {
        let mut ends: Vec<(Micros, &str, u32)> = Vec::new();
        for job in self.jobs.values() {
            let begins = job.progress.start_at_us.unwrap_or(now);
            let end = begins.saturating_add(micros(job.spec.submission.max_time));
            ends.extend(job.active_hosts().map(|(splayd, host)| (end, &**splayd, host.seats.len() as u32)));
        }
        ends.sort_unstable();
        let (none, needed) = (BTreeSet::new(), self.jobs[id].instances());
        self.place(now, id, (needed, needed), &none, |request| {
            let fitting = Survey::of(&self.splayds, &request).fitting.into_iter();
            let mut free: BTreeMap<&str, (&Splayd, u32)> =
                fitting.map(|splayd| (&*splayd.record.id, (splayd, request.free(splayd)))).collect();
            let mut room: u64 = free.values().map(|(_, seats)| u64::from(*seats)).sum();
            for (end, splayd, seats) in ends {
                let Some((splayd, free)) = free.get_mut(splayd) else { continue };
                // An exclusive job keeps all seats.
                let seats = if splayd.kept_for.is_some() { splayd.record.info.max_instances } else { seats };
                let more = request.most(splayd, *free + seats) - *free;
                (*free, room) = (*free + more, room + u64::from(more));
                if room >= needed.into() {
                    return end;
                }
            }
            Micros::MAX
        })
    }

    /// True if a job may go back to the queue before its start, because the splayds can suffice later.
    pub(super) fn can_wait(&self, now: Micros, id: &str) -> bool {
        let job = &self.jobs[id];
        if job.spec.submission.strict || job.progress.start_at_us.is_some() {
            return false;
        }
        let (held, reserved, seats) = (BTreeMap::new(), BTreeSet::new(), job.instances());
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
        let mut ids: Vec<(u32, Micros, String)> = Vec::new();
        let mut held: BTreeMap<&str, u32> = BTreeMap::new();
        for (at, id) in &self.queue {
            let owner = self.jobs[id].spec.owner.as_str();
            let seats = *held.entry(owner).or_insert_with(|| self.seats_held_by(owner));
            ids.push((seats, *at, id.clone()));
        }
        ids.sort();
        ids.iter().for_each(|(_, _, id)| self.review_job(now, id));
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
