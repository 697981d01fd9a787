//! The cost of some work: CPU time of the whole process, and real time.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

/// Mean cost of one call.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Cost {
    /// CPU time of all threads, user and system.
    pub cpu: Duration,
    /// Real time.
    pub wall: Duration,
}

/// CPU time of this process so far.
fn process_cpu() -> Duration {
    let now = clock_gettime(ClockId::ProcessCPUTime);
    let seconds = u64::try_from(now.tv_sec).expect("CPU time is never negative");
    let nanoseconds = u32::try_from(now.tv_nsec).expect("a fraction of a second fits");
    Duration::new(seconds, nanoseconds)
}

/// Runs `round` once to warm up and then `rounds` times with a `pause` before each. A round makes `calls`
/// calls. The fastest round counts, since it was disturbed least.
pub fn measure<E>(
    rounds: u32,
    calls: u32,
    pause: Duration,
    mut round: impl FnMut(u32) -> Result<(), E>,
) -> Result<Cost, E> {
    round(calls)?;
    let mut best: Option<Cost> = None;
    for _ in 0..rounds.max(1) {
        std::thread::sleep(pause);
        let (cpu, wall) = (process_cpu(), Instant::now());
        round(calls)?;
        let cost = Cost { cpu: (process_cpu() - cpu) / calls, wall: wall.elapsed() / calls };
        if best.is_none_or(|best| cost.cpu < best.cpu) {
            best = Some(cost);
        }
    }
    Ok(best.expect("at least one round was run"))
}
