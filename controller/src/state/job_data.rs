//! Log lines of the splayds, as far as there is room for them, and which of a job's data somebody has fetched.

use splay_protocol::api::{Fetched, JobEventKind};
use splay_protocol::session::LogBatch;

use super::storage::{DiskRoom, StoredJob};
use super::{Action, Job, Micros, State};

/// True for 1, 10, 100 ...: a history that names these cases stays short.
pub(super) fn is_power_of_ten(count: u64) -> bool {
    count > 0 && 10_u64.pow(count.ilog10()) == count
}

/// Describes new data of a job for the account of the stored data.
pub(super) fn stored_job(job: &Job, log_bytes: u64, result_bytes: u64) -> StoredJob {
    StoredJob {
        job: job.spec.id.clone(),
        owner: job.spec.owner.clone(),
        log_bytes,
        result_bytes,
        result_files: 0,
    }
}

impl State {
    /// Compressed log lines of the jobs in memory.
    pub fn stored_log_bytes(&self) -> u64 {
        // The store counts the jobs whose logs and results were removed.
        self.jobs.values().map(|job| job.progress.kept_log_bytes()).sum()
    }

    /// Adds ended jobs of the store that have logs or results.
    pub fn add_stored_jobs(&mut self, jobs: Vec<StoredJob>) {
        jobs.into_iter().for_each(|job| self.storage.add(job));
    }

    /// Counts the data of a job that the store has loaded.
    pub(super) fn add_loaded_job(&mut self, job: &Job) {
        let progress = &job.progress;
        if progress.removed_us.is_none() {
            let stored = stored_job(job, progress.kept_log_bytes(), progress.result_bytes);
            self.storage.add(StoredJob { result_files: progress.result_files, ..stored });
        }
    }

    pub(super) fn set_disk_room(&mut self, room: DiskRoom) {
        self.storage.disk = room;
    }

    /// Stores log lines of a job. Lines without room are counted, and the history tells why.
    pub(super) fn add_logs(&mut self, now: Micros, splayd: &str, id: &str, sequence: u64, batch: LogBatch) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        self.changed.progress.insert(id.to_owned());
        if job.progress.removed_us.is_some() || job.progress.logs_removed_us.is_some() {
            job.progress.logs.cut_lines += u64::from(batch.lines);
            return self.warn_late_data(id);
        }
        let (bytes, logs) = (batch.data.len() as u64, &mut job.progress.logs);
        if let Some(shortage) = self.storage.log_shortage(&job.spec.owner, logs.stored_bytes, bytes) {
            // A block can have reports and no lines, and its loss must show too.
            logs.cut_lines += u64::from(batch.lines.max(1));
            if logs.shortage.is_none() {
                logs.shortage = Some(shortage);
                let text = format!("log lines are not kept: {}", shortage.reason());
                self.add_event(now, id, JobEventKind::note(text));
            }
            return;
        }
        logs.lines += u64::from(batch.lines);
        logs.stored_bytes += bytes;
        job.progress.has_unfetched_log |= batch.lines > 0;
        job.progress.has_unfetched_reports = true;
        self.storage.take_log_room(bytes);
        self.storage.add(stored_job(job, bytes, 0));
        self.actions.push(Action::Logs(splayd.to_owned(), sequence, batch));
    }

    /// A client has a copy of these parts of a job. Data that arrives later counts as unfetched again.
    pub(super) fn note_fetched(&mut self, id: &str, fetched: Fetched) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        job.progress.has_unfetched_log &= !fetched.log;
        job.progress.has_unfetched_results &= !fetched.results;
        job.progress.has_unfetched_reports &= !fetched.checks;
        self.changed.progress.insert(id.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn powers_of_ten() {
        let found: Vec<u64> = (0..=1001).filter(|count| is_power_of_ten(*count)).collect();
        assert_eq!(found, [1, 10, 100, 1000]);
        assert!(!is_power_of_ten(u64::MAX));
    }
}
