//! The arguments of `splay run`.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueEnum, ValueHint};
use splay_model::quantity::positive_duration;
use splay_protocol::submission::PlaceOrder;

use crate::failure::STATUSES;
use crate::input::run_args::{InstanceArgs, OutputArgs, ResultsArgs};
use crate::input::scenario::{ScenarioArgs, initial_instances};
use crate::shipped::program;

const EXAMPLES: &str = "\
Examples:
  splay run hello.lua
      one instance
  splay run chord -n 50
      the application of that name that comes with splay, if there is no such file (`splay apps`)
  splay run chord.lua -n 50 --for 60s
      fifty instances on ports 20000 to 20049, stopped after a minute
  splay run cyclon.lua -n 100 --list-type random --list-size 10
      each instance knows ten random others (job.nodes)
  splay run chord.lua -n 50 --only 1,7-9
      show the lines of four instances (all are kept in the results)
  splay run gossip.lua -n 20 -q -- 5 fast
      show the summary alone; arg[1] is \"5\", arg[2] is \"fast\"
  splay run chord.lua -n 50 --plot ring
      draw the ring at the end, as ring.svg in the results
  splay run app.lua -n 10 --sandbox --memory 8MB
      as restricted as on a testbed
  splay run chord.lua -n 50 --attach -- stay
      and, in another terminal, `splay attach chord 7`
  splay run gossip.lua -n 20 --topology star:latency=20ms,bandwidth=1mbps
      20 ms from each instance to the router between them (or a file: see `splay topology`)
  splay run chord.lua --churn day.churn
      instances start and stop as the trace or script says (splay help churn)
  splay run raft.lua -n 5 --faults trouble.txt
      the faults of this script, such as `from 10s to 20s partition {1, 2} from rest`

Results are kept in runs/<app>/<time>-<id>/, and runs/<app>/latest points to the last:
  options.json       all options with their defaults, and a command line that repeats the run
  churn.trace        with --churn: the times of each instance
  topology.txt, places.csv  with --topology: the network, and which instance is where
  instances/<n>.log  lines of each instance, with seconds since the start
  events.jsonl       everything that happened, one JSON object a line
  summary.json, summary.txt  how each instance ended: CPU, memory, bytes, remote calls
  view.json          the views that instances exposed (see `splay plot --help`), if any

With ten instances or more, the terminal shows a line that several of them write once, and how often
it came again. Logs, and standard output in a pipe, have all.

Ctrl-C stops all instances and writes the summary; a second Ctrl-C does not wait for them.
";

/// Run instances of an application on this machine.
///
/// Each instance gets the global `job` as utils.generate_job makes it: job.me is
/// 127.0.0.1:(first port + position - 1), job.position is its number from 1, job.nodes its list.
#[derive(Debug, Args)]
#[command(after_long_help = after_help())]
pub struct RunArgs {
    /// The application's Lua file.
    #[arg(value_name = "APP.lua", value_hint = ValueHint::FilePath, value_parser = program())]
    pub app: PathBuf,
    /// Number of instances. With a script of --churn: number at its start.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=65535))]
    pub instances: u32,
    /// Port of the first instance; the others follow [default: 20000, or the next free ones].
    #[arg(long, value_name = "P")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub first_port: Option<u16>,
    #[command(flatten)]
    pub instance: InstanceArgs,
    #[command(flatten)]
    pub scenario: ScenarioArgs,
    /// Stop everything after this time: 60, 500ms, 60s, 1m30s, 2h.
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration)]
    pub time_limit: Option<Duration>,
    /// Seed of math.random and random node lists [default: random, recorded in options.json].
    #[arg(long, value_name = "S")]
    pub seed: Option<u64>,
    /// Number of workers, which are OS threads [default: one per processor core].
    #[arg(long, value_name = "W", value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub workers: Option<u32>,
    /// Emulate this network between the instances: a file (ModelNet XML, GraphML, latency matrix) or
    /// a generated topology, for example `star:latency=20ms`; see `splay topology --help`.
    #[arg(long, value_name = "FILE|SPEC")]
    pub topology: Option<String>,
    /// Assign positions to places of the topology in order, or shuffled by the seed.
    #[arg(long, value_name = "ORDER", default_value = "ordered", requires = "topology")]
    pub topology_places: PlaceKind,
    /// LuaJIT's compiler; auto: on for few instances.
    #[arg(long, value_name = "WHEN", default_value = "auto")]
    pub jit: Jit,
    /// Stop a thread that runs this long without yielding (`off`: never).
    #[arg(long, value_name = "TIME", default_value = "10s")]
    pub slice: TimeLimit,
    #[command(flatten)]
    pub output: OutputArgs,
    #[command(flatten)]
    pub results: ResultsArgs,
    /// Write a trace for Perfetto (ui.perfetto.dev): lifetimes, lines and remote calls of the instances.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub trace: Option<PathBuf>,
    /// Allow `splay attach` to open prompts on the instances while they run.
    #[arg(long)]
    pub attach: bool,
}

impl RunArgs {
    /// Nodes that a churn script finds at its start.
    pub fn initial_instances(&self) -> Option<u32> {
        initial_instances(self.scenario.churn.churn.as_deref(), self.instances)
    }
}

fn after_help() -> String {
    format!("{EXAMPLES}\n{STATUSES}")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PlaceKind {
    /// Position n has place n, as in a simulation.
    Ordered,
    /// The seed shuffles the places.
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
    /// On for few instances, off for many.
    Auto,
    /// Always on.
    On,
    /// Always off.
    Off,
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
