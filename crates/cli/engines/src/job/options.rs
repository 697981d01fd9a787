//! The options of a job, each declared once as a field.
//!
//! A field's name is its key in a program's header and in a `--config` file, and clap derives its flag, help and parser from it.
//! The [files](super::option_files) are parsed with those same flags, so all three sources accept the same values. An option
//! that no source has set leaves the submission's default as it is.

mod limits;
mod placement;
pub(super) mod values;

use std::time::Duration;

use clap::Args;
use splay_model::ListType;
use splay_model::groups::Group;
use splay_model::processor::cores;
use splay_model::quantity::{duration, positive_duration};
use splay_model::queues::{Queues, is_fifo, queue_length};
use splay_protocol::submission::{PlaceOrder, Submission};

use self::limits::LimitOptions;
use self::placement::PlacementOptions;
use self::values::{
    discipline, latency, list_type, non_empty, place_order, positive, variable, whole, within,
};
use crate::input::options::{Options, options};

options! {
    #[derive(Debug, Clone, Default, Args)]
    pub struct JobOptions {
        /// Start N instances [default: 1, or the number that the churn schedule requires].
        #[arg(long, value_name = "N", value_parser = positive::<u32>, short = 'n', help_heading = "Run")]
        pub instances: Option<u32>,
        /// Name the job [default: the file name without .lua].
        #[arg(long, value_name = "NAME", allow_hyphen_values = true, help_heading = "Run")]
        pub name: Option<String>,
        /// Describe what the job is for.
        #[arg(long, value_name = "TEXT")]
        #[arg(allow_hyphen_values = true, help_heading = "Run", hide_short_help = true)]
        pub description: Option<String>,
        /// Add an argument to `arg`, ahead of any that follow `--`.
        #[arg(long = "argument", value_name = "ARG", help_heading = "Run", hide_short_help = true)]
        pub arguments: Vec<String>,
        /// Set job.env.NAME to VALUE.
        #[arg(long = "env", value_name = "NAME=VALUE", value_parser = variable, help_heading = "Run")]
        pub environment: Vec<String>,
        /// Set the random seed for placement, node lists, churn and math.random [default: chosen by the
        /// controller].
        #[arg(long, value_name = "S", value_parser = whole::<u64>, help_heading = "Run")]
        pub seed: Option<u64>,
        /// Give the instances a shared key-value store, available through `etcd.new()` and job.etcd.
        #[arg(long, help_heading = "Run", hide_short_help = true)]
        pub etcd: bool,
        /// Stop the job once it has run this long [default: 10000s].
        #[arg(long = "for", value_name = "TIME", value_parser = positive_duration, help_heading = "Run")]
        pub max_time: Option<Duration>,
        /// Keep the job running even if an error has killed every instance's main thread and the remaining
        /// threads send nothing.
        #[arg(long, help_heading = "Run", hide_short_help = true)]
        pub keep_broken: bool,
        /// Set how long job.on_stop may run when the job is killed [default: 5s].
        #[arg(long = "grace", value_name = "TIME", value_parser = duration)]
        #[arg(help_heading = "Run", hide_short_help = true)]
        pub grace_time: Option<Duration>,
        /// Fill each node list with the job's first nodes (head) or a random sample (random).
        #[arg(long, value_name = "TYPE", value_parser = list_type)]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        pub list_type: Option<ListType>,
        /// Limit each instance's node list to K nodes; needs --list-type [default: all].
        #[arg(long, value_name = "K", value_parser = whole::<u32>)]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        pub list_size: Option<u32>,
        /// Divide the instances into groups, such as replicas=4,clients=600 or attackers=20%.
        #[arg(long, value_name = "NAME=SIZE")]
        #[arg(value_delimiter = ',', help_heading = "Instances", hide_short_help = true)]
        pub groups: Vec<Group>,
        /// Give each instance N modelled cores for `cpu.spend` [default: 1].
        #[arg(long, value_name = "N", value_parser = cores)]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        pub cores: Option<u32>,
        /// Let the program require this native library (see `splay libs`).
        #[arg(long, value_name = "LIB", value_parser = non_empty)]
        #[arg(help_heading = "Instances", hide_short_help = true)]
        pub native: Vec<String>,
        /// Start and stop instances using a trace or script.
        #[arg(long, value_name = "FILE", value_parser = non_empty)]
        #[arg(allow_hyphen_values = true, help_heading = "Faults")]
        pub churn: Option<String>,
        /// Inject the faults in this script; repeatable.
        #[arg(long, value_name = "FILE", value_parser = non_empty)]
        #[arg(allow_hyphen_values = true, help_heading = "Faults", hide_short_help = true)]
        pub faults: Option<String>,
        /// Emulate a topology file, or a spec such as star:latency=20ms.
        #[arg(long, value_name = "FILE|SPEC", value_parser = non_empty)]
        #[arg(allow_hyphen_values = true, help_heading = "Network")]
        pub topology: Option<String>,
        /// Add this one-way latency to every packet, instead of using a topology.
        #[arg(long, value_name = "TIME", value_parser = latency)]
        #[arg(conflicts_with = "topology", help_heading = "Network", hide_short_help = true)]
        pub latency: Option<String>,
        /// Assign instances to sites as in a simulation (auto), in order (ordered), or always randomly
        /// (shuffled) [default: auto].
        #[arg(long, value_name = "ORDER", value_parser = place_order)]
        #[arg(help_heading = "Network", hide_short_help = true)]
        pub topology_places: Option<PlaceOrder>,
        /// Queue length at each bandwidth-limited link [default: 100]. TCP and fifo queues default to 1000.
        #[arg(long, value_name = "PACKETS", value_parser = queue_length)]
        #[arg(help_heading = "Network", hide_short_help = true)]
        pub queue: Option<u32>,
        /// Queueing discipline at bandwidth-limited links: fair or fifo [default: fair].
        #[arg(long, value_name = "ORDER", value_parser = discipline)]
        #[arg(help_heading = "Network", hide_short_help = true)]
        pub queueing: Option<String>,
        /// Give each instance N consecutive ports [default: 1].
        #[arg(long, value_name = "N", value_parser = positive::<u16>)]
        #[arg(help_heading = "Network", hide_short_help = true)]
        pub ports: Option<u16>,
        /// Drop this fraction of outgoing datagrams, from 0 to 1.
        #[arg(long, value_name = "R", value_parser = within(0.0, 1.0))]
        #[arg(help_heading = "Network", hide_short_help = true)]
        pub udp_drop_ratio: Option<f64>,
        /// The default, which overrides `public` in a header or a file.
        #[arg(long, hide = true)]
        pub private: bool,
        /// Let other jobs and programs reach the job's ports.
        #[arg(long, conflicts_with = "private", help_heading = "Network")]
        pub public: bool,
        #[command(flatten, next_help_heading = "Placement")]
        pub placement: PlacementOptions,
        #[command(flatten, next_help_heading = "Limits")]
        pub limits: LimitOptions,
    }
}

impl JobOptions {
    /// Takes one option from a later source.
    pub(super) fn take(&mut self, id: &str, later: &JobOptions) {
        match id {
            "environment" => self.environment.extend_from_slice(&later.environment),
            "topology" | "latency" => {
                self.topology.clone_from(&later.topology);
                self.latency.clone_from(&later.latency);
            }
            "private" | "public" => {
                self.private = later.private;
                self.public = later.public;
            }
            _ => self.reset("", id, later),
        }
    }

    /// Applies the options to a submission's defaults, except for those that need files or the number of nodes.
    pub(super) fn apply(&self, job: &mut Submission) -> Result<(), String> {
        let JobOptions {
            instances,
            name,
            description,
            arguments,
            environment,
            seed,
            etcd,
            max_time,
            keep_broken,
            grace_time,
            list_type,
            list_size,
            groups: _,
            cores,
            native: _,
            churn: _,
            faults: _,
            topology: _,
            latency: _,
            topology_places,
            queue,
            queueing,
            ports,
            udp_drop_ratio,
            private,
            public,
            placement,
            limits,
        } = self.clone();
        set(&mut job.instances, instances);
        set(&mut job.name, name);
        set(&mut job.description, description);
        job.arguments = arguments;
        job.seed = seed;
        job.etcd = etcd;
        set(&mut job.max_time, max_time.map(|time| time.as_secs_f64()));
        job.keep_broken = keep_broken;
        set(&mut job.grace_time, grace_time.map(|time| time.as_secs_f64()));
        set(&mut job.list_type, list_type);
        set(&mut job.list_size, list_size);
        set(&mut job.topology_places, topology_places);
        set(&mut job.limits.ports, ports);
        set(&mut job.limits.udp_drop_per_million, udp_drop_ratio.map(|ratio| (ratio * 1e6).round() as u32));
        if private || public {
            job.private = Some(private);
        }

        let pairs = environment.iter().filter_map(|item| item.split_once('='));
        job.environment = pairs.map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
        job.emulation.cores = cores;
        job.emulation
            .set_queues(Queues { packets: queue, is_fifo: queueing.as_deref().map_or(Ok(false), is_fifo)? });

        limits.apply(&mut job.limits);
        placement.apply(job)
    }
}

fn set<T>(field: &mut T, option: Option<T>) {
    if let Some(value) = option {
        *field = value;
    }
}
