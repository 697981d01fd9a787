//! Turns a planned run into the arguments of its process.
//!
//! All seeds of a combination of levels share one [`Task`]. Just before a run starts, it gives a copy its own seed and mode, and
//! resolves it. The process gets the result in `--task`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use splay_common::failure::Failure;
use splay_common::program_files::read_program;
use splay_common::shipped;
use splay_engines::input::run_args::Appending;
use splay_engines::job::request::collect_options;
use splay_engines::job::task::JobTask;
use splay_engines::sim::task::SimTask;
use splay_model::seed::Seed;

use crate::file::engine::Mode;
use crate::file::task::Task;
use crate::run::loaded::Loaded;
use crate::store::plan::PlannedRun;

/// The keys with which a file sends a real run to other machines. They aren't part of its spec.
const MACHINE_KEYS: [&str; 2] = ["on", "network"];

fn silent(mut task: SimTask, runs: PathBuf) -> SimTask {
    (task.results.runs, task.results.no_progress, task.output.quiet) = (runs, true, true);
    task.results.is_of_experiment = true;
    task
}

/// Leaves out the value of a job's variable.
fn without_secret(spelling: &str) -> String {
    match spelling.strip_prefix("--env=").and_then(|variable| variable.split_once('=')) {
        Some((name, _)) => format!("--env={name}"),
        None => spelling.to_owned(),
    }
}

/// A run that is ready to start in any folder.
pub struct Launch {
    task: Task,
    machine_flags: Vec<OsString>,
}

impl Launch {
    pub fn with_appending(mut self, appending: Appending) -> Launch {
        match &mut self.task {
            Task::Sim(task) => task.results.appending = Some(appending),
            Task::Local(task) => task.results.appending = Some(appending),
            Task::Job(_) | Task::Invalid(_) => {}
        }
        self
    }

    /// The arguments of the run's process, which prints nothing and writes its results below `runs`.
    pub fn arguments(self, runs: PathBuf) -> Vec<OsString> {
        let arguments = match self.task {
            Task::Sim(task) => silent(*task, runs).arguments(),
            Task::Local(mut task) => {
                (task.results.runs, task.results.no_progress, task.output.quiet) = (runs, true, true);
                task.results.is_of_experiment = true;
                task.arguments()
            }
            Task::Job(task) => JobTask { runs: Some(runs), ..*task }.arguments(),
            Task::Invalid(_) => unreachable!("it can't be resolved"),
        };
        [arguments, self.machine_flags].concat()
    }

    /// What the run's process needs in its environment.
    pub fn variable(&self) -> Option<(&'static str, String)> {
        if let Task::Job(task) = &self.task { Some(task.variable()) } else { None }
    }

    /// What may name a file, beyond the arguments.
    pub fn possible_paths(&self) -> Vec<OsString> {
        match &self.task {
            Task::Sim(task) => task.spec.possible_paths(),
            Task::Local(task) => task.spec.possible_paths(),
            Task::Job(_) | Task::Invalid(_) => Vec::new(),
        }
    }
}

impl PlannedRun {
    /// The run's task, with its own seed and mode.
    pub fn resolve(&self) -> Result<Task, Failure> {
        let seed = Seed::new(self.seed);
        Ok(match Task::clone(&self.task) {
            Task::Sim(mut task) => {
                task.spec.common.set_seed(seed);
                if let Some(Mode::LuaStates(states)) = self.mode {
                    task.spec.engine.lua_states = states;
                }
                Task::Sim(Box::new(task.resolve()?))
            }
            Task::Local(mut task) => {
                task.spec.common.set_seed(seed);
                if let Some(Mode::Jit(jit)) = self.mode.filter(|_| !self.implies_mode) {
                    task.spec.engine.jit = jit;
                }
                task.resolve(self.sets("on"))?;
                Task::Local(task)
            }
            Task::Job(mut task) => {
                task.flags.set_seed(seed);
                Task::Job(task)
            }
            Task::Invalid(reason) => return Err(Failure::Usage(reason)),
        })
    }

    /// The task of a simulated run, with its results below `runs`.
    pub fn simulation(&self, runs: &Path) -> Result<SimTask, Failure> {
        match self.resolve()? {
            Task::Sim(task) => Ok(silent(*task, runs.to_owned())),
            _ => unreachable!("the run's engine is {}", self.engine.name()),
        }
    }

    /// `has_own_testbed`: the sweep has started the testbed, on the machines of `--on`.
    pub fn launch(&self, has_own_testbed: bool) -> Result<Launch, Failure> {
        let mut task = self.resolve()?;
        let mut machine_flags = Vec::new();
        match &mut task {
            Task::Job(job) if has_own_testbed => job.flags.use_own_testbed(),
            Task::Job(_) => {}
            _ => {
                machine_flags.extend(self.spellings_of(|key| MACHINE_KEYS.contains(&key)).map(OsString::from))
            }
        }
        Ok(Launch { task, machine_flags })
    }

    /// The seats that a job needs, where a seat has one port; `None`: it isn't a job, or it has an error.
    pub fn seats(&self) -> Option<u32> {
        let Task::Job(task) = self.resolve().ok()? else { return None };
        let job = collect_options(&task, &read_program(&task.app).ok()?).ok()?;
        Some(job.spec.instances.saturating_mul(job.submission.limits.ports.into()))
    }
}

impl Loaded {
    /// Names a run in listings and in its record. Scripts search these lines for `--key=level`, so this command keeps the
    /// spelling of the experiment's file, unlike the shortest one in the run's `options.json`.
    pub fn listed_command(&self, run: &PlannedRun) -> Vec<String> {
        let mut words =
            vec!["splay".to_owned(), run.engine.command().to_owned(), shipped::argument_of(&run.app)];
        words.push(format!("--seed={}", run.seed));
        words.extend(run.mode.filter(|_| !run.implies_mode).map(|mode| mode.to_string()));
        words.extend(self.with_inputs(run.spellings_of(|_| true).map(without_secret).collect()));
        if !run.arguments.is_empty() {
            words.push("--".to_owned());
            words.extend_from_slice(&run.arguments);
        }
        words
    }
}
