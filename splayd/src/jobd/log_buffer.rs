//! Collects the output lines and the reports of a worker's instances into blocks, numbers the lines, and applies each
//! instance's `max_log_bytes`.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use serde_bytes::ByteBuf;
use splay_protocol::job_reports::{Entry, ReportKind, push_entry};
use splay_protocol::log_lines::{LineKind, LogRecord, push_line};

use crate::pipe::LogBlock;

/// A block is sent when it reaches this size.
const BLOCK_BYTES: usize = 64 << 10;

/// A block is sent when its first line reaches this age.
const BLOCK_AGE: Duration = Duration::from_millis(50);

/// The rest of a longer line is cut off, because every message must fit its frame.
const MAX_LINE_BYTES: usize = 1 << 20;

#[derive(Debug, Default, Clone, Copy)]
struct LogUsage {
    number: u32,
    bytes: u64,
    over: bool,
    has_lost_samples: bool,
}

/// Result of adding a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineResult {
    Stored,
    /// The line is the first one beyond the limit. The value is the size that would have been
    /// reached.
    FirstOverLimit(u64),
    Dropped,
}

/// Current block of one worker.
#[derive(Debug)]
pub struct LogBuffer {
    block: Vec<u8>,
    /// Number of lines in `block`.
    lines: u32,
    reports: Vec<u8>,
    since: Option<Instant>,
    usage: HashMap<u32, LogUsage>,
    max_log_bytes: u64,
}

impl LogBuffer {
    /// Creates an empty block. Each instance may write `max_log_bytes`.
    pub fn new(max_log_bytes: u64) -> LogBuffer {
        LogBuffer {
            block: Vec::new(),
            lines: 0,
            reports: Vec::new(),
            since: None,
            usage: HashMap::new(),
            max_log_bytes,
        }
    }

    /// A new instance starts at a position: its count starts at 0.
    pub fn reset(&mut self, position: u32) {
        let usage = self.usage.entry(position).or_default();
        *usage = LogUsage { number: usage.number, ..LogUsage::default() };
    }

    /// Adds a line of an instance.
    pub fn add_line(&mut self, at_us: u64, position: u32, kind: LineKind, text: &[u8]) -> LineResult {
        let text = &text[..text.len().min(MAX_LINE_BYTES)];
        let usage = self.usage.entry(position).or_default();
        // Dropped lines have numbers too, so that readers see the gap.
        usage.number = usage.number.wrapping_add(1);
        usage.bytes += text.len() as u64 + 1;
        if usage.bytes > self.max_log_bytes {
            let (first, reached, number) = (!usage.over, usage.bytes, usage.number);
            usage.over = true;
            if !first {
                return LineResult::Dropped;
            }
            let text = format!(
                "[splayd] more than max_log_bytes {} written: further lines are dropped",
                self.max_log_bytes
            );
            self.append(LogRecord { at_us, position, number, kind: LineKind::System, text: text.as_bytes() });
            return LineResult::FirstOverLimit(reached);
        }
        let number = usage.number;
        self.append(LogRecord { at_us, position, number, kind, text });
        LineResult::Stored
    }

    /// Adds a line of the testbed, which does not count against the instance's limit.
    pub fn add_system_line(&mut self, at_us: u64, position: u32, text: &str) {
        let usage = self.usage.entry(position).or_default();
        usage.number = usage.number.wrapping_add(1);
        let number = usage.number;
        self.append(LogRecord { at_us, position, number, kind: LineKind::System, text: text.as_bytes() });
    }

    /// Like [`LogBuffer::add_line`], for a line that is only the text of a report or of an event. If the line is stored, so is the
    /// report, which is taken.
    pub fn add_text(
        &mut self,
        at_us: u64,
        position: u32,
        (kind, text): (LineKind, &[u8]),
        report: &mut Option<ReportKind>,
    ) -> LineResult {
        let index = self.lines;
        let result = self.add_line(at_us, position, kind, text);
        if result == LineResult::Stored {
            if let Some(report) = report.take() {
                push_entry(&mut self.reports, at_us, position, index, &Entry::Report(report));
            }
            push_entry(&mut self.reports, at_us, position, index, &Entry::Text);
        }
        result
    }

    /// Like [`LogBuffer::add_system_line`], for a line that readers of reports don't need.
    pub fn add_system_text(&mut self, at_us: u64, position: u32, text: &str) {
        push_entry(&mut self.reports, at_us, position, self.lines, &Entry::Text);
        self.add_system_line(at_us, position, text);
    }

    /// Adds a report, which does not count against the instance's limit. Nobody waits for traffic, so that alone sends no block.
    pub fn add_report(&mut self, at_us: u64, position: u32, report: ReportKind) {
        if !matches!(report, ReportKind::Sent { .. }) {
            self.since.get_or_insert_with(Instant::now);
        }
        push_entry(&mut self.reports, at_us, position, self.lines, &Entry::Report(report));
    }

    /// Reports that an instance's sample was beyond its limit, the first time that happens.
    pub fn lose_sample(&mut self, at_us: u64, position: u32) {
        if !std::mem::replace(&mut self.usage.entry(position).or_default().has_lost_samples, true) {
            let why = format!(
                "samples were lost: an instance wrote more than max_log_bytes {}",
                self.max_log_bytes
            );
            self.add_report(at_us, position, ReportKind::Lost { why });
        }
    }

    fn append(&mut self, line: LogRecord<'_>) {
        self.since.get_or_insert_with(Instant::now);
        self.lines += 1;
        push_line(&mut self.block, line);
    }

    /// True if the block has reached its size limit.
    pub fn is_full(&self) -> bool {
        self.block.len() + self.reports.len() >= BLOCK_BYTES
    }

    /// Time at which the block must be sent, whatever its size.
    pub fn flush_at(&self) -> Option<Instant> {
        self.since.map(|since| since + BLOCK_AGE)
    }

    /// Returns the block, or `None` if it is empty.
    pub fn take(&mut self) -> Option<LogBlock> {
        self.since = None;
        if self.block.is_empty() && self.reports.is_empty() {
            return None;
        }
        self.lines = 0;
        let capacity = self.block.capacity().min(2 * BLOCK_BYTES);
        let block = std::mem::replace(&mut self.block, Vec::with_capacity(capacity));
        Some(LogBlock {
            block: ByteBuf::from(block),
            reports: ByteBuf::from(std::mem::take(&mut self.reports)),
        })
    }
}

#[cfg(test)]
mod tests {
    use splay_protocol::log_lines::read_lines;

    use super::*;

    #[test]
    fn one_line_reports_the_reached_limit() {
        let mut output = LogBuffer::new(10);
        assert_eq!(output.add_line(1, 7, LineKind::Out, b"12345678"), LineResult::Stored);
        assert_eq!(output.add_line(2, 7, LineKind::Out, b"1"), LineResult::FirstOverLimit(11));
        assert_eq!(output.add_line(3, 7, LineKind::Out, b"1"), LineResult::Dropped);
        assert_eq!(output.add_line(4, 8, LineKind::Err, b"other"), LineResult::Stored);
        output.reset(7);
        assert_eq!(output.add_line(5, 7, LineKind::Out, b"again"), LineResult::Stored);
        let block = output.take().unwrap().block;
        let stored: Vec<_> =
            read_lines(&block).map(|line| line.unwrap()).map(|l| (l.position, l.number)).collect();
        assert_eq!(stored, [(7, 1), (7, 2), (8, 1), (7, 4)]);
        assert!(output.take().is_none() && output.flush_at().is_none());
    }

    #[test]
    fn a_block_is_passed_on_when_it_is_large() {
        let mut output = LogBuffer::new(1 << 30);
        let text = [b'x'; 1000];
        let count = (1..).take_while(|_| {
            output.add_line(1, 1, LineKind::Out, &text);
            !output.is_full()
        });
        assert_eq!(count.count(), 64);
    }
}
