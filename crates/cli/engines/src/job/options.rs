//! The options of a job: those of a run over real sockets, and those that only a testbed has.
//!
//! Each field has a [key](super::option_files::keys) for a program's header and a `--config` file, and clap derives its flag from it.
//! The [files](super::option_files) are parsed with those same flags, so all three sources accept the same values. An option
//! that no source has set leaves the submission's default as it is.

mod limits;
mod placement;
pub(super) mod values;

use clap::builder::Resettable;
use clap::{Arg, Args};
use splay_model::quantity::positive_duration;
use splay_protocol::submission::Submission;

use self::limits::LimitOptions;
use self::placement::PlacementOptions;
use self::values::{non_empty, variable, within};
use crate::input::numbers::positive;
use crate::input::options::{Options, options};
use crate::run::spec::{RealOptions, TimeLimit};
use crate::spec::Common;

options! {
    #[derive(Debug, Clone, Args)]
    #[command(mut_args(for_a_job))]
    pub struct JobOptions {
        #[command(flatten)]
        pub common: Common,
        #[command(flatten)]
        pub real: RealOptions,
        /// Name the job [default: the file name without .lua].
        #[arg(long, value_name = "NAME", allow_hyphen_values = true, help_heading = "Run")]
        pub name: Option<String>,
        /// Describe what the job is for.
        #[arg(long, value_name = "TEXT")]
        #[arg(allow_hyphen_values = true, help_heading = "Run", hide_short_help = true)]
        pub description: Option<String>,
        /// Add an argument to `arg`, unless any follow `--`.
        #[arg(long = "argument", value_name = "ARG", help_heading = "Run", hide_short_help = true)]
        pub listed_arguments: Vec<String>,
        /// Set job.env.NAME to VALUE.
        #[arg(long = "env", value_name = "NAME=VALUE", value_parser = variable, help_heading = "Run")]
        pub environment: Vec<String>,
        /// Give the instances a shared key-value store, available through `etcd.new()` and job.etcd.
        #[arg(long, help_heading = "Run", hide_short_help = true)]
        pub etcd: bool,
        /// Keep the job running even if an error has killed every instance's main thread and the remaining
        /// threads send nothing.
        #[arg(long, help_heading = "Run", hide_short_help = true)]
        pub keep_broken: bool,
        /// Let the program require this native library (see `splay libs`).
        #[arg(long, value_name = "LIB", value_parser = non_empty)]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        pub native: Vec<String>,
        /// Drop this fraction of outgoing datagrams, from 0 to 1.
        #[arg(long, value_name = "R", value_parser = within(0.0, 1.0))]
        #[arg(help_heading = "Network", hide_short_help = true)]
        pub udp_drop_ratio: Option<f64>,
        /// The default, which overrides `public` in a header or a file.
        #[arg(long, hide = true, conflicts_with = "public")]
        pub private: bool,
        #[command(flatten, next_help_heading = "Placement")]
        pub placement: PlacementOptions,
        #[command(flatten, next_help_heading = "Limits")]
        pub limits: LimitOptions,
    }
}

/// Adapts the flags that `splay submit` shares with the other engines.
fn for_a_job(flag: Arg) -> Arg {
    match flag.get_id().as_str() {
        "size" => flag.value_parser(positive::<u32>),
        "seed" => flag.help("Seed all random choices [default: chosen by the controller]"),
        "time_limit" => flag.help("Stop after this time, such as 60s or 1m30s [default: 10000s]"),
        "ports" => flag.help("Give each instance N consecutive ports [default: 1]"),
        "slice" => flag
            .help("Kill any thread that runs this long without yielding")
            .value_parser(|text: &str| positive_duration(text).map(|limit| TimeLimit(Some(limit)))),
        // A job always has the sandbox.
        "sandbox" => flag.hide(true),
        // What they need may be in the header.
        "churn_seed" | "topology_places" => flag.requires(Resettable::Reset),
        "groups" | "list_type" | "list_size" | "faults" | "latency" | "loss" => flag.hide_short_help(true),
        "data_files" => flag.hide_short_help(false),
        "max_memory_bytes" => {
            flag.help("Limit each instance's Lua memory [default: 20MiB]").hide_short_help(false)
        }
        _ => flag,
    }
}

impl JobOptions {
    /// Takes one option from a later source.
    pub(super) fn take(&mut self, id: &str, later: &JobOptions) {
        match id {
            "environment" => self.environment.extend_from_slice(&later.environment),
            "topology" | "latency" => {
                self.reset("", "topology", later);
                self.reset("", "latency", later);
            }
            "private" | "public" => {
                self.private = later.private;
                self.real.public = later.real.public;
            }
            _ => self.reset("", id, later),
        }
    }

    /// Applies the options that only a testbed has. The job's [spec](super::spec::TestbedSpec::submission) adds the others.
    pub(super) fn apply(&self, job: &mut Submission) -> Result<(), String> {
        let JobOptions {
            common: _,
            real: _,
            name,
            description,
            listed_arguments: _,
            environment,
            etcd,
            keep_broken,
            native: _,
            udp_drop_ratio,
            private,
            placement,
            limits,
        } = self.clone();
        set(&mut job.name, name);
        set(&mut job.description, description);
        job.etcd = etcd;
        job.keep_broken = keep_broken;
        set(&mut job.limits.udp_drop_per_million, udp_drop_ratio.map(|ratio| (ratio * 1e6).round() as u32));
        job.private = private.then_some(true);

        let pairs = environment.iter().filter_map(|item| item.split_once('='));
        job.environment = pairs.map(|(name, text)| (name.to_owned(), text.to_owned())).collect();

        limits.apply(&mut job.limits);
        placement.apply(job)
    }
}

fn set<T>(field: &mut T, option: Option<T>) {
    if let Some(value) = option {
        *field = value;
    }
}
