//! Lets all workers of a process use one [model of limited links](splay_tcp_model::links).
//!
//! A worker with packets in the links wakes up for each of their events, and advances them for everyone. When another worker's
//! packet comes out, it goes into that worker's mailbox. Nobody has to be woken for that, since the owner is waiting for the same
//! event or an earlier one.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_model::drops::DropCause;
use splay_model::faults::{AccessSchedules, Bursts, Fault, packets};
use splay_model::queues::Queues;
use splay_model::seed::{Purpose, Seed, SplitMix64};
use splay_tcp_model::Nanos;
use splay_tcp_model::links::{Crossing, Exit, Flow, Links, Outcome};
use splay_tcp_model::packet_size::{MTU_BYTES, datagram_loss, fragments};
use splay_tcp_model::tcp::{Luck, Side};

use super::datagrams::{Delivery, packet_latency};
use super::shares::Shares;
use super::stream::Surroundings;
use super::traffic::{Direction, EmulatedNetwork};
use super::way::Way;
use super::{EmulatedDriver, SocketKind, nanos};
use crate::driver::SocketId;

/// Leads from packets back to their socket. Each packet holds a clone, so the socket also knows whether any are left.
#[derive(Debug, Clone)]
pub(super) struct Tag {
    worker: usize,
    socket: Arc<AtomicU32>,
}

impl Tag {
    pub(super) fn new(worker: usize, socket: SocketId) -> Tag {
        Tag { worker, socket: Arc::new(AtomicU32::new(socket.0)) }
    }

    pub(super) fn has_packets(&self) -> bool {
        Arc::strong_count(&self.socket) > 1
    }

    /// Gives the packets to another socket of the same worker.
    pub(super) fn redirect(&self, socket: SocketId) {
        self.socket.store(socket.0, Ordering::Relaxed);
    }
}

#[derive(Debug, Clone)]
pub(super) enum Cargo {
    /// A segment from this end, which its connection knows by a ticket, and the luck of its train.
    Segment(Side, u32, Option<Luck>),
    /// A datagram that the socket sends to a peer, or receives from it.
    Datagram(Direction, SocketAddr, Box<[u8]>),
}

#[derive(Debug, Clone)]
pub(super) struct Parcel {
    tag: Tag,
    ends: (u32, u32),
    /// See [`Way::latency`].
    latency: Option<Duration>,
    cargo: Cargo,
}

impl Parcel {
    fn cross(&mut self, faults: &[Fault], bursts: &mut Bursts, random: &mut SplitMix64) -> Option<Crossing> {
        let Some(latency) = self.latency else { return Some(Crossing::after(0)) };
        let datagram = if let Cargo::Datagram(_, _, bytes) = &self.cargo { &bytes[..] } else { &[] };
        if loses_in_burst(bursts, faults, self.ends, datagram) {
            return None;
        }
        let bytes = match &mut self.cargo {
            Cargo::Datagram(_, _, bytes) => bytes,
            Cargo::Segment(_, _, train) => {
                let applying = || packets::applying(faults, &[]);
                let delay = nanos(Luck::draw(train, random, |random| {
                    packet_latency(latency, applying(), self.ends, random)
                }));
                let survives = random.unit() >= packets::loss(applying(), self.ends);
                return survives.then(|| Crossing { luck: random.unit(), ..Crossing::after(delay) });
            }
        };
        if random.unit()
            < datagram_loss(packets::loss(packets::applying(faults, bytes), self.ends), bytes.len())
        {
            return None;
        }
        let delivery = Delivery::draw(Duration::ZERO, latency, faults, self.ends, random, bytes);
        let crossing = Crossing {
            copy: delivery.copy.map(nanos),
            luck: random.unit(),
            ..Crossing::after(nanos(delivery.due))
        };
        *bytes = delivery.bytes.into();
        Some(crossing)
    }
}

fn loses_in_burst(bursts: &mut Bursts, faults: &[Fault], ends: (u32, u32), datagram: &[u8]) -> bool {
    bursts.loses(packets::bursts(faults, ends, datagram), ends, fragments(datagram.len()))
}

impl EmulatedNetwork {
    /// Sends a packet through the bursty losses of a way without limited links, and returns whether it's lost.
    pub(super) fn loses_in_burst(&self, faults: &[Fault], way: &Way, datagram: &[u8]) -> bool {
        way.latency.is_some()
            && packets::bursts(faults, way.ends, datagram).next().is_some()
            && loses_in_burst(&mut self.links().bursts, faults, way.ends, datagram)
    }
}

#[derive(Debug, Default)]
struct Mailbox {
    exits: VecDeque<Exit<Parcel>>,
    /// The worker's packets that are still in the links.
    expected: usize,
}

#[derive(Debug)]
pub(super) struct SharedLinks {
    pub(super) links: Links<Parcel>,
    pub(super) shares: Shares,
    /// A large datagram may have spent over a millisecond too long on a downlink.
    has_late_fragments: bool,
    mailboxes: Vec<Mailbox>,
    bursts: Bursts,
    seed: Seed,
    /// By sender and receiver. Never iterated.
    generators: FxHashMap<(u32, u32), SplitMix64>,
}

impl SharedLinks {
    pub(super) fn new(queues: Queues, schedules: AccessSchedules, seed: Seed) -> SharedLinks {
        let (mut links, generators) = (Links::new(queues, seed), FxHashMap::default());
        links.follow_schedules(schedules);
        SharedLinks {
            links,
            shares: Shares::default(),
            has_late_fragments: false,
            mailboxes: Vec::new(),
            bursts: Bursts::new(seed),
            seed,
            generators,
        }
    }

    pub(super) fn warnings(&self) -> Vec<&'static str> {
        let divided = self.shares.has_divided.then_some(
            "several splayds share a limited link, and need about 0.5 s to divide it, so short transfers can finish too early; \
             `splay sim` and `splay run` share it exactly",
        );
        let late = self.has_late_fragments.then_some(
            "splayds hand over a large datagram whole, so it can be late by up to its own time on the receiver's downlink; \
             `splay sim` and `splay run` time each fragment",
        );
        divided.into_iter().chain(late).collect()
    }

    /// Returns the number for the new worker's tags.
    pub(super) fn add_worker(&mut self) -> usize {
        self.mailboxes.push(Mailbox::default());
        self.mailboxes.len() - 1
    }

    pub(super) fn send(&mut self, at: Nanos, way: &Way, mut bytes: usize, tag: &Tag, cargo: Cargo) {
        let route = self.links.route(way.stages.iter().copied(), way.loss);
        self.shares.note(way, &mut self.links);
        // Another splayd hands over a large datagram whole, but its first fragments would have found this link idle.
        if let (Some(upstream_bps), Some(first), true) =
            (way.upstream_bps, way.stages.first(), bytes > MTU_BYTES)
        {
            // The rate of a scheduled link isn't that of its stage, so it gets the whole datagram.
            let is_scheduled = self.links.is_scheduled(first.id);
            let idle_seconds = at.saturating_sub(self.links.busy_until(first.id)) as f64 / 1e9;
            let seconds = idle_seconds.min(8.0 * (bytes - MTU_BYTES) as f64 / upstream_bps as f64);
            if !is_scheduled {
                bytes -= (bytes - MTU_BYTES).min((seconds * first.bits_per_second as f64 / 8.0) as usize);
            }
            self.has_late_fragments |=
                is_scheduled || (bytes - MTU_BYTES) as u64 * 8_000 > first.bits_per_second;
        }
        let flow = match &cargo {
            Cargo::Segment(..) => Flow::of_connection(Arc::as_ptr(&tag.socket).addr() as u64),
            Cargo::Datagram(_, peer, payload) => {
                let known = |position| if position == 0 { number_of_stranger(peer) } else { position };
                Flow::of_datagram(known(way.ends.0), known(way.ends.1), payload)
            }
        };
        self.mailboxes[tag.worker].expected += 1;
        self.links.send(
            at,
            route,
            flow,
            bytes,
            Parcel { tag: tag.clone(), ends: way.ends, latency: way.latency, cargo },
        );
    }

    /// The time at which a worker has to call [`SharedLinks::take_exit`].
    fn next_event(&self, worker: usize) -> Option<Nanos> {
        let Mailbox { exits, expected } = &self.mailboxes[worker];
        exits.front().map(|exit| exit.at).or(self.links.next_event().filter(|_| *expected > 0))
    }

    /// Returns a worker's next packet that has left the links by this time.
    fn take_exit(&mut self, worker: usize, now: Nanos, faults: &[Fault]) -> Option<Exit<Parcel>> {
        while self.mailboxes[worker].exits.is_empty() && self.mailboxes[worker].expected > 0 {
            let exit = self.links.advance(now, &mut |parcel| {
                let (from, to) = parcel.ends;
                let random = self
                    .generators
                    .entry((from, to))
                    .or_insert_with(|| self.seed.stream(Purpose::Path { from, to }));
                let crossing = parcel.cross(faults, &mut self.bursts, random)?;
                self.mailboxes[parcel.tag.worker].expected += usize::from(crossing.copy.is_some());
                Some(crossing)
            })?;
            let mailbox = &mut self.mailboxes[exit.payload.tag.worker];
            mailbox.expected -= 1;
            mailbox.exits.push_back(exit);
        }
        self.mailboxes[worker].exits.pop_front()
    }
}

/// Stands in for the position of a peer that uses none of the job's ports, so that it still has a flow of its own.
fn number_of_stranger(peer: &SocketAddr) -> u32 {
    std::hash::BuildHasher::hash_one(&rustc_hash::FxBuildHasher, peer) as u32
}

impl EmulatedDriver {
    pub(super) fn next_link_event(&self) -> Option<Duration> {
        let network = self.traffic.emulation().filter(|_| self.uses_links)?;
        network.links().next_event(self.worker).map(Duration::from_nanos)
    }

    /// Hands this worker's packets from the links to their sockets. Each is handled at its own time, so a connection keeps its
    /// pace even if the worker is late.
    pub(super) fn run_links(&mut self, now: Duration) {
        let Some(network) = self.traffic.emulation().filter(|_| self.uses_links) else { return };
        let mut touched = Vec::new();
        loop {
            let exit = network.links().take_exit(self.worker, nanos(now), &self.faults);
            let Some(Exit { at, outcome, payload: Parcel { tag, cargo, .. }, .. }) = exit else { break };
            match (outcome, &cargo) {
                (Outcome::Overflowed, Cargo::Segment(..)) => self.drops.add(DropCause::TcpQueue, 1),
                (Outcome::Overflowed, Cargo::Datagram(.., bytes)) => {
                    self.drops.add(DropCause::of_full_queue(bytes), 1)
                }
                (Outcome::Lost, Cargo::Datagram(..)) => self.drops.add(DropCause::Loss, 1),
                _ => {}
            }
            let (socket, at) =
                (SocketId(tag.socket.load(Ordering::Relaxed)), now.min(Duration::from_nanos(at)));
            let entry = self.sockets[socket.0 as usize].as_mut();
            let Some(entry) = entry.filter(|entry| Arc::ptr_eq(&entry.tag.socket, &tag.socket)) else {
                continue;
            };
            touched.push(socket);
            match (&mut entry.kind, cargo) {
                (SocketKind::Stream(stream), Cargo::Segment(from, ticket, _)) => {
                    let (system, faults, scratch) = (&mut *self.inner, &self.faults, &mut self.scratch);
                    let around =
                        Surroundings { system, socket, tag: &tag, network, faults, scratch, now: at };
                    stream.take_segment(&around, from, ticket, outcome == Outcome::Arrived);
                }
                (SocketKind::Datagram(datagrams), Cargo::Datagram(direction, peer, bytes))
                    if outcome == Outcome::Arrived =>
                {
                    datagrams.queue(direction).add(at, peer, bytes);
                }
                _ => {}
            }
        }
        touched.sort_unstable();
        touched.dedup();
        touched.into_iter().for_each(|socket| self.run_due_work(socket, now));
    }
}
