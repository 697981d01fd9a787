//! Exclusive jobs: no other job gets seats on their machines. All of these jobs together may keep a fraction of the
//! testbed, and a job counts with all seats of its machines towards the limits of its user.
//!
//! When an exclusive job has waited for `timing.overtake`, the splayds with the fewest instances get no new
//! jobs, as many as it needs. The others still do.

use std::collections::{BTreeMap, BTreeSet};

use splay_model::seed::Purpose;
use splay_protocol::api::SplaydState;

use super::matching::Survey;
use super::placement::{PlacementError, PlacementRequest};
use super::splayds::Splayd;
use super::wording::counted;
use super::{Host, Job, State};

/// The machines that an exclusive job may take.
#[derive(Debug, Clone, Copy)]
pub struct ExclusiveLimits {
    /// Splayds that all exclusive jobs may keep together.
    pub machines: usize,
    /// Splayds that others of them keep.
    pub taken: usize,
    /// Seats that its user may hold; `None`: no limit.
    pub seats: Option<u32>,
    /// Seats that other jobs of the user hold.
    pub held: u32,
}

/// A splayd that an exclusive job may take.
struct Machine<'a> {
    splayd: &'a Splayd,
    /// Seats that the job can use.
    seats: u32,
    /// Seats that other jobs cannot use meanwhile.
    cost: u32,
    /// Decides between equal ones.
    tie: u64,
}

/// Chooses the splayds of an exclusive job: one for each instance if the limits allow it, otherwise as many as they do.
pub(super) fn choose_machines<'a>(
    survey: &Survey<'a>,
    request: &PlacementRequest<'_>,
    limits: &ExclusiveLimits,
) -> Result<Vec<&'a Splayd>, PlacementError> {
    let owner = &request.spec.owner;
    let budget = |held: u32| limits.seats.map_or(u64::MAX, |seats| seats.saturating_sub(held).into());
    let idle = |splayd: &Splayd| request.most(splayd, splayd.record.info.max_instances);
    let free = |splayd: &Splayd| request.free(splayd);
    let attempt = |seats: &dyn Fn(&Splayd) -> u32, taken, budget| {
        choose(&survey.fitting, request, seats, limits.machines.saturating_sub(taken), budget)
    };
    // Splayds that are away count again when they are back.
    let never =
        |why| if survey.away.is_empty() { PlacementError::Never(why) } else { PlacementError::Away(why) };
    let (least, most) = (request.least, limits.machines);
    if attempt(&idle, 0, u64::MAX).is_none() {
        return Err(never(format!(
            "exclusive jobs may keep {most} of {} splayds together, which have no room for {}",
            survey.known.len(),
            counted(least, "instance")
        )));
    }
    if attempt(&idle, 0, budget(0)).is_none() {
        return Err(never(format!(
            "an exclusive job takes all seats of its splayds, and {owner} may hold {} at most",
            limits.seats.unwrap_or(0)
        )));
    }
    if let Some(chosen) = attempt(&free, limits.taken, budget(limits.held)) {
        return Ok(chosen);
    }
    if attempt(&free, limits.taken, u64::MAX).is_some() {
        return Err(PlacementError::Limit(format!(
            "{owner} holds {} of {} allowed seats, and an exclusive job takes all seats of its splayds",
            limits.held,
            limits.seats.unwrap_or(0)
        )));
    }
    let unused = survey.fitting.iter().filter(|splayd| free(splayd) > 0).count();
    Err(PlacementError::Full(format!(
        "{unused} of {} matching splayds have no other job, exclusive jobs keep {} of the {most} that they may, and \
         {least} seats are needed",
        survey.fitting.len(),
        limits.taken
    )))
}

fn choose<'a>(
    fitting: &[&'a Splayd],
    request: &PlacementRequest<'_>,
    seats: &dyn Fn(&Splayd) -> u32,
    most: usize,
    budget: u64,
) -> Option<Vec<&'a Splayd>> {
    let mut numbers = request.spec.seed().stream(Purpose::ExclusivePlacement);
    let mandatory = |splayd: &Splayd| {
        request.mandatory && request.spec.submission.mandatory.iter().any(|word| splayd.has_name(word))
    };
    let (mut chosen, mut rest) = (Vec::new(), Vec::new());
    let (mut found, mut cost, mut added) = (0, 0, 0);
    for splayd in fitting {
        let (own, tie) = (request.held.contains_key(&splayd.record.id), numbers.next_u64());
        let machine = Machine { splayd, seats: seats(splayd), cost: splayd.record.info.max_instances, tie };
        if own || mandatory(splayd) {
            if !own && machine.seats == 0 {
                return None;
            }
            chosen.push(*splayd);
            found += u64::from(machine.seats);
            cost += u64::from(machine.cost);
            added += usize::from(!own);
        } else if machine.seats > 0 {
            rest.push(machine);
        }
    }
    let most = most.checked_sub(request.held.len() + added)?;
    let budget = budget.checked_sub(cost)?;
    let needed = u64::from(request.least).saturating_sub(found);
    if needed > 0 {
        chosen.extend(choose_further(rest, needed, most, budget)?);
    }
    Some(chosen)
}

/// Chooses as many splayds as possible, at most one for each seat, and among these the smallest that suffice.
fn choose_further<'a>(
    mut rest: Vec<Machine<'a>>,
    needed: u64,
    most: usize,
    budget: u64,
) -> Option<Vec<&'a Splayd>> {
    rest.sort_by_key(|machine| (machine.seats, machine.cost, machine.tie));
    let sums = |of: fn(&Machine<'_>) -> u32| -> Vec<u64> {
        let mut sums = vec![0];
        rest.iter().for_each(|machine| sums.push(sums[sums.len() - 1] + u64::from(of(machine))));
        sums
    };
    let (seats, cost) = (sums(|machine| machine.seats), sums(|machine| machine.cost));
    // Binary search for the first window of `count` machines with enough seats. Their sums grow, because the splayds
    // are sorted.
    let suffice = |count: usize| {
        let (mut start, mut end) = (0, rest.len() + 1 - count);
        while start < end {
            let middle = (start + end) / 2;
            if seats[middle + count] - seats[middle] < needed { start = middle + 1 } else { end = middle }
        }
        let affordable = start + count <= rest.len() && cost[start + count] - cost[start] <= budget;
        affordable.then(|| rest[start..start + count].iter().map(|machine| machine.splayd).collect())
    };
    let most = most.min(rest.len()).min(usize::try_from(needed).unwrap_or(usize::MAX));
    (1..=most).rev().find_map(suffice)
}

/// Splayds that an exclusive job is to get when their other jobs have ended: those with the fewest instances.
pub(super) fn machines_to_reserve(
    splayds: &BTreeMap<String, Splayd>,
    request: &PlacementRequest<'_>,
    limits: &ExclusiveLimits,
) -> BTreeSet<String> {
    let mut fitting = Survey::of(splayds, request).fitting;
    fitting.retain(|splayd| splayd.kept_for.is_none());
    fitting.sort_by_key(|splayd| (splayd.used, &splayd.record.id));
    let mut missing = request.least;
    let wanted =
        fitting.into_iter().take(limits.machines.saturating_sub(limits.taken)).take_while(|splayd| {
            let before = missing;
            missing = missing.saturating_sub(request.most(splayd, splayd.record.info.max_instances));
            before > 0
        });
    wanted.map(|splayd| splayd.record.id.clone()).collect()
}

impl State {
    /// Sets the fraction of the splayds that exclusive jobs may keep together.
    pub fn set_exclusive_share(&mut self, share: f64) {
        self.exclusive_share = share;
    }

    pub(super) fn exclusive_limits(&self, job: &Job) -> Option<ExclusiveLimits> {
        if !job.spec.submission.exclusive {
            return None;
        }
        let owner = &job.spec.owner;
        let present = |splayd: &&Splayd| splayd.state == SplaydState::Online && !splayd.record.drained;
        let present = self.splayds.values().filter(present).count();
        let share = if job.spec.by_admin { 1.0 } else { self.exclusive_share };
        let machines = (present as f64 * share).ceil() as usize;
        // Rounding must not take the last one from the others.
        let machines = if share < 1.0 { machines.min(present.saturating_sub(1)) } else { machines };
        let keeper = |splayd: &Splayd| splayd.kept_for.as_ref().is_some_and(|keeper| *keeper != job.spec.id);
        Some(ExclusiveLimits {
            machines,
            taken: self.splayds.values().filter(|splayd| keeper(splayd)).count(),
            seats: self.user_limits.get(owner).and_then(|limit| limit.seats),
            held: self.seats_held_by(owner) - self.kept_seats(job),
        })
    }

    /// Seats that others cannot have because of the job: for an exclusive one all seats of its splayds.
    pub fn kept_seats(&self, job: &Job) -> u32 {
        if job.spec.submission.exclusive {
            self.seats_of(job.active_hosts().map(|(splayd, _)| splayd))
        } else {
            job.held_seats()
        }
    }

    /// The same of an exclusive job that may have ended; `None`: the job is not exclusive.
    pub(super) fn kept_until_end(&self, job: &Job) -> Option<u32> {
        let placed = |host: &Host| host.phase.holds() || host.seats.values().any(|seat| seat.position > 0);
        let hosts = job.hosts.iter().filter(|(_, host)| placed(host)).map(|(splayd, _)| splayd);
        job.spec.submission.exclusive.then(|| self.seats_of(hosts))
    }

    fn seats_of<'a>(&self, splayds: impl Iterator<Item = &'a String>) -> u32 {
        splayds
            .filter_map(|splayd| self.splayds.get(splayd))
            .map(|splayd| splayd.record.info.max_instances)
            .sum()
    }
}
