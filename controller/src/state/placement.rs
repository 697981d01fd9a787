//! Chooses the splayds for a job's seats. The same job and splayds always give the same result.
//!
//! A seat goes to the matching splayd with the lowest occupancy, including the seats just given.
//! The job's seed breaks ties. Mandatory splayds come first and count towards the number of
//! instances.
//!
//! A job uses the splayds on loopback only if they suffice and the others do not, or if one of them is
//! mandatory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};

use splay_model::seed::Purpose;

use super::Micros;
use super::exclusive::{ExclusiveLimits, choose_machines};
use super::job::JobSpec;
use super::matching::{MIXED_ADDRESSES, Mismatch, Survey, mismatch};
use super::splayds::Splayd;
use super::wording::singular;

/// Numbers of seats that are kept free for earlier jobs, by splayd.
pub type ReservedSeats = BTreeMap<String, u32>;

/// Reserved seats of a splayd that is kept for an exclusive job.
pub(super) const WHOLE_MACHINE: u32 = u32::MAX;

/// Request for seats.
#[derive(Debug)]
pub struct PlacementRequest<'a> {
    /// Description of the job to place.
    pub spec: &'a JobSpec,
    /// Smallest number of seats.
    pub least: u32,
    /// Preferred number of seats.
    pub wanted: u32,
    /// Seats that the job already has, by splayd.
    pub held: &'a BTreeMap<String, u32>,
    /// Splayds that must not be asked.
    pub excluded: &'a BTreeSet<String>,
    /// Splayds of the job that `same_nodes_as` names, by position.
    pub same: Option<&'a [String]>,
    /// True if the mandatory splayds must get seats in this call.
    pub mandatory: bool,
    /// Seats that the job must leave free.
    pub reserved: &'a ReservedSeats,
    /// For an exclusive job: what it may take.
    pub exclusive: Option<ExclusiveLimits>,
    /// Splayds that went offline before this time will not come back.
    pub gone_before: Micros,
}

impl PlacementRequest<'_> {
    /// Seats of a splayd that the job may take, given the number that it has for the job.
    pub(super) fn most(&self, splayd: &Splayd, seats: u32) -> u32 {
        match self.spec.submission.per_splayd {
            0 => seats,
            most => seats.min(most.saturating_sub(self.held_on(splayd))),
        }
    }

    /// Seats of a splayd that the job can take now.
    pub(super) fn free(&self, splayd: &Splayd) -> u32 {
        let kept = splayd.kept_for.as_ref().is_some_and(|job| *job != self.spec.id);
        let reserved = self.reserved_on(splayd);
        let others = self.exclusive.is_some() && (splayd.used > self.held_on(splayd) || reserved > 0);
        if kept || others { 0 } else { self.most(splayd, splayd.free_seats().saturating_sub(reserved)) }
    }

    fn reserved_on(&self, splayd: &Splayd) -> u32 {
        self.reserved.get(&splayd.record.id).copied().unwrap_or(0)
    }

    fn held_on(&self, splayd: &Splayd) -> u32 {
        self.held.get(&splayd.record.id).copied().unwrap_or(0)
    }
}

/// Reason why a job cannot be placed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlacementError {
    /// There are enough matching splayds, but their seats are taken.
    Full(String),
    /// The user of the job has reached a limit.
    Limit(String),
    /// There are enough matching splayds, but some are offline, drained or busy.
    Away(String),
    /// There are not enough matching splayds.
    Never(String),
}

impl PlacementError {
    /// The reason, for people.
    pub fn why(&self) -> &str {
        let (PlacementError::Full(why)
        | PlacementError::Limit(why)
        | PlacementError::Away(why)
        | PlacementError::Never(why)) = self;
        why
    }
}

/// Returns a splayd for each seat, in placement order. A splayd can occur several times.
pub fn place_seats(
    splayds: &BTreeMap<String, Splayd>,
    request: &PlacementRequest<'_>,
) -> Result<Vec<String>, PlacementError> {
    let survey = Survey::of(splayds, request);
    if let Some(error) = missing_mandatory(&survey, request) {
        return Err(error);
    }
    let room = |splayds: &[&Splayd], seats: &dyn Fn(&Splayd) -> u32| -> u64 {
        splayds.iter().map(|splayd| u64::from(seats(splayd))).sum()
    };
    let all = |splayd: &Splayd| request.most(splayd, splayd.record.info.max_instances);
    let least = u64::from(request.least);
    let ever = room(&survey.fitting, &all);
    if ever < least {
        let why = survey.describe_shortage(least, ever);
        return Err(if ever + room(&survey.away, &all) < least {
            PlacementError::Never(why)
        } else {
            PlacementError::Away(why)
        });
    }
    let fitting = match &request.exclusive {
        Some(limits) => choose_machines(&survey, request, limits)?,
        None => survey.fitting,
    };
    let free = room(&fitting, &|splayd| request.free(splayd));
    if free < least {
        let of = format!("{} of {} splayds match", fitting.len(), survey.known.len());
        let kept =
            |splayd: &&&Splayd| splayd.kept_for.is_some() || request.reserved_on(splayd) == WHOLE_MACHINE;
        let kept = match fitting.iter().filter(kept).count() {
            0 => String::new(),
            1 => "; 1 of them is kept for an exclusive job".to_owned(),
            kept => format!("; {kept} of them are kept for exclusive jobs"),
        };
        return Err(PlacementError::Full(format!(
            "{of}; {free} of their {ever} seats are free and {least} are needed{kept}"
        )));
    }
    let seats = u64::from(request.wanted).clamp(least, free) as usize;
    assign(&fitting, request, seats, |splayd| request.free(splayd))
}

/// Returns an error if a mandatory splayd cannot take part.
fn missing_mandatory(survey: &Survey<'_>, request: &PlacementRequest<'_>) -> Option<PlacementError> {
    let named = |splayds: &[&Splayd], word: &str| splayds.iter().any(|splayd| splayd.has_name(word));
    for word in &request.spec.submission.mandatory {
        let Some(splayd) = survey.known.iter().find(|splayd| splayd.has_name(word)) else {
            let why = format!("there is no splayd `{word}`, which must take part");
            return Some(PlacementError::Never(why));
        };
        if !request.mandatory || named(&survey.fitting, word) {
            continue;
        }
        let mismatch = mismatch(splayd, request);
        let why = singular(mismatch.as_ref().map_or(MIXED_ADDRESSES, Mismatch::why));
        return Some(if named(&survey.away, word) {
            PlacementError::Away(format!("splayd `{word}` must take part, and it {why}"))
        } else {
            PlacementError::Never(format!("splayd `{word}` must take part and does not match: it {why}"))
        });
    }
    None
}

fn assign(
    fitting: &[&Splayd],
    request: &PlacementRequest<'_>,
    seats: usize,
    free: impl Fn(&Splayd) -> u32,
) -> Result<Vec<String>, PlacementError> {
    let mut left: HashMap<&str, u32> =
        fitting.iter().map(|splayd| (splayd.record.id.as_str(), free(splayd))).collect();
    let mut chosen: Vec<String> = Vec::with_capacity(seats);
    let mut take = |id: &str, chosen: &mut Vec<String>| {
        let Some(seats) = left.get_mut(id).filter(|seats| **seats > 0) else { return false };
        *seats -= 1;
        chosen.push(id.to_owned());
        true
    };
    if request.mandatory {
        for word in &request.spec.submission.mandatory {
            let splayd = fitting.iter().find(|splayd| splayd.has_name(word));
            let Some(id) = splayd.map(|splayd| splayd.record.id.as_str()) else { continue };
            if !chosen.iter().any(|taken| taken == id) && !take(id, &mut chosen) {
                return Err(PlacementError::Full(format!(
                    "splayd `{word}` must take part and has no free seat"
                )));
            }
        }
    }
    for id in request.same.unwrap_or(&[]) {
        if chosen.len() < seats && !(request.mandatory && chosen.contains(id) && count(request, id) < 2) {
            take(id, &mut chosen);
        }
    }
    let mut numbers = request.spec.seed().stream(Purpose::Placement);
    let mut heap: BinaryHeap<Reverse<(u64, u64, &str, u32)>> = BinaryHeap::new();
    let mut given: HashMap<&str, u32> = HashMap::new();
    chosen.iter().for_each(|id| {
        let id =
            fitting.iter().find(|splayd| splayd.record.id == *id).map(|splayd| splayd.record.id.as_str());
        id.into_iter().for_each(|id| *given.entry(id).or_default() += 1);
    });
    for splayd in fitting {
        let id = splayd.record.id.as_str();
        let used = splayd.used + given.get(id).copied().unwrap_or(0);
        heap.push(Reverse((occupancy(used, splayd), numbers.next_u64(), id, used)));
    }
    let by_id: HashMap<&str, &Splayd> =
        fitting.iter().map(|splayd| (splayd.record.id.as_str(), *splayd)).collect();
    while chosen.len() < seats {
        let Some(Reverse((_, tie, id, used))) = heap.pop() else { break };
        if take(id, &mut chosen) {
            heap.push(Reverse((occupancy(used + 1, by_id[id]), tie, id, used + 1)));
        }
    }
    Ok(chosen)
}

fn count(request: &PlacementRequest<'_>, id: &str) -> usize {
    request.same.unwrap_or(&[]).iter().filter(|same| *same == id).count()
}

/// Fraction of the seats in use, in units of 2^-32.
fn occupancy(used: u32, splayd: &Splayd) -> u64 {
    (u64::from(used) << 32) / u64::from(splayd.record.info.max_instances.max(1))
}

#[cfg(test)]
mod tests {
    use splay_protocol::api::SplaydState;
    use splay_protocol::session::Status;
    use splay_protocol::submission::Submission;

    use super::super::tests::{record, spec};
    use super::*;

    fn splayds(count: usize, seats: u32) -> BTreeMap<String, Splayd> {
        let one = |number: usize| {
            let mut splayd = Splayd::new(record(&format!("s{number:03}"), seats), 0);
            splayd.state = SplaydState::Online;
            splayd.status = Some((0, Status { free_memory_bytes: 512 << 20, ..Status::default() }));
            (splayd.record.id.clone(), splayd)
        };
        (0..count).map(one).collect()
    }

    fn placed(
        splayds: &BTreeMap<String, Splayd>,
        submission: Submission,
        seed: u64,
    ) -> Result<Vec<String>, PlacementError> {
        placed_with(splayds, submission, seed, None)
    }

    fn placed_with(
        splayds: &BTreeMap<String, Splayd>,
        submission: Submission,
        seed: u64,
        exclusive: Option<ExclusiveLimits>,
    ) -> Result<Vec<String>, PlacementError> {
        let (least, factor) = (submission.instances, submission.factor);
        let spec = JobSpec { seed, ..spec("j", submission) };
        let wanted = (f64::from(least) * factor).ceil() as u32;
        let (held, excluded) = (BTreeMap::new(), BTreeSet::new());
        place_seats(
            splayds,
            &PlacementRequest {
                spec: &spec,
                least,
                wanted,
                held: &held,
                excluded: &excluded,
                same: None,
                mandatory: true,
                reserved: &held,
                exclusive,
                gone_before: 5,
            },
        )
    }

    fn ask(instances: u32) -> Submission {
        Submission { instances, factor: 1.0, ..Submission::default() }
    }

    #[test]
    fn a_job_never_mixes_loopback_and_other_addresses() {
        let mut all = splayds(3, 10);
        all.get_mut("s001").unwrap().record.peer = "127.0.1.1".to_owned();
        all.get_mut("s002").unwrap().record.peer = "192.0.2.7".to_owned();
        let used =
            |submission| placed(&all, submission, 1).map(|seats| Vec::from_iter(BTreeSet::from_iter(seats)));
        assert_eq!(used(ask(10)).unwrap(), ["s002"]);
        assert_eq!(used(ask(11)).unwrap(), ["s000", "s001"]);
        assert!(used(ask(21)).unwrap_err().why().contains("2 have an address that would mix loopback"));
        let with = |names: &[&str]| Submission {
            mandatory: names.iter().map(|name| name.to_string()).collect(),
            ..ask(3)
        };
        assert_eq!(used(with(&["s000"])).unwrap(), ["s000", "s001"]);
        assert!(
            used(with(&["s000", "s002"])).unwrap_err().why().contains("it has an address that would mix")
        );
    }

    #[test]
    fn seats_are_spread_by_occupancy_and_seed() {
        let mut all = splayds(4, 10);
        all.get_mut("s000").unwrap().used = 5;
        let chosen = placed(&all, ask(6), 1).unwrap();
        let of = |id: &str| chosen.iter().filter(|one| *one == id).count();
        assert_eq!((of("s000"), of("s001"), of("s002"), of("s003")), (0, 2, 2, 2));
        assert_eq!(placed(&all, ask(6), 1).unwrap(), chosen);
        assert!((2..9).any(|seed| placed(&all, ask(6), seed).unwrap() != chosen));
        // Larger splayds get more seats.
        all.get_mut("s001").unwrap().record.info.max_instances = 100;
        assert!(placed(&all, ask(40), 1).unwrap().iter().filter(|id| *id == "s001").count() > 30);
    }

    #[test]
    fn factor_takes_no_more_than_there_is() {
        let all = splayds(3, 1);
        assert_eq!(placed(&all, Submission { factor: 10.0, ..ask(2) }, 1).unwrap().len(), 3);
        assert_eq!(placed(&all, Submission { factor: 1.25, ..ask(2) }, 1).unwrap().len(), 3);
        assert_eq!(placed(&all, ask(2), 1).unwrap().len(), 2);
    }

    #[test]
    fn refusals_have_figures() {
        let mut all = splayds(40, 1);
        for number in 0..28 {
            let status = Status { free_memory_bytes: 100 << 20, ..Status::default() };
            all.get_mut(&format!("s{number:03}")).unwrap().status = Some((0, status));
        }
        let mut submission = ask(15);
        submission.filters.min_free_memory_bytes = Some(256 << 20);
        let why = "12 of 40 splayds match; 3 more needed: 28 have under 256 MB free";
        assert_eq!(placed(&all, submission.clone(), 1), Err(PlacementError::Away(why.to_owned())));
        submission.filters.min_free_memory_bytes = Some(2 << 30);
        let why = "0 of 40 splayds match; 15 more needed: 40 have under 2 GB of memory";
        all.values_mut().for_each(|splayd| splayd.status.as_mut().unwrap().1.memory_bytes = 1 << 30);
        assert_eq!(placed(&all, submission.clone(), 1), Err(PlacementError::Never(why.to_owned())));
        submission.filters.min_free_memory_bytes = Some(256 << 20);
        submission.instances = 12;
        all.values_mut().for_each(|splayd| splayd.used = u32::from(splayd.record.id == "s030"));
        let why = "12 of 40 splayds match; 11 of their 12 seats are free and 12 are needed";
        assert_eq!(placed(&all, submission, 1), Err(PlacementError::Full(why.to_owned())));
        let none = BTreeMap::new();
        assert_eq!(placed(&none, ask(1), 1), Err(PlacementError::Never("there are no splayds".to_owned())));
    }

    #[test]
    fn mandatory_splayds_come_first_and_count() {
        let mut all = splayds(5, 3);
        all.get_mut("s004").unwrap().used = 2;
        let submission = Submission { mandatory: vec!["name-s004".into(), "s001".into()], ..ask(3) };
        let chosen = placed(&all, submission.clone(), 1).unwrap();
        assert_eq!((chosen.len(), &chosen[..2]), (3, &["s004".to_owned(), "s001".to_owned()][..]));
        all.get_mut("s004").unwrap().record.drained = true;
        let away =
            |why: &str| Err(PlacementError::Away(format!("splayd `name-s004` must take part, and {why}")));
        assert_eq!(placed(&all, submission.clone(), 1), away("it takes no new instances"));
        let splayd = all.get_mut("s004").unwrap();
        (splayd.state, splayd.record.since_us) = (SplaydState::Lost, 5);
        assert_eq!(placed(&all, submission.clone(), 1), away("it is offline"));
        all.get_mut("s004").unwrap().record.since_us = 4;
        let why = "splayd `name-s004` must take part and does not match: it has been offline for over a day";
        assert_eq!(placed(&all, submission, 1), Err(PlacementError::Never(why.to_owned())));
    }

    #[test]
    fn a_job_waits_for_splayds_that_come_back_but_not_for_others() {
        let mut all = splayds(3, 2);
        let splayd = all.get_mut("s001").unwrap();
        (splayd.state, splayd.record.since_us) = (SplaydState::Offline, 9);
        all.get_mut("s002").unwrap().record.drained = true;
        let why =
            "1 of 3 splayds match with 2 seats; 4 more seats needed: 1 is offline, 1 takes no new instances";
        assert_eq!(placed(&all, ask(6), 1), Err(PlacementError::Away(why.to_owned())));
        let Err(PlacementError::Never(_)) = placed(&all, ask(7), 1) else { panic!("seven never fit") };
        // The one that is offline could not take part if it were there.
        let others = Submission { designated: vec!["s000".into(), "s002".into()], ..ask(6) };
        let Err(PlacementError::Never(_)) = placed(&all, others, 1) else { panic!("two have four seats") };
    }

    #[test]
    fn an_exclusive_job_has_its_splayds_for_itself() {
        let mut all = splayds(10, 4);
        let limits = ExclusiveLimits { machines: 5, taken: 0, seats: None, held: 0 };
        let place = |all: &BTreeMap<String, Splayd>, instances, limits| {
            placed_with(all, ask(instances), 1, Some(limits)).map(|chosen| {
                let machines: BTreeSet<&String> = chosen.iter().collect();
                (chosen.len(), machines.len())
            })
        };
        // Each instance has a splayd of its own, unless that would be too many.
        assert_eq!(place(&all, 3, limits), Ok((3, 3)));
        assert_eq!(place(&all, 20, limits), Ok((20, 5)));
        let why = "exclusive jobs may keep 5 of 10 splayds together, which have no room for 21 instances";
        assert_eq!(place(&all, 21, limits), Err(PlacementError::Never(why.to_owned())));
        // Every seat of them counts for its user.
        assert_eq!(place(&all, 3, ExclusiveLimits { seats: Some(8), ..limits }), Ok((3, 2)));
        let why = "ann holds 5 of 8 allowed seats, and an exclusive job takes all seats of its splayds";
        let holds = ExclusiveLimits { seats: Some(8), held: 5, ..limits };
        assert_eq!(place(&all, 3, holds), Err(PlacementError::Limit(why.to_owned())));
        let why = "an exclusive job takes all seats of its splayds, and ann may hold 3 at most";
        let few = ExclusiveLimits { seats: Some(3), ..limits };
        assert_eq!(place(&all, 3, few), Err(PlacementError::Never(why.to_owned())));
        // Splayds with other jobs are no choice.
        all.values_mut().skip(2).for_each(|splayd| splayd.used = 1);
        assert_eq!(place(&all, 3, limits), Ok((3, 2)));
        let why = "2 of 10 matching splayds have no other job, exclusive jobs keep 4 of the 5 that they may, and 5 \
                   seats are needed";
        assert_eq!(
            place(&all, 5, ExclusiveLimits { taken: 4, ..limits }),
            Err(PlacementError::Full(why.to_owned()))
        );
        // Other jobs find no seat where an exclusive job is.
        all.values_mut().take(9).for_each(|splayd| splayd.kept_for = Some("other".to_owned()));
        assert!(placed(&all, ask(3), 1).unwrap().iter().all(|id| id == "s009"));
        let why = "10 of 10 splayds match; 3 of their 40 seats are free and 4 are needed; 9 of them are kept for \
                   exclusive jobs";
        assert_eq!(placed(&all, ask(4), 1), Err(PlacementError::Full(why.to_owned())));
    }

    #[test]
    fn at_most_so_many_on_one_splayd_and_only_on_those_named() {
        let all = splayds(4, 10);
        let submission =
            Submission { per_splayd: 2, designated: vec!["s001".into(), "s002".into()], ..ask(4) };
        let mut chosen = placed(&all, submission.clone(), 1).unwrap();
        chosen.sort();
        assert_eq!(chosen, ["s001", "s001", "s002", "s002"]);
        let why = "2 of 4 splayds match with 4 seats; 1 more seat needed: 2 are not among those designated";
        assert_eq!(
            placed(&all, Submission { instances: 5, ..submission }, 1),
            Err(PlacementError::Never(why.to_owned()))
        );
    }
}
