//! CPU share of an instance: a token bucket that fills at the share's rate. An instance that has emptied its
//! bucket pauses until there are tokens again. Pure data; the worker measures.

use std::time::Duration;

use splay_model::token_bucket::TokenBucket;

/// The bucket holds the share of this time, which an instance may use at once after a pause.
const BURST_WINDOW: Duration = Duration::from_millis(100);

/// A pause ends when a quarter of the bucket is full: fewer, longer runs.
const MIN_REFILL_DIVISOR: u64 = 4;

/// One instance's share.
#[derive(Debug, Clone)]
pub struct CpuShare {
    permille: u32,
    /// Its bytes are nanoseconds of CPU time.
    bucket: TokenBucket,
    /// Time when the bucket was last full, and the CPU time used since.
    since: Duration,
    used: Duration,
    paused_until: Duration,
}

impl CpuShare {
    /// Makes a share in thousandths of a core. Returns `None` for 0, which means no limit.
    pub fn new(permille: u32) -> Option<CpuShare> {
        let rate = u64::from(permille) * 1_000_000;
        let burst = u64::from(permille) * BURST_WINDOW.as_nanos() as u64 / 1000;
        (permille > 0).then(|| CpuShare {
            permille,
            bucket: TokenBucket::with_burst(rate, burst),
            since: Duration::ZERO,
            used: Duration::ZERO,
            paused_until: Duration::ZERO,
        })
    }

    /// Makes the share of an instance whose computations take `times` as long: it pauses after each run.
    pub fn slowed(times: f64) -> CpuShare {
        let rate = (1e9 / times.max(1.0)) as u64;
        let share = CpuShare::new(1).expect("more than nothing");
        CpuShare { permille: 0, bucket: TokenBucket::with_burst(rate, 0), ..share }
    }

    /// Thousandths of a core; 0: it is [slowed](CpuShare::slowed), not limited.
    pub fn permille(&self) -> u32 {
        self.permille
    }

    /// Charges an instance that ran until `now` and used so much of the processor. Returns the end of its
    /// pause, if it must pause.
    pub fn charge(&mut self, now: Duration, used: Duration) -> Option<Duration> {
        // The bucket was also filled while the instance ran.
        let began = now.saturating_sub(used);
        if self.bucket.available(began) == self.bucket.burst() {
            self.since = began;
            self.used = Duration::ZERO;
        }
        self.used += used;
        self.bucket.take(began, u64::try_from(used.as_nanos()).unwrap_or(u64::MAX));
        if self.bucket.available(now) > 0 {
            return None;
        }
        self.paused_until = self.bucket.ready_at(self.bucket.burst() / MIN_REFILL_DIVISOR);
        Some(self.paused_until)
    }

    /// End of the pause; a time in the past if it does not pause.
    pub fn paused_until(&self) -> Duration {
        self.paused_until
    }

    /// Thousandths of a core that it has used since it was last well below its share.
    pub fn reached(&self, now: Duration) -> u32 {
        let elapsed = now.saturating_sub(self.since).as_nanos().max(1);
        u32::try_from(self.used.as_nanos() * 1000 / elapsed).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs whenever the share allows it, `turn` at a time, for ten seconds. Returns the time used.
    fn used(permille: u32, turn: Duration) -> Duration {
        let mut share = CpuShare::new(permille).unwrap();
        let (mut now, mut used) = (Duration::from_secs(3), Duration::ZERO);
        while now < Duration::from_secs(13) {
            now += turn;
            used += turn;
            now = share.charge(now, turn).map_or(now, |until| now.max(until));
        }
        used
    }

    #[test]
    fn the_share_is_kept_for_runs_of_any_length() {
        for permille in [50, 250, 900] {
            for turn in [Duration::from_micros(20), Duration::from_millis(3), Duration::from_millis(400)] {
                let used = used(permille, turn).as_millis() as u32;
                let share = permille * 10;
                assert!(
                    (share - share / 10..=share + share / 10 + 400).contains(&used),
                    "{permille} {turn:?}: {used}"
                );
            }
        }
    }

    #[test]
    fn a_slowed_instance_takes_longer_by_its_factor() {
        let mut share = CpuShare::slowed(10.0);
        for second in 1..100 {
            let (began, turn) = (Duration::from_secs(second), Duration::from_micros(300));
            assert_eq!(share.charge(began + turn, turn), Some(began + turn * 10));
        }
        let now = Duration::from_secs(100);
        assert_eq!(share.charge(now, Duration::ZERO), Some(now));
    }

    #[test]
    fn an_instance_below_its_share_never_pauses() {
        let mut share = CpuShare::new(100).unwrap();
        for n in 1..1000 {
            let now = Duration::from_millis(100 * n);
            assert_eq!(share.charge(now, Duration::from_millis(5)), None);
        }
        assert!(CpuShare::new(0).is_none());
    }

    #[test]
    fn the_reached_share_is_reported() {
        let mut share = CpuShare::new(200).unwrap();
        let now = Duration::from_secs(50);
        assert!(share.charge(now, Duration::from_millis(80)).is_some());
        assert_eq!(share.reached(now), 1000);
        assert_eq!(share.reached(now + Duration::from_millis(80)), 500);
    }
}
