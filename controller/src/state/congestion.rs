//! All jobs of a splayd share its link to the controller. While files or a backlog of reports fill that link, a job waits longer
//! for the splayd's answers.

use super::{Micros, State, Timer};

/// A report of this age has waited in a queue.
pub(super) const BACKLOG_AGE: Micros = 10_000_000;

impl State {
    pub(super) fn note_congestion(&mut self, now: Micros, splayd: &str) {
        if let Some(splayd) = self.splayds.get_mut(splayd) {
            splayd.congested_us = Some(now);
        }
    }

    /// Moves the deadline of a job if one of these splayds has had a full link within `timing.deploy`.
    pub(super) fn wait_for_links<'a>(
        &mut self,
        now: Micros,
        id: &str,
        splayds: impl IntoIterator<Item = &'a String>,
    ) -> bool {
        let latest = splayds.into_iter().filter_map(|splayd| self.splayds.get(splayd)?.congested_us).max();
        self.extend_deadline(now, id, latest.map(|at| at + self.timing.deploy))
    }

    /// Returns false if the new deadline has passed too.
    pub(super) fn extend_deadline(&mut self, now: Micros, id: &str, deadline: Option<Micros>) -> bool {
        let Some(deadline) = deadline.filter(|deadline| *deadline > now) else { return false };
        self.jobs.get_mut(id).expect("the caller reviews it").progress.deadline_us = Some(deadline);
        self.changed.progress.insert(id.to_owned());
        self.set_timer(deadline, Timer::Job(id.to_owned()));
        true
    }
}
