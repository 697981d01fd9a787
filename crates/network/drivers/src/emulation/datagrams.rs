//! Datagrams in flight from and to a UDP socket. Decides; touches no socket.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use splay_model::access::NatMappings;
use splay_model::faults::{Fault, packets};
use splay_model::seed::{Purpose, SplitMix64};
use splay_model::topology::DEFAULT_QUEUE_PACKETS;
use splay_model::topology::NetworkPath;
use splay_tcp_model::link_queue::{datagram_loss, datagram_size};

use super::traffic::EmulatedNetwork;

/// Probability that a packet is lost.
pub(super) fn packet_loss<'a>(
    way: &NetworkPath,
    faults: impl IntoIterator<Item = &'a Fault> + Clone,
    ends: (u32, u32),
) -> f64 {
    1.0 - (1.0 - way.loss) * (1.0 - packets::loss(faults, ends))
}

/// Latency of a packet that departs now.
pub(super) fn packet_latency<'a>(
    latency: Duration,
    faults: impl IntoIterator<Item = &'a Fault>,
    ends: (u32, u32),
    random: &mut SplitMix64,
) -> Duration {
    let delay = latency.as_nanos() as i128 + packets::late(faults, ends, random);
    // A latency that varies below zero is zero.
    Duration::from_nanos(u64::try_from(delay.max(0)).unwrap_or(u64::MAX))
}

/// Delivery of a datagram through the emulated network.
#[derive(Debug)]
pub(super) struct Delivery<'a> {
    /// Time of arrival.
    pub(super) due: Duration,
    /// Time at which a duplicate arrives.
    pub(super) copy: Option<Duration>,
    pub(super) bytes: Cow<'a, [u8]>,
}

impl Delivery<'_> {
    /// Delivers the bytes unchanged at `due`.
    pub(super) fn at(due: Duration, bytes: &[u8]) -> Delivery<'_> {
        Delivery { due, copy: None, bytes: bytes.into() }
    }
}

/// Path of the datagrams from one instance to another.
#[derive(Debug)]
pub(super) struct DatagramPath {
    ends: (u32, u32),
    pub(super) way: Rc<NetworkPath>,
    random: SplitMix64,
    /// Departures of the datagrams that wait for links.
    waiting: VecDeque<Duration>,
}

impl DatagramPath {
    pub(super) fn new(network: &EmulatedNetwork, from: u32, to: u32) -> DatagramPath {
        let random = network.seed().stream(Purpose::Path { from, to });
        DatagramPath {
            ends: (from, to),
            way: Rc::new(network.way(from, to)),
            random,
            waiting: VecDeque::new(),
        }
    }

    /// Makes a random generator for one connection on this path.
    pub(super) fn stream(&mut self) -> SplitMix64 {
        SplitMix64::new(self.random.next_u64())
    }

    /// Sends a datagram at a time. Returns `None` if it is lost or a queue is full.
    pub(super) fn pass<'a>(
        &mut self,
        network: &EmulatedNetwork,
        faults: &[Fault],
        at: Duration,
        bytes: &'a [u8],
    ) -> Option<Delivery<'a>> {
        while self.waiting.front().is_some_and(|departs| *departs <= at) {
            self.waiting.pop_front();
        }
        let most = self.way.queue_packets.unwrap_or(DEFAULT_QUEUE_PACKETS) as usize;
        if self.waiting.len() > most {
            return None;
        }
        let departs = network.reserve(&self.way, self.ends, at, datagram_size(bytes.len()));
        if departs > at {
            self.waiting.push_back(departs);
        }
        let random = &mut self.random;
        let applying = || packets::applying(faults, bytes);
        let loss = datagram_loss(packet_loss(&self.way, applying(), self.ends), bytes.len());
        if loss > 0.0 && random.unit() < loss {
            return None;
        }
        let arrives = |random: &mut SplitMix64| {
            departs + packet_latency(self.way.latency, applying(), self.ends, random)
        };
        let mut delivery = Delivery::at(arrives(random), bytes);
        if !faults.is_empty() {
            let twice = packets::duplicates(applying(), self.ends);
            delivery.copy = (twice > 0.0 && random.unit() < twice).then(|| arrives(random));
            packets::corrupt(faults, self.ends, random, delivery.bytes.to_mut());
        }
        Some(delivery)
    }
}

/// A datagram in flight, with its peer.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) peer: SocketAddr,
    pub(super) bytes: Box<[u8]>,
}

/// Datagrams by time of arrival.
#[derive(Debug, Default)]
pub(super) struct DatagramQueue {
    packets: BTreeMap<(Duration, u64), Packet>,
    added: u64,
}

impl DatagramQueue {
    fn add(&mut self, due: Duration, peer: SocketAddr, bytes: &[u8]) {
        self.added += 1;
        self.packets.insert((due, self.added), Packet { peer, bytes: bytes.into() });
    }

    /// Adds a datagram, and its duplicate if there is one.
    pub(super) fn take(&mut self, delivery: &Delivery<'_>, peer: SocketAddr) {
        for due in [Some(delivery.due), delivery.copy].into_iter().flatten() {
            self.add(due, peer, &delivery.bytes);
        }
    }

    pub(super) fn next_due(&self) -> Option<Duration> {
        self.packets.keys().next().map(|(due, _)| *due)
    }

    /// Removes the next datagram that has arrived.
    pub(super) fn pop(&mut self, now: Duration) -> Option<Packet> {
        let first = self.packets.first_entry().filter(|first| first.key().0 <= now)?;
        Some(first.remove())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.packets.is_empty()
    }
}

#[derive(Debug, Default)]
pub(super) struct DatagramSocket {
    /// Peer that it was connected to.
    pub(super) peer: Option<SocketAddr>,
    pub(super) out: DatagramQueue,
    pub(super) inbox: DatagramQueue,
    /// Received datagrams pass the emulation before the instance gets them.
    pub(super) watches_inbox: bool,
    /// Error that the system has reported and the program has not read.
    pub(super) error: Option<i32>,
    /// The instance knows that it can read.
    pub(super) read_reported: bool,
    /// Only used behind NAT.
    pub(super) mappings: NatMappings<()>,
}

impl DatagramSocket {
    pub(super) fn readable(&self, now: Duration) -> bool {
        self.error.is_some() || self.inbox.next_due().is_some_and(|due| due <= now)
    }

    /// Time of the next event that the inner driver does not report.
    pub(super) fn next(&self) -> Option<Duration> {
        let inbox = self.inbox.next_due().filter(|_| !self.read_reported);
        [self.out.next_due(), inbox].into_iter().flatten().min()
    }
}
