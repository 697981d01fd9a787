//! Notices that the memory runs out, before the kernel kills the process without a message.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use splay_common::failure::{Failure, print_status};
use splay_drivers::system::memory::{available_addresses, available_memory, own_memory};
use splay_model::quantity::size_text;

/// A run stops when less than this fraction of its own memory is left, which it needs to write its results. So of several
/// processes, the largest stops first.
const RESERVE_DIVISOR: u64 = 12;

/// Heaps grow in steps of 32 MB, so a run that has made some keeps room for two.
const MIN_RESERVE_BYTES: u64 = 64 << 20;

/// No program takes new memory faster.
const MAX_BYTES_PER_SECOND: f64 = 8e9;
const MIN_INTERVAL: Duration = Duration::from_millis(2);
const MAX_INTERVAL: Duration = Duration::from_millis(200);

/// Watches the memory on an OS thread of its own. If it runs out, prints the reason and calls `stop`.
pub fn watch(stop: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    splay_runtime::memory::make_refusals_fatal();
    let guard = move || loop {
        let (used, left) = (own_memory(), available_memory().min(available_addresses()));
        let reserve = (used / RESERVE_DIVISOR).max(MIN_RESERVE_BYTES.min(used));
        let Some(room) = left.checked_sub(reserve) else {
            report(used, left);
            return stop();
        };
        std::thread::sleep(
            Duration::from_secs_f64(room as f64 / MAX_BYTES_PER_SECOND).clamp(MIN_INTERVAL, MAX_INTERVAL),
        );
    };
    let thread = std::thread::Builder::new().name("memory".to_owned()).stack_size(256 << 10);
    thread.spawn(guard).map(drop).map_err(Failure::system("monitor memory use"))
}

fn report(used: u64, left: u64) {
    let limit = getrlimit(Resource::As).current.filter(|_| available_addresses() < available_memory());
    splay_runtime::memory::record_shortage(Some(limit.unwrap_or(used + left)));
    let of_limit = limit.map_or(String::new(), |bytes| format!(" of {} MB (`ulimit -v`)", bytes / 1_000_000));
    print_status(&format!(
        "not enough memory: the run is using {}, and only {} is left{of_limit}; use fewer instances, or shorter lists (--list-type random --list-size 20)",
        size_text(used),
        size_text(left)
    ));
}
