//! What each stored run has counted. A run that didn't count a metric has no value for it.

use splay_reporters::counted::KINDS;

use crate::file::metric::{EngineMetric, names_engine_metric, split_group};
use crate::metrics::row::RunRecord;

impl RunRecord {
    /// Whether the run has counted one of the engine's metrics, which is named without its prefix.
    pub fn has_counted(&self, name: &str) -> bool {
        let name = split_group(name).1;
        self.counted.contains(if names_engine_metric(name, EngineMetric::is_of_kind) { KINDS } else { name })
    }
}

/// Why a run may lack a count.
pub fn why_not(name: &str) -> &'static str {
    if names_engine_metric(name, EngineMetric::is_drops) {
        "real sockets can't see every cause of drops, and not every release counts them"
    } else {
        "not every release counts it"
    }
}
