//! A worker that follows churn and faults in real time. Each worker follows the whole scenario and applies it to
//! its own instances, so the workers share nothing but [`FaultTargets`].

use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError};
use splay_drivers::emulation::EmulatedDriver;
use splay_model::NodeLists;
use splay_model::churn::{ChurnEvent, NodeAction};
use splay_model::faults::Fault;
use splay_model::scenario::{
    Due, FaultEvent, OccurrenceId, Question, RESTART_INTERVAL, Scenario, ScenarioChange, ScenarioConfig,
    ScenarioReport,
};
use splay_runtime::host::{InstanceConfig, InstanceNumber};
use splay_runtime::worker::{ScenarioEngine, StepResult, Worker, apply};

use super::fault_targets::{FaultTargets, Participation};
use super::prompts::{Command, execute_commands, wait_for_commands};
use super::{Configure, ReportSink, stop_instances};
use crate::run::input::DispatcherInput;

/// How often a worker looks for the other workers' answers to a `where`. Its instances keep running meanwhile.
const ANSWER_INTERVAL: Duration = Duration::from_millis(1);

/// The scenario of a run, as its workers share it.
#[derive(Debug, Clone)]
pub struct ScenarioRun {
    config: ScenarioConfig,
    /// Time 0 of the scenario.
    start: Instant,
    pub(super) targets: Arc<FaultTargets>,
}

impl ScenarioRun {
    /// Starts the scenario now.
    pub fn new(config: ScenarioConfig) -> ScenarioRun {
        ScenarioRun { config, start: Instant::now(), targets: Arc::default() }
    }

    pub fn config(&self) -> &ScenarioConfig {
        &self.config
    }
}

/// The instances of one worker: every n-th of the run.
#[derive(Debug, Clone, Copy)]
pub struct WorkerShare {
    /// Index of the worker, from 0.
    pub index: u32,
    /// Number of workers.
    pub workers: u32,
}

impl WorkerShare {
    fn has(self, node: u32) -> bool {
        (node - 1) % self.workers == self.index
    }
}

/// Configures instances and takes their reports.
#[derive(Clone, Copy)]
pub(super) struct InstanceFactory<'a> {
    pub(super) lists: &'a NodeLists,
    pub(super) configure: &'a Configure,
    pub(super) report: &'a ReportSink,
}

struct ScenarioRunner<'a> {
    worker: Worker,
    factory: InstanceFactory<'a>,
    run: &'a ScenarioRun,
    scenario: Scenario,
    share: WorkerShare,
    /// Instances of this worker, in ascending order.
    own: Vec<InstanceNumber>,
    /// By position: number of starts.
    starts: Vec<u32>,
    /// Node lists of the live nodes; `None`: there is no churn.
    live_lists: Option<NodeLists>,
    /// Number of faults that have begun.
    begun: usize,
    /// Number of beginnings and ends of faults, and of warnings about them.
    fault_changes: u64,
    /// Number of questions that all workers have answered.
    questions: usize,
    /// This worker has answered the next question, and waits for the others.
    awaits_answers: bool,
    /// The network has faults from the start, and no instance may send before they apply.
    awaits_first_faults: bool,
}

/// Runs the instances of one worker until the scenario is over and none is live, or until a command stops them.
pub(super) fn run_scenario(
    worker: Worker,
    share: WorkerShare,
    instances: u32,
    run: &ScenarioRun,
    factory: InstanceFactory<'_>,
    commands: &Receiver<Command>,
) -> std::io::Result<()> {
    let _participation = Participation(&run.targets, share.index);
    let mut rules = run.config.faults.iter().flat_map(|plan| plan.rules());
    let mut runner = ScenarioRunner {
        share,
        worker,
        factory,
        run,
        scenario: Scenario::new(run.config.clone()),
        own: (1..=instances).filter(|&node| share.has(node)).collect(),
        starts: vec![0; instances as usize],
        live_lists: None,
        begun: 0,
        fault_changes: 0,
        questions: 0,
        awaits_answers: false,
        awaits_first_faults: rules.any(|rule| rule.when.start().is_zero() && !rule.fault.is_of_nodes()),
    };
    runner.worker.change_driver(|driver: &mut EmulatedDriver| driver.set_script_time(run.start.elapsed()));
    if runner.run(commands)? { stop_instances(runner.worker, &runner.own) } else { Ok(()) }
}

impl ScenarioRunner<'_> {
    fn now(&self) -> Duration {
        self.run.start.elapsed()
    }

    /// Returns true if a command stopped the run.
    fn run(&mut self, commands: &Receiver<Command>) -> std::io::Result<bool> {
        if !self.scenario.has_churn() {
            for node in self.own.clone() {
                let order = self.scenario.start(node, true);
                apply(self, order);
                if self.step_once(commands)? {
                    return Ok(true);
                }
            }
        }
        loop {
            self.restart_pending();
            let begun = &mut self.begun;
            let live = || {
                *begun += 1;
                self.run.targets.live_at_start(*begun - 1)
            };
            match self.scenario.due(self.run.start.elapsed(), live) {
                Some(Due::Churn { events, live, instant }) => {
                    let lists = self.factory.lists.among(live, instant);
                    self.worker.set_live_lists(lists.clone());
                    self.live_lists = Some(lists);
                    for event in events {
                        if self.own.binary_search(&event.node).is_ok() {
                            self.apply_churn(event);
                            if self.step_once(commands)? {
                                return Ok(true);
                            }
                        } else if event.action.changes_network() {
                            let order = self.scenario.apply_churn(event);
                            apply(self, order);
                        }
                    }
                    continue;
                }
                Some(Due::Fault(event)) => {
                    self.apply_fault(event);
                    continue;
                }
                Some(Due::Question(question)) => {
                    self.answer(&question);
                    if !self.awaits_answers {
                        continue;
                    }
                }
                None => {}
            }
            self.awaits_first_faults = false;
            let next = self.scenario.next_at().map(|at| at.saturating_sub(self.now()));
            let next = if self.awaits_answers { Some(ANSWER_INTERVAL) } else { next };
            let restart = self.scenario.has_pending_restarts().then_some(RESTART_INTERVAL);
            let wait = [next, restart].into_iter().flatten().min();
            if self.worker.is_empty() {
                let (true, Some(wait)) = (self.scenario.will_start(), wait) else { return Ok(false) };
                match commands.recv_timeout(wait) {
                    Err(RecvTimeoutError::Timeout) => continue,
                    Err(RecvTimeoutError::Disconnected) => return Ok(false),
                    Ok(command) => {
                        if execute_commands(&mut self.worker, [command]) {
                            return Ok(false);
                        } else {
                            continue;
                        }
                    }
                }
            }
            let until = wait.map(|wait| self.worker.now() + wait);
            let stopped = match self.worker.step(until)? {
                // Only a command can wake these instances.
                StepResult::Idle => wait_for_commands(&mut self.worker, commands),
                StepResult::Empty | StepResult::Progress | StepResult::Woken => {
                    execute_commands(&mut self.worker, commands.try_iter())
                }
            };
            if stopped {
                return Ok(true);
            }
        }
    }

    /// Lets the first instances run while the last ones are still being started.
    fn step_once(&mut self, commands: &Receiver<Command>) -> std::io::Result<bool> {
        if !self.awaits_first_faults {
            self.worker.step(Some(Duration::ZERO))?;
        }
        Ok(execute_commands(&mut self.worker, commands.try_iter()))
    }

    fn apply_churn(&mut self, event: ChurnEvent) {
        let applied = self.worker.is_live(event.node) || event.action == NodeAction::Start;
        let order = self.scenario.apply_churn(event);
        apply(self, order);
        self.report(ScenarioChange::Churn { event, applied }, None);
    }

    /// Asks this worker's instances, and passes the answer to the scenario once the other workers have asked theirs.
    fn answer(&mut self, question: &Question) {
        let targets = &self.run.targets;
        if !std::mem::replace(&mut self.awaits_answers, true) {
            let own = self.worker.select(question, self.starts.len() as u32);
            targets.add_answer(self.questions, self.share.index, own);
        }
        let Poll::Ready(selection) = targets.whole_answer(self.questions, self.share.workers) else { return };
        (self.questions, self.awaits_answers) = (self.questions + 1, false);
        for warning in selection.warnings(question) {
            if targets.first_report(self.fault_changes) {
                self.worker.warn(warning);
            }
            self.fault_changes += 1;
        }
        if let Some(warning) = self.scenario.answer(selection.matches()) {
            if targets.first_report(self.fault_changes) {
                self.worker.depart(warning);
            }
            self.fault_changes += 1;
        }
    }

    fn apply_fault(&mut self, event: FaultEvent) {
        if self.run.targets.first_report(self.fault_changes) {
            self.report(ScenarioChange::from(&event), Some(event.occurrence()));
        }
        self.fault_changes += 1;
        let worker = &self.worker;
        let population = self.starts.len() as u32;
        let orders = self.scenario.apply_fault(event, population, |node| worker.is_live(node));
        orders.into_iter().for_each(|order| apply(self, order));
        self.restart_pending();
    }

    fn restart_pending(&mut self) {
        if self.scenario.has_pending_restarts() {
            let worker = &self.worker;
            let orders = self.scenario.restart_pending(|node| worker.is_live(node));
            orders.into_iter().for_each(|order| apply(self, order));
        }
    }

    fn report(&self, change: ScenarioChange, occurrence: Option<OccurrenceId>) {
        (self.factory.report)(DispatcherInput::Scenario(ScenarioReport {
            at: self.now(),
            change,
            occurrence,
        }));
    }
}

impl ScenarioEngine for ScenarioRunner<'_> {
    fn worker(&mut self) -> &mut Worker {
        &mut self.worker
    }

    fn configure(&mut self, node: InstanceNumber) -> InstanceConfig {
        let job = match &self.live_lists {
            Some(lists) => lists.job(node),
            None => self.factory.lists.job(node),
        };
        let starts = &mut self.starts[node as usize - 1];
        let config = (self.factory.configure)(job, *starts);
        *starts += 1;
        config
    }

    fn begin_fault(&mut self, _: OccurrenceId, fault: Fault) {
        self.worker.change_driver(|driver: &mut EmulatedDriver| driver.begin_fault(&fault));
    }

    fn end_fault(&mut self, _: OccurrenceId, fault: &Fault) {
        self.worker.change_driver(|driver: &mut EmulatedDriver| driver.end_fault(fault));
    }

    fn disconnect(&mut self, node: InstanceNumber) {
        self.worker.change_driver(|driver: &mut EmulatedDriver| driver.disconnect(node));
    }

    fn reconnect(&mut self, node: InstanceNumber) {
        self.worker.change_driver(|driver: &mut EmulatedDriver| driver.reconnect(node));
    }
}
