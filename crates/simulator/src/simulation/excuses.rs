//! Decides whether a fault excuses a missed deadline of `check.eventually`. The run then goes on, because it may still violate
//! another check.

use std::cell::Cell;
use std::time::Duration;

use splay_model::scenario::{RESTART_INTERVAL, ScenarioChange};
use splay_runtime::host::{CheckReport, Report, VERDICT};

use crate::driver::EPOCH;

#[derive(Debug, Default)]
pub(super) struct Excuses {
    /// Number of disturbances that last.
    active: Cell<u32>,
    /// The end of the last one.
    calm_since: Cell<Duration>,
}

impl Excuses {
    /// Notes a disturbance that lasts.
    pub fn begin(&self) {
        self.active.update(|active| active + 1);
    }

    pub fn follow(&self, at: Duration, change: &ScenarioChange) {
        match change {
            ScenarioChange::FaultBegan(fault) if fault.excuses_deadlines() && fault.is_momentary() => {
                self.calm_since.set(at + RESTART_INTERVAL);
            }
            ScenarioChange::FaultBegan(fault) if fault.excuses_deadlines() => self.begin(),
            ScenarioChange::FaultEnded(fault) if fault.excuses_deadlines() && !fault.is_momentary() => {
                self.active.update(|active| active.saturating_sub(1));
                self.calm_since.update(|since| since.max(at + fault.longest_delay()));
            }
            _ => {}
        }
    }

    /// Replaces a violation if a disturbance fell into its time.
    pub fn apply(&self, report: &mut Report) {
        if let Report::Check { at, check, .. } = report
            && let CheckReport::Violated { ref name, within: Some(within), global, .. } = **check
            && name != VERDICT
            && (self.active.get() > 0 || self.calm_since.get() > at.saturating_sub(EPOCH + within))
        {
            **check = CheckReport::Excused { within, global };
        }
    }
}
