//! Reports of an instance to its host besides its end: lines of output and limits.

use splay_drivers::system::file_system::FileSystem;
use splay_model::departure::{Cause, Departure};

use crate::host::{CallStep, Event, EventKind, OutputStream, Sample};
use crate::vm::ctx::Ctx;
use crate::vm::running::spending::HeldOutput;

/// A longer line is reported in parts, so that output without a newline does not grow without bound.
pub(in crate::vm) const MAX_LINE_BYTES: usize = 1 << 20;

/// Samples of a worker that wait at most for its next pause.
const MAX_WAITING_SAMPLES: usize = 1000;

impl Ctx {
    /// Whether its program has been killed at a step, so that nothing it does counts. Its global conditions outlive it.
    pub(crate) fn is_muted(&self) -> bool {
        self.killed.get() && !self.totals.checks.is_judging.get()
    }

    /// Sends a report to the host.
    pub fn report(&self, report: Event) {
        if !self.is_muted() {
            (self.setup.sink.borrow_mut())(report);
        }
    }

    /// Warns of something that the program does, once for each topic in a worker.
    #[cold]
    pub(crate) fn warn(&self, topic: &str, text: impl FnOnce() -> String) {
        self.depart(topic, || Departure::warning(Cause::Program, text()));
    }

    /// Reports a departure, once for each topic in a worker.
    #[cold]
    pub fn depart(&self, topic: &str, departure: impl FnOnce() -> Departure) {
        if self.totals.is_new_topic(topic) {
            let (instance, at) = (self.number, self.driver.borrow().wall());
            self.report(Event {
                at,
                what: EventKind::Departure { instance, departure: Box::new(departure()) },
            });
        }
    }

    /// Warns if a run on real sockets syncs files in memory, which is about a hundred times faster than on a disk.
    pub fn warn_if_in_memory(&self, synced: FileSystem) {
        if synced.is_memory() && self.job.is_some() && !self.driver().is_virtual() {
            self.warn("files in memory", || {
                format!(
                    "the program syncs files in memory ({synced}), so its commits look faster than on a disk"
                )
            });
        }
    }

    /// Reports a step of a remote call if calls are traced.
    pub fn report_call(&self, number: u64, step: CallStep) {
        let (instance, at) = (self.number, self.driver.borrow().wall());
        self.report(Event { at, what: EventKind::Call { instance, number, step } });
    }

    /// Adds a sample to those that the worker reports together.
    pub fn add_sample(&self, sample: Sample) {
        if self.killed.get() {
            return;
        }
        if self.is_charged.get() {
            return self.hold(HeldOutput::Sample(sample));
        }
        self.collect_sample(sample);
    }

    pub(in crate::vm) fn collect_sample(&self, sample: Sample) {
        let mut waiting = self.totals.samples.borrow_mut();
        waiting.push(sample);
        if waiting.len() >= MAX_WAITING_SAMPLES {
            drop(waiting);
            self.totals.report_samples(&mut *self.setup.sink.borrow_mut());
        }
    }

    /// Writes bytes to one of the instance's streams; whole lines are reported.
    pub fn write(&self, stream: OutputStream, bytes: &[u8]) {
        if self.rare.get().is_none()
            && let Some((b'\n', lines)) = bytes.split_last()
        {
            // Whole lines need no buffer.
            return lines
                .split(|byte| *byte == b'\n')
                .for_each(|line| self.report_line(stream, line.to_vec()));
        }
        if !self.rare().evaluations.borrow().is_empty() && self.evaluation_writes(stream, bytes) {
            return;
        }
        let mut partial = self.rare().partial_lines.borrow_mut();
        let buffer = &mut partial[usize::from(stream == OutputStream::Err)];
        let mut rest = bytes;
        while let Some(end) = memchr::memchr(b'\n', rest) {
            buffer.extend_from_slice(&rest[..end]);
            let line = std::mem::take(buffer);
            self.report_line(stream, line);
            rest = &rest[end + 1..];
        }
        buffer.extend_from_slice(rest);
        if buffer.len() > MAX_LINE_BYTES {
            let line = std::mem::take(buffer);
            self.report_line(stream, line);
        }
    }

    fn report_line(&self, stream: OutputStream, line: Vec<u8>) {
        let level = self.level.get();
        if self.is_charged.get() {
            return self.hold(HeldOutput::Line { stream, level, line });
        }
        let (instance, at) = (self.number, self.driver.borrow().wall());
        self.report(Event { at, what: EventKind::Output { instance, stream, level, line } });
    }

    /// Reports that a limit refused something. Reports each limit once, because programs may retry without
    /// end.
    #[cold]
    pub fn limit_met(&self, limit: &'static str, allowed: u64, reached: u64) {
        if self.rare().reported_limits.borrow().contains(&limit) {
            return;
        }
        self.rare().reported_limits.borrow_mut().push(limit);
        let (instance, at) = (self.number, self.driver.borrow().wall());
        self.report(Event { at, what: EventKind::Limit { instance, limit, allowed, reached } });
    }

    /// Reports output without a final newline.
    pub(in crate::vm) fn flush(&self) {
        let Some(rare) = self.rare.get() else { return };
        for (index, stream) in [OutputStream::Out, OutputStream::Err].into_iter().enumerate() {
            if !rare.partial_lines.borrow()[index].is_empty() {
                self.write(stream, b"\n");
            }
        }
    }
}
