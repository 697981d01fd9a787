//! `splay run`: runs all instances of an application in this process, over real sockets.
//!
//! LuaJIT's compiler is on for up to 64 instances (`--jit auto`). It speeds up pure Lua code, but every Lua
//! state needs memory for its own machine code. Most protocols don't benefit, because every call and every
//! thread starts with a new function, and that ends a trace. It's off in the sandbox, because a compiler bug
//! could let a program escape. Instances without the compiler are also *compact*: they collect garbage
//! eagerly and fill their node lists lazily.

pub mod args;
mod attached;
pub(crate) mod dispatcher;
pub mod engine;
pub mod input;
pub mod preflight;
mod prompt_server;
pub mod reservation;
pub mod spec;
pub mod task;
mod unstarted;

use std::process::ExitCode;
use std::sync::Arc;

use splay_common::failure::Failure;
use splay_common::interrupt;
use splay_drivers::emulation::{EmulatedNetwork, JobTraffic};
use splay_drivers::real::Boundary;
use splay_drivers::system::{clock, host, refused_writes, stalls};
use splay_model::host::HOSTS_FILE;
use splay_model::scenario::{FaultPlan, ScenarioConfig};
use splay_model::topology::Topology;
use splay_model::{Job, Limits, Node, NodeLists, loopback_nodes_with_ports};
use splay_reporters::counters::RunCounters;
use splay_reporters::perfetto::Perfetto;
use splay_reporters::results::Results;
use splay_runtime::host::{InstanceConfig, InstanceMode, WorkerConfig};
use splay_runtime::profile::{start_profiler, take_profile};
use splay_runtime::program::Program;
use splay_services::etcd::job_store;

use crate::held_appends::{self, Process};
use crate::input::jit::Jit;
use crate::input::scenario::Scenario;
use crate::input::topology::{PlacedTopology, SiteSource, check_generator_units};
use crate::report::draw::draw;
use crate::report::profile;
use crate::report::run_folder::RunFolder;
use crate::report::source_errors::ProgramSources;
use crate::spec::sandbox::{Sandboxes, rehearsed_limits};
use crate::spec::{self as run_spec, Engine as _, RunSpec};
use attached::AttachedPrompts;
use dispatcher::{Dispatcher, RunPlan};
use engine::{Engine, EngineConfig, ScenarioRun};
use input::DispatcherInput;
use prompt_server::PromptServer;
use reservation::Reservation;
use spec::{LocalSpec, RealOptions};
use task::RunTask;

pub fn execute(mut task: RunTask) -> Result<ExitCode, Failure> {
    clock::make_steady();
    let (scenario, plan) = task.resolve_request(false)?;
    let mut spec = task.spec;
    scenario.warn();
    let program = Arc::new(spec.load_program()?);
    preflight::raise_descriptor_limit(spec.instances)?;
    // The ports are reserved until the end of the run.
    let first_port = spec.engine.first_port;
    let (nodes, _ports, _claim) = loop {
        let (nodes, ports) = reserve_ports(&mut spec)?;
        let count = spec.instances * u32::from(spec.common.ports_per_instance());
        match preflight::claim(spec.engine.first_port(), count) {
            // A splayd or another user has taken the free ports since the search.
            Err(Failure::PortsReserved { .. }) if first_port.is_none() => spec.engine.first_port = None,
            claim => break (nodes, ports, claim?),
        }
    };
    spec.engine.fill_defaults(spec.instances, spec.common.sandbox);
    if task.output.profile {
        start_profiler().map_err(Failure::system("start the profiler"))?;
    }

    let mut folder = RunFolder::create(&task.results, &spec, scenario.churn.as_ref())?;
    let plan_or_empty = plan.clone().unwrap_or_else(|| FaultPlan::empty(spec.instances, spec.seed()));
    let is_faulty = plan.is_some() || scenario.schedule().is_some_and(|churn| churn.has_offline_nodes());
    let limits = rehearsed_limits(&spec.common, &program)?;
    let network = network(&spec, is_faulty.then_some(&plan_or_empty), &nodes, &mut folder)?;
    let traffic = traffic(network, &limits.clone().unwrap_or_default());
    let results = &folder.results;
    let files = if spec.common.sandbox { results.folder() } else { ".".as_ref() };
    results.write_json(HOSTS_FILE, &[host::record(host::name(), files)])?;
    let mut sink = folder.sink(&task.results, &task.output, &spec)?;
    sink.set_audit(scenario.audit(plan_or_empty, splay_report::Engine::Local, spec.common.deadline()));
    if let Some(limits) = &limits {
        sink.limit_logs(limits.max_log_bytes);
    }
    if let Some(path) = &task.trace {
        sink.add(Perfetto::create(path, &nodes)?);
    }

    let (inputs, received) = crossbeam_channel::bounded(DispatcherInput::QUEUE);
    let interrupts = inputs.clone();
    interrupt::watch(move || drop(interrupts.send(DispatcherInput::Interrupt)))
        .map_err(Failure::system("handle signals"))?;
    let shortage = inputs.clone();
    splay_runtime::memory::record_shortages_in(results.folder());
    crate::memory_guard::watch(move || drop(shortage.send(DispatcherInput::OutOfMemory)))?;
    let mut dispatcher = Dispatcher::new(run_plan(&spec, &program), sink);
    let lists = NodeLists::new(
        folder.id.clone(),
        nodes,
        spec.common.list_type(),
        spec.common.list_size,
        spec.seed(),
    )?
    .with_name("", &spec.environment())
    .with_sites(folder.sites.clone())
    .with_etcd(&job_store::open()?)
    .with_start(clock::now());
    let trace = scenario.churn.as_ref().map(|churn| &churn.trace);
    let scenario = scenario_run(&scenario, plan, &spec);
    let config = EngineConfig {
        workers: spec.engine.workers(),
        instances: spec.instances,
        worker: WorkerConfig { slice: spec.engine.real.slice.0 },
        lists: lists.with_first_nodes(scenario.as_ref().and_then(|run| run.config().schedule())),
        scenario,
        keep: false,
        trace_calls: task.trace.is_some(),
        traffic,
        boundary: (!spec.engine.real.public).then(Boundary::of_local_run),
        journal_folders: std::path::absolute(results.folder().join("files"))
            .ok()
            .filter(|_| !spec.common.sandbox),
    };
    let configure = configuration(spec.clone(), program, results)?;
    if !spec.common.sandbox {
        held_appends::start(&task.results, Process::RealRun);
    }
    watch_for_stalls()?;
    // If the dispatcher is gone, the process is about to exit.
    let engine = Engine::start(config, configure, move |input| drop(inputs.send(input)))?;
    dispatcher.sink.add(RunCounters::create(results, engine.load())?);
    if task.attach {
        let server = PromptServer::start(results.folder(), engine.prompts(), &spec.name, spec.instances)?;
        dispatcher.sink.add(AttachedPrompts::new(server));
    }

    dispatcher.run(&received, &engine);
    if let Some(flaw) = unstarted::flaw(dispatcher.sink.state(), trace, spec.common.time_limit) {
        dispatcher.sink.depart(flaw);
    }
    for departure in
        [stalls::take_departure(None), refused_writes::take_departure(None)].into_iter().flatten()
    {
        dispatcher.sink.depart(departure);
    }
    dispatcher.sink.set_wrote_files(splay_files::uses::has_written());
    held_appends::finish(results)?;
    let status = dispatcher.sink.finish()?;
    if task.output.profile {
        profile::write(&take_profile(), results)?;
    }
    let drawn = draw(results.folder(), &spec.common.plot);
    Ok(ExitCode::from(if status == 0 { drawn } else { status }))
}

/// The dispatcher's own ticks won't do, because a slow reader of the output can hold it up.
fn watch_for_stalls() -> Result<(), Failure> {
    stalls::begin();
    let tick = || loop {
        std::thread::sleep(stalls::TICK_INTERVAL);
        stalls::tick();
    };
    let thread = std::thread::Builder::new().name("stalls".to_owned()).stack_size(256 << 10);
    thread.spawn(tick).map(drop).map_err(Failure::system("start a thread"))
}

/// Reserves the ports of all instances: those that the user has chosen, or the next free ones.
fn reserve_ports(spec: &mut LocalSpec) -> Result<(Vec<Node>, Reservation), Failure> {
    let command = "another `splay run`";
    let (wanted, each) = (spec.engine.first_port(), spec.common.ports_per_instance());
    // This also checks that the last port exists.
    loopback_nodes_with_ports(spec.instances, wanted, each)?;
    let total = spec.instances * u32::from(each);
    let reserved = match spec.engine.first_port {
        Some(_) => preflight::reserve(wanted, total, command).map(|ports| (wanted, ports)),
        None => preflight::reserve_free(wanted, total, command),
    };
    let (first, ports) = reserved.map_err(|mut failure| {
        // The check has counted each port as an instance.
        if let Failure::PortTaken { instance, .. } | Failure::Port { instance, .. } = &mut failure {
            *instance = instance.div_ceil(each.into());
        }
        failure
    })?;
    spec.engine.first_port = Some(first);
    Ok((loopback_nodes_with_ports(spec.instances, first, each)?, ports))
}

/// What the dispatcher expects of the run.
fn run_plan(spec: &LocalSpec, program: &Program) -> RunPlan {
    RunPlan {
        start: clock::now(),
        time_limit: spec.common.time_limit,
        slice: spec.engine.real.slice.0,
        workers: spec.engine.workers(),
        sources: ProgramSources::of(program),
    }
}

/// Churn and faults; `None`: all instances start at once and stay.
fn scenario_run(scenario: &Scenario, plan: Option<FaultPlan>, spec: &LocalSpec) -> Option<ScenarioRun> {
    (scenario.churn.is_some() || plan.is_some()).then(|| {
        let config = ScenarioConfig { churn: scenario.schedule(), faults: plan, grace: spec.common.grace };
        ScenarioRun::new(config)
    })
}

/// Checks the options and the files that they name. Runs nothing.
pub fn check(mut task: RunTask) -> Result<(), Failure> {
    task.resolve(false)?;
    placed_topology(&task.spec, &task.spec.engine.real).map(drop)
}

/// Reads or generates the topology of a run, if it has one.
pub fn placed_topology(
    spec: &RunSpec<impl run_spec::Engine>,
    real: &RealOptions,
) -> Result<Option<PlacedTopology>, Failure> {
    let Some(name) = &real.links.topology else { return Ok(None) };
    check_generator_units(name)?;
    let source = SiteSource { order: real.topology_places, ..spec.site_source() };
    PlacedTopology::new(name, spec.instances, &spec.groups, &source).map(Some)
}

/// `None`: the instances use their sockets directly.
fn traffic(network: Option<EmulatedNetwork>, limits: &Limits) -> Option<Arc<JobTraffic>> {
    if network.is_none() && !limits.limits_rates() {
        return None;
    }
    Some(Arc::new(JobTraffic::new(
        limits.job_send_bytes_per_second,
        limits.job_receive_bytes_per_second,
        network,
    )))
}

/// Creates the emulated network.
fn network(
    spec: &LocalSpec,
    faults: Option<&FaultPlan>,
    nodes: &[Node],
    folder: &mut RunFolder,
) -> Result<Option<EmulatedNetwork>, Failure> {
    let placed = place_instances(spec, &spec.engine.real, folder)?;
    let ports = spec.common.ports_per_instance();
    let network = EmulatedNetwork::of_job(placed, &spec.groups, nodes, ports, spec.seed());
    let network = match faults {
        Some(plan) => {
            Some(EmulatedNetwork::faulty(network, plan.access_schedules(), nodes, ports, spec.seed()))
        }
        None => network,
    };
    Ok(network.map(|network| network.with_queues(spec.engine.real.links.queues())))
}

/// A topology, and the site of each instance.
type Placement = (Arc<Topology>, Vec<u32>);

/// Places the instances in the run's topology, if it has one, and stores both in the results.
pub fn place_instances(
    spec: &RunSpec<impl run_spec::Engine>,
    real: &RealOptions,
    folder: &mut RunFolder,
) -> Result<Option<Placement>, Failure> {
    let Some(PlacedTopology { loaded, sites, .. }) = placed_topology(spec, real)? else { return Ok(None) };
    let text = loaded.text.unwrap_or_else(|| loaded.topology.to_text());
    folder.results.write("topology.txt", text.as_bytes())?;
    folder.record_sites(&loaded.topology, &sites, spec)?;
    Ok(Some((Arc::new(loaded.topology), sites)))
}

/// Returns the function that configures an instance. Workers call it for each start, so that the node lists
/// of thousands of instances never exist at the same time.
fn configuration(
    spec: LocalSpec,
    program: Arc<Program>,
    results: &Results,
) -> Result<impl Fn(Job, u32) -> InstanceConfig + Send + Sync + 'static, Failure> {
    let (mut directories, mut sandboxes) = (Vec::new(), None);
    if spec.common.sandbox {
        directories = (1..=spec.instances).map(|n| results.sandbox(n)).collect::<Result<_, _>>()?;
        sandboxes = Some(Sandboxes::new(&spec.common, &program)?);
    }
    Ok(move |job: Job, starts_before: u32| {
        let instance = job.position;
        let mode = match sandboxes.as_ref().zip(directories.get(instance as usize - 1)) {
            Some((sandboxes, directory)) => {
                InstanceMode::Sandboxed(sandboxes.of(directory.clone(), job.me().port))
            }
            None => InstanceMode::Hosted,
        };
        InstanceConfig {
            program: program.clone(),
            arguments: spec.common.arguments.clone(),
            job: Some(Job { is_restart: starts_before > 0, ..job }),
            mode,
            jit: spec.engine.jit == Jit::On,
            compact: spec.engine.jit != Jit::On,
            // A restarted instance gets other random numbers.
            seed: Some(spec.seed().of_instance(instance, starts_before)),
            max_memory_bytes: spec.common.max_memory_bytes.map(|bytes| bytes as usize),
        }
    })
}
