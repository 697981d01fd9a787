//! A simulation and the outputs that it should write. A parent process passes this value to its children in `--task`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::pool::own_command;

use super::args::SimArgs;
use super::spec::SimSpec;
use crate::input::run_args::{OutputArgs, ResultsArgs};
use crate::input::task;
use crate::spec::check_only;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SimTask {
    pub spec: SimSpec,
    pub results: ResultsArgs,
    pub output: OutputArgs,
    pub record: Option<PathBuf>,
    pub trace: Option<PathBuf>,
    pub pcap: Option<PathBuf>,
    pub page: Option<PageFile>,
    /// The period whose messages the page has.
    pub page_from: Option<Duration>,
    pub page_to: Option<Duration>,
    /// Copy no file of the instances to the current folder, because this run repeats another.
    pub is_repetition: bool,
    /// Simulate the [common prefix](super::prefix) of several runs, and fork them on request.
    pub is_prefix: bool,
}

/// Where the trace viewer is written.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PageFile {
    InResults,
    At(PathBuf),
}

impl SimTask {
    /// The task of a command line. It still has to be [resolved](SimTask::resolve).
    pub fn of(args: &SimArgs) -> SimTask {
        let mut spec = args.world.spec();
        spec.engine.rules = args.rules.clone();
        spec.common.plot.clone_from(&args.output.plot);
        SimTask {
            results: args.world.results.clone(),
            output: args.output.clone(),
            record: args.record.clone(),
            trace: args.trace.clone(),
            pcap: args.pcap.clone(),
            page: args.page.clone().map(|file| file.map_or(PageFile::InResults, PageFile::At)),
            page_from: args.from,
            page_to: args.to,
            ..SimTask::quiet(spec, &args.world.results.runs)
        }
    }

    pub fn resolve(mut self) -> Result<SimTask, Failure> {
        self.spec = self.spec.resolve()?;
        check_only(self.output.only.as_ref(), self.spec.instances)?;
        Ok(self)
    }

    /// A run that prints nothing, and writes only its results, into a folder below `runs`.
    pub fn quiet(spec: SimSpec, runs: &Path) -> SimTask {
        SimTask {
            results: ResultsArgs {
                runs: runs.to_owned(),
                no_progress: true,
                is_of_experiment: false,
                appending: None,
            },
            spec,
            output: OutputArgs { quiet: true, ..OutputArgs::default() },
            record: None,
            trace: None,
            pcap: None,
            page: None,
            page_from: None,
            page_to: None,
            is_repetition: false,
            is_prefix: false,
        }
    }

    /// The arguments with which `splay` executes this task.
    pub fn arguments(&self) -> Vec<OsString> {
        task::arguments("sim", &self.spec.common.app, self)
    }

    /// The command that executes this task in a silent child process.
    pub fn command(&self) -> Result<Command, Failure> {
        let mut command = own_command()?;
        command.args(self.arguments()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(command)
    }
}
