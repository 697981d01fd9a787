//! The arguments of `splay explore`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use splay_common::failure::Failure;
use splay_engines::sim::args::WorldArgs;
use splay_engines::sim::spec::{SearchRules, SimSpec};
use splay_model::quantity::positive_duration;

use super::shared::MAX_DEPTH;
use crate::monitor::Judgement;

const EXAMPLES: &str = "\
Examples:
  splay new paxos -t consensus
      create a small program
  splay explore paxos.lua -n 3 --depth 4
      try every ordering of the first four decisions
  splay explore paxos.lua -n 3 --budget 1h
      search as deep as possible in an hour

Whenever messages are in flight, the simulator makes a decision: deliver one of them, or fire the
next timer. The search tries every choice for a run's first decisions, and after that delivers
messages in the order they were sent. Equivalent orderings are tried only once, as are states in
which the instances expose the same values (check.expose). The search never drops or duplicates
messages, or crashes instances; use `splay hunt` for that.

Results in runs/<app>/<time>-<id>/:
  explore.json       what was covered, and the violation
  found.schedule     the decisions that lead to it, for `splay sim --schedule`
  found.rec          a recording of that run, for `splay replay`
  found.svg          the messages that caused it, as a space-time diagram

Exit status:
  0    no violation in the runs that were covered
  1    a violation was found, or an instance or a thread failed
  2    usage error
  3    the application's file is missing or unreadable
  4    the application's file is not valid Lua
  5    nothing was checked
  6    results or output cannot be written
  70   a process crashed (a bug in splay)
  130  interrupted before anything was found";

/// Try every ordering of messages and timers in a small simulation.
#[derive(Debug, Clone, Args)]
#[command(after_long_help = EXAMPLES)]
#[command(mut_arg("time_limit", |limit| limit.default_value("10s").help("Simulate this much virtual time in each run")))]
pub struct ExploreArgs {
    #[command(flatten)]
    pub world: WorldArgs,
    /// Try every ordering of up to N decisions.
    #[arg(long, value_name = "N", default_value_t = MAX_DEPTH as u16)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=MAX_DEPTH as i64), help_heading = "Search")]
    pub depth: u16,
    /// Stop after this much real time.
    #[arg(long, value_name = "TIME", value_parser = positive_duration, default_value = "1m")]
    #[arg(help_heading = "Search")]
    pub budget: Duration,
    /// Run N simulations in parallel [default: one per core].
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    #[arg(help_heading = "Search")]
    pub jobs: Option<u16>,
    /// Print the result as JSON.
    #[arg(long, help_heading = "Output")]
    pub json: bool,
}

impl ExploreArgs {
    /// The spec of one run. `schedule`: the file with its decisions.
    pub fn spec(&self, schedule: Option<PathBuf>) -> Result<SimSpec, Failure> {
        let mut spec = self.world.spec();
        spec.engine.rules = SearchRules { schedule, excuse_deadlines: true, judge_after: None };
        spec.resolve()
    }

    /// What counts as a violation.
    pub fn judgement(&self) -> Judgement {
        Judgement { check_time: self.world.common.check_time, verdict_after: None }
    }

    /// Refuses options that an exploration would ignore.
    pub fn check(&self) -> Result<(), Failure> {
        let spec = self.world.spec();
        let ignored = match () {
            () if spec.common.churn.is_some() => "--churn doesn't",
            () if spec.common.faults.is_some() => "--faults doesn't",
            () if spec.shapes_network() => "network options don't",
            () => return spec.check(),
        };
        let text = format!("{ignored} apply: an exploration decides when messages arrive (try `splay hunt`)");
        Err(Failure::Usage(text))
    }
}
