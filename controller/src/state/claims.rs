//! Seats that are kept for jobs that have waited for long, so that later jobs cannot overtake them forever. A job claims only
//! seats that it can use, so it holds up no job on other splayds.

use std::collections::BTreeMap;

use super::exclusive::machines_to_reserve;
use super::matching::{Survey, mismatch};
use super::placement::{PlacementError, PlacementRequest, ReservedSeats, WHOLE_MACHINE, place_seats};
use super::{Job, Micros, Splayd, State, micros};

/// Most claims of one user. Each takes a survey of all splayds, at every submission.
const MAX_CLAIMS_PER_USER: usize = 8;

/// A time, a splayd, and the number of its seats that become free then.
type SeatRelease<'a> = (Micros, &'a str, u32);

/// The seats that a job keeps from later jobs.
#[derive(Debug)]
pub(super) struct Claim {
    /// Place of the job in the queue.
    place: (Micros, String),
    /// Has every splayd that the job waits for, also those without a free seat.
    seats: ReservedSeats,
    /// A job that ends by this time may use the seats. `None` for an exclusive job.
    latest_start: Option<Micros>,
}

impl State {
    /// True if a job has waited for seats for `timing.overtake`. A job that waits for something else claims nothing.
    fn is_overdue(&self, now: Micros, job: &Job) -> bool {
        !job.overtakable && job.waits_since.is_some_and(|since| since + self.timing.overtake <= now)
    }

    /// Returns the claims in the order of the queue. The first job of a kind claims for all of that kind.
    pub(super) fn claims(&self, now: Micros) -> Vec<Claim> {
        let mut kinds: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        let mut releases = None;
        let mut claims = Vec::new();
        for place in self.queue.iter().take_while(|(submitted, _)| submitted + self.timing.overtake <= now) {
            let job = &self.jobs[&place.1];
            if !self.is_overdue(now, job) {
                continue;
            }
            let claimed = kinds.entry(&job.spec.owner).or_default();
            if claimed.len() < MAX_CLAIMS_PER_USER && !claimed.contains(&job.kind) {
                claimed.push(job.kind);
                let releases = releases.get_or_insert_with(|| self.latest_releases(now));
                claims.push(self.claim(now, place, releases));
            }
        }
        claims
    }

    /// Returns when jobs free their seats at the latest, because they reach their time limits. The earliest come first.
    fn latest_releases(&self, now: Micros) -> Vec<SeatRelease<'_>> {
        let mut releases = Vec::new();
        for job in self.jobs.values().filter(|job| !job.hosts.is_empty()) {
            let begins = job.progress.start_at_us.unwrap_or(now);
            let end = begins.saturating_add(micros(job.spec.submission.max_time));
            releases
                .extend(job.active_hosts().map(|(splayd, host)| (end, &**splayd, host.seats.len() as u32)));
        }
        releases.sort_unstable();
        releases
    }

    fn claim(&self, now: Micros, place: &(Micros, String), releases: &[SeatRelease<'_>]) -> Claim {
        let needed = self.jobs[&place.1].instances();
        self.place(now, &place.1, (needed, needed), &ReservedSeats::new(), |request| {
            let (seats, latest_start) = match &request.exclusive {
                Some(limits) => {
                    let machines = machines_to_reserve(&self.splayds, &request, limits);
                    (machines.into_iter().map(|splayd| (splayd, WHOLE_MACHINE)).collect(), None)
                }
                None => {
                    let fitting = Survey::of(&self.splayds, &request).fitting;
                    (
                        seats_to_reserve(&fitting, &request),
                        Some(latest_start(now, &fitting, &request, releases)),
                    )
                }
            };
            Claim { place: place.clone(), seats, latest_start }
        })
    }

    /// Places a queued job on seats that no earlier job claims, or that it gives back before that job can start.
    pub(super) fn place_beside_claims(
        &self,
        now: Micros,
        job: &Job,
        seats: (u32, u32),
        claims: &[Claim],
    ) -> Result<Vec<String>, PlacementError> {
        let longest = micros(job.spec.submission.max_time).saturating_add(job.grace_us());
        let end = now.saturating_add(self.timing.deploy + self.timing.load).saturating_add(longest);
        let own_place = (job.spec.submitted_us, &job.spec.id);
        let earlier = claims.iter().take_while(|claim| (claim.place.0, &claim.place.1) < own_place);
        let mut binding = earlier.filter(|claim| claim.latest_start.is_none_or(|start| end > start));
        let mut reserved = ReservedSeats::new();
        for (splayd, seats) in binding.clone().flat_map(|claim| &claim.seats) {
            let sum = reserved.entry(splayd.clone()).or_default();
            *sum = sum.saturating_add(*seats);
        }
        self.place(now, &job.spec.id, seats, &reserved, |request| {
            let placed = place_seats(&self.splayds, &request);
            let Err(PlacementError::Full(_)) = placed else { return placed };
            let matches = |splayd: &String| mismatch(&self.splayds[splayd], &request).is_none();
            // The reason has the splayds of exclusive jobs already.
            let rival = binding.find(|claim| claim.latest_start.is_some() && claim.seats.keys().any(matches));
            let Some(Claim { place: (_, first), .. }) = rival else { return placed };
            let minutes = self.timing.overtake / 60_000_000;
            Err(PlacementError::Full(format!(
                "job {first} has waited for over {minutes} min and comes first"
            )))
        })
    }
}

/// Time at which a waiting job gets its seats at the latest.
fn latest_start(
    now: Micros,
    fitting: &[&Splayd],
    request: &PlacementRequest<'_>,
    releases: &[SeatRelease<'_>],
) -> Micros {
    let mut free: BTreeMap<&str, (&Splayd, u32)> =
        fitting.iter().map(|splayd| (&*splayd.record.id, (*splayd, request.free(splayd)))).collect();
    let mut room: u64 = free.values().map(|(_, seats)| u64::from(*seats)).sum();
    if room >= request.least.into() {
        return now;
    }
    for &(end, splayd, seats) in releases {
        let Some((splayd, free)) = free.get_mut(splayd) else { continue };
        // An exclusive job keeps all seats.
        let seats = if splayd.kept_for.is_some() { splayd.record.info.max_instances } else { seats };
        let more = request.most(splayd, *free + seats) - *free;
        (*free, room) = (*free + more, room + u64::from(more));
        if room >= request.least.into() {
            return end;
        }
    }
    Micros::MAX
}

/// Returns one seat of each mandatory splayd, and as many free seats as the job needs besides.
fn seats_to_reserve(fitting: &[&Splayd], request: &PlacementRequest<'_>) -> ReservedSeats {
    let mandatory = &request.spec.submission.mandatory;
    let mut missing = request.least.saturating_sub(mandatory.len() as u32);
    let seats = |splayd: &&Splayd| {
        let first = u32::from(mandatory.iter().any(|word| splayd.has_name(word)));
        let further = request.free(splayd).saturating_sub(first).min(missing);
        missing -= further;
        (splayd.record.id.clone(), first + further)
    };
    fitting.iter().map(seats).collect()
}
