//! Limits the work of a run. Work is counted in steps, so a run stops at the same point on every machine. The clock only
//! stops code whose steps are unusually slow.
//!
//! The interpreter counts down a small allowance of ticks (`c/sandbox.h`), and asks for more when it has used them up.

use std::cell::Cell;
use std::panic::resume_unwind;
use std::time::Instant;

use super::zone::Zone;
use crate::ffi::{Counters, l53_counters};

/// `L53_STEP_TICKS` in `c/sandbox.h`.
const TICKS_PER_STEP: i64 = 16;

/// Ticks between two looks at the clock.
const ALLOWANCE_TICKS: i64 = 256 * TICKS_PER_STEP;

thread_local! {
    /// The running code's ticks beyond its current allowance, and its deadline.
    static RESERVE: Cell<Option<(i64, Option<Instant>)>> = const { Cell::new(None) };
}

/// The limits of a run.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// Instructions, and other work in the same unit.
    pub steps: u64,
    pub memory_bytes: usize,
    pub deadline: Option<Instant>,
}

/// The exhausted part of a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Spent {
    Steps,
    Time,
    Memory,
}

impl Spent {
    pub fn text(self) -> &'static str {
        match self {
            Spent::Steps => "too many steps",
            Spent::Time => "took too long",
            Spent::Memory => "not enough memory",
        }
    }
}

/// Counts this thread's work until it's dropped, and then puts back the earlier counters.
pub(super) struct Meter(Counters);

pub(super) fn start(zone: &Zone, budget: Budget) -> Meter {
    assert!(!is_running(), "sandboxes don't nest");
    let (zone_base, zone_bytes) = zone.limit(budget.memory_bytes);
    let all = ticks(budget.steps);
    let ticks = all.min(ALLOWANCE_TICKS);
    RESERVE.set(Some((all - ticks, budget.deadline)));
    // SAFETY: the counters are thread-local.
    Meter(unsafe { l53_counters().replace(Counters { ticks, zone_base, zone_bytes }) })
}

impl Drop for Meter {
    fn drop(&mut self) {
        RESERVE.set(None);
        // SAFETY: the counters are thread-local.
        unsafe { l53_counters().swap(&mut self.0) };
    }
}

fn ticks(steps: u64) -> i64 {
    i64::try_from(steps).unwrap_or(i64::MAX).saturating_mul(TICKS_PER_STEP)
}

pub fn is_running() -> bool {
    RESERVE.get().is_some()
}

/// Stops the current run. Its code can't catch this.
pub fn abandon(spent: Spent) -> ! {
    resume_unwind(Box::new(spent))
}

/// Counts a native function's work, and abandons the run if that exceeds its budget.
pub fn charge(steps: usize) {
    // SAFETY: the counters are thread-local.
    let left = unsafe { &mut (*l53_counters()).ticks };
    *left -= ticks(steps as u64);
    if *left < 0 {
        l53_refill();
    }
}

#[unsafe(no_mangle)]
extern "C-unwind" fn l53_refill() {
    let (reserve, deadline) = RESERVE.get().expect("ticks only run out in a sandbox");
    // SAFETY: the counters are thread-local.
    let ticks = unsafe { &mut (*l53_counters()).ticks };
    let left = reserve + *ticks;
    if left < 0 {
        abandon(Spent::Steps);
    }
    if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
        abandon(Spent::Time);
    }
    *ticks = left.min(ALLOWANCE_TICKS);
    RESERVE.set(Some((left - *ticks, deadline)));
}
