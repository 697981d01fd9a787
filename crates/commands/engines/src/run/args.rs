//! The arguments of `splay run`.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueEnum, ValueHint};
use splay_common::failure::STATUSES;
use splay_common::shipped::program;
use splay_model::quantity::positive_duration;
use splay_model::seed::Seed;
use splay_model::topology::Generator;
use splay_protocol::submission::PlaceOrder;

use crate::input::network_options::QueueOptions;
use crate::input::run_args::{InstanceArgs, OutputArgs, ResultsArgs, SeedingArgs};
use crate::input::scenario::{ScenarioArgs, initial_instances};

const SHORT_EXAMPLES: &str = "\
Examples:
  splay run chord -n 20 --plot ring
  splay run epidemic -n 20 --topology star:latency=20ms -- fanout=3";

const EXAMPLES: &str = "\
Examples:
  splay run chord -n 20
      run 20 instances of an application that comes with splay (`splay apps`)
  splay new hello && splay run hello.lua -n 3
      run your own program
  splay run cyclon -n 50 --list-type random --list-size 10 --for 2s
      give each instance ten random peers in job.nodes, and stop after two seconds
  splay run epidemic -n 20 --only 1,7-9 --plot tree -- fanout=3
      show four instances, draw tree.svg at the end, and pass \"fanout=3\" in arg[1]
  splay run epidemic -n 10 --sandbox --memory 8MB
      sandbox the instances, as a testbed does
  splay run epidemic -n 20 --topology star:latency=20ms,bandwidth=1Mbps
      emulate a 20 ms link from each instance to a router
  echo 'at 1s crash node 3 for 1s' > crash.faults
  splay run cyclon -n 10 --faults crash.faults --for 3s
      inject faults from a script
  echo 'from 0s to 2s join 10' > join.churn
  splay run hello.lua --churn join.churn
      start and stop instances according to a script (`splay churn --help`)
  splay run chord -n 20 --attach -- stay
      keep the ring running, for `splay attach chord 7` in another terminal

Results are kept in runs/<app>/<time>-<id>/, and runs/<app>/latest points to the most recent:
  options.json       all options including defaults, and a command line that reproduces the run
  churn.trace        with --churn: each instance's start and stop times
  topology.txt, places.csv  with --topology: the network, and each instance's site
  instances/<n>.log  each instance's output, timestamped in seconds since the start
  events.jsonl       all events, one JSON object per line
  summary.json, summary.txt  how each instance exited: CPU, memory, bytes, remote calls
  samples.csv        the values that instances recorded with splay.measure, if any
  counters.csv, traffic.csv  messages and bytes over time, in total and by kind
  hosts.json         each machine's CPU, kernel and file system
  machines.csv       with --on: each instance's machine and address
  view.json          the views that instances exposed (see `splay plot --help`), if any

With ten or more instances, the terminal shows repeated lines only once, with a count. The logs
always contain every line, as does standard output when it's piped.

Ctrl-C stops all instances and writes the summary. Press it again to exit without waiting for them.
";

/// Run instances of an application over real sockets.
///
/// Each instance gets a global `job`, as built by utils.generate_job: job.me is 127.0.0.1:(first port +
/// position - 1), job.position is the instance's number, starting at 1, and job.nodes is its node list. With
/// --on, the instances run sandboxed on other machines.
#[derive(Debug, Args)]
#[command(after_help = SHORT_EXAMPLES, after_long_help = after_help())]
pub struct RunArgs {
    /// The application's Lua file.
    #[arg(value_name = "APP.lua", value_hint = ValueHint::FilePath, value_parser = program())]
    pub app: PathBuf,
    /// Start N instances.
    ///
    /// With a --churn script, N is the initial number of instances.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=65535), help_heading = "Run")]
    pub instances: u32,
    /// Assign consecutive ports starting at this one [default: 20000, or the next free ones].
    #[arg(long, value_name = "P")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    #[arg(help_heading = "Network", hide_short_help = true)]
    pub first_port: Option<u16>,
    #[command(flatten)]
    pub instance: InstanceArgs,
    #[command(flatten)]
    pub scenario: ScenarioArgs,
    /// Stop after this time, such as 500ms, 60s or 1m30s.
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration, help_heading = "Run")]
    pub time_limit: Option<Duration>,
    /// Seed math.random and random node lists [default: random, recorded in options.json].
    #[arg(long, value_name = "S", help_heading = "Run")]
    pub seed: Option<u64>,
    #[command(flatten, next_help_heading = "Run")]
    pub seeding: SeedingArgs,
    /// Run the instances on W OS threads [default: one per CPU core].
    #[arg(long, value_name = "W", value_parser = clap::value_parser!(u32).range(1..=1024))]
    #[arg(help_heading = "Run", hide_short_help = true)]
    pub workers: Option<u32>,
    /// Emulate this topology: a file, or one such as `star:latency=20ms`.
    ///
    /// The file can be ModelNet XML, GraphML, GML, BRITE or a latency table. See `splay topology --help`.
    #[arg(long, value_name = "FILE|SPEC", help_heading = "Network")]
    pub topology: Option<String>,
    /// One-way latency to add to each packet.
    #[arg(long = "latency", value_name = "TIME", value_parser = Generator::of_latency)]
    #[arg(conflicts_with = "topology", help_heading = "Network")]
    pub topology_of_latency: Option<String>,
    /// Order in which instances are assigned to the topology's sites.
    #[arg(long, value_name = "ORDER", default_value = "ordered", requires = "topology")]
    #[arg(help_heading = "Network", hide_short_help = true)]
    pub topology_places: PlaceKind,
    #[command(flatten)]
    pub queues: QueueOptions,
    /// Turn LuaJIT's compiler on or off.
    ///
    /// With the compiler off, instances also collect garbage eagerly and fill node lists on demand, as they
    /// do on a testbed. Both affect CPU time and memory, so use the same setting when comparing runs.
    /// With --sandbox, `auto` means off, because untrusted code could exploit a compiler bug.
    #[arg(long, value_name = "WHEN", default_value = "auto", help_heading = "Run", hide_short_help = true)]
    pub jit: Jit,
    /// Kill any thread that runs this long without yielding (`off` for no limit).
    #[arg(long, value_name = "TIME", default_value = "10s")]
    #[arg(help_heading = "Instances", hide_short_help = true)]
    pub slice: TimeLimit,
    #[command(flatten)]
    pub output: OutputArgs,
    #[command(flatten)]
    pub results: ResultsArgs,
    /// Write a trace for Perfetto.
    ///
    /// Open it in ui.perfetto.dev to see each instance's lifetime, output and remote calls.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "Output")]
    pub trace: Option<PathBuf>,
    /// Let `splay attach` open a prompt in the running instances.
    #[arg(long, help_heading = "Run")]
    pub attach: bool,
}

impl RunArgs {
    /// Draws a seed if there is none. 32 random bits are enough to differ, and short enough to retype.
    pub fn choose_seed(&mut self) {
        self.seed.get_or_insert_with(|| rand::random::<u32>().into());
    }

    pub fn seed(&self) -> Seed {
        self.seeding.version().seed(self.seed.unwrap_or_default())
    }

    /// Nodes that a churn script finds at its start.
    pub fn initial_instances(&self) -> Option<u32> {
        initial_instances(self.scenario.churn.churn.as_deref(), self.instances)
    }
}

fn after_help() -> String {
    format!(
        "{EXAMPLES}\n{STATUSES}\nWith --on, also 14 if a machine or the testbed failed, \
         and 16 if output or files are missing,\na machine was cut off, or a fault or churn was late."
    )
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PlaceKind {
    /// Instance n is at site n, as in a simulation.
    Ordered,
    /// The sites are shuffled using the seed.
    Shuffled,
}

impl From<PlaceKind> for PlaceOrder {
    fn from(kind: PlaceKind) -> Self {
        match kind {
            PlaceKind::Ordered => PlaceOrder::Ordered,
            PlaceKind::Shuffled => PlaceOrder::Shuffled,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Jit {
    /// On for up to 64 instances, unless they run in the sandbox.
    Auto,
    /// Always on.
    On,
    /// Always off.
    Off,
}

/// `--jit auto` compiles for up to this many instances. The compiler pays off for long-running code, but its machine code
/// takes memory in each instance.
const MAX_COMPILED_INSTANCES: u32 = 64;

impl Jit {
    /// What `auto` means for a run: [`Jit::On`] or [`Jit::Off`]. It's off in the sandbox, because a faulty compiler could
    /// break the isolation.
    pub fn automatic(instances: u32, sandbox: bool) -> Jit {
        if instances <= MAX_COMPILED_INSTANCES && !sandbox { Jit::On } else { Jit::Off }
    }

    /// The value as it is written on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Jit::Auto => "auto",
            Jit::On => "on",
            Jit::Off => "off",
        }
    }
}

/// A time limit, or `off`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeLimit(pub Option<Duration>);

impl FromStr for TimeLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "off" => Ok(TimeLimit(None)),
            _ => positive_duration(text).map(|limit| TimeLimit(Some(limit))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_limits() {
        assert_eq!("off".parse(), Ok(TimeLimit(None)));
        assert_eq!("90s".parse(), Ok(TimeLimit(Some(Duration::from_secs(90)))));
        assert!("0s".parse::<TimeLimit>().is_err());
    }
}
