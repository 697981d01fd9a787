//! Finds the cause of each packet: the packet whose receipt ran the code that sent it, directly or through new threads and
//! events. It joins the steps of the nodes with the packets of the network.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, VecDeque};

use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use splay_drivers::driver::{Cause, Step};

use crate::entry::hash;
use crate::observer::{ConnectionId, Packet};
use crate::steps::NodeStep;
use crate::time::{Time, nanoseconds};

/// Counts the packets of a run from 1.
pub type PacketNumber = u64;

/// The datagrams from one node to another, or one direction of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Channel {
    from: u32,
    to: u32,
    connection: Option<ConnectionId>,
}

/// A send, its packet and its receipt have this in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Payload {
    channel: Channel,
    hash: u64,
}

impl Payload {
    fn new(from: u32, to: u32, connection: Option<ConnectionId>, bytes: &[u8]) -> Payload {
        Payload { channel: Channel { from, to, connection }, hash: hash(bytes) as u64 }
    }
}

/// A time, and a counter that orders the entries with that time.
type Stamp = (Time, u64);

/// Sends that wait for their packets, or packets that wait for their receipts.
#[derive(Debug, Default)]
struct Waiting<T> {
    added: u64,
    /// Each list is in the order of its stamps. Never iterated.
    entries: FxHashMap<Payload, SmallVec<(Stamp, T), 1>>,
    /// The hashes of the entries that belong to connections.
    of_streams: BTreeMap<(Channel, Stamp), u64>,
}

/// The number of a packet, and the reason why it was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    pub number: PacketNumber,
    /// The step that made its sender run; `None`: no program has sent it, as with a retransmission.
    pub step: Option<Cause>,
    /// The packet that this step has received; `None`: a timer, the start of its sender, or a retransmission.
    pub packet: Option<PacketNumber>,
}

#[derive(Debug, Default)]
pub struct Causes {
    packets: PacketNumber,
    /// Causes of sends whose packets have not been seen, by their times.
    sends: Waiting<(Cause, Option<PacketNumber>)>,
    /// Packets that were not received, by their arrivals.
    in_flight: Waiting<PacketNumber>,
    /// Steps that received a packet, in ascending order, with their nodes.
    receipts: VecDeque<(Cause, u32, PacketNumber)>,
    /// By node: the last two microseconds in which it made steps, the earlier one first. Never iterated.
    active_at: FxHashMap<u32, (Time, Time)>,
}

impl Causes {
    /// Saves memory in a long run. Afterwards, a packet that an older receipt causes seems to have no cause.
    pub fn keep_last_receipts(&mut self, count: usize) {
        self.receipts.drain(..self.receipts.len().saturating_sub(count));
    }

    /// Returns the packet that the step receives, if it is known.
    pub fn step(&mut self, step: &NodeStep<'_>) -> Option<PacketNumber> {
        let (now, active_at) = (nanoseconds(step.at), self.active_at.entry(step.node).or_default());
        if active_at.1 < now {
            *active_at = (active_at.1, now);
        }
        let idle_since = active_at.0;
        match step.step {
            Step::Send(to, bytes) => {
                let receipt = self.received_by(step.node, step.cause);
                let payload = Payload::new(step.node, to, step.connection, bytes);
                self.sends.add(payload, now, (step.cause, receipt));
                None
            }
            Step::Receive(from, bytes) => {
                let packet =
                    self.receive(Payload::new(from, step.node, step.connection, bytes), idle_since, now)?;
                self.receipts.push_back((step.cause, step.node, packet));
                Some(packet)
            }
            _ => None,
        }
    }

    /// The packet that a step of a node has received.
    pub fn received_by(&self, node: u32, step: Cause) -> Option<PacketNumber> {
        let mut receipt = self.receipts.back()?;
        // Nearly always, the step is the latest one.
        if receipt.0 > step {
            receipt = &self.receipts[self.receipts.binary_search_by_key(&step, |receipt| receipt.0).ok()?];
        }
        (receipt.0 == step && receipt.1 == node).then_some(receipt.2)
    }

    /// Of equal datagrams that have waited for a node, as during a pause, the first is received first. If
    /// one arrives just now, the node reads without delay, so earlier ones have met a closed socket.
    fn receive(&mut self, payload: Payload, idle_since: Time, now: Time) -> Option<PacketNumber> {
        // The times of steps are whole microseconds.
        let until = now + 999;
        if payload.channel.connection.is_none() {
            for since in [now, idle_since] {
                if let Some(packet) = self.in_flight.take_first(payload, since, until) {
                    return Some(packet);
                }
            }
        }
        self.in_flight.take_last(payload, until)
    }

    /// Numbers a packet, and finds its cause.
    pub fn packet(&mut self, packet: &Packet<'_>) -> Origin {
        self.packets += 1;
        let payload = Payload::new(packet.from, packet.to, packet.connection, packet.bytes);
        if let Some(arrives) = packet.arrives {
            self.in_flight.add(payload, arrives, self.packets);
        }
        // A packet on limited links is seen when it arrives, and its sender may have sent others since.
        let (step, cause) = self.sends.take_last(payload, packet.left).unzip();
        Origin { number: self.packets, step, packet: cause.flatten() }
    }
}

impl<T> Waiting<T> {
    fn add(&mut self, payload: Payload, at: Time, value: T) {
        self.added += 1;
        let stamp = (at, self.added);
        let list = self.entries.entry(payload).or_default();
        list.insert(list.partition_point(|entry| entry.0 < stamp), (stamp, value));
        if payload.channel.connection.is_some() {
            self.of_streams.insert((payload.channel, stamp), payload.hash);
        }
    }

    /// Takes the first entry with this payload in a period.
    fn take_first(&mut self, payload: Payload, since: Time, until: Time) -> Option<T> {
        self.take(payload, |list| {
            let index = list.partition_point(|((at, _), _)| *at < since);
            list.get(index).is_some_and(|((at, _), _)| *at <= until).then_some(index)
        })
    }

    /// Takes the last entry with this payload up to a time. Streams join and split payloads, so another
    /// entry of the stream will do.
    fn take_last(&mut self, payload: Payload, until: Time) -> Option<T> {
        let last =
            self.take(payload, |list| list.partition_point(|((at, _), _)| *at <= until).checked_sub(1));
        if last.is_some() {
            return last;
        }
        let channel = payload.channel;
        let period = (channel, (0, 0))..=(channel, (until, u64::MAX));
        let (&(_, stamp), &hash) = self.of_streams.range(period).next_back()?;
        self.take(Payload { channel, hash }, |list| list.iter().position(|entry| entry.0 == stamp))
    }

    fn take(&mut self, payload: Payload, choose: impl FnOnce(&[(Stamp, T)]) -> Option<usize>) -> Option<T> {
        let Entry::Occupied(mut list) = self.entries.entry(payload) else { return None };
        let index = choose(list.get())?;
        let (stamp, value) = list.get_mut().remove(index);
        if list.get().is_empty() {
            list.remove();
        }
        if payload.channel.connection.is_some() {
            self.of_streams.remove(&(payload.channel, stamp));
        }
        Some(value)
    }
}
