//! Configuration of a simulation: the program, its instances, their network and scenario.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use splay_model::ListType;
use splay_model::environment::Environment;
use splay_model::processor::CpuModel;
use splay_model::scenario::ScenarioConfig;
use splay_model::seed::Seed;
use splay_model::topology::Sites;
use splay_runtime::host::InstanceMode;
use splay_runtime::program::Program;

use super::SLICE;
use super::choices::Move;
use crate::network::NetworkConfig;

/// Returns the mode of the instance at a position: hosted or in a sandbox.
#[derive(Clone)]
pub struct Modes(pub Arc<dyn Fn(u32) -> InstanceMode + Send + Sync>);

impl Default for Modes {
    fn default() -> Self {
        Modes(Arc::new(|_| InstanceMode::Hosted))
    }
}

impl std::fmt::Debug for Modes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Modes")
    }
}

/// Configuration of a simulation.
#[derive(Debug, Clone)]
pub struct SimulationConfig {
    /// The program of all instances.
    pub program: Arc<Program>,
    /// `arg[1]`, `arg[2]`, ...
    pub arguments: Vec<String>,
    /// `job.env`.
    pub environment: Environment,
    /// Number of instances, with the twins of the scenario.
    pub instances: u32,
    /// Port of every instance (`job.me.port`). Each has an address of its own, see [`super::address`].
    pub port: u16,
    /// How node lists are chosen.
    pub list_type: ListType,
    /// Greatest length of a node list; `None`: all nodes.
    pub list_size: Option<u32>,
    /// Seed of all random choices.
    pub seed: Seed,
    /// Lua heap limit of an instance in bytes.
    pub max_memory_bytes: Option<usize>,
    /// Hosted or in a sandbox.
    pub modes: Modes,
    /// Folder with a folder for each instance, where it writes files with relative names. `None`: all write to
    /// the current folder.
    pub own_folders: Option<PathBuf>,
    /// The instances have no global `job` and share one machine without an address of its own, as with `splay
    /// lua`.
    pub alone: bool,
    /// What resumes and messages cost. The cores of the nodes are in the environment.
    pub cpu_model: CpuModel,
    /// Whether all instances share one Lua state: see [`splay_runtime::worker::Worker::share_lua_state`].
    pub shares_lua_state: bool,
    /// Garbage that starts a collection of that state, in percent of the live data; `None`: by the number of instances.
    pub garbage_percent: Option<u32>,
    /// Whether LuaJIT compiles the programs; `None`: only in a shared state, and while it pays off.
    pub jit: Option<bool>,
    /// The network.
    pub network: NetworkConfig,
    /// What programs call the sites of the network.
    pub sites: Sites,
    /// Churn and faults.
    pub scenario: ScenarioConfig,
    /// Virtual time from which verdicts of `proof.judge` count, as checks; `None`: they count at once, and are no checks.
    pub judge_after: Option<Duration>,
    /// A deadline of `check.eventually` does not count under a fault or a chosen order of messages.
    pub excuses_deadlines: bool,
    /// The nodes that have to keep their deadlines under faults that last. No fault excuses these.
    pub core: Option<splay_model::script::Core>,
    /// Order of messages and timers; `None`: that of the latencies. The network must have no model then.
    pub schedule: Option<Vec<Move>>,
    /// Real time that a thread may run without yielding; `None`: no limit, and no OS thread that watches.
    pub slice: Option<Duration>,
}

impl SimulationConfig {
    /// Configures one instance of a program, with the defaults of `splay sim`.
    pub fn new(program: Arc<Program>) -> SimulationConfig {
        SimulationConfig {
            program,
            arguments: Vec::new(),
            environment: Environment::default(),
            instances: 1,
            port: 20_000,
            list_type: ListType::Head,
            list_size: None,
            seed: Seed::new(1),
            max_memory_bytes: None,
            modes: Modes::default(),
            own_folders: None,
            alone: false,
            cpu_model: CpuModel::default(),
            shares_lua_state: false,
            garbage_percent: None,
            jit: None,
            network: NetworkConfig { latency: Duration::from_millis(20), ..NetworkConfig::default() },
            sites: Sites::default(),
            scenario: ScenarioConfig::default(),
            judge_after: None,
            excuses_deadlines: false,
            core: None,
            schedule: None,
            slice: Some(SLICE),
        }
    }
}
