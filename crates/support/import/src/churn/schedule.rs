//! The churn schedule of a job. The controller carries it out, and `splay` finds in it the events that the controller reports.

use splay_model::churn::{ChurnSchedule, ChurnTrace, ExpandOptions, expand};
use splay_model::script::{ChurnRule, Script, SourceError};
use splay_model::seed::Seed;

use super::trace;
use crate::text::decode_lossy;

/// The expanded churn of a submission.
#[derive(Debug)]
pub struct JobChurn {
    pub schedule: ChurnSchedule,
    /// Empty for a trace.
    pub rules: Vec<ChurnRule>,
    /// The first rule whose amount rounds to no nodes.
    pub empty_rule: Option<SourceError>,
}

impl JobChurn {
    /// Parses and expands churn. If it evidently has more than `max_nodes` nodes, it's refused before that.
    pub fn expand(churn: &str, seed: Seed, max_nodes: Option<u32>) -> Result<JobChurn, SourceError> {
        // A client of the API can send a file as it is, with a byte order mark.
        let churn = &*decode_lossy(churn.as_bytes());
        if trace::is_trace(churn) {
            if let Some(most) = max_nodes {
                ChurnTrace::check_nodes(churn, most)?;
            }
            return Ok(JobChurn {
                schedule: trace::parse(churn)?.schedule(),
                rules: Vec::new(),
                empty_rule: None,
            });
        }
        let script = Script::parse(churn)?;
        if let Some(rule) = script.faults.first() {
            return Err(rule.span.error(format!("{}: give a job's faults with --faults", rule.fault.name())));
        }
        let seed = script.seed.or(Some(seed.number));
        let expanded = expand(&script, &ExpandOptions { seed, max_nodes, ..ExpandOptions::default() })?;
        Ok(JobChurn {
            schedule: expanded.trace.schedule(),
            rules: script.churn,
            empty_rule: expanded.empty_rule,
        })
    }
}

/// The schedule of a job that the controller has accepted.
pub fn expand_schedule(churn: &str, seed: Seed) -> Result<ChurnSchedule, String> {
    let expanded = JobChurn::expand(churn, seed, None).map_err(|error| format!("churn {error}"))?;
    Ok(expanded.schedule)
}
