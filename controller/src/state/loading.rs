//! From reserved seats to loaded instances: assigns positions, and replaces splayds that are lost
//! on the way.
//!
//! Two measures keep other work away from the instant of the start: libraries that the program requires by a
//! literal name are loaded before it, and splayds report the starts together 0.1 s later.

use std::collections::{BTreeMap, BTreeSet};

use splay_model::groups::Groups;
use splay_protocol::api::{InstanceState, JobState};
use splay_protocol::session::{JobRef, ToSplayd};
use splay_protocol::submission::HOST_LABEL;

use super::deploy::join_names;
use super::group_placement::spread_groups;
use super::wording::counted;
use super::*;

impl State {
    /// Assigns positions to the first seats in placement order, and orders the splayds to load.
    /// Seats with a position keep it.
    pub(super) fn assign_positions(&mut self, now: Micros, id: &str, seats: Vec<(u32, String)>) {
        let job = &self.jobs[id];
        let needed = job.instances();
        let mut free: BTreeSet<u32> =
            (1..=needed).filter(|position| job.seat_index[*position as usize - 1].is_none()).collect();
        let mut given: Vec<(u32, String, u32)> = Vec::new();
        let mut rest = Vec::new();
        // For `same_nodes_as`, splayds get the positions that they had in the earlier job.
        let mut wanted: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for (index, splayd) in job.spec.earlier.iter().enumerate().rev() {
            if let Some(splayd) = splayd {
                wanted.entry(splayd).or_default().push(index as u32 + 1);
            }
        }
        let placed = |seat: u32, splayd: &str| {
            job.hosts.get(splayd).and_then(|host| host.seats.get(&seat)).is_some_and(|seat| seat.position > 0)
        };
        for (seat, splayd) in seats.into_iter().filter(|(seat, splayd)| !placed(*seat, splayd)) {
            let before =
                wanted.get_mut(splayd.as_str()).and_then(Vec::pop).filter(|position| free.remove(position));
            match before {
                Some(position) => given.push((seat, splayd, position)),
                None => rest.push((seat, splayd)),
            }
        }
        let groups = Groups::of_environment(&job.spec.submission.environment, needed);
        let machine_of = |(_, splayd): &(u32, String)| {
            let host = self.splayds.get(splayd).and_then(|known| known.record.info.labels.get(HOST_LABEL));
            host.unwrap_or(splayd).clone()
        };
        for ((seat, splayd), position) in spread_groups(rest, free, &groups, machine_of) {
            given.push((seat, splayd, position));
        }
        let churn = job.churn.is_some();
        let job = self.jobs.get_mut(id).expect("it was there above");
        for (seat, splayd, position) in given {
            if let Some(seat) = job.hosts.get_mut(&splayd).and_then(|host| host.seats.get_mut(&seat)) {
                seat.position = position;
            }
        }
        job.rebuild_seat_index();
        let hosts: Vec<String> = job.active_hosts().map(|(splayd, _)| splayd.clone()).collect();
        for splayd in &hosts {
            let host =
                self.jobs.get_mut(id).and_then(|job| job.hosts.get_mut(splayd)).expect("an active host");
            let placed = host.seats.values().any(|seat| seat.position > 0);
            if host.phase < HostPhase::Deployed {
                // The splayd was too late. With churn it becomes a spare when it answers.
                if !placed && !churn {
                    self.release_host(now, id, splayd);
                }
                continue;
            }
            // Without churn, the other seats stay in reserve until the start.
            if placed || churn {
                host.phase = HostPhase::Listed;
                self.changed.hosts.insert((id.to_owned(), splayd.clone()));
            }
        }
        let listed = self.jobs[id].active_hosts().filter(|(_, host)| host.phase == HostPhase::Listed);
        let hosts: Vec<String> = listed.map(|(splayd, _)| splayd.clone()).collect();
        let why = format!("loading {} on {}", counted(needed, "instance"), counted(hosts.len(), "splayd"));
        self.set_job_state(now, id, JobState::Loading, why, Some(now + self.timing.load));
        self.send_node_lists(id, None);
        for splayd in hosts {
            self.send(&splayd, ToSplayd::Load(JobRef { job: id.to_owned() }));
        }
    }

    /// Releases the reserve seats, because the start is set.
    pub(super) fn release_reserve(&mut self, now: Micros, id: &str) {
        let Some(job) = self.jobs.get(id).filter(|job| job.churn.is_none()) else { return };
        let hosts: Vec<String> = job.active_hosts().map(|(splayd, _)| splayd.clone()).collect();
        for splayd in hosts {
            let host =
                self.jobs.get_mut(id).and_then(|job| job.hosts.get_mut(&splayd)).expect("an active host");
            let before = host.seats.len();
            if host.seats.values().all(|seat| seat.position == 0) {
                self.release_host(now, id, &splayd);
                continue;
            }
            host.seats.retain(|_, seat| seat.position > 0);
            let freed = (before - host.seats.len()) as u32;
            if freed > 0 {
                self.changed.hosts.insert((id.to_owned(), splayd.clone()));
                self.free_seats(now, &splayd, freed);
            }
        }
    }

    /// Before the start, replaces splayds that have been offline for too long.
    pub(super) fn remove_offline_hosts(&mut self, now: Micros, id: &str) {
        let limit = self.timing.absent;
        let hosts = &self.jobs[id].hosts;
        let absent = |splayd: &&String| {
            hosts.get(*splayd).is_some_and(|host| host.phase.holds())
                && self.splayds[*splayd].record.since_us.max(self.began) + limit <= now
        };
        let absent: Vec<String> = self.offline.iter().filter(absent).cloned().collect();
        for splayd in absent {
            let why = format!("it was offline for more than {} s before the start", limit / 1_000_000);
            self.remove_host(now, id, &splayd, &why);
        }
    }

    pub(super) fn review_loading(&mut self, now: Micros, id: &str) {
        self.remove_offline_hosts(now, id);
        let job = &self.jobs[id];
        let late = job.progress.deadline_us.is_some_and(|deadline| now >= deadline);
        // The common case with thousands of splayds: some are still loading.
        if !late && job.only_loads() {
            return;
        }
        let placed = |host: &Host| host.seats.values().any(|seat| seat.position > 0);
        // An error of the program would also occur on other splayds.
        let broken = (1..=job.instances()).find_map(|position| {
            let (splayd, _, seat) = job.seat(position)?;
            (seat.state == InstanceState::Ended).then(|| {
                let detail = seat.detail.lines().next().unwrap_or_default();
                format!("instance {position} on {} did not load: {detail}", self.splayd_name(splayd))
            })
        });
        if let Some(why) = broken {
            return self.set_job_state(now, id, JobState::Failed, why, None);
        }
        let over: Vec<String> = job
            .hosts
            .iter()
            .filter(|(_, host)| host.phase == HostPhase::Done && placed(host))
            .map(|(splayd, _)| splayd.clone())
            .collect();
        over.iter().for_each(|splayd| self.remove_host(now, id, splayd, "it ended the job before the start"));
        let job = &self.jobs[id];
        let waiting: Vec<String> = job
            .active_hosts()
            .filter(|(_, host)| host.phase < HostPhase::Loaded && placed(host))
            .map(|(splayd, _)| splayd.clone())
            .collect();
        let taking = job.active_hosts().filter(|(_, host)| placed(host)).count();
        let late = late && !self.wait_for_links(now, id, &waiting);
        if late {
            let why = format!("did not load it within {} s", self.timing.load / 1_000_000);
            waiting.iter().for_each(|splayd| self.remove_host(now, id, splayd, &why));
        }
        let job = &self.jobs[id];
        let empty = job.seat_index.iter().filter(|place| place.is_none()).count();
        if empty > 0 {
            let late = if late { waiting.as_slice() } else { &[] };
            self.replace_lost_hosts(now, id, empty, (late, taking));
        } else if waiting.is_empty() {
            let scheduled = job.spec.submission.scheduled_at.map_or(0, micros);
            let at = (now + self.timing.start_margin).max(scheduled);
            self.set_start(now, id, at);
        }
    }

    /// Finds other seats for instances whose splayds were lost before the start. `late` splayds, of
    /// `of` in total, did not load in time.
    fn replace_lost_hosts(&mut self, now: Micros, id: &str, empty: usize, (late, of): (&[String], usize)) {
        let job = &self.jobs[id];
        let lost: Vec<String> = job.progress.excluded.iter().map(|splayd| self.splayd_name(splayd)).collect();
        let lost = join_names(&lost);
        let mandatory = self.lost_mandatory(id);
        let seconds = self.timing.load / 1_000_000;
        let is_late = |word: &str| {
            late.iter().filter_map(|splayd| self.splayds.get(splayd)).any(|splayd| splayd.has_name(word))
        };
        let why = match mandatory {
            _ if job.spec.submission.strict && !late.is_empty() => {
                let names: Vec<String> = late.iter().map(|splayd| self.splayd_name(splayd)).collect();
                let (count, names) = (late.len(), join_names(&names));
                format!("{count} of {of} splayds did not load it within {seconds} s: {names}")
            }
            _ if job.spec.submission.strict => format!("lost before its start: {lost}"),
            Some(word) if is_late(&word) => {
                format!("`{word}`, which must take part, did not load it within {seconds} s")
            }
            Some(word) => return self.end_or_wait(now, id, &word),
            None => {
                let deadline = Some(now + self.timing.deploy);
                let why = format!("replacing {} of lost splayds: {lost}", counted(empty, "instance"));
                self.set_job_state(now, id, JobState::Deploying, why, deadline);
                return self.review_deploying(now, id);
            }
        };
        self.set_job_state(now, id, JobState::Failed, why, None);
    }

    /// Returns a mandatory splayd that has no seats of the job.
    pub(super) fn lost_mandatory(&self, id: &str) -> Option<String> {
        let job = &self.jobs[id];
        let held = |word: &String| {
            let mut hosts = job.active_hosts().filter_map(|(splayd, _)| self.splayds.get(splayd));
            hosts.any(|splayd| splayd.has_name(word))
        };
        job.spec.submission.mandatory.iter().find(|word| !held(word)).cloned()
    }

    /// Handles the loss of a mandatory splayd before the start: the job waits for one that may come back.
    pub(super) fn end_or_wait(&mut self, now: Micros, id: &str, word: &str) {
        let why = format!("`{word}`, which must take part, was lost before the start");
        let online = |splayd: &Splayd| splayd.has_name(word) && splayd.state == SplaydState::Online;
        if self.can_wait(now, id) && !self.splayds.values().any(online) {
            self.return_to_queue(now, id, why);
        } else {
            self.set_job_state(now, id, JobState::Failed, why, None);
        }
    }
}
