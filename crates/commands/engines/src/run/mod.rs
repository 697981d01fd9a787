//! `splay run`: runs all instances of an application in this process, over real sockets.

pub mod args;
mod attached;
pub(crate) mod dispatcher;
pub mod engine;
pub mod input;
mod options;
pub mod preflight;
mod prompt_server;
pub mod reservation;

use std::process::ExitCode;
use std::sync::Arc;

use splay_common::failure::Failure;
use splay_common::interrupt;
use splay_drivers::emulation::{EmulatedNetwork, JobTraffic};
use splay_drivers::system::{clock, host};
use splay_model::host::HOSTS_FILE;
use splay_model::scenario::{FaultPlan, ScenarioConfig};
use splay_model::topology::Topology;
use splay_model::{Job, Node, NodeLists, loopback_nodes};
use splay_protocol::submission::PlaceOrder;
use splay_reporters::counters::RunCounters;
use splay_reporters::perfetto::Perfetto;
use splay_reporters::results::Results;
use splay_runtime::host::{InstanceConfig, InstanceMode, WorkerConfig};
use splay_runtime::profile::{start_profiler, take_profile};
use splay_runtime::program::Program;
use splay_services::etcd::job_store;

use crate::input::churn::ExpandedChurn;
use crate::input::scenario::{ChurnArgs, Scenario, ScenarioArgs, ScenarioSource};
use crate::input::topology::{PlacedTopology, check_generator_units};
use crate::report::draw::draw;
use crate::report::profile;
use crate::report::run_folder::RunFolder;
use crate::report::source_errors::ProgramSources;
use crate::spec::{RunSpec, sandbox};
use args::RunArgs;
use attached::AttachedPrompts;
use dispatcher::{Dispatcher, RunPlan};
use engine::{Engine, EngineConfig, ScenarioRun};
use input::DispatcherInput;
use prompt_server::PromptServer;
use reservation::Reservation;

pub fn execute(args: RunArgs) -> Result<ExitCode, Failure> {
    clock::make_steady();
    let (scenario, mut spec, plan) = prepare(&args)?;
    scenario.warn();
    let program = Arc::new(Program::load(&spec.app)?);
    preflight::raise_descriptor_limit(spec.instances)?;
    // The ports are reserved until the end of the run.
    let (nodes, _ports) = reserve_ports(&mut spec, args.first_port.is_some())?;
    if args.output.profile {
        start_profiler().map_err(Failure::system("start the profiler"))?;
    }

    let mut folder = RunFolder::create(&args.results, &spec, scenario.churn.as_ref())?;
    let traffic = traffic(&spec, plan.is_some(), &nodes, &mut folder)?;
    let results = &folder.results;
    let files = if spec.sandbox { results.folder() } else { ".".as_ref() };
    results.write_json(HOSTS_FILE, &[host::record(host::name(), files)])?;
    let mut sink = folder.sink(&args.results, &args.output, &spec)?;
    if let Some(path) = &args.trace {
        sink.add(Perfetto::create(path, &nodes)?);
    }

    let (inputs, received) = crossbeam_channel::bounded(DispatcherInput::QUEUE);
    let interrupts = inputs.clone();
    interrupt::watch(move || drop(interrupts.send(DispatcherInput::Interrupt)))
        .map_err(Failure::system("handle signals"))?;
    let shortage = inputs.clone();
    crate::memory_guard::watch(move || drop(shortage.send(DispatcherInput::OutOfMemory)))?;
    let mut dispatcher = Dispatcher::new(run_plan(&spec, &program), sink);
    let lists = NodeLists::new(folder.id.clone(), nodes, spec.list_type, spec.list_size, spec.seed)?
        .with_name("", spec.groups.environment())
        .with_etcd(&job_store::open()?)
        .with_start(clock::now());
    let config = EngineConfig {
        workers: spec.workers,
        instances: spec.instances,
        worker: WorkerConfig { slice: spec.slice },
        lists,
        scenario: scenario_run(&scenario, plan, &spec),
        keep: false,
        trace_calls: args.trace.is_some(),
        traffic,
    };
    let configure = configuration(spec.clone(), program, results)?;
    // If the dispatcher is gone, the process is about to exit.
    let engine = Engine::start(config, configure, move |input| drop(inputs.send(input)))?;
    dispatcher.sink.add(RunCounters::create(results, engine.load())?);
    if args.attach {
        let server = PromptServer::start(results.folder(), engine.prompts(), &spec.name, spec.instances)?;
        dispatcher.sink.add(AttachedPrompts::new(server));
    }

    dispatcher.run(&received, &engine);
    let status = dispatcher.sink.finish()?;
    if args.output.profile {
        profile::write(&take_profile(), results)?;
    }
    let drawn = draw(results.folder(), &spec.plot);
    Ok(ExitCode::from(if status == 0 { drawn } else { status }))
}

/// Reserves a port for each instance: those that the user has `chosen`, or the next free ones.
fn reserve_ports(spec: &mut RunSpec, chosen: bool) -> Result<(Vec<Node>, Reservation), Failure> {
    let command = "another `splay run`";
    let nodes = loopback_nodes(spec.instances, spec.first_port)?;
    if chosen {
        return Ok((nodes, preflight::reserve(spec.first_port, spec.instances, command)?));
    }
    let (first, ports) = preflight::reserve_free(spec.first_port, spec.instances, command)?;
    spec.move_to(first);
    Ok((loopback_nodes(spec.instances, spec.first_port)?, ports))
}

/// What the dispatcher expects of the run.
fn run_plan(spec: &RunSpec, program: &Program) -> RunPlan {
    RunPlan {
        start: clock::now(),
        time_limit: spec.time_limit,
        slice: spec.slice,
        workers: spec.workers,
        sources: ProgramSources::of(program),
    }
}

/// Churn and faults; `None`: all instances start at once and stay.
fn scenario_run(scenario: &Scenario, plan: Option<FaultPlan>, spec: &RunSpec) -> Option<ScenarioRun> {
    (scenario.churn.is_some() || plan.is_some()).then(|| {
        let config = ScenarioConfig { churn: scenario.schedule(), faults: plan, grace: spec.grace };
        ScenarioRun::new(config)
    })
}

/// Reads the files of churn and faults, and fills in the options.
pub fn prepare(args: &RunArgs) -> Result<(Scenario, RunSpec, Option<FaultPlan>), Failure> {
    prepare_for(args, args.instance.sandbox)
}

/// As [`prepare`]. On other machines, instances are in the sandbox without `--sandbox`.
pub fn prepare_for(args: &RunArgs, sandbox: bool) -> Result<(Scenario, RunSpec, Option<FaultPlan>), Failure> {
    let ScenarioArgs { churn: ChurnArgs { churn, churn_seed, .. }, faults } = &args.scenario;
    let scenario = Scenario::load(&ScenarioSource {
        churn: churn.as_deref(),
        faults: faults.as_deref(),
        churn_seed: *churn_seed,
        run_seed: args.seed(),
        initial: args.initial_instances(),
        groups: &args.instance.groups,
    })?;
    scenario.check_real(sandbox)?;
    check_size(scenario.churn.as_ref())?;
    let spec = RunSpec::resolve(args, scenario.churn.as_ref())?;
    let scenario = scenario.with_groups(&spec.groups)?;
    let plan = scenario.fault_plan(spec.instances, spec.seed)?;
    Ok((scenario, spec, plan))
}

/// Checks the options and the files that they name. Runs nothing.
pub fn check(args: &RunArgs) -> Result<(), Failure> {
    let (_, spec, _) = prepare(args)?;
    spec.topology.iter().try_for_each(|name| placed_topology(name, &spec).map(drop))
}

/// Reads or generates the topology of a run.
pub fn placed_topology(name: &str, spec: &RunSpec) -> Result<PlacedTopology, Failure> {
    check_generator_units(name)?;
    let is_shuffled = spec.topology_places == PlaceOrder::Shuffled;
    PlacedTopology::new(name, spec.instances, &spec.groups, spec.seed, is_shuffled)
}

/// Creates the emulated network.
fn traffic(
    spec: &RunSpec,
    faults: bool,
    nodes: &[Node],
    folder: &mut RunFolder,
) -> Result<Option<Arc<JobTraffic>>, Failure> {
    let placed = spec.topology.as_ref().map(|name| place_instances(name, spec, folder)).transpose()?;
    let network = EmulatedNetwork::of_job(placed, &spec.groups, nodes, 1, spec.seed);
    let network = if faults { Some(EmulatedNetwork::faulty(network, nodes, 1, spec.seed)) } else { network };
    Ok(network.map(|network| Arc::new(JobTraffic::new(0, 0, Some(network.with_queues(spec.queues))))))
}

/// Returns a topology and the site of each instance, and stores both in the results.
pub fn place_instances(
    name: &str,
    spec: &RunSpec,
    folder: &mut RunFolder,
) -> Result<(Arc<Topology>, Vec<u32>), Failure> {
    let PlacedTopology { loaded, sites, .. } = placed_topology(name, spec)?;
    let text = loaded.text.unwrap_or_else(|| loaded.topology.to_text());
    folder.results.write("topology.txt", text.as_bytes())?;
    folder.record_sites(&loaded.topology, &sites, spec)?;
    Ok((Arc::new(loaded.topology), sites))
}

/// Rejects more nodes than there are ports.
fn check_size(churn: Option<&ExpandedChurn>) -> Result<(), Failure> {
    match churn.map(|churn| churn.trace.nodes()).filter(|&nodes| nodes > u32::from(u16::MAX)) {
        Some(nodes) => {
            Err(Failure::Usage(format!("--churn: {nodes} nodes, but a run can have at most 65535")))
        }
        None => Ok(()),
    }
}

/// Returns the function that configures an instance. Workers call it for each start, so that the node lists
/// of thousands of instances never exist at the same time.
fn configuration(
    spec: RunSpec,
    program: Arc<Program>,
    results: &Results,
) -> Result<impl Fn(Job, u32) -> InstanceConfig + Send + Sync + 'static, Failure> {
    let mut directories = Vec::new();
    if spec.sandbox {
        directories = (1..=spec.instances).map(|n| results.sandbox(n)).collect::<Result<_, _>>()?;
    }
    Ok(move |job: Job, starts_before: u32| {
        let instance = job.position;
        let mode = match directories.get(instance as usize - 1) {
            Some(directory) => InstanceMode::Sandboxed(sandbox(directory.clone(), job.me().port)),
            None => InstanceMode::Hosted,
        };
        InstanceConfig {
            program: program.clone(),
            arguments: spec.arguments.clone(),
            job: Some(job),
            mode,
            jit: spec.jit,
            compact: !spec.jit,
            // A restarted instance gets other random numbers.
            seed: Some(spec.seed.of_instance(instance, starts_before)),
            max_memory_bytes: spec.max_memory_bytes.map(|bytes| bytes as usize),
        }
    })
}
