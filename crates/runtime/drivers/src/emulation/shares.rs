//! Divides a link that the instances of several splayds use, so that this process keeps to its part.
//!
//! All splayds of a job keep to the capacity of a link together. While instances send over links, each splayd
//! reports their rates to the controller four times a second and receives those of the other splayds. A flow
//! that needs less than its equal share gets what it needs; the others share the rest equally. When a flow
//! starts or ends, the other shares follow within about 0.5 s; until then a link can carry more or less than
//! its capacity. Without the controller, splayds keep the last shares.

use std::collections::BTreeMap;
use std::time::Duration;

use rustc_hash::FxHashSet;
use splay_model::topology::LinkLoad;
use splay_tcp_model::links::{LinkId, Links};

use super::way::Way;

/// A flow that uses this share of its part, or more, would use more if it could.
const GREEDY_SHARE: f64 = 0.9;

#[derive(Debug)]
struct Link {
    id: LinkId,
    /// Its capacity, and the part of it that this process has, in bytes a second.
    capacity: u64,
    part: u64,
    /// The flows since the last call of [`Shares::loads`].
    flows: FxHashSet<(u32, u32)>,
    /// Load at that call.
    load: LinkLoad,
}

/// Links that were used lately.
#[derive(Debug, Default)]
pub(super) struct Shares {
    used: BTreeMap<u32, Link>,
    /// Load of other machines by link.
    others: BTreeMap<u32, LinkLoad>,
    /// Time of the last call of [`Shares::loads`].
    asked: Option<Duration>,
    /// Several machines have used one link at the same time.
    pub(super) has_divided: bool,
}

impl Shares {
    /// Takes note of a packet on a way.
    pub(super) fn note<P: Clone>(&mut self, way: &Way, links: &mut Links<P>) {
        for stage in way.stages.iter().filter(|_| self.asked.is_some()) {
            // The topology numbers its links upwards from 0, so access links take the highest numbers.
            let number = match stage.id {
                LinkId::Link(number) => number,
                LinkId::Up(position) => u32::MAX - 2 * position,
                LinkId::Down(position) => u32::MAX - 2 * position + 1,
                LinkId::Pair(..) => unreachable!("only the simulator has bandwidth faults"),
            };
            // Only a node's own splayd applies such a link.
            if links.is_scheduled(stage.id) {
                continue;
            }
            let link = self.used.entry(number).or_insert_with(|| {
                let capacity = (stage.bits_per_second / 8).max(1);
                let load = LinkLoad { link: number, ..LinkLoad::default() };
                let mut link =
                    Link { id: stage.id, capacity, part: capacity, flows: FxHashSet::default(), load };
                link.keep_to_part(self.others.get(&number), links);
                link
            });
            link.flows.insert(way.ends);
        }
    }

    /// Load of each link since the last call. `None`: there was none, neither now nor then.
    pub(super) fn loads<P: Clone>(&mut self, now: Duration, links: &mut Links<P>) -> Option<Vec<LinkLoad>> {
        let since = self.asked.replace(now).map(|asked| now.saturating_sub(asked).as_secs_f64());
        let seconds = since.filter(|seconds| *seconds > 0.0)?;
        let mut idle = true;
        self.used.retain(|number, link| {
            let (bytes, flows) = (links.take_sent_bytes(link.id), std::mem::take(&mut link.flows).len());
            let rate = bytes as f64 / seconds;
            let greedy = rate >= GREEDY_SHARE * link.part as f64;
            idle &= bytes == 0 && link.load.is_none();
            link.load = LinkLoad {
                link: *number,
                // A queue can keep the link busy after its flows have stopped sending.
                greedy: if greedy { flows.max(1) as u32 } else { 0 },
                modest_bytes_per_second: if greedy { 0 } else { rate as u64 },
            };
            link.keep_to_part(self.others.get(number), links);
            bytes > 0 || flows > 0 || links.busy_until(link.id) > super::nanos(now)
        });
        (!idle).then(|| self.used.values().map(|link| link.load).filter(|load| !load.is_none()).collect())
    }

    /// Takes the sums of all machines' loads, this one's included, on links that several use.
    pub(super) fn share<P: Clone>(&mut self, sums: &[LinkLoad], links: &mut Links<P>) {
        let own = |sum: &LinkLoad| self.used.get(&sum.link).map_or(*sum, |link| sum.without(&link.load));
        self.others = sums.iter().map(|sum| (sum.link, own(sum))).collect();
        self.has_divided |= !sums.is_empty();
        for (number, link) in &mut self.used {
            link.keep_to_part(self.others.get(number), links);
        }
    }
}

impl Link {
    fn keep_to_part<P: Clone>(&mut self, others: Option<&LinkLoad>, links: &mut Links<P>) {
        self.part = others.map_or(self.capacity, |others| self.load.part(self.capacity, others));
        links.set_rate(self.id, 8 * self.part);
    }
}

#[cfg(test)]
mod tests {
    use splay_model::queues::Queues;
    use splay_model::seed::Seed;
    use splay_tcp_model::links::{Crossing, Flow, Outcome, Stage};

    use super::*;
    use crate::emulation::nanos;

    const CAPACITY: u64 = 1_000_000;

    struct Machine(Shares, Links<usize>);

    impl Machine {
        fn new() -> Machine {
            Machine(Shares::default(), Links::new(Queues { packets: Some(3), is_fifo: false }, Seed::new(1)))
        }

        fn send(&mut self, ends: (u32, u32), at: Duration, bytes: usize) {
            let stages = vec![Stage::new(LinkId::Link(7), 8 * CAPACITY)];
            let route = self.1.route(stages.clone(), 0.0);
            self.0.note(
                &Way { ends, latency: None, loss: 0.0, stages, upstream_bps: None, is_multipath: false },
                &mut self.1,
            );
            self.1.send(nanos(at), route, Flow::of_datagrams(ends.0, ends.1), bytes, bytes);
        }

        /// Returns the bytes that arrive up to this time.
        fn advance(&mut self, until: Duration) -> u64 {
            let exits =
                std::iter::from_fn(|| self.1.advance(nanos(until), &mut |_| Some(Crossing::after(0))));
            exits.filter(|exit| exit.outcome == Outcome::Arrived).map(|exit| exit.payload as u64).sum()
        }

        fn loads(&mut self, now: Duration) -> Option<Vec<LinkLoad>> {
            self.advance(now);
            self.0.loads(now, &mut self.1)
        }

        fn share(&mut self, sums: &[LinkLoad]) {
            self.0.share(sums, &mut self.1);
        }
    }

    /// Offers N bytes a second over the flows for a quarter of a second. Returns the bytes that arrive.
    fn send(machine: &mut Machine, flows: &[(u32, u32)], wanted: u64, now: Duration) -> u64 {
        for (step, flow) in (0..25).zip(flows.iter().cycle()) {
            machine.send(*flow, now + Duration::from_millis(10 * step), (wanted / 100) as usize);
        }
        machine.advance(now + Duration::from_millis(250))
    }

    /// Bytes a second of each machine after they have exchanged their loads.
    fn rates_after_exchange(machines: &[(&[(u32, u32)], u64)]) -> Vec<u64> {
        let mut links: Vec<Machine> = machines.iter().map(|_| Machine::new()).collect();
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
        let mut links = Machine::new();
        let at = Duration::from_millis;
        assert_eq!(links.loads(at(0)), None);
        links.send((1, 2), at(10), 100_000);
        assert_eq!(links.loads(at(250)).map(|loads| loads.len()), Some(1));
        assert_eq!(links.loads(at(500)), Some(vec![]), "it sends no more");
        assert_eq!(links.loads(at(750)), None);
        assert!(links.0.used.is_empty());
    }

    #[test]
    fn a_link_that_others_fill_is_no_surprise() {
        let mut links = Machine::new();
        links.loads(Duration::ZERO);
        links.share(&[LinkLoad { link: 7, greedy: 3, modest_bytes_per_second: 0 }]);
        links.send((1, 2), Duration::ZERO, 250_000);
        assert_eq!([999, 1_000].map(|at| links.advance(Duration::from_millis(at))), [0, 250_000]);
    }
}
