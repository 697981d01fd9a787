//! Arguments that `splay run`, `splay sim` and `splay hunt` share.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, ValueHint};
use splay_model::ListType;
use splay_model::quantity::{positive_duration, size};
use splay_plot::PictureKind;

use crate::input::instance_set::InstanceSet;

/// Properties of each instance.
#[derive(Debug, Clone, Args)]
pub struct InstanceArgs {
    /// Nodes in an instance's node list: the first ones, or random others.
    #[arg(long, value_name = "TYPE", default_value = "head")]
    pub list_type: ListKind,
    /// Length of an instance's node list [default: all].
    #[arg(long, value_name = "K")]
    pub list_size: Option<u32>,
    /// Run in the sandbox of a testbed: restricted io and sockets, dangerous functions denied. The
    /// results contain the files of each instance.
    #[arg(long)]
    pub sandbox: bool,
    /// Limit for the Lua memory of each instance: 64MB, 1GiB ... [default: no limit; with --sandbox 20MiB].
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub memory: Option<u64>,
    /// Arguments of the application, in its global `arg`.
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
}

/// The results folder, the progress line, and the judgement at the end.
#[derive(Debug, Clone, Args)]
pub struct ResultsArgs {
    /// Folder for the results of all runs.
    #[arg(long, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    pub runs: PathBuf,
    /// Do not show the progress line (it only appears if standard error is a terminal).
    #[arg(long)]
    pub no_progress: bool,
    /// Time for the check of each history of `splay.check`. It counts steps: the result is the same on every machine.
    #[arg(long, value_name = "TIME", value_parser = positive_duration, default_value = "1s")]
    pub check_time: Duration,
}

/// Output of a run.
#[derive(Debug, Clone, Default, Args)]
pub struct OutputArgs {
    /// Show only the lines of these instances: 3,7 or 1-5,9.
    #[arg(long, value_name = "LIST")]
    pub only: Option<InstanceSet>,
    /// Show only errors and the summary.
    #[arg(short, long, conflicts_with = "verbose")]
    pub quiet: bool,
    /// Also show when instances start and how each ends.
    #[arg(short, long)]
    pub verbose: bool,
    /// Draw the overlay from the global `view` of the application, into the results (see `splay plot
    /// --help`). May be given several times.
    #[arg(long, value_name = "KIND", value_enum)]
    pub plot: Vec<PictureKind>,
    /// Measure where the Lua programs spend their time: a table, a flame graph, and a file for pprof and speedscope.
    #[arg(long)]
    pub profile: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ListKind {
    /// The first nodes of the job, the same for all.
    Head,
    /// Random other nodes.
    Random,
}

impl From<ListKind> for ListType {
    fn from(kind: ListKind) -> Self {
        match kind {
            ListKind::Head => ListType::Head,
            ListKind::Random => ListType::Random,
        }
    }
}
