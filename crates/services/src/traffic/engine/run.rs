//! One test from beginning to end: control connection, worker threads, measuring time, results.

use std::sync::mpsc::{self, Receiver};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::traffic::engine::control::{self, WaitResult};
use crate::traffic::engine::error::Error;
use crate::traffic::engine::figures::{Latencies, common_period};
use crate::traffic::engine::hooks::HookFactory;
use crate::traffic::engine::options::Options;
use crate::traffic::engine::outcome::{Outcome, WorkerResults};
use crate::traffic::engine::samples::{self, Usage};
use crate::traffic::engine::signal::{Signal, Stop};
use crate::traffic::engine::worker;

/// Workers end within this time when they are told to, unless they run a hook that does not return.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Holds the workers back until the test begins.
#[derive(Default)]
pub(crate) struct StartGate {
    state: Mutex<Option<bool>>,
    changed: Condvar,
}

impl StartGate {
    fn set(&self, open: bool) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.get_or_insert(open);
        self.changed.notify_all();
    }

    /// Waits for the start; false: there will be no test.
    pub(crate) fn pass(&self) -> bool {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self.changed.wait_while(state, |state| state.is_none());
        waited.unwrap_or_else(PoisonError::into_inner).unwrap_or(false)
    }
}

/// A report of a worker.
pub(crate) enum WorkerReport {
    /// Its sockets are open.
    Ready,
    /// It has ended.
    Ended(Result<Box<WorkerResults>, Error>),
}

/// Data that the workers of a test share.
pub(crate) struct TestContext<'a> {
    pub(crate) options: &'a Options,
    pub(crate) hooks: &'a dyn HookFactory,
    /// Raised to stop the workers.
    pub(crate) stop_workers: Signal,
    /// Raised by workers after a report.
    pub(crate) attention: Signal,
    pub(crate) gate: StartGate,
}

/// The workers of a test, as the main thread sees them.
struct Workers<'a> {
    context: &'a TestContext<'a>,
    stop: &'a Stop,
    reports: Receiver<WorkerReport>,
    ready: usize,
    running: usize,
    results: Vec<WorkerResults>,
    failure: Option<Error>,
}

impl Workers<'_> {
    /// Handles the reports of workers. The first failure is that of the test.
    fn handle_reports(&mut self) -> Result<(), ()> {
        for report in self.reports.try_iter() {
            match report {
                WorkerReport::Ready => self.ready += 1,
                WorkerReport::Ended(result) => {
                    self.running -= 1;
                    match result {
                        Ok(results) => self.results.push(*results),
                        Err(error) => {
                            self.failure.get_or_insert(error);
                        }
                    }
                }
            }
        }
        if self.failure.is_some() { Err(()) } else { Ok(()) }
    }

    fn fail(&mut self, error: Error) {
        self.failure.get_or_insert(error);
    }

    /// Waits until `until` or until `done`, and stores errors.
    fn wait(&mut self, until: Option<Instant>, done: fn(&Self) -> bool) -> Result<(), ()> {
        loop {
            self.handle_reports()?;
            if done(self) {
                return Ok(());
            }
            match control::wait(&[], self.stop, &self.context.attention, until) {
                Ok(WaitResult::Time) => return Ok(()),
                Ok(WaitResult::Stopped) => {
                    self.fail(Error::Stopped);
                    return Err(());
                }
                Ok(WaitResult::Worker | WaitResult::Ready) => {}
                Err(error) => {
                    self.fail(error);
                    return Err(());
                }
            }
        }
    }

    /// Runs the test for its time.
    fn measure(&mut self, server: Option<&mut control::Server>) -> Result<(), ()> {
        let options = self.context.options;
        let Some(server) = server else {
            let length = Duration::from_secs(options.test_length.into());
            return self.wait(Some(Instant::now() + length), |_| false);
        };
        let until = options.client_timeout.map(|client_timeout| Instant::now() + client_timeout);
        loop {
            self.handle_reports()?;
            match server.serve(self.stop, &self.context.attention, until) {
                Ok(None) => return Ok(()),
                Ok(Some(WaitResult::Stopped)) => self.fail(Error::Stopped),
                Ok(Some(WaitResult::Time)) => {
                    let peer = format!("{} client(s)", options.num_clients);
                    self.fail(Error::Control { peer, reason: "not there in time".to_owned() });
                }
                Ok(Some(_)) => continue,
                Err(error) => self.fail(error),
            }
            return Err(());
        }
    }

    /// Stops all workers and waits for them.
    fn stop_all(&mut self) {
        self.context.gate.set(false);
        self.context.stop_workers.raise();
        while self.running > 0 {
            // A stop of the test no longer matters.
            match self.reports.recv_timeout(STOP_TIMEOUT) {
                Ok(WorkerReport::Ready) => {}
                Ok(WorkerReport::Ended(Ok(results))) => {
                    self.running -= 1;
                    self.results.push(*results);
                }
                Ok(WorkerReport::Ended(Err(error))) => {
                    self.running -= 1;
                    self.fail(error);
                }
                Err(mpsc::RecvTimeoutError::Timeout) => self.context.hooks.interrupt(),
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
            }
        }
    }
}

/// Runs one test and returns its results. It blocks until the test is over.
///
/// A client connects to the server's control port, trying for half a minute, runs for `test_length` seconds
/// and tells the server. A server serves until `num_clients` clients have finished.
///
/// # Errors
///
/// See [`Error`]. When the function returns, all threads have ended and all sockets are closed.
pub fn run(options: &Options, hooks: &dyn HookFactory, stop: &Stop) -> Result<Outcome, Error> {
    options.check()?;
    let signal = || Signal::new().map_err(|error| Error::system("eventfd", "of the test", error));
    let (mut client, mut server) = (None, None);
    if options.client {
        client = Some(control::Client::connect(options, stop)?)
    } else {
        server = Some(control::Server::listen(options)?)
    }
    let context = TestContext {
        options,
        hooks,
        stop_workers: signal()?,
        attention: signal()?,
        gate: StartGate::default(),
    };
    let (sender, reports) = mpsc::channel();
    let mut workers = Workers {
        context: &context,
        stop,
        reports,
        ready: 0,
        running: 0,
        results: Vec::new(),
        failure: None,
    };
    let (mut time_start, mut usage_start) = (worker::now(), Usage::of_process());
    thread::scope(|scope| {
        for index in 0..options.num_threads {
            let (sender, context) = (sender.clone(), &context);
            let work = move || {
                let ready = || {
                    let _ = sender.send(WorkerReport::Ready);
                    context.attention.raise();
                };
                let result = worker::run(context, index, &ready);
                let _ = sender.send(WorkerReport::Ended(result.map(Box::new)));
                context.attention.raise();
            };
            match thread::Builder::new().name(format!("traffic-{index}")).spawn_scoped(scope, work) {
                Ok(_) => workers.running += 1,
                Err(error) => {
                    workers.fail(Error::system("start thread", index, error));
                    break;
                }
            }
            // Servers open their sockets one after the other, so that the first socket of a shared port
            // belongs to the first thread.
            if !options.client && workers.wait(None, |workers| workers.ready == workers.running).is_err() {
                break;
            }
        }
        drop(sender);
        let ready = workers.failure.is_none()
            && workers.wait(None, |workers| workers.ready == workers.context.options.num_threads).is_ok();
        if ready {
            (time_start, usage_start) = (worker::now(), Usage::of_process());
            context.gate.set(true);
            // Errors are stored as the failure of the test.
            let _ = workers.measure(server.as_mut());
        }
        workers.stop_all();
    });
    let usage_end = Usage::of_process();
    if let Some(client) = client {
        client.finish();
    }
    if let Some(error) = workers.failure {
        return Err(error);
    }
    let results = merge_results(workers.results);
    let period = common_period(&results.totals);
    let outcome = Outcome {
        invalid_secret_count: server.map_or(0, |server| server.invalid),
        time_start: period.map_or(time_start, |period| Duration::from_nanos(period.start)),
        time_end: period.map_or_else(worker::now, |period| Duration::from_nanos(period.end)),
        usage_start,
        usage_end,
        figures: results.figures(options),
        sent_bytes: results.sent_bytes,
        received_bytes: results.received_bytes,
        timeouts: results.timeouts,
        samples: results.samples,
    };
    if let Some(path) = &options.all_samples {
        let failed = |source| Error::Samples { path: path.clone(), source };
        let mut file = std::io::BufWriter::new(std::fs::File::create(path).map_err(failed)?);
        samples::write(&mut file, &outcome.samples, &options.percentiles).map_err(failed)?;
        std::io::Write::flush(&mut file).map_err(failed)?;
    }
    Ok(outcome)
}

fn merge_results(workers: Vec<WorkerResults>) -> WorkerResults {
    let mut all = WorkerResults {
        samples: Vec::new(),
        totals: Vec::new(),
        latencies: Latencies::new(),
        transactions: 0,
        sent_bytes: 0,
        received_bytes: 0,
        timeouts: 0,
    };
    for one in workers {
        all.samples.extend(one.samples);
        all.totals.extend(one.totals);
        all.latencies.add(&one.latencies);
        all.transactions += one.transactions;
        all.sent_bytes += one.sent_bytes;
        all.received_bytes += one.received_bytes;
        all.timeouts += one.timeouts;
    }
    all.samples.sort_by_key(|sample| sample.time);
    all
}
