//! Reports that the controller has not acknowledged, numbered and on disk. They survive a crash of
//! splayd, and their numbers let the controller ignore duplicates.
//!
//! A segment is a file named after the number of its first record. When the spool opens, it removes
//! a record that a crash cut short.
//!
//! A written report survives the end of splayd at once. It survives a power failure after the next
//! synchronisation, which happens about once a second for all new reports together. The controller
//! stores a report before it acknowledges it. So a power failure can only lose reports of the last
//! second that had not reached the controller.
//!
//! On a full disk, log lines are dropped and counted. Other reports use a reserve on the disk, and wait in memory when that
//! is used up. The session sends them from there.

mod log_backlog;
mod record;
mod reserve;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, VecDeque};
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use splay_drivers::disk_share::DiskSpace;
use splay_protocol::session::{Event, LogBatch, LogsDropped, Report, ToController, decode, encode};

use log_backlog::LogBacklog;
use record::{HEADER_BYTES, encode_record, numbered_files, read_record};
use reserve::Reserve;
use window::{Stream, Window};

/// A segment of this size is closed. Acknowledged reports are deleted by whole segments.
const SEGMENT_BYTES: u64 = 4 << 20;

/// Any job adds result files and log lines until the spool is filled to these fractions. The rest is divided among the seats.
const COMMON_FOR_RESULTS: f64 = 0.5;
const COMMON_FOR_LINES: f64 = 0.75;

/// Bytes of reports that are read at a time to get new numbers.
const RENUMBER_BYTES: usize = 1 << 20;

#[derive(Debug)]
struct Segment {
    first: u64,
    /// Number of the next record.
    next: u64,
    bytes: u64,
    path: PathBuf,
    /// Size of the log lines and result files that this process has added, by job.
    job_bytes: BTreeMap<String, u64>,
}

/// Reports that wait for the controller.
#[derive(Debug)]
pub struct Spool {
    folder: PathBuf,
    /// Never empty. New records go to the last one.
    segments: VecDeque<Segment>,
    file: File,
    /// Number of the next report.
    next: u64,
    /// Number of the first report of this process.
    first_own: u64,
    acknowledged: u64,
    max_bytes: u64,
    segment_bytes: u64,
    /// True if the last file has unsynchronised records.
    unsynced: bool,
    /// Dropped log lines, by job.
    dropped: BTreeMap<String, LogsDropped>,
    reserve: Reserve,
    /// `None`: result files and log lines are added as fast as they fit.
    window: Option<Window>,
    backlog: LogBacklog,
    /// Numbers and bytes of the last reports, for which the disk has no room.
    waiting: VecDeque<(u64, Vec<u8>)>,
}

/// Position of a reader in the spool.
#[derive(Debug, Clone, Copy, Default)]
pub struct SpoolCursor {
    next: u64,
    /// First number and offset of its segment, if that still exists.
    at: Option<(u64, u64)>,
}

impl SpoolCursor {
    /// Starts before the report with this number.
    pub fn at(next: u64) -> SpoolCursor {
        SpoolCursor { next, at: None }
    }

    /// Number of the next report.
    pub fn next_number(&self) -> u64 {
        self.next
    }
}

impl Spool {
    /// Opens the spool in a folder of its own.
    pub fn open(folder: &Path, max_bytes: u64) -> io::Result<Spool> {
        Spool::with_segments(folder, max_bytes, SEGMENT_BYTES.min(max_bytes / 4))
    }

    fn with_segments(folder: &Path, max_bytes: u64, segment_bytes: u64) -> io::Result<Spool> {
        splay_files::private::create_own_folder(folder)?;
        let mut firsts = numbered_files(folder, ".spool")?;
        if firsts.is_empty() {
            firsts.push(1);
        }
        let mut segments = VecDeque::new();
        for first in firsts {
            let path = segment_path(folder, first);
            let file = open_segment(&path)?;
            let (next, bytes) = find_end(&file, first)?;
            if file.metadata()?.len() > bytes {
                tracing::warn!(?path, bytes, "an incomplete report is removed from the spool");
                file.set_len(bytes)?;
            }
            segments.push_back(Segment { first, next, bytes, path, job_bytes: BTreeMap::new() });
        }
        let last = segments.back().expect("one at least");
        let file = open_segment(&last.path)?;
        let (next, acknowledged) = (last.next, segments.front().expect("one at least").first - 1);
        let mut spool = Spool {
            folder: folder.to_owned(),
            segments,
            file,
            next,
            first_own: next,
            acknowledged,
            max_bytes,
            segment_bytes,
            unsynced: false,
            dropped: BTreeMap::new(),
            reserve: Reserve::open(folder, segment_bytes),
            window: None,
            backlog: LogBacklog::open(folder, segment_bytes / 4, next)?,
            waiting: VecDeque::new(),
        };
        spool.move_backlog();
        Ok(spool)
    }

    /// Number of the first report of this process.
    pub fn first_own_number(&self) -> u64 {
        self.first_own
    }

    /// Number of the next report.
    pub fn next_number(&self) -> u64 {
        self.next
    }

    /// Numbers of the first report that is still here, or of the next one, and of the last one.
    pub fn numbers(&self) -> (u64, u64) {
        let written = self.segments.iter().find(|segment| segment.bytes > 0).map(|segment| segment.first);
        let first = written.or_else(|| self.waiting.front().map(|(number, _)| *number));
        (first.unwrap_or(self.next), self.next - 1)
    }

    /// True if the disk has no room for some reports.
    pub fn is_disk_full(&self) -> bool {
        !self.waiting.is_empty() || !self.reserve.is_held()
    }

    /// Size on disk, including acknowledged reports that are not deleted yet.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum::<u64>() + self.backlog.bytes()
    }

    /// Size of the reports that the controller has not acknowledged. Those in one segment count as equally large.
    pub fn waiting_bytes(&self) -> u64 {
        let waiting = |segment: &Segment| {
            let reports = segment.next.saturating_sub(segment.first.max(self.acknowledged + 1));
            segment.bytes * reports / (segment.next - segment.first).max(1)
        };
        let in_memory = self.waiting.iter().map(|(_, body)| body.len() as u64);
        self.segments.iter().map(waiting).chain(in_memory).sum::<u64>() + self.backlog.bytes()
    }

    /// True if the controller has acknowledged all reports.
    pub fn is_delivered(&self) -> bool {
        self.acknowledged + 1 >= self.next_number()
    }

    /// Number of the last report that the controller has.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// During a session, result files and log lines follow the acknowledgements. Otherwise results are safer here than in the
    /// folders of instances.
    pub fn set_paced(&mut self, is_paced: bool) {
        self.window = is_paced.then(Window::default);
    }

    /// True if a job may add result files. They can wait in the instance's folder.
    pub fn has_room_for_results(&self, job: &str, seat_fraction: f64) -> bool {
        self.admits(job, seat_fraction, COMMON_FOR_RESULTS) && self.has_turn(job, Stream::Results)
    }

    fn has_turn(&self, job: &str, stream: Stream) -> bool {
        // On a full disk, one report at a time goes through memory.
        self.waiting.is_empty() && self.window.as_ref().is_none_or(|window| window.admits(job, stream))
    }

    /// True if log lines of a job wait for their turn.
    pub fn has_backlog(&self, job: &str) -> bool {
        self.backlog.job_bytes(job) > 0
    }

    /// Gives numbers to as many waiting log lines as the window admits. After an error, they wait for the next call.
    pub fn move_backlog(&mut self) {
        loop {
            let in_flight =
                |job: &&String| self.window.as_ref().map(|window| window.stream_bytes(job, Stream::Lines));
            let next =
                self.backlog.jobs().filter(|job| self.has_turn(job, Stream::Lines)).min_by_key(in_flight);
            let Some(job) = next.cloned() else { return };
            if let Err(error) = self.move_lines(&job) {
                return tracing::warn!(job, %error, "log lines stay in the backlog");
            }
        }
    }

    fn move_lines(&mut self, job: &str) -> io::Result<()> {
        let (report, emptied) = self.backlog.pop(job, self.next)?;
        if let Some(report) = report {
            self.add_to_stream(Stream::Lines, report.at_us, report.event);
        }
        if let Some(path) = emptied {
            self.file.sync_data()?;
            std::fs::remove_file(path)?;
        }
        Ok(())
    }

    /// True if the spool is filled to less than `common`, or the job has less than the part of its seats.
    fn admits(&self, job: &str, seat_fraction: f64, common: f64) -> bool {
        let own = self.job_bytes(job);
        let fraction = |bytes: u64| bytes as f64 / self.max_bytes as f64;
        fraction(self.bytes()) < common || fraction(own) < seat_fraction * (1.0 - COMMON_FOR_LINES)
    }

    fn job_bytes(&self, job: &str) -> u64 {
        let numbered: u64 = self.segments.iter().filter_map(|segment| segment.job_bytes.get(job)).sum();
        numbered + self.backlog.job_bytes(job)
    }

    /// Counts the last report.
    fn count_for_job(&mut self, job: String, stream: Stream, bytes: u64) {
        if let Some(window) = &mut self.window {
            window.add(self.next - 1, &job, stream, bytes);
        }
        *self.segments.back_mut().expect("one at least").job_bytes.entry(job).or_default() += bytes;
    }

    /// Adds log lines of a job with this fraction of the machine's seats. Drops and counts them if they do not fit.
    pub fn add_lines(&mut self, at_us: u64, batch: LogBatch, seat_fraction: f64) {
        let (job, lines, bytes) = (batch.job.clone(), batch.lines, batch.data.len() as u64);
        let fits =
            self.bytes() + bytes <= self.max_bytes && self.admits(&job, seat_fraction, COMMON_FOR_LINES);
        // The disk can be smaller than the spool.
        let leaves_space =
            DiskSpace::of(&self.folder).is_none_or(|disk| self.job_bytes(&job) + bytes <= disk.free);
        if fits && leaves_space && !self.is_disk_full() {
            self.report_dropped(at_us, &job);
            if !self.is_disk_full() && self.write_lines(at_us, batch).is_ok() {
                return;
            }
        }
        let dropped = self.dropped.entry(job.clone());
        let dropped = dropped.or_insert(LogsDropped { job, lines: 0, bytes: 0, disk_full: 0 });
        // A block can have reports and no lines, and its loss must show too.
        dropped.lines += u64::from(lines.max(1));
        dropped.bytes += bytes;
        dropped.disk_full |= u8::from(fits);
    }

    /// Adds a report that has no log lines.
    pub fn add(&mut self, at_us: u64, event: Event) {
        match event {
            Event::Result(_) => self.add_to_stream(Stream::Results, at_us, event),
            // They are nice to have.
            Event::Counters(_) | Event::Views(_) if self.is_disk_full() => {}
            event => {
                if let Event::Done(done) = &event {
                    self.report_dropped(at_us, &done.job.clone());
                }
                self.append(at_us, event);
            }
        }
    }

    fn add_to_stream(&mut self, stream: Stream, at_us: u64, event: Event) {
        let (job, before) = (event.job().to_owned(), self.bytes());
        self.append(at_us, event);
        self.count_for_job(job, stream, self.bytes() - before);
    }

    fn report_dropped(&mut self, at_us: u64, job: &str) {
        if let Some(dropped) = self.dropped.remove(job) {
            self.append(at_us, Event::LogsDropped(dropped));
        }
    }

    /// Adds a report that must not be lost.
    fn append(&mut self, at_us: u64, event: Event) {
        // Files and lines can take more than the reserve. They wait in the folder of their instance, and in the backlog.
        let is_bulk = matches!(event, Event::Result(_) | Event::Logs(_));
        let body = encode_report(self.next, at_us, event);
        self.waiting.push_back((self.next, body));
        self.next += 1;
        if let Err(error) = self.write_waiting()
            && !is_bulk
        {
            if self.reserve.release() {
                tracing::error!(%error, "the disk is full: reports use the reserve, and log lines are dropped");
            }
            // What does not fit stays in memory.
            let _ = self.write_waiting();
        }
    }

    /// Writes the reports that wait in memory.
    fn write_waiting(&mut self) -> io::Result<()> {
        while let Some((number, body)) = self.waiting.pop_front() {
            if let Err(error) = self.write_record(number, &body) {
                self.waiting.push_front((number, body));
                return Err(error);
            }
        }
        Ok(())
    }

    /// Uses the disk again when it has room. The host calls this regularly.
    pub fn retry_disk(&mut self) {
        if self.is_disk_full() && self.write_waiting().is_ok() && self.reserve.refill() {
            tracing::info!("the disk has room again");
        }
    }

    /// Continues on an idle link, where no acknowledgement or new line would. The host calls this regularly.
    pub fn resume_if_idle(&mut self, at_us: u64) {
        if !self.is_delivered() || self.window.is_none() {
            return;
        }
        self.move_backlog();
        if !self.is_disk_full() {
            for dropped in std::mem::take(&mut self.dropped).into_values() {
                self.append(at_us, Event::LogsDropped(dropped));
            }
        }
    }

    /// Writes log lines, or uses no number for them.
    fn write_lines(&mut self, at_us: u64, batch: LogBatch) -> io::Result<()> {
        let job = batch.job.clone();
        let body = encode_report(self.next, at_us, Event::Logs(batch));
        if self.has_backlog(&job) || !self.has_turn(&job, Stream::Lines) {
            return self.backlog.push(&job, &body);
        }
        self.write_record(self.next, &body)?;
        self.next += 1;
        self.count_for_job(job, Stream::Lines, HEADER_BYTES + body.len() as u64);
        Ok(())
    }

    fn write_record(&mut self, number: u64, body: &[u8]) -> io::Result<()> {
        if self.segments.back().expect("one at least").bytes >= self.segment_bytes {
            self.rotate(number)?;
        }
        let last = self.segments.back_mut().expect("one at least");
        let record = encode_record(number, body);
        if let Err(error) = self.file.write_all(&record) {
            // A partial record must not hide the records after it.
            let _ = self.file.set_len(last.bytes);
            return Err(error);
        }
        last.bytes += record.len() as u64;
        last.next = number + 1;
        self.unsynced = true;
        Ok(())
    }

    /// Returns the files to synchronise with `File::sync_data`, which can take long.
    pub fn take_unsynced(&mut self) -> io::Result<Vec<File>> {
        Ok(self.take_unsynced_segment()?.into_iter().chain(self.backlog.take_unsynced()?).collect())
    }

    /// Returns `None` if all reports would survive a power failure.
    fn take_unsynced_segment(&mut self) -> io::Result<Option<File>> {
        if !std::mem::take(&mut self.unsynced) || self.is_delivered() {
            return Ok(None);
        }
        self.file.try_clone().map(Some)
    }

    fn rotate(&mut self, first: u64) -> io::Result<()> {
        let path = segment_path(&self.folder, first);
        // `take_unsynced` covers only the last segment.
        if let Some(file) = self.take_unsynced_segment()? {
            file.sync_data()?;
        }
        self.file = open_segment(&path)?;
        File::open(&self.folder)?.sync_all()?;
        self.segments.push_back(Segment { first, next: first, bytes: 0, path, job_bytes: BTreeMap::new() });
        Ok(())
    }

    /// The controller has stored all reports up to this number.
    pub fn acknowledge(&mut self, sequence: u64) -> io::Result<()> {
        self.acknowledged = self.acknowledged.max(sequence.min(self.next - 1));
        self.waiting.retain(|(number, _)| *number > self.acknowledged);
        if let Some(window) = &mut self.window {
            window.acknowledge(self.acknowledged);
        }
        // All reports are stored: a new segment lets the old one be deleted.
        let least = if self.is_disk_full() { 1 } else { self.segment_bytes / 4 };
        if self.is_delivered()
            && self.segments.back().is_some_and(|last| last.bytes >= least)
            && let Err(error) = self.rotate(self.next)
        {
            tracing::warn!(%error, "delivered reports stay on the disk");
        }
        while self.segments.len() > 1 && self.segments[0].next <= self.acknowledged + 1 {
            let segment = self.segments.pop_front().expect("more than one");
            std::fs::remove_file(&segment.path)?;
        }
        Ok(())
    }

    /// Continues after the controller's last report. The controller can be ahead if this splayd's
    /// disk was lost or restored. Then the reports of this process get new numbers; earlier ones have arrived.
    pub fn continue_after(&mut self, acknowledged: u64) -> io::Result<()> {
        if acknowledged >= self.next {
            tracing::warn!(acknowledged, next = self.next, "the spool is behind the controller");
            let end = self.next;
            let mut cursor = SpoolCursor::at(self.first_own.max(self.acknowledged + 1));
            self.rotate(acknowledged + 1)?;
            self.next = acknowledged + 1;
            while cursor.next < end {
                let reports = self.read(&mut cursor, RENUMBER_BYTES)?;
                if reports.is_empty() {
                    break;
                }
                for body in reports {
                    match decode(&body) {
                        Ok(ToController::Report(report)) if report.sequence < end => {
                            self.append(report.at_us, report.event);
                        }
                        _ => {}
                    }
                }
            }
        }
        self.acknowledge(acknowledged)
    }

    /// Returns encoded reports after the cursor, about `most` bytes.
    pub fn read(&self, cursor: &mut SpoolCursor, most: usize) -> io::Result<Vec<Vec<u8>>> {
        let mut found = Vec::new();
        let mut size = 0;
        while size < most {
            let Some(segment) = self.segments.iter().find(|segment| segment.next > cursor.next) else {
                break;
            };
            let file = File::open(&segment.path)?;
            let mut offset = match cursor.at {
                Some((first, offset)) if first == segment.first => offset,
                _ => 0,
            };
            cursor.next = cursor.next.max(segment.first);
            while offset < segment.bytes && size < most {
                let Some((number, body)) = read_record(&file, offset)? else {
                    let text = format!("{}: damaged at byte {offset}", segment.path.display());
                    return Err(io::Error::new(io::ErrorKind::InvalidData, text));
                };
                offset += HEADER_BYTES + body.len() as u64;
                if number >= cursor.next {
                    cursor.next = number + 1;
                    size += body.len();
                    found.push(body);
                }
            }
            cursor.at = Some((segment.first, offset));
        }
        for (number, body) in &self.waiting {
            if *number >= cursor.next && size < most {
                cursor.next = number + 1;
                size += body.len();
                found.push(body.clone());
            }
        }
        Ok(found)
    }
}

fn encode_report(sequence: u64, at_us: u64, event: Event) -> Vec<u8> {
    encode(&ToController::Report(Report { sequence, at_us, event }))
}

fn segment_path(folder: &Path, first: u64) -> PathBuf {
    folder.join(format!("{first:020}.spool"))
}

fn open_segment(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(path)
}

/// Returns the number after the last intact record, and the size of the intact records.
fn find_end(file: &File, first: u64) -> io::Result<(u64, u64)> {
    let (mut next, mut offset) = (first, 0);
    while let Some((number, body)) = read_record(file, offset)? {
        next = number + 1;
        offset += HEADER_BYTES + body.len() as u64;
    }
    Ok((next, offset))
}
