//! Creates the configuration of a simulation from its spec.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use splay_common::failure::Failure;
use splay_model::scenario::ScenarioConfig;
use splay_model::topology::Sites;
use splay_runtime::host::InstanceMode;
use splay_runtime::program::Program;
use splay_simulator::NetworkConfig;
use splay_simulator::model::{DelaySource, ModelConfig};
use splay_simulator::simulation::choices::Move;
use splay_simulator::simulation::{Modes, SimulationConfig};

use super::folders::InstanceFolders;
use super::spec::{LuaStates, SimSpec};
use crate::input::jit::Jit;
use crate::input::scenario::Scenario;
use crate::report::places::named_sites;
use crate::spec::sandbox::Sandboxes;

/// Reads the churn and fault files of a run.
pub fn scenario(spec: &SimSpec) -> Result<Scenario, Failure> {
    Scenario::load(&spec.scenario_source())?.with_groups(&spec.groups, spec.nodes(), &spec.site_source())
}

/// Creates the simulated network; reads or generates its topology.
pub fn network(spec: &SimSpec) -> Result<NetworkConfig, Failure> {
    let mut network = spec.engine.network.config(spec.nodes(), &spec.groups, &spec.site_source())?;
    if let Some(model) = &mut network.model {
        for node in &spec.twins {
            model.sites.extend(model.sites.get(*node as usize - 1).copied());
            model.access.extend(model.access.get(*node as usize - 1).copied());
        }
    }
    Ok(network)
}

/// The sites of the nodes in a run's [`network()`].
pub fn sites(spec: &SimSpec, network: &NetworkConfig) -> Sites {
    match &network.model {
        Some(ModelConfig { base: DelaySource::Topology(topology), sites, .. }) => {
            named_sites(topology, &sites[..sites.len().min(spec.nodes() as usize)], spec)
        }
        _ => Sites::default(),
    }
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
    spec: &SimSpec,
    scenario: &Scenario,
    program: Arc<Program>,
    network: NetworkConfig,
    files: &InstanceFolders,
) -> Result<SimulationConfig, Failure> {
    let (engine, rules) = (&spec.engine, &spec.engine.rules);
    let faults = scenario.fault_plan(spec.instances, spec.seed())?;
    if faults.as_ref().map_or(0, |plan| plan.twins().len()) != spec.twins.len() {
        return Err(Failure::Usage(
            "twins cannot be added to a run: give them to `splay sim --faults`".into(),
        ));
    }
    // A --churn file can contain faults too.
    if rules.schedule.is_some() && faults.is_some() {
        return Err(Failure::Usage("--schedule decides when messages arrive: faults don't apply".into()));
    }
    let schedule = rules.schedule.as_deref().map(schedule).transpose()?;
    let modes = if spec.common.sandbox {
        let (port, sandboxes) = (engine.port.number, Sandboxes::new(&spec.common, &program)?.simulated()?);
        let folder = |instance| files.create(instance);
        let folders = (1..=spec.instances).map(folder).collect::<Result<Vec<PathBuf>, _>>()?;
        let mode = move |position: u32| {
            InstanceMode::Sandboxed(sandboxes.of(folders[position as usize - 1].clone(), port))
        };
        Modes(Arc::new(mode))
    } else {
        Modes::default()
    };
    Ok(SimulationConfig {
        arguments: spec.common.arguments.clone(),
        environment: spec.environment(),
        instances: spec.instances,
        port: engine.port.number,
        list_type: spec.common.list_type(),
        list_size: spec.common.list_size,
        seed: spec.seed(),
        max_memory_bytes: spec.common.max_memory_bytes.map(|bytes| bytes as usize),
        modes,
        own_folders: files.own_folders(spec),
        jit: (engine.jit != Jit::Auto).then_some(engine.jit == Jit::On),
        cpu_model: engine.cpu_model,
        shares_lua_state: engine.lua_states == LuaStates::Shared,
        garbage_percent: engine.garbage.map(|garbage| garbage.0).or_else(super::memory::garbage_if_scarce),
        judge_after: rules.judge_after,
        excuses_deadlines: rules.excuse_deadlines,
        core: scenario.faults().filter(|_| rules.excuse_deadlines).and_then(|script| script.core()),
        schedule,
        sites: sites(spec, &network),
        network,
        scenario: ScenarioConfig { churn: scenario.schedule(), faults, grace: spec.common.grace },
        ..SimulationConfig::new(program)
    })
}

/// Whether any link or node has a bandwidth.
pub fn limits_bandwidth(network: &NetworkConfig) -> bool {
    network.model.as_ref().is_some_and(|model| {
        model.limits_hosts()
            || matches!(&model.base, DelaySource::Topology(topology) if topology.limits_bandwidth())
    })
}
