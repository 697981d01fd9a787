//! Decides whether a server polls its socket for a moment or returns to the event loop. Sleeping and waking
//! takes longer than a fast client needs to send its next request. On a loaded machine polling costs
//! scheduling priority, so it pauses after another program has interrupted it.

use std::cell::Cell;
use std::time::Duration;

use splay_runtime::natives::Burst;

/// Attempts of a series, about 50 µs.
pub(super) const MAX_ATTEMPTS: u32 = 96;

/// Successful series in a row before the event loop runs, where other instances may wait.
const MAX_SERIES_IN_A_ROW: u32 = 16;

/// Another program interrupted a series that took longer.
const MAX_UNINTERRUPTED: Duration = Duration::from_micros(300);

/// Pause after an interrupted series. It doubles each time, until a calm period has passed.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(5);
const CALM_PERIOD: Duration = Duration::from_secs(1);

/// Data that the server polls for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadGoal {
    /// The rest of a request whose head arrived alone.
    Rest,
    /// The next request.
    Request,
}

/// Results of polling for one client.
#[derive(Debug)]
pub(super) struct BusyPolling {
    rest: Burst,
    request: Burst,
    in_a_row: Cell<u32>,
    paused_until: Cell<Duration>,
    next_pause: Cell<Duration>,
}

impl Default for BusyPolling {
    fn default() -> Self {
        BusyPolling {
            rest: Burst::default(),
            request: Burst::default(),
            in_a_row: Cell::new(0),
            paused_until: Cell::new(Duration::ZERO),
            next_pause: Cell::new(MIN_PAUSE),
        }
    }
}

impl BusyPolling {
    fn burst(&self, goal: ReadGoal) -> &Burst {
        match goal {
            ReadGoal::Rest => &self.rest,
            ReadGoal::Request => &self.request,
        }
    }

    /// Whether to poll now, with up to [`MAX_ATTEMPTS`] attempts.
    pub fn should_poll(&self, goal: ReadGoal, now: Duration) -> bool {
        self.in_a_row.get() < MAX_SERIES_IN_A_ROW
            && now >= self.paused_until.get()
            && self.burst(goal).try_more()
    }

    /// Records a series of attempts.
    pub fn record(&self, goal: ReadGoal, found: bool, begun: Duration, ended: Duration) {
        self.burst(goal).found(found);
        self.in_a_row.set(self.in_a_row.get() + 1);
        if ended.saturating_sub(begun) > MAX_UNINTERRUPTED {
            let rest = self.next_pause.get();
            self.paused_until.set(ended + rest);
            self.next_pause.set((rest * 2).min(MAX_PAUSE));
        } else if ended > self.paused_until.get() + CALM_PERIOD {
            self.next_pause.set(MIN_PAUSE);
        }
    }

    /// Notes that the event loop has run.
    pub fn event_loop_ran(&self) {
        self.in_a_row.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT: Duration = Duration::from_micros(20);

    /// Counts how many of `times` series are allowed from a moment on, if each succeeds at once.
    fn succeed(busy_polling: &BusyPolling, from: Duration, times: u32) -> u32 {
        let tries = (0..times).filter(|n| {
            let now = from + SHORT * *n;
            let tries = busy_polling.should_poll(ReadGoal::Request, now);
            if tries {
                busy_polling.record(ReadGoal::Request, true, now, now + SHORT);
            }
            tries
        });
        tries.count() as u32
    }

    #[test]
    fn others_have_their_turn() {
        let busy_polling = BusyPolling::default();
        assert_eq!(succeed(&busy_polling, Duration::ZERO, 100), MAX_SERIES_IN_A_ROW);
        busy_polling.event_loop_ran();
        assert_eq!(succeed(&busy_polling, Duration::ZERO, 100), MAX_SERIES_IN_A_ROW);
    }

    #[test]
    fn fruitless_polling_becomes_rare() {
        let busy_polling = BusyPolling::default();
        let tries = (0..1000).filter(|_| {
            busy_polling.event_loop_ran();
            let tries = busy_polling.should_poll(ReadGoal::Request, Duration::ZERO);
            if tries {
                busy_polling.record(ReadGoal::Request, false, Duration::ZERO, SHORT);
            }
            tries
        });
        assert!((20..50).contains(&tries.count()));
        assert!(busy_polling.should_poll(ReadGoal::Rest, Duration::ZERO), "that is another matter");
    }

    #[test]
    fn a_busy_machine_is_left_to_others() {
        let busy_polling = BusyPolling::default();
        let mut now = Duration::ZERO;
        for rest in [1, 2, 4, 8].map(|times| MIN_PAUSE * times) {
            busy_polling.event_loop_ran();
            assert!(busy_polling.should_poll(ReadGoal::Request, now));
            busy_polling.record(ReadGoal::Request, true, now, now + MAX_UNINTERRUPTED * 2);
            now += MAX_UNINTERRUPTED * 2 + rest;
            assert_eq!(succeed(&busy_polling, now - SHORT * 100, 100), 0);
        }
        // A calm period resets the pause.
        now += CALM_PERIOD + SHORT;
        assert_eq!(succeed(&busy_polling, now, 1), 1);
        assert_eq!(busy_polling.next_pause.get(), MIN_PAUSE);
    }
}
