//! Space for the logs and results of jobs: what each job and user has stored, and whether there is room for more. It
//! changes no job.

use std::collections::BTreeMap;

use splay_model::quantity::size_text;
use splay_protocol::api::LogShortage;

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

/// Stored data of all jobs, and the room for more.
#[derive(Debug)]
pub struct Storage {
    pub(super) limits: StorageLimits,
    pub(super) disk: DiskRoom,
    pub(super) jobs: BTreeMap<String, StoredJob>,
    pub(super) users: BTreeMap<String, Sizes>,
    pub(super) total: Sizes,
}

impl Storage {
    /// Starts without jobs. The disk has room until the first look at it.
    pub(super) fn new(limits: StorageLimits) -> Storage {
        Storage {
            limits,
            disk: DiskRoom { database: u64::MAX, results: u64::MAX },
            jobs: BTreeMap::new(),
            users: BTreeMap::new(),
            total: Sizes::default(),
        }
    }

    /// Adds data of a job, which may have some already.
    pub(super) fn add(&mut self, more: StoredJob) {
        // The store can still have the old owner of a job whose user was just removed.
        let owner = self.jobs.get(&more.job).map_or(&more.owner, |job| &job.owner);
        for sizes in [&mut self.total, self.users.entry(owner.clone()).or_default()] {
            sizes.logs = sizes.logs.saturating_add(more.log_bytes);
            sizes.results = sizes.results.saturating_add(more.result_bytes);
            sizes.files += more.result_files;
        }
        let job = self.jobs.entry(more.job.clone());
        let (logs, results, files) = (more.log_bytes, more.result_bytes, more.result_files);
        let job = job.or_insert(StoredJob { log_bytes: 0, result_bytes: 0, result_files: 0, ..more });
        job.result_files += files;
        job.log_bytes = job.log_bytes.saturating_add(logs);
        job.result_bytes = job.result_bytes.saturating_add(results);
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

    /// Forgets the logs and results of a job.
    pub(super) fn remove(&mut self, job: &str) {
        let Some(stored) = self.jobs.remove(job) else { return };
        for sizes in [Some(&mut self.total), self.users.get_mut(&stored.owner)].into_iter().flatten() {
            sizes.logs = sizes.logs.saturating_sub(stored.log_bytes);
            sizes.results = sizes.results.saturating_sub(stored.result_bytes);
            sizes.files = sizes.files.saturating_sub(stored.result_files);
        }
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

    /// Returns why a user's block of log lines has no room. Its job has stored `job_bytes` so far.
    pub(super) fn log_shortage(&self, owner: &str, job_bytes: u64, bytes: u64) -> Option<LogShortage> {
        if job_bytes.saturating_add(bytes) > self.limits.job_logs {
            Some(LogShortage::Job)
        } else if disk_bytes(bytes).saturating_add(BLOCK_OVERHEAD) > self.disk.database {
            Some(LogShortage::Disk)
        } else if self.total.logs.saturating_add(bytes) > self.limits.total_logs {
            Some(LogShortage::Total)
        } else if self.of_user(owner).logs.saturating_add(bytes) > self.log_share() {
            Some(LogShortage::User)
        } else {
            None
        }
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
            return Some(LogShortage::Disk.reason().to_owned());
        }
        if self.total.results.saturating_add(bytes) > self.limits.total_results {
            return Some("the results of all jobs have reached `max_total_result_bytes`; `splay delete JOB` makes room".to_owned());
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

    fn stored(job: &str, owner: &str, log_bytes: u64) -> StoredJob {
        StoredJob { job: job.into(), owner: owner.into(), log_bytes, result_bytes: 0, result_files: 0 }
    }

    #[test]
    fn log_lines_make_the_share_of_results_smaller_before_the_next_look_at_the_disk() {
        const MB: u64 = 1 << 20;
        let mut storage = Storage::new(StorageLimits::default());
        storage.disk = DiskRoom { database: 60 * MB, results: 60 * MB };
        storage.take_log_room(20 * MB);
        assert_eq!(storage.result_shortage("ann", 10 * MB), None);
        assert!(storage.result_shortage("ann", 11 * MB).is_some());
    }

    #[test]
    fn each_limit_of_logs_is_named_until_a_deletion_makes_room() {
        let limits = StorageLimits {
            job_logs: 500,
            user_logs: Some(800),
            total_logs: 1000,
            ..StorageLimits::default()
        };
        let mut storage = Storage::new(limits);
        storage.add(stored("ann-1", "ann", 100));
        storage.add(stored("bob-1", "bob", 700));
        for (owner, job_bytes, room, shortage) in [
            ("ann", 450, 50, LogShortage::Job),
            ("bob", 0, 100, LogShortage::User),
            ("ann", 0, 200, LogShortage::Total),
        ] {
            assert_eq!(storage.log_shortage(owner, job_bytes, room), None);
            assert_eq!(storage.log_shortage(owner, job_bytes, room + 1), Some(shortage));
        }
        storage.remove("bob-1");
        assert_eq!(storage.log_shortage("bob", 0, 500), None);
        storage.disk = DiskRoom { database: 0, results: 0 };
        assert_eq!(storage.log_shortage("ann", 0, 1), Some(LogShortage::Disk));
        assert!(storage.result_shortage("ann", 1).unwrap().contains("disk is full"));
    }

    #[test]
    fn results_have_a_total_and_a_quota() {
        let limits = StorageLimits { total_results: 1000, ..StorageLimits::default() };
        let mut storage = Storage::new(limits);
        storage.add(StoredJob { result_bytes: 400, ..stored("j", "ann", 0) });
        assert_eq!(storage.result_shortage("ann", 100), None);
        assert!(storage.result_shortage("ann", 101).unwrap().starts_with("the results of ann take 400"));
        assert_eq!(storage.result_shortage("bob", 500), None);
        storage.add(StoredJob { result_bytes: 300, ..stored("k", "bob", 0) });
        storage.add(StoredJob { result_bytes: 200, ..stored("l", "eve", 0) });
        assert!(storage.result_shortage("eve", 101).unwrap().contains("max_total_result_bytes"));
        storage.remove("j");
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
            storage.add(StoredJob { result_files: 6, ..stored(job, "ann", 0) });
        }
        assert!(storage.result_shortage("ann", 0).unwrap().starts_with("ann has 12 result files"));
        assert_eq!(storage.result_shortage("bob", 0), None);
        storage.remove("j");
        assert_eq!(storage.result_shortage("ann", 0), None);
    }
}
