//! Rates of one instance: how many bytes may pass, and when the rest may.

use std::time::Duration;

use splay_model::token_bucket::TokenBucket;

use super::traffic::{Direction, JobTraffic};

/// While more is wanted, fewer bytes than this do not pass: a packet's worth.
const MIN_PASS_BYTES: u64 = 1460;

/// Bytes of datagrams that may wait for a rate, however low it is.
const MIN_QUEUE_BYTES: u64 = 64 << 10;

/// Answer of a rate to bytes that may not pass yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RateWait {
    /// Time to ask again.
    pub(super) until: Duration,
    /// Name of the limit.
    pub(super) limit: &'static str,
    /// Its value in bytes a second.
    pub(super) rate: u64,
}

/// Rates of one direction of an instance.
#[derive(Debug)]
pub(super) struct RateLimiter {
    direction: Direction,
    own: Option<TokenBucket>,
}

/// Fewest bytes that pass at once if `wanted` are wanted.
fn quantum(bucket: &TokenBucket, wanted: u64) -> u64 {
    (bucket.burst() / 4).max(bucket.burst().min(MIN_PASS_BYTES)).min(wanted)
}

fn pass(
    bucket: &TokenBucket,
    limit: &'static str,
    direction: Direction,
    now: Duration,
    wanted: u64,
) -> Result<u64, RateWait> {
    let available = bucket.available(now);
    let quantum = quantum(bucket, wanted);
    // A receiver does not know how little data there is.
    let least = if direction == Direction::Receive { quantum.min(1) } else { quantum };
    if available < least {
        Err(RateWait { until: bucket.ready_at(quantum), limit, rate: bucket.rate() })
    } else {
        Ok(available.min(wanted))
    }
}

impl RateLimiter {
    pub(super) fn new(direction: Direction, bytes_per_second: u64) -> RateLimiter {
        RateLimiter { direction, own: (bytes_per_second > 0).then(|| TokenBucket::new(bytes_per_second)) }
    }

    /// Whether no rate applies.
    pub(super) fn is_open(&self, traffic: &JobTraffic) -> bool {
        self.own.is_none() && traffic.job(self.direction).is_none()
    }

    /// Bytes of a stream that may pass now, of those wanted.
    pub(super) fn pass(&self, traffic: &JobTraffic, now: Duration, wanted: usize) -> Result<usize, RateWait> {
        let [own, job] = self.direction.limits();
        let mut passes = wanted as u64;
        if let Some(bucket) = &self.own {
            passes = pass(bucket, own, self.direction, now, passes)?;
        }
        if let Some(bucket) = traffic.job(self.direction) {
            passes = pass(&bucket, job, self.direction, now, passes)?;
        }
        Ok(passes as usize)
    }

    /// Counts bytes that have passed.
    pub(super) fn take(&mut self, traffic: &JobTraffic, now: Duration, bytes: usize) {
        if let Some(bucket) = &mut self.own {
            bucket.take(now, bytes as u64);
        }
        if let Some(mut bucket) = traffic.job(self.direction) {
            bucket.take(now, bytes as u64);
        }
    }

    /// Counts a datagram. Returns the time at which it passes, and the limit if it has to wait. Fails if more
    /// than a second's worth (at least 64 KiB) waits already: the datagram is dropped.
    pub(super) fn datagram(
        &mut self,
        traffic: &JobTraffic,
        now: Duration,
        bytes: usize,
    ) -> Result<(Duration, Option<RateWait>), RateWait> {
        let [own, job] = self.direction.limits();
        let mut at = now;
        let mut held = None;
        let mut ask = |bucket: &TokenBucket, limit: &'static str| {
            let until = bucket.ready_at(bytes as u64);
            if until > at {
                (at, held) = (until, Some(RateWait { until, limit, rate: bucket.rate() }));
            }
            let waits = until.saturating_sub(now).as_nanos() * u128::from(bucket.rate()) / 1_000_000_000;
            if waits > u128::from(bucket.rate().max(MIN_QUEUE_BYTES)) {
                Err(RateWait { until, limit, rate: bucket.rate() })
            } else {
                Ok(())
            }
        };
        if let Some(bucket) = &self.own {
            ask(bucket, own)?;
        }
        if let Some(bucket) = traffic.job(self.direction) {
            ask(&bucket, job)?;
        }
        self.take(traffic, now, bytes);
        Ok((at, held))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Duration = Duration::from_secs(9);

    #[test]
    fn the_smaller_of_instance_and_job_wins() {
        let traffic = JobTraffic::new(10_000, 0, None);
        let mut limiter = RateLimiter::new(Direction::Send, 50_000);
        assert_eq!(limiter.pass(&traffic, START, 100_000), Ok(1500), "the burst of the job");
        limiter.take(&traffic, START, 1500);
        let held = limiter.pass(&traffic, START, 100_000).unwrap_err();
        assert_eq!((held.limit, held.rate), ("job_send_bytes_per_second", 10_000));
        assert_eq!(held.until, START + Duration::from_millis(146));
        // Another instance of the job has to wait as well; receiving is not limited.
        assert!(RateLimiter::new(Direction::Send, 0).pass(&traffic, START, 1).is_err());
        assert!(RateLimiter::new(Direction::Receive, 0).is_open(&traffic));
        let traffic = JobTraffic::new(0, 0, None);
        let mut limiter = RateLimiter::new(Direction::Receive, 50_000);
        limiter.take(&traffic, START, 50_000);
        assert_eq!(limiter.pass(&traffic, START, 9).unwrap_err().limit, "receive_bytes_per_second");
    }

    #[test]
    fn datagrams_wait_and_are_dropped_beyond() {
        let traffic = JobTraffic::new(0, 0, None);
        let mut limiter = RateLimiter::new(Direction::Send, 100_000);
        let sent: Vec<_> = (0..200).map(|_| limiter.datagram(&traffic, START, 1000)).collect();
        assert!(sent[..10].iter().all(|sent| matches!(sent, Ok((at, None)) if *at == START)));
        let last = sent.iter().rposition(Result::is_ok).unwrap();
        assert!((109..=111).contains(&last), "{last}: the burst and a second's worth");
        let (at, held) = sent[60].unwrap();
        assert_eq!(
            (at, held.map(|held| held.limit)),
            (START + Duration::from_millis(510), Some("send_bytes_per_second"))
        );
    }
}
