//! The arguments of `splay sim`, and those that commands with simulations share.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Parser, ValueHint};
use splay_model::quantity::positive_duration;
use splay_simulator::simulation::MAX_INSTANCES;

use crate::input::network_options::NetworkOptions;
use crate::input::run_args::{InstanceArgs, OutputArgs, ResultsArgs};
use crate::input::scenario::ScenarioArgs;
use crate::shipped::program;

const EXAMPLES: &str = "\
Examples:
  splay sim chord.lua -n 1000 --seed 7
      a thousand instances; run it again: the same lines, the same recording
  splay sim chord -n 1000
      the application of that name that comes with splay, if there is no such file (`splay apps`)
  splay sim chord.lua -n 10000 --for 1000s --list-size 1
      stopped after a thousand seconds of virtual time
  splay sim gossip.lua -n 50 --latency 40ms --record gossip.rec
      every packet takes 40 ms; the recording is kept, for `splay replay`
  splay sim raft -n 5 --latency 'uniform(10ms,40ms)' --for 12s --page
      a page to watch the run: elections, messages and states, as they happen
  splay sim gossip.lua -n 50 --trace gossip.perfetto --pcap gossip.pcapng
      remote calls to look at in ui.perfetto.dev, packets in Wireshark
  splay sim gossip.lua -n 50 --latency 'normal(40ms,10ms)' --loss 1% --bandwidth 10Mbps
      packets take different times, some are lost, and links have a capacity
  splay sim gossip.lua -n 50 --topology regions
      instances around the world; --topology also reads files (splay topology --help)
  splay sim raft.lua -n 5 --verify
      run twice, in two processes, and show the first difference
  splay sim chord.lua -n 100 --seeds 1-20
      twenty runs with different seeds, and a table of their results
  splay sim raft.lua -n 5 --faults trouble.txt
      the faults of this script, such as `from 10s to 20s partition {1, 2} from rest`
  splay sim raft.lua -n 5 --cpu-model resume=20us
      computing takes time: 20 µs each time a thread resumes

Time is virtual: it begins on 2000-01-01 and moves only when nothing is left to do at an instant,
so sleeping costs nothing. Instances have addresses of their own (10.0.0.1, 10.0.0.2 ...). The
recording has all their messages and output. Its hash, printed at the end, depends only on the
application, the options, the seed and the build.

Results are kept in runs/<app>/<time>-<id>/ as those of `splay run`, with virtual times, and
  counters.csv       messages, bytes, remote calls, drops and live instances by virtual second
  simulation.json    hash and length of the recording, virtual and real time

Ctrl-C ends the run within a second and writes the results as far as it came; a second Ctrl-C ends
the command at once.

Exit status:
  0    all instances ended well, or were stopped by --for
  1    an instance failed: error, exit with another status than 0, or memory limit; or a thread
       died of an uncaught error; with --seeds: so it was with one of them
  2    the command line is wrong
  3    the application's file, or a topology's, is missing or unreadable
  4    the application's file is not valid Lua, or a topology's file not a valid topology
  5    there is too little memory
  6    results, a picture or output cannot be written
  9    --verify: the two runs differ
  15   a history of splay.check was too long to check: --check-time gives it more time
  70   a worker broke down (a bug in splay)
  130  interrupted";

/// An application and its simulated environment.
#[derive(Debug, Clone, Args)]
pub struct WorldArgs {
    /// The application's Lua file.
    #[arg(value_name = "APP.lua", value_hint = ValueHint::FilePath, value_parser = program())]
    pub app: PathBuf,
    /// Number of instances. With a script of --churn: number at its start.
    #[arg(short = 'n', long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_INSTANCES)))]
    pub instances: u32,
    /// Port of every instance.
    #[arg(long, value_name = "P", default_value_t = 20_000)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pub port: u16,
    /// Seed of all random choices.
    #[arg(long, value_name = "S", default_value_t = 1)]
    pub seed: u64,
    #[command(flatten)]
    pub scenario: ScenarioArgs,
    #[command(flatten)]
    pub network: NetworkOptions,
    /// Virtual time that computing takes: `off`, or resume=TIME for each resumed thread.
    #[arg(long, value_name = "MODEL", default_value = "off")]
    pub cpu_model: Option<CpuModel>,
    /// Garbage at which a large simulation collects it, relative to its live data: more takes memory and saves time
    /// [default: 500%; from 5000 instances on 40%, from 50000 on 25%].
    #[arg(long, value_name = "PERCENT", value_parser = garbage_percent)]
    pub garbage: Option<u32>,

    /// Compile Lua to machine code. That is faster for programs that compute much, and can change the recording.
    #[arg(long)]
    pub jit: bool,
    #[command(flatten)]
    pub instance: InstanceArgs,
    #[command(flatten)]
    pub results: ResultsArgs,
}

/// Run an application in virtual time, on a simulated network.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub struct SimArgs {
    #[command(flatten)]
    pub world: WorldArgs,
    /// Stop after this much virtual time.
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration, default_value = "1h")]
    pub time_limit: Duration,
    /// Count a verdict of proof.judge only after this virtual time, and as a check, as a hunt does.
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    pub judge_after: Option<Duration>,
    /// Follow this order of messages and timers, which `splay explore` has found.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub schedule: Option<PathBuf>,
    /// Write the recording to this file.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(conflicts_with_all = ["verify", "seeds"])]
    pub record: Option<PathBuf>,
    /// Write a trace for Perfetto (ui.perfetto.dev): lifetimes, lines and remote calls of the instances.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(conflicts_with_all = ["verify", "seeds"])]
    pub trace: Option<PathBuf>,
    /// Write the messages of instances as a capture for Wireshark and tcpdump.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(conflicts_with_all = ["verify", "seeds"])]
    pub pcap: Option<PathBuf>,
    /// Write a page that shows the run, for any browser: page.html in the results, or this file.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, num_args = 0..=1, require_equals = true)]
    #[arg(conflicts_with_all = ["verify", "seeds"])]
    pub page: Option<Option<PathBuf>>,
    /// Run twice, in two processes, and compare the recordings.
    #[arg(long, conflicts_with = "seeds")]
    pub verify: bool,
    /// Run once for each of these seeds, as many at a time as there are processor cores: 1-20 or 3,7.
    #[arg(long, value_name = "LIST", conflicts_with = "seed")]
    pub seeds: Option<Seeds>,
    /// Read requests for copies of this run from standard input: this process is the trunk of an experiment's runs.
    #[arg(long, hide = true)]
    pub trunk: bool,
    /// Write no file of the instances to the current folder: a hunt confirms its violation with this run.
    #[arg(long, hide = true)]
    pub own_files: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl SimArgs {
    /// A run that prints and writes nothing beyond its results.
    pub fn quiet(world: WorldArgs, time_limit: Duration) -> SimArgs {
        SimArgs {
            world,
            time_limit,
            judge_after: None,
            schedule: None,
            record: None,
            trace: None,
            pcap: None,
            page: None,
            verify: false,
            seeds: None,
            trunk: false,
            own_files: false,
            output: OutputArgs { quiet: true, ..OutputArgs::default() },
        }
    }

    /// Parses the words behind `splay sim`.
    pub fn from_words(words: &[impl AsRef<OsStr>]) -> Result<SimArgs, clap::Error> {
        #[derive(Parser)]
        #[command(no_binary_name = true)]
        struct Line {
            #[command(flatten)]
            sim: SimArgs,
        }
        Line::try_parse_from(words.iter().map(AsRef::as_ref)).map(|line| line.sim)
    }
}

fn garbage_percent(text: &str) -> Result<u32, &'static str> {
    let percent = text.strip_suffix('%').and_then(|number| number.trim().parse().ok());
    percent.filter(|percent| (10..=2000).contains(percent)).ok_or("must be from 10% to 2000%")
}

/// The value of `--cpu-model`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CpuModel {
    /// Virtual time that each resumed thread takes on the processor of its instance.
    pub resume: Duration,
}

impl FromStr for CpuModel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "off" {
            return Ok(CpuModel::default());
        }
        let cost = text.strip_prefix("resume=").ok_or("must be `off` or resume=TIME, such as resume=20us")?;
        positive_duration(cost).map(|resume| CpuModel { resume })
    }
}

const MAX_SEEDS: u64 = 100_000;

/// A list of seeds: `1-20` or `3,7`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seeds(Vec<u64>);

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let error = || "not a list of seeds such as 3,7 or 1-20".to_owned();
        let number = |text: &str| text.trim().parse::<u64>().map_err(|_| error());
        let (mut seeds, mut seen) = (Vec::new(), HashSet::new());
        for part in text.split(',') {
            let (first, last) = match part.split_once('-') {
                None => (number(part)?, number(part)?),
                Some((first, last)) => (number(first)?, number(last)?),
            };
            if last < first {
                return Err(error());
            }
            if last - first >= MAX_SEEDS || seeds.len() as u64 >= MAX_SEEDS {
                return Err(format!("more than {MAX_SEEDS} seeds"));
            }
            // A seed counts once.
            seeds.extend((first..=last).filter(|seed| seen.insert(*seed)));
        }
        Ok(Seeds(seeds))
    }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = self.0.chunk_by(|a, b| a.checked_add(1) == Some(*b));
        let parts = runs.map(|run| match run {
            [first, .., last] => format!("{first}-{last}"),
            [one] => one.to_string(),
            [] => String::new(),
        });
        f.write_str(&parts.collect::<Vec<_>>().join(","))
    }
}

impl Seeds {
    pub fn list(&self) -> &[u64] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_models() {
        assert_eq!("off".parse(), Ok(CpuModel::default()));
        let model: CpuModel = "resume=1.5ms".parse().unwrap();
        assert_eq!(model.resume, Duration::from_micros(1500));
        for bad in ["", "20us", "resume=", "resume=0", "pass=1us"] {
            assert!(bad.parse::<CpuModel>().is_err(), "{bad}");
        }
    }

    #[test]
    fn lists_of_seeds() {
        assert_eq!("1-3,7".parse(), Ok(Seeds(vec![1, 2, 3, 7])));
        assert_eq!("0".parse(), Ok(Seeds(vec![0])));
        assert_eq!("3,2-4,3".parse(), Ok(Seeds(vec![3, 2, 4])));
        assert_eq!("1-3,7,5,6".parse::<Seeds>().unwrap().to_string(), "1-3,7,5-6");
        for bad in ["", "a", "3-1", "1-", "1-99999999999"] {
            assert!(bad.parse::<Seeds>().is_err(), "{bad}");
        }
    }
}
