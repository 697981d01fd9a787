//! How long an OS thread has computed, read by another one. Limits on computing count CPU time: on a busy
//! machine the clock of the wall goes on while the thread waits for a core.

use std::time::{Duration, Instant};

/// A run counts as too long after this many times its limit by the wall clock, even if it has not computed: native
/// code can also wait forever.
const WAITING_FACTOR: u32 = 10;

/// Processor clock of a thread of this process.
#[derive(Debug, Clone, Copy)]
pub struct ThreadClock(libc::clockid_t);

/// Reading of a [`ThreadClock`], and the time at which it was taken.
#[derive(Debug, Clone, Copy)]
pub struct ThreadMoment {
    at: Instant,
    /// `None`: the thread has ended.
    computed: Option<Duration>,
}

impl ThreadClock {
    /// Clock of the calling thread.
    pub fn current() -> ThreadClock {
        ThreadClock::of(rustix::thread::gettid().as_raw_pid())
    }

    /// Clock of the thread with this identifier in the kernel.
    pub fn of(kernel_id: i32) -> ThreadClock {
        /// Linux's numbers for clocks of threads (posix-timers.h): the thread's identifier in the upper bits, 4 for a
        /// thread in place of a process, and 2 for the time that the scheduler has counted.
        const SCHEDULED_TIME_OF_THREAD: libc::clockid_t = 4 | 2;
        ThreadClock((!kernel_id << 3) | SCHEDULED_TIME_OF_THREAD)
    }

    pub fn read(self) -> ThreadMoment {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the pointer is that of a local variable.
        let status = unsafe { libc::clock_gettime(self.0, &raw mut time) };
        let computed = (status == 0).then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32));
        ThreadMoment { at: Instant::now(), computed }
    }
}

impl ThreadMoment {
    /// Whether a run that began at `start` has used up `limit`.
    pub fn exceeds(&self, start: &ThreadMoment, limit: Duration) -> bool {
        let elapsed = self.at.saturating_duration_since(start.at);
        let computed = match (self.computed, start.computed) {
            (Some(now), Some(then)) => now.saturating_sub(then),
            _ => elapsed,
        };
        computed >= limit || elapsed >= limit * WAITING_FACTOR
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_sleeps_does_not_compute() {
        let clock = ThreadClock::current();
        let reader = |start: ThreadMoment| {
            std::thread::spawn(move || clock.read().exceeds(&start, Duration::from_millis(50)))
                .join()
                .unwrap()
        };
        let start = clock.read();
        std::thread::sleep(Duration::from_millis(100));
        assert!(!reader(start));
        while clock.read().computed.unwrap() - start.computed.unwrap() < Duration::from_millis(50) {}
        assert!(reader(start));
    }

    #[test]
    fn waiting_ends_as_well() {
        let at = Instant::now();
        let moment = |seconds, computed| ThreadMoment { at: at + Duration::from_secs(seconds), computed };
        let (start, limit) = (moment(0, Some(Duration::ZERO)), Duration::from_secs(1));
        assert!(!moment(9, Some(Duration::ZERO)).exceeds(&start, limit));
        assert!(moment(10, Some(Duration::ZERO)).exceeds(&start, limit));
        assert!(moment(1, None).exceeds(&start, limit));
    }
}
