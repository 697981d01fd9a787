//! Carries packets over bandwidth-limited links, for both the simulator and the emulation.
//!
//! How long a packet waits for a link depends on what else is there when it arrives, which nobody knows when it's sent. So
//! packets move one stage at a time, and each link stores and forwards them:
//!
//! ```text
//! sender → uplink → crossing → link of the topology → ... → downlink → receiver
//! ```
//!
//! At the *crossing*, the caller decides on the packet's latency, and on whether a partition or random loss drops it. A packet
//! that is lost there has used the uplink, but never reaches the downlink.
//!
//! A large datagram travels as fragments, so it can occupy several links at once. Its first fragment decides for all of them,
//! both at the crossing and at a full queue.

mod queue;
mod route;

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;
use slab::Slab;
use splay_model::queues::{DEFAULT_DATAGRAMS, DEFAULT_SEGMENTS, Queues};

use crate::Nanos;
use crate::event_queue::EventQueue;
use crate::packet_size::MTU_BYTES;
use queue::Queue;
use route::Hop;
pub use route::{LinkId, Route, Stage};

/// The packets that share a queue under fair queueing.
#[derive(Debug, Clone, Copy)]
pub struct Flow(u64);

impl Flow {
    /// All datagrams from one node to another.
    pub fn of_datagrams(from: u32, to: u32) -> Flow {
        Flow((u64::from(from) << 32 | u64::from(to)) << 1)
    }

    /// The segments of a connection. Its two directions never use the same link.
    pub fn of_connection(number: u64) -> Flow {
        Flow(number << 1 | 1)
    }

    fn default_queue_packets(self) -> u32 {
        if self.0 & 1 == 1 { DEFAULT_SEGMENTS } else { DEFAULT_DATAGRAMS }
    }
}

/// What happens to a packet that survives the crossing.
#[derive(Debug)]
pub struct Crossing {
    /// The latency of its whole path.
    pub delay: Nanos,
    /// The same for a duplicate.
    pub copy: Option<Nanos>,
    /// A random number from 0 to 1, which decides whether and where the topology loses it. At 1, it's never lost.
    pub luck: f64,
    /// Further links that faults put in its way.
    pub throttles: Vec<Stage>,
}

impl Crossing {
    pub fn after(delay: Nanos) -> Crossing {
        Crossing { delay, copy: None, luck: 1.0, throttles: Vec::new() }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Arrived,
    /// It was lost at the crossing, or on a lossy link.
    Lost,
    /// It found a queue full.
    Overflowed,
}

/// A packet that has left the links.
#[derive(Debug)]
pub struct Exit<P> {
    pub at: Nanos,
    pub outcome: Outcome,
    pub is_copy: bool,
    pub payload: P,
}

#[derive(Debug, Clone)]
struct Packet<P> {
    route: Route,
    flow: Flow,
    bytes: u32,
    delay: Nanos,
    /// The hop that it never enters, and the reason.
    end: (u16, Outcome),
    copy: Option<u32>,
    is_copy: bool,
    payload: P,
}

#[derive(Debug, Clone, Copy)]
struct Fragment {
    packet: u32,
    hop: u16,
    bytes: u16,
    is_first: bool,
    is_last: bool,
}

#[derive(Debug)]
struct Link {
    bits_per_second: u64,
    queue_packets: Option<u32>,
    sending: Option<Fragment>,
    busy_until: Nanos,
    queue: Queue,
    /// The bytes that it has admitted and not sent yet.
    backlog: u64,
    sent_bytes: u64,
}

/// All limited links, and the packets on their way through them.
#[derive(Debug)]
pub struct Links<P> {
    queues: Queues,
    /// Indices into `links`. The order of the map has no effect.
    indices: FxHashMap<LinkId, u32>,
    links: Vec<Link>,
    packets: Slab<Packet<P>>,
    /// When each busy link will have sent its fragment.
    finishes: BinaryHeap<Reverse<(Nanos, u32)>>,
    /// Fragments that are about to leave their sender.
    leaving: EventQueue<Fragment>,
    /// Fragments on their way to their next hop.
    travelling: EventQueue<Fragment>,
    now: Nanos,
    prefetch: fn(usize, usize),
    /// Where the table of packets was when it last got one. Asking the table for a packet would wait for its memory.
    packets_address: usize,
}

impl<P: Clone> Links<P> {
    pub fn new(queues: Queues) -> Links<P> {
        Links {
            queues,
            indices: FxHashMap::default(),
            links: Vec::new(),
            packets: Slab::new(),
            finishes: BinaryHeap::new(),
            leaving: EventQueue::default(),
            travelling: EventQueue::default(),
            now: 0,
            prefetch: |_, _| {},
            packets_address: 0,
        }
    }

    /// Sets a function that gets the address and size of each packet shortly before it's needed. A large run has more packets on
    /// their way than the processor's caches hold.
    pub fn with_prefetch(self, prefetch: fn(usize, usize)) -> Links<P> {
        Links { prefetch, ..self }
    }

    #[inline]
    fn prefetch(&self, fragment: Fragment) {
        (self.prefetch)(
            self.packets_address + fragment.packet as usize * size_of::<Packet<P>>(),
            size_of::<Packet<P>>(),
        );
    }

    /// Prepares a path, on which the topology loses packets with the probability `loss`.
    pub fn route(&mut self, stages: impl IntoIterator<Item = Stage>, loss: f64) -> Route {
        let mut route = Route { loss: loss as f32, ..Route::default() };
        for stage in stages {
            route.uplinks += u16::from(stage.is_uplink);
            route.hops.push(self.hop(&stage));
        }
        route
    }

    fn hop(&mut self, stage: &Stage) -> Hop {
        let link = *self.indices.entry(stage.id).or_insert_with(|| {
            self.links.push(Link {
                bits_per_second: stage.bits_per_second,
                queue_packets: stage.queue_packets.or(self.queues.packets),
                sending: None,
                busy_until: 0,
                queue: Queue::default(),
                backlog: 0,
                sent_bytes: 0,
            });
            self.links.len() as u32 - 1
        });
        Hop { link, lost_before: stage.lost_before as f32, latency_left: stage.latency_left }
    }

    /// Sends a packet of this size, headers included.
    #[inline]
    pub fn send(&mut self, at: Nanos, route: Route, flow: Flow, bytes: usize, payload: P) {
        let end = (u16::MAX, Outcome::Arrived);
        let packet =
            Packet { route, flow, bytes: bytes as u32, delay: 0, end, copy: None, is_copy: false, payload };
        let packet = self.packets.insert(packet) as u32;
        self.packets_address =
            (&raw const self.packets[packet as usize]).addr() - packet as usize * size_of::<Packet<P>>();
        for start in (0..bytes).step_by(MTU_BYTES) {
            let (is_first, is_last) = (start == 0, start + MTU_BYTES >= bytes);
            let bytes = MTU_BYTES.min(bytes - start) as u16;
            self.leaving.schedule(at.max(self.now), Fragment { packet, hop: 0, bytes, is_first, is_last });
        }
    }

    /// The time at which [`Links::advance`] has work to do.
    #[inline]
    pub fn next_event(&self) -> Option<Nanos> {
        if self.packets.is_empty() {
            return None;
        }
        let [finish, travel, leave] = self.next_events();
        Some(finish.min(travel).min(leave))
    }

    #[inline]
    fn next_events(&self) -> [Nanos; 3] {
        let finish = self.finishes.peek().map_or(Nanos::MAX, |Reverse((at, _))| *at);
        [finish, self.travelling.next().unwrap_or(Nanos::MAX), self.leaving.next().unwrap_or(Nanos::MAX)]
    }

    /// Moves packets until one of them leaves the links, or up to the time `until`. `cross` decides about each packet at its
    /// crossing, and returns `None` to drop it.
    pub fn advance(
        &mut self,
        until: Nanos,
        cross: &mut impl FnMut(&mut P) -> Option<Crossing>,
    ) -> Option<Exit<P>> {
        loop {
            let [finish, travel, leave] = self.next_events();
            self.now = Some(finish.min(travel).min(leave)).filter(|at| *at <= until)?;
            // A link makes room before packets arrive at the same instant.
            let ended = if finish == self.now {
                let Reverse((_, link)) = self.finishes.pop()?;
                let sent = self.finish(link);
                self.forward(Fragment { hop: sent.hop + 1, ..sent }, cross)
            } else if travel == self.now {
                let fragment = self.travelling.pop()?;
                self.travelling.upcoming().into_iter().for_each(|upcoming| self.prefetch(*upcoming));
                self.enter(fragment)
            } else {
                let fragment = self.leaving.pop()?;
                self.forward(fragment, cross)
            };
            if let Some(fragment) = ended.filter(|fragment| fragment.is_last) {
                let Packet { end: (_, outcome), is_copy, payload, .. } =
                    self.packets.remove(fragment.packet as usize);
                return Some(Exit { at: self.now, outcome, is_copy, payload });
            }
        }
    }

    /// Sends a fragment towards its hop. Returns it if its way ends here.
    #[inline]
    fn forward(
        &mut self,
        fragment: Fragment,
        cross: &mut impl FnMut(&mut P) -> Option<Crossing>,
    ) -> Option<Fragment> {
        let packet = &mut self.packets[fragment.packet as usize];
        let is_at_crossing = fragment.hop == packet.route.uplinks;
        if is_at_crossing && fragment.is_first {
            match cross(&mut packet.payload) {
                Some(crossing) => self.apply_crossing(fragment.packet, crossing),
                None => packet.end = (fragment.hop, Outcome::Lost),
            }
        }
        let packet = &self.packets[fragment.packet as usize];
        let arrival = |packet: &Packet<P>| {
            self.now.saturating_add(packet.route.delay_before(fragment.hop, packet.delay))
        };
        if let Some(copy) = packet.copy.filter(|_| is_at_crossing) {
            self.travelling
                .schedule(arrival(&self.packets[copy as usize]), Fragment { packet: copy, ..fragment });
        }
        if arrival(packet) == self.now {
            return self.enter(fragment);
        }
        self.travelling.schedule(arrival(packet), fragment);
        None
    }

    #[inline]
    fn apply_crossing(&mut self, number: u32, Crossing { delay, copy, luck, throttles }: Crossing) {
        for throttle in &throttles {
            let (hop, route) = (self.hop(throttle), &mut self.packets[number as usize].route);
            let latency_left = route.hops.get(usize::from(route.uplinks)).map_or(0, |next| next.latency_left);
            route.hops.insert(route.uplinks.into(), Hop { latency_left, ..hop });
        }
        let packet = &mut self.packets[number as usize];
        packet.delay = delay;
        if let Some(hop) = packet.route.place_of_loss(luck, (packet.bytes as usize).div_ceil(MTU_BYTES)) {
            packet.end = (hop, Outcome::Lost);
        }
        if let Some(delay) = copy {
            let copy = Packet { delay, is_copy: true, ..packet.clone() };
            self.packets[number as usize].copy = Some(self.packets.insert(copy) as u32);
        }
    }

    /// Hands a fragment to the link of its hop. Returns it if its way ends here.
    #[inline]
    fn enter(&mut self, fragment: Fragment) -> Option<Fragment> {
        let packet = &mut self.packets[fragment.packet as usize];
        let hop = packet.route.hops.get(usize::from(fragment.hop)).filter(|_| fragment.hop < packet.end.0);
        let Some(&Hop { link: index, .. }) = hop else { return Some(fragment) };
        let link = &mut self.links[index as usize];
        if fragment.is_first {
            let has_room = if self.queues.is_fifo {
                // The limit is in bytes, as in Linux's `bfifo`, and a large datagram needs room for its last fragment.
                let ahead = link.backlog + u64::from(packet.bytes).saturating_sub(MTU_BYTES as u64);
                ahead < u64::from(link.queue_packets.unwrap_or(DEFAULT_SEGMENTS)) * MTU_BYTES as u64
            } else {
                link.queue.packets_of(packet.flow.0)
                    < link.queue_packets.unwrap_or(packet.flow.default_queue_packets())
            };
            if !has_room {
                packet.end = (fragment.hop, Outcome::Overflowed);
                return Some(fragment);
            }
            link.backlog += u64::from(packet.bytes);
        }
        match link.sending {
            Some(_) => link.queue.push(if self.queues.is_fifo { 0 } else { packet.flow.0 }, fragment),
            None => self.start(index, fragment),
        }
        None
    }

    #[inline]
    fn start(&mut self, index: u32, fragment: Fragment) {
        let link = &mut self.links[index as usize];
        link.sending = Some(fragment);
        link.busy_until = self.now + u64::from(fragment.bytes) * 8_000_000_000 / link.bits_per_second.max(1);
        self.finishes.push(Reverse((link.busy_until, index)));
    }

    /// Takes the fragment that a link has sent, and starts on the next.
    #[inline]
    fn finish(&mut self, index: u32) -> Fragment {
        let link = &mut self.links[index as usize];
        let sent = link.sending.take().expect("only a busy link finishes");
        link.backlog -= u64::from(sent.bytes);
        link.sent_bytes += u64::from(sent.bytes);
        if let Some(next) = link.queue.pop() {
            self.prefetch(next);
            self.start(index, next);
        }
        sent
    }

    /// Removes the limits of a fault that has ended, so that the packets in its queues move on immediately.
    pub fn lift_fault(&mut self, now: Nanos, fault: u32) {
        for (_, index) in
            self.indices.extract_if(|id, _| matches!(id, LinkId::Fault(number, ..) if *number == fault))
        {
            let link = &mut self.links[index as usize];
            (link.bits_per_second, link.busy_until, link.queue_packets) = (u64::MAX, now, Some(u32::MAX));
        }
        let updated = |Reverse((_, index)): Reverse<(Nanos, u32)>| {
            Reverse((self.links[index as usize].busy_until, index))
        };
        self.finishes = self.finishes.drain().map(updated).collect();
    }

    /// Changes the rate of a link that a route uses, from its next fragment on.
    pub fn set_rate(&mut self, id: LinkId, bits_per_second: u64) {
        self.links[self.indices[&id] as usize].bits_per_second = bits_per_second;
    }

    /// Returns the bytes that such a link has sent since the last call.
    pub fn take_sent_bytes(&mut self, id: LinkId) -> u64 {
        std::mem::take(&mut self.links[self.indices[&id] as usize].sent_bytes)
    }

    /// When such a link has finished, or will finish, its latest fragment.
    pub fn busy_until(&self, id: LinkId) -> Nanos {
        self.links[self.indices[&id] as usize].busy_until
    }

    /// The payloads of all packets on their way.
    pub fn payloads(&self) -> impl Iterator<Item = &P> {
        self.packets.iter().map(|(_, packet)| &packet.payload)
    }

    /// The number of slots that [`Links::payloads`] reads.
    pub fn capacity(&self) -> usize {
        self.packets.capacity()
    }
}
