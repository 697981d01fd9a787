//! The invariants of the accounts that quotas are checked against: logs, results and records.
//!
//! These accounts subtract with saturation, so one that would become negative shows as a sum that differs from
//! its parts.

use std::collections::BTreeMap;

use crate::state::State;
use crate::state::storage::{Sizes, Storage};

impl State {
    /// Returns the number of entries in the accounts.
    pub(super) fn check_accounts(&self) -> usize {
        check_sums(&self.storage);
        self.check_accounts_of_jobs();
        self.check_quotas();
        let mut entries = self.storage.jobs.len();
        for (user, records) in &self.records.0 {
            // A user's records are as large as their parts together.
            let parts: u64 = records.jobs.values().flat_map(BTreeMap::values).sum();
            assert!(
                records.bytes == parts,
                "invariant `record sums`: {user} is charged {} bytes for parts of {parts}",
                records.bytes
            );
            entries += records.jobs.len();
        }
        entries
    }

    fn check_accounts_of_jobs(&self) {
        for (id, job) in &self.jobs {
            let progress = &job.progress;
            let stored = self.storage.jobs.get(id);
            let charged = stored.map_or([0; 3], |job| [job.log_bytes, job.result_bytes, job.result_files]);
            // An unfinished job is charged what it has stored.
            let has = [progress.kept_log_bytes(), progress.result_bytes, progress.result_files];
            assert!(
                progress.state.is_final() || charged == has,
                "invariant `job accounts`: \
                 job {id} is charged {charged:?} for logs, results and files of {has:?}"
            );
            // Nobody is charged for data that was removed.
            let keeps_logs = progress.removed_us.or(progress.logs_removed_us).is_none();
            assert!(
                (keeps_logs || charged[0] == 0) && (progress.removed_us.is_none() || stored.is_none()),
                "invariant `removed data is free`: \
                 job {id} is still charged {charged:?} for logs, results and files"
            );
        }
    }

    /// Nothing grows beyond its quota. It can be there already, if the quota was lowered.
    fn check_quotas(&self) {
        let Storage { limits, total, .. } = &self.storage;
        let check = |what: &str, before: u64, bytes: u64, quota: u64| {
            assert!(
                bytes <= before.max(quota),
                "invariant `quotas`: {what} grew from {before} to {bytes} bytes, beyond {quota}"
            );
        };
        if let Some([logs, results]) = self.last_check.stored_bytes {
            check("all logs", logs, total.logs, limits.total_logs);
            check("all results", results, total.results, limits.total_results);
        }
        for (id, before) in &self.last_check.jobs {
            if let Some(job) = self.jobs.get(id) {
                check(id, before.log_bytes, job.progress.logs.stored_bytes, limits.job_logs);
            }
        }
    }
}

/// The total and each user's account are the sums of their jobs.
fn check_sums(storage: &Storage) {
    let mut total = Sizes::default();
    let mut users: BTreeMap<&String, Sizes> =
        storage.users.keys().map(|user| (user, Sizes::default())).collect();
    for job in storage.jobs.values() {
        for sizes in [&mut total, users.entry(&job.owner).or_default()] {
            sizes.logs = sizes.logs.saturating_add(job.log_bytes);
            sizes.results = sizes.results.saturating_add(job.result_bytes);
            sizes.files += job.result_files;
        }
    }
    assert!(
        storage.total == total,
        "invariant `storage sums`: the total is {:?}, but the jobs have {total:?}",
        storage.total
    );
    for (user, sizes) in users {
        let charged = storage.users.get(user).copied().unwrap_or_default();
        assert!(
            charged == sizes,
            "invariant `storage sums`: {user} is charged {charged:?} for jobs of {sizes:?}"
        );
    }
}
