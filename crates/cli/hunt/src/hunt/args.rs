//! The arguments of `splay hunt`.

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueHint};
use splay_common::failure::Failure;
use splay_engines::input::task;
use splay_engines::sim::args::WorldArgs;
use splay_engines::sim::spec::SimSpec;
use splay_machines::MachineArgs;
use splay_model::quantity::positive_duration;

use super::kind::FaultKind;
use super::limits::{MostNodes, Spare};

/// Runs of a hunt without `--count` and `--budget`.
const DEFAULT_RUNS: u64 = 1000;

const SHORT_EXAMPLES: &str = "\
Examples:
  splay hunt raft -n 5";

const EXAMPLES: &str = "\
Examples:
  splay hunt raft -n 5
      try a thousand one-minute runs, each with a different seed and different faults
  splay hunt raft -n 3 --count 5 --sandbox -- files=raft
      try five runs in which restarted instances keep their files
  splay hunt chord -n 5 --count 5 --kinds loss,duplicate,delay
      inject only these kinds of faults
  splay hunt chord -n 5 --count 5 --spare crash:1 --at-most pause:1
      never crash instance 1, and pause at most one instance per run
  splay hunt pbft -n 4 --twins 1 --count 5
      make one of four replicas Byzantine
  echo 'at 5s crash node 2 for 3s' > crash.faults
  splay hunt chord -n 5 --count 5 --faults crash.faults
      inject faults from a script, and vary the order of packets
  splay hunt raft -n 5 --budget 10m --corpus found
      hunt for ten minutes, starting from the runs of earlier hunts

Each run is a simulation, as in `splay sim`. The application needs checks (splay doc splay.check) or
a verdict (splay doc proof.judge), which applies after the last fault. A failed instance or an uncaught
error is a violation too. Faults start at random times, or at injection points found in earlier
runs, such as between a message and a write. Later runs inject faults densely, such as a new
partition every second. Unless you pass --latency, --jitter or --topology, most runs use random
latencies, so messages can overtake each other.

The search stops at the first violation and then shrinks that run, removing instances, faults, lost
messages and time for as long as the same check still fails. The result doesn't depend on how many
cores or machines you use.

Results in runs/<app>/<time>-<id>/:
  found.faults       the fewest faults that cause the violation, for `splay sim --faults`
  original.faults    the faults in the run that first found it, before shrinking
  found.rec          a recording of the shrunken run, for `splay replay`
  found.html         the trace viewer for that run, opened at its explanation
  found.svg          the messages that caused the violation, as a space-time diagram
  histories/         that run's splay.check histories, in Jepsen's format
  hunt.json          search statistics, the state of each check, and the violation
  coverage.html      what the runs reached, and which run reached it first

Kinds of faults:
  partition drop loss delay duplicate reorder pause crash restart reset clock    (the default)
  blackout    all instances lose power at once (the default for programs that recover from disk)
  wipe        an instance restarts with an empty disk
  corrupt     one byte of a datagram is changed
  disk        file reads and writes fail
  join leave  an instance starts late, leaves, or rejoins (graceful-leave: only graceful leaves)
Without --kinds, a hunt also injects the faults that the application lists in check.tolerates, and
skips any listed in check.assume_no.

Exit status:
  0    no violation was found
  1    a violation was found
  2    usage error
  3    the application's file, a script or a topology is missing or unreadable
  4    one of those files is invalid
  5    no violation, but the program has no checks, or no run exercised one of them
  6    results or output cannot be written
  14   all of the --on machines failed
  70   a worker crashed (a bug in splay)
  130  interrupted before anything was found";

/// `--latency` is shared with `splay sim`, but without it a hunt varies the latency.
fn describe_random_latency(latency: clap::Arg) -> clap::Arg {
    let correct = |help: Option<&clap::builder::StyledStr>| {
        help.map(ToString::to_string).unwrap_or_default().replace("20ms]", "20ms], but usually random")
    };
    let (short, long) = (correct(latency.get_help()), correct(latency.get_long_help()));
    latency.help(short).long_help(long)
}

fn hide_rare_options(option: clap::Arg) -> clap::Arg {
    let is_rare = matches!(option.get_id().as_str(), "churn" | "list_type" | "list_size");
    if is_rare { option.hide_short_help(true) } else { option }
}

fn describe_time_limit(limit: clap::Arg) -> clap::Arg {
    limit.default_value("60s").help("Simulate this much virtual time in each run").long_help(
        "Simulate this much virtual time in each run.\n\n\
         Faults are injected during the first three fifths. A run continues past this time until it reaches a verdict.",
    )
}

/// Search many simulated runs of an application for a violated check.
#[derive(Debug, Clone, Args)]
#[command(after_help = SHORT_EXAMPLES, after_long_help = EXAMPLES)]
#[command(mut_arg("latency", describe_random_latency), mut_arg("time_limit", describe_time_limit))]
#[command(mut_args(hide_rare_options))]
pub struct HuntArgs {
    #[command(flatten)]
    pub world: WorldArgs,
    /// Stop after this many runs [default: 1000; no limit with --budget].
    ///
    /// The runs use consecutive seeds, starting at --seed. You can also give them as a range: --seeds 101-200.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    #[arg(help_heading = "Search")]
    count: Option<u64>,
    /// A range of seeds.
    #[arg(long, value_name = "FIRST-LAST", conflicts_with = "count", hide = true)]
    seeds: Option<HuntSeeds>,
    /// Stop starting new runs after this much real time, such as 10m.
    #[arg(long, value_name = "TIME", value_parser = positive_duration, help_heading = "Search")]
    #[arg(hide_short_help = true)]
    pub budget: Option<Duration>,
    /// Inject only these kinds of faults, such as crash,partition.
    ///
    /// [default: see below; with --faults, only the packet order varies]
    #[arg(long, value_name = "KINDS", value_parser = super::kind::parser(), value_delimiter = ',', help_heading = "Faults")]
    pub kinds: Vec<FaultKind>,
    /// Make faults permanent, and require a majority to make progress.
    ///
    /// Half of the runs get permanent crashes and partitions, even if the program keeps its state in memory. The
    /// majority must still be connected. Progress is defined by check.eventually and check.converges.
    #[arg(long, conflicts_with_all = ["churn", "faults", "twins"], help_heading = "Faults")]
    pub permanent: bool,
    /// Make N instances Byzantine by giving each a twin with the same address and keys.
    ///
    /// The twins are numbered after the last instance. Checks ignore both members of a pair, and there is no
    /// verdict.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "churn")]
    #[arg(help_heading = "Faults", hide_short_help = true)]
    pub twins: Option<u32>,
    /// Exclude instances (1-3), a group or a site from node faults, or from one kind (crash:1); repeatable.
    ///
    /// Network faults, such as partitions, still affect them.
    #[arg(long, value_name = "[KIND:]LIST", help_heading = "Faults")]
    #[arg(hide_short_help = true)]
    pub spare: Vec<Spare>,
    /// Limit a kind of fault to N instances per run (disk:1); repeatable.
    #[arg(long, value_name = "KIND:N", help_heading = "Faults")]
    #[arg(hide_short_help = true)]
    pub at_most: Vec<MostNodes>,
    /// Keep the runs that add coverage in this folder, and start from them.
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, help_heading = "Search")]
    #[arg(hide_short_help = true)]
    pub corpus: Option<PathBuf>,
    /// Run N simulations in parallel on each machine [default: one per core].
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    #[arg(help_heading = "Search")]
    #[arg(hide_short_help = true)]
    pub jobs: Option<u16>,
    #[command(flatten)]
    pub machines: MachineArgs,
    /// Print the result as JSON.
    #[arg(long, help_heading = "Output")]
    #[arg(hide_short_help = true)]
    pub json: bool,
    /// Read requests for runs from standard input: this process is a runner of a hunt that varies this spec.
    #[arg(long = "task", hide = true, value_parser = task::parse::<SimSpec>)]
    pub runner: Option<SimSpec>,
}

/// The value of `--seeds`.
#[derive(Debug, Clone, Copy)]
struct HuntSeeds {
    first: u64,
    count: u64,
}

impl FromStr for HuntSeeds {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<HuntSeeds, Self::Err> {
        let error = "a hunt's seeds must be one range, such as 1-20; for a number of runs, use --count";
        let number = |text: &str| text.trim().parse::<u64>().map_err(|_| error);
        let (first, last) = text.split_once('-').ok_or(error)?;
        let (first, last) = (number(first)?, number(last)?);
        Ok(HuntSeeds { first, count: last.checked_sub(first).ok_or(error)?.saturating_add(1) })
    }
}

impl HuntArgs {
    /// Turns `--seeds` into `--seed` and `--count`.
    pub fn resolve_seeds(mut self) -> Result<HuntArgs, Failure> {
        let Some(HuntSeeds { first, count }) = self.seeds.take() else { return Ok(self) };
        self.count = Some(count);
        // Without the option, the seed is 1.
        let given = self.world.common.seed.replace(first);
        if given.is_some_and(|seed| seed != 1 && seed != first) {
            return Err(Failure::Usage("a range of --seeds can't be combined with --seed".to_owned()));
        }
        Ok(self)
    }

    /// The greatest number of runs.
    pub fn max_runs(&self) -> u64 {
        self.count.unwrap_or(if self.budget.is_some() { u64::MAX } else { DEFAULT_RUNS })
    }

    /// The spec of one run without faults.
    pub fn spec(&self) -> Result<SimSpec, Failure> {
        let mut spec = self.world.spec();
        spec.common.faults = None;
        spec.resolve()
    }
}
