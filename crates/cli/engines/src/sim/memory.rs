//! Finds out before virtual time begins whether the instances of a simulation fit into the memory.

use rustix::process::{Resource, getrlimit};
use splay_common::failure::Failure;
use splay_drivers::system::memory::{Memory, available_memory, own_memory};
use splay_model::quantity::size_text;
use splay_runtime::vm::LOW_GARBAGE_PERCENT;

/// Memory of an instance whose program does nothing.
const LEAST_INSTANCE_BYTES: u64 = 900;

/// A forecast needs this much growth, because memory comes in large pieces ...
const STEP_BYTES: u64 = 32 << 20;

/// ... and this many instances, because single ones can be special.
const STEP_INSTANCES: u32 = 100;

/// With more memory, the largest run that fits has so much live data that it gets the least garbage anyway.
const SCARCE_BYTES: u64 = 2 << 30;

/// The default of `--garbage`, if this process has no memory to spare for speed.
pub fn garbage_if_scarce() -> Option<u32> {
    let of_machine = Memory::of_process().map_or(u64::MAX, |memory| memory.total);
    let limit = getrlimit(Resource::As).current.unwrap_or(u64::MAX);
    if of_machine.min(limit) < SCARCE_BYTES { Some(LOW_GARBAGE_PERCENT) } else { None }
}

/// Checks that the instances can fit at all.
pub fn check_least(instances: u32) -> Result<(), Failure> {
    check(instances, u64::from(instances) * LEAST_INSTANCE_BYTES, 0)
}

fn check(instances: u32, more_bytes: u64, used_bytes: u64) -> Result<(), Failure> {
    let limit = getrlimit(Resource::As).current.unwrap_or(u64::MAX);
    let available = available_memory().min(limit.saturating_sub(used_bytes));
    // Without /proc, nothing is known.
    if more_bytes <= available || own_memory() == 0 {
        return Ok(());
    }
    Err(Failure::Memory {
        instances,
        needed: size_text(used_bytes + more_bytes),
        available: size_text(used_bytes + available),
    })
}

/// Extrapolates the memory that the instances take while they start.
pub struct MemoryForecast {
    instances: u32,
    /// Started instances and memory in bytes at the last forecast.
    last: (u32, u64),
    next_reading: u32,
    has_failed: bool,
}

impl MemoryForecast {
    pub fn new(instances: u32) -> MemoryForecast {
        MemoryForecast { instances, last: (0, own_memory()), next_reading: STEP_INSTANCES, has_failed: false }
    }

    /// Takes the number of instances that have yet to start. Fails if two forecasts in a row exceed the memory.
    pub fn update(&mut self, waiting: u32) -> Result<(), Failure> {
        let started = self.instances.saturating_sub(waiting);
        if started < self.next_reading {
            return Ok(());
        }
        self.next_reading = started + STEP_INSTANCES.max(started / 16);
        let used = own_memory();
        if used < self.last.1 + STEP_BYTES {
            return Ok(());
        }
        let (earlier, earlier_used) = std::mem::replace(&mut self.last, (started, used));
        let each = (used - earlier_used) / u64::from(started - earlier);
        let forecast = check(self.instances, each * u64::from(waiting), used);
        if std::mem::replace(&mut self.has_failed, forecast.is_err()) { forecast } else { Ok(()) }
    }
}
