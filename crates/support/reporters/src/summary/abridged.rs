//! The shorter summary.json that experiments of releases 0.3.0 and 0.4.0 wrote for a testbed's job.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::IgnoredAny;
use splay_report::MessageCounts;

use super::{GroupTotals, Summary};

/// Unknown fields are refused, so that a damaged summary of the usual kind can't pass for one of these.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AbridgedSummary {
    instances: u32,
    machines: Option<BTreeSet<String>>,
    mean_live: Option<f64>,
    groups: Option<BTreeMap<String, GroupTotals>>,
    messages: Option<BTreeMap<String, MessageCounts>>,
    /// `None`: the job never ended, so its run has failed.
    duration_seconds: Option<f64>,
    usage: Totals,
    /// The run's table of instances has the same rows.
    #[serde(rename = "per_instance")]
    _rows: IgnoredAny,
}

#[derive(Deserialize)]
struct Totals {
    sent_bytes: u64,
    calls_made: u64,
}

/// The fields that experiments compute metrics from. All others are empty.
impl From<AbridgedSummary> for Summary {
    fn from(job: AbridgedSummary) -> Summary {
        let mut summary = Summary {
            instances: job.instances,
            machines: job.machines,
            mean_live: job.mean_live,
            groups: job.groups.unwrap_or_default(),
            messages: job.messages,
            duration_seconds: job.duration_seconds.unwrap_or(0.0),
            ..Summary::default()
        };
        summary.usage.fields.sent_bytes = job.usage.sent_bytes;
        summary.usage.fields.calls_made = job.usage.calls_made;
        summary
    }
}
