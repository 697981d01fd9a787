//! Space for the logs and results of jobs: what each job and user has stored, and whether there is room for more. It
//! changes no job.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use splay_model::quantity::size_text;

use super::Micros;

/// Space that the database takes for a block of log lines beside the lines.
const BLOCK_OVERHEAD: u64 = 16 << 10;

/// Space that even an empty result file takes: its entry in a folder, and its row.
const FILE_OVERHEAD: u64 = 4 << 10;

/// Bytes on the disk: data go to the write-ahead log, then to the database.
fn disk_bytes(data: u64) -> u64 {
    data.saturating_mul(2)
}

/// Largest sizes of what jobs store, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageLimits {
    /// Logs of one job, compressed.
    pub job_logs: u64,
    /// Logs of one user; `None`: half of the space for logs.
    pub user_logs: Option<u64>,
    /// Logs of all jobs.
    pub total_logs: u64,
    /// One result file.
    pub result_file: u64,
    /// Result files of one user; `None`: half of the space for results.
    pub user_results: Option<u64>,
    /// Result files of all jobs.
    pub total_results: u64,
}

impl Default for StorageLimits {
    fn default() -> Self {
        StorageLimits {
            job_logs: 1 << 30,
            user_logs: None,
            total_logs: u64::MAX,
            result_file: 1 << 30,
            user_results: None,
            total_results: u64::MAX,
        }
    }
}

/// Free space for what jobs store, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskRoom {
    /// Space for log lines and views in the database.
    pub database: u64,
    /// True if the space of removed log lines is used again.
    pub reusable: bool,
    /// Space for result files.
    pub results: u64,
}

/// Logs and results that a job has stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredJob {
    /// Identifier of the job.
    pub job: String,
    /// Name of its user.
    pub owner: String,
    /// Time of its end; `None`: it has not ended.
    pub ended_us: Option<Micros>,
    /// Compressed log lines in bytes.
    pub log_bytes: u64,
    /// Result files in bytes.
    pub result_bytes: u64,
    /// Number of result files.
    pub result_files: u64,
}

/// Bytes and result files of several jobs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Sizes {
    pub(super) logs: u64,
    pub(super) results: u64,
    pub(super) files: u64,
}

/// Reason why there is no room for log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shortage {
    Disk,
    Total,
    User,
}

/// Stored data of all jobs, and the room for more.
#[derive(Debug)]
pub struct Storage {
    pub(super) limits: StorageLimits,
    pub(super) disk: DiskRoom,
    pub(super) jobs: BTreeMap<String, StoredJob>,
    /// Ended jobs, oldest first.
    pub(super) ended: BTreeSet<(Micros, String)>,
    pub(super) users: BTreeMap<String, Sizes>,
    pub(super) total: Sizes,
}

impl Storage {
    /// Starts without jobs. The disk has room until the first look at it.
    pub(super) fn new(limits: StorageLimits) -> Storage {
        Storage {
            limits,
            disk: DiskRoom { database: u64::MAX, reusable: true, results: u64::MAX },
            jobs: BTreeMap::new(),
            ended: BTreeSet::new(),
            users: BTreeMap::new(),
            total: Sizes::default(),
        }
    }

    /// Adds data of a job, which may have some already.
    pub(super) fn add(&mut self, more: StoredJob) {
        if let Some(at) = more.ended_us {
            self.ended.insert((at, more.job.clone()));
        }
        // The store can still have the old owner of a job whose user was just removed.
        let owner = self.jobs.get(&more.job).map_or(&more.owner, |job| &job.owner);
        for sizes in [&mut self.total, self.users.entry(owner.clone()).or_default()] {
            sizes.logs = sizes.logs.saturating_add(more.log_bytes);
            sizes.results = sizes.results.saturating_add(more.result_bytes);
            sizes.files += more.result_files;
        }
        let job = self.jobs.entry(more.job.clone());
        let (logs, results, files, ended) =
            (more.log_bytes, more.result_bytes, more.result_files, more.ended_us);
        let job = job.or_insert(StoredJob { log_bytes: 0, result_bytes: 0, result_files: 0, ..more });
        job.result_files += files;
        job.log_bytes = job.log_bytes.saturating_add(logs);
        job.result_bytes = job.result_bytes.saturating_add(results);
        job.ended_us = job.ended_us.or(ended);
    }

    /// Gives the data of a user to another one.
    pub(super) fn rename_user(&mut self, from: &str, to: &str) {
        for job in self.jobs.values_mut().filter(|job| job.owner == from) {
            job.owner = to.to_owned();
        }
        let Sizes { logs, results, files } = self.users.remove(from).unwrap_or_default();
        let sizes = self.users.entry(to.to_owned()).or_default();
        sizes.logs = sizes.logs.saturating_add(logs);
        sizes.results = sizes.results.saturating_add(results);
        sizes.files += files;
    }

    /// Records the end of a job, after which its logs can make room for newer ones.
    pub(super) fn job_ended(&mut self, job: &str, at: Micros) {
        if let Some(stored) = self.jobs.get_mut(job).filter(|stored| stored.ended_us.is_none()) {
            stored.ended_us = Some(at);
            self.ended.insert((at, job.to_owned()));
        }
    }

    /// Forgets the logs of a job, and its results too unless `keep_results`. Returns the bytes of its logs.
    pub(super) fn remove(&mut self, job: &str, keep_results: bool) -> u64 {
        let Some(stored) = self.jobs.get_mut(job) else { return 0 };
        let logs = std::mem::take(&mut stored.log_bytes);
        let results = if keep_results { 0 } else { std::mem::take(&mut stored.result_bytes) };
        let files = if keep_results { 0 } else { std::mem::take(&mut stored.result_files) };
        for sizes in [Some(&mut self.total), self.users.get_mut(&stored.owner)].into_iter().flatten() {
            sizes.logs = sizes.logs.saturating_sub(logs);
            sizes.results = sizes.results.saturating_sub(results);
            sizes.files = sizes.files.saturating_sub(files);
        }
        if let Some(at) = stored.ended_us {
            self.ended.remove(&(at, job.to_owned()));
        }
        if stored.result_bytes == 0 && stored.result_files == 0 {
            self.jobs.remove(job);
        }
        logs
    }

    /// Forgets one result file of a job.
    pub(super) fn remove_result(&mut self, job: &str, bytes: u64) {
        let Some(stored) = self.jobs.get_mut(job) else { return };
        // A stored record can lack these numbers, so the job may not have been charged for the file.
        let (bytes, files) = (bytes.min(stored.result_bytes), stored.result_files.min(1));
        stored.result_bytes -= bytes;
        stored.result_files -= files;
        for sizes in [Some(&mut self.total), self.users.get_mut(&stored.owner)].into_iter().flatten() {
            sizes.results = sizes.results.saturating_sub(bytes);
            sizes.files = sizes.files.saturating_sub(files);
        }
    }

    fn of_user(&self, owner: &str) -> Sizes {
        self.users.get(owner).copied().unwrap_or_default()
    }

    /// Bytes of logs that a user may have.
    fn log_share(&self) -> u64 {
        let space = self.limits.total_logs.min(self.total.logs.saturating_add(self.disk.database));
        self.limits.user_logs.unwrap_or(space / 2)
    }

    /// Bytes of result files that a user may have.
    fn result_share(&self) -> u64 {
        let space = self.limits.total_results.min(self.total.results.saturating_add(self.disk.results));
        self.limits.user_results.unwrap_or(space / 2)
    }

    fn log_shortage(&self, owner: &str, bytes: u64) -> Option<Shortage> {
        if disk_bytes(bytes).saturating_add(BLOCK_OVERHEAD) > self.disk.database {
            Some(Shortage::Disk)
        } else if self.total.logs.saturating_add(bytes) > self.limits.total_logs {
            Some(Shortage::Total)
        } else if self.of_user(owner).logs.saturating_add(bytes) > self.log_share() {
            Some(Shortage::User)
        } else {
            None
        }
    }

    /// The oldest ended job of a user that has log lines.
    fn oldest_logs(&self, owner: &str) -> Option<&str> {
        let mut ended = self.ended.iter().map(|(_, job)| job.as_str());
        ended.find(|job| {
            self.jobs.get(*job).is_some_and(|stored| stored.log_bytes > 0 && stored.owner == owner)
        })
    }

    /// The job whose logs go next for those of `owner`. They belong to the user who has most, and never to another one who
    /// has less than `owner` will have.
    fn next_to_go(&self, shortage: Shortage, owner: &str, bytes: u64) -> Option<&str> {
        match shortage {
            Shortage::User => self.oldest_logs(owner),
            Shortage::Disk if !self.disk.reusable => None,
            Shortage::Disk | Shortage::Total => {
                let own = self.of_user(owner).logs.saturating_add(bytes);
                let mut users: Vec<(&str, u64)> =
                    self.users.iter().map(|(user, sizes)| (user.as_str(), sizes.logs)).collect();
                users.retain(|(user, logs)| *logs >= own || *user == owner);
                users.sort_by_key(|(_, logs)| Reverse(*logs));
                users.into_iter().find_map(|(user, _)| self.oldest_logs(user))
            }
        }
    }

    /// Makes room for log lines of a user. Returns the jobs whose logs must be removed for it, or a reason why that does
    /// not help.
    pub(super) fn make_log_room(&mut self, owner: &str, bytes: u64) -> (Vec<String>, Result<(), String>) {
        let mut removed = Vec::new();
        while let Some(shortage) = self.log_shortage(owner, bytes) {
            let Some(job) = self.next_to_go(shortage, owner, bytes).map(str::to_owned) else {
                let why = match shortage {
                    Shortage::Disk => "the controller's disk is full".to_owned(),
                    Shortage::Total => "the logs of all jobs have reached `max_total_log_bytes`".to_owned(),
                    Shortage::User => {
                        format!("the logs of {owner} have reached {}", size_text(self.log_share()))
                    }
                };
                return (removed, Err(why));
            };
            let freed = self.remove(&job, true);
            self.disk.database = self.disk.database.saturating_add(freed);
            removed.push(job);
        }
        (removed, Ok(()))
    }

    /// Takes space of the database for a block of log lines.
    pub(super) fn take_log_room(&mut self, bytes: u64) {
        let taken = disk_bytes(bytes) + BLOCK_OVERHEAD;
        self.disk.database = self.disk.database.saturating_sub(taken);
        // Both are usually on one disk.
        self.disk.results = self.disk.results.saturating_sub(disk_bytes(bytes));
    }

    /// Takes space of the database for views. False if there is none.
    pub(super) fn take_view_room(&mut self, bytes: usize) -> bool {
        let needed = disk_bytes(bytes as u64);
        let enough = needed <= self.disk.database;
        if enough {
            self.disk.database -= needed;
        }
        enough
    }

    /// Returns why a user's result file has no room.
    pub(super) fn result_shortage(&self, owner: &str, bytes: u64) -> Option<String> {
        if bytes > self.disk.results {
            return Some("the controller's disk is full".to_owned());
        }
        if self.total.results.saturating_add(bytes) > self.limits.total_results {
            return Some("the results of all jobs have reached `max_total_result_bytes`".to_owned());
        }
        let Sizes { results: own, files, .. } = self.of_user(owner);
        if files * FILE_OVERHEAD > self.disk.results {
            return Some(format!("{owner} has {files} result files; `splay delete JOB` makes room"));
        }
        let share = self.result_share();
        if bytes > share {
            return Some(format!(
                "it has {}, and all results of a user may have {}",
                size_text(bytes),
                size_text(share)
            ));
        }
        (own.saturating_add(bytes) > share).then(|| {
            let (own, share) = (size_text(own), size_text(share));
            format!("the results of {owner} take {own} of {share}; `splay delete JOB` makes room")
        })
    }

    /// Whether a result file is within all configured limits, so that more free disk space would let it in.
    pub(super) fn lacks_only_disk(&self, owner: &str, bytes: u64) -> bool {
        let StorageLimits { result_file, user_results, total_results, .. } = self.limits;
        bytes <= result_file
            && self.total.results.saturating_add(bytes) <= total_results
            && self.of_user(owner).results.saturating_add(bytes) <= user_results.unwrap_or(total_results / 2)
            && self.result_shortage(owner, bytes).is_some()
    }

    /// Takes space for a result file.
    pub(super) fn take_result_room(&mut self, bytes: u64) {
        // Both are usually on one disk.
        self.disk.results = self.disk.results.saturating_sub(bytes);
        self.disk.database = self.disk.database.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(job: &str, owner: &str, ended_us: Option<Micros>, log_bytes: u64) -> StoredJob {
        StoredJob {
            job: job.into(),
            owner: owner.into(),
            ended_us,
            log_bytes,
            result_bytes: 0,
            result_files: 0,
        }
    }

    #[test]
    fn log_lines_make_the_share_of_results_smaller_before_the_next_look_at_the_disk() {
        const MB: u64 = 1 << 20;
        let mut storage = Storage::new(StorageLimits::default());
        storage.disk = DiskRoom { database: 60 * MB, reusable: true, results: 60 * MB };
        storage.take_log_room(20 * MB);
        assert_eq!(storage.result_shortage("ann", 10 * MB), None);
        assert!(storage.result_shortage("ann", 11 * MB).is_some());
    }

    fn storage(total_logs: u64) -> Storage {
        let mut storage =
            Storage::new(StorageLimits { total_logs, user_logs: Some(800), ..StorageLimits::default() });
        for (job, owner, ended, bytes) in [
            ("ann-1", "ann", Some(10), 100),
            ("bob-1", "bob", Some(20), 300),
            ("bob-2", "bob", Some(30), 300),
            ("bob-3", "bob", None, 100),
        ] {
            storage.add(stored(job, owner, ended, bytes));
        }
        storage
    }

    #[test]
    fn the_oldest_logs_of_the_user_with_most_go_first() {
        let mut storage = storage(900);
        assert_eq!(storage.make_log_room("ann", 100), (vec![], Ok(())));
        assert_eq!(storage.make_log_room("ann", 101), (vec!["bob-1".to_owned()], Ok(())));
        // With these lines ann has more than bob, so her own logs are next.
        assert_eq!(storage.make_log_room("ann", 401), (vec!["ann-1".to_owned()], Ok(())));
    }

    #[test]
    fn a_user_with_much_does_not_cost_one_with_little() {
        let mut storage = storage(900);
        let (removed, outcome) = storage.make_log_room("bob", 700);
        assert_eq!(removed, ["bob-1", "bob-2"]);
        assert_eq!(outcome, Ok(()));
        let (removed, outcome) = storage.make_log_room("bob", 701);
        assert!(removed.is_empty() && outcome.unwrap_err().contains("max_total_log_bytes"));
    }

    #[test]
    fn a_user_has_a_limit() {
        let mut storage = storage(u64::MAX);
        assert_eq!(storage.make_log_room("bob", 200).0, ["bob-1"]);
        let (removed, outcome) = storage.make_log_room("bob", 900);
        assert_eq!((removed.as_slice(), outcome.is_err()), (&["bob-2".to_owned()][..], true));
    }

    #[test]
    fn removed_logs_help_only_where_their_space_is_used_again() {
        let mut storage = storage(u64::MAX);
        storage.disk = DiskRoom { database: 0, reusable: false, results: 0 };
        let (removed, outcome) = storage.make_log_room("ann", 1);
        assert!(removed.is_empty() && outcome.unwrap_err().contains("disk is full"));
        assert!(storage.result_shortage("ann", 1).unwrap().contains("disk is full"));
    }

    #[test]
    fn results_have_a_total_and_a_quota() {
        let limits = StorageLimits { total_results: 1000, ..StorageLimits::default() };
        let mut storage = Storage::new(limits);
        storage.add(StoredJob { result_bytes: 400, ..stored("j", "ann", None, 0) });
        assert_eq!(storage.result_shortage("ann", 100), None);
        assert!(storage.result_shortage("ann", 101).unwrap().starts_with("the results of ann take 400"));
        assert_eq!(storage.result_shortage("bob", 500), None);
        storage.add(StoredJob { result_bytes: 300, ..stored("k", "bob", None, 0) });
        storage.add(StoredJob { result_bytes: 200, ..stored("l", "eve", None, 0) });
        assert!(storage.result_shortage("eve", 101).unwrap().contains("max_total_result_bytes"));
        storage.remove("j", false);
        assert_eq!(storage.result_shortage("eve", 101), None);
        storage.rename_user("bob", "bob (removed)");
        assert_eq!(storage.result_shortage("bob", 500), None, "a new user of the same name");
    }

    #[test]
    fn the_empty_files_of_all_jobs_of_a_user_count_together() {
        let mut storage = Storage::new(StorageLimits::default());
        storage.disk.results = 10 * FILE_OVERHEAD;
        for job in ["j", "k"] {
            assert_eq!(storage.result_shortage("ann", 0), None);
            storage.add(StoredJob { result_files: 6, ..stored(job, "ann", Some(1), 0) });
            storage.remove(job, true);
        }
        assert!(storage.result_shortage("ann", 0).unwrap().starts_with("ann has 12 result files"));
        assert_eq!(storage.result_shortage("bob", 0), None);
        storage.remove("j", false);
        assert_eq!(storage.result_shortage("ann", 0), None);
    }
}
