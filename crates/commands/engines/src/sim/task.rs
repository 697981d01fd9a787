//! A simulation and the outputs that it should write. A parent process passes this value to its children as JSON, so they don't
//! have to interpret any option again.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use splay_common::failure::Failure;
use splay_common::pool::own_command;

use super::args::SimArgs;
use crate::input::run_args::{OutputArgs, ResultsArgs};
use crate::spec::RunSpec;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SimTask {
    pub spec: RunSpec,
    pub results: ResultsArgs,
    pub output: OutputArgs,
    pub record: Option<PathBuf>,
    pub trace: Option<PathBuf>,
    pub pcap: Option<PathBuf>,
    pub page: Option<PageFile>,
    /// Copy no file of the instances to the current folder, because this run repeats another.
    pub is_repetition: bool,
    /// Simulate the [common prefix](super::prefix) of several runs, and fork them on request.
    pub is_prefix: bool,
    /// The release that made the archived run which this one repeats.
    pub repeated_release: Option<String>,
}

/// Where the trace viewer is written.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PageFile {
    InResults,
    At(PathBuf),
}

impl SimTask {
    pub fn of(args: &SimArgs) -> Result<SimTask, Failure> {
        Ok(SimTask {
            results: args.world.results.clone(),
            output: args.output.clone(),
            record: args.record.clone(),
            trace: args.trace.clone(),
            pcap: args.pcap.clone(),
            page: args.page.clone().map(|file| file.map_or(PageFile::InResults, PageFile::At)),
            ..SimTask::quiet(RunSpec::simulated(args)?, &args.world.results.runs)
        })
    }

    /// A run that prints nothing, and writes only its results, into a folder below `runs`.
    pub fn quiet(spec: RunSpec, runs: &Path) -> SimTask {
        SimTask {
            results: ResultsArgs { runs: runs.to_owned(), no_progress: true, check_time: spec.check_time },
            spec,
            output: OutputArgs { quiet: true, ..OutputArgs::default() },
            record: None,
            trace: None,
            pcap: None,
            page: None,
            is_repetition: false,
            is_prefix: false,
            repeated_release: None,
        }
    }

    /// The arguments with which `splay` executes this task.
    pub fn arguments(&self) -> Vec<OsString> {
        vec!["sim".into(), self.spec.app.clone().into(), "--task".into(), to_json(self)]
    }

    /// The command that executes this task in a silent child process.
    pub fn command(&self) -> Result<Command, Failure> {
        let mut command = own_command()?;
        command.args(self.arguments()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(command)
    }
}

/// Writes a value as an argument of a child process.
pub fn to_json(value: &impl Serialize) -> OsString {
    serde_json::to_string(value).expect("plain data always has a JSON form").into()
}

/// Reads what [`to_json`] has written.
pub fn from_json<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text)
}
