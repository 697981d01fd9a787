//! Decides which result files are stored. The first part of a file takes the room for all of it, so a file is whole or
//! absent.

use splay_model::quantity::size_text;
use splay_protocol::api::{JobEventKind, MissingResult};
use splay_protocol::session::{ResultDropped, ResultPart, ResultRef, ToSplayd};

use super::job_data::{is_power_of_ten, stored_job};
use super::{Action, Job, Micros, State, StoredJob};
use crate::safe_path::is_safe_path;

/// Most missing files of a job whose names are stored.
pub const MAX_NAMED_MISSING: u64 = 1000;

/// Most result files of a job.
const MAX_FILES: u64 = 1_000_000;

/// The earlier version of a result file. An instance that churn starts again leaves its files again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplacedResult {
    /// It has taken this much room.
    Stored {
        /// Size of the whole file.
        bytes: u64,
    },
    /// It was left out.
    Missing,
}

impl State {
    /// Stores a part of a result file, or leaves out the file. The store ignores the later parts of such a file.
    pub(super) fn add_result(&mut self, now: Micros, splayd: &str, id: &str, mut part: ResultPart) {
        let job = self.jobs.get_mut(id).expect("looked up by the caller");
        if job.progress.removed_us.is_some() {
            return self.warn_late_data(id);
        }
        let sent = ResultRef { job: id.to_owned(), position: part.position, path: part.path.clone() };
        let may_have_moved = job.spec.submission.churn.is_some()
            && (1..=job.seat_index.len()).contains(&(part.position as usize));
        if part.survived == 1 && may_have_moved {
            // Another instance has the position by now, and writes files of the same names.
            part.path = format!("lost/{splayd}/{}", part.path);
        } else if job.seat_mut(splayd, part.position).is_none() {
            return;
        }
        if part.offset == 0 {
            let bytes = part.total_bytes;
            if let Some(mut why) = self.result_refusal(&self.jobs[id], &part) {
                if is_safe_path(&part.path) && self.storage.lacks_only_disk(&self.jobs[id].spec.owner, bytes)
                {
                    self.send(splayd, ToSplayd::NoRoom(sent));
                    self.jobs.get_mut(id).expect("it was there above").progress.has_turned_away_results =
                        true;
                    why += " (its splayd was asked to offer it again)";
                }
                let file = MissingResult { position: part.position, path: part.path, bytes, why };
                return self.leave_out_result(now, id, file);
            }
            let job = self.jobs.get_mut(id).expect("it was there above");
            job.progress.result_files += 1;
            job.progress.result_bytes = job.progress.result_bytes.saturating_add(bytes);
            self.storage.take_result_room(bytes);
            self.storage.add(StoredJob { result_files: 1, ..stored_job(job, 0, bytes) });
            self.changed.progress.insert(id.to_owned());
        }
        let progress = &mut self.jobs.get_mut(id).expect("it was there above").progress;
        if progress.result_files > 0 && !std::mem::replace(&mut progress.has_unfetched_results, true) {
            self.changed.progress.insert(id.to_owned());
        }
        self.actions.push(Action::Result(part));
    }

    /// Returns why the file that begins with this part is not stored.
    fn result_refusal(&self, job: &Job, first: &ResultPart) -> Option<String> {
        let (bytes, files) = (first.total_bytes, job.progress.result_files);
        if !is_safe_path(&first.path) {
            return Some("this is no name for a file".to_owned());
        }
        if bytes > self.storage.limits.result_file {
            return Some(format!("it has {}, more than `max_result_bytes`", size_text(bytes)));
        }
        self.storage.result_shortage(&job.spec.owner, bytes).or_else(|| {
            (files >= MAX_FILES)
                .then(|| format!("the job has {files} result files, and the controller takes no more"))
        })
    }

    /// Takes a file out of the sums of its job.
    pub(super) fn release_result(&mut self, id: &str, file: ReplacedResult) {
        let Some(progress) = self.jobs.get_mut(id).map(|job| &mut job.progress) else { return };
        match file {
            ReplacedResult::Stored { bytes } => {
                progress.result_files = progress.result_files.saturating_sub(1);
                progress.result_bytes = progress.result_bytes.saturating_sub(bytes);
                self.storage.remove_result(id, bytes);
            }
            ReplacedResult::Missing => {
                progress.left_out_results = progress.left_out_results.saturating_sub(1);
            }
        }
        self.changed.progress.insert(id.to_owned());
    }

    /// Notes that results may be missing, if a splayd still has instances of a job that has started.
    pub(super) fn record_interruption(&mut self, id: &str, splayd: &str) {
        let name = self.splayd_name(splayd);
        let Some(job) = self.jobs.get_mut(id).filter(|job| job.progress.start_at_us.is_some()) else {
            return;
        };
        let host = job.hosts.get(splayd).filter(|host| host.phase.holds());
        if host.is_some_and(|host| host.seats.values().any(|seat| seat.position > 0)) {
            job.progress.interrupted_splayds.push(name);
            self.changed.progress.insert(id.to_owned());
        }
    }

    /// Undoes the last [`State::record_interruption`] of a splayd that has kept its instances.
    pub(super) fn withdraw_interruption(&mut self, id: &str, splayd: &str) {
        let name = self.splayd_name(splayd);
        let Some(names) = self.jobs.get_mut(id).map(|job| &mut job.progress.interrupted_splayds) else {
            return;
        };
        if let Some(index) = names.iter().rposition(|other| *other == name) {
            names.remove(index);
            self.changed.progress.insert(id.to_owned());
        }
    }

    /// Lists a file that its splayd can't send among the missing ones.
    pub(super) fn result_dropped(&mut self, now: Micros, splayd: &str, file: ResultDropped) {
        let ResultDropped { job: id, position, path, bytes, why } = file;
        let job = self.jobs.get_mut(&id).expect("looked up by the caller");
        if job.progress.removed_us.is_some() {
            return self.warn_late_data(&id);
        }
        // As for a file that survives a crash, the position may belong to another splayd's instance by now.
        let path =
            if job.seat_mut(splayd, position).is_some() { path } else { format!("lost/{splayd}/{path}") };
        self.leave_out_result(now, &id, MissingResult { position, path, bytes, why });
    }

    /// Counts a result file that is not stored.
    pub(super) fn leave_out_result(&mut self, now: Micros, id: &str, file: MissingResult) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        job.progress.left_out_results += 1;
        let count = job.progress.left_out_results;
        self.changed.progress.insert(id.to_owned());
        if is_power_of_ten(count) {
            let MissingResult { position, path, why, .. } = &file;
            let so_far =
                if count > 1 { format!("; {count} files are left out so far") } else { String::new() };
            let text = format!("result file `{path}` of instance {position} is not stored: {why}{so_far}");
            self.add_event(now, id, JobEventKind::note(text));
        }
        let named = count <= MAX_NAMED_MISSING;
        self.actions.push(Action::LeaveOutResult { job: id.to_owned(), file, named });
    }
}
