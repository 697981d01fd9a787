//! The interface of reporters. Each reporter of a run receives every event; none knows another.

use std::time::Duration;

use splay_model::departure::Departure;
use splay_report::event::Event;

use crate::results::WriteError;
use crate::run_state::RunState;

#[derive(Debug)]
pub enum ReporterError {
    /// The reader of the command's output is gone.
    OutputClosed,
    Results(WriteError),
}

impl From<WriteError> for ReporterError {
    fn from(failure: WriteError) -> Self {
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

    /// Called after `finish`, once the engine has printed its own statistics.
    fn print_verdict(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        Ok(())
    }
}

/// Finds departures in a run's events. The sink publishes each one right after the event that revealed it, so it keeps its
/// place among the terminal's buffered lines.
pub trait Watcher: Send {
    fn watch(&mut self, event: &Event) -> Vec<Departure>;

    /// The departures that only the end of a successful run shows.
    fn conclude(&self) -> Vec<Departure> {
        Vec::new()
    }
}
