//! The record of one run, as the store keeps it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};
use splay_common::opened_files::{Variables, fingerprint};
use splay_files::staleness::ReadFiles;
use splay_machines::Grant;
use splay_model::departure::Departure;
use splay_report::checks::Checks;

use crate::file::engine::Engine;
use crate::file::metric::Metrics;

/// The row of a run, kept as `run.json` in its folder.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RunRecord {
    pub id: String,
    pub seed: u64,
    /// Name of each factor's level.
    pub levels: BTreeMap<String, String>,
    /// Exit status of the run's command.
    pub status: u8,
    /// Reason of a failure.
    pub reason: Option<String>,
    pub real_seconds: f64,
    /// Hash of the Lua files that it loaded.
    pub program: String,
    /// Hash of the recording; `None` for a run on real sockets.
    pub recording: Option<String>,
    /// Hash of the samples, and of what `math.random` gave. Earlier versions have none.
    #[serde(default)]
    pub results: Option<String>,
    /// The release that made it.
    pub version: String,
    /// The command that repeats the run.
    pub command: Vec<String>,
    /// Metrics of the run, by name.
    #[serde(deserialize_with = "with_infinity")]
    pub figures: BTreeMap<String, f64>,
    /// The names of the counts that it has. It has no value for any others.
    #[serde(default)]
    pub counted: BTreeSet<String>,
    /// See [`DEFINITIONS`].
    #[serde(default)]
    pub definitions: u32,
    /// Releases up to 0.3.0 list none.
    #[serde(default, skip_serializing_if = "ReadFiles::is_empty")]
    pub read_files: ReadFiles,
    /// See [`crate::store::provenance::Build::id`]. Releases up to 0.4.0 have none, nor any of the following fields.
    pub build: Option<String>,
    /// The hashes of the shipped files that it loaded, by their path in apps/.
    #[serde(default)]
    pub shipped: BTreeMap<String, String>,
    /// See [`crate::store::plan::PlannedRun::machines`].
    pub machines: Option<String>,
    /// What that name stood for: see [`splay_machines::Identity::resolved`]. Releases up to 0.7.0 have neither this nor a grant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resolved_machines: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grant: Option<Grant>,
    /// The machines that it really ran on.
    #[serde(default)]
    pub hosts: Vec<String>,
    /// See [`crate::store::plan::PlannedRun::mode`].
    pub mode: Option<String>,
    /// Seconds since 1970.
    #[serde(default)]
    pub finished_at: f64,
    /// The environment variables that it read.
    #[serde(default)]
    pub variables: Variables,
    /// Its notes and warnings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub departures: Vec<Departure>,
    /// Releases up to 0.7.0 store both as text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What its machines have done to it and to its earlier attempts, apart from `reason`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub troubles: Vec<String>,
    /// Its machines have left it without a result. It only documents that, and the run counts as missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_spoiled: bool,
    /// The states of its checks; `None`: they weren't recorded.
    pub checks: Option<Checks>,
    /// Its identifier implies it.
    #[serde(skip)]
    pub engine: Engine,
    /// In a plot or table by site, the record covers only the nodes of this site.
    #[serde(skip)]
    pub site: Option<String>,
    /// [`crate::report::evaluation`] keeps these here, because it replaces the `figures` with those after the warm-up.
    #[serde(skip)]
    pub whole_run: WholeRun,
}

/// The engine's metrics of a run including its warm-up, from which those after any warm-up follow.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct WholeRun {
    /// With the engine's prefix.
    pub metrics: Metrics,
    /// The cores of each group's nodes; those of the other nodes have an empty name. Only [`crate::metrics::processor`] fills it in.
    pub cores: BTreeMap<String, u32>,
}

/// JSON has no infinite numbers, so such a latency is stored as `null`.
fn with_infinity<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, f64>, D::Error> {
    let stored = BTreeMap::<String, Option<f64>>::deserialize(from)?;
    Ok(stored.into_iter().map(|(name, value)| (name, value.unwrap_or(f64::INFINITY))).collect())
}

/// Version of the definitions of metrics. The metrics of runs with an earlier version are computed again when they are read.
pub const DEFINITIONS: u32 = 6;

impl RunRecord {
    pub fn succeeded(&self) -> bool {
        self.status == 0
    }

    /// The environment variables that it read, and that this command has another value of.
    pub fn changed_variables(&self) -> impl Iterator<Item = &str> {
        let now = |name: &str| std::env::var_os(name).map(|value| fingerprint(value.as_encoded_bytes()));
        self.variables.iter().filter(move |(name, then)| now(name) != **then).map(|(name, _)| name.as_str())
    }
}
