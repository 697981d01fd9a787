//! The interface of reporters, and the set of all reporters of a run. Each reporter receives every event;
//! none knows another.

use std::path::Path;
use std::time::Duration;

use indicatif::ProgressBar;
use jiff::Timestamp;
use splay_model::Node;

use super::{event_log, logs, perfetto, progress, samples, summary, terminal, views};
use crate::failure::Failure;
use crate::input::instance_set::InstanceSet;
use crate::report::event::Event;
use crate::report::options::Options;
use crate::report::results::Results;
use crate::report::run_state::RunState;

#[derive(Debug)]
pub enum ReporterError {
    /// The reader of the command's output is gone.
    OutputClosed,
    Results(Failure),
}

impl From<Failure> for ReporterError {
    fn from(failure: Failure) -> Self {
        ReporterError::Results(failure)
    }
}

/// Receives the events of a run.
pub trait Reporter: Send {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError>;

    /// No event is waiting: buffered output can be written.
    fn caught_up(&mut self) -> Result<(), ReporterError> {
        Ok(())
    }

    /// Called about every 100 ms.
    fn tick(&mut self, _now: Duration, _run_state: &RunState) -> Result<(), ReporterError> {
        Ok(())
    }

    /// Called once at the end of the run.
    fn finish(&mut self, run_state: &RunState) -> Result<(), ReporterError>;
}

/// Selects the output on the terminal.
#[derive(Debug, Clone)]
pub struct OutputStyle {
    pub verbosity: terminal::Verbosity,
    /// Instances whose lines are shown; `None`: all.
    pub only: Option<InstanceSet>,
    pub progress: bool,
}

pub struct Reporters {
    all: Vec<Box<dyn Reporter>>,
    bar: Option<ProgressBar>,
}

impl Reporters {
    pub fn new(
        style: OutputStyle,
        options: &Options,
        started: Timestamp,
        results: &Results,
    ) -> Result<Reporters, Failure> {
        let bar = if style.progress { progress::bar() } else { None };
        let mut all: Vec<Box<dyn Reporter>> = vec![
            Box::new(logs::InstanceLogs::new(options.instances, results.clone())),
            Box::new(event_log::EventLog::create(results)?),
            Box::new(summary::SummaryFiles::new(options.clone(), started, results.clone())),
            Box::new(views::ViewFile::new(options.clone(), results.clone())),
            Box::new(samples::SampleFile::new(results.clone(), options.clone())),
        ];
        if let (Some(bar), None) = (&bar, &options.simulation) {
            all.push(Box::new(progress::Progress::new(bar.clone())));
        }
        let shown = bar.clone();
        all.push(Box::new(terminal::Terminal::new(style, options, results.folder(), bar)));
        Ok(Reporters { all, bar: shown })
    }

    pub fn bar(&self) -> Option<&ProgressBar> {
        self.bar.as_ref()
    }

    /// Adds a reporter that only some runs have.
    pub fn add(&mut self, reporter: impl Reporter + 'static) {
        self.all.push(Box::new(reporter));
    }

    /// Adds a trace for Perfetto.
    pub fn add_trace(&mut self, path: &Path, nodes: &[Node]) -> Result<(), Failure> {
        self.all.push(Box::new(perfetto::Perfetto::create(path, nodes)?));
        Ok(())
    }

    pub fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        self.each(|reporter| reporter.on_event(event))
    }

    pub fn caught_up(&mut self) -> Result<(), ReporterError> {
        self.each(|reporter| reporter.caught_up())
    }

    pub fn tick(&mut self, now: Duration, run_state: &RunState) -> Result<(), ReporterError> {
        self.each(|reporter| reporter.tick(now, run_state))
    }

    pub fn finish(&mut self, run_state: &RunState) -> Result<(), Failure> {
        match self.each(|reporter| reporter.finish(run_state)) {
            Err(ReporterError::Results(failure)) => Err(failure),
            // The results contain the summary even if nobody read the output.
            Err(ReporterError::OutputClosed) | Ok(()) => Ok(()),
        }
    }

    /// Calls every reporter, also after an error, and returns the first error.
    fn each(
        &mut self,
        mut tell: impl FnMut(&mut dyn Reporter) -> Result<(), ReporterError>,
    ) -> Result<(), ReporterError> {
        let mut first = Ok(());
        for reporter in &mut self.all {
            let result = tell(reporter.as_mut());
            first = first.and(result);
        }
        first
    }
}
