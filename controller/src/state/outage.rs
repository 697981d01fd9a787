//! Splayds that the controller cannot reach while their instances run on. If most splayds are offline, the controller's own
//! network is the likely cause, and it waits. If a lost splayd returns, the controller takes its instances back.
//!
//! When half of the splayds are back, the others have at least `timing.offline_grace` to return.

use splay_protocol::api::InstanceState;
use splay_protocol::session::{Ending, JobRef, Phase, StopOrder};

use super::wording::counted;
use super::*;

/// Shortest time between two checks whether an outage is over.
const MIN_CHECK_INTERVAL: Micros = 1_000_000;

/// Reason for the end of instances whose job did not wait for them.
pub(super) const JOB_ENDED: &str = "the job ended while its splayd was offline";

impl State {
    /// Returns the time until which a splayd that went offline at `since` is not lost because of an outage.
    pub(super) fn wait_for_outage(&mut self, now: Micros, since: Micros) -> Option<Micros> {
        let limit = since + self.timing.outage;
        if now >= limit {
            return None;
        }
        let interval = self.timing.offline_grace.max(MIN_CHECK_INTERVAL);
        let online = self.splayds.values().filter(|splayd| splayd.state == SplaydState::Online).count();
        if self.offline.len() > online {
            if now >= self.outage_until {
                self.note_outage(now, online, limit);
            }
            // Splayds return one by one. If the outage ends before the next check, the others still get a whole interval.
            self.outage_until = now + 2 * interval;
        }
        (now < self.outage_until).then(|| (now + interval).min(limit))
    }

    fn note_outage(&mut self, now: Micros, online: usize, limit: Micros) {
        let (all, seconds) = (online + self.offline.len(), (limit - now) / 1_000_000);
        let text = format!(
            "the controller reaches {online} of {}, and waits up to {seconds} s before instances count as lost",
            counted(all, "splayd")
        );
        tracing::warn!("{text}");
        let concerned = |job: &&Job| job.active_hosts().any(|(splayd, _)| self.offline.contains(splayd));
        let ids: Vec<String> = self.jobs.values().filter(concerned).map(|job| job.spec.id.clone()).collect();
        for id in ids {
            self.add_event(now, &id, JobEventKind::note(text.clone()));
        }
    }

    /// Gives up the jobs of a splayd that is offline, and remembers where their instances were.
    pub(super) fn lose_offline_hosts(&mut self, now: Micros, splayd: &str, why: &str) {
        for id in self.hosting.get(splayd).into_iter().flatten() {
            let job = self.jobs.get_mut(id).filter(|job| job.progress.state >= JobState::Starting);
            if let Some(host) =
                job.and_then(|job| job.hosts.get_mut(splayd)).filter(|host| host.phase.holds())
            {
                let placed = host.seats.iter().filter(|(_, seat)| seat.position > 0);
                host.lost_positions = placed.map(|(number, seat)| (*number, seat.position)).collect();
            }
        }
        self.lose_all_jobs(now, splayd, why);
    }

    /// Takes back the instances of a lost splayd that has returned, or stops them if the job has no use for them.
    pub(super) fn take_back(&mut self, now: Micros, id: &str, splayd: &str, there: Option<&HostedJob>) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        let Some(host) = job.hosts.get_mut(splayd).filter(|host| !host.lost_positions.is_empty()) else {
            return;
        };
        let positions = std::mem::take(&mut host.lost_positions);
        let is_lost = host.phase == HostPhase::Lost;
        self.changed.hosts.insert((id.to_owned(), splayd.to_owned()));
        if !is_lost || there.is_none_or(|there| there.phase < Phase::Running) {
            return;
        }
        // One jobd has all of these instances, so the splayd keeps all or none.
        let is_replaced = |position: &u32| job.seat(*position).is_some_and(|(owner, ..)| owner != splayd);
        let what = if positions.values().any(is_replaced) {
            "its instances are stopped, because they were replaced".to_owned()
        } else {
            self.withdraw_interruption(id, splayd);
            let instances = self.restore_host(now, id, splayd, &positions);
            format!("the job takes back {}", counted(instances, "instance"))
        };
        let text = format!("{}: it is online again; {what}", self.splayd_name(splayd));
        self.add_event(now, id, JobEventKind::note(text));
    }

    /// Undoes the loss of a splayd. Returns the number of instances that counted as lost. The reports that follow say which of
    /// them have ended meanwhile.
    fn restore_host(&mut self, now: Micros, id: &str, splayd: &str, positions: &BTreeMap<u32, u32>) -> usize {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        let host = job.hosts.get_mut(splayd).expect("looked up by the caller");
        host.phase = HostPhase::Loaded;
        let mut restored = 0;
        for (number, seat) in &mut host.seats {
            let Some(position) = positions.get(number) else { continue };
            seat.position = *position;
            job.displaced.remove(position);
            // An end that the splayd has reported has a usage.
            if seat.ending == Some(Ending::Lost) && seat.usage.is_none() {
                seat.state =
                    if seat.started_us.is_some() { InstanceState::Running } else { InstanceState::Waiting };
                (seat.ending, seat.ended_us, seat.detail) = (None, None, String::new());
                restored += 1;
            }
        }
        if let Some(splayd) = self.splayds.get_mut(splayd) {
            splayd.used += host.seats.len() as u32;
            splayd.kept_for = job.spec.submission.exclusive.then(|| id.to_owned());
        }
        job.rebuild_seat_index();
        if job.progress.state == JobState::Running {
            // The job may have been waiting only for the last reports of its other splayds.
            job.progress.outcome = None;
        }
        let addresses_changed = job.churn.is_some();
        self.membership_changed(now, id, addresses_changed);
        self.review_job_soon(now, id);
        restored
    }

    /// Orders a splayd that has connected to forget a job. Running instances are stopped first, so that their end has a reason.
    pub(super) fn dismiss(&mut self, splayd: &str, there: &HostedJob, reason: &str) {
        let job = there.job.clone();
        if there.phase == Phase::Running {
            let order = StopOrder { job: job.clone(), grace_ms: 0, reason: reason.to_owned() };
            self.send(splayd, ToSplayd::Stop(order));
        }
        self.send(splayd, ToSplayd::Forget(JobRef { job }));
    }
}
