//! Writes `instances/<n>.log`: the lines of each instance with seconds since the start of the run.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::Write;
use std::time::Duration;

use splay_report::event::{Event, EventKind};
use splay_report::{INSTANCE_CONTINUES, InstanceNumber};

use crate::reporter::{Reporter, ReporterError};
use crate::results::{Results, WriteError};
use crate::run_state::RunState;

/// Lines are written to the file when they have this many bytes ...
const FLUSH_BYTES: usize = 16 * 1024;

/// ... or after this time.
const FLUSH_EVERY: Duration = Duration::from_millis(500);

/// In a larger run, an instance that writes nothing and ends well gets no log file: creating a million of them would
/// take longer than the run.
const MAX_EMPTY_LOGS: u32 = 64;

/// Writes the logs of all instances. Files are opened for each write: thousands of instances need their file
/// descriptors for sockets.
pub struct InstanceLogs {
    results: Results,
    pending: BTreeMap<InstanceNumber, Vec<u8>>,
    /// By instance; see [`MAX_EMPTY_LOGS`].
    has_log: Vec<bool>,
    flush_at: Duration,
}

impl InstanceLogs {
    pub fn new(instances: u32, results: Results) -> InstanceLogs {
        let has_log = vec![instances <= MAX_EMPTY_LOGS; instances as usize];
        InstanceLogs { results, pending: BTreeMap::new(), has_log, flush_at: FLUSH_EVERY }
    }

    fn line(&mut self, instance: InstanceNumber, at: Duration, mark: &str, text: &[u8]) {
        let pending = self.pending.entry(instance).or_default();
        self.has_log[instance as usize - 1] = true;
        // Writing into memory cannot fail.
        let _ = write!(pending, "{:9.3} {mark}", at.as_secs_f64());
        pending.extend_from_slice(text);
        pending.push(b'\n');
    }

    fn lines(&mut self, instance: InstanceNumber, at: Duration, mark: &str, text: &str) {
        text.lines().for_each(|line| self.line(instance, at, mark, line.as_bytes()));
    }

    fn write_out(&mut self, instance: InstanceNumber) -> Result<(), ReporterError> {
        let pending = self.pending.remove(&instance).unwrap_or_default();
        let path = self.results.instance_log(instance);
        let file = OpenOptions::new().create(true).append(true).open(&path);
        let written = file.and_then(|mut file| file.write_all(&pending));
        written.map_err(|source| WriteError { path, source }.into())
    }

    fn write_out_all(&mut self) -> Result<(), ReporterError> {
        while let Some((&instance, _)) = self.pending.first_key_value() {
            self.write_out(instance)?;
        }
        Ok(())
    }
}

impl Reporter for InstanceLogs {
    fn on_event(&mut self, event: &Event) -> Result<(), ReporterError> {
        let at = event.at;
        match &event.what {
            EventKind::Output { instance, line, .. } => {
                self.line(*instance, at, "", line);
                if self.pending[instance].len() >= FLUSH_BYTES {
                    self.write_out(*instance)?;
                }
            }
            EventKind::ThreadDied { instance, error, lives_on, .. } => {
                self.lines(*instance, at, "! ", error);
                if *lives_on {
                    self.lines(*instance, at, "! ", INSTANCE_CONTINUES);
                }
            }
            EventKind::Viewed { instance, view } => {
                for problem in &view.troubles {
                    self.line(*instance, at, "! ", problem.to_string().as_bytes());
                }
            }
            EventKind::Ended { instance, ending, .. }
                if ending.failed() || self.has_log[*instance as usize - 1] =>
            {
                self.lines(*instance, at, "= ", &ending.to_string());
            }
            _ => {}
        }
        Ok(())
    }

    fn tick(&mut self, now: Duration, _run_state: &RunState) -> Result<(), ReporterError> {
        if now < self.flush_at {
            return Ok(());
        }
        self.flush_at = now + FLUSH_EVERY;
        self.write_out_all()
    }

    fn finish(&mut self, _run_state: &RunState) -> Result<(), ReporterError> {
        self.write_out_all()
    }
}
