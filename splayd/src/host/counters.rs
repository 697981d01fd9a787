//! Work of a job's instances in each second, for the controller.

use std::time::{Duration, Instant};

use splay_protocol::session::CounterRow;

use crate::pipe::JobWork;

/// After this time a row covers a minute.
const FINE_SECONDS: u32 = 3600;

#[derive(Debug, Default)]
pub struct JobCounters {
    /// Begin of the count, and the time that the job had run then; `None`: it has no start yet.
    start: Option<(Instant, Duration)>,
    /// End of the last row, in seconds since the start.
    last: u32,
    total: JobWork,
    /// Work in all rows so far.
    counted: JobWork,
}

/// End of the row after the one that ends at `last`.
fn next_end(last: u32) -> u32 {
    if last < FINE_SECONDS { last + 1 } else { (last / 60 + 1) * 60 }
}

impl JobCounters {
    /// Begins to count at `at`, when the job has run for `age`: instances move to a splayd while the job runs. The
    /// earlier seconds have the rows of other splayds.
    pub fn start(&mut self, at: Option<Instant>, age: Duration) {
        self.start = at.map(|at| (at, age));
        let seconds = age.as_secs() as u32;
        self.last = if seconds < FINE_SECONDS { seconds } else { seconds / 60 * 60 };
    }

    /// Takes new totals, and returns the rows that are complete: a crash would lose rows that wait here. Jobd cannot cause more
    /// rows than time has passed.
    pub fn add(&mut self, now: Instant, total: JobWork, live: usize) -> Vec<CounterRow> {
        self.total = total;
        let mut rows = Vec::new();
        let Some((start, age)) = self.start else { return rows };
        let since = now.saturating_duration_since(start) + age;
        while Duration::from_secs(next_end(self.last).into()) <= since {
            self.last = next_end(self.last);
            // Every splayd has a row for each end, or the sum of their live instances would be wrong.
            let later = Duration::from_secs(next_end(self.last).into()) <= since;
            let until = if later { self.counted } else { self.total };
            rows.push(self.take_row(self.last, until, live));
        }
        rows
    }

    /// Returns a row with the work that came after the last full second, if there was any.
    pub fn finish(&mut self) -> Vec<CounterRow> {
        if self.total == self.counted {
            return Vec::new();
        }
        vec![self.take_row(next_end(self.last), self.total, 0)]
    }

    fn take_row(&mut self, seconds: u32, until: JobWork, live: usize) -> CounterRow {
        let before = std::mem::replace(&mut self.counted, until);
        CounterRow {
            seconds,
            live: live as u32,
            idle_broken: until.idle_broken,
            messages: until.messages.saturating_sub(before.messages),
            sent_bytes: until.sent_bytes.saturating_sub(before.sent_bytes),
            calls: until.calls.saturating_sub(before.calls),
            cpu_us: until.cpu_us.saturating_sub(before.cpu_us),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn work(messages: u64) -> JobWork {
        JobWork { messages, ..JobWork::default() }
    }

    fn seconds_and_messages(rows: &[CounterRow]) -> Vec<(u32, u64)> {
        rows.iter().map(|row| (row.seconds, row.messages)).collect()
    }

    #[test]
    fn each_second_has_a_row_and_all_work_is_in_one() {
        let start = Instant::now();
        let at = |milliseconds| start + Duration::from_millis(milliseconds);
        let mut counters = JobCounters::default();
        assert_eq!(counters.add(at(0), work(1), 3), [], "the job has no start");
        counters.start(Some(start), Duration::ZERO);
        assert_eq!(seconds_and_messages(&counters.add(at(1001), work(5), 3)), [(1, 5)]);
        assert_eq!(counters.add(at(1500), work(6), 3), []);
        // Nothing came for three seconds.
        let rows = counters.add(at(5002), work(20), 2);
        assert_eq!(seconds_and_messages(&rows), [(2, 0), (3, 0), (4, 0), (5, 15)]);
        assert_eq!(rows[3].live, 2);
        assert_eq!(counters.add(at(5200), work(21), 2), []);
        assert_eq!(seconds_and_messages(&counters.finish()), [(6, 1)]);
        assert!(counters.finish().is_empty());
    }

    #[test]
    fn instances_that_moved_here_count_from_then_on() {
        let start = Instant::now();
        let mut counters = JobCounters::default();
        counters.start(Some(start), Duration::from_millis(40_300));
        let rows = counters.add(start + Duration::from_secs(5), work(9), 11);
        assert_eq!(seconds_and_messages(&rows), [(41, 0), (42, 0), (43, 0), (44, 0), (45, 9)]);
        let mut counters = JobCounters::default();
        counters.start(Some(start), Duration::from_secs(3725));
        let rows = counters.add(start + Duration::from_secs(60), work(1), 1);
        assert_eq!(seconds_and_messages(&rows), [(3780, 1)]);
    }

    #[test]
    fn a_long_job_has_a_row_for_each_minute() {
        let start = Instant::now();
        let mut counters = JobCounters::default();
        counters.start(Some(start), Duration::ZERO);
        let rows = counters.add(start + Duration::from_secs(3725), work(1), 1);
        assert_eq!(rows.len(), 3602);
        assert_eq!(seconds_and_messages(&rows[3599..]), [(3600, 0), (3660, 0), (3720, 1)]);
    }
}
