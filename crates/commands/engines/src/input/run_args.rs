//! Arguments that `splay run`, `splay sim` and `splay hunt` share.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum, ValueHint};
use serde::{Deserialize, Serialize};
use splay_model::ListType;
use splay_model::groups::Group;
use splay_model::quantity::{positive_duration, size};
use splay_model::seed::Seeding;
use splay_overlay_svg::PictureKind;
use splay_reporters::instance_set::InstanceSet;

/// `--seeding`, for every command that has a seed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Args)]
pub struct SeedingArgs {
    /// Version of the seeding scheme; 1 reproduces the random numbers of releases up to 0.3.0 [default: 2].
    #[arg(id = "seeding", long = "seeding", value_name = "VERSION", hide_short_help = true)]
    pub chosen: Option<Seeding>,
}

impl SeedingArgs {
    pub fn version(self) -> Seeding {
        self.chosen.unwrap_or_default()
    }
}

/// Properties of each instance.
#[derive(Debug, Clone, Args)]
pub struct InstanceArgs {
    /// Fill each node list with the first nodes, or with random ones.
    #[arg(long, value_name = "TYPE", default_value = "head")]
    #[arg(help_heading = "Instances", hide_short_help = true)]
    pub list_type: ListKind,
    /// Give each instance a list of K nodes [default: all].
    #[arg(long, value_name = "K", help_heading = "Instances")]
    pub list_size: Option<u32>,
    /// Divide the instances into groups, such as replicas=4,clients=600 or attackers=20%.
    ///
    /// The program can read the groups with `splay.groups`. Without -n, the number of instances is the sum of
    /// the group sizes. With --topology, clients=600@eu-west+us-east pins a group to those sites or regions,
    /// and eu-west*3+us-east weights them. home=80%:up=20Mbps:down=50Mbps gives each member its own uplink
    /// and downlink, and `:nat` puts it behind NAT.
    #[arg(long, value_name = "NAME=SIZE", value_delimiter = ',')]
    #[arg(help_heading = "Instances")]
    pub groups: Vec<Group>,
    /// Sandbox the instances, as a testbed does.
    ///
    /// The sandbox restricts access to files and sockets, and removes dangerous functions. Each instance's
    /// files are saved with the results.
    #[arg(long, help_heading = "Instances")]
    pub sandbox: bool,
    /// Limit each instance's Lua memory, such as 64MB [default: no limit; 20MiB with --sandbox].
    #[arg(long, value_name = "SIZE", value_parser = size)]
    #[arg(help_heading = "Instances", hide_short_help = true)]
    pub memory: Option<u64>,
    /// Arguments to pass to the application in `arg`.
    #[arg(last = true, value_name = "ARGS")]
    pub arguments: Vec<String>,
}

/// The results folder, the progress line, and the judgement at the end.
#[derive(Debug, Clone, Args, Serialize, Deserialize)]
pub struct ResultsArgs {
    /// Keep the results in this folder.
    #[arg(long, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    #[arg(help_heading = "Output")]
    pub runs: PathBuf,
    /// Hide the progress line, which appears only if standard error is a terminal.
    #[arg(long, help_heading = "Output", hide_short_help = true)]
    pub no_progress: bool,
    /// Time limit for checking a `splay.check` history.
    ///
    /// The limit is counted in steps, so the result is the same on every machine.
    #[arg(long, value_name = "TIME", value_parser = positive_duration, default_value = "1s")]
    #[arg(help_heading = "Run", hide_short_help = true)]
    pub check_time: Duration,
}

/// Output of a run.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
pub struct OutputArgs {
    /// Show only these instances' output, such as 3,7 or 1-5,9.
    #[arg(long, value_name = "LIST", help_heading = "Output")]
    // A child process prints nothing.
    #[serde(skip)]
    pub only: Option<InstanceSet>,
    /// Show only errors and the summary.
    #[arg(short, long, conflicts_with = "verbose", help_heading = "Output")]
    pub quiet: bool,
    /// Also show when each instance starts and how it exits.
    #[arg(short, long, help_heading = "Output")]
    pub verbose: bool,
    /// Draw the overlay at the end; repeatable.
    ///
    /// The picture is drawn from the application's global `view` and saved with the results. See `splay plot
    /// --help`.
    #[arg(long, value_name = "KIND", value_enum, help_heading = "Output")]
    pub plot: Vec<PictureKind>,
    /// Profile the Lua code.
    ///
    /// Prints a table, and writes a flame graph and a profile for pprof and speedscope.
    #[arg(long, help_heading = "Output")]
    pub profile: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ListKind {
    /// The job's first nodes; every instance gets the same list.
    Head,
    /// A random sample of the other nodes.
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
