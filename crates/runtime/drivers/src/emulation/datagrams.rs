//! Datagrams in flight from and to a UDP socket. Decides; touches no socket.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use splay_model::access::NatMappings;
use splay_model::faults::{Fault, packets};
use splay_model::seed::{Purpose, SplitMix64};
use splay_tcp_model::packet_size::{buffered_size, datagram_loss};

use super::traffic::{Direction, EmulatedNetwork};
use super::way::{Portion, Way};

/// Probability that a packet is lost.
pub(super) fn packet_loss<'a>(way: &Way, faults: impl IntoIterator<Item = &'a Fault> + Clone) -> f64 {
    1.0 - (1.0 - way.loss) * (1.0 - packets::loss(faults, way.ends))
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

    /// Draws the fate of a datagram that departs at `at`, and isn't lost.
    pub(super) fn draw<'a>(
        at: Duration,
        latency: Duration,
        faults: &[Fault],
        ends: (u32, u32),
        random: &mut SplitMix64,
        bytes: &'a [u8],
    ) -> Delivery<'a> {
        let applying = || packets::applying(faults, bytes);
        let arrives = |random: &mut SplitMix64| at + packet_latency(latency, applying(), ends, random);
        let mut delivery = Delivery::at(arrives(random), bytes);
        if !faults.is_empty() {
            let twice = packets::duplicates(applying(), ends);
            delivery.copy = (twice > 0.0 && random.unit() < twice).then(|| arrives(random));
            packets::corrupt(faults, ends, random, delivery.bytes.to_mut());
        }
        delivery
    }
}

/// Path of the datagrams from one instance to another.
#[derive(Debug)]
pub(super) struct DatagramPath {
    pub(super) way: Rc<Way>,
    random: SplitMix64,
}

impl DatagramPath {
    pub(super) fn new(network: &EmulatedNetwork, (from, to): (u32, u32), portion: Portion) -> DatagramPath {
        let random = network.seed().stream(Purpose::Path { from, to });
        DatagramPath { way: Rc::new(Way::new(network, (from, to), portion, 0)), random }
    }

    /// Makes a random generator for one connection on this path.
    pub(super) fn stream(&mut self) -> SplitMix64 {
        SplitMix64::new(self.random.next_u64())
    }

    /// Sends a datagram on a way without limited links. Returns `None` if it is lost.
    pub(super) fn pass<'a>(
        &mut self,
        faults: &[Fault],
        at: Duration,
        bytes: &'a [u8],
    ) -> Option<Delivery<'a>> {
        let Some(latency) = self.way.latency else { return Some(Delivery::at(at, bytes)) };
        let loss = datagram_loss(packet_loss(&self.way, packets::applying(faults, bytes)), bytes.len());
        let is_lost = loss > 0.0 && self.random.unit() < loss;
        (!is_lost).then(|| Delivery::draw(at, latency, faults, self.way.ends, &mut self.random, bytes))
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
    pub(super) fn add(&mut self, due: Duration, peer: SocketAddr, bytes: Box<[u8]>) {
        self.added += 1;
        self.packets.insert((due, self.added), Packet { peer, bytes });
    }

    /// Adds a datagram, and its duplicate if there is one.
    pub(super) fn take(&mut self, delivery: &Delivery<'_>, peer: SocketAddr) {
        for due in [Some(delivery.due), delivery.copy].into_iter().flatten() {
            self.add(due, peer, delivery.bytes[..].into());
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
    /// Datagrams on their way to the receive buffer.
    pub(super) inbox: DatagramQueue,
    /// The receive buffer, and the bytes of it that are in use. The emulation keeps the system's own buffer empty.
    pub(super) received: VecDeque<Packet>,
    pub(super) received_bytes: usize,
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
    pub(super) fn queue(&mut self, direction: Direction) -> &mut DatagramQueue {
        match direction {
            Direction::Send => &mut self.out,
            Direction::Receive => &mut self.inbox,
        }
    }

    /// Moves the datagrams that have arrived into a receive buffer of this size. Returns the number that didn't fit.
    pub(super) fn fill_buffer(&mut self, now: Duration, size: usize) -> u64 {
        let mut dropped = 0;
        while let Some(packet) = self.inbox.pop(now) {
            let bytes = self.received_bytes + buffered_size(packet.bytes.len());
            if bytes > size && !self.received.is_empty() {
                dropped += 1;
            } else {
                self.received_bytes = bytes;
                self.received.push_back(packet);
            }
        }
        dropped
    }

    /// Takes the oldest datagram from the receive buffer.
    pub(super) fn read(&mut self) -> Option<Packet> {
        self.received.pop_front().inspect(|packet| self.received_bytes -= buffered_size(packet.bytes.len()))
    }

    pub(super) fn readable(&self, now: Duration) -> bool {
        self.error.is_some()
            || !self.received.is_empty()
            || self.inbox.next_due().is_some_and(|due| due <= now)
    }

    /// Time of the next event that the inner driver does not report.
    pub(super) fn next(&self) -> Option<Duration> {
        let inbox = if self.received.is_empty() { self.inbox.next_due() } else { Some(Duration::ZERO) };
        let inbox = inbox.filter(|_| !self.read_reported);
        [self.out.next_due(), inbox].into_iter().flatten().min()
    }
}
