//! Places queued jobs, and replaces splayds that refuse or do not answer.
//!
//! The controller asks for `ceil(instances x factor)` seats, at most as many as there are. The job uses the
//! first `instances` seats in placement order, as soon as all of these have answered. If one does not answer
//! within 30 s (`timing.deploy`), the next seat in placement order replaces it. Response time does not affect
//! placement, so nearby splayds are not favoured.
//!
//! The other seats are spares until the start, or under churn until the end. If too few seats remain, the
//! controller replaces splayds that refuse or do not answer by others, up to five times.
//!
//! A job survives the loss of a splayd while it deploys or loads. A splayd counts as lost if it is killed,
//! restarts, is offline for 10 s (`timing.absent`), or has not loaded within 60 s (`timing.load`). A spare
//! seat takes over its instances, or the controller asks another splayd. The other instances keep their
//! positions and load again with the new node list.

use std::collections::{BTreeMap, BTreeSet};

use splay_protocol::api::{InstanceState, JobState};
use splay_protocol::session::{JobKey, JobOrder, Seat as SeatOrder, ShippedFile, ToSplayd, TopologyOrder};
use splay_protocol::submission::TOPOLOGY_FILE;

use super::wording::counted;
use super::*;

/// A splayd that has been offline for this time is not waited for.
const RETURN_TIME: Micros = 86_400_000_000;

/// The job fails after this many replacements of splayds.
const MAX_ATTEMPTS: u32 = 5;

impl State {
    pub(super) fn submit(
        &mut self,
        now: Micros,
        mut spec: JobSpec,
        churn: Option<ChurnSchedule>,
    ) -> Result<(), Rejected> {
        let may_wait = !spec.submission.strict || spec.submission.scheduled_at.is_some();
        if may_wait {
            self.check_queue_length(&spec.owner)?;
        }
        let churn = match &spec.submission.churn {
            Some(text) if churn.is_none() => {
                Some(expand_schedule(text, spec.seed()).map_err(Rejected::Submission)?)
            }
            Some(_) => churn,
            None => None,
        };
        if let Some(earlier) = &spec.submission.same_nodes_as {
            match self.jobs.get(earlier) {
                Some(job) => spec.earlier = job.splayds_by_position(),
                None if spec.earlier.is_empty() => return Err(Rejected::NoJob(earlier.clone())),
                None => {}
            }
        }
        self.records.forget(&spec.owner, |job| !self.jobs.contains_key(job));
        let id = spec.id.clone();
        let unknown = spec.submission.designated.iter().find(|word| !self.has_splayd(word));
        let refusal = unknown.map(|word| format!("there is no splayd `{word}`, which is designated"));
        let queued = (spec.submitted_us, id.clone());
        self.jobs.insert(id.clone(), Job::new(spec, JobProgress::new(now), BTreeMap::new(), churn));
        self.queue.insert(queued);
        self.changed.specs.insert(id.clone());
        self.changed.progress.insert(id.clone());
        match refusal {
            Some(why) => self.set_job_state(now, &id, JobState::Refused, why, None),
            None => self.review_job(now, &id),
        }
        Ok(())
    }

    fn has_splayd(&self, word: &str) -> bool {
        self.splayds.values().any(|splayd| splayd.state != SplaydState::Revoked && splayd.has_name(word))
    }

    /// Checks what a job can do next.
    pub(super) fn review_job(&mut self, now: Micros, id: &str) {
        self.cancel_other_releases(now, id);
        let Some(job) = self.jobs.get(id) else { return };
        match job.progress.state {
            JobState::Queued => self.review_queued(now, id),
            JobState::Deploying => self.review_deploying(now, id),
            JobState::Loading => self.review_loading(now, id),
            JobState::Starting | JobState::Running => self.review_running(now, id),
            JobState::Stopping => self.review_stopping(now, id),
            _ => self.review_final(now, id),
        }
    }

    /// Finds splayds for more seats.
    pub(super) fn find_seats(
        &self,
        now: Micros,
        id: &str,
        seats: u32,
    ) -> Result<Vec<String>, PlacementError> {
        if self.jobs[id].runs_on_other_release() {
            return Err(PlacementError::Never("it was started before the controller's upgrade".to_owned()));
        }
        let none = ReservedSeats::new();
        self.place(now, id, (seats, seats), &none, |request| place_seats(&self.splayds, &request))
    }

    /// Describes what a job needs, and passes it on.
    pub(super) fn place<T>(
        &self,
        now: Micros,
        id: &str,
        (least, wanted): (u32, u32),
        reserved: &ReservedSeats,
        place: impl FnOnce(PlacementRequest<'_>) -> T,
    ) -> T {
        let job = &self.jobs[id];
        let held: BTreeMap<String, u32> =
            job.active_hosts().map(|(splayd, host)| (splayd.clone(), host.seats.len() as u32)).collect();
        let same: Option<Vec<String>> = job
            .spec
            .submission
            .same_nodes_as
            .as_ref()
            .map(|_| job.spec.earlier.iter().flatten().cloned().collect());
        let mut excluded = job.progress.excluded.clone();
        excluded.extend(State::unreliable_splayds(job).cloned());
        for (splayd, host) in job.active_hosts() {
            let has_started = job.progress.start_at_us.is_some() && host.phase >= HostPhase::Listed;
            if has_started && !job.takes_more_seats() {
                excluded.insert(splayd.clone());
            }
        }
        // A new controller does not know since when the others have been offline.
        let known = now.saturating_sub(self.began) > RETURN_TIME;
        place(PlacementRequest {
            spec: &job.spec,
            least,
            wanted,
            held: &held,
            excluded: &excluded,
            same: same.as_deref(),
            mandatory: job.progress.state == JobState::Queued,
            reserved,
            exclusive: self.exclusive_limits(job),
            gone_before: if known { now - RETURN_TIME } else { 0 },
        })
    }

    /// Requests one seat for each time that a splayd is named.
    pub(super) fn request_seats(&mut self, now: Micros, id: &str, splayds: &[String]) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        let mut asked: BTreeMap<&String, Vec<u32>> = BTreeMap::new();
        for splayd in splayds {
            job.progress.seats += 1;
            asked.entry(splayd).or_default().push(job.progress.seats);
        }
        self.changed.progress.insert(id.to_owned());
        for (splayd, numbers) in asked {
            let job = self.jobs.get_mut(id).expect("it was there above");
            let empty = || Host {
                phase: HostPhase::Ordered,
                worker_lost: false,
                broken_since: None,
                lost_positions: BTreeMap::new(),
                seats: BTreeMap::new(),
            };
            if job.hosts.get(splayd).is_some_and(|host| !host.phase.holds()) {
                // If it has ended the job before the start, its old seats still have positions.
                job.hosts.remove(splayd);
                job.rebuild_seat_index();
            }
            let host = job.hosts.entry(splayd.clone()).or_insert_with(empty);
            host.seats.extend(numbers.iter().map(|number| (*number, Seat::default())));
            if job.progress.start_at_us.is_none() {
                host.phase = HostPhase::Ordered;
            }
            if let Some(splayd) = self.splayds.get_mut(splayd) {
                splayd.used += numbers.len() as u32;
                splayd.kept_for = job.spec.submission.exclusive.then(|| id.to_owned());
            }
            self.changed.hosts.insert((id.to_owned(), splayd.clone()));
            self.hosting.entry(splayd.clone()).or_default().insert(id.to_owned());
            self.send_deploy(now, id, splayd);
        }
    }

    /// Sends the order for all seats of a splayd, or repeats it.
    pub(super) fn send_deploy(&mut self, now: Micros, id: &str, splayd: &str) {
        let (Some(job), Some(host)) = (self.jobs.get(id), self.splayds.get(splayd)) else { return };
        let spec = &job.spec;
        let shipped = |file: &splay_protocol::api::FileInfo| ShippedFile {
            path: file.path.clone(),
            sha256: file.sha256.clone(),
            bytes: file.bytes,
            native: None,
        };
        let mut files: Vec<ShippedFile> = spec.files.iter().map(shipped).collect();
        let info = &host.record.info;
        for build in spec.native.iter().filter(|build| {
            build.os == info.os
                && build.architecture == info.architecture
                && info.native.contains(&build.sha256)
        }) {
            let path = format!("{}.so", build.name);
            files.push(ShippedFile {
                path,
                sha256: build.sha256.clone(),
                bytes: build.bytes,
                native: Some(build.name.clone()),
            });
        }
        // The splayd counts from the order on: it gets the rest of the job's time, and a margin.
        let ran = job.progress.start_at_us.map_or(0, |at| now.saturating_sub(at));
        let left = micros(spec.submission.max_time).saturating_sub(ran) / 1_000_000;
        let order = JobOrder {
            job: id.to_owned(),
            name: spec.submission.name.clone(),
            seats: job.hosts[splayd].seats.keys().map(|seat| SeatOrder { seat: *seat }).collect(),
            app: spec.app.clone(),
            files,
            arguments: spec.submission.arguments.clone(),
            environment: spec.submission.environment.clone(),
            emulation: spec.submission.emulation.clone(),
            limits: spec.submission.limits.clone(),
            seed: spec.seed.to_string(),
            max_seconds: left.saturating_add(60).min(i64::MAX as u64),
            grace_ms: micros(spec.submission.grace_time) / 1000,
            churn: job.churn.is_some().into(),
            faults: spec.submission.faults.is_some().into(),
            topology: spec.submission.topology.as_ref().map(|_| TopologyOrder {
                path: TOPOLOGY_FILE.to_owned(),
                places: spec.submission.topology_places,
            }),
            etcd: spec.etcd.clone(),
            key: JobKey(spec.key.clone()),
            private: spec.private.into(),
        };
        self.send(splayd, ToSplayd::Deploy(order));
    }

    /// Gives up the further seats that a running job has requested on one of its splayds. Its instances there carry on.
    pub(super) fn cancel_requested_seats(&mut self, now: Micros, id: &str, splayd: &str, why: &str) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        let host = job.hosts.get_mut(splayd).expect("looked up by the caller");
        let cancelled = host.seats.extract_if(.., |_, seat| seat.is_requested()).count();
        job.progress.excluded.insert(splayd.to_owned());
        self.changed.progress.insert(id.to_owned());
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        self.add_event(now, id, JobEventKind::note(format!("{}: {why}", self.splayd_name(splayd))));
        self.free_seats(now, splayd, cancelled as u32);
    }

    /// Removes a splayd from a job, because it refused or did not answer in time.
    pub(super) fn remove_host(&mut self, now: Micros, id: &str, splayd: &str, why: &str) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        job.progress.excluded.insert(splayd.to_owned());
        if let Some(host) = job.hosts.get_mut(splayd) {
            host.seats.values_mut().for_each(|seat| seat.position = 0);
        }
        job.rebuild_seat_index();
        self.changed.progress.insert(id.to_owned());
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        self.add_event(now, id, JobEventKind::note(format!("{}: {why}", self.splayd_name(splayd))));
        self.release_host(now, id, splayd);
    }

    pub(super) fn splayd_name(&self, splayd: &str) -> String {
        self.splayds.get(splayd).map_or_else(|| splayd.to_owned(), |splayd| splayd.record.info.name.clone())
    }

    /// Checks whether enough splayds have answered, and replaces those that did not.
    pub(super) fn review_deploying(&mut self, now: Micros, id: &str) {
        self.remove_offline_hosts(now, id);
        if let Some(word) = self.lost_mandatory(id) {
            return self.end_or_wait(now, id, &word);
        }
        let job = &self.jobs[id];
        let needed = job.instances() as usize;
        let late = job.progress.deadline_us.is_some_and(|deadline| now >= deadline);
        // The common case with thousands of splayds: some answers are still missing.
        let (mut held, mut kept) = (0, 0);
        for (_, host) in job.active_hosts() {
            held += host.seats.len();
            kept += if host.phase >= HostPhase::Deployed { host.seats.len() } else { 0 };
        }
        if !late && held >= needed && kept < needed {
            return;
        }
        // Seats are numbered in placement order, so the choice does not depend on response times.
        let mut seats: Vec<(u32, bool, &str)> = Vec::new();
        for (splayd, host) in job.active_hosts() {
            let deployed = host.phase >= HostPhase::Deployed;
            seats.extend(host.seats.keys().map(|seat| (*seat, deployed, splayd.as_str())));
        }
        seats.sort_unstable();
        let answered = seats.iter().filter(|(_, deployed, _)| *deployed).count();
        let in_order = seats.len() >= needed && seats[..needed].iter().all(|(_, deployed, _)| *deployed);
        if in_order || (late && answered >= needed && self.mandatory_have_deployed(id)) {
            let chosen: Vec<(u32, String)> = seats
                .iter()
                .filter(|(_, deployed, _)| *deployed)
                .map(|(seat, _, splayd)| (*seat, (*splayd).to_owned()))
                .collect();
            self.assign_positions(now, id, chosen);
            return;
        }
        if late {
            let silent: BTreeSet<String> = seats
                .iter()
                .filter(|(_, deployed, _)| !*deployed)
                .map(|(_, _, splayd)| (*splayd).to_owned())
                .collect();
            if self.wait_for_links(now, id, &silent) {
                return;
            }
            for splayd in &silent {
                self.remove_host(now, id, splayd, "did not deploy in time");
            }
            if let Some(word) = self.lost_mandatory(id) {
                return self.end_or_wait(now, id, &word);
            }
        }
        let job = &self.jobs[id];
        let left = job.held_seats() as usize;
        if left >= needed {
            return;
        }
        let missing = (needed - left) as u32;
        let attempts = job.progress.attempts + 1;
        let found = (attempts <= MAX_ATTEMPTS).then(|| self.find_seats(now, id, missing));
        match found {
            Some(Ok(more)) => {
                let deadline = now + self.timing.deploy;
                let job = self.jobs.get_mut(id).expect("it was there above");
                job.progress.attempts = attempts;
                let why = format!("requested {} on other splayds", counted(missing, "seat"));
                self.set_job_state(now, id, JobState::Deploying, why, Some(deadline));
                self.request_seats(now, id, &more);
            }
            // Its splayds were there a moment ago, and may come back.
            Some(Err(error)) if self.can_wait(now, id) => {
                self.jobs.get_mut(id).expect("it was there above").progress.attempts = attempts;
                let why = format!("{missing} of {needed} instances could not be deployed: {}", error.why());
                self.return_to_queue(now, id, why);
            }
            Some(Err(error)) => {
                let why =
                    format!("{missing} of {needed} instances could not be deployed, and {}", error.why());
                self.set_job_state(now, id, JobState::Failed, why, None);
            }
            None => {
                let why = format!(
                    "{missing} of {needed} instances could not be deployed after {MAX_ATTEMPTS} tries"
                );
                self.set_job_state(now, id, JobState::Failed, why, None);
            }
        }
    }

    fn mandatory_have_deployed(&self, id: &str) -> bool {
        let job = &self.jobs[id];
        job.spec.submission.mandatory.iter().all(|word| {
            job.active_hosts().any(|(splayd, host)| {
                host.phase >= HostPhase::Deployed
                    && self.splayds.get(splayd).is_some_and(|splayd| splayd.has_name(word))
            })
        })
    }
}

/// Joins the first few names.
pub(super) fn join_names(names: &[String]) -> String {
    const SHOWN: usize = 5;
    match names.len() {
        many if many > SHOWN => format!("{} and {} more", names[..SHOWN].join(", "), many - SHOWN),
        _ => names.join(", "),
    }
}

/// True if the seat's instance has not started.
pub(super) fn is_waiting(seat: &Seat) -> bool {
    seat.position > 0 && seat.state == InstanceState::Waiting
}
