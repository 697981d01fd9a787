//! counters.csv: what all instances together did in each second.

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::time::Duration;

use csv::Writer;
use splay_protocol::api::JobCounters;
use splay_runtime::worker::WorkerLoad;

use super::reporter::{Reporter, ReporterError};
use crate::failure::Failure;
use crate::report::event::{Event, rounded_seconds};
use crate::report::results::Results;
use crate::report::run_state::RunState;

/// Name of the file.
pub const NAME: &str = "counters.csv";

/// Interval of the rows of a run over real sockets.
const INTERVAL: Duration = Duration::from_secs(1);

/// Columns of the file.
pub const COLUMNS: &str = "seconds,live,messages,bytes,calls,drops,cpu_seconds";

/// Counters since the start of a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    pub load: WorkerLoad,
    /// `None`: nobody can count them.
    pub drops: Option<u64>,
    pub processor: Duration,
}

pub struct Counters {
    file: Writer<BufWriter<File>>,
    results: Results,
    last: Totals,
}

impl Counters {
    pub fn create(results: &Results) -> Result<Counters, Failure> {
        let file = Writer::from_writer(results.open(NAME)?);
        let mut counters = Counters { file, results: results.clone(), last: Totals::default() };
        let heading = counters.file.write_record(COLUMNS.split(','));
        counters.check(heading)?;
        Ok(counters)
    }

    /// Adds a row with the differences to the one before.
    pub fn add(&mut self, at: Duration, live: usize, now: Totals) -> Result<(), Failure> {
        let before = std::mem::replace(&mut self.last, now);
        let written = self.file.serialize((
            rounded_seconds(at).to_string(),
            live,
            now.load.messages - before.load.messages,
            now.load.sent_bytes - before.load.sent_bytes,
            now.load.calls - before.load.calls,
            now.drops.map(|drops| drops - before.drops.unwrap_or_default()),
            rounded_seconds(now.processor.saturating_sub(before.processor)).to_string(),
        ));
        self.check(written)
    }

    pub fn finish(&mut self) -> Result<(), Failure> {
        let flushed = self.file.flush().map_err(csv::Error::from);
        self.check(flushed)
    }

    fn check(&self, written: Result<(), csv::Error>) -> Result<(), Failure> {
        let path = || self.results.folder().join(NAME);
        written.map_err(|source| Failure::Write { path: path(), source: source.into() })
    }
}

/// Writes the counters of a run over real sockets.
pub struct RunCounters {
    counters: Counters,
    /// Asks the workers.
    load: Box<dyn Fn() -> WorkerLoad + Send>,
    next: Duration,
}

impl RunCounters {
    pub fn create(
        results: &Results,
        load: impl Fn() -> WorkerLoad + Send + 'static,
    ) -> Result<RunCounters, Failure> {
        Ok(RunCounters { counters: Counters::create(results)?, load: Box::new(load), next: INTERVAL })
    }

    fn add(&mut self, at: Duration, run_state: &RunState) -> Result<(), Failure> {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
        let processor = Duration::new(time.tv_sec as u64, time.tv_nsec as u32);
        self.counters.add(at, run_state.up() as usize, Totals { load: (self.load)(), drops: None, processor })
    }
}

impl Reporter for RunCounters {
    fn on_event(&mut self, _event: &Event) -> Result<(), ReporterError> {
        Ok(())
    }

    fn tick(&mut self, now: Duration, run_state: &RunState) -> Result<(), ReporterError> {
        while now >= self.next {
            self.add(self.next, run_state)?;
            self.next += INTERVAL;
        }
        Ok(())
    }

    fn finish(&mut self, run_state: &RunState) -> Result<(), ReporterError> {
        self.add(run_state.latest(), run_state)?;
        Ok(self.counters.finish()?)
    }
}

/// Writes the counters of a job whose last instance has ended after `duration` seconds. The
/// controller cannot count lost datagrams.
pub fn write_of_job(folder: &Path, rows: &[JobCounters], duration: f64) -> Result<(), Failure> {
    if rows.is_empty() {
        return Ok(());
    }
    // Splayds count whole seconds, and a job with churn outlasts its instances. All of that is the last row.
    let (whole, later) = rows.split_at(rows.partition_point(|row| f64::from(row.seconds) < duration));
    let mut rest =
        JobCounters { seconds: u32::MAX, live: 0, messages: 0, bytes: 0, calls: 0, cpu_seconds: 0.0 };
    for row in later {
        rest.messages += row.messages;
        rest.bytes += row.bytes;
        rest.calls += row.calls;
        rest.cpu_seconds += row.cpu_seconds;
    }
    let path = folder.join(NAME);
    let write = || -> Result<(), csv::Error> {
        let mut table = Writer::from_path(&path)?;
        table.write_record(COLUMNS.split(','))?;
        for row in whole.iter().chain([&rest]) {
            let drops: Option<u64> = None;
            table.serialize((
                f64::from(row.seconds).min((duration * 1e6).round() / 1e6).to_string(),
                row.live,
                row.messages,
                row.bytes,
                row.calls,
                drops,
                row.cpu_seconds,
            ))?;
        }
        Ok(table.flush()?)
    };
    write().map_err(|error| Failure::Write { path: path.clone(), source: error.into() })
}
