//! Fills in the options of a simulation and creates its configuration from them.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use splay_common::failure::Failure;
use splay_model::faults::Fault;
use splay_model::quantity::duration_text;
use splay_model::scenario::ScenarioConfig;
use splay_model::script::Script;
use splay_model::topology::{Link, Topology};
use splay_protocol::submission::PlaceOrder;
use splay_reporters::warnings::warn;
use splay_runtime::host::InstanceMode;
use splay_runtime::program::Program;
use splay_simulator::model::DelaySource;
use splay_simulator::simulation::choices::Move;
use splay_simulator::simulation::{MAX_INSTANCES, Modes, SimulationConfig};
use splay_simulator::{NetworkConfig, simulation};

use super::args::{LuaStates, SimArgs, WorldArgs};
use super::folders::InstanceFolders;
use crate::input::groups::{check_pins, divide};
use crate::input::scenario::{ChurnArgs, Scenario, ScenarioArgs, ScenarioSource, initial_instances};
use crate::report::options::{Options, SANDBOX_MEMORY_BYTES, Simulated, check_only, sandbox};

/// Whether a path is standard input or another pipe, which can be read only once.
fn is_pipe(path: &Path) -> bool {
    path.as_os_str() == "-" || path.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo())
}

/// Resolves `--lua-states`, and rejects the options that need the other mode.
fn shares_lua_state(world: &WorldArgs, instances: u32) -> Result<bool, Failure> {
    let (sandbox, has_memory_limit) = (world.instance.sandbox, world.instance.memory.is_some());
    let mode = match world.lua_states {
        LuaStates::Auto => LuaStates::automatic(instances, sandbox, has_memory_limit),
        chosen => chosen,
    };
    let refusal = match mode {
        LuaStates::Shared if sandbox => {
            "--lua-states shared is not available with --sandbox, which isolates each instance in a Lua state of its own"
        }
        LuaStates::Shared if has_memory_limit => {
            "--lua-states shared is not available with --memory: instances that share a heap have no limit of their own"
        }
        LuaStates::Separate if world.garbage.is_some() => {
            "--garbage needs a shared Lua state: more than 64 instances or --lua-states shared, without --sandbox and --memory"
        }
        _ => return Ok(mode == LuaStates::Shared),
    };
    Err(Failure::Usage(refusal.into()))
}

impl Options {
    /// Fills in the options of a simulated run.
    pub fn simulated(args: &SimArgs) -> Result<Options, Failure> {
        let world = &args.world;
        let seed = if args.independent { world.seed().independent() } else { world.seed() };
        let ScenarioArgs { churn: ChurnArgs { churn, churn_seed, grace }, faults } = &world.scenario;
        // Other processes and replays read the files again.
        if let Some(path) = [churn, faults].into_iter().flatten().find(|path| is_pipe(path)) {
            let reason =
                "a simulation reads --churn and --faults again, so it needs a regular file, not a pipe";
            return Err(Failure::Usage(format!("{}: {reason}", path.display())));
        }
        if args.schedule.is_some() && (faults.is_some() || world.shapes_network()) {
            let text =
                "--schedule decides when messages arrive: faults and options of the network do not apply";
            return Err(Failure::Usage(text.into()));
        }
        let initial = initial_instances(churn.as_deref(), world.instances);
        let loaded = Scenario::load(&ScenarioSource {
            churn: churn.as_deref(),
            faults: faults.as_deref(),
            churn_seed: *churn_seed,
            run_seed: seed,
            initial,
            groups: &world.instance.groups,
        })?;
        let (nodes, groups) =
            divide(&world.instance.groups, world.instances, loaded.churn.as_ref(), MAX_INSTANCES)?;
        check_pins(&groups, world.network.topology(), false)?;
        let loaded = loaded.with_groups(&groups)?;
        let twins = loaded.twins(nodes)?;
        let instances = nodes + twins.len() as u32;
        check_only(args.output.only.as_ref(), instances)?;
        loaded.fault_plan(instances, seed)?;
        let shares_lua_state = shares_lua_state(world, instances)?;
        if world.jit && world.instance.sandbox {
            return Err(Failure::Usage("--jit is not available with --sandbox".into()));
        }
        let name = world.app.file_stem().map_or("app".into(), |stem| stem.to_string_lossy());
        let mut options = Options {
            machines: None,
            twins,
            groups,
            version: env!("CARGO_PKG_VERSION"),
            command_line: Vec::new(),
            working_directory: std::env::current_dir().ok(),
            app: world.app.clone(),
            name: name.into_owned(),
            instances,
            first_port: world.port,
            list_type: world.instance.list_type.into(),
            list_size: world.instance.list_size.filter(|&size| size > 0),
            seed,
            churn: churn.clone(),
            initial_instances: initial,
            churn_seed: *churn_seed,
            faults: faults.clone(),
            grace: *grace,
            time_limit: Some(args.time_limit),
            check_time: world.results.check_time,
            sandbox: world.instance.sandbox,
            topology: None,
            topology_places: PlaceOrder::Ordered,
            workers: 1,
            jit: world.jit,
            slice: Some(simulation::SLICE),
            max_memory_bytes: world
                .instance
                .memory
                .or(world.instance.sandbox.then_some(SANDBOX_MEMORY_BYTES)),
            plot: args.output.plot.clone(),
            arguments: world.instance.arguments.clone(),
            simulation: Some(Simulated {
                network: world.network.with_defaults(),
                resume_cost: world.cpu_model.unwrap_or_default().resume,
                schedule: args.schedule.clone(),
                shares_lua_state,
                garbage_percent: world.garbage,
                judge_after: args.judge_after,
                excuse_deadlines: args.excuse_deadlines,
            }),
        };
        options.command_line = words(&options);
        Ok(options)
    }
}

/// The value of `--lua-states` that repeats a simulation's choice at any size.
pub fn lua_states(options: &Options) -> LuaStates {
    let is_shared = options.simulation.as_ref().is_some_and(|simulated| simulated.shares_lua_state);
    if is_shared { LuaStates::Shared } else { LuaStates::Separate }
}

/// The command line that repeats the run.
pub fn words(options: &Options) -> Vec<String> {
    let mut own = vec![("--port", options.first_port.to_string())];
    if let Some(Simulated { network, resume_cost, schedule, garbage_percent, judge_after, .. }) =
        &options.simulation
    {
        match schedule {
            Some(schedule) => own.push(("--schedule", schedule.display().to_string())),
            None => own.extend(network.command_line()),
        }
        own.push(("--lua-states", lua_states(options).name().to_owned()));
        own.extend(garbage_percent.map(|percent| ("--garbage", format!("{percent}%"))));
        own.extend(judge_after.map(|time| ("--judge-after", duration_text(time))));
        if !resume_cost.is_zero() {
            own.push(("--cpu-model", format!("resume={}", duration_text(*resume_cost))));
        }
    }
    let mut words = options.words("sim", own);
    if options.simulation.as_ref().is_some_and(|simulated| simulated.excuse_deadlines) {
        words.insert(3, "--excuse-deadlines".to_owned());
    }
    if options.jit {
        words.insert(3, "--jit".to_owned());
    }
    words
}

/// Reads the churn and fault files of a run.
pub fn scenario(options: &Options) -> Result<Scenario, Failure> {
    Scenario::load(&ScenarioSource {
        churn: options.churn.as_deref(),
        faults: options.faults.as_deref(),
        churn_seed: options.churn_seed,
        run_seed: options.seed,
        initial: options.initial_instances,
        groups: &options.groups.sizes().map(|(group, _)| group.clone()).collect::<Vec<_>>(),
    })?
    .with_groups(&options.groups)
}

/// Warns of faults of disks that have no effect. `generates_some`: a hunt adds such faults to those of the script.
pub fn warn_of_disk_faults(options: &Options, script: Option<&Script>, generates_some: bool) {
    let has_some = script.iter().flat_map(|script| &script.faults).any(|rule| rule.fault.needs_sandbox());
    if !options.sandbox && (has_some || generates_some) {
        warn("faults of disks and lost files have no effect without --sandbox");
    }
}

/// Creates the simulated network; reads or generates its topology.
pub fn network(options: &Options) -> Result<NetworkConfig, Failure> {
    let simulated = options.simulation.as_ref().expect("options of a simulated run");
    let mut network = simulated.network.config(options.nodes(), &options.groups, options.seed)?;
    if let Some(model) = &mut network.model {
        for node in &options.twins {
            model.sites.extend(model.sites.get(*node as usize - 1).copied());
            model.access.extend(model.access.get(*node as usize - 1).copied());
        }
    }
    Ok(network)
}

/// Reads an order of messages and timers: a move on each line, and comments that begin with `#`.
fn schedule(path: &Path) -> Result<Vec<Move>, Failure> {
    let text = crate::input::churn::read(path)?;
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'));
    let read = |(line, text): (usize, &str)| {
        text.parse().map_err(|message| Failure::Options { path: path.to_owned(), line, message })
    };
    lines.map(read).collect()
}

/// Creates the configuration of a simulation from its options, its [`scenario()`] and its [`network()`].
/// `files` gets a folder for the files of each instance.
pub fn configuration(
    options: &Options,
    scenario: &Scenario,
    program: Arc<Program>,
    network: NetworkConfig,
    files: &InstanceFolders,
) -> Result<SimulationConfig, Failure> {
    let simulated = options.simulation.as_ref().expect("options of a simulated run");
    let faults = scenario.fault_plan(options.instances, options.seed)?;
    if faults.as_ref().map_or(0, |plan| plan.twins().len()) != options.twins.len() {
        return Err(Failure::Usage(
            "twins cannot be added to a run: give them to `splay sim --faults`".into(),
        ));
    }
    let schedule = simulated.schedule.as_deref().map(schedule).transpose()?;
    let modes = if options.sandbox {
        let folder = |instance| files.create(instance);
        let folders = (1..=options.instances).map(folder).collect::<Result<Vec<PathBuf>, _>>()?;
        let port = options.first_port;
        let mode = move |position: u32| {
            InstanceMode::Sandboxed(sandbox(folders[position as usize - 1].clone(), port))
        };
        Modes(Arc::new(mode))
    } else {
        Modes::default()
    };
    Ok(SimulationConfig {
        arguments: options.arguments.clone(),
        environment: options.groups.environment(),
        instances: options.instances,
        port: options.first_port,
        list_type: options.list_type,
        list_size: options.list_size,
        seed: options.seed,
        max_memory_bytes: options.max_memory_bytes.map(|bytes| bytes as usize),
        modes,
        own_folders: files.own_folders(options),
        jit: options.jit,
        resume_cost: simulated.resume_cost,
        shares_lua_state: simulated.shares_lua_state,
        garbage_percent: simulated.garbage_percent,
        judge_after: simulated.judge_after,
        excuses_deadlines: simulated.excuse_deadlines,
        core: scenario.faults().filter(|_| simulated.excuse_deadlines).and_then(|script| script.core()),
        schedule,
        network,
        scenario: ScenarioConfig { churn: scenario.schedule(), faults, grace: options.grace },
        ..SimulationConfig::new(program)
    })
}

/// Warns of options for queues in a network that has none.
pub fn warn_of_unused_queues(network: &NetworkConfig, scenario: &Scenario) {
    let Some(model) = network.model.as_ref().filter(|model| model.is_fifo || model.queue_packets.is_some())
    else {
        return;
    };
    let has_rate = |link: &Link| link.bandwidth_bps.is_some();
    let in_topology = matches!(&model.base, DelaySource::Topology(topology)
        if matches!(&**topology, Topology::Graph(graph) if graph.links().iter().any(has_rate)));
    let mut rules = scenario.faults().into_iter().flat_map(|script| &script.faults);
    if !model.limits_hosts() && !in_topology && !rules.any(|rule| matches!(rule.fault, Fault::Bandwidth(..)))
    {
        static ONCE: Once = Once::new();
        ONCE.call_once(|| warn("no link has a bandwidth, so no packet waits in a queue; add --bandwidth"));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn resolve(line: &[&str]) -> Options {
        Options::simulated(&SimArgs::from_words(line).expect("well-formed")).unwrap()
    }

    #[test]
    fn lua_states_follow_the_size_unless_they_are_chosen() {
        let shares = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            let options = Options::simulated(&SimArgs::from_words(&words).expect("well-formed"));
            options
                .map(|options| options.simulation.unwrap().shares_lua_state)
                .map_err(|error| error.to_string())
        };
        for (line, expected) in [
            ("app.lua -n 64", false),
            ("app.lua -n 65", true),
            ("app.lua -n 65 --sandbox", false),
            ("app.lua -n 65 --memory 1MB", false),
            ("app.lua -n 65 --lua-states separate", false),
            ("app.lua --lua-states shared", true),
        ] {
            assert_eq!(shares(line), Ok(expected), "{line}");
        }
        for (line, option) in [
            ("app.lua --lua-states shared --sandbox", "with --sandbox"),
            ("app.lua --lua-states shared --memory 1MB", "with --memory"),
            ("app.lua -n 65 --lua-states separate --garbage 50%", "--garbage needs"),
        ] {
            assert!(shares(line).unwrap_err().contains(option), "{line}");
        }
    }

    #[test]
    fn command_line_replays_itself() {
        let all = "dir/app.lua -n 5 --list-type random --list-size 3 --for 1m30s --seed 7 --sandbox \
            --memory 64MB --latency normal(40ms,10ms) --jitter 1.23456ms --loss 1% --duplicate 0.001 \
            --bandwidth 10Mbps --queue 7 --port 99 --plot ring --check-time 1m --cpu-model resume=20us \
            --judge-after 36s --excuse-deadlines -- -x it's";
        let all: Vec<&str> = all.split(' ').collect();
        let first = resolve(&all);
        let words: Vec<&str> = first.command_line[2..].iter().map(String::as_str).collect();
        assert_eq!(resolve(&words), first);
        assert_eq!(first.simulation.as_ref().unwrap().resume_cost, Duration::from_micros(20));
        for few in [
            &["app.lua"][..],
            &["app.lua", "--topology", "star:latency=5ms"],
            &["app.lua", "-n", "99", "--garbage", "200%"],
            &["app.lua", "-n", "99", "--lua-states", "separate"],
            &["app.lua", "--lua-states", "shared", "--garbage", "200%"],
            &["app.lua", "--topology", "regions", "--groups", "a=2,b=3@eu-west+sa-east"],
        ] {
            let first = resolve(few);
            let words: Vec<&str> = first.command_line[2..].iter().map(String::as_str).collect();
            assert_eq!(resolve(&words), first);
        }
    }
}
