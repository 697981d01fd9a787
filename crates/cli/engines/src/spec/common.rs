//! The options that every engine has. A field here is a flag of `sim`, `run` and `submit`, and a key of experiments, of a job's header
//! and of `options.json`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{EnumValueParser, TypedValueParser};
use clap::{Args, ValueEnum, ValueHint};
use serde::{Deserialize, Serialize};
use splay_common::shipped::program;
use splay_model::ListType;
use splay_model::groups::Group;
use splay_model::processor::cores;
use splay_model::quantity::{duration, positive_duration, size};
use splay_model::seed::Seed;
use splay_overlay_svg::PictureKind;

use super::json;
use crate::input::numbers::{positive, whole};
use crate::input::options::options;
use crate::input::scenario::initial_instances;

/// Limit for the Lua heap of a sandboxed instance without `--memory`: the default of splayds.
pub const SANDBOX_MEMORY_BYTES: u64 = 20 << 20;

options!(
    // Each command adds its own limit for -n, and its own defaults for --seed and --for.
    #[derive(Debug, Clone, PartialEq, Args, Serialize, Deserialize)]
    pub struct Common {
        /// The application's Lua file.
        #[arg(value_name = "APP.lua", value_hint = ValueHint::FilePath, value_parser = program())]
        pub app: PathBuf,
        /// Start N instances.
        ///
        /// With a --churn script, N is the initial number of instances.
        #[arg(short = 'n', long = "instances", value_name = "N", default_value_t = 1, help_heading = "Run")]
        // It follows from the keys `instances`, `twins` and `initial_instances`.
        #[serde(skip)]
        pub size: u32,
        /// Divide the instances into groups, such as replicas=4,clients=600 or attackers=20%.
        ///
        /// The program can read the groups with `splay.groups`. Without -n, the number of instances is the sum of
        /// the group sizes. With --topology, clients=600@eu-west+us-east pins a group to those sites or regions,
        /// and eu-west*3+us-east weights them. home=80%:up=20Mbps:down=50Mbps gives each member its own uplink
        /// and downlink, `:nat` puts it behind NAT, and `:cores=8` overrides --cores.
        #[arg(long, value_name = "NAME=SIZE", value_delimiter = ',', help_heading = "Instances")]
        #[serde(default, skip_serializing_if = "Vec::is_empty", with = "json::groups")]
        pub groups: Vec<Group>,
        /// Give each instance N modelled cores [default: 1].
        ///
        /// They serve `cpu.spend` on every engine. In a simulation, they also serve signatures and the costs of
        /// --cpu-model. This doesn't change how many of this machine's cores SPLAY uses.
        #[arg(long, value_name = "N", value_parser = cores, help_heading = "Instances", hide_short_help = true)]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub cores: Option<u32>,
        /// Start and stop instances using a trace or script.
        ///
        /// Give a file, or write the rules inline: 'at 5s leave 10%'. See `splay churn --help`.
        #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "Faults")]
        pub churn: Option<PathBuf>,
        /// Seed the churn script's random choices [default: the script's `seed`, or --seed].
        #[arg(long, value_name = "S", requires = "churn", help_heading = "Faults", hide_short_help = true)]
        pub churn_seed: Option<u64>,
        /// Inject the faults in this script; repeatable.
        ///
        /// Give a file, or write the rules inline: 'at 5s crash node 1; at 8s restart node 1'. `splay doc
        /// faults` explains the language.
        #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "Faults")]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub faults: Option<PathBuf>,
        /// Time allowed for job.on_stop when an instance leaves gracefully, or its job is killed.
        #[arg(long, value_name = "TIME", value_parser = duration, default_value = "5s")]
        #[arg(help_heading = "Faults", hide_short_help = true)]
        #[serde(rename = "grace_seconds", with = "json::seconds")]
        pub grace: Duration,
        /// Choose each list's nodes [default: head].
        #[arg(long, value_name = "TYPE", ignore_case = true)]
        #[arg(value_parser = EnumValueParser::<ListKind>::new().map(ListType::from))]
        #[arg(help_heading = "Instances")]
        pub list_type: Option<ListType>,
        /// Give each instance a list of K nodes; needs --list-type [default: all].
        #[arg(long, value_name = "K", value_parser = whole::<u32>, help_heading = "Instances")]
        pub list_size: Option<u32>,
        /// Seed all random choices.
        #[arg(long, value_name = "S", value_parser = whole::<u64>, help_heading = "Run")]
        pub seed: Option<u64>,
        /// Stop after this time, such as 500ms, 60s or 1m30s.
        #[arg(long = "for", value_name = "TIME", value_parser = positive_duration, help_heading = "Run")]
        #[serde(rename = "for_seconds", with = "json::optional_seconds")]
        pub time_limit: Option<Duration>,
        /// Time limit for checking a `splay.check` history.
        ///
        /// The limit is counted in steps, so the result is the same on every machine.
        #[arg(long, value_name = "TIME", value_parser = positive_duration, default_value = "1s")]
        #[arg(help_heading = "Run", hide_short_help = true)]
        #[serde(rename = "check_seconds", with = "json::seconds")]
        pub check_time: Duration,
        /// Limit each instance's Lua memory, such as 64MB [default: no limit; with --sandbox or in a
        /// submitted job, as in the program's header, or 20MiB].
        #[arg(long = "memory", value_name = "SIZE", value_parser = size)]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        pub max_memory_bytes: Option<u64>,
        /// Only the commands that show a run's output have this flag, so it's in their `OutputArgs`.
        #[arg(skip)]
        pub plot: Vec<PictureKind>,
        /// Sandbox the instances, as a testbed does.
        ///
        /// The sandbox restricts access to files and sockets, and removes dangerous functions. It has the limits
        /// of the program's header. Each instance's files are saved with the results.
        #[arg(long, help_heading = "Instances")]
        pub sandbox: bool,
        /// Let sandboxed instances read this file or folder, under its path from the program's folder; repeatable.
        #[arg(long = "file", value_name = "PATH", value_hint = ValueHint::AnyPath)]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub data_files: Vec<PathBuf>,
        /// Give each instance N consecutive ports [default: 1; with --sandbox or in a submitted job, as in
        /// the program's header].
        #[arg(long, value_name = "N", value_parser = positive::<u16>)]
        #[arg(help_heading = "Network", hide_short_help = true)]
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub ports: Option<u16>,
        /// Arguments to pass to the application in `arg`.
        #[arg(last = true, value_name = "ARGS", help_heading = None)]
        pub arguments: Vec<String>,
    }
);

impl Common {
    pub fn seed(&self) -> Seed {
        Seed::new(self.seed.unwrap_or_default())
    }

    pub fn set_seed(&mut self, seed: Seed) {
        self.seed = Some(seed.number);
    }

    pub fn list_type(&self) -> ListType {
        self.list_type.unwrap_or(ListType::Head)
    }

    pub fn ports_per_instance(&self) -> u16 {
        self.ports.unwrap_or(1)
    }

    /// The time at which the run stops, if it hasn't finished by then.
    pub fn deadline(&self) -> Duration {
        self.time_limit.unwrap_or(Duration::MAX)
    }

    /// The nodes that a churn script finds at its start; `None`: the script starts all nodes.
    pub fn initial_instances(&self) -> Option<u32> {
        initial_instances(self.churn.as_deref(), self.size)
    }

    /// Fills in the defaults that a flag can't state by itself.
    pub fn fill_defaults(&mut self) {
        self.list_size.take_if(|size| *size == 0);
        self.list_type = Some(self.list_type());
        if self.sandbox {
            self.max_memory_bytes.get_or_insert(SANDBOX_MEMORY_BYTES);
        }
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ListKind {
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
