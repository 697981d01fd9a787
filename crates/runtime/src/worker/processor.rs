//! Divides the worker's CPU time among its instances. The processor's clock takes longer to read than many runs
//! of an instance take, so runs are measured with the ordinary clock. The processor's clock then tells which part of
//! that time the thread really had a processor.

use std::time::Duration;

use super::Worker;

/// Runs are charged when they have taken this long together.
const CHARGE_AFTER: Duration = Duration::from_millis(2);

/// Runs that have not been charged yet.
#[derive(Debug, Default)]
pub(super) struct UnchargedRuns {
    /// Slot and duration.
    runs: Vec<(u32, Duration)>,
    /// Duration of all of them.
    elapsed: Duration,
    /// CPU time of the thread at the last charge.
    charged_until: Duration,
}

impl UnchargedRuns {
    fn add(&mut self, slot: u32, elapsed: Duration) {
        self.elapsed += elapsed;
        match self.runs.last_mut() {
            Some((last, before)) if *last == slot => *before += elapsed,
            _ => self.runs.push((slot, elapsed)),
        }
    }
}

impl Worker {
    /// Notes a run of an instance on a real clock.
    pub(super) fn add_run(&mut self, slot: u32, elapsed: Duration) {
        self.uncharged.add(slot, elapsed);
        if self.uncharged.elapsed >= CHARGE_AFTER {
            self.charge_runs();
        }
    }

    /// Charges the instances for their runs so far.
    pub(super) fn charge_runs(&mut self) {
        let UnchargedRuns { runs, elapsed, charged_until } = &mut self.uncharged;
        if runs.is_empty() {
            return;
        }
        let processor_time = self.driver.borrow().processor_time();
        let used = processor_time.saturating_sub(*charged_until);
        let share = used.as_secs_f64() / elapsed.as_secs_f64().max(f64::MIN_POSITIVE);
        for (slot, elapsed) in runs.drain(..) {
            if let Some(instance) = &self.slots[slot as usize].instance {
                instance.charge(elapsed.mul_f64(share.min(1.0)));
            }
        }
        *elapsed = Duration::ZERO;
        *charged_until = processor_time;
    }
}
