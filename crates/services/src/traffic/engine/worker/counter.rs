//! The counters of a flow, and the time of its next sample.

use std::time::Duration;

use crate::traffic::engine::figures::Latencies;
use crate::traffic::engine::options::Options;
use crate::traffic::engine::outcome::WorkerResults;
use crate::traffic::engine::samples::{Sample, Usage};

/// Counts one flow. Times are nanoseconds of the monotonic clock.
pub(super) struct Counter {
    number: usize,
    bytes: u64,
    transactions: u64,
    /// Latencies since the last sample, if latencies are measured.
    pub(super) latencies: Option<Box<Latencies>>,
    /// Time of its beginning; 0: it has not begun.
    began: u64,
    last: u64,
    next: u64,
    interval: u64,
    sampled: Option<u64>,
}

impl Counter {
    pub(super) fn new(number: usize, measures: bool) -> Counter {
        Counter {
            number,
            bytes: 0,
            transactions: 0,
            latencies: measures.then(|| Box::new(Latencies::new())),
            began: 0,
            last: 0,
            next: u64::MAX,
            interval: 0,
            sampled: None,
        }
    }

    /// Starts the flow's time.
    pub(super) fn begin(&mut self, now: u64, interval: Duration) {
        self.interval = interval.as_nanos() as u64;
        (self.began, self.last, self.next) = (now, now, now + self.interval);
    }

    #[inline]
    pub(super) fn count(&mut self, bytes: u64, transactions: u64, now: u64) {
        self.bytes += bytes;
        self.transactions += transactions;
        self.last = now;
    }

    #[inline]
    pub(super) fn is_due(&self, now: u64) -> bool {
        now >= self.next
    }

    /// Takes a sample of the present counters.
    pub(super) fn sample(&mut self, thread: usize, options: &Options, results: &mut WorkerResults) {
        let latency = self.latencies.as_mut().and_then(|latencies| {
            results.latencies.add(latencies);
            let summary = latencies.summary(&options.percentiles);
            latencies.clear();
            summary
        });
        results.samples.push(Sample {
            time: Duration::from_nanos(self.last),
            thread,
            flow: self.number,
            bytes_read: self.bytes,
            transactions: self.transactions,
            latency,
            usage: Usage::of_thread(),
        });
        self.sampled = Some(self.last);
        let passed = self.last.saturating_sub(self.began);
        self.next = self.began + (passed / self.interval + 1) * self.interval;
    }

    /// Adds the last sample, if there is something new.
    pub(super) fn finish(&mut self, thread: usize, options: &Options, results: &mut WorkerResults) {
        if self.began == 0 {
            return;
        }
        results.transactions += self.transactions;
        // A small rest behind the last interval gets no sample.
        let least = self.sampled.map_or(self.began + 1, |sampled| sampled + self.interval / 2);
        if self.last >= least {
            self.sample(thread, options, results);
        } else if let Some(latencies) = &self.latencies {
            results.latencies.add(latencies);
        }
    }
}
