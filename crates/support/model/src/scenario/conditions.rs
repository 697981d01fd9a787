//! The condition of a node's machine while faults affect it.

use std::time::Duration;

use crate::faults::Fault;

/// Clock, processor and disk of the machine that an instance runs on. The default is a machine without faults.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MachineConditions {
    /// Nanoseconds by which the wall clock is ahead; negative: behind.
    pub clock_ahead: i64,
    /// Share by which the wall clock runs fast, counted from the change of this value; negative: slow.
    pub clock_drift: f64,
    /// Factor on the time that computing takes.
    pub slowness: f64,
    /// Files cannot grow.
    pub disk_full: bool,
    /// Probability that reading a file fails.
    pub read_errors: f64,
    /// Probability that writing a file fails.
    pub write_errors: f64,
    /// Extra time of each access to a file; has an effect in virtual time only.
    pub disk_delay: Duration,
}

impl Default for MachineConditions {
    fn default() -> Self {
        MachineConditions {
            clock_ahead: 0,
            clock_drift: 0.0,
            slowness: 1.0,
            disk_full: false,
            read_errors: 0.0,
            write_errors: 0.0,
            disk_delay: Duration::ZERO,
        }
    }
}

impl MachineConditions {
    /// Adds the effect of a fault to those before. Faults of the network have none.
    pub(super) fn add(&mut self, fault: &Fault) {
        match *fault {
            Fault::Slow(_, times) => self.slowness *= times,
            Fault::Clock(_, ahead) => self.clock_ahead = self.clock_ahead.saturating_add(ahead),
            Fault::Drift(_, share) => self.clock_drift += share,
            Fault::FullDisk(_) => self.disk_full = true,
            Fault::ReadErrors(_, share) => self.read_errors = either(self.read_errors, share),
            Fault::WriteErrors(_, share) => self.write_errors = either(self.write_errors, share),
            Fault::SlowDisk(_, by) => self.disk_delay += by,
            _ => {}
        }
    }
}

/// Probability that at least one of two independent events happens.
fn either(a: f64, b: f64) -> f64 {
    1.0 - (1.0 - a) * (1.0 - b)
}
