//! The arguments of `splay explore`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use splay_engines::failure::Failure;
use splay_engines::sim::args::{SimArgs, WorldArgs};
use splay_model::quantity::positive_duration;

use super::shared::MAX_DEPTH;
use crate::hunt::monitor::Judgement;

const EXAMPLES: &str = "\
Examples:
  splay explore lock.lua -n 3
      every order of messages and timers, deeper and deeper, for a minute
  splay explore lock.lua -n 3 --depth 12 --budget 1h
      until every order of the first 12 decisions is covered
  splay explore queue.lua -n 2 --for 3s -- clients=1
      three seconds of virtual time with one client: small programs are covered completely

A decision is due when messages are under way: which one arrives next, or does time pass first, until the
next timer of a program? All answers are tried for the first decisions of a run. Later ones follow the
order of sending. Orders that no instance can tell apart are tried once, and so are states that are equal
in all that programs expose (check.expose). Messages are neither lost nor duplicated, and no instance
crashes: see `splay hunt` for that.

Results in runs/<app>/<time>-<id>/:
  explore.json       what was covered, and the violation
  found.schedule     the decisions that lead to it, for `splay sim --schedule`
  found.svg          the last messages before it, as a space-time diagram

Exit status:
  0    no violation in what was covered
  1    a violation was found
  2    the command line is wrong
  3    the application's file is missing or unreadable
  4    the application's file is not valid Lua
  5    nothing was checked
  6    results or output cannot be written
  70   a process broke down (a bug in splay)
  130  interrupted before anything was found";

/// Try every order of messages and timers in a small simulation.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
pub struct ExploreArgs {
    #[command(flatten)]
    pub world: WorldArgs,
    /// Virtual time of each run.
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration, default_value = "10s")]
    pub time_limit: Duration,
    /// Greatest number of decisions that are tried in every way.
    #[arg(long, value_name = "N", default_value_t = MAX_DEPTH as u16)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=MAX_DEPTH as i64))]
    pub depth: u16,
    /// Real time after which the exploration ends.
    #[arg(long, value_name = "TIME", value_parser = positive_duration, default_value = "1m")]
    pub budget: Duration,
    /// Count an instance that fails, or a thread that dies of an error, as a violation.
    #[arg(long)]
    pub failures: bool,
    /// Processes that run simulations [default: one for each core].
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// Print the result as JSON.
    #[arg(long)]
    pub json: bool,
}

impl ExploreArgs {
    /// The arguments of one run. `schedule`: the file with its decisions.
    pub fn simulation(&self, schedule: Option<PathBuf>) -> SimArgs {
        SimArgs { schedule, ..SimArgs::quiet(self.world.clone(), self.time_limit) }
    }

    /// What counts as a violation.
    pub fn judgement(&self) -> Judgement {
        Judgement { failures: self.failures, check_time: self.world.results.check_time, verdict_after: None }
    }

    /// Refuses options that an exploration would ignore.
    pub fn check(&self) -> Result<(), Failure> {
        let scenario = &self.world.scenario;
        let ignored = match () {
            () if scenario.churn.churn.is_some() => "--churn does",
            () if scenario.faults.is_some() => "--faults does",
            () if !self.world.network.is_default() => "options of the network do",
            () => return Ok(()),
        };
        let text =
            format!("{ignored} not apply: an exploration decides when messages arrive (try `splay hunt`)");
        Err(Failure::Usage(text))
    }
}
