//! Keeps few result files and log lines in flight. Reports go in order, so each one delays the reports of all jobs.

use std::collections::{BTreeMap, VecDeque};

/// Unacknowledged bytes of all jobs: 1.7 s of a link of 10 Mbit/s, and 20 MB/s with a round trip of 100 ms.
const WINDOW_BYTES: u64 = 2 << 20;

/// A job with less adds a report to a full window too, so that no job waits for the end of another one's data.
const JOB_BYTES: u64 = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct Window {
    /// Number of the report, job and size.
    reports: VecDeque<(u64, String, u64)>,
    job_bytes: BTreeMap<String, u64>,
}

impl Window {
    pub(super) fn job_bytes(&self, job: &str) -> u64 {
        self.job_bytes.get(job).copied().unwrap_or(0)
    }

    pub(super) fn admits(&self, job: &str) -> bool {
        self.job_bytes(job) < JOB_BYTES || self.job_bytes.values().sum::<u64>() < WINDOW_BYTES
    }

    pub(super) fn add(&mut self, report: u64, job: &str, bytes: u64) {
        *self.job_bytes.entry(job.to_owned()).or_default() += bytes;
        self.reports.push_back((report, job.to_owned(), bytes));
    }

    pub(super) fn acknowledge(&mut self, report: u64) {
        while let Some((_, job, bytes)) = self.reports.pop_front_if(|(number, ..)| *number <= report) {
            self.job_bytes.entry(job).and_modify(|own| *own -= bytes);
        }
        self.job_bytes.retain(|_, own| *own > 0);
    }
}
