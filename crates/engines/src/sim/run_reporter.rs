//! Collects the reports of a simulated run and writes its results. The thread that simulates shares it with the
//! thread that handles signals, which writes the results if the simulation does not stop.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::Serialize;
use splay_model::quantity::duration_text;
use splay_model::scenario::ScenarioReport;
use splay_model::seed::Seed;
use splay_runtime::host::{Report, ResourceUsage};
use splay_runtime::worker::WorkerLoad;
use splay_simulator::simulation::Sample;
use splay_simulator::{EPOCH, Simulation};

use crate::failure::Failure;
use crate::report::check_results::Violation;
use crate::report::counters::{Counters, Totals};
use crate::report::event::{Ending, Event, EventKind, StopCause, rounded_seconds};
use crate::report::options::Options;
use crate::report::reporter::{ReporterError, Reporters};
use crate::report::results::Results;
use crate::report::run_state::RunState;
use crate::report::source_errors::ProgramSources;

/// Interval of updates of the progress line and of log files.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// The content of simulation.json.
#[derive(Debug, Serialize)]
struct Figures {
    #[serde(flatten)]
    seed: Seed,
    recording: String,
    /// Hash of the samples, and of what `math.random` gave.
    results: String,
    entries: u64,
    virtual_seconds: f64,
    start_seconds: f64,
    real_seconds: f64,
    messages: u64,
    message_bytes: u64,
    drops: u64,
    calls: u64,
}

/// Reports of the instances that have not been handled.
pub type ReportQueue = Arc<Mutex<VecDeque<Report>>>;

/// Returns a function that appends reports to a queue.
pub fn sink(reports: &ReportQueue) -> impl FnMut(Report) + 'static {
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

/// Reporters and results of a simulated run.
pub struct RunReporter {
    options: Options,
    results: Results,
    sources: ProgramSources,
    run_state: RunState,
    reporters: Reporters,
    counters: Counters,
    reports: ReportQueue,
    begun: Instant,
    start_time: Duration,
    next_tick: Duration,
    snapshot: Snapshot,
    finished: bool,
    /// First error while writing the results.
    failure: Option<Failure>,
}

/// Locks the reporter. It stays valid if another thread panics.
pub fn lock(run: &Mutex<RunReporter>) -> MutexGuard<'_, RunReporter> {
    run.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RunReporter {
    pub fn new(
        options: &Options,
        results: &Results,
        sources: ProgramSources,
        reporters: Reporters,
    ) -> Result<RunReporter, Failure> {
        Ok(RunReporter {
            sources,
            run_state: RunState::simulated(options),
            reporters,
            counters: Counters::create(results)?,
            options: options.clone(),
            results: results.clone(),
            reports: ReportQueue::default(),
            begun: Instant::now(),
            start_time: Duration::ZERO,
            next_tick: REPORT_INTERVAL,
            snapshot: Snapshot::default(),
            finished: false,
            failure: None,
        })
    }

    /// The simulation appends its reports to this queue.
    pub fn reports(&self) -> ReportQueue {
        self.reports.clone()
    }

    /// Takes over the queue of a simulation that has begun, and handles what it has reported so far.
    pub fn catch_up(&mut self, queue: ReportQueue, reported: Vec<(Vec<ScenarioReport>, VecDeque<Report>)>) {
        self.reports = queue;
        for (scenario, reports) in reported {
            *self.reports.lock().unwrap_or_else(PoisonError::into_inner) = reports;
            self.take_reports(scenario);
        }
    }

    pub fn run_state(&self) -> &RunState {
        &self.run_state
    }

    /// Records the time that the start of all instances took.
    pub fn set_started(&mut self) {
        self.start_time = self.begun.elapsed();
    }

    /// Passes new reports to the reporters. Returns why the run has to stop, if it does.
    pub fn handle_reports(&mut self, simulation: &mut Simulation) -> Option<StopCause> {
        let mut cause = self.take_reports(simulation.take_scenario_reports());
        let now = self.begun.elapsed();
        if now >= self.next_tick {
            self.next_tick = now + REPORT_INTERVAL;
            self.snapshot = Snapshot::of(simulation);
            let caught_up = self.reporters.caught_up();
            let ticked = self.reporters.tick(now, &self.run_state);
            cause = self.check_reporter(caught_up).or_else(|| self.check_reporter(ticked)).or(cause);
            let counted = self.count(&simulation.take_samples());
            cause = self.check_reporter(counted.map_err(ReporterError::from)).or(cause);
            self.show(simulation, now);
        }
        cause
    }

    fn take_reports(&mut self, scenario: Vec<ScenarioReport>) -> Option<StopCause> {
        let mut cause = None;
        let mut scenario = scenario.into_iter().peekable();
        loop {
            let report = self.reports.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
            let event = report.map(|report| Event::from_report(report, EPOCH, &self.sources));
            // Churn and faults come before the events that they cause.
            let until = event.as_ref().map_or(Duration::MAX, |event| event.at);
            while let Some(report) = scenario.next_if(|report| report.at <= until) {
                cause = self.publish(report.into()).or(cause);
            }
            let Some(event) = event else { return cause };
            cause = self.publish(event).or(cause);
        }
    }

    fn show(&self, simulation: &mut Simulation, real: Duration) {
        let Some(bar) = self.reporters.bar() else { return };
        let (at, up) = (simulation.now(), self.run_state.up());
        let waiting = simulation.unstarted() + simulation.worker().unbegun() as u32;
        bar.set_message(match self.run_state.cause() {
            Some(cause) => format!("stopping ({cause}), {up} up"),
            None if waiting > 0 && self.options.churn.is_none() => format!(
                "{} of {} started",
                self.run_state.total().saturating_sub(waiting),
                self.run_state.total()
            ),
            None => format!(
                "{:.1} s of virtual time, {:.1} times real time, {:.0} entries/s, {up} up, {} failed",
                at.as_secs_f64(),
                speed_up(at, real),
                self.snapshot.entries as f64 / real.as_secs_f64().max(1e-6),
                self.run_state.failed(),
            ),
        });
        bar.tick();
    }

    /// Passes an event to the reporters. Returns why the run has to stop, if it does.
    pub fn publish(&mut self, event: Event) -> Option<StopCause> {
        self.run_state.apply(&event);
        let violated = matches!(event.what, EventKind::Violated { .. }).then_some(StopCause::Violated);
        let result = self.reporters.on_event(&event);
        self.check_reporter(result).or(violated)
    }

    fn count(&mut self, samples: &[Sample]) -> Result<(), Failure> {
        samples.iter().try_for_each(|sample| {
            let network = sample.network;
            let load =
                WorkerLoad { messages: network.messages, sent_bytes: network.bytes, calls: sample.calls };
            let totals = Totals { load, drops: Some(network.drops), processor: sample.processor };
            self.counters.add(sample.at, sample.live, totals)
        })
    }

    /// Stops the run after the error of a reporter: its results would be lost.
    fn check_reporter(&mut self, result: Result<(), ReporterError>) -> Option<StopCause> {
        match result {
            Ok(()) => None,
            Err(ReporterError::OutputClosed) => Some(StopCause::OutputClosed),
            Err(ReporterError::Results(failure)) => {
                self.failure.get_or_insert(failure);
                Some(StopCause::ResultsFailed)
            }
        }
    }

    /// Writes the results of a simulation that has ended; the text of `introduction` comes before its metrics.
    pub fn finish(
        &mut self,
        simulation: &mut Simulation,
        introduction: impl FnOnce(&RunReporter) -> String,
    ) -> Result<(), Failure> {
        self.handle_reports(simulation);
        self.snapshot = Snapshot::of(simulation);
        self.count(&simulation.take_samples())?;
        self.write(introduction)
    }

    /// Writes the results up to this point, for a simulation that does not stop. Returns false if the results are
    /// written already.
    pub fn write_partial(&mut self) -> bool {
        if self.finished {
            return false;
        }
        self.take_reports(Vec::new());
        let at = self.run_state.latest();
        if self.run_state.cause().is_none() {
            self.publish(Event { at, what: EventKind::Stopping { cause: StopCause::Interrupted } });
        }
        for instance in self.run_state.unfinished() {
            let what =
                EventKind::Ended { instance, ending: Ending::Stopped, usage: ResourceUsage::default() };
            self.publish(Event { at, what });
        }
        if let Err(failure) = self.write(|_| String::new()) {
            failure.report();
        }
        true
    }

    fn write(&mut self, introduction: impl FnOnce(&RunReporter) -> String) -> Result<(), Failure> {
        self.finished = true;
        // Some checks need the complete run.
        let found = self.run_state.conclude(self.options.check_time).to_vec();
        for Violation { at, instance, name, message, .. } in found {
            self.publish(Event { at, what: EventKind::Violated { instance, name, message } });
        }
        self.count(&[self.snapshot.sample])?;
        self.counters.finish()?;
        self.reporters.finish(&self.run_state)?;
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        let Snapshot { sample, entries, hash, results_hash } = self.snapshot;
        let taken = self.begun.elapsed();
        let figures = Figures {
            seed: self.options.seed,
            recording: format!("{hash:032x}"),
            results: format!("{results_hash:032x}"),
            entries,
            virtual_seconds: rounded_seconds(sample.at),
            start_seconds: rounded_seconds(self.start_time),
            real_seconds: rounded_seconds(taken),
            messages: sample.network.messages,
            message_bytes: sample.network.bytes,
            drops: sample.network.drops,
            calls: sample.calls,
        };
        self.results.write_json("simulation.json", &figures)?;
        let sum = format!(
            "{}splay: {} of virtual time in {:.2} s, {:.2} s of it to start ({:.1} times as fast as real time)\n\
             splay: recording {hash:032x}, {entries} entries, {} messages, seed {}\n",
            introduction(self),
            duration_text(sample.at),
            taken.as_secs_f64(),
            self.start_time.as_secs_f64(),
            speed_up(sample.at, taken.saturating_sub(self.start_time)),
            sample.network.messages,
            self.options.seed,
        );
        // A closed standard error is no failure.
        let _ = io::stderr().write_all(sum.as_bytes());
        Ok(())
    }
}

fn speed_up(virtual_time: Duration, real: Duration) -> f64 {
    virtual_time.as_secs_f64() / real.as_secs_f64().max(1e-6)
}
