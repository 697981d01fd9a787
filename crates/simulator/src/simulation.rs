//! A simulated run: instances of one program on one worker in virtual time, recorded.

pub mod choices;
mod config;
mod excuses;
mod scenario;
mod variation;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::disk::ResultFile;
use splay_drivers::driver::Owner;
use splay_model::scenario::{OccurrenceId, RESTART_INTERVAL, Scenario, ScenarioReport, Twin};
use splay_model::seed::Purpose;
use splay_model::{ListError, NodeLists};
use splay_runtime::host::{
    CheckReport, ETCD_INSTANCE, EndReason, Event, EventKind, InstanceConfig, InstanceMode, OutputStream,
    WorkerConfig,
};
use splay_runtime::program::Program;
use splay_runtime::worker::{CONDITIONS_CHECK, StepResult, Tuning, Worker, apply};

pub use crate::addresses::{MAX_INSTANCES, address, nodes, position};
use crate::disks::InstanceDisks;
use crate::driver::{EPOCH, VirtualDriver};
use crate::model::FaultId;
use crate::network::{Counters, Network, SharedRecorder};
use crate::recording::{EntryKind, Recorder, recorded_part};
use crate::time::nanoseconds;
use choices::Choices;
pub use config::{Modes, SimulationConfig};
use excuses::Excuses;

/// Real time that a thread may run without yielding. A run that exceeds it cannot be repeated.
pub const SLICE: Duration = Duration::from_secs(30);

/// Counters of a run at one time, from the beginning.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sample {
    /// Virtual time.
    pub at: Duration,
    /// Instances that have not ended.
    pub live: usize,
    /// Counters of the network.
    pub network: Counters,
    /// Messages as the instances count them. The network also counts each datagram of a layer's large payload.
    pub messages: u64,
    /// Remote calls made (rpc, urpc, rpcq).
    pub calls: u64,
    /// The modelled CPU time of all instances.
    pub processor: Duration,
}

/// Virtual time between two samples.
pub const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// Address of the key store that the instances share (`job.etcd`), in a network that is reserved for
/// measurements.
pub const ETCD: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(198, 18, 0, 1)), 2379);

/// State of a simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// It can continue.
    Going,
    /// Every instance has ended.
    Ended,
    /// Instances wait, and nothing can wake them.
    Idle,
}

/// A simulated run.
pub struct Simulation {
    worker: Worker,
    recorder: SharedRecorder,
    config: SimulationConfig,
    lists: NodeLists,
    started: u32,
    twins: Vec<Twin>,
    /// By position: number of starts.
    starts: Vec<u32>,
    scenario: Scenario,
    /// Node lists of the live nodes; `None`: there was no churn yet.
    live_lists: Option<NodeLists>,
    /// Lasting faults that the network has.
    applied: BTreeMap<OccurrenceId, FaultId>,
    /// The fault that cuts off each offline node.
    disconnected: BTreeMap<u32, FaultId>,
    scenario_reports: Vec<ScenarioReport>,
    disks: Rc<RefCell<InstanceDisks>>,
    /// A check was violated since the last call of [`Simulation::steps`].
    violated: Rc<Cell<bool>>,
    excuses: Rc<Excuses>,
    /// An instance has recorded an operation (`check.history`).
    has_history: Rc<Cell<bool>>,
    /// An instance has connected to the key store.
    etcd_requested: Rc<Cell<bool>>,
    /// A node has reached the step at which a fault begins.
    reached_fault: Rc<Cell<bool>>,
    /// The instance of the key store exists.
    etcd_started: bool,
    /// Virtual time of the next sample.
    sample_at: Duration,
    samples: Vec<Sample>,
    /// Decides the order of messages; `None`: latencies decide it.
    choices: Option<Choices>,
}

impl Simulation {
    /// Makes a run at virtual time 0 without instances. `sink` gets all reports, with times since 1970
    /// (virtual: see [`EPOCH`]). `recorder` records the run.
    pub fn new(
        mut config: SimulationConfig,
        recorder: Recorder,
        mut sink: impl FnMut(Event) + 'static,
    ) -> Result<Simulation, ListError> {
        let twins = config.scenario.faults.as_ref().map_or(Vec::new(), |plan| plan.twins().to_vec());
        let faulty: Vec<u32> = twins.iter().flat_map(|pair| [pair.node, pair.twin]).collect();
        let nodes = (SocketAddrV4::new(address(1), config.port), config.instances - twins.len() as u32);
        let reference = format!("sim-{}", config.seed);
        let lists =
            NodeLists::consecutive(reference, nodes, config.list_type, config.list_size, config.seed)?
                .with_name("", &config.environment)
                .with_sites(config.sites.clone())
                .with_first_nodes(config.scenario.schedule())
                .with_etcd(&format!("http://{ETCD}"))
                .with_start(EPOCH);
        let recorder = Rc::new(RefCell::new(recorder));
        let mut driver = VirtualDriver::new(config.seed, &config.network);
        if let Some(plan) = &config.scenario.faults {
            driver.network_mut().follow_schedules(plan.access_schedules());
        }
        driver.twins.clone_from(&twins);
        driver.reserve_sockets(config.instances as usize);
        if !config.alone {
            for position in 1..=config.instances {
                driver.set_home(Owner(position - 1), IpAddr::V4(address(position)));
            }
        }
        let disks = driver.disks.clone();
        disks.replace(InstanceDisks::new(config.seed, config.own_folders.take()));
        driver.record(recorder.clone());
        let etcd_requested = driver.pause_on_connect(ETCD);
        let reached_fault = driver.reached_fault.clone();
        let noted = recorder.clone();
        let violated = Rc::new(Cell::new(false));
        let violating = violated.clone();
        let has_history = Rc::new(Cell::new(false));
        let adding = has_history.clone();
        let unchecked = faulty.clone();
        let excuses = Rc::<Excuses>::default();
        let excusing = (config.excuses_deadlines && config.core.is_none()).then(|| excuses.clone());
        let reported = Box::new(move |mut report: Event| {
            // The worker's own warnings have no instance either.
            let is_of_store = report.instance() == Some(ETCD_INSTANCE)
                && !matches!(report.what, EventKind::Departure { .. });
            if is_of_store || is_own_check(&report, &unchecked) {
                return;
            }
            excusing.iter().for_each(|excuses| excuses.apply(&mut report));
            if let EventKind::Checked { check, .. } = &report.what {
                match **check {
                    CheckReport::Violated { .. } => violating.set(true),
                    CheckReport::Operation { .. } => adding.set(true),
                    _ => {}
                }
            }
            note(&mut noted.borrow_mut(), &report);
            sink(report);
        });
        let worker_config = WorkerConfig { slice: config.slice };
        let mut worker = Worker::new(Box::new(driver), worker_config, reported);
        worker.leave_out_of_checks(faulty);
        worker.totals().table_seed.set(config.seed.derive(Purpose::TableOrder));
        worker.set_cpu_model(config.cpu_model);
        worker.totals().judge_after.set(config.judge_after);
        if let Some(model) = &config.network.model {
            let in_bursts = model.bursts.map(|loss| [loss.share(), 1.0 - 1.0 / loss.length()]);
            worker.totals().configured_loss.set(in_bursts.unwrap_or([model.loss; 2]));
        }
        worker.totals().core.replace(config.core.take());
        if config.shares_lua_state {
            worker.share_lua_state(Tuning {
                garbage_percent: config.garbage_percent,
                automatic_jit: config.jit.is_none(),
            });
        }
        let scenario = Scenario::new(std::mem::take(&mut config.scenario));
        let mut simulation = Simulation {
            worker,
            recorder,
            starts: vec![0; config.instances as usize],
            config,
            lists,
            started: 0,
            twins,
            scenario,
            live_lists: None,
            applied: BTreeMap::new(),
            disconnected: BTreeMap::new(),
            scenario_reports: Vec::new(),
            disks,
            violated,
            excuses,
            has_history,
            etcd_requested,
            reached_fault,
            etcd_started: false,
            sample_at: SAMPLE_EVERY,
            samples: Vec::new(),
            choices: None,
        };
        if let Some(moves) = simulation.config.schedule.take() {
            simulation.follow(moves);
        }
        simulation.plan_step_faults();
        Ok(simulation)
    }

    /// Number of instances that are still to start at time 0; 0 under churn. A caller that shows progress
    /// starts them one by one with [`Simulation::start_next`]; virtual time stands still meanwhile.
    pub fn unstarted(&self) -> u32 {
        if self.scenario.has_churn() { 0 } else { self.config.instances - self.started }
    }

    /// Number of instances, live or ended.
    pub fn instances(&self) -> u32 {
        self.config.instances
    }

    /// Starts the next instance.
    pub fn start_next(&mut self) {
        self.started += 1;
        let order = self.scenario.start(self.started, true);
        apply(self, order);
    }

    /// Starts the key store. It is an instance next to the nodes, and stays when they end.
    fn start_etcd(&mut self) -> io::Result<()> {
        let (ip, port) = (ETCD.ip(), ETCD.port());
        let serve = format!("assert(require('splay.etcd').serve {{ ip = '{ip}', port = {port} }})");
        let text = format!("require('splay.events').run(function() {serve} end)");
        let program = Program::from_source("etcd", text.as_bytes(), None).map_err(io::Error::other)?;
        let owner = self.worker.next_owner();
        self.driver(|driver| driver.serve_awaited(owner));
        let config = InstanceConfig {
            program: Arc::new(program),
            arguments: Vec::new(),
            job: None,
            mode: InstanceMode::Hosted,
            jit: self.config.jit == Some(true),
            compact: false,
            seed: Some(0),
            max_memory_bytes: None,
        };
        self.worker.start_first(ETCD_INSTANCE, config);
        self.etcd_requested.set(false);
        self.etcd_started = true;
        Ok(())
    }

    fn driver<T>(&mut self, change: impl FnOnce(&mut VirtualDriver) -> T) -> T {
        self.worker.change_driver(change).expect("the driver is a virtual one")
    }

    /// Advances the run a little, at most to virtual time `until`.
    pub fn step(&mut self, until: Duration) -> io::Result<Progress> {
        let undisturbed = self.prepare(until)?;
        self.advance(undisturbed)
    }

    /// Whether the next step begins with churn or a fault.
    pub fn is_scenario_due(&self) -> bool {
        self.scenario.next_at().is_some_and(|at| at <= self.now())
    }

    /// Whether nothing will ever happen again: the instances only wait for each other.
    pub fn is_at_rest(&mut self) -> bool {
        let has_timer = self.worker.next_run().is_some_and(|at| at < splay_model::script::MAX_TIME);
        !has_timer && self.scenario.next_at().is_none() && self.network(Network::next_event).is_none()
    }

    /// Whether the nodes have only ever listened on one of these ports, but have sent datagrams to the other.
    pub fn confuses_ports(&self, one: u16, other: u16) -> bool {
        self.network(|network| {
            network.unheard_ports.are_confused(one, other) || network.unheard_ports.are_confused(other, one)
        })
    }

    /// Executes all that is due apart from the programs, and returns the time until which nothing more is.
    fn prepare(&mut self, until: Duration) -> io::Result<Duration> {
        while self.unstarted() > 0 && !self.worker.is_halted() {
            self.start_next();
        }
        if self.etcd_requested.get() {
            self.start_etcd()?;
        }
        self.begin_reached_faults();
        self.follow_scenario();
        while self.sample_at <= self.now() {
            let sample = Sample { at: self.sample_at, ..self.sample() };
            self.samples.push(sample);
            self.worker.report_traffic(EPOCH + self.sample_at);
            self.sample_at += SAMPLE_EVERY;
            // After the last instance has ended for good, the run only waits for the data in flight.
            if self.live() > 0 || self.scenario.will_start() {
                self.worker.run_global_checks();
            }
        }
        let next = self.scenario.next_at().unwrap_or(Duration::MAX);
        let mut until = until.min(self.sample_at).min(next);
        if self.scenario.has_pending_restarts() {
            // A node starts again as soon as it has left.
            until = until.min(self.now() + RESTART_INTERVAL);
        }
        Ok(until)
    }

    fn advance(&mut self, until: Duration) -> io::Result<Progress> {
        let step = match self.advance_by_choice()? {
            Some(step) => step,
            None => self.worker.step(Some(until))?,
        };
        Ok(match step {
            StepResult::Empty if self.scenario.will_start() => {
                // Global checks see a time without any node too.
                self.worker.run_global_checks();
                self.worker.advance_to(until)?;
                Progress::Going
            }
            StepResult::Empty => Progress::Ended,
            StepResult::Idle => Progress::Idle,
            // The run ends when only the key store is live.
            _ if self.etcd_started && self.live() == 0 && !self.scenario.will_start() => Progress::Ended,
            StepResult::Progress | StepResult::Woken => Progress::Going,
        })
    }

    /// Makes up to `most` steps. It stops earlier when the run ends, a check is violated, or a sample is due.
    pub fn steps(&mut self, until: Duration, most: u32) -> io::Result<Progress> {
        let mut undisturbed = Duration::ZERO;
        for _ in 0..most {
            if self.now() >= undisturbed
                || self.etcd_requested.get()
                || self.reached_fault.get()
                || self.scenario.has_pending_restarts()
            {
                undisturbed = self.prepare(until)?;
            }
            let progress = self.advance(undisturbed)?;
            if self.worker.is_halted() {
                return Ok(Progress::Going);
            }
            if progress != Progress::Going || self.violated.take() || self.now() >= until.min(self.sample_at)
            {
                return Ok(progress);
            }
        }
        Ok(Progress::Going)
    }

    /// Advances the run to virtual time `until`, or to its end.
    pub fn run(&mut self, until: Duration) -> io::Result<Progress> {
        let mut progress = Progress::Going;
        while progress == Progress::Going && self.now() < until {
            progress = self.steps(until, u32::MAX)?;
        }
        Ok(progress)
    }

    /// Returns the counters of this time.
    pub fn sample(&self) -> Sample {
        let counters = self.network(Network::counters);
        Sample {
            at: self.now(),
            live: self.live() - self.worker.offline_instances(),
            network: counters,
            messages: self.worker.activity().load().messages,
            calls: self.worker.activity().load().calls,
            processor: self.worker.cpu_time(),
        }
    }

    /// Takes the samples since the last call, one per [`SAMPLE_EVERY`] of virtual time.
    pub fn take_samples(&mut self) -> Vec<Sample> {
        std::mem::take(&mut self.samples)
    }

    /// Takes the reports of churn and faults since the last call.
    pub fn take_scenario_reports(&mut self) -> Vec<ScenarioReport> {
        std::mem::take(&mut self.scenario_reports)
    }

    /// Calls a function with the network.
    pub fn network<T>(&self, look: impl FnOnce(&Network) -> T) -> T {
        let looked = self.worker.inspect_driver(|driver: &VirtualDriver| look(driver.network()));
        looked.expect("the driver is a virtual one")
    }

    /// The worker, for prompts. Their commands take effect at the present virtual time.
    pub fn worker(&mut self) -> &mut Worker {
        &mut self.worker
    }

    /// Whether the run has differed from the earlier one ([`Recorder::checking`]).
    pub fn differs(&self) -> bool {
        self.recorder.borrow().difference().is_some()
    }

    /// The recorder.
    pub fn recorder(&self) -> SharedRecorder {
        self.recorder.clone()
    }

    /// Virtual time since the beginning.
    pub fn now(&self) -> Duration {
        self.worker.now()
    }

    /// Instances that have not ended.
    pub fn live(&self) -> usize {
        self.worker.live() - usize::from(self.etcd_started && self.worker.is_live(ETCD_INSTANCE))
    }

    /// Stops all live instances.
    pub fn stop(&mut self) {
        self.stop_each(|_| ());
    }

    /// As [`Simulation::stop`], with a call after each instance, so that their reports do not pile up.
    pub fn stop_each(&mut self, mut stopped: impl FnMut(&mut Simulation)) {
        self.worker.read_states();
        self.worker.stop(ETCD_INSTANCE);
        for position in 1..=self.config.instances {
            self.worker.stop(position);
            stopped(self);
        }
    }

    /// Returns the files that instances wrote to their own folders and none read.
    /// See [`SimulationConfig::own_folders`].
    pub fn result_files(&self) -> Vec<ResultFile> {
        self.disks.borrow().results()
    }

    /// Whether some instance has both written and read a file of its own folder.
    pub fn has_state_in_files(&self) -> bool {
        self.disks.borrow().has_state_in_files()
    }

    /// Number and hash of the entries so far.
    pub fn fingerprint(&self) -> (u64, u128) {
        let recorder = self.recorder.borrow();
        (recorder.entries(), recorder.hash())
    }

    /// Hash of the samples so far, and of what `math.random` gave the instances that have ended.
    pub fn results_hash(&self) -> u128 {
        self.recorder.borrow().results_hash()
    }

    /// Writes the rest of the recording.
    pub fn finish(&mut self) -> io::Result<()> {
        self.recorder.borrow_mut().finish()
    }
}

/// Whether a report is a violation or an operation of one of these instances. A global check is about the others.
fn is_own_check(report: &Event, instances: &[u32]) -> bool {
    let EventKind::Checked { instance, check, .. } = &report.what else { return false };
    let is_own = match **check {
        CheckReport::Violated { ref name, .. } if name == CONDITIONS_CHECK => false,
        CheckReport::Violated { kind, .. } => !kind.is_about_all_nodes(),
        CheckReport::Operation { .. } => true,
        _ => false,
    };
    is_own && instances.contains(instance)
}

/// Records a report.
fn note(recorder: &mut Recorder, report: &Event) {
    let since = |at: Duration| nanoseconds(at.saturating_sub(EPOCH));
    let at = &report.at;
    match &report.what {
        EventKind::Started { instance } => recorder.record(since(*at), EntryKind::Started, *instance, &[]),
        EventKind::Output { instance, stream, line, .. } => {
            let stream = [match stream {
                OutputStream::Out => 1,
                OutputStream::Err => 2,
            }];
            recorder.record(since(*at), EntryKind::Output, *instance, &[&stream, recorded_part(line)]);
        }
        EventKind::ThreadDied { instance, error, .. } => {
            recorder.record(since(*at), EntryKind::ThreadDied, *instance, &[recorded_part(error.as_bytes())]);
        }
        EventKind::Measured { samples } => {
            for sample in samples {
                let (value, name) = (sample.value.to_le_bytes(), sample.name.as_bytes());
                let parts = [&value[..], name, b"\0", sample.key.as_bytes()];
                recorder.record_result(since(sample.at), EntryKind::Sample, sample.instance, &parts);
            }
        }
        EventKind::Ended { instance, ending: reason, drawn, .. } => {
            recorder.record_result(since(*at), EntryKind::Drawn, *instance, &[&drawn.to_le_bytes()]);
            let text = match reason {
                EndReason::Finished => "finished".to_owned(),
                EndReason::Exit(code) => format!("exit {code}"),
                EndReason::Error(error) => format!("error {error}"),
                EndReason::Stopped | EndReason::Lost => "stopped".to_owned(),
                EndReason::Memory => "memory".to_owned(),
            };
            recorder.record(since(*at), EntryKind::Ended, *instance, &[recorded_part(text.as_bytes())]);
        }
        // These are no data between the instance and its world. The effects of a limit are recorded.
        EventKind::Counted { .. }
        | EventKind::Sent { .. }
        | EventKind::Limit { .. }
        | EventKind::Seeded { .. }
        | EventKind::Departure { .. }
        | EventKind::Layer { .. }
        | EventKind::Viewed { .. }
        | EventKind::Checked { .. }
        | EventKind::Call { .. } => {}
        // No worker emits these.
        EventKind::Violated { .. }
        | EventKind::Churn { .. }
        | EventKind::Fault { .. }
        | EventKind::Stopping { .. }
        | EventKind::WorkerBroke { .. } => {}
    }
}
