//! [`RunSpec`] is the one value that describes a run.
//!
//! A command line can't do that job: its meaning depends on the defaults of a release, and on the files in a folder. So flags,
//! experiment files and submissions are resolved once, into a spec with every default filled in. Engines, hunts, child processes
//! and recordings then take the spec. To vary a run, change a field:
//!
//! ```text
//! let shorter = RunSpec { time_limit: Some(limit), ..spec.clone() };
//! ```
//!
//! Nobody knows which files a program loads until it has run, so a spec gets its [`SavedFiles`] when its recording ends.
//!
//! `options.json` is the JSON form of a spec:
//!
//! * `format`, `version`: the version of this form, and the release.
//! * `app`, `name`, `arguments`: the application's file, its name, and what it gets in `arg`.
//! * `instances`, `first_port`: number of instances, and the port of the first.
//! * `groups`: the value of `--groups`, if there is one.
//! * `list_type`, `list_size`: node lists: `head` or `random`, and their length; null: all nodes.
//! * `seed`, `seeding`: seed of the run, and the version of its random numbers.
//! * `churn`, `churn_seed`, `faults`: the files of `--churn` and `--faults`, and the seed of a churn script.
//! * `grace_seconds`: time for `job.on_stop` at a graceful leave.
//! * `for_seconds`: `--for`, or null.
//! * `sandbox`, `max_memory_bytes`, `slice_seconds`: limits of an instance; null: none.
//! * `emulated_topology`, `topology_places`, `emulated_queues`: the network of `splay run`.
//! * `machines`: the value of `--on`. `first_port` and `workers` do not apply then.
//! * `workers`, `jit`: number of workers; whether LuaJIT's compiler is on.
//! * `plot`: pictures to draw at the end.
//! * `network`, `resume_cost_seconds`: in a simulation: the options of the network (`latency`, `jitter`,
//!   `loss`, `duplicate`, `bandwidth`, `queue`, `queueing`, `topology`, `tcp`), and `--cpu-model`.
//! * `lua_states`: in a simulation: `shared` or `separate`.
//! * `judge_after_seconds`: in a simulation with `--judge-after`: its time.

mod files;
mod json;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::shell::shell_line;
use splay_common::shipped::{argument_of, describe, without_folder};
use splay_model::ListType;
use splay_model::groups::{Group, Groups};
use splay_model::quantity::{counted, duration_text};
use splay_model::queues::Queues;
use splay_model::seed::{Seed, Seeding};
use splay_overlay_svg::PictureKind;
use splay_protocol::submission::PlaceOrder;
use splay_report::{Engine, RunDescription};
use splay_reporters::check_results::DEFAULT_CHECK_TIME;
use splay_reporters::instance_set::InstanceSet;
use splay_reporters::views::MAX_VIEWS_WITHOUT_PLOT;
use splay_runtime::host::SandboxConfig;
use splay_runtime::program::Program;
use splay_viewer::{PageHead, Words, WordsError};

use crate::input::churn::read_script;
use crate::input::network_options::NetworkOptions;
use crate::input::scenario::DEFAULT_GRACE;
pub use files::{RestoredFiles, SavedFile, SavedFiles};

/// Limit for the Lua heap of a sandboxed instance without `--memory`: the default of splayds.
pub const SANDBOX_MEMORY_BYTES: u64 = 20 << 20;

/// The same limit with `--on`, where no other user competes for the memory.
pub const OWN_MACHINES_MEMORY_BYTES: u64 = 256 << 20;

/// The defaults of `splay sim --seed` and `--for`.
pub const DEFAULT_SEED: u64 = 1;
pub const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(3600);

pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Above the well-known ports, and below the ports of outgoing connections.
pub const DEFAULT_PORT: u16 = 20_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct RunSpec {
    /// The release that made the run.
    pub version: String,
    /// The command line that repeats the run, for display.
    pub command_line: Vec<String>,
    pub working_directory: Option<PathBuf>,
    pub app: PathBuf,
    /// The file name of the program without its extension.
    pub name: String,
    /// Number of instances, twins included.
    pub instances: u32,
    /// The node of each twin.
    #[serde(rename = "twinned_nodes", default, skip_serializing_if = "Vec::is_empty")]
    pub twins: Vec<u32>,
    #[serde(default, skip_serializing_if = "Groups::is_empty", skip_deserializing)]
    pub groups: Groups,
    /// Port of the first instance.
    pub first_port: u16,
    pub list_type: ListType,
    /// Greatest length of a node list; `None`: all nodes.
    pub list_size: Option<u32>,
    /// Seed of all random choices of the run.
    #[serde(flatten)]
    pub seed: Seed,
    pub churn: Option<PathBuf>,
    /// Initial nodes of a churn script; `None`: the script starts all nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial_instances: Option<u32>,
    /// Seed of a churn script; `None`: the file is a trace.
    pub churn_seed: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults: Option<PathBuf>,
    /// Time that an instance has to leave gracefully.
    #[serde(rename = "grace_seconds", with = "json::seconds")]
    pub grace: Duration,
    /// Time after which all instances are stopped.
    #[serde(rename = "for_seconds")]
    #[serde(with = "json::optional_seconds")]
    pub time_limit: Option<Duration>,
    /// Time for the check of each history.
    #[serde(rename = "check_seconds", with = "json::seconds")]
    pub check_time: Duration,
    pub sandbox: bool,
    /// The value of `--on`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<String>,
    /// Emulated network of a run over real sockets.
    #[serde(rename = "emulated_topology", default, skip_serializing_if = "Option::is_none")]
    pub topology: Option<String>,
    /// How positions are assigned to places of the topology.
    #[serde(default, skip_serializing_if = "is_ordered")]
    pub topology_places: PlaceOrder,
    /// The queues of the emulated network.
    #[serde(rename = "emulated_queues", default, skip_serializing_if = "Queues::is_default")]
    pub queues: Queues,
    pub workers: u32,
    pub jit: bool,
    /// Longest time that a thread may run without yielding.
    #[serde(rename = "slice_seconds")]
    #[serde(with = "json::optional_seconds")]
    pub slice: Option<Duration>,
    pub max_memory_bytes: Option<u64>,
    pub plot: Vec<PictureKind>,
    pub arguments: Vec<String>,
    /// Options of a simulation; `None`: a run over real sockets.
    #[serde(flatten)]
    pub simulation: Option<Simulated>,
    /// `None`: the run uses the files of this machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<SavedFiles>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Simulated {
    pub network: NetworkOptions,
    /// Virtual time that each resumed thread takes on the processor of its instance.
    #[serde(rename = "resume_cost_seconds")]
    #[serde(with = "json::seconds")]
    pub resume_cost: Duration,
    /// See `--lua-states`.
    #[serde(rename = "lua_states", with = "json::shared_or_separate")]
    pub shares_lua_state: bool,
    /// See `--garbage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub garbage_percent: Option<u32>,
    /// See `--judge-after`.
    #[serde(rename = "judge_after_seconds", with = "json::optional_seconds")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judge_after: Option<Duration>,
    /// See `--excuse-deadlines`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub excuse_deadlines: bool,
    /// File with the order of messages and timers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<PathBuf>,
    /// The name of the program in its error messages, if that isn't its path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program_name: Option<String>,
}

impl RunSpec {
    /// Number of instances without the twins.
    pub fn nodes(&self) -> u32 {
        self.instances - self.twins.len() as u32
    }

    /// The groups as the user has written them.
    pub fn declared_groups(&self) -> Vec<Group> {
        self.groups.sizes().map(|(group, _)| group.clone()).collect()
    }

    /// Reads and compiles the main file.
    pub fn load_program(&self) -> Result<Program, Failure> {
        Ok(match self.simulation.as_ref().and_then(|simulated| simulated.program_name.as_ref()) {
            Some(name) => Program::load_as(&self.app, name)?,
            None => Program::load(&self.app)?,
        })
    }

    /// The scripts, the schedule and the topology. Inline rules and generated topologies are among them, though they name no file.
    pub fn inputs(&self) -> Vec<&Path> {
        let simulated = self.simulation.as_ref();
        let topology = simulated.map_or(self.topology.as_deref(), |simulated| simulated.network.topology());
        let schedule = simulated.and_then(|simulated| simulated.schedule.as_deref());
        [self.churn.as_deref(), self.faults.as_deref(), schedule, topology.map(Path::new)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Everything that may name a file, which another machine then needs.
    pub fn possible_paths(&self) -> Vec<OsString> {
        self.inputs()
            .into_iter()
            .map(OsString::from)
            .chain(self.arguments.iter().map(OsString::from))
            .collect()
    }

    /// Whether the run writes view.json.
    pub fn stores_views(&self) -> bool {
        !self.plot.is_empty() || self.instances <= MAX_VIEWS_WITHOUT_PLOT
    }

    /// What the reporters need to know, except for the sites, which the run's folder adds.
    pub fn description(&self) -> RunDescription {
        let engine = match (&self.simulation, &self.machines) {
            (Some(_), _) => Engine::Simulator,
            (None, Some(_)) => Engine::Testbed,
            (None, None) => Engine::Local,
        };
        let place = self.machines.clone().unwrap_or_else(|| {
            let last_port = u32::from(self.first_port) + self.instances - 1;
            format!("ports {}-{last_port}, {}", self.first_port, counted(self.workers, "worker"))
        });
        let judge_after = self.simulation.as_ref().and_then(|simulated| simulated.judge_after);
        RunDescription {
            engine,
            app: self.app.clone(),
            app_title: describe(&self.app),
            name: self.name.clone(),
            command: shell_line(&self.command_line),
            setting: format!("{place}, jit {}", if self.jit { "on" } else { "off" }),
            instances: self.instances,
            twins: self.twins.clone(),
            groups: self.groups.clone(),
            sites: Default::default(),
            first_port: self.first_port,
            seed: self.seed,
            check_time: self.check_time,
            needs_verdict: judge_after.is_some_and(|after| self.time_limit.is_none_or(|limit| after < limit)),
        }
    }

    /// What the trace viewer needs to know. Fails if the words beside the program are wrong.
    pub fn page_head(&self) -> Result<PageHead<'static>, Failure> {
        let faults = self.faults.as_ref().and_then(|path| Some(read_script(path).ok()?.1));
        Ok(PageHead {
            run: self.description(),
            title: None,
            faults: faults.unwrap_or_default(),
            served: false,
            words: viewer_words(&self.app)?,
            explanation: None,
            hide_paths: without_folder,
        })
    }

    /// Builds a command line from the options that `run` and `sim` share, and from `own` ones, where an empty value stands for
    /// a switch. It leaves out the shared options that have their default value.
    pub fn words(&self, command: &str, own: Vec<(&str, String)>) -> Vec<String> {
        let mut words = vec!["splay".to_owned(), command.to_owned(), argument_of(&self.app)];
        let mut option = |name: &str, value: String| {
            words.push(name.to_owned());
            words.extend(Some(value).filter(|value| !value.is_empty()));
        };
        match &self.churn {
            Some(churn) => {
                option("--churn", churn.display().to_string());
                if let Some(instances) = self.initial_instances {
                    option("-n", instances.to_string());
                }
            }
            None if self.nodes() == 1 => {}
            None => option("-n", self.nodes().to_string()),
        }
        if !self.groups.is_empty() {
            option("--groups", self.groups.to_string());
        }
        if let Some(seed) = self.churn_seed {
            option("--churn-seed", seed.to_string());
        }
        if let Some(faults) = &self.faults {
            option("--faults", faults.display().to_string());
        }
        if self.grace != DEFAULT_GRACE {
            option("--grace", duration_text(self.grace));
        }
        if self.list_type != ListType::default() {
            option("--list-type", self.list_type.name().to_owned());
        }
        if let Some(size) = self.list_size {
            option("--list-size", size.to_string());
        }
        // Only a simulation has a fixed seed and a time limit by default.
        let is_simulated = self.simulation.is_some();
        if !is_simulated || self.seed.number != DEFAULT_SEED {
            option("--seed", self.seed.to_string());
        }
        if self.seed.seeding != Seeding::default() {
            option("--seeding", self.seed.seeding.to_string());
        }
        if let Some(limit) = self.time_limit
            && (!is_simulated || limit != DEFAULT_TIME_LIMIT)
        {
            option("--for", duration_text(limit));
        }
        if self.check_time != DEFAULT_CHECK_TIME {
            option("--check-time", duration_text(self.check_time));
        }
        own.into_iter().for_each(|(name, value)| option(name, value));
        let default_memory = if self.machines.is_some() {
            Some(OWN_MACHINES_MEMORY_BYTES)
        } else {
            self.sandbox.then_some(SANDBOX_MEMORY_BYTES)
        };
        if let Some(limit) = self.max_memory_bytes
            && Some(limit) != default_memory
        {
            option("--memory", limit.to_string());
        }
        for kind in &self.plot {
            option("--plot", kind.name().to_owned());
        }
        if self.sandbox && self.machines.is_none() {
            words.push("--sandbox".to_owned());
        }
        if !self.arguments.is_empty() {
            words.push("--".to_owned());
            words.extend(self.arguments.iter().cloned());
        }
        words
    }
}

fn is_ordered(order: &PlaceOrder) -> bool {
    *order == PlaceOrder::Ordered
}

/// Rejects `--only` with numbers above the last instance.
pub fn check_only(only: Option<&InstanceSet>, instances: u32) -> Result<(), Failure> {
    match only.map(InstanceSet::last).filter(|&last| last > instances) {
        Some(last) => {
            Err(Failure::Usage(format!("--only names instance {last}, but the run has only {instances}")))
        }
        None => Ok(()),
    }
}

/// Reads the words with which the trace viewer describes a program, if it has any.
pub fn viewer_words(program: &Path) -> Result<Option<Words>, Failure> {
    Words::beside(program).map_err(|error| match error {
        WordsError::Read { path, source } => Failure::Read { path, source },
        WordsError::Invalid { path, line, message } => Failure::Options { path, line, message },
    })
}

/// The sandbox of an instance with the default limits of a testbed and a single port.
pub fn sandbox(directory: PathBuf, port: u16) -> SandboxConfig {
    SandboxConfig { ports: Some((port, port)), ..SandboxConfig::new(directory) }
}
