//! [`RunSpec`] is the one value that describes a run.
//!
//! A command line can't do that job: its meaning depends on the defaults of a release, and on the files in a folder. So flags,
//! experiment files and submissions are resolved once, into a spec with every default filled in. Engines, hunts, child processes
//! and recordings then take the spec.
//!
//! A spec consists of the [`Common`] options and those of one [`Engine`]: `Sim`, `Local` or `Testbed`. The engine is a type
//! parameter, so code that simulates can't be given a real run. Each option is [declared once](crate::input::options), and its
//! flag, its key in `options.json` and the [command that repeats the run](RunSpec::command_line) all follow from that
//! declaration. To vary a run, change a field:
//!
//! ```text
//! spec.common.time_limit = Some(limit);
//! ```
//!
//! Nobody knows which files a program loads until it has run, so a spec gets its [`RecordedFiles`] when its recording ends.

mod command_line;
mod common;
pub(crate) mod json;
pub mod recorded_files;
mod request;
pub mod sandbox;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::program_files::read_program;
use splay_common::shell::shell_line;
use splay_common::shipped::{describe, without_folder};
use splay_common::snapshot;
use splay_model::environment::Environment;
use splay_model::groups::Groups;
use splay_model::script::{ChurnAction, ChurnRule, NodeAmount};
use splay_model::seed::Seed;
use splay_model::topology::PlaceOrder;
use splay_report::RunDescription;
use splay_reporters::instance_set::InstanceSet;
use splay_reporters::views::MAX_VIEWS_WITHOUT_PLOT;
use splay_runtime::program::Program;
use splay_viewer::{PageHead, Words, WordsError};

use crate::input::churn::ExpandedChurn;
use crate::input::churn::read_script;
use crate::input::header;
use crate::input::scenario::{Scenario, ScenarioSource};
use crate::input::topology::SiteSource;
pub(crate) use command_line::Syntax;
pub use common::Common;
use recorded_files::RecordedFiles;

pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Above the well-known ports, and below the ports of outgoing connections.
pub const DEFAULT_PORT: u16 = 20_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct RunSpec<E> {
    /// The release that made the run.
    pub version: String,
    pub working_directory: Option<PathBuf>,
    /// The file name of the program without its extension.
    pub name: String,
    /// The name of the program in its error messages, if that isn't its path: an archive repeats a run from another folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program_name: Option<String>,
    #[serde(flatten)]
    pub common: Common,
    #[serde(flatten)]
    pub engine: E,
    /// The user gave no `--for`, so the engine has chosen the time limit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_default_limit: bool,
    /// Number of instances, including twins and every node that churn starts.
    pub instances: u32,
    /// With a topology: the most nodes that churn has live at once, which decides their sites.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most_live: Option<u32>,
    /// The node of each twin.
    #[serde(rename = "twinned_nodes", default, skip_serializing_if = "Vec::is_empty")]
    pub twins: Vec<u32>,
    /// The declared groups with their members.
    #[serde(skip)]
    pub groups: Groups,
    /// `None`: the run uses the files of this machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<RecordedFiles>,
}

/// The options that only one way of running a program has, and what other code needs to know about them.
pub trait Engine: Clone + Serialize {
    const KIND: splay_report::Engine;

    /// The command that repeats a run.
    fn command_line(spec: &RunSpec<Self>) -> Vec<String>;

    /// Where and how the instances run, for the line that announces the run.
    fn setting(spec: &RunSpec<Self>) -> String;

    /// The keys that `options.json` always has, although this engine has no option for them.
    fn fixed_keys() -> serde_json::Value;

    /// The port of the first instance.
    fn first_port(&self) -> u16;

    /// The value of `--topology`.
    fn topology(&self) -> Option<&str>;

    /// How the nodes get their sites.
    fn place_order(&self) -> PlaceOrder {
        PlaceOrder::Auto
    }

    /// The file with the order of messages and timers.
    fn schedule(&self) -> Option<&Path> {
        None
    }

    /// The time from which the program's verdict counts as a check.
    fn judge_after(&self) -> Option<Duration> {
        None
    }
}

impl<E: Engine> RunSpec<E> {
    /// What describes the nodes: their groups and their cores.
    pub fn environment(&self) -> Environment {
        let mut environment = Environment::default();
        environment.add_groups(&self.groups);
        environment.cores.of_all = self.common.cores;
        environment
    }

    /// A spec with the options as they were given. The engine still has to resolve it: to count the instances, which takes the
    /// scripts and the seed, and to fill in the defaults.
    pub fn new(common: Common, engine: E) -> RunSpec<E> {
        RunSpec {
            version: RELEASE.to_owned(),
            working_directory: std::env::current_dir().ok(),
            name: common.app.file_stem().map_or("app".into(), |stem| stem.to_string_lossy().into_owned()),
            program_name: None,
            has_default_limit: false,
            instances: common.size,
            most_live: None,
            twins: Vec::new(),
            groups: Groups::default(),
            files: None,
            common,
            engine,
        }
    }

    /// Reads the scripts of a run that is being resolved. A `--faults` script with churn rules becomes the `--churn` script, so
    /// that both options mean the same.
    pub(crate) fn load_scenario(&mut self) -> Result<Scenario, Failure> {
        let initial = Some(self.common.size).filter(|size| *size > 1);
        let scenario = Scenario::load(&ScenarioSource { initial, ..self.scenario_source() })?;
        if self.engine.topology().is_some() {
            self.most_live = scenario.churn.as_ref().and_then(ExpandedChurn::most_live);
        }
        let (None, Some(churn)) = (&self.common.churn, &scenario.churn) else { return Ok(scenario) };
        let starts_nodes = |rule: &ChurnRule| {
            rule.when.start().is_zero() && matches!(rule.action, ChurnAction::Join(NodeAmount::Nodes(_)))
        };
        if let Some(size) = initial
            && churn.rules.iter().any(starts_nodes)
        {
            return Err(Failure::Usage(format!(
                "the --faults script starts its own nodes; leave out -n, or pass the script with --churn to add them to \
                 these {size}"
            )));
        }
        self.common.churn = self.common.faults.take();
        Ok(scenario)
    }

    /// Sets the number of nodes and their groups. With `--churn`, `-n` keeps its own meaning.
    pub fn set_nodes(&mut self, nodes: u32, groups: Groups) {
        (self.instances, self.groups) = (nodes + self.twins.len() as u32, groups);
        if self.common.churn.is_none() {
            self.common.size = nodes;
        }
    }

    /// Without `--ports` and `--memory`, gives the instances what the program's header asks a testbed for. A recorded run keeps its own.
    pub fn read_header(&mut self) -> Result<(), Failure> {
        // A pipe can be read only once, and a missing program is reported when it's loaded.
        if self.files.is_some() || !snapshot::locate(&self.common.app).is_file() {
            return Ok(());
        }
        let source = read_program(&self.common.app).unwrap_or_default();
        self.common.ports = self.common.ports.or(header::ports(&source));
        if self.common.sandbox {
            let limits = sandbox::limits_of(&self.common.app, &source)?;
            self.common.max_memory_bytes.get_or_insert(limits.max_memory_bytes);
            for path in &self.common.data_files {
                snapshot::locate(path)
                    .metadata()
                    .map_err(|source| Failure::Read { path: path.clone(), source })?;
            }
        }
        Ok(())
    }

    /// Number of instances without the twins.
    pub fn nodes(&self) -> u32 {
        self.instances - self.twins.len() as u32
    }

    pub fn seed(&self) -> Seed {
        self.common.seed()
    }

    pub fn site_source(&self) -> SiteSource {
        let topology = self.engine.topology().map(str::to_owned);
        SiteSource {
            topology,
            seed: self.seed(),
            order: self.engine.place_order(),
            most_live: self.most_live,
        }
    }

    pub fn scenario_source(&self) -> ScenarioSource<'_> {
        ScenarioSource {
            churn: self.common.churn.as_deref(),
            faults: self.common.faults.as_deref(),
            churn_seed: self.common.churn_seed,
            run_seed: self.seed(),
            initial: self.common.initial_instances(),
            groups: &self.common.groups,
            sites: self.site_source(),
        }
    }

    /// The command that repeats the run.
    pub fn command_line(&self) -> Vec<String> {
        E::command_line(self)
    }

    /// Reads and compiles the main file, for a run in this process.
    pub fn load_program(&self) -> Result<Program, Failure> {
        let program = match &self.program_name {
            Some(name) => Program::load_as(&self.common.app, name)?,
            None => Program::load(&self.common.app)?,
        };
        // A run in a folder that has been removed can only use absolute paths.
        let working_folder = self.working_directory.as_deref().unwrap_or(Path::new("/"));
        splay_runtime::vm::error_names::use_folder_of(&program, working_folder);
        Ok(program)
    }

    /// The scripts, the schedule and the topology. Inline rules and generated topologies are among them, though they name no file.
    pub fn inputs(&self) -> Vec<&Path> {
        let Common { churn, faults, .. } = &self.common;
        [churn.as_deref(), faults.as_deref(), self.engine.schedule(), self.engine.topology().map(Path::new)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// The traces that its scripts name.
    pub fn traces(&self) -> Vec<PathBuf> {
        let scripts = [&self.common.churn, &self.common.faults].into_iter().flatten();
        scripts
            .filter(|path| path.as_os_str() != "-")
            .flat_map(|path| crate::input::traces::paths(path))
            .collect()
    }

    /// Everything that may name a file, which another machine then needs.
    pub fn possible_paths(&self) -> Vec<OsString> {
        self.inputs()
            .into_iter()
            .map(OsString::from)
            .chain(self.traces().into_iter().map(OsString::from))
            .chain(self.common.data_files.iter().map(OsString::from))
            .chain(self.common.arguments.iter().map(OsString::from))
            .collect()
    }

    /// Whether the run writes view.json.
    pub fn stores_views(&self) -> bool {
        !self.common.plot.is_empty() || self.instances <= MAX_VIEWS_WITHOUT_PLOT
    }

    /// What the reporters need to know, except for the sites, which the run's folder adds.
    pub fn description(&self) -> RunDescription {
        RunDescription {
            engine: E::KIND,
            app: self.common.app.clone(),
            app_title: describe(&self.common.app),
            name: self.name.clone(),
            command: shell_line(&self.command_line()),
            setting: E::setting(self),
            instances: self.instances,
            twins: self.twins.clone(),
            groups: self.groups.clone(),
            sites: Default::default(),
            first_port: self.engine.first_port(),
            seed: self.seed(),
            check_time: self.common.check_time,
            needs_verdict: self.engine.judge_after().is_some_and(|after| after < self.common.deadline()),
        }
    }

    /// What the trace viewer needs to know. Fails if the words beside the program are wrong.
    pub fn page_head(&self) -> Result<PageHead<'static>, Failure> {
        let faults = self.common.faults.as_ref().and_then(|path| Some(read_script(path).ok()?.1));
        Ok(PageHead {
            run: self.description(),
            title: None,
            faults: faults.unwrap_or_default(),
            served: false,
            words: viewer_words(&self.common.app)?,
            explanation: None,
            period: None,
            hide_paths: without_folder,
        })
    }
}

/// Rejects `--instance` with numbers above the last instance.
pub fn check_only(only: Option<&InstanceSet>, instances: u32) -> Result<(), Failure> {
    match only.map(InstanceSet::last).filter(|&last| last > instances) {
        Some(last) => Err(Failure::Usage(format!(
            "--instance names instance {last}, but the run has only {instances}; -n sets their number"
        ))),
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
