//! The options of a job, as the controller receives them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use splay_model::groups::Groups;
use splay_model::processor::{Cores, MAX_CORES};
use splay_model::queues::Queues;
pub use splay_model::topology::PlaceOrder;
use splay_model::topology::{Pins, SiteNames};
use splay_model::{Limits, ListType};

/// Options of a job. Headers may use the names of the original SPLAY for the same options (`nb_splayds` for
/// `instances`, `disk_max_size` for `max_disk_bytes` ...).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Submission {
    /// Display name. If empty, the program's file name without its extension is used.
    pub name: String,
    /// Human-readable description.
    pub description: String,
    /// Number of instances; with churn, the number of lines of the trace.
    pub instances: u32,
    /// Ratio of requested to needed seats, 1 to 10. The first seats in placement order get the instances; other
    /// seats are released, or kept as spares under churn.
    pub factor: f64,
    /// Requirements for splayds.
    pub filters: Filters,
    /// Splayds (names or identifiers) that must take part.
    pub mandatory: Vec<String>,
    /// The only splayds that may take part. If empty, any splayd may.
    pub designated: Vec<String>,
    /// An earlier job. Only its splayds may take part, with the same positions where possible.
    pub same_nodes_as: Option<String>,
    /// Maximum number of instances per splayd, or 0 for one per seat.
    pub per_splayd: u32,
    /// How node lists are chosen.
    pub list_type: ListType,
    /// Maximum length of a node list, or 0 for all nodes.
    pub list_size: u32,
    /// Limits of each instance.
    pub limits: Limits,
    /// Earliest start time, in seconds since 1970. Defaults to now.
    pub scheduled_at: Option<f64>,
    /// Refuse the job if it cannot start at once, or at its scheduled time, instead of queueing it.
    pub strict: bool,
    /// Maximum time in the queue, in seconds.
    pub queue_timeout: f64,
    /// Maximum running time in seconds, after which the job is killed.
    pub max_time: f64,
    /// Seconds for `job.on_stop` hooks when instances leave or the job is killed.
    pub grace_time: f64,
    /// `arg[1]`, `arg[2]`, ...
    pub arguments: Vec<String>,
    /// `job.env`.
    pub environment: BTreeMap<String, String>,
    /// The cores, queues and sites of the nodes.
    #[serde(skip_serializing_if = "Emulation::is_default")]
    pub emulation: Emulation,
    /// Time limit for checking each history, in seconds. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_time: Option<f64>,
    /// Text of a churn trace or script.
    pub churn: Option<String>,
    /// Text of a fault script. Joins and leaves belong in `churn`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults: Option<String>,
    /// Text of a topology for the emulated network, in any format that `splay topology` reads.
    pub topology: Option<String>,
    /// Assignment of instances to the sites of the topology.
    pub topology_places: PlaceOrder,
    /// Seed for placement, node lists, churn and `math.random`. If absent, the controller picks one and reports
    /// it.
    pub seed: Option<u64>,
    /// Only appears in stored jobs that were submitted with it. A new job can't set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seeding: Option<u8>,
    /// The job gets a key store that its instances share (`job.etcd`).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub etcd: bool,
    /// Keep the job running even if all that's left is idle servers in instances whose main thread has died.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_broken: bool,
    /// Don't share the job's machines with other jobs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub exclusive: bool,
    /// Allow only the job's own instances to reach it. Defaults to true; false makes the job public.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private: Option<bool>,
}

impl Submission {
    /// Whether a new job is private. A stored job has its own field, because earlier releases had another default.
    pub fn is_private(&self) -> bool {
        self.private != Some(false)
    }

    pub fn add_groups(&mut self, groups: &Groups) {
        self.environment.extend(groups.environment());
        self.emulation.group_cores.extend(groups.cores());
    }
}

/// The settings that shape a job's nodes and links, besides its topology.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Emulation {
    /// Modelled cores of each node whose group sets none. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cores: Option<u32>,
    /// Modelled cores of each member, by group.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub group_cores: BTreeMap<String, u32>,
    /// Length in packets of the queue in front of a limited link, where the topology sets none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<u32>,
    /// How flows share a limited link.
    pub queueing: Queueing,
    /// The sites that each pinned group's members take in turn, numbered from 0.
    #[serde(skip_serializing_if = "Pins::is_empty")]
    pub pins: Pins,
    /// Names of the topology's sites. Without them, programs see the sites' numbers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site_names: Option<SiteNames>,
}

/// How flows share a limited link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Queueing {
    /// Each flow has its own queue, and they take turns.
    #[default]
    Fair,
    /// All flows share one queue.
    Fifo,
}

impl Emulation {
    pub fn is_default(&self) -> bool {
        *self == Emulation::default()
    }

    /// Fails if a number is out of range. The pins can only be [checked](Pins::check) against a topology.
    pub fn check(&self) -> Result<(), String> {
        for cores in self.cores.iter().chain(self.group_cores.values()) {
            if !(1..=MAX_CORES).contains(cores) {
                return Err(format!("a node must have between 1 and {MAX_CORES} cores, not {cores}"));
            }
        }
        if self.queue == Some(0) {
            return Err("a queue must have room for at least 1 packet".to_owned());
        }
        Ok(())
    }

    pub fn node_cores(&self) -> Cores {
        Cores { of_all: self.cores, of_groups: self.group_cores.clone().into_iter().collect() }
    }

    pub fn queues(&self) -> Queues {
        Queues { packets: self.queue, is_fifo: self.queueing == Queueing::Fifo }
    }

    pub fn set_queues(&mut self, queues: Queues) {
        self.queue = queues.packets;
        self.queueing = if queues.is_fifo { Queueing::Fifo } else { Queueing::Fair };
    }
}

/// Path of the topology among a job's files.
pub const TOPOLOGY_FILE: &str = ".topology";

/// Path of the fault script among a job's files.
pub const FAULTS_FILE: &str = ".faults";

/// Path of the churn among a job's files. Node lists and the random targets of faults depend on it.
pub const CHURN_FILE: &str = ".churn";

/// Splayds with the same value of this label share a physical machine.
pub const HOST_LABEL: &str = "host";

impl Default for Submission {
    fn default() -> Self {
        Submission {
            name: String::new(),
            description: String::new(),
            instances: 1,
            factor: 1.25,
            filters: Filters::default(),
            mandatory: Vec::new(),
            designated: Vec::new(),
            same_nodes_as: None,
            per_splayd: 0,
            list_type: ListType::Head,
            list_size: 0,
            limits: Limits::default(),
            scheduled_at: None,
            strict: false,
            queue_timeout: 3600.0,
            max_time: 10_000.0,
            grace_time: 5.0,
            arguments: Vec::new(),
            environment: BTreeMap::new(),
            emulation: Emulation::default(),
            check_time: None,
            churn: None,
            faults: None,
            topology: None,
            topology_places: PlaceOrder::Auto,
            seed: None,
            seeding: None,
            etcd: false,
            keep_broken: false,
            exclusive: false,
            private: None,
        }
    }
}

/// Requirements for a job's splayds. Absent and empty fields are ignored.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(default, deny_unknown_fields)]
pub struct Filters {
    /// Maximum 5-minute load average.
    pub max_load: Option<f64>,
    /// Minimum machine uptime in seconds.
    pub min_uptime: Option<f64>,
    /// Minimum free memory in bytes.
    pub min_free_memory_bytes: Option<u64>,
    /// Exact version of splayd.
    pub splayd_version: Option<String>,
    /// Required labels: `rack=3`, or `gpu` with any value.
    pub labels: Vec<String>,
    /// Address or name patterns, at least one of which must match; `*` is a wildcard.
    pub hosts: Vec<String>,
    /// Two-letter country codes, or continents: `africa`, `asia`, `europe` ... Continents are spelt out
    /// because their two-letter codes would clash with country codes.
    pub countries: Vec<String>,
    /// Maximum distance from a geographic location.
    pub near: Option<Near>,
}

/// A circular geographic area.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Near {
    /// Degrees, north positive.
    pub latitude: f64,
    /// Degrees, east positive.
    pub longitude: f64,
    /// Radius in kilometres (great circle).
    pub distance: f64,
}
