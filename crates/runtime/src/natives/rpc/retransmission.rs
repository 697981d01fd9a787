//! When an unanswered urpc call is sent again. Reads no clock and sends nothing.

use std::cell::Cell;
use std::time::Duration;

/// Earliest first retransmission: longer than most round trips of the Internet.
const SHORTEST: Duration = Duration::from_millis(250);

/// Round-trip times of answered calls, smoothed as RFC 6298 does for TCP.
#[derive(Debug, Default)]
pub struct RoundTrips {
    /// Smoothed time and its mean deviation.
    estimate: Cell<Option<(Duration, Duration)>>,
    /// The least timeout until the next sample.
    backed_off: Cell<Duration>,
}

impl RoundTrips {
    /// A call was answered `sample` after its only transmission.
    pub fn record(&self, sample: Duration) {
        let (smoothed, deviation) = match self.estimate.get() {
            None => (sample, sample / 2),
            Some((smoothed, deviation)) => {
                ((smoothed * 7 + sample) / 8, (deviation * 3 + smoothed.abs_diff(sample)) / 4)
            }
        };
        self.estimate.set(Some((smoothed, deviation)));
        self.backed_off.set(Duration::ZERO);
    }

    /// A call was answered `elapsed` after the first of several transmissions, so its round trip is unknown (Karn's rule). If the
    /// timeout stayed too short, there would never be another sample.
    pub fn back_off(&self, elapsed: Duration) {
        self.backed_off.set((2 * self.timeout()).min(elapsed + elapsed / 8));
    }

    /// Time after which a missing answer is probably lost.
    pub fn timeout(&self) -> Duration {
        let (smoothed, deviation) = self.estimate.get().unwrap_or_default();
        SHORTEST.max(smoothed + deviation * 4).max(self.backed_off.get())
    }
}

/// When a call is sent again, counted from its first transmission, `elapsed` ago.
///
/// `retries` retransmissions are spread evenly over the call's timeout. Before the first of them, others follow
/// `first` after the call, and then after twice the interval each time: a node that is about to start, or one lost
/// datagram, costs a call little. Without `retries` there is none.
pub fn next(elapsed: Duration, timeout: Duration, retries: u32, first: Duration) -> Option<Duration> {
    if retries == 0 {
        return None;
    }
    let interval = (timeout / (retries + 1)).max(Duration::from_millis(1));
    let mut early = first;
    // The last early one is followed by a longer interval too.
    while early <= interval * 2 / 3 {
        if early > elapsed {
            return Some(early);
        }
        early = early * 2 + first;
    }
    let turn = elapsed.as_nanos() / interval.as_nanos() + 1;
    (turn <= u128::from(retries)).then(|| interval * turn as u32)
}

/// Further retransmissions for a lossy network, in 24ths of the timeout.
pub const UNDER_LOSS: &[u32] = &[9, 10, 11, 12, 13, 14, 15];
/// Those for a call whose timeout is short, and whose failure counts against the peer.
pub const BEFORE_SUSPICION: &[u32] = &[12, 14];

/// The next of these further retransmissions. They take the middle third of the timeout, when the reply is overdue, but another
/// one can still arrive in time.
pub fn further(elapsed: Duration, timeout: Duration, steps: &[u32]) -> Option<Duration> {
    steps.iter().map(|step| timeout / 24 * *step).find(|at| *at > elapsed)
}

/// Delays a retransmission by up to an eighth of its interval, so that those of many nodes that began together
/// spread out. `random` is any number.
pub fn jitter(elapsed: Duration, at: Duration, random: u64) -> Duration {
    at + at.saturating_sub(elapsed).mul_f64((random >> 11) as f64 / (1_u64 << 56) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(timeout: f64, retries: u32, first: f64) -> Vec<f64> {
        let seconds = Duration::from_secs_f64;
        let mut elapsed = Duration::ZERO;
        let mut times = Vec::new();
        while let Some(at) = next(elapsed, seconds(timeout), retries, seconds(first)) {
            assert!(at > elapsed && at < seconds(timeout), "{at:?} after {elapsed:?}");
            times.push((at.as_secs_f64() * 100.0).round() / 100.0);
            elapsed = jitter(elapsed, at, u64::MAX / 2);
        }
        times
    }

    #[test]
    fn retransmissions_begin_early_and_back_off() {
        assert_eq!(schedule(40.0, 2, 0.25), [0.25, 0.75, 1.75, 3.75, 7.75, 13.33, 26.67]);
        assert_eq!(schedule(2.0, 2, 0.25), [0.25, 0.67, 1.33]);
    }

    #[test]
    fn short_timeouts_and_slow_networks_have_those_of_the_setting_alone() {
        assert_eq!(schedule(0.3, 2, 0.25), [0.1, 0.2]);
        assert_eq!(schedule(1.0, 3, 0.25), [0.25, 0.5, 0.75]);
        assert_eq!(schedule(40.0, 2, 10.0), [13.33, 26.67]);
        assert_eq!(schedule(40.0, 0, 0.25), [0.0; 0]);
    }

    #[test]
    fn a_slow_network_soon_needs_no_retransmission() {
        for round_trip in [300, 400, 3000].map(Duration::from_millis) {
            let (trips, mut repeated) = (RoundTrips::default(), 0);
            for _ in 0..100 {
                if trips.timeout() < round_trip {
                    trips.back_off(round_trip);
                    repeated += 1;
                } else {
                    trips.record(round_trip);
                }
            }
            assert!((1..=4).contains(&repeated), "{round_trip:?}: {repeated}");
        }
    }

    #[test]
    fn an_answer_is_waited_for_as_long_as_answers_take() {
        let trips = RoundTrips::default();
        assert_eq!(trips.timeout(), SHORTEST);
        for _ in 0..100 {
            trips.record(Duration::from_micros(200));
        }
        assert_eq!(trips.timeout(), SHORTEST);
        for n in 0..100 {
            trips.record(Duration::from_millis(1000 + n % 2 * 100));
        }
        let timeout = trips.timeout().as_secs_f64();
        assert!((1.2..1.5).contains(&timeout), "{timeout}");
    }
}
