//! Decides whether and when a hunt takes the verdict of `proof.judge`.
//!
//! * The first run shows whether the program has a judge. Then every run has to give a verdict.
//! * The judge ends no instance within the fault phase, and a restarted first instance judges again.
//! * The judge's `limit` begins after twice the fault phase, at most 120 s after the faults, because TCP
//!   doubles its timeout during a cut.
//! * A property that calls itself `unfinished` gets 600 s more, because the networks of a hunt are slow.
//! * Runs with twins or permanent faults have a `--judge-after` of at least 24 h, so that no verdict ends
//!   them.

use std::time::Duration;

use splay_model::quantity::duration_text;
use splay_reporters::check_results::VerdictState;

use super::TestCase;
use super::generate::active_periods;
use super::messages::RunOutcome;
use super::plan::Remarks;

/// A verdict asks all nodes, but twins may lie, and permanent faults keep some from answering. Then it is due at a time that
/// even a longer repetition of a run does not reach.
pub const NEVER: Duration = Duration::from_hours(24);

/// The time after which no fault begins or ends. Generated faults end by `until`; the user's script can last longer.
pub fn judge_after(start: &TestCase, until: Duration) -> Duration {
    let periods = |rule| active_periods(rule).take_while(|(from, _)| *from < start.limit);
    let changes = start.script.faults.iter().flat_map(periods).map(|(from, to)| to.unwrap_or(from));
    changes.fold(until, Duration::max)
}

/// Whether the first run shows that the program gives a verdict after the faults. A note tells why a judge is ignored.
pub fn is_judged(first: &RunOutcome, after: Duration, limit: Duration, remarks: &mut Remarks) -> bool {
    let (is_complete, at) = (first.found.is_none(), duration_text(after));
    let reason = match first.verdict {
        VerdictState::Absent => return false,
        _ if after >= limit => format!("the faults last until {at}; try a longer --for"),
        VerdictState::Awaited(_) if is_complete && first.now <= after => {
            format!("the application finishes before the faults end at {at}; try a shorter --for")
        }
        _ => return true,
    };
    remarks.note(&format!("the verdict is not checked: {reason}"));
    false
}
