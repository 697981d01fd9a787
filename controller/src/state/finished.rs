//! Ended jobs: their time in memory, their return from the store, and the removal of their logs and
//! results.

use splay_protocol::api::JobSummary;

use super::*;

impl State {
    /// Puts an ended job back into memory, because an event refers to it.
    pub fn restore_job(&mut self, now: Micros, job: Job) {
        let id = job.spec.id.clone();
        if job.progress.state.is_final() && !self.jobs.contains_key(&id) {
            self.set_timer(now + self.timing.keep, Timer::Job(id.clone()));
            self.jobs.insert(id, job);
        }
    }

    /// Removes an ended job from memory, after a time in which late reports can arrive.
    pub(super) fn review_final(&mut self, now: Micros, id: &str) {
        let Some(job) = self.jobs.get(id) else { return };
        let ended = job.progress.ended_us.unwrap_or(job.progress.since_us);
        if now < ended.saturating_add(self.timing.keep) {
            self.set_timer(ended.saturating_add(self.timing.keep), Timer::Job(id.to_owned()));
            return;
        }
        self.store_summary(id);
        self.unload_job(now, id);
    }

    fn unload_job(&mut self, now: Micros, id: &str) {
        let used = self.use_of(&self.jobs[id], now);
        self.past_use.add(now, id, used);
        self.jobs.remove(id);
        // Splayds that still host the job get the order to forget it at their next `Hello`.
        for jobs in self.hosting.values_mut() {
            jobs.remove(id);
        }
    }

    fn store_summary(&mut self, id: &str) {
        let job = &self.jobs[id];
        let finished = FinishedJob {
            summary: self.job_summary(job),
            ended_us: job.progress.ended_us.unwrap_or(job.progress.since_us),
            removed_us: job.progress.removed_us.unwrap_or(0),
            log_lines: job.progress.logs.lines,
            log_bytes: job.progress.kept_log_bytes(),
            result_bytes: if job.progress.removed_us.is_some() { 0 } else { job.progress.result_bytes },
        };
        // Unsaved changes must be stored before the job leaves memory.
        self.changed.leaving.push(job.clone());
        self.actions.push(Action::Finished(Box::new(finished)));
    }

    /// Removes the logs and results of a job.
    pub(super) fn remove_job_data(&mut self, now: Micros, id: &str, why: &str) -> Result<(), Rejected> {
        let job = self.jobs.get_mut(id).ok_or_else(|| Rejected::NoJob(id.to_owned()))?;
        if !job.progress.state.is_final() {
            return Err(Rejected::Active(id.to_owned(), job.progress.state.name()));
        }
        if job.progress.removed_us.is_some() {
            return Ok(());
        }
        job.progress.removed_us = Some(now);
        self.storage.remove(id);
        self.changed.progress.insert(id.to_owned());
        self.add_event(now, id, JobEventKind::note(format!("its logs and results were removed: {why}")));
        self.actions.push(Action::RemoveJobData(id.to_owned()));
        self.store_summary(id);
        Ok(())
    }

    /// Removes a job altogether. Its data must have been removed before.
    pub(super) fn forget_job(&mut self, now: Micros, id: &str) -> Result<(), Rejected> {
        if let Some(job) = self.jobs.get(id) {
            if !job.progress.state.is_final() {
                return Err(Rejected::Active(id.to_owned(), job.progress.state.name()));
            }
            self.unload_job(now, id);
        }
        self.actions.push(Action::ForgetJob(id.to_owned()));
        Ok(())
    }
}

/// Summary of an ended job in the store.
#[derive(Debug, Clone, PartialEq)]
pub struct FinishedJob {
    /// Summary for job lists.
    pub summary: JobSummary,
    /// Time of the final state.
    pub ended_us: Micros,
    /// Time at which its logs and results were removed; 0: they still exist.
    pub removed_us: Micros,
    /// Lines of its log.
    pub log_lines: u64,
    /// Bytes of its log.
    pub log_bytes: u64,
    /// Bytes of its result files.
    pub result_bytes: u64,
}
