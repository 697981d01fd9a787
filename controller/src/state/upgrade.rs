//! Keeps a job on one release while the testbed is being upgraded.
//!
//! Placement only chooses splayds of the controller's release, and gives no more seats to a job that another release has
//! started. That leaves the seats that had already been requested when the controller or a splayd was replaced. A job that hasn't
//! started gives back all of its seats, and waits in the queue again. A job that has started keeps the seats that it has, but
//! gives up those that it was still waiting for.

use splay_protocol::api::JobState;

use super::{HostPhase, Micros, State};

impl State {
    /// Call this before the controller repeats any orders for a job to a splayd, or lets the job advance without it.
    pub(super) fn cancel_seats_of_other_release(&mut self, now: Micros, id: &str, splayd: &str) {
        let (Some(job), Some(known)) = (self.jobs.get(id), self.splayds.get(splayd)) else { return };
        let Some(host) = job.hosts.get(splayd).filter(|host| host.phase.holds()) else { return };
        if known.has_own_release() && !job.runs_on_other_release() {
            return;
        }
        let why = "an upgrade has cancelled the job's request for seats";
        if matches!(job.progress.state, JobState::Deploying | JobState::Loading) {
            self.return_to_queue(now, id, why.to_owned());
        } else if host.phase == HostPhase::Ordered {
            self.remove_host(now, id, splayd, why);
            self.review_job_soon(now, id);
        } else if host.awaits_more_seats() {
            self.cancel_requested_seats(now, id, splayd, why);
            self.review_job_soon(now, id);
        }
    }

    /// Returns a job to the queue if it's about to start on a splayd of another release.
    pub(super) fn cancel_other_releases(&mut self, now: Micros, id: &str) {
        let Some(job) = self.jobs.get(id).filter(|job| job.progress.start_at_us.is_none()) else { return };
        let is_outdated =
            |splayd: &&String| self.splayds.get(*splayd).is_some_and(|known| !known.has_own_release());
        let outdated = job.active_hosts().map(|(splayd, _)| splayd).find(is_outdated).cloned();
        if let Some(splayd) = outdated {
            self.cancel_seats_of_other_release(now, id, &splayd);
        }
    }
}
