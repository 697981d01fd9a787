//! Fills in the options of a simulation and creates its configuration from them.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};

use splay_common::failure::Failure;
use splay_model::faults::Fault;
use splay_model::groups::{Group, Groups};
use splay_model::quantity::duration_text;
use splay_model::scenario::ScenarioConfig;
use splay_model::script::Script;
use splay_protocol::submission::PlaceOrder;
use splay_reporters::warnings::warn;
use splay_runtime::host::InstanceMode;
use splay_runtime::program::Program;
use splay_simulator::model::{DelaySource, ModelConfig};
use splay_simulator::simulation::choices::Move;
use splay_simulator::simulation::{MAX_INSTANCES, Modes, SimulationConfig};
use splay_simulator::{NetworkConfig, TcpModel, simulation};

use super::args::{LuaStates, SimArgs, WorldArgs};
use super::folders::InstanceFolders;
use crate::input::groups::{check_pins, divide};
use crate::input::scenario::{ChurnArgs, Scenario, ScenarioArgs, ScenarioSource, initial_instances};
use crate::spec::{DEFAULT_PORT, RELEASE, RunSpec, SANDBOX_MEMORY_BYTES, Simulated, check_only, sandbox};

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

impl RunSpec {
    /// Fills in the options of a simulated run.
    pub fn simulated(args: &SimArgs) -> Result<RunSpec, Failure> {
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
            let text = "--schedule decides when messages arrive: faults and network options don't apply";
            return Err(Failure::Usage(text.into()));
        }
        let initial = initial_instances(churn.as_deref(), world.instances);
        let source = ScenarioSource {
            churn: churn.as_deref(),
            faults: faults.as_deref(),
            churn_seed: *churn_seed,
            run_seed: seed,
            initial,
            groups: &world.instance.groups,
        };
        let (instances, groups, twins) = population(&source, world.instances)?;
        check_pins(&groups, world.network.topology(), false)?;
        check_only(args.output.only.as_ref(), instances)?;
        let shares_lua_state = shares_lua_state(world, instances)?;
        if world.jit && world.instance.sandbox {
            return Err(Failure::Usage("--jit is not available with --sandbox".into()));
        }
        let name = world.app.file_stem().map_or("app".into(), |stem| stem.to_string_lossy());
        let mut spec = RunSpec {
            machines: None,
            twins,
            groups,
            version: RELEASE.to_owned(),
            files: None,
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
            queues: Default::default(),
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
                program_name: args.program_name.clone(),
                shares_lua_state,
                garbage_percent: world.garbage,
                judge_after: args.judge_after,
                excuse_deadlines: args.excuse_deadlines,
            }),
        };
        spec.command_line = words(&spec, &[]);
        Ok(spec)
    }

    /// The options that only a simulation has.
    pub fn simulated_mut(&mut self) -> &mut Simulated {
        self.simulation.as_mut().expect("the spec of a simulation")
    }

    /// Updates what follows from the other fields of a simulation, after they were changed: instances, groups, twins and the command
    /// line. With churn, the script decides the number of nodes instead.
    pub fn with_nodes(mut self, nodes: u32) -> Result<RunSpec, Failure> {
        (self.instances, self.groups, self.twins) =
            population(&source_of(&self, &self.declared_groups()), nodes)?;
        self.command_line = words(&self, &[]);
        Ok(self)
    }
}

/// Returns the number of instances, the groups and the node of each twin. Fails if the faults don't fit them.
fn population(source: &ScenarioSource<'_>, nodes: u32) -> Result<(u32, Groups, Vec<u32>), Failure> {
    let scenario = Scenario::load(source)?;
    let (nodes, groups) = divide(source.groups, nodes, scenario.churn.as_ref(), MAX_INSTANCES)?;
    let scenario = scenario.with_groups(&groups)?;
    let twins = scenario.twins(nodes)?;
    let instances = nodes + twins.len() as u32;
    scenario.fault_plan(instances, source.run_seed)?;
    Ok((instances, groups, twins))
}

/// The command line that repeats the run, with `more` options. It leaves out those that have their default value.
pub fn words(spec: &RunSpec, more: &[(&'static str, String)]) -> Vec<String> {
    let simulated = spec.simulation.as_ref().expect("the spec of a simulation");
    let mut own = simulated.network.without_defaults().command_line();
    own.extend(simulated.schedule.as_ref().map(|file| ("--schedule", file.display().to_string())));
    if spec.first_port != DEFAULT_PORT {
        own.push(("--port", spec.first_port.to_string()));
    }
    let states = if simulated.shares_lua_state { LuaStates::Shared } else { LuaStates::Separate };
    if states != LuaStates::automatic(spec.instances, spec.sandbox, spec.max_memory_bytes.is_some()) {
        own.push(("--lua-states", states.name().to_owned()));
    }
    own.extend(simulated.garbage_percent.map(|percent| ("--garbage", format!("{percent}%"))));
    own.extend(simulated.judge_after.map(|time| ("--judge-after", duration_text(time))));
    if !simulated.resume_cost.is_zero() {
        own.push(("--cpu-model", format!("resume={}", duration_text(simulated.resume_cost))));
    }
    for (switch, is_on) in [("--excuse-deadlines", simulated.excuse_deadlines), ("--jit", spec.jit)] {
        if is_on {
            own.push((switch, String::new()));
        }
    }
    own.extend_from_slice(more);
    spec.words("sim", own)
}

fn source_of<'a>(spec: &'a RunSpec, groups: &'a [Group]) -> ScenarioSource<'a> {
    ScenarioSource {
        churn: spec.churn.as_deref(),
        faults: spec.faults.as_deref(),
        churn_seed: spec.churn_seed,
        run_seed: spec.seed,
        initial: spec.initial_instances,
        groups,
    }
}

/// Reads the churn and fault files of a run.
pub fn scenario(spec: &RunSpec) -> Result<Scenario, Failure> {
    Scenario::load(&source_of(spec, &spec.declared_groups()))?.with_groups(&spec.groups)
}

/// Warns of faults of disks that have no effect. `generates_some`: a hunt adds such faults to those of the script.
pub fn warn_of_disk_faults(spec: &RunSpec, script: Option<&Script>, generates_some: bool) {
    let has_some = script.iter().flat_map(|script| &script.faults).any(|rule| rule.fault.needs_sandbox());
    if !spec.sandbox && (has_some || generates_some) {
        warn("disk faults and lost files have no effect without --sandbox");
    }
}

/// Creates the simulated network; reads or generates its topology.
pub fn network(spec: &RunSpec) -> Result<NetworkConfig, Failure> {
    let simulated = spec.simulation.as_ref().expect("options of a simulated run");
    let mut network = simulated.network.config(spec.nodes(), &spec.groups, spec.seed)?;
    if let Some(model) = &mut network.model {
        for node in &spec.twins {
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
    spec: &RunSpec,
    scenario: &Scenario,
    program: Arc<Program>,
    network: NetworkConfig,
    files: &InstanceFolders,
) -> Result<SimulationConfig, Failure> {
    let simulated = spec.simulation.as_ref().expect("options of a simulated run");
    let faults = scenario.fault_plan(spec.instances, spec.seed)?;
    if faults.as_ref().map_or(0, |plan| plan.twins().len()) != spec.twins.len() {
        return Err(Failure::Usage(
            "twins cannot be added to a run: give them to `splay sim --faults`".into(),
        ));
    }
    let schedule = simulated.schedule.as_deref().map(schedule).transpose()?;
    let modes = if spec.sandbox {
        let folder = |instance| files.create(instance);
        let folders = (1..=spec.instances).map(folder).collect::<Result<Vec<PathBuf>, _>>()?;
        let port = spec.first_port;
        let mode = move |position: u32| {
            InstanceMode::Sandboxed(sandbox(folders[position as usize - 1].clone(), port))
        };
        Modes(Arc::new(mode))
    } else {
        Modes::default()
    };
    Ok(SimulationConfig {
        arguments: spec.arguments.clone(),
        environment: spec.groups.environment(),
        instances: spec.instances,
        port: spec.first_port,
        list_type: spec.list_type,
        list_size: spec.list_size,
        seed: spec.seed,
        max_memory_bytes: spec.max_memory_bytes.map(|bytes| bytes as usize),
        modes,
        own_folders: files.own_folders(spec),
        jit: spec.jit,
        resume_cost: simulated.resume_cost,
        shares_lua_state: simulated.shares_lua_state,
        garbage_percent: simulated.garbage_percent,
        judge_after: simulated.judge_after,
        excuses_deadlines: simulated.excuse_deadlines,
        core: scenario.faults().filter(|_| simulated.excuse_deadlines).and_then(|script| script.core()),
        schedule,
        network,
        scenario: ScenarioConfig { churn: scenario.schedule(), faults, grace: spec.grace },
        ..SimulationConfig::new(program)
    })
}

/// Whether any link, node or fault limits the bandwidth.
pub fn limits_bandwidth(network: &NetworkConfig, scenario: &Scenario) -> bool {
    let has_limits = |model: &ModelConfig| {
        model.limits_hosts()
            || matches!(&model.base, DelaySource::Topology(topology) if topology.limits_bandwidth())
    };
    let mut rules = scenario.faults().into_iter().flat_map(|script| &script.faults);
    network.model.as_ref().is_some_and(has_limits)
        || rules.any(|rule| matches!(rule.fault, Fault::Bandwidth(..)))
}

/// Warns of options for queues in a network that has none, and of a model that gets them wrong.
pub fn warn_about_queues(network: &NetworkConfig, scenario: &Scenario) {
    static ONCE: Once = Once::new();
    let sets_queues =
        network.model.as_ref().is_some_and(|model| model.is_fifo || model.queue_packets.is_some());
    let text = match limits_bandwidth(network, scenario) {
        false if sets_queues => "no link has a bandwidth, so no packet waits in a queue; add --bandwidth",
        true if network.tcp == TcpModel::Ideal => {
            "with --tcp ideal, a packet occupies its whole path as soon as it's sent, so times on a busy downlink or shared \
             link can be several times off; use the default model to measure them"
        }
        _ => return,
    };
    ONCE.call_once(|| warn(text));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn resolve(line: &[&str]) -> RunSpec {
        RunSpec::simulated(&SimArgs::from_words(line).expect("well-formed")).unwrap()
    }

    #[test]
    fn lua_states_follow_the_size_unless_they_are_chosen() {
        let shares = |line: &str| {
            let words: Vec<&str> = line.split(' ').collect();
            let spec = RunSpec::simulated(&SimArgs::from_words(&words).expect("well-formed"));
            spec.map(|spec| spec.simulation.unwrap().shares_lua_state).map_err(|error| error.to_string())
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
    fn the_command_line_leaves_out_defaults() {
        assert_eq!(resolve(&["app.lua"]).command_line, ["splay", "sim", "app.lua"]);
        assert_eq!(
            resolve(&["app.lua", "-n", "99", "--sandbox"]).command_line[3..],
            ["-n", "99", "--sandbox"]
        );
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
        assert_eq!(serde_json::from_value::<RunSpec>(serde_json::json!(first)).unwrap(), first);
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
            assert_eq!(serde_json::from_value::<RunSpec>(serde_json::json!(first)).unwrap(), first);
        }
    }
}
