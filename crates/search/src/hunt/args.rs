//! The arguments of `splay hunt`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueHint};
use splay_engines::sim::args::{SimArgs, WorldArgs};
use splay_model::quantity::positive_duration;

use super::kind::FaultKind;
use super::limits::{MostNodes, SparedNodes};

/// Runs of a hunt without `--seeds` and `--budget`.
pub const DEFAULT_RUNS: u64 = 1000;

const EXAMPLES: &str = "\
Examples:
  splay hunt raft.lua -n 5
      a thousand runs of a minute, each with another seed and other faults
  splay hunt raft.lua -n 5 --seeds 20000 --for 300s --sandbox -- files=raft
      longer runs; restarted instances find the files that they wrote
  splay hunt store.lua -n 4 --kinds loss,duplicate,delay
      only these kinds of faults
  splay hunt store.lua -n 4 --spare crash:1 --at-most disk:1
      instance 1 never crashes, and one disk at most fails in a run
  splay hunt store.lua -n 4 --faults trouble.txt
      the faults of this script, at other times and with packets in other orders
  splay hunt raft.lua -n 5 --budget 10m --corpus found
      as many runs as ten minutes allow, for a nightly test; each begins with what earlier ones found
  splay hunt ring.lua -n 8 --failures
      a failed instance counts as a violation too

The runs are those of `splay sim`. The application only needs checks (splay doc splay.check) or a verdict
(splay doc proof.judge), which counts after the last fault. Runs that
reach new states are varied further. Faults begin at random times, and at moments that earlier runs have shown,
such as between a message and a write. Unless --latency, --jitter or --topology is given, most runs have random
latencies, so that messages overtake each other. The first violation ends the search. Then instances, faults, lost
messages and time are removed as long as the same check is violated. The same command finds the same
violation on any number of cores.

Results in runs/<app>/<time>-<id>/:
  found.faults       the fewest faults that cause the violation, a script for `splay sim --faults`
  found.html         the page of that run, to watch in a browser
  found.svg          the last messages before the violation, as a space-time diagram
  hunt.json          figures of the search, and the violation
  coverage.html      what the runs reached, and in which run first

Kinds of faults:
  partition drop loss delay duplicate reorder pause crash restart reset clock    unless --kinds says otherwise
  wipe        an instance restarts with an empty disk (with --sandbox)
  corrupt     a byte of a datagram changes
  disk        reading and writing files fails (with --sandbox)
Without --kinds, a hunt leaves out the faults that the application names in check.assume_no.

Exit status:
  0    no violation was found
  1    a violation was found
  2    the command line is wrong
  3    the application's file, a script or a topology is missing or unreadable
  4    one of them is wrong
  5    no violation, but nothing was checked, or no operation of a history ever succeeded
  6    results or output cannot be written
  70   a worker broke down (a bug in splay)
  130  interrupted before anything was found";

/// Search many simulated runs of an application for a violated check.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub struct HuntArgs {
    #[command(flatten)]
    pub world: WorldArgs,
    /// Virtual time of each run. Faults act in its first three fifths; a run waits longer for a verdict.
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration, default_value = "60s")]
    pub time_limit: Duration,
    /// Stop after this many runs [default: 1000; with --budget no limit].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: Option<u64>,
    /// Begin no run after this real time, such as 10m.
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    pub budget: Option<Duration>,
    /// Faults to inject [default: see below; with --faults only the order of packets changes].
    #[arg(long, value_name = "KINDS", value_enum, value_delimiter = ',')]
    pub kinds: Vec<FaultKind>,
    /// Never strike these instances, such as 1-3, or not with this kind of faults: crash:1. May be given several
    /// times.
    #[arg(long, value_name = "[KIND:]LIST")]
    pub spare: Vec<SparedNodes>,
    /// Strike at most this many instances with a kind of faults in one run: disk:1. May be given several times.
    #[arg(long, value_name = "KIND:N")]
    pub at_most: Vec<MostNodes>,
    /// Keep runs that reach something new in this folder, and begin with those that are there.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub corpus: Option<PathBuf>,
    /// Count an instance that fails, or a thread that dies of an error, as a violation.
    #[arg(long)]
    pub failures: bool,
    /// Processes that run simulations [default: one for each core].
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Has no effect: every run begins at its start.
    #[arg(long)]
    pub from_start: bool,
    /// Print the result as JSON.
    #[arg(long)]
    pub json: bool,
    /// Read requests for runs from standard input: this process is a runner of a hunt.
    #[arg(long = "worker", hide = true)]
    pub runner: bool,
}

impl HuntArgs {
    /// The arguments of one run without faults.
    pub fn simulation(&self) -> SimArgs {
        let mut world = self.world.clone();
        world.scenario.faults = None;
        SimArgs::quiet(world, self.time_limit)
    }
}
