//! Links with a capacity. All flows of this process share a link. If other machines of the job also use it,
//! this process keeps to its part.
//!
//! All splayds of a job keep to the capacity of a link together. While instances send over links, each splayd
//! reports their rates to the controller four times a second and receives those of the other splayds. A flow
//! that needs less than its equal share gets what it needs; the others share the rest equally. When a flow
//! starts or ends, the other shares follow within about 0.5 s; until then a link can carry more or less than
//! its capacity. Without the controller, splayds keep the last shares.

use std::collections::BTreeMap;
use std::time::Duration;

use rustc_hash::FxHashSet;
use splay_model::token_bucket::TokenBucket;
use splay_model::topology::{LinkLoad, NetworkPath};

/// A flow that uses this share of its part, or more, would use more if it could.
const GREEDY_SHARE: f64 = 0.9;

#[derive(Debug)]
struct Link {
    /// Bytes a second.
    capacity: u64,
    bucket: TokenBucket,
    /// Bytes and flows since the last call of [`Links::loads`].
    bytes: u64,
    flows: FxHashSet<(u32, u32)>,
    /// Load at that call.
    load: LinkLoad,
}

/// Links that were used lately.
#[derive(Debug, Default)]
pub(super) struct Links {
    used: BTreeMap<u32, Link>,
    /// Load of other machines by link.
    others: BTreeMap<u32, LinkLoad>,
    /// Time of the last call of [`Links::loads`].
    asked: Option<Duration>,
}

impl Links {
    /// Queues bytes of the flow between two instances. Returns when they have passed all links of their way.
    pub(super) fn reserve(
        &mut self,
        way: &NetworkPath,
        ends: (u32, u32),
        now: Duration,
        bytes: usize,
    ) -> Duration {
        let mut departs = now;
        for &(number, bits_per_second) in &way.links {
            let others = &self.others;
            let link = self.used.entry(number).or_insert_with(|| {
                let capacity = (bits_per_second / 8).max(1);
                let load = LinkLoad { link: number, ..LinkLoad::default() };
                let part = others.get(&number).map_or(capacity, |others| load.part(capacity, others));
                let bucket = TokenBucket::with_burst(part, 0);
                Link { capacity, bucket, bytes: 0, flows: FxHashSet::default(), load }
            });
            link.bucket.take(now, bytes as u64);
            departs = departs.max(link.bucket.passed_at());
            if self.asked.is_some() {
                link.bytes += bytes as u64;
                link.flows.insert(ends);
            }
        }
        departs
    }

    /// Load of each link since the last call. `None`: there was none, neither now nor then.
    pub(super) fn loads(&mut self, now: Duration) -> Option<Vec<LinkLoad>> {
        let since = self.asked.replace(now).map(|asked| now.saturating_sub(asked).as_secs_f64());
        let seconds = since.filter(|seconds| *seconds > 0.0)?;
        let idle = self.used.values().all(|link| link.bytes == 0 && link.load.is_none());
        let others = &self.others;
        self.used.retain(|number, link| {
            let rate = link.bytes as f64 / seconds;
            let greedy = rate >= GREEDY_SHARE * link.bucket.rate() as f64;
            link.load = LinkLoad {
                link: *number,
                greedy: if greedy { link.flows.len() as u32 } else { 0 },
                modest_bytes_per_second: if greedy { 0 } else { rate as u64 },
            };
            let over = link.bytes == 0 && link.bucket.passed_at() <= now;
            (link.bytes, link.flows) = (0, FxHashSet::default());
            link.keep_to_part(others.get(number));
            !over
        });
        (!idle).then(|| self.used.values().map(|link| link.load).filter(|load| !load.is_none()).collect())
    }

    /// Takes the sums of all machines' loads, this one's included, on links that several use.
    pub(super) fn share(&mut self, sums: &[LinkLoad]) {
        let own = |sum: &LinkLoad| self.used.get(&sum.link).map_or(*sum, |link| sum.without(&link.load));
        self.others = sums.iter().map(|sum| (sum.link, own(sum))).collect();
        for (number, link) in &mut self.used {
            link.keep_to_part(self.others.get(number));
        }
    }
}

impl Link {
    fn keep_to_part(&mut self, others: Option<&LinkLoad>) {
        let part = others.map_or(self.capacity, |others| self.load.part(self.capacity, others));
        self.bucket.set_rate(part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAPACITY: u64 = 1_000_000;

    fn way() -> NetworkPath {
        NetworkPath { links: vec![(7, 8 * CAPACITY)], ..NetworkPath::DIRECT }
    }

    /// Sends N bytes a second over the flows, if possible, for a quarter of a second. Returns the bytes
    /// sent.
    fn send(links: &mut Links, flows: &[(u32, u32)], wanted: u64, now: Duration) -> u64 {
        let mut sent = 0;
        for step in 0..25 {
            let at = now + Duration::from_millis(10 * step);
            let waits = |link: &Link| link.bucket.passed_at() > at + Duration::from_millis(10);
            if !links.used.get(&7).is_some_and(waits) {
                // The flows take turns.
                let flow = flows[(sent / (wanted / 100)) as usize % flows.len()];
                links.reserve(&way(), flow, at, (wanted / 100) as usize);
                sent += wanted / 100;
            }
        }
        sent
    }

    /// Bytes a second of each machine after they have exchanged their loads.
    fn rates_after_exchange(machines: &[(&[(u32, u32)], u64)]) -> Vec<u64> {
        let mut links: Vec<Links> = machines.iter().map(|_| Links::default()).collect();
        let mut sent = vec![0; machines.len()];
        for round in 0..40 {
            let now = Duration::from_millis(250 * round);
            let loads: Vec<Vec<LinkLoad>> =
                links.iter_mut().map(|links| links.loads(now).unwrap_or_default()).collect();
            let sums = splay_model::topology::shared(loads.iter().map(Vec::as_slice));
            for (index, (flows, wanted)) in machines.iter().enumerate() {
                links[index].share(&sums);
                let bytes = send(&mut links[index], flows, *wanted, now);
                sent[index] += if round >= 20 { bytes } else { 0 };
            }
        }
        sent.iter().map(|bytes| bytes / 5).collect()
    }

    fn near(found: &[u64], wanted: &[u64]) {
        let close = |(found, wanted): (&u64, &u64)| found.abs_diff(*wanted) <= CAPACITY / 20;
        assert!(
            found.len() == wanted.len() && found.iter().zip(wanted).all(close),
            "{found:?} not {wanted:?}"
        );
    }

    #[test]
    fn machines_share_a_link() {
        let (one, two, three) = ([(1, 2)], [(3, 2), (4, 2)], [(5, 2)]);
        near(&rates_after_exchange(&[(&one, 2_000_000)]), &[CAPACITY]);
        near(&rates_after_exchange(&[(&one, 2_000_000), (&three, 2_000_000)]), &[500_000, 500_000]);
        near(&rates_after_exchange(&[(&one, 2_000_000), (&two, 2_000_000)]), &[333_333, 666_666]);
        near(&rates_after_exchange(&[(&one, 2_000_000), (&three, 200_000)]), &[800_000, 200_000]);
        near(&rates_after_exchange(&[(&one, 300_000), (&three, 200_000)]), &[300_000, 200_000]);
    }

    #[test]
    fn idle_links_are_reported_once_and_forgotten() {
        let mut links = Links::default();
        let at = Duration::from_millis;
        assert_eq!(links.loads(at(0)), None);
        links.reserve(&way(), (1, 2), at(10), 100_000);
        assert_eq!(links.loads(at(250)).map(|loads| loads.len()), Some(1));
        assert_eq!(links.loads(at(500)), Some(vec![]), "it sends no more");
        assert_eq!(links.loads(at(750)), None);
        assert!(links.used.is_empty());
    }

    #[test]
    fn a_link_that_others_fill_is_no_surprise() {
        let mut links = Links::default();
        links.loads(Duration::ZERO);
        links.share(&[LinkLoad { link: 7, greedy: 3, modest_bytes_per_second: 0 }]);
        let departs = links.reserve(&way(), (1, 2), Duration::ZERO, 250_000);
        assert_eq!(departs, Duration::from_secs(1));
    }
}
