//! Decides whether a fault or churn excuses a missed deadline. The run then goes on, because it may still violate another check.

use std::cell::Cell;
use std::time::Duration;

use splay_model::churn::NodeAction;
use splay_model::faults::Fault;
use splay_model::scenario::{RESTART_INTERVAL, ScenarioChange};
use splay_runtime::host::{CheckReport, Deadline, Event, EventKind};

use crate::driver::EPOCH;

/// The disturbances that count for one kind of deadline.
#[derive(Debug, Default)]
struct Disturbances {
    /// Number of those that last.
    active: Cell<u32>,
    /// The end of the last one.
    calm_since: Cell<Duration>,
}

impl Disturbances {
    fn begin(&self) {
        self.active.update(|active| active + 1);
    }

    fn last_until(&self, time: Duration) {
        self.calm_since.update(|since| since.max(time));
    }

    fn follow(&self, at: Duration, change: &ScenarioChange, disturbs: fn(&Fault) -> bool) {
        match change {
            ScenarioChange::FaultBegan(fault) if disturbs(fault) && fault.is_momentary() => {
                self.last_until(at + RESTART_INTERVAL);
            }
            ScenarioChange::FaultBegan(fault) if disturbs(fault) => self.begin(),
            ScenarioChange::FaultEnded(fault) if disturbs(fault) && !fault.is_momentary() => {
                self.active.update(|active| active.saturating_sub(1));
                self.last_until(at + fault.longest_delay());
            }
            ScenarioChange::Churn { event, .. } if event.action != NodeAction::Start => {
                self.last_until(at + RESTART_INTERVAL);
            }
            _ => {}
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Excuses {
    of_eventually: Disturbances,
    of_convergence: Disturbances,
}

impl Excuses {
    /// Excuses all deadlines from now on.
    pub fn begin(&self) {
        self.of_eventually.begin();
        self.of_convergence.begin();
    }

    pub fn follow(&self, at: Duration, change: &ScenarioChange) {
        self.of_eventually.follow(at, change, Fault::excuses_deadlines);
        self.of_convergence.follow(at, change, Fault::restarts_convergence);
        // The nodes of the start don't join anything.
        if matches!(change, ScenarioChange::Churn { .. }) && !at.is_zero() {
            self.of_convergence.last_until(at + RESTART_INTERVAL);
        }
    }

    /// Replaces a violation if a disturbance fell into its time.
    pub fn apply(&self, report: &mut Event) {
        let Event { at, what: EventKind::Checked { check, .. } } = report else { return };
        let CheckReport::Violated { ref name, kind, within: Some(within), .. } = **check else { return };
        let disturbances = match kind.row().deadline {
            Some(Deadline::Progress) => &self.of_eventually,
            Some(Deadline::Convergence) => &self.of_convergence,
            None => return,
        };
        if disturbances.active.get() > 0 || disturbances.calm_since.get() > at.saturating_sub(EPOCH + within)
        {
            **check = CheckReport::Excused { name: name.clone(), kind, within };
        }
    }
}
