//! Notices that this whole process has stood still, as when Slurm suspends a job, a virtual machine is paused or a laptop sleeps.
//!
//! Timers that expire meanwhile fire late, so latencies grow and deadlines pass through no fault of the program. A thread that does
//! nothing else calls [`tick`] several times a second, and a long gap between two ticks is a stall. A busy machine doesn't cause
//! one, because the kernel runs a thread that has slept ahead of those that compute.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splay_model::departure::{Cause, Departure, DepartureKind};

use super::clock;

/// Even under heavy load, a sleeping thread wakes up several times faster than this.
const MIN_STALL: Duration = Duration::from_millis(1500);

pub const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// `None`: the run hasn't begun.
static GAPS: Mutex<Option<Gaps>> = Mutex::new(None);

struct Gaps {
    last_tick: Duration,
    longest: Duration,
}

impl Gaps {
    fn tick(&mut self, now: Duration) {
        self.longest = self.longest.max(now.saturating_sub(self.last_tick));
        self.last_tick = now;
    }

    fn take_stall(&mut self, now: Duration) -> Option<Duration> {
        // A run that was due to end during the stall can do so before the ticking thread has woken up.
        self.tick(now);
        let longest = std::mem::take(&mut self.longest);
        if longest >= MIN_STALL { Some(longest) } else { None }
    }
}

fn gaps() -> MutexGuard<'static, Option<Gaps>> {
    GAPS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Unlike `Instant`, this clock keeps running while the machine sleeps.
fn now() -> Duration {
    Duration::from_micros(clock::uptime_us())
}

/// Stalls count from the first call on. Some thread has to call [`tick`] at every [`TICK_INTERVAL`].
pub fn begin() {
    gaps().get_or_insert_with(|| Gaps { last_tick: now(), longest: Duration::ZERO });
}

pub fn tick() {
    if let Some(gaps) = gaps().as_mut() {
        gaps.tick(now());
    }
}

/// The longest stall since the last call. `machine` is this machine's name, if the run has several.
pub fn take_departure(machine: Option<&str>) -> Option<Departure> {
    let seconds = gaps().as_mut()?.take_stall(now())?.as_secs_f64();
    let text = format!("{} was suspended or stalled for {seconds:.1} s", machine.unwrap_or("the machine"));
    let departure = Departure::flaw(Cause::Machine, text).of_kind(DepartureKind::Disturbance);
    Some(Departure { machine: machine.map(str::to_owned), ..departure })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_do_not_add_up_to_a_stall_and_one_at_the_very_end_counts() {
        let seconds = Duration::from_secs;
        let mut gaps = Gaps { last_tick: seconds(0), longest: Duration::ZERO };
        for second in 1..=60 {
            gaps.tick(seconds(second));
        }
        assert_eq!(gaps.take_stall(seconds(60)), None);
        assert_eq!(gaps.take_stall(seconds(69)), Some(seconds(9)));
        assert_eq!(gaps.take_stall(seconds(70)), None);
    }
}
