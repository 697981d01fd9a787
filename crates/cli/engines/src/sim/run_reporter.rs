//! Hands the reports of a simulated run to its sink. The thread that simulates shares it with the
//! thread that handles signals, which writes the results if the simulation does not stop.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_model::departure::Departure;
use splay_model::quantity::short_duration_text;
use splay_model::scenario::ScenarioReport;
use splay_model::seed::Seed;
use splay_report::EndReason;
use splay_report::event::{Event, EventKind, StopCause, rounded_seconds};
use splay_reporters::RunSink;
use splay_reporters::counters::{Counters, Totals};
use splay_reporters::results::{Results, WriteError};
use splay_reporters::run_state::RunState;
use splay_runtime::worker::WorkerLoad;
use splay_simulator::simulation::Sample;
use splay_simulator::{EPOCH, Simulation};

use super::spec::SimSpec;
use crate::report::source_errors::ProgramSources;

/// Interval of updates of the progress line and of log files.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// The content of simulation.json.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SimulationFile {
    seed: Seed,
    pub recording: String,
    /// Hash of the samples, and of what `math.random` gave.
    pub results: String,
    pub entries: u64,
    pub virtual_seconds: f64,
    start_seconds: f64,
    pub real_seconds: f64,
    pub messages: u64,
    message_bytes: u64,
    drops: u64,
    calls: u64,
    /// The last line that instance 1 printed.
    pub last_line: String,
    /// The mean of each measure.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub means: BTreeMap<String, f64>,
    /// The number of samples behind each mean.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub counts: BTreeMap<String, usize>,
    /// The means that leave out requests which failed or never finished.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub of_successes: BTreeSet<String>,
}

pub const SIMULATION: &str = "simulation.json";

/// Reports of the instances that have not been handled.
pub type ReportQueue = Arc<Mutex<VecDeque<Event>>>;

/// Returns a function that appends reports to a queue.
pub fn append_to(reports: &ReportQueue) -> impl FnMut(Event) + 'static {
    let reports = reports.clone();
    move |report| reports.lock().unwrap_or_else(PoisonError::into_inner).push_back(report)
}

/// State of the simulation at the last update.
#[derive(Debug, Clone, Copy, Default)]
struct Snapshot {
    sample: Sample,
    entries: u64,
    hash: u128,
    results_hash: u128,
}

impl Snapshot {
    fn of(simulation: &Simulation) -> Snapshot {
        let (entries, hash) = simulation.fingerprint();
        Snapshot { sample: simulation.sample(), entries, hash, results_hash: simulation.results_hash() }
    }
}

/// The sink of a simulated run, and the files that only a simulation has.
pub struct RunReporter {
    spec: SimSpec,
    results: Results,
    sources: ProgramSources,
    sink: RunSink,
    counters: Counters,
    reports: ReportQueue,
    begun: Instant,
    start_time: Duration,
    next_tick: Duration,
    snapshot: Snapshot,
    finished: bool,
    last_line: Vec<u8>,
}

/// Locks the reporter. It stays valid if another thread panics.
pub fn lock(run: &Mutex<RunReporter>) -> MutexGuard<'_, RunReporter> {
    run.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RunReporter {
    pub fn new(
        spec: &SimSpec,
        results: &Results,
        sources: ProgramSources,
        sink: RunSink,
    ) -> Result<RunReporter, Failure> {
        Ok(RunReporter {
            sources,
            sink,
            counters: Counters::create(results)?,
            spec: spec.clone(),
            results: results.clone(),
            reports: ReportQueue::default(),
            begun: Instant::now(),
            start_time: Duration::ZERO,
            next_tick: REPORT_INTERVAL,
            snapshot: Snapshot::default(),
            finished: false,
            last_line: Vec::new(),
        })
    }

    /// The simulation appends its reports to this queue.
    pub fn reports(&self) -> ReportQueue {
        self.reports.clone()
    }

    /// Takes over the queue of a simulation that has begun, and handles what it has reported so far.
    pub fn catch_up(&mut self, queue: ReportQueue, reported: Vec<(Vec<ScenarioReport>, VecDeque<Event>)>) {
        self.reports = queue;
        for (scenario, reports) in reported {
            *self.reports.lock().unwrap_or_else(PoisonError::into_inner) = reports;
            self.take_reports(scenario);
        }
    }

    pub fn run_state(&self) -> &RunState {
        self.sink.state()
    }

    /// Records the time that the start of all instances took.
    pub fn set_started(&mut self) {
        self.start_time = self.begun.elapsed();
    }

    /// Passes new reports to the sink. Returns why the run has to stop, if it does.
    pub fn handle_reports(&mut self, simulation: &mut Simulation) -> Option<StopCause> {
        self.take_reports(simulation.take_scenario_reports());
        let now = self.begun.elapsed();
        if now >= self.next_tick {
            self.next_tick = now + REPORT_INTERVAL;
            self.snapshot = Snapshot::of(simulation);
            self.sink.caught_up();
            self.sink.tick(now);
            if let Err(error) = self.count(&simulation.take_samples()) {
                self.sink.fail(error);
            }
            self.show(simulation, now);
        }
        self.sink.wanted_stop()
    }

    fn take_reports(&mut self, scenario: Vec<ScenarioReport>) {
        let mut scenario = scenario.into_iter().peekable();
        loop {
            let report = self.reports.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
            let event = report.map(|report| self.sources.annotate_report(report).for_reporters(EPOCH));
            // Churn and faults come before the events that they cause.
            let until = event.as_ref().map_or(Duration::MAX, |event| event.at);
            while let Some(report) = scenario.next_if(|report| report.at <= until) {
                self.sink.publish(&report.into());
            }
            let Some(event) = event else { return };
            self.sink.publish(&event);
            if let EventKind::Output { instance: 1, line, .. } = event.what {
                self.last_line = line;
            }
        }
    }

    fn show(&self, simulation: &mut Simulation, real: Duration) {
        let Some(bar) = self.sink.bar() else { return };
        let (at, up) = (simulation.now(), self.run_state().up());
        let waiting = simulation.unstarted() + simulation.worker().unbegun() as u32;
        bar.set_message(match self.run_state().cause() {
            Some(cause) => format!("stopping ({cause}), {up} up"),
            None if waiting > 0 && self.spec.common.churn.is_none() => format!(
                "{} of {} started",
                self.run_state().total().saturating_sub(waiting),
                self.run_state().total()
            ),
            None => format!(
                "{:.1} s of virtual time, {:.1} times real time, {:.0} entries/s, {up} up, {} failed",
                at.as_secs_f64(),
                speed_up(at, real),
                self.snapshot.entries as f64 / real.as_secs_f64().max(1e-6),
                self.run_state().failed(),
            ),
        });
        bar.tick();
    }

    pub fn depart(&mut self, departure: Departure) {
        self.sink.depart(departure);
    }

    /// Records that all instances are being stopped.
    pub fn stop(&mut self, cause: StopCause, at: Duration) {
        self.sink.stop(cause, at);
    }

    fn count(&mut self, samples: &[Sample]) -> Result<(), WriteError> {
        samples.iter().try_for_each(|sample| {
            let network = sample.network;
            let load =
                WorkerLoad { messages: sample.messages, sent_bytes: network.bytes, calls: sample.calls };
            let totals = Totals { load, drops: Some(network.drops), processor: sample.processor };
            self.counters.add(sample.at, sample.live, totals)
        })
    }

    /// Writes the results of a simulation that has ended; the text of `advice` comes just before its verdict.
    pub fn finish(
        &mut self,
        simulation: &mut Simulation,
        advice: impl FnOnce(&RunReporter) -> String,
    ) -> Result<(), Failure> {
        self.handle_reports(simulation);
        self.snapshot = Snapshot::of(simulation);
        self.count(&simulation.take_samples())?;
        self.write(advice)
    }

    /// Writes the results up to this point, for a simulation that does not stop. Returns `None` if the results are
    /// written already.
    pub fn write_partial(&mut self) -> Option<Result<(), Failure>> {
        if self.finished {
            return None;
        }
        self.take_reports(Vec::new());
        let at = self.run_state().latest();
        self.sink.stop(StopCause::Interrupted, at);
        self.sink.end_unfinished(&EndReason::Stopped, at);
        Some(self.write(|_| String::new()))
    }

    fn write(&mut self, advice: impl FnOnce(&RunReporter) -> String) -> Result<(), Failure> {
        self.finished = true;
        self.count(&[self.snapshot.sample])?;
        self.counters.finish()?;
        if let Some(departure) = splay_drivers::system::refused_writes::take_departure(None) {
            self.sink.depart(departure);
        }
        self.sink.set_wrote_files(splay_files::uses::has_written());
        self.sink.write_results()?;
        let Snapshot { sample, entries, hash, results_hash } = self.snapshot;
        let taken = self.begun.elapsed();
        let state = self.sink.state();
        let means = state.measures().means(state.latest());
        let counts = means.keys().map(|name| (name.clone(), state.measures().count(name))).collect();
        let hung = state.hung_requests();
        let is_of_successes = |name: &&String| state.measures().count_unsuccessful(name, &hung) > 0;
        let of_successes = means.keys().filter(is_of_successes).cloned().collect();
        let figures = SimulationFile {
            seed: self.spec.seed(),
            recording: format!("{hash:032x}"),
            results: format!("{results_hash:032x}"),
            entries,
            virtual_seconds: rounded_seconds(sample.at),
            start_seconds: rounded_seconds(self.start_time),
            real_seconds: rounded_seconds(taken),
            messages: sample.messages,
            message_bytes: sample.network.bytes,
            drops: sample.network.drops,
            calls: sample.calls,
            last_line: String::from_utf8_lossy(&self.last_line).into_owned(),
            means,
            counts,
            of_successes,
        };
        self.results.write_json(SIMULATION, &figures)?;
        let sum = format!(
            "splay: {} of virtual time in {:.2} s, including {:.2} s for startup\n\
             splay: recording {hash:032x}, {entries} entries, {} messages, seed {}\n{}",
            short_duration_text(sample.at),
            taken.as_secs_f64(),
            self.start_time.as_secs_f64(),
            sample.messages,
            self.spec.seed(),
            advice(self),
        );
        // A closed standard error is no failure.
        let _ = io::stderr().write_all(sum.as_bytes());
        self.sink.print_verdict();
        Ok(())
    }
}

fn speed_up(virtual_time: Duration, real: Duration) -> f64 {
    virtual_time.as_secs_f64() / real.as_secs_f64().max(1e-6)
}
