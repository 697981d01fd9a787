//! Turns a planned run into what its engine takes.
//!
//! The keys of an experiment are the flags of its engine, so the engine's own parser reads them and supplies the defaults. A
//! simulation is resolved here, and its process gets the spec. Real runs and jobs get the flags, because their specs depend on the
//! cores, ports and controller of the machine that executes them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Parser;
use splay_common::failure::Failure;
use splay_common::shipped;
use splay_engines::run::args::RunArgs;
use splay_engines::sim::args::SimArgs;
use splay_engines::sim::task::SimTask;

use crate::engine::Engine;
use crate::loaded::Loaded;
use crate::plan::PlannedRun;

/// A run that is ready to start in any folder.
pub enum Launch {
    Simulation(Box<SimTask>),
    Real { engine: Engine, app: PathBuf, flags: Vec<String> },
}

impl Loaded {
    /// The command that makes a run, for display.
    pub fn words(&self, run: &PlannedRun) -> Vec<String> {
        let start = ["splay", run.engine.command(), &shipped::argument_of(&run.app)].map(str::to_owned);
        start.into_iter().chain(self.options_and_arguments(run)).collect()
    }

    /// The program is named by its path, because a file in the current folder can have the name of an application.
    fn flags(&self, run: &PlannedRun) -> Vec<String> {
        [vec![run.app.display().to_string()], self.options_and_arguments(run)].concat()
    }

    fn options_and_arguments(&self, run: &PlannedRun) -> Vec<String> {
        let mut words = run.seed_words();
        if !run.implies_mode {
            words.extend(run.mode.clone());
        }
        words.extend(self.with_inputs(run.options.clone()));
        if !run.arguments.is_empty() {
            words.push("--".to_owned());
            words.extend_from_slice(&run.arguments);
        }
        words
    }

    pub fn sim_args(&self, run: &PlannedRun) -> Result<SimArgs, Failure> {
        SimArgs::from_words(&self.flags(run)).map_err(usage)
    }

    pub fn run_args(&self, run: &PlannedRun) -> Result<RunArgs, Failure> {
        #[derive(Parser)]
        #[command(no_binary_name = true)]
        struct Line {
            #[command(flatten)]
            run: RunArgs,
        }
        Ok(Line::try_parse_from(self.flags(run)).map_err(usage)?.run)
    }

    /// The task of a simulated run, with its results below `runs`.
    pub fn task(&self, run: &PlannedRun, runs: &Path) -> Result<SimTask, Failure> {
        let mut task = SimTask::of(&self.sim_args(run)?)?;
        (task.results.runs, task.results.no_progress, task.output.quiet) = (runs.to_owned(), true, true);
        task.repeated_release.clone_from(&run.repeated_release);
        Ok(task)
    }

    /// `has_own_testbed`: the sweep has started the testbed, on the machines of `--on`.
    pub fn launch(&self, run: &PlannedRun, has_own_testbed: bool) -> Result<Launch, Failure> {
        let more: &[&str] = match run.engine {
            Engine::Sim => return Ok(Launch::Simulation(Box::new(self.task(run, Path::new(""))?))),
            Engine::Run => &[],
            Engine::Testbed if has_own_testbed => &["--wait", "--kill-on-exit", "--own-testbed"],
            Engine::Testbed => &["--wait", "--kill-on-exit"],
        };
        let flags = more.iter().map(|flag| flag.to_string()).chain(self.options_and_arguments(run)).collect();
        Ok(Launch::Real { engine: run.engine, app: run.app.clone(), flags })
    }
}

impl Launch {
    /// The arguments of the run's process, which writes its results below `runs`.
    pub fn arguments(self, runs: PathBuf) -> Vec<OsString> {
        match self {
            Launch::Simulation(mut task) => {
                task.results.runs = runs;
                task.arguments()
            }
            Launch::Real { engine, app, flags } => {
                let mut words: Vec<OsString> =
                    vec![engine.command().into(), app.into(), "--runs".into(), runs.into()];
                words.extend(["--quiet", "--no-progress"].map(OsString::from));
                words.extend(flags.into_iter().map(OsString::from));
                words
            }
        }
    }

    /// What may name a file, beyond the arguments.
    pub fn possible_paths(&self) -> Vec<OsString> {
        match self {
            Launch::Simulation(task) => task.spec.possible_paths(),
            Launch::Real { .. } => Vec::new(),
        }
    }
}

fn usage(error: clap::Error) -> Failure {
    Failure::Usage(error.to_string().lines().next().unwrap_or_default().to_owned())
}
