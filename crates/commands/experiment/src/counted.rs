//! What each stored run has counted. A run that didn't count a metric has no value for it, and is left out of its means.

use std::collections::BTreeSet;

use splay_model::quantity::counted;
use splay_reporters::counted::KINDS;

use crate::drops::is_drops;
use crate::file::Experiment;
use crate::metrics::{self, ENGINE};
use crate::row::RunRecord;
use crate::traffic::{is_traffic, split_group};

impl RunRecord {
    /// Whether the run has counted one of the engine's metrics, which is named without its prefix.
    pub fn has_counted(&self, name: &str) -> bool {
        let name = split_group(name).1;
        self.counted.contains(if is_traffic(name) && name.contains(':') { KINDS } else { name })
    }
}

/// Names the counts in plots and tables that some of the runs lack.
pub fn warnings(experiment: &Experiment, records: &[RunRecord]) -> Vec<String> {
    let runs: Vec<&RunRecord> = records.iter().filter(|record| record.succeeded()).collect();
    let all = records.iter().flat_map(|record| record.figures.keys()).map(String::as_str).collect();
    let measures = metrics::measures_in(&all);
    let named = experiment.named_metrics().filter(|name| !measures.contains(name));
    let named: BTreeSet<&str> = named.map(|name| name.strip_prefix(ENGINE).unwrap_or(name)).collect();
    let mut warnings = Vec::new();
    for name in named.iter().filter(|name| is_traffic(name) || is_drops(name)) {
        let lacking = runs.iter().filter(|run| !run.has_counted(name)).count();
        if (1..runs.len()).contains(&lacking) {
            warnings.push(format!(
                "note: `{name}` has no value in {}; {}",
                counted(lacking, "run"),
                why_not(name)
            ));
        }
    }
    warnings
}

/// Why a run may lack a count.
pub fn why_not(name: &str) -> &'static str {
    if is_drops(name) {
        "real sockets can't see every cause of drops, and not every release counts them"
    } else {
        "not every release counts it"
    }
}
