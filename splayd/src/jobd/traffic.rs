//! Adds up the traffic that a worker reports every few milliseconds, into one report for each second of the job.

use std::collections::BTreeMap;

use splay_protocol::job_reports::{ReportKind, SentRow};
use splay_runtime::host::SentTraffic;

const SECOND_US: u64 = 1_000_000;

/// After this time a report covers a minute, as a row of the job's counters does, so that a long job doesn't fill its log.
const FINE_SECONDS: u64 = 3600;

#[derive(Debug, Default)]
pub struct TrafficBuffer {
    /// Local time of the job's start.
    pub start_us: u64,
    /// Times of the first and the last traffic in `counts`.
    span_us: Option<(u64, u64)>,
    /// Messages and bytes, by group and kind.
    counts: BTreeMap<(String, String), (i64, i64)>,
}

impl TrafficBuffer {
    /// Returns the report of the previous period, if this traffic begins a new one.
    pub fn add(&mut self, at_us: u64, rows: Vec<SentTraffic>) -> Option<(u64, ReportKind)> {
        let is_new = self.span_us.is_some_and(|(first_us, _)| self.period(first_us) != self.period(at_us));
        let previous = if is_new { self.take() } else { None };
        self.span_us.get_or_insert((at_us, at_us)).1 = at_us;
        for SentTraffic { group, kind, messages, bytes } in rows {
            let count = self.counts.entry((group, kind)).or_default();
            *count = (count.0 + messages, count.1 + bytes);
        }
        previous
    }

    /// Returns the report of the current period with its time. That is the middle of the traffic, so that a small correction of
    /// the clock doesn't move all of it into another second.
    pub fn take(&mut self) -> Option<(u64, ReportKind)> {
        let (first_us, last_us) = self.span_us.take()?;
        let row = |((group, kind), (messages, bytes))| SentRow { group, kind, messages, bytes };
        let rows = std::mem::take(&mut self.counts).into_iter().map(row).collect();
        Some((first_us.midpoint(last_us), ReportKind::Sent { rows }))
    }

    /// The second of the job with which the period of this time ends.
    fn period(&self, at_us: u64) -> u64 {
        let second = at_us.saturating_sub(self.start_us).div_ceil(SECOND_US).max(1);
        if second <= FINE_SECONDS { second } else { second.next_multiple_of(60) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_covers_a_second_of_the_job_and_later_a_minute() {
        let start_us = 7_300_000;
        let mut traffic = TrafficBuffer { start_us, ..TrafficBuffer::default() };
        let mut reports = Vec::new();
        for milliseconds in [100, 900, 1_100, 3_601_000, 3_659_000, 3_661_000] {
            let row = SentTraffic { group: String::new(), kind: "ping".into(), messages: 1, bytes: 9 };
            reports.extend(traffic.add(start_us + milliseconds * 1_000, vec![row]));
        }
        reports.extend(traffic.take());
        let brief = |(at_us, report)| match report {
            ReportKind::Sent { rows } => ((at_us - start_us) / 1_000, rows[0].messages, rows[0].bytes),
            other => panic!("{other:?}"),
        };
        let reports: Vec<(u64, i64, i64)> = reports.into_iter().map(brief).collect();
        assert_eq!(reports, [(500, 2, 18), (1_100, 1, 9), (3_630_000, 2, 18), (3_661_000, 1, 9)]);
        assert_eq!(traffic.take(), None);
    }
}
