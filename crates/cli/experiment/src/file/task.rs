//! The options of a combination of levels, as its engine has parsed them.
//!
//! The keys of an experiment are the flags of its engine, so the engine's own parser reads them and supplies the defaults. That
//! happens once, when the runs are planned. Later steps read and change the typed result.

use splay_common::failure::Failure;
use splay_common::program_files::read_program;
use splay_engines::job::request::collect_options;
use splay_engines::job::task::JobTask;
use splay_engines::run::task::RunTask;
use splay_engines::sim::task::SimTask;
use splay_engines::{run, sim};
use splay_model::seed::Seed;

/// A run's spec, and the outputs that its process should write.
#[derive(Debug, Clone)]
pub enum Task {
    Sim(Box<SimTask>),
    Local(Box<RunTask>),
    Job(Box<JobTask>),
    /// The engine rejects this combination of levels, for this reason. Only the runs that have it fail.
    Invalid(String),
}

impl Task {
    /// Whether a script can give the run faults.
    pub(crate) fn has_script(&self) -> bool {
        let common = match self {
            Task::Sim(task) => &task.spec.common,
            Task::Local(task) => &task.spec.common,
            Task::Job(_) | Task::Invalid(_) => return true,
        };
        common.faults.is_some() || common.churn.is_some()
    }

    /// Refuses the options of a whole run, if its command would. `seed` decides the nodes of a churn script.
    pub(crate) fn check_request(self, seed: Seed, is_remote: bool) -> Result<(), Failure> {
        match self {
            Task::Sim(mut task) => {
                task.spec.common.set_seed(seed);
                task.spec.check()
            }
            Task::Local(mut task) => {
                task.spec.common.set_seed(seed);
                task.resolve_request(is_remote).map(drop)
            }
            Task::Job(mut task) => {
                task.flags.set_seed(seed);
                collect_options(&task, &read_program(&task.app)?)?.check()
            }
            Task::Invalid(_) => Ok(()),
        }
    }

    /// Checks the options and the files that they name. Runs nothing.
    pub(crate) fn check(self) -> Result<(), Failure> {
        match self {
            Task::Sim(task) => sim::check(*task),
            Task::Local(task) => run::check(*task),
            Task::Job(task) => collect_options(&task, b"").map(drop),
            Task::Invalid(reason) => Err(Failure::Usage(reason)),
        }
    }
}
