//! counters.csv: what all instances together did in each second.

use std::fs::File;
use std::io::BufWriter;
use std::time::Duration;

use csv::Writer;
use splay_report::WorkerLoad;
use splay_report::event::{Event, rounded_seconds};

use crate::reporter::{Reporter, ReporterError};
use crate::results::{Results, WriteError};
use crate::run_state::RunState;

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
    pub fn create(results: &Results) -> Result<Counters, WriteError> {
        let file = Writer::from_writer(results.open(NAME)?);
        let mut counters = Counters { file, results: results.clone(), last: Totals::default() };
        let heading = counters.file.write_record(COLUMNS.split(','));
        counters.check(heading)?;
        Ok(counters)
    }

    /// Adds a row with the differences to the one before.
    pub fn add(&mut self, at: Duration, live: usize, now: Totals) -> Result<(), WriteError> {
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

    pub fn finish(&mut self) -> Result<(), WriteError> {
        let flushed = self.file.flush().map_err(csv::Error::from);
        self.check(flushed)
    }

    fn check(&self, written: Result<(), csv::Error>) -> Result<(), WriteError> {
        let path = || self.results.folder().join(NAME);
        written.map_err(|source| WriteError { path: path(), source: source.into() })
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
    ) -> Result<RunCounters, WriteError> {
        Ok(RunCounters { counters: Counters::create(results)?, load: Box::new(load), next: INTERVAL })
    }

    fn add(&mut self, at: Duration, run_state: &RunState) -> Result<(), WriteError> {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
        let processor = Duration::new(time.tv_sec as u64, time.tv_nsec as u32);
        self.counters.add(
            at,
            run_state.live() as usize,
            Totals { load: (self.load)(), drops: None, processor },
        )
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
