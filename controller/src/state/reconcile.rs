//! Handles splayds that connect and disconnect. Compares the jobs that a splayd hosts with the jobs
//! that it should host.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use splay_protocol::api::JobState;
use splay_protocol::session::{JobRef, Phase, ToSplayd};

use super::outage::JOB_ENDED;
use super::*;

/// The files that a splayd lacks for a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileRequest {
    /// User of the job.
    pub owner: String,
    /// Identifier of the job.
    pub job: String,
    /// SHA-256 of each file.
    pub digests: Vec<String>,
}

impl State {
    pub(super) fn splayd_connected(
        &mut self,
        now: Micros,
        id: &str,
        enrolled: Option<Box<SplaydRecord>>,
        info: SplaydInfo,
        (incarnation, peer): (String, String),
    ) -> Result<(), Rejected> {
        if let Some(record) = enrolled {
            self.splayds.entry(id.to_owned()).or_insert_with(|| Splayd::new(*record, 0));
        }
        let splayd = self.splayds.get_mut(id).ok_or_else(|| Rejected::NoSplayd(id.to_owned()))?;
        if splayd.record.revoked {
            return Err(Rejected::NoSplayd(id.to_owned()));
        }
        if splayd.state != SplaydState::Online {
            splayd.record.since_us = now;
            self.actions.push(Action::Availability(id.to_owned(), now, SplaydState::Online));
        }
        let restarted = splayd.record.incarnation != incarnation;
        splayd.state = SplaydState::Online;
        self.offline.remove(id);
        splayd.record.info = info;
        splayd.record.incarnation = incarnation;
        splayd.record.peer = peer;
        self.changed.splayds.insert(id.to_owned());
        // A splayd that refused a job, perhaps because it was about to stop, can be asked again
        // after a restart.
        for job in self.hosting.get(id).into_iter().flatten().filter(|_| restarted) {
            if self.jobs.get_mut(job).is_some_and(|job| job.progress.excluded.remove(id)) {
                self.changed.progress.insert(job.clone());
            }
        }
        Ok(())
    }

    /// Sends a splayd its missing orders, and orders it to forget jobs that it should not have.
    pub(super) fn reconcile(
        &mut self,
        now: Micros,
        splayd: &str,
        jobs: Vec<HostedJob>,
        (first_report, last_report): (u64, u64),
    ) {
        self.skip_missing_reports(now, splayd, first_report.min(MAX_NUMBER));
        let hosted: HashMap<String, HostedJob> = jobs.into_iter().map(|job| (job.job.clone(), job)).collect();
        let ours = self.hosting.get(splayd).cloned().unwrap_or_default();
        for there in hosted.values().filter(|there| !ours.contains(&there.job)) {
            self.dismiss(splayd, there, JOB_ENDED);
        }
        let mut gone = BTreeMap::new();
        for id in &ours {
            let there = hosted.get(id);
            self.cancel_seats_of_other_release(now, id, splayd);
            self.take_back(now, id, splayd, there);
            let Some(job) = self.jobs.get_mut(id) else { continue };
            let state = job.progress.state;
            let Some(host) = job.hosts.get_mut(splayd) else { continue };
            match (host.phase, there) {
                (HostPhase::Released, None) => {
                    self.hosting.get_mut(splayd).map(|jobs| jobs.remove(id));
                }
                (HostPhase::Released | HostPhase::Lost, Some(there)) => {
                    let reason = if state.is_final() { JOB_ENDED } else { "it was replaced" };
                    self.dismiss(splayd, there, reason);
                }
                (HostPhase::Lost, None) | (HostPhase::Done, _) => {}
                (HostPhase::Ordered | HostPhase::Deployed, None) if state == JobState::Deploying => {
                    host.phase = HostPhase::Ordered;
                    host.seats.values_mut().for_each(|seat| seat.port = 0);
                    self.changed.hosts.insert((id.clone(), splayd.to_owned()));
                    self.send_deploy(now, id, splayd);
                }
                (HostPhase::Ordered, there) => {
                    // It still has an old instance of the job, because it missed the order to
                    // forget it.
                    if there.is_some_and(|there| there.phase == Phase::Ended) {
                        self.send(splayd, ToSplayd::Forget(JobRef { job: id.clone() }));
                    }
                    self.send_deploy(now, id, splayd);
                }
                (_, None) => {
                    gone.insert(id.clone(), "it does not have the job any more");
                }
                (phase, Some(there)) => {
                    // Its last report is on the way, unless it is among the missing ones.
                    if there.phase == Phase::Ended && last_report > 0 {
                        gone.insert(id.clone(), "its reports about the end of the job are missing");
                    }
                    let awaits_more_seats = host.awaits_more_seats();
                    self.resend_orders(id, splayd, phase, there);
                    if awaits_more_seats && there.phase < Phase::Ended {
                        self.send_deploy(now, id, splayd);
                    }
                }
            }
        }
        let until = now + self.timing.offline_grace;
        self.restarted.insert(splayd.to_owned(), RestartedSplayd { jobs: gone, last_report, until });
        self.set_timer(until, Timer::Splayd(splayd.to_owned()));
        self.give_up_lost_jobs(now, splayd);
    }

    /// Marks the jobs that a restarted splayd has lost. Waits for its earlier reports first,
    /// because they say how its instances ended.
    pub(super) fn give_up_lost_jobs(&mut self, now: Micros, splayd: &str) {
        let (Some(restarted), Some(known)) = (self.restarted.get(splayd), self.splayds.get(splayd)) else {
            return;
        };
        if known.sequence < restarted.last_report && now < restarted.until {
            return;
        }
        let jobs = self.restarted.remove(splayd).map(|restarted| restarted.jobs).unwrap_or_default();
        for (id, why) in jobs {
            let host = self.jobs.get(&id).and_then(|job| job.hosts.get(splayd));
            if host.is_some_and(|host| host.phase.holds()) {
                self.lose_host(now, &id, splayd, why);
            }
        }
    }

    fn resend_orders(&mut self, id: &str, splayd: &str, phase: HostPhase, there: &HostedJob) {
        let job = &self.jobs[id];
        let state = job.progress.state;
        if state == JobState::Stopping {
            return self.send_stop(id, splayd);
        }
        let (churn, started) = (job.churn.is_some(), job.progress.start_at_us.is_some());
        if phase < HostPhase::Listed || there.phase == Phase::Ended {
            return;
        }
        // With churn, the node list may have changed while it was offline.
        let only = BTreeSet::from([splayd.to_owned()]);
        if there.phase < Phase::Running || churn {
            self.send_node_lists(id, Some(&only));
        }
        if there.phase < Phase::Running {
            self.send(splayd, ToSplayd::Load(JobRef { job: id.to_owned() }));
        }
        if started && there.phase < Phase::Running {
            self.send_start(id, splayd);
        }
        if churn {
            self.resend_agenda(id, splayd, there.last_step);
        }
        self.send_live_nodes(id, splayd);
    }

    pub(super) fn splayd_disconnected(&mut self, now: Micros, id: &str) -> Result<(), Rejected> {
        let splayd = self.splayds.get_mut(id).ok_or_else(|| Rejected::NoSplayd(id.to_owned()))?;
        if splayd.state == SplaydState::Online {
            splayd.state = SplaydState::Offline;
            self.offline.insert(id.to_owned());
            splayd.record.since_us = now;
            self.actions.push(Action::Availability(id.to_owned(), now, SplaydState::Offline));
            self.changed.splayds.insert(id.to_owned());
            self.set_timer(now + self.timing.offline_grace, Timer::Splayd(id.to_owned()));
            for job in self.hosting.get(id).cloned().unwrap_or_default() {
                let state = self.jobs.get(&job).map(|job| job.progress.state);
                if matches!(state, Some(JobState::Deploying | JobState::Loading)) {
                    self.set_timer(now + self.timing.absent, Timer::Job(job));
                } else if self.jobs.get(&job).is_some_and(|job| !job.displaced.is_empty()) {
                    self.review_job_soon(now, &job);
                }
            }
        }
        Ok(())
    }

    pub(super) fn offline_too_long(&mut self, now: Micros, id: &str) {
        self.give_up_lost_jobs(now, id);
        let grace = self.timing.offline_grace;
        let Some(splayd) = self.splayds.get(id) else { return };
        if splayd.state != SplaydState::Offline {
            return;
        }
        let due = splayd.record.since_us + grace;
        if now < due {
            // This may have been its only timer, if a previous leader with a faster clock stored the time.
            return self.set_timer(due, Timer::Splayd(id.to_owned()));
        }
        let since = splayd.record.since_us.max(self.began);
        if let Some(until) = self.wait_for_outage(now, since) {
            return self.set_timer(until, Timer::Splayd(id.to_owned()));
        }
        self.splayds.get_mut(id).expect("it was there above").state = SplaydState::Lost;
        self.offline.remove(id);
        self.actions.push(Action::Availability(id.to_owned(), now, SplaydState::Lost));
        self.changed.splayds.insert(id.to_owned());
        // Whole intervals, because a timer can be late.
        let waited = now.saturating_sub(since);
        let seconds = (waited - waited.checked_rem(grace).unwrap_or(0)) / 1_000_000;
        self.lose_offline_hosts(now, id, &format!("it was offline for more than {seconds} s"));
        self.forget_if_ephemeral(now, id);
    }

    /// A splayd that an administrator has revoked keeps the use of its token.
    pub(super) fn forget_if_ephemeral(&mut self, now: Micros, id: &str) {
        let splayd = self.splayds.get_mut(id).filter(|splayd| !splayd.record.revoked);
        let Some(token) = splayd.and_then(|splayd| splayd.record.borrowed_token.take()) else { return };
        self.actions.push(Action::ReturnUse(token));
        self.lose_all_jobs(now, id, "it has ended");
        self.revoke(now, id).and_then(|()| self.forget(now, id)).expect("it was there above");
    }

    pub(super) fn lose_all_jobs(&mut self, now: Micros, splayd: &str, why: &str) {
        for id in self.hosting.get(splayd).cloned().unwrap_or_default() {
            let active = self
                .jobs
                .get(&id)
                .and_then(|job| job.hosts.get(splayd))
                .is_some_and(|host| host.phase.holds());
            if active {
                self.lose_host(now, &id, splayd, why);
            }
        }
    }

    pub(super) fn set_status(&mut self, now: Micros, id: &str, status: Status) -> Result<(), Rejected> {
        let splayd = self.splayds.get_mut(id).ok_or_else(|| Rejected::NoSplayd(id.to_owned()))?;
        let first = splayd.status.is_none();
        let was_full = splayd.has_full_disk();
        splayd.status = Some((now, status));
        let has_room_again = was_full && !splayd.has_full_disk();
        if has_room_again {
            // The disk may have been its reason to refuse jobs.
            for (job_id, job) in
                self.jobs.iter_mut().filter(|(_, job)| job.progress.state == JobState::Queued)
            {
                if job.progress.excluded.remove(id) {
                    self.changed.progress.insert(job_id.clone());
                }
            }
        }
        if first || has_room_again {
            self.review_queue_soon(now);
        }
        Ok(())
    }

    pub(super) fn need_files(
        &mut self,
        splayd: &str,
        id: &str,
        digests: Vec<String>,
    ) -> Result<(), Rejected> {
        let job =
            self.jobs.get(id).filter(|job| job.hosts.get(splayd).is_some_and(|host| host.phase.holds()));
        // The splayd may have been ordered to forget the job a moment ago.
        let Some(job) = job else { return Ok(()) };
        let known = |digest: &String| {
            job.spec.files.iter().any(|file| file.sha256 == *digest)
                || job.spec.native.iter().any(|build| build.sha256 == *digest)
        };
        if let Some(digest) = digests.iter().find(|digest| !known(digest)) {
            return Err(Rejected::Protocol(format!("job `{id}` has no file `{digest}`")));
        }
        let request = FileRequest { owner: job.spec.owner.clone(), job: id.to_owned(), digests };
        self.actions.push(Action::SendFiles(splayd.to_owned(), request));
        Ok(())
    }

    pub(super) fn revoke(&mut self, now: Micros, id: &str) -> Result<(), Rejected> {
        let splayd = self.splayds.get_mut(id).ok_or_else(|| Rejected::NoSplayd(id.to_owned()))?;
        splayd.record.revoked = true;
        splayd.record.since_us = now;
        splayd.state = SplaydState::Revoked;
        self.offline.remove(id);
        self.actions.push(Action::Availability(id.to_owned(), now, SplaydState::Revoked));
        self.changed.splayds.insert(id.to_owned());
        self.actions.push(Action::Close(
            id.to_owned(),
            RefusedCode::Key,
            "the splayd was revoked".to_owned(),
        ));
        self.lose_all_jobs(now, id, "it was revoked");
        Ok(())
    }

    /// Removes a splayd from all lists. Its record stays, because ended jobs name it. Its key is not accepted any more.
    pub(super) fn forget(&mut self, now: Micros, id: &str) -> Result<(), Rejected> {
        let splayd = self.splayds.get(id).filter(|splayd| !splayd.is_forgotten());
        let splayd = splayd.ok_or_else(|| Rejected::NoSplayd(id.to_owned()))?;
        match splayd.state {
            SplaydState::Online => return Err(Rejected::Online(splayd.record.info.name.clone())),
            SplaydState::Revoked => {}
            SplaydState::Offline | SplaydState::Lost => self.revoke(now, id)?,
        }
        self.splayds.get_mut(id).expect("it was there above").record.forgotten = true;
        self.changed.splayds.insert(id.to_owned());
        self.review_queue_soon(now);
        Ok(())
    }

    pub(super) fn set_drained(&mut self, now: Micros, id: &str, drained: bool) -> Result<(), Rejected> {
        let splayd = self.splayds.get_mut(id).ok_or_else(|| Rejected::NoSplayd(id.to_owned()))?;
        splayd.record.drained = drained;
        self.changed.splayds.insert(id.to_owned());
        if drained {
            let jobs: Vec<String> = self.hosting.get(id).into_iter().flatten().cloned().collect();
            jobs.iter().for_each(|job| self.move_away(now, job, id));
        }
        self.review_queue_soon(now);
        Ok(())
    }

    pub(super) fn set_labels(
        &mut self,
        now: Micros,
        id: &str,
        labels: BTreeMap<String, String>,
    ) -> Result<(), Rejected> {
        let splayd = self.splayds.get_mut(id).ok_or_else(|| Rejected::NoSplayd(id.to_owned()))?;
        splayd.record.labels = labels;
        self.changed.splayds.insert(id.to_owned());
        self.review_queue_soon(now);
        Ok(())
    }
}
