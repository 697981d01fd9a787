//! Hosts instances of one program on the real driver and collects what they report.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use splay_drivers::real::RealDriver;
use splay_model::Job;
use splay_model::seed::Seed;
use splay_runtime::host::{EndReason, Event, EventKind, InstanceConfig, InstanceMode, WorkerConfig};
use splay_runtime::program::Program;
use splay_runtime::worker::{StepResult, Worker};

/// Result of a run.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Lines of all instances, in order; errors of threads as `thread died: ...`.
    pub lines: Vec<String>,
    /// How the instances ended, in order of ending.
    pub ends: Vec<EndReason>,
}

/// Runs a program, one instance for each job, until all have ended or `limit` has passed.
pub fn run(file: &Path, arguments: &[&str], jobs: Vec<Option<Job>>, limit: Duration) -> Outcome {
    let program = Arc::new(Program::load(file).expect("program loads"));
    let outcome = Rc::new(RefCell::new(Outcome::default()));
    let collected = outcome.clone();
    let sink = Box::new(move |report: Event| {
        let mut outcome = collected.borrow_mut();
        match report.what {
            EventKind::Output { line, .. } => {
                outcome.lines.push(String::from_utf8_lossy(&line).trim_end().to_owned());
            }
            EventKind::ThreadDied { error, .. } => outcome.lines.push(format!("thread died: {error}")),
            EventKind::Ended { ending: reason, .. } => outcome.ends.push(reason),
            _ => {}
        }
    });
    let driver = RealDriver::new().expect("real driver");
    let mut worker = Worker::new(Box::new(driver), WorkerConfig::default(), sink);
    for (number, job) in (1..).zip(jobs) {
        let config = InstanceConfig {
            program: program.clone(),
            arguments: arguments.iter().map(ToString::to_string).collect(),
            job,
            mode: InstanceMode::Hosted,
            jit: false,
            compact: false,
            seed: Some(Seed::new(1).of_instance(number, 0)),
            max_memory_bytes: None,
        };
        worker.start(number, config);
    }
    let start = Instant::now();
    while start.elapsed() < limit {
        let until = worker.now() + Duration::from_millis(200);
        if worker.step(Some(until)).expect("worker step") == StepResult::Empty {
            break;
        }
    }
    drop(worker);
    outcome.take()
}
