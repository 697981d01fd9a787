//! Writes events.jsonl: each event is a JSON object on a line.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::time::Duration;

use splay_model::departure::Severity;
use splay_report::event::{Event, EventKind};

use crate::reporter::{Reporter, ReporterError};
use crate::results::{Results, WriteError};
use crate::run_state::RunState;

const FILE_NAME: &str = "events.jsonl";

const FLUSH_EVERY: Duration = Duration::from_millis(500);

pub struct EventLog {
    file: BufWriter<File>,
    path: PathBuf,
    flush_at: Duration,
}

impl EventLog {
    pub fn create(results: &Results) -> Result<EventLog, WriteError> {
        let path = results.folder().join(FILE_NAME);
        Ok(EventLog { file: results.open(FILE_NAME)?, path, flush_at: FLUSH_EVERY })
    }

    fn write_error(&self, source: std::io::Error) -> ReporterError {
        WriteError { path: self.path.clone(), source }.into()
    }
}

impl Reporter for EventLog {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        if let EventKind::Viewed { .. }
        | EventKind::Checked { .. }
        | EventKind::Measured { .. }
        | EventKind::Counted { .. }
        | EventKind::Layer { .. }
        | EventKind::Seeded { .. }
        | EventKind::Sent { .. }
        | EventKind::Call { .. } = event.what
        {
            return Ok(());
        }
        if let EventKind::Departure { departure, .. } = &event.what
            && departure.severity == Severity::Note
        {
            return Ok(());
        }
        serde_json::to_writer(&mut self.file, event)
            .map_err(std::io::Error::from)
            .and_then(|()| self.file.write_all(b"\n"))
            .map_err(|error| self.write_error(error))
    }

    fn tick(&mut self, now: Duration, _run_state: &RunState) -> Result<(), ReporterError> {
        if now < self.flush_at {
            return Ok(());
        }
        self.flush_at = now + FLUSH_EVERY;
        self.file.flush().map_err(|error| self.write_error(error))
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        self.file.flush().map_err(|error| self.write_error(error))
    }
}
