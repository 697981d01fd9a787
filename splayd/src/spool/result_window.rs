//! Keeps few parts of result files on their way at a time. Reports go in order, so each part delays the reports of all jobs.

use std::collections::{BTreeMap, VecDeque};

/// Unacknowledged parts of all jobs: 1.7 s of a link of 10 Mbit/s, and 20 MB/s with a round trip of 100 ms.
const WINDOW_BYTES: u64 = 2 << 20;

/// A job with less adds a part to a full window too, so that no job waits for the end of another one's files.
const JOB_BYTES: u64 = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct ResultWindow {
    /// Number of the report, job and size.
    parts: VecDeque<(u64, String, u64)>,
    job_bytes: BTreeMap<String, u64>,
}

impl ResultWindow {
    pub(super) fn admits(&self, job: &str) -> bool {
        self.job_bytes.get(job).is_none_or(|own| *own < JOB_BYTES)
            || self.job_bytes.values().sum::<u64>() < WINDOW_BYTES
    }

    pub(super) fn add(&mut self, report: u64, job: &str, bytes: u64) {
        *self.job_bytes.entry(job.to_owned()).or_default() += bytes;
        self.parts.push_back((report, job.to_owned(), bytes));
    }

    pub(super) fn acknowledge(&mut self, report: u64) {
        while let Some((_, job, bytes)) = self.parts.pop_front_if(|part| part.0 <= report) {
            self.job_bytes.entry(job).and_modify(|own| *own -= bytes);
        }
        self.job_bytes.retain(|_, own| *own > 0);
    }
}
