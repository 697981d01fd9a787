//! Keeps few result files and log lines in flight. Reports go in order, so each one delays the reports of all jobs.
//!
//! Result files and log lines: at most 2 MiB are in flight, and for each job one more block of both. Each
//! report of another job waits behind them, 1.7 s at 10 Mbit/s. A short job has three or four such waits.
//!
//! Further results wait in the folders of their instances, and further lines in the spool. Their job ends
//! when they have arrived.
//!
//! After an outage or a restart of splayd, its stored reports go first, up to `spool_bytes`.

use std::collections::{BTreeMap, VecDeque};

/// Unacknowledged bytes of all jobs: 1.7 s of a link of 10 Mbit/s, and 20 MB/s with a round trip of 100 ms.
const WINDOW_BYTES: u64 = 2 << 20;

/// A stream with less adds a report to a full window too, so that none waits for the end of another one.
const STREAM_BYTES: u64 = 64 << 10;

/// Each job has these two streams.
#[derive(Debug, Clone, Copy)]
pub(super) enum Stream {
    Lines,
    Results,
}

#[derive(Debug, Default)]
pub(super) struct Window {
    /// Number, job, stream and size.
    reports: VecDeque<(u64, String, Stream, u64)>,
    /// By job and stream.
    bytes: BTreeMap<String, [u64; 2]>,
}

impl Window {
    pub(super) fn stream_bytes(&self, job: &str, stream: Stream) -> u64 {
        self.bytes.get(job).map_or(0, |own| own[stream as usize])
    }

    pub(super) fn admits(&self, job: &str, stream: Stream) -> bool {
        self.stream_bytes(job, stream) < STREAM_BYTES
            || self.bytes.values().flatten().sum::<u64>() < WINDOW_BYTES
    }

    pub(super) fn add(&mut self, report: u64, job: &str, stream: Stream, bytes: u64) {
        self.bytes.entry(job.to_owned()).or_default()[stream as usize] += bytes;
        self.reports.push_back((report, job.to_owned(), stream, bytes));
    }

    pub(super) fn acknowledge(&mut self, report: u64) {
        while let Some((_, job, stream, bytes)) = self.reports.pop_front_if(|(number, ..)| *number <= report)
        {
            self.bytes.entry(job).and_modify(|own| own[stream as usize] -= bytes);
        }
        self.bytes.retain(|_, own| *own != [0, 0]);
    }
}
