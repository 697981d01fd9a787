//! The arguments of `splay sim`, and those that commands with simulations share.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Parser, ValueHint};
use splay_model::quantity::duration;
use splay_simulator::simulation::MAX_INSTANCES;

use super::spec::{SearchRules, Sim, SimSpec};
use super::task::SimTask;
use crate::input::run_args::{OutputArgs, ResultsArgs};
use crate::input::task;
use crate::spec::Common;

const SHORT_EXAMPLES: &str = "\
Examples:
  splay sim chord -n 100 --seed 7
  splay sim raft -n 5 --loss 1% --for 12s --page";

const EXAMPLES: &str = "\
Examples:
  splay sim chord -n 100 --seed 7
      simulate an application that comes with splay; the same seed gives the same run
  splay new hello && splay sim hello.lua -n 1000 --for 10s -q
      simulate your own program for ten seconds of virtual time
  splay sim raft -n 5 --latency 'uniform(10ms,40ms)' --for 12s --page
      write the trace viewer, which shows elections, messages and states in a browser
  splay sim epidemic -n 50 --latency 'normal(40ms,10ms)' --loss 1% --bandwidth 10Mbps
      vary the latency, drop packets, and limit bandwidth
  splay sim epidemic -n 50 --topology regions
      spread the instances around the world (`splay topology --help`)
  echo 'from 3s to 6s partition {1, 2} from rest' > split.faults
  splay sim chord -n 5 --faults split.faults
      inject faults from a script
  splay sim chord -n 20 --seeds 1-10
      run ten seeds, and print a table of their results
  splay sim raft -n 5 --verify
      run twice, in two processes, and show the first difference
  splay sim raft -n 5 --record raft.rec --trace raft.perfetto --pcap raft.pcapng
      write files for `splay replay`, ui.perfetto.dev and Wireshark
  splay sim raft -n 5 --cores 4 --cpu-model resume=20us,send=5us
      give each node four cores, and charge virtual time whenever a thread resumes or sends

Time is virtual: it starts on 2000-01-01 and advances only when every instance is waiting, so
sleeping costs nothing. Each instance has its own address (10.0.0.1, 10.0.0.2 ...). The recording
contains all messages and output. Its hash, printed at the end, depends only on the application, the
options, the seed and the build.

Results go in runs/<app>/<time>-<id>/. They're the same as for `splay run`, in virtual time, plus
  counters.csv       messages, bytes, remote calls, drops and live instances per virtual second
  simulation.json    the recording's hash and length, and the virtual and real time

Ctrl-C stops the run within a second and writes the results so far. Press it again to exit
immediately.

Exit status:
  0    all instances succeeded, or were stopped by --for
  1    a check was violated, an instance failed (an error, a non-zero exit status or the memory
       limit), or a thread died of an uncaught error; with --seeds, in any of the runs
  2    usage error
  3    the application or topology file is missing or unreadable
  4    the application isn't valid Lua, or the topology file is invalid
  5    not enough memory
  6    results, a picture or output cannot be written
  9    --verify: the two runs differ
  15   a splay.check history took too long to check; increase --check-time
  16   the run has a flaw: for example, it was still busy after 1h, and had no --for
  70   a worker crashed (a bug in splay)
  130  interrupted";

/// An application and its simulated environment.
#[derive(Debug, Clone, Args)]
#[command(mut_arg("size", |size| size.value_parser(clap::value_parser!(u32).range(1..=i64::from(MAX_INSTANCES)))))]
#[command(mut_arg("seed", |seed| seed.default_value("1")))]
pub struct WorldArgs {
    #[command(flatten)]
    pub common: Common,
    #[command(flatten)]
    pub engine: Sim,
    #[command(flatten)]
    pub results: ResultsArgs,
}

impl WorldArgs {
    /// The spec of a run in this world, before it's resolved.
    pub fn spec(&self) -> SimSpec {
        SimSpec::new(self.common.clone(), self.engine.clone())
    }
}

/// Run an application in virtual time, on a simulated network.
#[derive(Debug, Clone, Args)]
#[command(after_help = SHORT_EXAMPLES, after_long_help = EXAMPLES)]
#[command(mut_arg("time_limit", |limit| limit.help("Stop after this much virtual time [default: 1h, or longer for a script]")))]
pub struct SimArgs {
    #[command(flatten)]
    pub world: WorldArgs,
    #[command(flatten)]
    pub rules: SearchRules,
    /// Write the recording to this file, for `splay replay`.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(conflicts_with_all = ["verify", "seeds"], help_heading = "Output")]
    pub record: Option<PathBuf>,
    /// Write a trace for Perfetto.
    ///
    /// Open it in ui.perfetto.dev to see each instance's lifetime, output and remote calls.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(conflicts_with_all = ["verify", "seeds"], help_heading = "Output", hide_short_help = true)]
    pub trace: Option<PathBuf>,
    /// Write a packet capture for Wireshark and tcpdump.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    #[arg(conflicts_with_all = ["verify", "seeds"], help_heading = "Output", hide_short_help = true)]
    pub pcap: Option<PathBuf>,
    /// Write the trace viewer: page.html in the results, or this file.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, num_args = 0..=1, require_equals = true)]
    #[arg(conflicts_with_all = ["verify", "seeds"], help_heading = "Output")]
    pub page: Option<Option<PathBuf>>,
    /// Put the messages from this virtual time on into the trace viewer, with their causal chains.
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "page")]
    #[arg(help_heading = "Output", hide_short_help = true)]
    pub from: Option<Duration>,
    /// Put the messages up to this virtual time into the trace viewer, with their causal chains.
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "page")]
    #[arg(help_heading = "Output", hide_short_help = true)]
    pub to: Option<Duration>,
    /// Run twice, in two processes, and compare the recordings.
    #[arg(long, conflicts_with = "seeds", help_heading = "Run")]
    pub verify: bool,
    /// Run once for each of these seeds, such as 1-20 or 3,7.
    ///
    /// The runs execute in parallel, one per CPU core.
    #[arg(long, value_name = "LIST", conflicts_with = "seed", help_heading = "Run")]
    pub seeds: Option<Seeds>,
    /// Execute this task of a parent process, and ignore the other options.
    #[arg(long, hide = true, value_parser = task::parse::<SimTask>)]
    pub task: Option<SimTask>,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl SimArgs {
    /// Parses the words behind `splay sim`: the command in a killed run's recording.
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

const MAX_SEEDS: u64 = 100_000;

/// A list of seeds: `1-20` or `3,7`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seeds {
    list: Vec<u64>,
    /// It was written as one number, without a range.
    is_bare: bool,
}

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
            // A seed counts once.
            seeds.extend((first..=last).filter(|seed| seen.insert(*seed)).take(MAX_SEEDS as usize + 1));
            if seeds.len() as u64 > MAX_SEEDS {
                return Err(format!("more than {MAX_SEEDS} seeds"));
            }
        }
        Ok(Seeds { list: seeds, is_bare: !text.contains(['-', ',']) })
    }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = self.list.chunk_by(|a, b| a.checked_add(1) == Some(*b));
        let parts = runs.map(|run| match run {
            [first, .., last] => format!("{first}-{last}"),
            [one] if self.list.len() == 1 && !self.is_bare => format!("{one}-{one}"),
            [one] => one.to_string(),
            [] => String::new(),
        });
        f.write_str(&parts.collect::<Vec<_>>().join(","))
    }
}

impl Seeds {
    pub fn list(&self) -> &[u64] {
        &self.list
    }

    /// Refuses a single seed that could have been meant as a count.
    pub fn check(&self) -> Result<(), String> {
        match self.list[..] {
            [seed @ 2..=MAX_SEEDS] if self.is_bare => Err(format!(
                "{seed} could be a count or a seed: write 1-{seed} for {seed} seeds, or {seed}-{seed} for that one alone"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_seeds() {
        let seeds = |text: &str| text.parse::<Seeds>().unwrap();
        assert_eq!(seeds("1-3,7").list(), [1, 2, 3, 7]);
        assert_eq!(seeds("0").list(), [0]);
        assert_eq!(seeds("3,2-4,3").list(), [3, 2, 4]);
        assert_eq!(
            ["1", "10", "10-10", "3,7"].map(|text| seeds(text).check().is_ok()),
            [true, false, true, true]
        );
        assert_eq!(seeds("10-10").to_string(), "10-10");
        assert_eq!("1-3,7,5,6".parse::<Seeds>().unwrap().to_string(), "1-3,7,5-6");
        for bad in ["", "a", "3-1", "1-", "1-99999999999"] {
            assert!(bad.parse::<Seeds>().is_err(), "{bad}");
        }
    }
}
