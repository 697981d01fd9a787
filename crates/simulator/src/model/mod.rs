//! Model of the network between hosts: delays, losses, capacities and faults. It decides the fate of each
//! packet; it knows no socket and schedules no event.
//!
//! Every ordered pair of hosts has a random generator of its own, with a seed from the run's seed and their
//! numbers. So the packets of one pair do not change the random numbers of another.

mod config;
mod known_path;
mod latency;
mod limits;
mod nodes;

use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_drivers::driver::Owner;
use splay_model::faults::{AccessSchedules, ActiveFaults, Bursts, Fault, packets};
use splay_model::seed::{Purpose, Seed, SplitMix64};
use splay_model::topology::{NetworkPath, PathTable, Topology};
use splay_tcp_model::links::Crossing;
pub use splay_tcp_model::links::LinkId;
use splay_tcp_model::packet_size::{datagram_loss, fragments};
use splay_tcp_model::tcp::Luck;

pub use config::{DelaySource, LOOPBACK_LATENCY, ModelConfig};
pub(crate) use known_path::KnownPath;
pub use latency::Latency;
pub use nodes::FaultId;
use nodes::nodes;
pub(crate) use nodes::{covers, is_modelled, node};

use crate::time::{Time, nanoseconds};

/// Stands for the owner of a host without instances.
pub(crate) const NO_OWNER: Owner = Owner(u32::MAX);

/// The fate of a packet that arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Delivery {
    pub(crate) delay: Time,
    /// Delay of a duplicate.
    pub(crate) copy: Option<Time>,
    /// A fault delayed or duplicated it.
    pub(crate) faulted: bool,
}

/// The properties of the way from one host to another.
#[derive(Debug)]
struct Way {
    latency: Latency,
    /// The topology's share of the losses.
    loss: f64,
    /// A link of the topology on it has a limited capacity.
    is_limited: bool,
    is_multipath: bool,
}

/// The state of the network between hosts. A host is identified by the owner of its first instance.
#[derive(Debug)]
pub(crate) struct NetworkModel {
    config: ModelConfig,
    paths: Option<PathTable>,
    /// Paths through a graph by their sites. Never iterated.
    known_paths: FxHashMap<(u32, u32), NetworkPath>,
    generators: Generators,
    /// The delay of all packets, while nothing is random.
    fixed_delay: Option<Time>,
    faults: ActiveFaults<FaultId>,
    pub(crate) counts: FaultCounts,
    applied: u32,
    /// Changes whenever the faults do. Never 0.
    version: u32,
    limits_hosts: bool,
    schedules: AccessSchedules,
    bursts: Bursts,
    /// The latency of hosts that have none between them.
    loopback: Duration,
}

/// Numbers of active faults. The fast paths depend on there being none of a kind.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct FaultCounts {
    pub(crate) pauses: i64,
    /// Faults that can do more to a packet than drop it for certain.
    changing_packets: i64,
}

impl FaultCounts {
    fn add(&mut self, fault: &Fault, number: i64) {
        match fault {
            Fault::Pause(_) => self.pauses += number,
            Fault::Partition(_) | Fault::Drop(_) | Fault::Crash { .. } => {}
            _ => self.changing_packets += number,
        }
    }
}

/// The random generators of the pairs of hosts that have needed one. A large run has millions.
#[derive(Debug)]
struct Generators {
    seed: Seed,
    /// Never iterated.
    used: FxHashMap<u64, SplitMix64>,
}

impl Generators {
    fn of(&mut self, from: Owner, to: Owner) -> &mut SplitMix64 {
        let pair = u64::from(from.0) << 32 | u64::from(to.0);
        self.used.entry(pair).or_insert_with(|| self.seed.stream(Purpose::Path { from: from.0, to: to.0 }))
    }
}

impl NetworkModel {
    pub(crate) fn new(seed: Seed, config: ModelConfig) -> NetworkModel {
        let paths = match &config.base {
            DelaySource::Topology(topology) if matches!(**topology, Topology::Graph(_)) => {
                Some(PathTable::new(topology.clone()))
            }
            _ => None,
        };
        let model = NetworkModel {
            limits_hosts: config.limits_hosts(),
            schedules: AccessSchedules::default(),
            bursts: Bursts::new(seed),
            loopback: config.base.loopback(),
            config,
            paths,
            known_paths: FxHashMap::default(),
            generators: Generators { seed, used: FxHashMap::default() },
            fixed_delay: None,
            faults: ActiveFaults::default(),
            counts: FaultCounts::default(),
            applied: 0,
            version: 1,
        };
        NetworkModel { fixed_delay: model.find_fixed_delay(), ..model }
    }

    fn find_fixed_delay(&self) -> Option<Time> {
        let ModelConfig { base, jitter, loss, bursts, duplicate, reorder, .. } = &self.config;
        let DelaySource::AllPairs(Latency::Constant(delay)) = base else { return None };
        let is_plain = jitter.is_zero() && bursts.is_none() && [*loss, *duplicate, reorder.0] == [0.0; 3];
        (is_plain && self.counts.changing_packets == 0).then(|| nanoseconds(*delay))
    }

    pub(crate) fn give_up(&self) -> Time {
        nanoseconds(self.config.give_up)
    }

    /// The path through a topology that is a graph.
    fn path(&mut self, from: Owner, to: Owner) -> Option<&NetworkPath> {
        let (DelaySource::Topology(topology), Some(paths)) = (&self.config.base, &mut self.paths) else {
            return None;
        };
        let (from, to) = (self.config.site(topology, from), self.config.site(topology, to));
        Some(self.known_paths.entry((from as u32, to as u32)).or_insert_with(|| paths.between(from, to)))
    }

    #[inline]
    fn way(&mut self, from: Owner, to: Owner) -> Way {
        let plain = |latency| Way { latency, loss: 0.0, is_limited: false, is_multipath: false };
        match &self.config.base {
            DelaySource::AllPairs(latency) => plain(latency.clone()),
            DelaySource::EachPair(latency) => {
                let pair = Purpose::PairLatency { lower: from.0.min(to.0), higher: from.0.max(to.0) };
                let drawn = Duration::from_nanos(latency.draw(&mut self.generators.seed.stream(pair)));
                plain(Latency::Constant(if drawn.is_zero() { self.loopback } else { drawn }))
            }
            DelaySource::Topology(topology)
                if self.config.site(topology, from) == self.config.site(topology, to) =>
            {
                let site = self.config.site(topology, from);
                // Without a delay, requests and their answers would stop the clock.
                let within = Some(topology.latency_within(site)).filter(|within| !within.is_zero());
                let latency = Latency::Constant(within.unwrap_or(self.loopback));
                Way { loss: topology.loss_within(site), ..plain(latency) }
            }
            DelaySource::Topology(topology) => match &**topology {
                Topology::Matrix(matrix) => {
                    let (from, to) = (self.config.site(topology, from), self.config.site(topology, to));
                    Way { loss: matrix.loss(from, to), ..plain(Latency::Constant(matrix.latency(from, to))) }
                }
                Topology::Graph(_) => {
                    let path = self.path(from, to).expect("a graph has paths");
                    Way {
                        latency: Latency::Constant(path.latency),
                        loss: path.loss,
                        is_limited: !path.links.is_empty() || path.is_multipath,
                        is_multipath: path.is_multipath,
                    }
                }
            },
        }
    }

    /// Whether a fault drops all packets from one host to the other.
    pub(crate) fn is_cut(&self, from: Owner, to: Owner) -> bool {
        let (from, to) = nodes(from, to);
        self.faults.of_pair((from, to)).any(|fault| fault.cuts(from, to))
    }

    /// The faults that apply to a packet. As in the functions below, `datagram` is empty for other packets than datagrams.
    fn applying(&self, from: Owner, to: Owner, datagram: &[u8]) -> impl Iterator<Item = &Fault> + Clone {
        packets::applying(self.faults.of_pair(nodes(from, to)), datagram)
    }

    /// Whether a fault can drop a packet from one host to the other.
    pub(crate) fn is_losing(&self, from: Owner, to: Owner, datagram: &[u8]) -> bool {
        packets::loss(self.applying(from, to, datagram), nodes(from, to)) > 0.0
            || self.meets_bursty_rule(nodes(from, to), datagram)
    }

    /// Whether segments from one host to the other are lost in bursts.
    pub(crate) fn has_bursts(&self, from: Owner, to: Owner) -> bool {
        self.config.bursts.is_some() || self.meets_bursty_rule(nodes(from, to), &[])
    }

    fn meets_bursty_rule(&self, way: (u32, u32), datagram: &[u8]) -> bool {
        packets::bursts(self.faults.of_pair(way), way, datagram).next().is_some()
    }

    /// Sends a packet through the bursty losses of its path, and returns whether it's lost.
    pub(crate) fn loses_in_burst(&mut self, from: Owner, to: Owner, datagram: &[u8]) -> bool {
        let way = nodes(from, to);
        let of_options = self.config.bursts.map(|loss| (loss, ""));
        let of_faults = packets::bursts(self.faults.of_pair(way), way, datagram);
        self.bursts.loses(of_options.into_iter().chain(of_faults), way, fragments(datagram.len()))
    }

    /// Probability that a packet is lost, apart from bursts.
    pub(crate) fn loss(&mut self, from: Owner, to: Owner, datagram: &[u8]) -> f64 {
        let passes = 1.0 - packets::loss(self.applying(from, to, datagram), nodes(from, to));
        let random_loss = 1.0 - (1.0 - self.way(from, to).loss) * (1.0 - self.config.loss);
        1.0 - passes * (1.0 - random_loss)
    }

    /// Draws whether a packet is lost. A datagram of many bytes is lost with any of its fragments.
    pub(crate) fn loses(&mut self, from: Owner, to: Owner, datagram: &[u8]) -> bool {
        if self.fixed_delay.is_some() {
            return self.is_cut(from, to);
        }
        let loss = datagram_loss(self.loss(from, to, datagram), datagram.len());
        self.draw_loss(from, to, loss) | self.loses_in_burst(from, to, datagram)
    }

    /// Draws whether a packet is lost, given the probability.
    #[inline]
    pub(crate) fn draw_loss(&mut self, from: Owner, to: Owner, loss: f64) -> bool {
        loss >= 1.0 || (loss > 0.0 && self.generators.of(from, to).unit() < loss)
    }

    /// Returns the fate of a packet that is sent at this time; `None`: it is lost.
    pub(crate) fn pass(&mut self, from: Owner, to: Owner, datagram: &[u8]) -> Option<Delivery> {
        (!self.loses(from, to, datagram)).then(|| self.delivery(from, to, datagram, None))
    }

    /// Decides about a packet that has passed its uplink. `datagram` is `None` for a segment, and `train` is its luck.
    #[inline]
    pub(crate) fn cross(
        &mut self,
        from: Owner,
        to: Owner,
        datagram: Option<&[u8]>,
        train: Option<Luck>,
        is_faulted: &mut bool,
    ) -> Option<Crossing> {
        if let Some(delay) = self.fixed_delay.filter(|_| self.faults.is_empty()) {
            return Some(Crossing::after(delay));
        }
        let bytes = datagram.unwrap_or_default();
        let by_faults = packets::loss(self.applying(from, to, bytes), nodes(from, to));
        let loss = datagram_loss(1.0 - (1.0 - by_faults) * (1.0 - self.config.loss), bytes.len());
        if self.draw_loss(from, to, loss) | self.loses_in_burst(from, to, bytes) {
            *is_faulted = self.is_losing(from, to, bytes);
            return None;
        }
        let Delivery { delay, copy, faulted } = self.delivery(from, to, bytes, train);
        *is_faulted = faulted;
        let way = self.way(from, to);
        let luck = if way.loss > 0.0 || way.is_multipath { self.generators.of(from, to).unit() } else { 1.0 };
        let copy = copy.filter(|_| datagram.is_some());
        Some(Crossing { delay, copy, luck, throttle: self.throttle(from, to) })
    }

    /// Draws the fate of a packet that isn't lost.
    #[inline]
    fn delivery(&mut self, from: Owner, to: Owner, datagram: &[u8], mut train: Option<Luck>) -> Delivery {
        if let Some(delay) = self.fixed_delay {
            return Delivery { delay, copy: None, faulted: false };
        }
        let (delay, late) = self.delay_in_train(from, to, datagram, &mut train);
        let by_faults = packets::duplicates(self.applying(from, to, datagram), nodes(from, to));
        let doubled = 1.0 - (1.0 - by_faults) * (1.0 - self.config.duplicate);
        let twice = doubled > 0.0 && self.generators.of(from, to).unit() < doubled;
        let copy = twice.then(|| self.delay(from, to, datagram).0);
        Delivery { delay, copy, faulted: late || (twice && by_faults > 0.0) }
    }

    /// Changes a byte of a datagram with the probability of its faults. Returns whether it did.
    pub(crate) fn corrupt(&mut self, from: Owner, to: Owner, bytes: &mut [u8]) -> bool {
        let pair = nodes(from, to);
        self.fixed_delay.is_none()
            && !self.faults.is_empty()
            && packets::corrupt(self.faults.of_pair(pair), pair, self.generators.of(from, to), bytes)
    }

    /// The delay of all packets with this latency, if it doesn't vary.
    fn constant_delay(&self, latency: &Latency) -> Option<Time> {
        let is_plain = self.config.jitter.is_zero() && self.config.reorder.0 == 0.0 && self.faults.is_empty();
        match latency {
            Latency::Constant(delay) if is_plain => Some(nanoseconds(*delay)),
            _ => self.fixed_delay,
        }
    }

    /// Returns the delay of a packet, and whether a fault changed it.
    pub(crate) fn delay(&mut self, from: Owner, to: Owner, datagram: &[u8]) -> (Time, bool) {
        self.delay_in_train(from, to, datagram, &mut None)
    }

    /// The same for a packet that shares its luck with others.
    pub(crate) fn delay_in_train(
        &mut self,
        from: Owner,
        to: Owner,
        datagram: &[u8],
        train: &mut Option<Luck>,
    ) -> (Time, bool) {
        if let Some(delay) = self.fixed_delay {
            return (delay, false);
        }
        let (latency, (share, time)) = (self.way(from, to).latency, self.config.reorder);
        if let Some(delay) = self.constant_delay(&latency) {
            return (delay, false);
        }
        Luck::draw(train, self.generators.of(from, to), |random| {
            let mut delay = latency.draw(random) as i128;
            if self.config.jitter > Duration::ZERO {
                delay += i128::from((self.config.jitter.as_nanos() as f64 * random.normal()) as i64);
            }
            if share > 0.0 && random.unit() < share {
                delay += time.as_nanos() as i128;
            }
            let applying = packets::applying(self.faults.of_pair(nodes(from, to)), datagram);
            let late = packets::late(applying, nodes(from, to), random);
            // Jitter can make the sum negative.
            (Time::try_from((delay + late).max(0)).unwrap_or(Time::MAX), late != 0)
        })
    }

    /// The mean delay without faults.
    pub(crate) fn latency(&mut self, from: Owner, to: Owner) -> Duration {
        self.way(from, to).latency.mean()
    }

    pub(crate) fn is_behind_nat(&self, host: Owner) -> bool {
        self.config.access(host).is_behind_nat
    }

    /// Adds a fault.
    pub(crate) fn begin_fault(&mut self, fault: Fault) -> FaultId {
        self.applied += 1;
        let id = FaultId(self.applied);
        if !fault.is_momentary() {
            self.counts.add(&fault, 1);
            self.faults.insert(id, fault);
            self.version += 1;
            self.fixed_delay = self.find_fixed_delay();
        }
        id
    }

    /// Removes a fault and returns it.
    pub(crate) fn end_fault(&mut self, id: FaultId) -> Option<Fault> {
        let ended = self.faults.remove(id);
        if let Some(fault) = &ended {
            self.counts.add(fault, -1);
        }
        self.version += 1;
        self.fixed_delay = self.find_fixed_delay();
        ended
    }

    pub(crate) fn faults(&self) -> &ActiveFaults<FaultId> {
        &self.faults
    }

    /// Whether the index and the counts agree with the faults.
    pub(crate) fn has_consistent_faults(&self) -> bool {
        let mut counts = FaultCounts::default();
        for (_, fault) in self.faults.all() {
            counts.add(fault, 1);
        }
        counts == self.counts && self.faults.is_consistent()
    }

    /// Whether a fault holds packets back.
    pub(crate) fn has_pauses(&self) -> bool {
        self.counts.pauses > 0
    }

    /// Whether a fault holds the packets of an instance back.
    #[inline]
    pub(crate) fn is_paused(&self, owner: Owner) -> bool {
        let pauses = |fault: &Fault| matches!(fault, Fault::Pause(nodes) if nodes.contains(node(owner)));
        self.has_pauses() && self.faults.of_node(node(owner)).any(|(_, fault)| pauses(fault))
    }
}
