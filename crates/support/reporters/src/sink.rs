//! The one place where the events of a run arrive, whichever engine runs it. The sink keeps the run's state, passes each event
//! to the reporters, decides when the run has to stop, and judges the checks that need the complete run.

use std::time::Duration;

use indicatif::ProgressBar;
use jiff::Timestamp;
use splay_model::departure::{Departure, Severity};
use splay_report::event::{Event, EventKind, StopCause};
use splay_report::{EndReason, Engine, ResourceUsage, RunDescription};

use crate::check_results::Violation;
use crate::event_log::EventLog;
use crate::history_files::HistoryFiles;
use crate::log_limit::LogLimit;
use crate::logs::InstanceLogs;
use crate::progress::{self, Progress};
use crate::reporter::{Reporter, ReporterError, Watcher};
use crate::results::{Results, WriteError};
use crate::run_state::{JobOutcome, RunState};
use crate::samples::SampleFile;
use crate::script_audit::ScriptAudit;
use crate::summary::SummaryFiles;
use crate::terminal::{OutputStyle, Terminal};
use crate::traffic::TrafficFile;

pub struct RunSink {
    state: RunState,
    reporters: Vec<Box<dyn Reporter>>,
    watchers: Vec<Box<dyn Watcher>>,
    audit: Option<ScriptAudit>,
    log_limit: Option<LogLimit>,
    bar: Option<ProgressBar>,
    check_time: Duration,
    wanted_stop: Option<StopCause>,
    /// The first file that could not be written.
    failure: Option<WriteError>,
}

impl RunSink {
    /// A sink without reporters. `check_time` is the time for the check of each history.
    pub fn new(state: RunState, check_time: Duration) -> RunSink {
        RunSink {
            state,
            reporters: Vec::new(),
            watchers: Vec::new(),
            audit: None,
            log_limit: None,
            bar: None,
            check_time,
            wanted_stop: None,
            failure: None,
        }
    }

    /// A sink that prints the run and writes its results folder.
    pub fn open(
        run: &RunDescription,
        style: OutputStyle,
        started: Timestamp,
        results: &Results,
    ) -> Result<RunSink, WriteError> {
        let mut sink = RunSink::new(RunState::of(run), run.check_time);
        let bar = if style.progress { progress::bar() } else { None };
        sink.add(InstanceLogs::new(run.instances, results.clone()));
        sink.add(EventLog::create(results)?);
        sink.add(HistoryFiles(results.clone()));
        sink.add(SummaryFiles::new(run.clone(), started, results.clone()));
        sink.add(SampleFile::new(results.clone(), run.clone()));
        sink.add(TrafficFile::new(results.clone()));
        // A simulation has other things to say about its progress.
        if let Some(bar) = &bar
            && run.engine != Engine::Simulator
        {
            sink.add(Progress::new(bar.clone()));
        }
        sink.add(Terminal::new(style, run, results.folder(), bar.clone()));
        sink.bar = bar;
        Ok(sink)
    }

    pub fn add(&mut self, reporter: impl Reporter + 'static) {
        self.reporters.push(Box::new(reporter));
    }

    /// Adds a reporter whose warnings at the end of the run belong in the summary.
    pub fn add_first(&mut self, reporter: impl Reporter + 'static) {
        self.reporters.insert(0, Box::new(reporter));
    }

    pub fn add_watcher(&mut self, watcher: impl Watcher + 'static) {
        self.watchers.push(Box::new(watcher));
    }

    /// Makes the run report the rules of its scripts that have had no effect.
    pub fn set_audit(&mut self, audit: Option<ScriptAudit>) {
        self.audit = audit;
    }

    /// Limits what each instance can print, as a testbed does.
    pub fn limit_logs(&mut self, max_bytes: u64) {
        self.log_limit = Some(LogLimit::new(max_bytes));
    }

    pub fn state(&self) -> &RunState {
        &self.state
    }

    pub fn bar(&self) -> Option<&ProgressBar> {
        self.bar.as_ref()
    }

    pub fn publish(&mut self, event: &Event) {
        // Each worker warns by itself.
        if let EventKind::Departure { departure, .. } = &event.what
            && self.state.departures().contains(departure)
        {
            return;
        }
        if self.log_limit.as_mut().is_some_and(|limit| !limit.admits(&event.what)) {
            return;
        }
        self.state.apply(event);
        if let Some(audit) = &mut self.audit {
            audit.apply(event);
        }
        self.tell_reporters(|reporter, _| reporter.on_event(event));
        if let EventKind::Violated { .. } = event.what {
            self.wanted_stop.get_or_insert(StopCause::Violated);
        }
        for index in 0..self.watchers.len() {
            for departure in self.watchers[index].watch(event) {
                if departure.severity == Severity::Flaw {
                    self.wanted_stop.get_or_insert(StopCause::Refused);
                }
                self.depart(departure);
            }
        }
    }

    pub fn set_wrote_files(&mut self, wrote_files: bool) {
        self.state.wrote_files = Some(wrote_files);
    }

    /// Records a departure that the engine has found, and that concerns no single instance.
    pub fn depart(&mut self, departure: Departure) {
        let what = EventKind::Departure { instance: 0, departure: Box::new(departure) };
        self.publish(&Event { at: self.state.latest(), what });
    }

    /// Why the engine has to stop its instances: a check is violated, a watcher has found a flaw, or the run's output or results would be lost.
    pub fn wanted_stop(&self) -> Option<StopCause> {
        self.wanted_stop
    }

    /// Records that the engine stops all instances. Only the first cause counts: returns false for a later one.
    pub fn stop(&mut self, cause: StopCause, at: Duration) -> bool {
        let is_first = self.state.cause().is_none();
        if is_first {
            self.publish(&Event { at, what: EventKind::Stopping { cause } });
        }
        is_first
    }

    /// Ends the instances whose end the engine can no longer report.
    pub fn end_unfinished(&mut self, ending: &EndReason, at: Duration) {
        for instance in self.state.unfinished() {
            let what = EventKind::Ended {
                instance,
                ending: ending.clone(),
                usage: ResourceUsage::default(),
                drawn: 0,
            };
            self.publish(&Event { at, what });
        }
    }

    /// No event is waiting, so buffered output can be written.
    pub fn caught_up(&mut self) {
        self.tell_reporters(|reporter, _| reporter.caught_up());
    }

    /// Call this about every 100 ms.
    pub fn tick(&mut self, now: Duration) {
        self.tell_reporters(|reporter, state| reporter.tick(now, state));
    }

    /// Stops the run, because a file of its results cannot be written.
    pub fn fail(&mut self, error: WriteError) {
        self.failure.get_or_insert(error);
        self.wanted_stop.get_or_insert(StopCause::ResultsFailed);
    }

    /// Like [`RunSink::finish`], for a run on a testbed.
    pub fn finish_job(&mut self, outcome: JobOutcome) -> Result<u8, WriteError> {
        self.state.set_job(outcome);
        self.finish()
    }

    /// Ends the run's output and results. Returns its exit status.
    pub fn finish(&mut self) -> Result<u8, WriteError> {
        let status = self.write_results();
        self.print_verdict();
        status
    }

    pub fn print_verdict(&mut self) {
        self.tell_reporters(|reporter, state| reporter.print_verdict(state));
    }

    /// Judges the checks that need the complete run, and writes the remaining files. Returns the run's exit status.
    pub fn write_results(&mut self) -> Result<u8, WriteError> {
        let found = self.state.conclude(self.check_time).to_vec();
        for Violation { at, instance, name, message, .. } in found {
            self.publish(&Event { at, what: EventKind::Violated { instance, name, message } });
        }
        let mut departures = self.state.closing_departures();
        departures.extend(self.log_limit.as_ref().and_then(LogLimit::departure));
        // A run that has failed doesn't look as if it had survived its faults, and its early end explains the
        // unused rules.
        if self.state.status() == 0 {
            departures.extend(self.conclude_audit());
            departures.extend(self.watchers.iter().flat_map(|watcher| watcher.conclude()));
        }
        for departure in departures {
            self.depart(departure);
        }
        self.tell_reporters(|reporter, state| reporter.finish(state));
        match self.failure.take() {
            Some(error) => Err(error),
            None => Ok(self.state.status()),
        }
    }

    /// The rules of the run's scripts that have had no effect. Only the first call finds any.
    pub fn conclude_audit(&mut self) -> Vec<Departure> {
        self.audit.take().map_or(Vec::new(), |audit| audit.conclude(self.state.latest()))
    }

    /// Calls every reporter, even after one has failed: the results are complete although nobody reads the output.
    fn tell_reporters(&mut self, tell: impl Fn(&mut dyn Reporter, &RunState) -> Result<(), ReporterError>) {
        for index in 0..self.reporters.len() {
            match tell(self.reporters[index].as_mut(), &self.state) {
                Ok(()) => {}
                Err(ReporterError::Results(error)) => self.fail(error),
                Err(ReporterError::OutputClosed) => {
                    self.wanted_stop.get_or_insert(StopCause::OutputClosed);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use splay_report::CheckReport;
    use splay_report::checks::{CheckKind, CheckStage, Gap};

    const AT: Duration = Duration::from_secs(1);

    fn sink_with(what: EventKind) -> RunSink {
        let mut sink = RunSink::new(RunState::new(1), AT);
        sink.publish(&Event { at: AT, what });
        sink
    }

    #[test]
    fn a_violation_stops_the_run_once() {
        let (name, message) = (String::new(), String::new());
        let mut sink = sink_with(EventKind::Violated { instance: Some(1), name, message });
        assert_eq!(sink.wanted_stop(), Some(StopCause::Violated));
        assert!(sink.stop(StopCause::Violated, AT));
        assert!(!sink.stop(StopCause::TimeLimit, AT));
        assert_eq!(sink.finish().unwrap(), 1);
    }

    #[test]
    fn only_a_flaw_changes_the_exit_status() {
        use splay_model::departure::Cause;
        for (severity, status) in [(Severity::Note, 0), (Severity::Warning, 0), (Severity::Flaw, 16)] {
            let mut sink = sink_with(EventKind::Started { instance: 1 });
            sink.depart(Departure::new(severity, Cause::Machine, "it stalled"));
            assert_eq!(sink.finish().unwrap(), status);
        }
    }

    #[test]
    fn an_unwritable_file_stops_the_run_and_fails_it() {
        let mut sink = sink_with(EventKind::Started { instance: 1 });
        assert_eq!(sink.wanted_stop(), None);
        sink.fail(WriteError { path: "samples.csv".into(), source: io::ErrorKind::StorageFull.into() });
        assert_eq!(sink.wanted_stop(), Some(StopCause::ResultsFailed));
        assert!(sink.finish().unwrap_err().path.ends_with("samples.csv"));
    }

    #[test]
    fn a_job_that_lacks_reports_is_not_blamed_for_an_unreached_state() {
        let status = |outcome| {
            let (kind, stage) = (CheckKind::Reachable, CheckStage::Registered);
            let check = Box::new(CheckReport::Stage { name: "repaired".into(), kind, stage });
            sink_with(EventKind::Checked { instance: 1, check }).finish_job(outcome).unwrap()
        };
        assert_eq!(status(JobOutcome::default()), 1);
        assert_eq!(
            status(JobOutcome { end: Some(Gap::MissingReports), status: 16, ..JobOutcome::default() }),
            16
        );
    }
}
