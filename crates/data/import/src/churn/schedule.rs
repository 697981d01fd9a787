//! The churn schedule of a job. The controller carries it out, and `splay` finds in it the events that the controller reports.

use splay_model::churn::{ChurnSchedule, ExpandOptions, expand};
use splay_model::script::{Script, SourceError};
use splay_model::seed::Seed;

use super::trace;
use crate::text::decode_lossy;

/// Parses and expands the churn of a submission.
pub fn expand_schedule(churn: &str, seed: Seed) -> Result<ChurnSchedule, String> {
    // A client of the API can send a file as it is, with a byte order mark.
    let churn = &*decode_lossy(churn.as_bytes());
    let wrong = |error: SourceError| format!("churn {error}");
    if trace::is_trace(churn) {
        return Ok(trace::parse(churn).map_err(wrong)?.schedule());
    }
    let script = Script::parse(churn).map_err(wrong)?;
    if let Some(rule) = script.faults.first() {
        let error = rule.span.error(format!("{}: give a job's faults with --faults", rule.fault.name()));
        return Err(wrong(error));
    }
    let settings = ExpandOptions { seed: script.seed.or(Some(seed.number)), ..ExpandOptions::default() };
    Ok(expand(&script, &settings).map_err(wrong)?.trace.schedule())
}
