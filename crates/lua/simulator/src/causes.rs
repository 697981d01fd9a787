//! Finds the cause of each packet: the packet whose receipt ran the code that sent it, directly or through new threads and
//! events. It joins the steps of the nodes with the packets of the network.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;
use splay_drivers::driver::{Cause, Step};

use crate::entry::hash;
use crate::observer::{ConnectionId, Packet};
use crate::steps::NodeStep;
use crate::time::{Time, nanoseconds};

/// Sends and packets between two nodes that wait for their partners, at most.
const MAX_WAITING: usize = 256;

/// Receipts that can still be causes, at most.
const MAX_RECEIPTS: usize = 1 << 20;

/// Counts the packets of a run from 1.
pub type PacketNumber = u64;

/// Things between two nodes, the oldest first. Never iterated.
type Waiting<T> = FxHashMap<(u32, u32), VecDeque<(Payload, T)>>;

/// A send, its packet and its receipt have this in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Payload {
    hash: u64,
    connection: Option<ConnectionId>,
}

impl Payload {
    fn new(bytes: &[u8], connection: Option<ConnectionId>) -> Payload {
        Payload { hash: hash(bytes) as u64, connection }
    }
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
    /// Causes of sends whose packets have not been seen, with their times.
    sends: Waiting<(Time, (Cause, Option<PacketNumber>))>,
    /// Packets that were not received, with their arrivals.
    in_flight: Waiting<(Time, PacketNumber)>,
    /// Steps that received a packet, in ascending order, with their nodes.
    receipts: VecDeque<(Cause, u32, PacketNumber)>,
    /// By node: the last two microseconds in which it made steps, the earlier one first. Never iterated.
    active_at: FxHashMap<u32, (Time, Time)>,
}

impl Causes {
    /// Returns the packet that the step receives, if it is known.
    pub fn step(&mut self, step: &NodeStep<'_>) -> Option<PacketNumber> {
        let (now, active_at) = (nanoseconds(step.at), self.active_at.entry(step.node).or_default());
        if active_at.1 < now {
            *active_at = (active_at.1, now);
        }
        let idle_since = active_at.0;
        match step.step {
            Step::Send(to, bytes) => {
                let index = self.receipts.binary_search_by_key(&step.cause, |receipt| receipt.0).ok();
                let receipt =
                    index.map(|index| self.receipts[index]).filter(|receipt| receipt.1 == step.node);
                let payload = Payload::new(bytes, step.connection);
                push(
                    &mut self.sends,
                    (step.node, to),
                    payload,
                    (now, (step.cause, receipt.map(|receipt| receipt.2))),
                );
                None
            }
            Step::Receive(from, bytes) => {
                let (way, payload) = ((from, step.node), Payload::new(bytes, step.connection));
                let first = self.first_queued(way, payload, idle_since, now);
                let is_possible = |&(at, packet): &(Time, _)| {
                    at / 1000 <= now / 1000 && first.is_none_or(|first| packet == first)
                };
                let received = take(&mut self.in_flight, way, payload, is_possible);
                self.receipts.extend(received.map(|(_, packet)| (step.cause, step.node, packet)));
                if self.receipts.len() > MAX_RECEIPTS {
                    self.receipts.pop_front();
                }
                received.map(|(_, packet)| packet)
            }
            _ => None,
        }
    }

    /// The first of the equal datagrams that have waited for a node, as during a pause. If one arrives just now, the node reads
    /// without delay, so earlier ones have met a closed socket.
    fn first_queued(
        &self,
        way: (u32, u32),
        payload: Payload,
        idle_since: Time,
        now: Time,
    ) -> Option<PacketNumber> {
        let queue = self.in_flight.get(&way).filter(|_| payload.connection.is_none())?;
        let equal = queue.iter().filter(|(other, _)| *other == payload).map(|(_, arrival)| *arrival);
        let since = |begin| equal.clone().filter(|(at, _)| (begin..now + 1000).contains(at)).min();
        since(now).or_else(|| since(idle_since)).map(|(_, packet)| packet)
    }

    /// Numbers a packet, and finds its cause.
    pub fn packet(&mut self, packet: &Packet<'_>) -> Origin {
        self.packets += 1;
        let (way, payload) = ((packet.from, packet.to), Payload::new(packet.bytes, packet.connection));
        if let Some(arrives) = packet.arrives {
            push(&mut self.in_flight, way, payload, (arrives, self.packets));
        }
        // A packet on limited links is seen when it arrives, and its sender may have sent others since.
        let send = take(&mut self.sends, way, payload, |(at, _)| *at <= packet.left);
        let (step, cause) = send.map(|(_, origin)| origin).unzip();
        Origin { number: self.packets, step, packet: cause.flatten() }
    }
}

fn push<T>(waiting: &mut Waiting<T>, way: (u32, u32), payload: Payload, value: T) {
    let queue = waiting.entry(way).or_default();
    if queue.len() == MAX_WAITING {
        queue.pop_front();
    }
    queue.push_back((payload, value));
}

/// Takes the last possible partner with this payload. Streams join and split payloads, so another one of the stream will do.
fn take<T>(
    waiting: &mut Waiting<T>,
    way: (u32, u32),
    payload: Payload,
    is_possible: impl Fn(&T) -> bool,
) -> Option<T> {
    let queue = waiting.get_mut(&way)?;
    let is_of_stream = |other: &Payload| other.connection.is_some() && other.connection == payload.connection;
    let exact = queue.iter().rposition(|(other, value)| *other == payload && is_possible(value));
    let index = exact
        .or_else(|| queue.iter().rposition(|(other, value)| is_of_stream(other) && is_possible(value)))?;
    let (_, value) = queue.remove(index)?;
    if queue.is_empty() {
        waiting.remove(&way);
    }
    Some(value)
}
