//! The arguments of `splay run`.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use splay_common::failure::STATUSES;

use super::spec::Local;
use super::task::RunTask;
use crate::input::run_args::{OutputArgs, ResultsArgs};
use crate::input::task;
use crate::spec::Common;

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
  splay run epidemic -n 20 --instance 1,7-9 --plot tree -- fanout=3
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
  histories/         each splay.check history, in Jepsen's format
  wire.csv           bytes on the wire over time, including packet headers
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
#[derive(Debug, Clone, Args)]
#[command(after_help = SHORT_EXAMPLES, after_long_help = after_help())]
#[command(mut_arg("size", |size| size.value_parser(clap::value_parser!(u32).range(1..=65535))))]
#[command(mut_arg("loss", |loss| loss.hide_short_help(true)))]
#[command(mut_arg("seed", |seed| seed.help("Seed math.random and random node lists [default: random, recorded in options.json]")))]
pub struct RunArgs {
    #[command(flatten)]
    pub common: Common,
    #[command(flatten)]
    pub engine: Local,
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
    /// Execute this task of a parent process, and ignore the other options.
    #[arg(long, hide = true, value_parser = task::parse::<RunTask>)]
    pub task: Option<RunTask>,
}

fn after_help() -> String {
    format!(
        "{EXAMPLES}\n{STATUSES}\nWith --on, also 14 if a machine or the testbed failed, \
         and 16 if output or files are missing,\na machine was cut off, or a fault or churn was late."
    )
}
