//! Runs a single program on the calling thread, as an interpreter does.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use splay_drivers::driver::Driver;
use splay_drivers::real::{RealDriver, Waker};

use crate::host::{
    CheckReport, CheckStage, EndReason, Event, EventKind, InstanceConfig, InstanceNumber, OutputStream,
    WorkerConfig,
};
use crate::signals::{self, STATUS_INTERRUPTED};
use crate::worker::Worker;

/// Time that a program has to stop after a signal, before the process exits.
const STOP_TIMEOUT: Duration = Duration::from_millis(300);

/// Time that a service has to finish its current request and shut down after a signal, before the process exits.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

const INSTANCE: InstanceNumber = 1;

/// Receives the output of a program.
pub struct ProgramOutput<'a> {
    /// Called with each line, unless the interpreter writes it itself.
    pub line: &'a mut dyn FnMut(OutputStream, &[u8]),
    /// Called with the uncaught error of a thread.
    pub thread_died: &'a mut dyn FnMut(&str),
}

/// A report about a single program. Other reports only matter to runs.
pub enum ProgramReport {
    Line { stream: OutputStream, line: Vec<u8> },
    ThreadDied { error: String },
    Ended { reason: EndReason },
}

impl ProgramReport {
    /// Converts a worker's report; `None`: it only matters to runs.
    pub fn new(report: Event) -> Option<ProgramReport> {
        match report.what {
            EventKind::Output { stream, line, .. } => Some(ProgramReport::Line { stream, line }),
            EventKind::ThreadDied { error, .. } => Some(ProgramReport::ThreadDied { error }),
            EventKind::Ended { ending: reason, .. } => Some(ProgramReport::Ended { reason }),
            EventKind::Checked { check, .. } => ProgramReport::of_check(*check),
            _ => None,
        }
    }

    /// A violation fails the program as an error does. One process can't judge the checks that concern all nodes.
    fn of_check(check: CheckReport) -> Option<ProgramReport> {
        match check {
            CheckReport::Violated { name, message, .. } => {
                Some(ProgramReport::ThreadDied { error: format!("violated: {name}: {message}") })
            }
            CheckReport::Stage { name, kind, stage }
                if stage == CheckStage::Unsupported
                    || (stage == CheckStage::Registered && kind.row().is_judged_afterwards) =>
            {
                let line = format!("splay: not checked: `{name}`; use `splay sim`").into_bytes();
                Some(ProgramReport::Line { stream: OutputStream::Err, line })
            }
            _ => None,
        }
    }
}

/// Stops a program from any thread.
#[derive(Debug, Clone)]
pub struct Stopper {
    stopped: Arc<AtomicBool>,
    waker: Waker,
}

impl Stopper {
    /// Requests the stop. The program stops once it waits.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
        self.waker.wake();
    }
}

/// Runs a program over real sockets until it ends or a signal arrives.
pub fn run_program(config: InstanceConfig, output: ProgramOutput<'_>) -> io::Result<EndReason> {
    let watch = |stopper| signals::watch(stop_within(stopper, STOP_TIMEOUT));
    run_until_stopped(config, output, watch, |worker| worker.stop(INSTANCE))
}

/// Runs a service over real sockets. After a signal, or a call of the [`Stopper`] that `on_start` receives, a new thread
/// runs the Lua code in `shutdown`, which has to end the program.
pub fn run_service(
    config: InstanceConfig,
    output: ProgramOutput<'_>,
    shutdown: &str,
    on_start: impl FnOnce(Stopper),
) -> io::Result<EndReason> {
    let watch = |stopper: Stopper| {
        on_start(stopper.clone());
        signals::watch_service(stop_within(stopper, SHUTDOWN_TIMEOUT))
    };
    run_until_stopped(config, output, watch, |worker| worker.call(INSTANCE, shutdown))
}

/// Returns a signal handler that stops a program. One that only computes doesn't notice, so the process exits after
/// `timeout` in any case.
fn stop_within(stopper: Stopper, timeout: Duration) -> impl FnMut() + Send {
    move || {
        stopper.stop();
        thread::spawn(move || {
            thread::sleep(timeout);
            std::process::exit(STATUS_INTERRUPTED.into());
        });
    }
}

fn run_until_stopped(
    config: InstanceConfig,
    output: ProgramOutput<'_>,
    watch: impl FnOnce(Stopper) -> io::Result<()>,
    stop: impl FnOnce(&mut Worker),
) -> io::Result<EndReason> {
    let driver = RealDriver::new()?;
    let stopper = Stopper { stopped: Arc::default(), waker: driver.waker() };
    let stopped = stopper.stopped.clone();
    // The worker must not wait before its reports are handled.
    let waker = stopper.waker.clone();
    watch(stopper)?;
    let reports = Reports::default();
    let queue = reports.clone();
    let sink = Box::new(move |report| {
        queue.borrow_mut().push_back(report);
        waker.wake();
    });
    // A plain interpreter may compute for as long as it likes.
    let mut worker = Worker::new(Box::new(driver), WorkerConfig { slice: None }, sink);
    worker.start(INSTANCE, config);
    let mut stop = Some(stop);
    let reason = run_to_end(&reports, output, || {
        if let Some(stop) = stop.take_if(|_| stopped.load(Ordering::Relaxed)) {
            stop(&mut worker);
        } else {
            worker.step(None)?;
        }
        Ok(true)
    })?;
    Ok(reason.expect("the program runs until it ends"))
}

/// Runs a program over another driver until it ends or `limit` has passed. Returns why it ended (`None`: the time
/// limit) and the driver's time.
pub fn run_program_over(
    driver: Box<dyn Driver>,
    config: InstanceConfig,
    limit: Duration,
    output: ProgramOutput<'_>,
) -> io::Result<(Option<EndReason>, Duration)> {
    let reports = Reports::default();
    let queue = reports.clone();
    let sink = Box::new(move |report| queue.borrow_mut().push_back(report));
    let mut worker = Worker::new(driver, WorkerConfig::default(), sink);
    worker.start(INSTANCE, config);
    let reason = run_to_end(&reports, output, || {
        if worker.now() >= limit {
            return Ok(false);
        }
        worker.step(Some(limit)).map(|_| true)
    })?;
    let time = if reason.is_some() { worker.now() } else { limit };
    Ok((reason, time))
}

/// Reports of a worker that have not been handled.
type Reports = Rc<RefCell<VecDeque<Event>>>;

/// Handles reports, and calls `step` whenever there is none. Returns why the program ended; `None`: `step`
/// returned false.
fn run_to_end(
    reports: &Reports,
    output: ProgramOutput<'_>,
    mut step: impl FnMut() -> io::Result<bool>,
) -> io::Result<Option<EndReason>> {
    loop {
        let report = reports.borrow_mut().pop_front();
        let Some(report) = report else {
            if !step()? {
                return Ok(None);
            }
            continue;
        };
        match ProgramReport::new(report) {
            Some(ProgramReport::Ended { reason }) => return Ok(Some(reason)),
            Some(ProgramReport::Line { stream, line }) => (output.line)(stream, &line),
            Some(ProgramReport::ThreadDied { error }) => (output.thread_died)(&error),
            None => {}
        }
    }
}
