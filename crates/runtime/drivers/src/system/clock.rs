//! The time of day in a process that takes measurements.
//!
//! NTP, a hypervisor or the user can step the system's clock at any moment, which would distort latencies and reorder histories.
//! So such a process reads the system's clock once, and counts on from there with the monotonic clock. Processes that share this
//! *origin* agree exactly.

use std::sync::OnceLock;
use std::time::{Duration, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};

/// The microseconds since 1970 at which the monotonic clock was zero.
static ORIGIN_US: OnceLock<i64> = OnceLock::new();

fn read(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().unwrap_or_default()
}

fn system_time() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// How many microseconds a clock is ahead of `base`. Being preempted between two readings can only lower the result.
fn lead_us(clock: impl Fn() -> Duration, base: ClockId) -> i64 {
    let lead = || clock().as_micros() as i64 - read(base).as_micros() as i64;
    lead().max(lead()).max(lead())
}

/// Makes [`now`] ignore all later steps of the system's clock, and returns the origin.
pub fn make_steady() -> i64 {
    *ORIGIN_US.get_or_init(|| lead_us(system_time, ClockId::Monotonic))
}

/// Like [`make_steady`], with the origin of another process on this machine.
pub fn adopt_origin(origin_us: i64) {
    ORIGIN_US.set(origin_us).expect("a process chooses its origin once");
}

/// The time since 1970.
pub fn now() -> Duration {
    let Some(&origin_us) = ORIGIN_US.get() else { return system_time() };
    let nanoseconds = read(ClockId::Monotonic).as_nanos() as u64;
    Duration::from_nanos(nanoseconds.saturating_add_signed(origin_us.saturating_mul(1000)))
}

/// How many microseconds the system's clock is ahead of [`now`].
pub fn ignored_steps_us() -> i64 {
    ORIGIN_US.get().map_or(0, |origin_us| lead_us(system_time, ClockId::Monotonic) - origin_us)
}

/// The microseconds for which this machine has been suspended since it booted. The monotonic clock leaves them out.
pub fn suspended_us() -> i64 {
    lead_us(|| read(ClockId::Boottime), ClockId::Monotonic)
}

/// The microseconds since this machine booted, including suspensions.
pub fn uptime_us() -> u64 {
    read(ClockId::Boottime).as_micros() as u64
}

/// When this machine booted according to the system's clock, in microseconds since 1970.
pub fn boot_time_us() -> i64 {
    lead_us(system_time, ClockId::Boottime)
}
