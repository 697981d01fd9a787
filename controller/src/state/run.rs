//! From the start to the end of a job: the common start, the time limit, and the stop.

use splay_protocol::api::KillCause;
use splay_protocol::api::{InstanceState, JobState, SplaydState, thread_deaths};
use splay_protocol::release::RELEASE;
use splay_protocol::session::{Ending, StartOrder, StopOrder, ToSplayd};

use super::wording::counted;
use super::*;

/// Time for which the instances of a broken job must have sent nothing.
const BROKEN_TIME: Micros = 4_000_000;

/// The gaps between the jobs of a sweep are shorter than this.
const IDLE_TIME: Micros = 60_000_000;

impl State {
    /// Whether no job has used a splayd for a while.
    pub fn is_idle(&self, now: Micros) -> bool {
        let is_long_ago = |at: Micros| now.abs_diff(at) >= IDLE_TIME;
        let is_at_rest = |job: &Job| {
            job.progress.state == JobState::Queued || job.progress.ended_us.is_some_and(is_long_ago)
        };
        is_long_ago(self.began) && self.jobs.values().all(is_at_rest)
    }

    /// Sets the start time, because all instances are loaded.
    pub(super) fn set_start(&mut self, now: Micros, id: &str, at: Micros) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        job.progress.start_at_us = Some(at);
        job.progress.releases.insert(RELEASE.to_owned());
        if job.spec.is_reseeded {
            let text = "the job was stored with `--seeding 1`, which no longer exists, so its seed now gives different \
                        random numbers";
            self.add_event(now, id, JobEventKind::note(text.to_owned()));
        }
        let why = format!(
            "all instances are loaded; the job starts in {:.1} s",
            at.saturating_sub(now) as f64 / 1e6
        );
        self.set_job_state(now, id, JobState::Starting, why, Some(at));
        self.release_reserve(now, id);
        let hosts: Vec<String> = self.jobs[id].active_hosts().map(|(splayd, _)| splayd.clone()).collect();
        hosts.iter().for_each(|splayd| self.send_start(id, splayd));
        self.send_agenda(now, id);
    }

    pub(super) fn send_start(&mut self, id: &str, splayd: &str) {
        let Some(job) = self.jobs.get(id) else { return };
        let (Some(at_us), Some(host)) = (job.progress.start_at_us, job.hosts.get(splayd)) else { return };
        if host.phase < HostPhase::Listed {
            return;
        }
        let mut positions = Vec::new();
        if let Some(replay) = &job.churn {
            // Each instance gets the initial positions of the whole job as its node list.
            positions.extend(churn::initial_positions(replay.schedule()));
            // An instance that has moved since is started by a step of its own.
            positions.retain(|position| job.seat(*position).is_none_or(|(_, _, seat)| seat.after_step == 0));
            positions.sort_unstable();
            // An empty list would start all instances. Position 0 only informs the splayd that the
            // job runs. Otherwise it would load all instances again when a node changes.
            if positions.is_empty() {
                positions.push(0);
            }
        }
        let ends_at_us =
            Some(at_us.saturating_add(micros(job.spec.submission.max_time)).min(i64::MAX as u64));
        self.send(splayd, ToSplayd::Start(StartOrder { job: id.to_owned(), at_us, positions, ends_at_us }));
    }

    pub(super) fn review_running(&mut self, now: Micros, id: &str) {
        let job = &self.jobs[id];
        let Some(start) = job.progress.start_at_us else { return };
        let limit = job.spec.submission.max_time;
        let end = start.saturating_add(micros(limit));
        if job.progress.state == JobState::Starting && now >= start {
            let why = format!("it began with {}", counted(self.initial_count(id), "instance"));
            self.set_job_state(now, id, JobState::Running, why, Some(end));
        }
        if self.jobs[id].progress.state != JobState::Running {
            return;
        }
        if self.enforce_time_limit(now, now, id) {
            return;
        }
        // A restart restores only the timer of the deadline, which is an earlier one if the job was about to end.
        if now < end {
            self.set_timer(end, Timer::Job(id.to_owned()));
        }
        self.fill_vacant_positions(now, id);
        if self.jobs[id].progress.state != JobState::Running {
            return;
        }
        self.send_agenda(now, id);
        self.send_membership(now, id);
        if let Some(until) = self.awaits_restarts_until(id).filter(|until| now < *until) {
            return self.set_timer(until, Timer::Job(id.to_owned()));
        }
        self.end_if_over(now, id);
        self.end_if_broken(now, id);
    }

    /// Stops a running job if the time `at` is past its limit, unless it's only delivering its results. Returns whether it did.
    pub(super) fn enforce_time_limit(&mut self, now: Micros, at: Micros, id: &str) -> bool {
        let Job { spec, progress, hosts, .. } = &self.jobs[id];
        let mut seats = hosts.values().flat_map(|host| host.seats.values()).filter(|seat| seat.position > 0);
        let is_delivering =
            progress.outcome.is_some() && seats.all(|seat| seat.state == InstanceState::Ended);
        let limit = spec.submission.max_time;
        let is_due = progress.state == JobState::Running
            && !is_delivering
            && progress.start_at_us.is_some_and(|start| at >= start.saturating_add(micros(limit)));
        if is_due {
            self.jobs.get_mut(id).expect("it was there above").progress.kill_cause =
                Some(KillCause::TimeLimit);
            self.stop_job(now, id, JobState::Killed, format!("it reached its time limit of {limit} s"));
        }
        is_due
    }

    /// Until this time, a fault may start an instance that has ended.
    fn awaits_restarts_until(&self, id: &str) -> Option<Micros> {
        let job = &self.jobs[id];
        job.active_hosts().next()?;
        Some(
            job.progress.start_at_us? + job.spec.last_restart_us? + job.grace_us() + churn::LAST_REPORTS_TIME,
        )
    }

    /// Reports a job of which only idle servers are left, and ends it unless its user wants to keep it.
    fn end_if_broken(&mut self, now: Micros, id: &str) {
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.progress.state == JobState::Running) else {
            return;
        };
        let running = |host: &&Host| host.seats.values().any(|seat| seat.state == InstanceState::Running);
        let long = |host: &Host| host.broken_since.is_some_and(|since| now >= since + BROKEN_TIME);
        let mut hosts = job.hosts.values().filter(running).peekable();
        // Churn may start new instances.
        if job.broken || job.churn.is_some() || hosts.peek().is_none() || !hosts.all(long) {
            return;
        }
        job.broken = true;
        let why = "only idle servers are left: the first thread of every live instance has died of an error"
            .to_owned();
        if job.spec.ends_when_broken {
            self.stop_job(now, id, JobState::Failed, why);
        } else {
            self.add_event(now, id, JobEventKind::note(why));
        }
    }

    fn initial_count(&self, id: &str) -> usize {
        let job = &self.jobs[id];
        match &job.churn {
            Some(replay) => churn::initial_positions(replay.schedule()).len(),
            None => job.instances() as usize,
        }
    }

    /// Ends a running job if all of its instances have ended.
    fn end_if_over(&mut self, now: Micros, id: &str) {
        let job = &self.jobs[id];
        let all_away = job.active_hosts().next().is_none();
        if let Some(replay) = &job.churn {
            let over = replay.next_at().is_none();
            let up = (1..=job.instances()).any(|position| match job.seat(position) {
                Some((_, _, seat)) if seat.state == InstanceState::Running => true,
                // An instance that ended with its jobd or splayd starts again, when the splayd has sent its last report.
                Some((splayd, _, seat)) if seat.state == InstanceState::Ended => {
                    let lost_jobd = seat.ending == Some(Ending::Lost) && job.hosts[splayd].worker_lost;
                    (lost_jobd || seat.ending == Some(Ending::Stopped)) && replay.is_live(position)
                }
                // The instance is moving to a splayd, or waits for one.
                _ => replay.is_live(position),
            });
            let pending = self.steps_pending(id, now);
            if over && !up && !pending {
                self.stop_job(
                    now,
                    id,
                    JobState::Ended,
                    "its churn is over and no instance is left".to_owned(),
                );
            }
            return;
        }
        let seats =
            || job.hosts.values().flat_map(|host| host.seats.values()).filter(|seat| seat.position > 0);
        let ended = seats().all(|seat| seat.state == InstanceState::Ended);
        if all_away && ended {
            let Outcome(state, why) = self.summarize_endings(id);
            self.set_job_state(now, id, state, why, None);
        } else if ended && job.progress.outcome.is_none() {
            let outcome = self.summarize_endings(id);
            let deadline = now + self.timing.drain;
            let job = self.jobs.get_mut(id).expect("it was there above");
            job.progress.outcome = Some(outcome);
            job.progress.deadline_us = Some(deadline);
            self.changed.progress.insert(id.to_owned());
            self.set_timer(deadline, Timer::Job(id.to_owned()));
        } else if ended && job.progress.deadline_us.is_some_and(|deadline| now >= deadline) {
            let Outcome(state, why) = job.progress.outcome.clone().expect("set when all had ended");
            let awaited: Vec<String> =
                job.active_hosts().map(|(splayd, _)| self.splayd_name(splayd)).collect();
            if !self.extend_drain(now, id) {
                let text = format!(
                    "{}: no report within `timing.drain`, so lines and results may be missing",
                    awaited.join(", ")
                );
                self.add_event(now, id, JobEventKind::note(text));
                self.set_job_state(now, id, state, why, None);
            }
        }
    }

    /// Waits longer for the last reports of a job while one of its splayds still delivers. They can stand after many others.
    fn extend_drain(&mut self, now: Micros, id: &str) -> bool {
        let splayds = self.jobs[id].active_hosts().filter_map(|(splayd, _)| self.splayds.get(splayd));
        let deadline = splayds.map(|splayd| splayd.reported_us.max(self.began) + self.timing.drain).max();
        self.extend_deadline(now, id, deadline)
    }

    /// Returns the final state and a summary of how the instances ended.
    fn summarize_endings(&self, id: &str) -> Outcome {
        let job = &self.jobs[id];
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        let mut total = 0;
        for seat in job.hosts.values().flat_map(|host| host.seats.values()).filter(|seat| seat.position > 0) {
            total += 1;
            let word = match seat.ending {
                Some(Ending::Finished) if seat.has_failed(job.progress.state) => "failed",
                Some(Ending::Finished) => "finished",
                Some(Ending::ExitCode) => "exited with another code than 0",
                Some(Ending::Error) => "ended by an error",
                Some(Ending::Limit) => "met a limit",
                Some(Ending::Stopped | Ending::Churn) => "were stopped",
                Some(Ending::Lost) => "lost",
                None => "with unknown end",
            };
            *counts.entry(word).or_default() += 1;
        }
        let mut list: Vec<String> = counts.iter().map(|(word, count)| format!("{count} {word}")).collect();
        list.extend(thread_deaths(job.progress.thread_errors));
        let all_lost = counts.get("lost") == Some(&total);
        let state = if all_lost && total > 0 { JobState::Failed } else { JobState::Ended };
        Outcome(state, format!("{}: {}", counted(total, "instance"), list.join(", ")))
    }

    pub(super) fn kill(
        &mut self,
        now: Micros,
        id: &str,
        reason: &str,
        grace_us: Option<Micros>,
    ) -> Result<(), Rejected> {
        let job = self.jobs.get_mut(id).ok_or_else(|| Rejected::NoJob(id.to_owned()))?;
        if job.progress.state < JobState::Stopping {
            job.progress.grace_us = grace_us;
            job.progress.kill_cause = Some(KillCause::Request);
        }
        match job.progress.state {
            JobState::Queued | JobState::Deploying | JobState::Loading => {
                self.set_job_state(now, id, JobState::Killed, reason.to_owned(), None);
            }
            JobState::Starting | JobState::Running => {
                self.stop_job(now, id, JobState::Killed, reason.to_owned())
            }
            JobState::Stopping => {}
            over => return Err(Rejected::Over(id.to_owned(), over.name())),
        }
        Ok(())
    }

    /// Stops the instances of a job. The job is in the state `outcome` when they have ended.
    pub(super) fn stop_job(&mut self, now: Micros, id: &str, outcome: JobState, why: String) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        let grace = job.grace_us();
        job.progress.outcome = Some(Outcome(outcome, why.clone()));
        let deadline = now.saturating_add(grace).saturating_add(self.timing.drain);
        self.set_job_state(now, id, JobState::Stopping, why, Some(deadline));
        let hosts: Vec<String> = self.jobs[id].active_hosts().map(|(splayd, _)| splayd.clone()).collect();
        hosts.iter().for_each(|splayd| self.send_stop(id, splayd));
        self.review_stopping(now, id);
    }

    pub(super) fn send_stop(&mut self, id: &str, splayd: &str) {
        let Some(job) = self.jobs.get(id) else { return };
        let order = StopOrder {
            job: id.to_owned(),
            grace_ms: job.grace_us() / 1000,
            reason: job.progress.why.clone(),
        };
        self.send(splayd, ToSplayd::Stop(order));
    }

    pub(super) fn review_stopping(&mut self, now: Micros, id: &str) {
        let job = &self.jobs[id];
        let left = job.active_hosts().count();
        let late = job.progress.deadline_us.is_some_and(|deadline| now >= deadline);
        if left > 0 && (!late || self.extend_drain(now, id)) {
            return;
        }
        let job = &self.jobs[id];
        let known = job.progress.outcome.clone();
        let Outcome(state, mut why) = known.unwrap_or(Outcome(JobState::Killed, job.progress.why.clone()));
        if left > 0 {
            why.push_str(&format!("; {} did not report the end", counted(left, "splayd")));
        }
        let stopped = job.progress.since_us;
        let silent: Vec<String> = job.active_hosts().map(|(splayd, _)| splayd.clone()).collect();
        for splayd in silent {
            let text = format!("{}: it did not report the end of the job", self.splayd_name(&splayd));
            self.add_event(now, id, JobEventKind::note(text));
            let at = self.last_message(&splayd).map_or(stopped, |heard| heard.min(stopped));
            self.lose_instances(at, id, &splayd, "its splayd did not report the end");
        }
        self.set_job_state(now, id, state, why, None);
    }

    /// Handles a splayd that cannot continue a job.
    pub(super) fn lose_host(&mut self, now: Micros, id: &str, splayd: &str, why: &str) {
        self.record_interruption(id, splayd);
        let Some(job) = self.jobs.get_mut(id) else { return };
        let state = job.progress.state;
        if matches!(state, JobState::Deploying | JobState::Loading) {
            self.remove_host(now, id, splayd, why);
            return self.review_job(now, id);
        }
        let Some(host) = job.hosts.get_mut(splayd).filter(|host| host.phase.holds()) else { return };
        let freed = host.seats.len() as u32;
        host.phase = HostPhase::Lost;
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        self.free_seats(now, splayd, freed);
        self.add_event(now, id, JobEventKind::note(format!("{}: {why}", self.splayd_name(splayd))));
        let is_silent = self.splayds.get(splayd).is_some_and(|known| known.state == SplaydState::Lost);
        self.lose_instances(self.last_message(splayd).filter(|_| is_silent).unwrap_or(now), id, splayd, why);
        self.vacate_positions(id, splayd);
        self.membership_changed(now, id, false);
        self.review_job(now, id);
    }

    /// The instances of a silent splayd are known to have run only until this time.
    fn last_message(&self, splayd: &str) -> Option<Micros> {
        let known = self.splayds.get(splayd)?;
        known.status.as_ref().map(|(at, _)| known.reported_us.max(*at))
    }

    /// Ends the instances of a splayd as lost since `at`.
    fn lose_instances(&mut self, at: Micros, id: &str, splayd: &str, why: &str) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        let Some(host) = job.hosts.get_mut(splayd) else { return };
        // Before the start nothing was running. With churn, the instance may have been down.
        let have_all_run = job.churn.is_none() && job.progress.state >= JobState::Starting;
        let mut lost = Vec::new();
        for seat in host.seats.values_mut().filter(|seat| seat.position > 0) {
            if seat.state == InstanceState::Running || have_all_run && seat.state != InstanceState::Ended {
                seat.state = InstanceState::Ended;
                seat.ending = Some(Ending::Lost);
                let at = at.max(seat.started_us.or(job.progress.start_at_us).unwrap_or(at));
                seat.ended_us = Some(at);
                seat.detail = why.to_owned();
                lost.push((seat.position, at, seat.current_usage));
            }
        }
        for (position, at, usage) in lost {
            let (ending, detail) = (Ending::Lost, why.to_owned());
            self.add_event(
                at,
                id,
                JobEventKind::InstanceEnded {
                    position,
                    ending,
                    detail,
                    step: 0,
                    late_ms: 0.0,
                    usage,
                    own_end: None,
                },
            );
        }
    }
}
