//! Reports of one worker to splayd. It tracks the worker's instances and converts the runtime's
//! reports into messages. It starts and stops no instance.

mod checks;
mod lifecycle;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use splay_files::code::{self, LoadedFile, Origin};
use splay_model::Limits;
use splay_model::departure::{Cause, Departure};
use splay_model::message_kind::CountsByKind;
use splay_model::view::View;
use splay_protocol::job_reports::ReportKind;
use splay_protocol::log_lines::LineKind;
use splay_protocol::session::{Ending, ThreadDied, UsageTotals};
use splay_runtime::host::{
    Event, EventKind, FileNote, FileNotes, INSTANCE_CONTINUES, OutputStream, ProgramSeed, ResourceUsage,
    Sample, SampleLine,
};

use super::WriterMessage;
use super::histories::Histories;
use super::log_buffer::{LineResult, LogBuffer};
use super::traffic::TrafficBuffer;
use super::views::ViewBuffer;
use crate::pipe::{FromJobd, LimitReport, StartReport, USAGES_PER_MESSAGE};

/// Start reports wait up to this time and go out together. Many instances start at the same
/// instant, and sending at once would delay their start.
const MAX_START_DELAY: Duration = Duration::from_millis(100);

/// Reason of an ordered stop.
#[derive(Debug, Clone)]
pub struct StopReason {
    pub ending: Ending,
    pub detail: String,
    pub step: u64,
    pub planned_us: u64,
    /// Time at which the stop was executed.
    pub acted_us: u64,
}

/// One running copy of the program.
#[derive(Debug, Clone)]
pub struct Instance {
    pub number: u64,
    /// True if the program was allowed to run.
    pub released: bool,
    /// True if the runtime has reported the start.
    pub started: bool,
    pub step: u64,
    pub planned_us: u64,
    pub stop_reason: Option<StopReason>,
}

/// Converts and sends the reports of one worker.
#[derive(Debug)]
pub struct ReportWriter {
    pub instances: HashMap<u32, Instance>,
    pub output: LogBuffer,
    pub traffic: TrafficBuffer,
    pub file_notes: Arc<FileNotes>,
    histories: Histories,
    /// Start reports that wait, and the time of the first one.
    starts: RefCell<Vec<StartReport>>,
    starts_since: Cell<Option<Instant>>,
    outgoing: Sender<WriterMessage>,
    /// True while the worker waits for splayd to read. The watchdog ignores it during that time.
    blocked: Arc<AtomicBool>,
    limits: Limits,
    machine: String,
    /// Number of the instance at each position. The watchdog reads the map, and empties it when it
    /// abandons the worker.
    running: Arc<Mutex<BTreeMap<u32, u64>>>,
    /// Instances whose first thread has died of an error, while others go on.
    pub broken: BTreeSet<u32>,
    /// Positions at which a thread has died. The controller only gets the first error of each.
    with_dead_threads: BTreeSet<u32>,
    /// Positions whose last instance ended on its own.
    pub exited: BTreeSet<u32>,
    /// The first violation of each running instance. It fails the instance, however that ends.
    violations: BTreeMap<u32, String>,
    /// The warning about too many names of checks is in the log.
    has_too_many_checks: bool,
    /// States of `check.reachable` that were reported as reached.
    reached: BTreeSet<String>,
    /// The stages of other checks that were reported.
    stages: Vec<ReportKind>,
    /// For each verdict that was reported, whether it was wrong.
    verdicts: BTreeSet<bool>,
    /// The Lua files that were reported as loaded.
    loaded: BTreeSet<Origin>,
    /// The time for those reports.
    latest_start_us: u64,
    views: ViewBuffer,
    /// The messages of the instance whose end is reported next.
    ending_messages: CountsByKind,
}

impl ReportWriter {
    pub fn new(
        limits: &Limits,
        machine: &str,
        outgoing: Sender<WriterMessage>,
        blocked: Arc<AtomicBool>,
        running: Arc<Mutex<BTreeMap<u32, u64>>>,
    ) -> ReportWriter {
        ReportWriter {
            running,
            broken: BTreeSet::new(),
            with_dead_threads: BTreeSet::new(),
            exited: BTreeSet::new(),
            violations: BTreeMap::new(),
            has_too_many_checks: false,
            reached: BTreeSet::new(),
            stages: Vec::new(),
            verdicts: BTreeSet::new(),
            loaded: BTreeSet::new(),
            latest_start_us: 0,
            views: ViewBuffer::default(),
            ending_messages: CountsByKind::new(),
            instances: HashMap::new(),
            output: LogBuffer::new(limits.max_log_bytes),
            traffic: TrafficBuffer::default(),
            starts: RefCell::default(),
            file_notes: Arc::default(),
            histories: Histories::new(limits.max_log_bytes),
            starts_since: Cell::new(None),
            outgoing,
            blocked,
            limits: limits.clone(),
            machine: machine.to_owned(),
        }
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<u32, u64>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// True if the watchdog has abandoned this worker and reported the end of its instances.
    pub fn is_abandoned(&self) -> bool {
        !self.instances.is_empty() && self.running().is_empty()
    }

    /// Adds an instance.
    pub fn add_instance(&mut self, position: u32, instance: Instance) {
        self.running().insert(position, instance.number);
        self.instances.insert(position, instance);
    }

    /// Time at which waiting reports or lines must be sent.
    pub fn flush_at(&self) -> Option<Instant> {
        let starts = self.starts_since.get().map(|since| since + MAX_START_DELAY);
        [starts, self.output.flush_at(), self.views.flush_at()].into_iter().flatten().min()
    }

    /// Sends a message after the start reports that wait.
    pub fn send(&self, message: FromJobd) {
        self.send_starts();
        self.enqueue(message);
    }

    fn send_starts(&self) {
        self.starts_since.set(None);
        self.starts.take().into_iter().for_each(|started| self.enqueue(FromJobd::Started(started)));
    }

    fn enqueue(&self, message: FromJobd) {
        let Err(error) = self.outgoing.try_send(WriterMessage::Message(message)) else { return };
        self.blocked.store(true, Ordering::Relaxed);
        // If the writer thread has ended, the process exits soon.
        let _ = self.outgoing.send(error.into_inner());
        self.blocked.store(false, Ordering::Relaxed);
    }

    /// Sends all waiting reports and lines.
    pub fn flush(&mut self) {
        self.send_starts();
        self.add_loaded_modules();
        if let Some(lines) = self.output.take() {
            self.send(FromJobd::Lines(lines));
        }
        if let Some(views) = self.views.take_due() {
            self.send(FromJobd::Views(views));
        }
    }

    /// The results of a job keep the modules that it has loaded, out of all that were sent.
    fn add_loaded_modules(&mut self) {
        if code::count() == self.loaded.len() {
            return;
        }
        for LoadedFile { origin, module, .. } in code::loaded() {
            if self.loaded.insert(origin)
                && let Some(module) = module
            {
                self.output.add_report(self.latest_start_us, 0, ReportKind::Loaded { module });
            }
        }
    }

    fn add_file_notes(&mut self, at_us: u64) {
        for (note, name) in self.file_notes.take_new() {
            let report = match note {
                FileNote::MissingFile => ReportKind::FileMissing { path: name },
                FileNote::MissingModule => ReportKind::ModuleMissing { module: name },
                FileNote::Written(file) if file.exists() => ReportKind::FileLeft { path: name },
                FileNote::Written(_) => continue,
            };
            self.add_report(at_us, 0, report);
        }
    }

    /// Adds what an instance shows of itself. Lines in its log tell which fields could not be read.
    pub fn add_view(&mut self, position: u32, at_us: u64, view: View) {
        for trouble in self.views.add(position, at_us, view) {
            self.output.add_system_line(at_us, position, &format!("[splayd] {trouble}"));
        }
    }

    /// Sends the usage of running instances, unless splayd is behind: the next report replaces this one.
    pub fn send_usage(&self, mut usage_of: impl FnMut(u32) -> Option<ResourceUsage>) {
        let running = self.instances.iter().filter(|(_, instance)| instance.started);
        let all: Vec<_> = running.filter_map(|(&at, _)| Some((at, usage_totals(&usage_of(at)?)))).collect();
        for part in all.chunks(USAGES_PER_MESSAGE) {
            let _ = self.outgoing.try_send(WriterMessage::Message(FromJobd::Usage(part.to_vec())));
        }
    }

    /// Sends everything that waits.
    pub fn finish(&mut self) {
        self.flush_with_traffic();
        self.flush_views();
    }

    /// Sends all views that wait.
    pub fn flush_views(&mut self) {
        if let Some(views) = self.views.take() {
            self.send(FromJobd::Views(views));
        }
    }

    fn flush_with_traffic(&mut self) {
        if let Some((at_us, sent)) = self.traffic.take() {
            self.output.add_report(at_us, 0, sent);
        }
        self.flush();
    }

    fn add_report(&mut self, at_us: u64, position: u32, report: ReportKind) {
        self.output.add_report(at_us, position, report);
        if self.output.is_full() {
            self.flush();
        }
    }

    pub fn add_warning(&mut self, at_us: u64, position: u32, text: String) {
        self.add_departure(at_us, position, Departure::warning(Cause::Program, text));
    }

    pub fn add_departure(&mut self, at_us: u64, position: u32, departure: Departure) {
        self.output.add_system_text(at_us, position, &format!("[splayd] {}", departure.labelled()));
        self.add_report(at_us, position, ReportKind::of_departure(departure));
    }

    /// Reports a log that has just reached its limit, and sends a block that is full.
    fn after_line(&mut self, at_us: u64, position: u32, result: LineResult) {
        if let LineResult::FirstOverLimit(reached) = result {
            let allowed = self.limits.max_log_bytes;
            self.report_limit(position, at_us, "max_log_bytes", (allowed, reached));
        }
        if self.output.is_full() {
            self.flush();
        }
    }

    fn report_limit(&self, position: u32, at_us: u64, limit: &str, figures: (u64, u64)) {
        let (allowed, reached) = figures;
        let limit = limit.to_owned();
        self.send(FromJobd::Limit(LimitReport { position, at_us, limit, allowed, reached, ended: 0 }));
    }

    /// Converts a report of the runtime into messages.
    pub fn handle_report(&mut self, Event { at, what }: Event) {
        match what {
            EventKind::Started { instance } => self.instance_started(instance, micros(at)),
            EventKind::Output { instance, stream, level, line } => {
                let kind = match (stream, level) {
                    (OutputStream::Err, _) => LineKind::Err,
                    (OutputStream::Out, 1) => LineKind::Debug,
                    (OutputStream::Out, 2) => LineKind::Notice,
                    (OutputStream::Out, 3) => LineKind::Warning,
                    (OutputStream::Out, 4) => LineKind::Error,
                    (OutputStream::Out, _) => LineKind::Out,
                };
                let result = self.output.add_line(micros(at), instance, kind, &line);
                self.after_line(micros(at), instance, result);
            }
            EventKind::ThreadDied { instance, error, message, cut, lives_on } => {
                let at = micros(at);
                if self.with_dead_threads.insert(instance) {
                    let line = message.lines().next().unwrap_or("");
                    let line = &line[..line.floor_char_boundary(ThreadDied::MAX_MESSAGE_BYTES)];
                    self.send(FromJobd::ThreadDied((instance, line.to_owned())));
                }
                let died = ReportKind::ThreadDied {
                    error: shortened(&error),
                    message: shortened(&message),
                    cut,
                    lives_on,
                };
                self.add_text(at, instance, &error, Some(died));
                if lives_on {
                    self.add_text(at, instance, INSTANCE_CONTINUES, None);
                    self.broken.insert(instance);
                }
                if cut {
                    let allowed = u64::from(self.limits.slice_milliseconds);
                    self.report_limit(instance, at, "slice_milliseconds", (allowed, allowed));
                }
            }
            EventKind::Viewed { instance, view } => self.add_view(instance, micros(at), *view),
            // Only local runs trace calls.
            EventKind::Call { .. } => {}
            EventKind::Violated { .. }
            | EventKind::Churn { .. }
            | EventKind::Fault { .. }
            | EventKind::Stopping { .. }
            | EventKind::WorkerBroke { .. } => unreachable!("only an engine emits it"),
            EventKind::Sent { rows } => {
                if let Some((at_us, sent)) = self.traffic.add(micros(at), rows) {
                    self.add_report(at_us, 0, sent);
                }
            }
            EventKind::Counted { kinds } => {
                for (kind, counts) in kinds.iter().filter(|(_, counts)| counts.on_links > 0) {
                    self.add_report(
                        micros(at),
                        0,
                        ReportKind::OnLinks { kind: kind.clone(), messages: counts.on_links },
                    );
                }
                self.ending_messages = kinds.into_iter().collect();
            }
            EventKind::Checked { instance, check } => self.handle_check(instance, micros(at), *check),
            EventKind::Measured { samples } => {
                for sample in samples {
                    self.add_sample(sample);
                }
            }
            EventKind::Layer { instance, layer } => {
                self.add_report(micros(at), instance, ReportKind::Layer { layer: *layer });
            }
            EventKind::Departure { instance, departure } => {
                self.add_departure(micros(at), instance, *departure)
            }
            EventKind::Seeded { instance, seed: ProgramSeed { bits } } => {
                self.add_report(micros(at), instance, ReportKind::Seeded { bits });
            }
            EventKind::Limit { instance, limit, allowed, reached } => {
                let at = micros(at);
                let text = format!("[splayd] {limit}: {allowed} allowed, {reached} refused");
                self.output.add_system_line(at, instance, &text);
                self.report_limit(instance, at, limit, (allowed, reached));
            }
            EventKind::Ended { instance, ending: reason, usage, .. } => {
                self.instance_ended(instance, micros(at), reason, &usage);
            }
        }
    }

    fn add_sample(&mut self, Sample { instance, at, name, value, key }: Sample) {
        let (at_us, sample) = (micros(at), SampleLine { name, value, key });
        let text = sample.to_string();
        let mut report = Some(ReportKind::Sample { name: sample.name, value, key: sample.key });
        let result = self.output.add_text(at_us, instance, (LineKind::Out, text.as_bytes()), &mut report);
        if result != LineResult::Stored {
            self.output.lose_sample(at_us, instance);
        }
        self.after_line(at_us, instance, result);
    }

    /// Adds the text of an error, line by line. Its report counts against the instance's limit through the first line.
    fn add_text(&mut self, at_us: u64, position: u32, text: &str, mut report: Option<ReportKind>) {
        for line in text.lines() {
            let result = self.output.add_text(at_us, position, (LineKind::Err, line.as_bytes()), &mut report);
            self.after_line(at_us, position, result);
        }
    }
}

/// Shortens a text for a report. The log has the whole text.
pub fn shortened(text: &str) -> String {
    const MAX_TEXT_BYTES: usize = 16 << 10;
    if text.len() <= MAX_TEXT_BYTES {
        return text.to_owned();
    }
    format!("{}...", &text[..text.floor_char_boundary(MAX_TEXT_BYTES)])
}

/// Converts the runtime's times.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

fn usage_totals(usage: &ResourceUsage) -> UsageTotals {
    UsageTotals {
        cpu_us: micros(usage.cpu),
        memory_bytes: usage.memory_bytes,
        sent_bytes: usage.sent_bytes,
        received_bytes: usage.received_bytes,
        calls_made: usage.calls_made,
        calls_served: usage.calls_served,
        thread_errors: usage.thread_errors,
        sent_messages: Some(usage.sent_messages),
        wire_bytes: Some(usage.wire_bytes),
    }
}
