//! A token bucket for bytes. Pure: the caller passes the time.

use std::time::Duration;

/// Picoseconds of a second. Nanoseconds would round the time of a single byte at rates of gigabytes a second.
const SECOND: u128 = 1_000_000_000_000;

/// Least burst: a packet of Ethernet.
const MIN_BURST_BYTES: u64 = 1500;

/// Greatest burst.
const MAX_BURST_BYTES: u64 = 1 << 20;

/// Lets bytes pass at a rate on average, and up to a burst at once after a rest.
///
/// ```
/// use std::time::Duration;
/// use splay_model::token_bucket::TokenBucket;
/// let mut bucket = TokenBucket::new(100_000);
/// let start = Duration::from_secs(7);
/// assert_eq!(bucket.available(start), 10_000);
/// bucket.take(start, 10_000);
/// assert_eq!(bucket.available(start), 0);
/// assert_eq!(bucket.ready_at(1000), start + Duration::from_millis(10));
/// ```
#[derive(Debug, Clone)]
pub struct TokenBucket {
    rate: u64,
    burst: u64,
    /// Time at which all taken bytes have passed at the rate, in picoseconds.
    passed: u128,
}

fn picos(time: Duration) -> u128 {
    time.as_nanos() * 1000
}

/// Rounds up, so that a caller who waits until then finds the promised bytes.
fn duration(picos: u128) -> Duration {
    let nanos = picos.div_ceil(1000);
    let seconds = u64::try_from(nanos / 1_000_000_000).unwrap_or(u64::MAX);
    Duration::new(seconds, (nanos % 1_000_000_000) as u32)
}

impl TokenBucket {
    /// Makes a full bucket. Its burst is a tenth of a second of the rate, at least 1500 bytes and at most 1
    /// MiB.
    pub fn new(bytes_per_second: u64) -> TokenBucket {
        TokenBucket::with_burst(
            bytes_per_second,
            (bytes_per_second / 10).clamp(MIN_BURST_BYTES, MAX_BURST_BYTES),
        )
    }

    /// Makes a full bucket with this burst in bytes. With 0, all bytes pass at the rate.
    pub fn with_burst(bytes_per_second: u64, burst: u64) -> TokenBucket {
        TokenBucket { rate: bytes_per_second.max(1), burst, passed: 0 }
    }

    /// Bytes per second.
    pub fn rate(&self) -> u64 {
        self.rate
    }

    /// Changes the rate for bytes that are taken later. The burst stays the same.
    pub fn set_rate(&mut self, bytes_per_second: u64) {
        self.rate = bytes_per_second.max(1);
    }

    /// Bytes that pass at once when the bucket is full.
    pub fn burst(&self) -> u64 {
        self.burst
    }

    fn cost(&self, bytes: u64) -> u128 {
        u128::from(bytes) * SECOND / u128::from(self.rate)
    }

    /// Bytes that may pass at this time.
    pub fn available(&self, now: Duration) -> u64 {
        let behind = self.passed.saturating_sub(picos(now));
        let owed = (behind * u128::from(self.rate)).div_ceil(SECOND);
        self.burst.saturating_sub(u64::try_from(owed).unwrap_or(u64::MAX))
    }

    /// Takes bytes, also more than may pass at this time: later callers wait for them.
    pub fn take(&mut self, now: Duration, bytes: u64) {
        self.passed = self.passed.max(picos(now)) + self.cost(bytes);
    }

    /// Time at which this many bytes may pass. For more than the burst it is the time when the bucket is
    /// full.
    pub fn ready_at(&self, bytes: u64) -> Duration {
        duration(self.passed.saturating_sub(self.cost(self.burst - bytes.min(self.burst))))
    }

    /// Time at which all taken bytes have passed at the rate.
    pub fn passed_at(&self) -> Duration {
        duration(self.passed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends as much as possible for this many seconds, `step` bytes at a time.
    fn sent(rate: u64, step: u64, seconds: u64) -> u64 {
        let mut bucket = TokenBucket::new(rate);
        let (mut now, mut sent) = (Duration::from_secs(100), 0);
        let end = now + Duration::from_secs(seconds);
        while now < end {
            let bytes = bucket.available(now).min(step);
            bucket.take(now, bytes);
            sent += bytes;
            now = now.max(bucket.ready_at(step.min(bucket.burst())));
        }
        sent
    }

    #[test]
    fn the_rate_holds_for_any_burst() {
        for (rate, step) in [(1000, 100), (1000, 1500), (100_000, 1), (100_000, 65_536), (1 << 30, 65_536)] {
            let (total, burst) = (sent(rate, step, 20), TokenBucket::new(rate).burst());
            let expected = 20 * rate;
            assert!(total >= expected - expected / 100, "{rate} {step}: {total}");
            assert!(total <= expected + burst + step, "{rate} {step}: {total}");
        }
    }

    #[test]
    fn an_idle_period_allows_one_burst() {
        let mut bucket = TokenBucket::new(1_000_000);
        bucket.take(Duration::from_secs(1), 100_000);
        assert_eq!(bucket.available(Duration::from_secs(1)), 0);
        assert_eq!(bucket.available(Duration::from_millis(1050)), 50_000);
        assert_eq!(bucket.available(Duration::from_secs(60)), 100_000);
    }

    #[test]
    fn bytes_taken_early_delay_later_ones() {
        let mut bucket = TokenBucket::new(10_000);
        let now = Duration::from_secs(5);
        bucket.take(now, 21_500);
        assert_eq!(bucket.ready_at(1500), now + Duration::from_millis(2150));
        assert_eq!(bucket.ready_at(60_000), now + Duration::from_millis(2150));
        assert_eq!(bucket.available(now + Duration::from_millis(2150)), 1500);
        assert_eq!(bucket.passed_at(), now + Duration::from_millis(2150));
    }

    #[test]
    fn a_new_rate_applies_to_later_bytes() {
        let mut bucket = TokenBucket::with_burst(1000, 0);
        let now = Duration::from_secs(5);
        bucket.take(now, 1000);
        bucket.set_rate(500);
        assert_eq!(bucket.passed_at(), now + Duration::from_secs(1));
        bucket.take(now, 1000);
        assert_eq!(bucket.passed_at(), now + Duration::from_secs(3));
    }

    #[test]
    fn promised_bytes_are_available_on_time() {
        for rate in [3, 999, 7_777_777, 123_456_789] {
            let mut bucket = TokenBucket::new(rate);
            let mut now = Duration::from_nanos(12_345);
            for n in 1..200 {
                let wanted = 1 + n % bucket.burst();
                now = now.max(bucket.ready_at(wanted));
                assert!(bucket.available(now) >= wanted, "{rate} {wanted}");
                bucket.take(now, wanted);
            }
        }
    }
}
