//! Reads a job's log: merges the blocks of all splayds by time, as lines or as reports.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use splay_protocol::job_reports::{JobReport, ReportKind, frame_content, read_reports, sample_lines};
use splay_protocol::log_lines::{LineKind, LogRecord, read_lines};

use crate::store::{BlockInfo, Store, StoreError};

/// Largest uncompressed block. Splayds send a few hundred kilobytes.
const MAX_BLOCK_BYTES: usize = 64 << 20;

/// A log line with its own text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnedLine {
    /// Microseconds since 1970.
    pub at_us: u64,
    /// Position of the instance.
    pub position: u32,
    /// Number of the line within its position.
    pub number: u32,
    /// Output stream or log level.
    pub kind: LineKind,
    /// Bytes as the program wrote them, without the line end.
    pub text: Vec<u8>,
    /// See [`LogFilter::marks_samples`].
    pub is_sample: bool,
}

/// Conditions on log lines. An empty or absent field matches every line.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LogFilter {
    /// Positions of instances.
    pub positions: Vec<u32>,
    /// Names of line kinds.
    pub kinds: Vec<String>,
    /// Earliest time.
    pub from_us: Option<u64>,
    /// Latest time.
    pub to_us: Option<u64>,
    /// Text that the line contains.
    pub text: Option<String>,
    /// Whether to find out which lines are the text of a sample, which means reading the reports too.
    pub marks_samples: bool,
}

impl LogFilter {
    /// True if the line matches.
    pub fn matches(&self, line: &LogRecord<'_>) -> bool {
        (self.positions.is_empty() || self.positions.contains(&line.position))
            && (self.kinds.is_empty() || self.kinds.iter().any(|kind| kind == line.kind.name()))
            && self.from_us.is_none_or(|from| line.at_us >= from)
            && self.to_us.is_none_or(|to| line.at_us <= to)
            && self
                .text
                .as_ref()
                .is_none_or(|text| memchr::memmem::find(line.text, text.as_bytes()).is_some())
    }

    fn may_match(&self, block: &BlockInfo) -> bool {
        self.from_us.is_none_or(|from| block.last_us >= from)
            && self.to_us.is_none_or(|to| block.first_us <= to)
    }
}

/// Uncompresses a block and returns the matching lines, by time. A damaged block ends with a line
/// that reports the error, at `at_us` if it has no other.
pub fn uncompress_lines(data: &[u8], at_us: u64, filter: &LogFilter) -> Vec<OwnedLine> {
    let broken = |at_us, text: String| OwnedLine {
        at_us,
        position: 0,
        number: 0,
        kind: LineKind::System,
        text: text.into_bytes(),
        is_sample: false,
    };
    let block = match uncompress(data) {
        Ok(block) => block,
        Err(error) => {
            return vec![broken(at_us, format!("a block of log lines cannot be unpacked: {error}"))];
        }
    };
    let (mut wanted, mut samples) = (Vec::new(), BTreeSet::new());
    if filter.marks_samples {
        match uncompress_entries(data).and_then(|entries| sample_lines(&entries)) {
            Ok(found) => samples = found,
            Err(error) => wanted.push(broken(at_us, format!("a block of reports cannot be read: {error}"))),
        }
    }
    for (index, line) in (0..).zip(read_lines(&block)) {
        match line {
            Ok(line) if filter.matches(&line) => wanted.push(OwnedLine {
                at_us: line.at_us,
                position: line.position,
                number: line.number,
                kind: line.kind,
                text: line.text.to_vec(),
                is_sample: samples.contains(&index),
            }),
            Ok(_) => {}
            Err(error) => {
                let at = wanted.last().map_or(at_us, |line| line.at_us);
                wanted.push(broken(at, error.to_string()));
            }
        }
    }
    wanted.sort_by_key(|line| line.at_us);
    wanted
}

/// What a reader takes from the blocks of a log.
pub trait LogItem: Sized + Send + 'static {
    /// The items of a compressed block. If it is damaged, an item at `at_us` says so.
    fn of_block(data: &[u8], at_us: u64, filter: &LogFilter) -> Vec<Self>;
    fn at_us(&self) -> u64;
}

impl LogItem for OwnedLine {
    fn of_block(data: &[u8], at_us: u64, filter: &LogFilter) -> Vec<OwnedLine> {
        uncompress_lines(data, at_us, filter)
    }

    fn at_us(&self) -> u64 {
        self.at_us
    }
}

/// Reports are never filtered.
impl LogItem for JobReport {
    fn of_block(data: &[u8], at_us: u64, _filter: &LogFilter) -> Vec<JobReport> {
        uncompress_reports(data).unwrap_or_else(|error| vec![unreadable(at_us, &error)])
    }

    fn at_us(&self) -> u64 {
        self.at_us
    }
}

/// A report about a check, or about the loss of reports. Finding these doesn't uncompress the lines.
pub struct CheckItem(pub JobReport);

impl LogItem for CheckItem {
    fn of_block(data: &[u8], at_us: u64, _filter: &LogFilter) -> Vec<CheckItem> {
        let reports = reports_among(&[], data).unwrap_or_else(|error| vec![unreadable(at_us, &error)]);
        reports.into_iter().filter(|report| report.what.concerns_checks()).map(CheckItem).collect()
    }

    fn at_us(&self) -> u64 {
        self.0.at_us
    }
}

fn unreadable(at_us: u64, error: &str) -> JobReport {
    let why = format!("a block of the log cannot be read: {error}");
    JobReport { at_us, position: 0, what: ReportKind::Lost { why } }
}

fn uncompress_reports(data: &[u8]) -> Result<Vec<JobReport>, String> {
    reports_among(&uncompress(data).map_err(|error| error.to_string())?, data)
}

/// Merges the reports of a compressed block with its uncompressed lines.
fn reports_among(lines: &[u8], data: &[u8]) -> Result<Vec<JobReport>, String> {
    read_reports(lines, &uncompress_entries(data)?)
}

/// The block of reports that follows a compressed block of lines.
fn uncompress_entries(data: &[u8]) -> Result<Vec<u8>, String> {
    let end_of_lines =
        zstd::zstd_safe::find_frame_compressed_size(data).map_err(zstd::zstd_safe::get_error_name)?;
    match frame_content(&data[end_of_lines..]) {
        Some([]) => Ok(Vec::new()),
        Some(compressed) => uncompress(compressed).map_err(|error| error.to_string()),
        None if data.len() == end_of_lines => Ok(Vec::new()),
        None => Err("its reports are cut short".to_owned()),
    }
}

fn uncompress(data: &[u8]) -> std::io::Result<Vec<u8>> {
    zstd::bulk::decompress(data, max_uncompressed_bytes(data))
}

/// Returns the size that the frame announces, at most `MAX_BLOCK_BYTES`. A small frame therefore
/// cannot allocate much memory.
fn max_uncompressed_bytes(data: &[u8]) -> usize {
    let announced = zstd::zstd_safe::get_frame_content_size(data).ok().flatten();
    announced.map_or(MAX_BLOCK_BYTES, |bytes| bytes as usize).min(MAX_BLOCK_BYTES)
}

/// Blocks of one splayd, and the lines of the current block.
struct SplaydBlocks<T> {
    splayd: String,
    blocks: VecDeque<BlockInfo>,
    lines: std::vec::IntoIter<T>,
    head: Option<T>,
}

/// The part of a log that is read. The default is the whole log.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct LogRange {
    /// Only what was stored up to this arrival.
    pub until: Option<u64>,
    /// Only the end of the log: at least this many lines, if it has them, and few more.
    pub recent: Option<u64>,
}

/// Returns the time after which a log has at least the given number of lines; `None`: it has no more.
fn start_of_last(blocks: &[BlockInfo], lines: u64) -> Option<u64> {
    let mut starts: Vec<(u64, u64)> = blocks.iter().map(|block| (block.first_us, block.lines)).collect();
    starts.sort_unstable_by(|a, b| b.cmp(a));
    // Without the earliest block, because nothing is before it.
    starts.pop();
    let mut found = 0;
    let enough = |(first_us, lines_here): (u64, u64)| {
        found += lines_here;
        (found >= lines).then_some(first_us)
    };
    starts.into_iter().find_map(enough)
}

/// Returns the last matching lines, and the arrival of the last block. Reads the log from its end, as far back as it must.
pub async fn last_lines(
    store: &Store,
    job: &str,
    filter: &LogFilter,
    range: LogRange,
    most: usize,
) -> Result<(VecDeque<OwnedLine>, u64), StoreError> {
    let farthest = range.recent.unwrap_or(u64::MAX);
    let mut recent = (most as u64).min(farthest);
    loop {
        let part = LogRange { recent: Some(recent), ..range };
        let mut reader = LogReader::open(store.clone(), job.to_owned(), filter.clone(), part).await?;
        let mut last = VecDeque::new();
        while let Some(line) = reader.next().await? {
            last.push_back(line);
            if last.len() > most {
                last.pop_front();
            }
        }
        if last.len() == most || reader.from_start || recent == farthest {
            return Ok((last, reader.last_arrival));
        }
        // Few lines match. The parts that are read again are small beside the next one.
        recent = recent.saturating_mul(8).clamp(1000, farthest);
    }
}

/// Iterates over a job's log.
pub struct LogReader<T = OwnedLine> {
    store: Store,
    job: String,
    filter: LogFilter,
    sources: Vec<SplaydBlocks<T>>,
    /// Time and index of each source: that of its next line, or of the first line in its next
    /// block.
    next: BinaryHeap<Reverse<(u64, usize)>>,
    last_arrival: u64,
    /// True if no earlier lines are left out.
    from_start: bool,
}

impl<T: LogItem> LogReader<T> {
    /// Opens the log as it is currently stored.
    pub async fn open(
        store: Store,
        job: String,
        mut filter: LogFilter,
        range: LogRange,
    ) -> Result<Self, StoreError> {
        let mut blocks = store.log_blocks(&job).await?;
        blocks.retain(|block| range.until.is_none_or(|until| block.arrival <= until));
        let last_arrival = blocks.iter().map(|block| block.arrival).max().unwrap_or(0);
        let start = range.recent.and_then(|lines| start_of_last(&blocks, lines));
        filter.from_us = filter.from_us.max(start);
        let mut by_splayd: BTreeMap<String, VecDeque<BlockInfo>> = BTreeMap::new();
        for block in blocks.into_iter().filter(|block| filter.may_match(block)) {
            by_splayd.entry(block.splayd.clone()).or_default().push_back(block);
        }
        let source =
            |(splayd, blocks)| SplaydBlocks { splayd, blocks, lines: Vec::new().into_iter(), head: None };
        let sources: Vec<SplaydBlocks<T>> = by_splayd.into_iter().map(source).collect();
        let first = |(index, source): (usize, &SplaydBlocks<T>)| {
            source.blocks.front().map(|block| Reverse((block.first_us, index)))
        };
        let next = sources.iter().enumerate().filter_map(first).collect();
        Ok(LogReader { store, job, filter, sources, next, last_arrival, from_start: start.is_none() })
    }

    /// Arrival of the last block that the reader covers; 0 without blocks.
    pub fn last_arrival(&self) -> u64 {
        self.last_arrival
    }

    /// Returns the next line; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<T>, StoreError> {
        while let Some(Reverse((_, index))) = self.next.pop() {
            let source = &mut self.sources[index];
            let line = source.head.take();
            source.head = source.lines.next();
            while source.head.is_none() {
                let Some(block) = source.blocks.pop_front() else { break };
                let data = self.store.log_block(&self.job, &source.splayd, block.sequence).await?;
                let lines = T::of_block(&data.unwrap_or_default(), block.first_us, &self.filter);
                source.lines = lines.into_iter();
                source.head = source.lines.next();
            }
            if let Some(head) = &source.head {
                self.next.push(Reverse((head.at_us(), index)));
            }
            if line.is_some() {
                return Ok(line);
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use splay_protocol::log_lines::push_line;

    use super::*;

    #[test]
    fn filters() {
        let mut block = Vec::new();
        for (at_us, position, kind, text) in
            [(5, 1, LineKind::Out, "b"), (3, 2, LineKind::Error, "a hit"), (9, 1, LineKind::Error, "hit")]
        {
            push_line(&mut block, LogRecord { at_us, position, number: 1, kind, text: text.as_bytes() });
        }
        let data = zstd::bulk::compress(&block, 1).unwrap();
        let texts = |filter: LogFilter| -> Vec<String> {
            uncompress_lines(&data, 0, &filter)
                .into_iter()
                .map(|line| String::from_utf8(line.text).unwrap())
                .collect()
        };
        assert_eq!(texts(LogFilter::default()), ["a hit", "b", "hit"]);
        assert_eq!(
            texts(LogFilter { positions: vec![1], text: Some("hit".into()), ..LogFilter::default() }),
            ["hit"]
        );
        assert_eq!(texts(LogFilter { kinds: vec!["out".into()], ..LogFilter::default() }), ["b"]);
        assert_eq!(texts(LogFilter { from_us: Some(4), to_us: Some(8), ..LogFilter::default() }), ["b"]);
        let broken = uncompress_lines(b"nonsense", 7, &LogFilter::default()).remove(0);
        assert!(String::from_utf8(broken.text).unwrap().contains("cannot be unpacked"));
        assert_eq!(broken.at_us, 7);
    }

    #[test]
    fn readers_of_lines_skip_the_reports() {
        use splay_protocol::job_reports::{Entry, append_frame, push_entry};
        let (mut lines, mut entries) = (Vec::new(), Vec::new());
        push_line(
            &mut lines,
            LogRecord { at_us: 5, position: 1, number: 1, kind: LineKind::Out, text: b"hi" },
        );
        let reached = ReportKind::Reached { name: "far".into() };
        push_entry(&mut entries, 6, 1, 1, &Entry::Report(reached.clone()));
        let old = zstd::bulk::compress(&lines, 1).unwrap();
        let mut new = old.clone();
        append_frame(&mut new, &zstd::bulk::compress(&entries, 1).unwrap());
        let all = LogFilter::default();
        assert_eq!(uncompress_lines(&new, 0, &all), uncompress_lines(&old, 0, &all));
        let kinds = |data: &[u8]| -> Vec<_> {
            JobReport::of_block(data, 0, &all).into_iter().map(|report| report.what).collect()
        };
        assert_eq!(kinds(&old), [ReportKind::Output { kind: "out".into(), text: "hi".into() }]);
        assert_eq!(kinds(&new), [ReportKind::Output { kind: "out".into(), text: "hi".into() }, reached]);
        assert!(matches!(kinds(&new[..new.len() - 1])[..], [ReportKind::Lost { .. }]));
    }

    #[test]
    fn only_a_report_makes_a_line_a_sample() {
        use splay_protocol::job_reports::{Entry, append_frame, push_entry};
        let (mut lines, mut entries) = (Vec::new(), Vec::new());
        for number in 1..=3 {
            let text = b"measured hops 3";
            push_line(&mut lines, LogRecord { at_us: 5, position: 1, number, kind: LineKind::Out, text });
        }
        let sample = ReportKind::Sample { name: "hops".into(), value: 3.0, key: String::new() };
        push_entry(&mut entries, 5, 1, 1, &Entry::Report(sample));
        push_entry(&mut entries, 5, 1, 1, &Entry::Text);
        let mut data = zstd::bulk::compress(&lines, 1).unwrap();
        append_frame(&mut data, &zstd::bulk::compress(&entries, 1).unwrap());
        let read = uncompress_lines(&data, 0, &LogFilter { marks_samples: true, ..LogFilter::default() });
        assert_eq!(Vec::from_iter(read.iter().map(|line| line.is_sample)), [false, true, false]);
    }

    #[test]
    fn the_end_of_a_log_begins_where_enough_lines_follow() {
        let block = |first_us, last_us, lines| BlockInfo {
            splayd: String::new(),
            sequence: first_us,
            first_us,
            last_us,
            lines,
            arrival: 0,
        };
        let blocks = [block(10, 20, 5), block(15, 40, 7), block(30, 35, 2), block(1, 9, 100)];
        let start = |lines| start_of_last(&blocks, lines);
        assert_eq!(
            (start(2), start(3), start(9), start(10), start(15)),
            (Some(30), Some(15), Some(15), Some(10), None)
        );
        assert_eq!(start_of_last(&[], 3), None);
    }

    #[tokio::test]
    #[ignore = "full tier: slow"]
    async fn the_last_lines_are_those_of_the_whole_log() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open_file(&folder.path().join("test.db")).await.unwrap();
        let mut commit = crate::store::Commit::default();
        // Two splayds whose blocks overlap; each tenth line is a warning.
        for number in 0..400u64 {
            let mut block = Vec::new();
            let first_us = 1000 + number * 50;
            for line in 0..10u64 {
                let at_us = first_us + line * 9;
                let kind = if line == 3 { LineKind::Warning } else { LineKind::Out };
                let text = format!("{number}.{line}");
                push_line(
                    &mut block,
                    LogRecord { at_us, position: 1, number: 1, kind, text: text.as_bytes() },
                );
            }
            let data = serde_bytes::ByteBuf::from(zstd::bulk::compress(&block, 1).unwrap());
            let job = "j".to_owned();
            let batch =
                splay_protocol::session::LogBatch { job, lines: 10, first_us, last_us: first_us + 81, data };
            commit.logs.push((format!("s{}", number % 2), number, number + 1, batch));
        }
        store.commit(&commit).await.unwrap();
        let rare = LogFilter { text: Some("7.3".to_owned()), ..LogFilter::default() };
        let warnings = LogFilter { kinds: vec!["warning".to_owned()], ..LogFilter::default() };
        for filter in [LogFilter::default(), rare, warnings] {
            let mut all = Vec::new();
            let mut reader: LogReader =
                LogReader::open(store.clone(), "j".to_owned(), filter.clone(), LogRange::default())
                    .await
                    .unwrap();
            while let Some(line) = reader.next().await.unwrap() {
                all.push(line);
            }
            for most in [0, 1, 25, 100_000] {
                let (last, arrival) =
                    last_lines(&store, "j", &filter, LogRange::default(), most).await.unwrap();
                assert_eq!(last, &all[all.len().saturating_sub(most)..], "{filter:?} {most}");
                assert_eq!(arrival, 400);
            }
        }
    }
}
