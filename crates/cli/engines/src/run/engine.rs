//! The workers of a run: OS threads with an event loop each. Instances are assigned to them in turn and never
//! move. Commands reach a worker through a channel and a wake-up; reports of all workers arrive at one sink.

mod fault_targets;
mod prompts;
mod scenario_runner;

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use splay_common::failure::Failure;
use splay_drivers::emulation::JobTraffic;
use splay_drivers::real::{Boundary, Waker};
use splay_model::{Job, NodeLists};
use splay_runtime::host::{Event, InstanceConfig, InstanceNumber, WorkerConfig};
use splay_runtime::vm::Interrupter;
use splay_runtime::worker::{self, NewWorker, StepResult, Worker, WorkerActivity, WorkerLoad};

use crate::run::input::DispatcherInput;
use fault_targets::FaultTargets;
pub use prompts::{Command, EvaluationStopper, Prompts};
pub use scenario_runner::ScenarioRun;
use scenario_runner::{InstanceFactory, WorkerShare, run_scenario};

#[derive(Debug, Clone)]
pub struct EngineConfig {
    pub workers: u32,
    pub instances: u32,
    /// Configuration of each worker.
    pub worker: WorkerConfig,
    /// Source of the instances' node lists.
    pub lists: NodeLists,
    /// Churn and faults; `None`: all instances start at once and stay.
    pub scenario: Option<ScenarioRun>,
    /// Instances without threads stay alive, because a user is at their prompt.
    pub keep: bool,
    /// Report remote calls.
    pub trace_calls: bool,
    /// Emulated network between the instances.
    pub traffic: Option<Arc<JobTraffic>>,
    /// `None`: anyone can reach the instances.
    pub boundary: Option<Boundary>,
    /// Gets a folder for the journals of each instance; `None`: they need none.
    pub journal_folders: Option<PathBuf>,
}

/// Configures an instance from its job and the number of its earlier starts.
type Configure = dyn Fn(Job, u32) -> InstanceConfig + Send + Sync;

/// Takes the reports of workers, on their threads.
type ReportSink = dyn Fn(DispatcherInput) + Send + Sync;

/// The running workers. Each one ends after its last instance. Dropping this value does not stop them.
#[derive(Debug)]
pub struct Engine {
    workers: Arc<[Handle]>,
}

#[derive(Debug)]
struct Handle {
    commands: Sender<Command>,
    waker: Waker,
    /// Set after the start of the worker's first instance, if instances stay alive.
    interrupter: Arc<OnceLock<Interrupter>>,
    activity: Arc<WorkerActivity>,
}

impl Engine {
    /// Starts the workers, which start their instances.
    pub fn start(
        config: EngineConfig,
        configure: impl Fn(Job, u32) -> InstanceConfig + Send + Sync + 'static,
        report_sink: impl Fn(DispatcherInput) + Send + Sync + 'static,
    ) -> Result<Engine, Failure> {
        let configure: Arc<Configure> = Arc::new(configure);
        let report_sink: Arc<ReportSink> = Arc::new(report_sink);
        let start = |index: u32| {
            let (commands, commanded) = crossbeam_channel::unbounded();
            let interrupter = Arc::new(OnceLock::new());
            let keep = config.keep.then(|| interrupter.clone());
            let configure = configure.clone();
            let report_sink = report_sink.clone();
            let config = config.clone();
            let (worker_config, traffic) = (config.worker.clone(), config.traffic.clone());
            let boundary = config.boundary.clone();
            let body = move |worker: NewWorker| {
                let targets = config.scenario.as_ref().map(|run| run.targets.clone());
                let mut worker = worker.report_to(reports_to(report_sink.clone(), targets));
                worker.totals().journal_folders.replace(config.journal_folders.clone());
                if config.trace_calls {
                    worker.trace_calls();
                }
                let (share, lists) = (WorkerShare { index, workers: config.workers }, &config.lists);
                let work = AssertUnwindSafe(|| match &config.scenario {
                    Some(run) => {
                        let factory =
                            InstanceFactory { lists, configure: &*configure, report: &*report_sink };
                        run_scenario(worker, share, config.instances, run, factory, &commanded)
                    }
                    None => {
                        let mine = (index + 1..=config.instances).step_by(config.workers as usize);
                        run_worker(worker, mine, |number| configure(lists.job(number), 0), keep, &commanded)
                    }
                });
                let outcome = match catch_unwind(work) {
                    Ok(outcome) => outcome.map_err(|error| error.to_string()),
                    Err(panic) => Err(panic_text(&*panic)),
                };
                report_sink(DispatcherInput::WorkerDone { outcome });
            };
            let name = format!("worker-{}", index + 1);
            let spawned =
                worker::spawn(name, worker_config, traffic, boundary, body).map_err(Failure::Worker)?;
            Ok(Handle { commands, waker: spawned.waker, interrupter, activity: spawned.activity })
        };
        let workers = (0..config.workers).map(start).collect::<Result<_, Failure>>()?;
        Ok(Engine { workers })
    }

    /// Orders every worker to stop its instances and to start no more. Does not wait.
    pub fn stop(&self) {
        for worker in self.workers.iter() {
            // A worker that has ended has dropped its receiver.
            let _ = worker.commands.send(Command::Stop);
            worker.waker.wake();
        }
    }

    /// Returns a function that tells what all instances have sent so far.
    pub fn load(&self) -> impl Fn() -> WorkerLoad + Send + 'static {
        let workers = self.workers.clone();
        move || {
            let loads = workers.iter().map(|worker| worker.activity.load());
            loads.fold(WorkerLoad::default(), |sum, one| WorkerLoad {
                messages: sum.messages + one.messages,
                sent_bytes: sum.sent_bytes + one.sent_bytes,
                calls: sum.calls + one.calls,
            })
        }
    }

    /// Access to the workers for prompts.
    pub fn prompts(&self) -> Prompts {
        Prompts::new(self.workers.clone())
    }
}

fn reports_to(report_sink: Arc<ReportSink>, targets: Option<Arc<FaultTargets>>) -> Box<dyn FnMut(Event)> {
    Box::new(move |report| {
        if let Some(targets) = &targets {
            targets.update(&report);
        }
        report_sink(DispatcherInput::Report(report));
    })
}

/// Runs a worker without churn and faults.
fn run_worker(
    mut worker: Worker,
    mine: impl Iterator<Item = InstanceNumber>,
    configure: impl Fn(InstanceNumber) -> InstanceConfig,
    keep: Option<Arc<OnceLock<Interrupter>>>,
    commands: &Receiver<Command>,
) -> std::io::Result<()> {
    let mut started = Vec::new();
    // Prompts may send requests for instances that have not started.
    let mut early: Vec<Command> = Vec::new();
    for number in mine {
        early.extend(commands.try_iter());
        if early.iter().any(|command| matches!(command, Command::Stop)) {
            return stop_instances(worker, &started);
        }
        worker.start(number, configure(number));
        if let Some(interrupter) = &keep {
            worker.keep_alive(number);
            worker.interrupter(number).map(|first| interrupter.set(first));
        }
        started.push(number);
        // The first instances run while the last ones are still being set up.
        worker.step(Some(Duration::ZERO))?;
    }
    // A command that arrived during the last start may not have woken the worker.
    if prompts::execute_commands(&mut worker, early.into_iter().chain(commands.try_iter())) {
        return stop_instances(worker, &started);
    }
    // An emulated network may still have bytes of instances that have ended.
    loop {
        let step = worker.step(None)?;
        let stopping = match step {
            StepResult::Empty => break,
            // Only a command can change these instances.
            StepResult::Idle => prompts::wait_for_commands(&mut worker, commands),
            StepResult::Progress | StepResult::Woken => {
                prompts::execute_commands(&mut worker, commands.try_iter())
            }
        };
        if stopping {
            return stop_instances(worker, &started);
        }
    }
    Ok(())
}

fn stop_instances(mut worker: Worker, started: &[InstanceNumber]) -> std::io::Result<()> {
    started.iter().for_each(|&number| worker.stop(number));
    while worker.live() > 0 && worker.step(None)? != StepResult::Empty {}
    Ok(())
}

fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    format!("a worker panicked: {}", text.unwrap_or("without a message"))
}
