//! Finds the instances that were due, but that the time limit has overtaken. Real instances start one after another, so a short run of
//! many nodes can end as a run of far fewer.

use std::time::Duration;

use splay_model::churn::ChurnTrace;
use splay_model::departure::{Cause, Departure};
use splay_report::event::StopCause;
use splay_reporters::run_state::RunState;

/// A node that churn starts this close to the limit may miss it on any machine.
const START_TIME: Duration = Duration::from_millis(100);

pub fn flaw(state: &RunState, churn: Option<&ChurnTrace>, limit: Option<Duration>) -> Option<Departure> {
    if state.cause() != Some(StopCause::TimeLimit) {
        return None;
    }
    let limit = limit?;
    let is_due = |instance: u32| {
        let Some(trace) = churn else { return true };
        let first = trace.lines().get(instance as usize - 1).and_then(|sessions| sessions.first());
        first.is_some_and(|session| session.start.is_zero() || session.start + START_TIME < limit)
    };
    let due = || state.instances().filter(|(instance, _)| is_due(*instance));
    let unstarted = due().filter(|(_, entry)| entry.starts == 0).count();
    if unstarted == 0 {
        return None;
    }
    let text = format!(
        "{unstarted} of the {} instances that were due hadn't started when the time was up; use a longer --for, or fewer instances",
        due().count()
    );
    Some(Departure::flaw(Cause::Request, text))
}
