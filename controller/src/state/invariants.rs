//! The invariants that the state machine relies on. With `SPLAY_INVARIANTS=1`, they are checked after each event, or
//! less often in a large state, so every test that drives a controller exercises them.
//!
//! They must hold whatever a splayd reports and whatever the database contains. That rules out some
//! tempting ones: a splayd can return with fewer seats than it has in use, an administrator can lower a quota
//! below what is stored, the wall clock can step back, and an unreadable record leaves a position without a seat.

mod accounts;

use std::collections::{BTreeMap, BTreeSet};

use splay_protocol::api::{InstanceState, JobState, SplaydState};

use super::{HostPhase, Job, Micros, State, Timer};

/// A check reads the whole state, and each event pays for this many splayds, jobs, seats and timers. A larger
/// state is checked after proportionally more events, or tests with thousands of seats would take minutes.
const ITEMS_PER_EVENT: usize = 100;

/// What the previous check saw, for the invariants about change.
#[derive(Debug, Default)]
pub(super) struct LastCheck {
    events_to_skip: usize,
    /// The latest time of any event.
    latest: Micros,
    sequences: BTreeMap<String, u64>,
    jobs: BTreeMap<String, SeenJob>,
    /// Bytes of all logs and of all results.
    stored_bytes: Option<[u64; 2]>,
}

#[derive(Debug)]
struct SeenJob {
    state: JobState,
    events: u64,
    log_bytes: u64,
}

/// A job changes its state only in the ways that `job.rs` lists. One event can cause several changes, so each is
/// checked when it happens.
pub(super) fn check_transition(id: &str, from: JobState, to: JobState) {
    use JobState::*;
    let is_allowed = match from {
        Queued => matches!(to, Queued | Deploying | Refused | QueueTimeout | Killed),
        Deploying => matches!(to, Deploying | Loading | Queued | Failed | Killed),
        Loading => matches!(to, Starting | Deploying | Queued | Failed | Killed),
        Starting => matches!(to, Running | Stopping),
        Running => matches!(to, Ended | Failed | Stopping),
        Stopping => matches!(to, Killed | Ended | Failed),
        Ended | Killed | Failed | Refused | QueueTimeout => false,
    };
    assert!(is_allowed, "invariant `job transitions`: job {id} goes from {from:?} to {to:?}");
}

impl State {
    /// Panics if an invariant is broken. `now` is the time of the event that was just applied.
    pub(super) fn check_invariants(&mut self, now: Micros) {
        self.last_check.latest = self.last_check.latest.max(now).max(self.began);
        if self.last_check.events_to_skip > 0 {
            self.last_check.events_to_skip -= 1;
            return;
        }
        self.check_growth();
        let mut items = self.splayds.len() + self.jobs.len() + self.timers.len();
        for (id, job) in &self.jobs {
            check_stage(id, job);
            items += check_seats(id, job);
        }
        self.check_splayds();
        self.check_seats_in_use();
        self.check_hosting();
        self.check_queue();
        self.check_timers();
        items += self.check_accounts();
        self.remember(items / ITEMS_PER_EVENT);
    }

    fn remember(&mut self, events_to_skip: usize) {
        let last = &mut self.last_check;
        last.events_to_skip = events_to_skip;
        last.sequences = self.splayds.iter().map(|(id, splayd)| (id.clone(), splayd.sequence)).collect();
        last.jobs.clear();
        for (id, Job { progress, .. }) in &self.jobs {
            let log_bytes = progress.logs.stored_bytes;
            last.jobs
                .insert(id.clone(), SeenJob { state: progress.state, events: progress.events, log_bytes });
        }
        last.stored_bytes = Some([self.storage.total.logs, self.storage.total.results]);
    }

    fn check_growth(&self) {
        for (id, &before) in &self.last_check.sequences {
            // A splayd's report number only grows, or a report could count twice.
            let sequence = self.splayds.get(id).map(|splayd| splayd.sequence);
            assert!(
                sequence >= Some(before),
                "invariant `report numbers grow`: splayd {id} went from {before} to {sequence:?}"
            );
        }
        for (id, before) in &self.last_check.jobs {
            let Some(Job { progress, .. }) = self.jobs.get(id) else { continue };
            // A job never leaves a final state.
            assert!(
                !before.state.is_final() || progress.state == before.state,
                "invariant `final states`: job {id} was {:?} and is {:?}",
                before.state,
                progress.state
            );
            // A job's event number only grows, because it is a key in the store and a cursor for clients.
            assert!(
                progress.events >= before.events,
                "invariant `event numbers grow`: job {id} went from {} to {}",
                before.events,
                progress.events
            );
        }
    }

    fn check_splayds(&self) {
        let mut offline = Vec::new();
        for (id, splayd) in &self.splayds {
            let (state, revoked) = (splayd.state, splayd.record.revoked);
            // A splayd is revoked in memory exactly if its record is.
            assert!(
                revoked == (state == SplaydState::Revoked),
                "invariant `revocation`: splayd {id} is {state:?}, and its record has revoked = {revoked}"
            );
            // No job waits for a splayd that is lost or revoked.
            assert!(
                splayd.used == 0 || matches!(state, SplaydState::Online | SplaydState::Offline),
                "invariant `lost splayds are empty`: splayd {id} is {state:?} with {} seats in use",
                splayd.used
            );
            if state == SplaydState::Offline {
                offline.push(id);
            }
        }
        // `offline` lists exactly the offline splayds.
        assert!(
            self.offline.iter().eq(offline.iter().copied()),
            "invariant `offline index`: it lists {:?} instead of {offline:?}",
            self.offline
        );
    }

    fn check_seats_in_use(&self) {
        let mut holders: BTreeMap<&str, Vec<&Job>> = BTreeMap::new();
        for job in self.jobs.values() {
            for (splayd, _) in job.active_hosts() {
                holders.entry(splayd).or_default().push(job);
            }
        }
        for (id, splayd) in &self.splayds {
            let jobs = holders.remove(id.as_str()).unwrap_or_default();
            let names = || jobs.iter().map(|job| &job.spec.id).collect::<Vec<_>>();
            // A splayd's seats in use are the seats that jobs hold on it.
            let held: usize = jobs.iter().map(|job| job.hosts[id].seats.len()).sum();
            assert!(
                splayd.used as usize == held,
                "invariant `seats in use`: splayd {id} counts {}, but jobs {:?} hold {held}",
                splayd.used,
                names()
            );
            // An exclusive job is alone on its splayds, and no other splayd is kept for it.
            let exclusive = jobs.iter().find(|job| job.spec.submission.exclusive).map(|job| &job.spec.id);
            assert!(
                splayd.kept_for.as_ref() == exclusive && (exclusive.is_none() || jobs.len() == 1),
                "invariant `exclusive jobs`: \
                 splayd {id} is kept for {:?} and hosts {:?}; exclusive: {exclusive:?}",
                splayd.kept_for,
                names()
            );
        }
    }

    fn check_hosting(&self) {
        // `hosting` lists an unfinished job under each splayd that it hasn't released.
        for (id, job) in self.jobs.iter().filter(|(_, job)| !job.progress.state.is_final()) {
            for (splayd, host) in &job.hosts {
                let is_listed = self.hosting.get(splayd).is_some_and(|jobs| jobs.contains(id));
                assert!(
                    is_listed || host.phase == HostPhase::Released,
                    "invariant `hosting index`: job {id} is {:?} on splayd {splayd}, but isn't listed",
                    host.phase
                );
            }
        }
        // It lists only jobs that are in memory and have a host there.
        for (splayd, jobs) in &self.hosting {
            for id in jobs {
                assert!(
                    self.jobs.get(id).is_some_and(|job| job.hosts.contains_key(splayd)),
                    "invariant `hosting index`: \
                     job {id} is listed under splayd {splayd}, but has no host there"
                );
            }
        }
    }

    fn check_queue(&self) {
        // `queue` lists exactly the queued jobs, with their submission times.
        let queued = self.jobs.iter().filter(|(_, job)| job.progress.state == JobState::Queued);
        let queued: BTreeSet<_> = queued.map(|(id, job)| (job.spec.submitted_us, id.clone())).collect();
        assert!(
            self.queue == queued,
            "invariant `queue index`: it lists {:?} instead of {queued:?}",
            self.queue
        );
    }

    fn check_timers(&self) {
        let pending: BTreeSet<&Timer> = self.timers.iter().map(|(_, timer)| timer).collect();
        for (id, job) in &self.jobs {
            let (state, timer) = (job.progress.state, Timer::Job(id.clone()));
            // Every job will be reviewed again even if no splayd ever answers, so none stays in memory forever.
            assert!(
                pending.contains(&timer) || (state == JobState::Queued && pending.contains(&Timer::Queue)),
                "invariant `jobs have timers`: job {id} is {state:?} and has none"
            );
            // An unfinished job is reviewed at its deadline.
            if let Some(deadline) = job.progress.deadline_us
                && deadline > self.last_check.latest
                && !state.is_final()
            {
                assert!(
                    self.timers.contains(&(deadline, timer)),
                    "invariant `deadlines have timers`: job {id} is {state:?} and has none at {deadline}"
                );
            }
        }
        // A timer ends the wait for an offline splayd, and for the earlier reports of a restarted one.
        for id in self.offline.iter().chain(self.restarted.keys()) {
            assert!(
                pending.contains(&Timer::Splayd(id.clone())),
                "invariant `awaited splayds have timers`: splayd {id} has none"
            );
        }
    }
}

/// Checks what a job's state implies about the rest of the job.
fn check_stage(id: &str, job: &Job) {
    let (state, start) = (job.progress.state, job.progress.start_at_us);
    // A job holds no seats while it is queued or after it has ended.
    let is_active = state != JobState::Queued && !state.is_final();
    assert!(
        is_active || job.held_seats() == 0,
        "invariant `only active jobs hold seats`: job {id} is {state:?} and holds {}",
        job.held_seats()
    );
    // An unfinished job has a start time exactly if it is starting, running or stopping.
    assert!(
        state.is_final() || start.is_some() == (state >= JobState::Starting),
        "invariant `start time`: job {id} is {state:?} with the start time {start:?}"
    );
    // Only a queued job waits for seats, because others are kept from taking them.
    assert!(
        state == JobState::Queued || job.waits_since.is_none(),
        "invariant `only queued jobs wait`: job {id} is {state:?} and waits since {:?}",
        job.waits_since
    );
}

/// Checks a job's seats against its positions. Returns the number of seats and positions.
fn check_seats(id: &str, job: &Job) -> usize {
    let mut numbers = BTreeSet::new();
    for (splayd, host) in &job.hosts {
        for (&number, seat) in &host.seats {
            // Each seat has a number of its own, which the job has handed out.
            assert!(
                numbers.insert(number) && number <= job.progress.seats,
                "invariant `seat numbers`: \
                 job {id} has handed out {}, and {number} on {splayd} is taken or larger",
                job.progress.seats
            );
            let position = seat.position;
            if !(1..=job.seat_index.len()).contains(&(position as usize)) {
                continue;
            }
            // `seat_index` leads from a position to the only seat that has it.
            let indexed = &job.seat_index[position as usize - 1];
            assert!(
                indexed.as_ref().is_some_and(|(there, seat)| (there, *seat) == (splayd, number)),
                "invariant `seat index`: \
                 job {id} has position {position} in seat {number} on {splayd}, not {indexed:?}"
            );
            // From the start on, each running instance is in a seat that counts as in use.
            let is_running = seat.state == InstanceState::Running && job.progress.start_at_us.is_some();
            assert!(
                !is_running || host.phase.holds(),
                "invariant `running instances hold seats`: \
                 instance {position} of job {id} runs on {splayd}, which is {:?}",
                host.phase
            );
        }
    }
    for (position, indexed) in (1..).zip(&job.seat_index) {
        if indexed.is_none() {
            continue;
        }
        // `seat_index` has no entry for a seat that is gone or has another position.
        let found = job.seat(position).map(|(_, _, seat)| seat.position);
        assert!(
            found == Some(position),
            "invariant `seat index`: \
             position {position} of job {id} leads to {indexed:?}, whose position is {found:?}"
        );
        // A displaced position has no seat.
        assert!(
            !job.displaced.contains_key(&position),
            "invariant `displaced positions`: \
             position {position} of job {id} is displaced, but sits in {indexed:?}"
        );
    }
    numbers.len() + job.seat_index.len()
}
