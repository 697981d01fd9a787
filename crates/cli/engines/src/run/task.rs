//! A run over real sockets and the outputs that it should write. An experiment passes this value to its children in `--task`.

use std::ffi::OsString;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_model::scenario::FaultPlan;

use super::args::RunArgs;
use super::spec::LocalSpec;
use crate::input::run_args::{OutputArgs, ResultsArgs};
use crate::input::scenario::Scenario;
use crate::input::task;
use crate::spec::check_only;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RunTask {
    pub spec: LocalSpec,
    pub results: ResultsArgs,
    pub output: OutputArgs,
    pub trace: Option<PathBuf>,
    pub attach: bool,
}

impl RunTask {
    /// The task of a command line. It still has to be [resolved](RunTask::resolve).
    pub fn of(args: &RunArgs) -> RunTask {
        let RunArgs { mut common, engine, output, results, trace, attach, task } = args.clone();
        if let Some(mut task) = task {
            // The parent process may be on another machine.
            task.spec.working_directory = std::env::current_dir().ok();
            return task;
        }
        common.plot.clone_from(&output.plot);
        RunTask { spec: LocalSpec::new(common, engine), results, output, trace, attach }
    }

    /// Resolves the spec, and returns its churn and faults. `is_remote`: the instances will run on other machines, and
    /// therefore in the sandbox.
    pub fn resolve(&mut self, is_remote: bool) -> Result<(Scenario, Option<FaultPlan>), Failure> {
        let scenario = self.spec.resolve(is_remote)?;
        check_only(self.output.only.as_ref(), self.spec.instances)?;
        let plan = scenario
            .with_loss(self.spec.engine.real.links.loss())?
            .fault_plan(self.spec.instances, self.spec.seed())?;
        Ok((scenario, plan))
    }

    /// Like [`RunTask::resolve`], for a new run: it also refuses a [mistaken request](crate::spec::RunSpec::check_request).
    pub fn resolve_request(&mut self, is_remote: bool) -> Result<(Scenario, Option<FaultPlan>), Failure> {
        self.spec.common.check_lists()?;
        let (scenario, plan) = self.resolve(is_remote)?;
        let real = &self.spec.engine.real;
        let has_bandwidth = || {
            let placed = super::placed_topology(&self.spec, real)?;
            Ok(placed.is_some_and(|placed| placed.loaded.topology.limits_bandwidth()))
        };
        self.spec.check_request(&scenario, real.links.queues(), has_bandwidth)?;
        Ok((scenario, plan))
    }

    /// The arguments with which `splay` executes this task.
    pub fn arguments(&self) -> Vec<OsString> {
        task::arguments("run", &self.spec.common.app, self)
    }
}
