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
//! Each link has one queue for the whole run, which holds only the fragments that are really in it. Faults change its rate or
//! empty it. A large datagram travels as fragments, so it can occupy several links at once, and it's lost with any of them.
//!
//! Reserving the whole path when a packet is sent would take fewer events, but gives wrong times on a busy
//! downlink.

mod link;
mod packet;
mod queue;
mod route;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use rustc_hash::FxHashMap;
use slab::Slab;
use splay_model::faults::{AccessSchedules, Direction};
use splay_model::queues::{DEFAULT_SEGMENTS, Queues};
use splay_model::seed::{Purpose, Seed, SplitMix64};

use crate::Nanos;
use crate::event_queue::EventQueue;
use crate::packet_size::MTU_BYTES;
use link::Link;
pub use packet::{Flow, Outcome};
use packet::{Fragment, NOWHERE, Packet};
use route::Hop;
pub use route::{LinkId, Route, Stage};

/// What happens to a packet that survives the crossing.
#[derive(Debug)]
pub struct Crossing {
    /// The latency of its whole path.
    pub delay: Nanos,
    /// The same for a duplicate.
    pub copy: Option<Nanos>,
    /// A random number from 0 to 1, which decides whether and where the topology loses it. At 1, it's never lost.
    pub luck: f64,
    /// The link between its two nodes and its rate, while a fault limits that.
    pub throttle: Option<(LinkId, u64)>,
}

impl Crossing {
    pub fn after(delay: Nanos) -> Crossing {
        Crossing { delay, copy: None, luck: 1.0, throttle: None }
    }
}

/// A packet that has left the links.
#[derive(Debug)]
pub struct Exit<P> {
    pub at: Nanos,
    pub outcome: Outcome,
    pub is_copy: bool,
    pub payload: P,
}

/// When a busy link will have sent its fragment, and the link's index. One number compares faster than a pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Finish(Reverse<u128>);

impl Finish {
    #[inline]
    fn new(at: Nanos, link: u32) -> Finish {
        Finish(Reverse(u128::from(at) << 64 | u128::from(link)))
    }

    #[inline]
    fn at(self) -> Nanos {
        (self.0.0 >> 64) as Nanos
    }

    #[inline]
    fn link(self) -> u32 {
        self.0.0 as u32
    }
}

/// All limited links, and the packets on their way through them.
#[derive(Debug)]
pub struct Links<P> {
    queues: Queues,
    schedules: AccessSchedules,
    /// How far the clock of the schedules is ahead.
    script_lead: i64,
    noise_key: u64,
    /// Changes with each fragment, so that no flow wins every tie.
    tie_key: u64,
    /// Indices into `links`. The order of the map has no effect.
    indices: FxHashMap<LinkId, u32>,
    links: Vec<Link>,
    packets: Slab<Packet<P>>,
    finishes: BinaryHeap<Finish>,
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
    pub fn new(queues: Queues, seed: Seed) -> Links<P> {
        Links {
            queues,
            schedules: AccessSchedules::default(),
            script_lead: 0,
            noise_key: seed.derive(Purpose::QueueNoise),
            indices: FxHashMap::default(),
            links: Vec::new(),
            packets: Slab::new(),
            finishes: BinaryHeap::new(),
            tie_key: seed.derive(Purpose::Ties),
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

    /// Makes access links follow their timetables. Call it before making any route.
    pub fn follow_schedules(&mut self, schedules: AccessSchedules) {
        self.schedules = schedules;
    }

    /// Says what the time of the timetables is at a time of the links, if their clocks differ.
    pub fn set_script_time(&mut self, now: Nanos, script_time: Nanos) {
        self.script_lead = script_time.wrapping_sub(now) as i64;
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
        Route::new(stages.into_iter().map(|stage| (self.hop(&stage), stage.is_uplink)), loss)
    }

    fn hop(&mut self, stage: &Stage) -> Hop {
        let link = *self.indices.entry(stage.id).or_insert_with(|| {
            let schedule = match stage.id {
                LinkId::Up(node) => self.schedules.get(node, Direction::Up),
                LinkId::Down(node) => self.schedules.get(node, Direction::Down),
                LinkId::Link(_) | LinkId::Pair(..) => None,
            };
            let queue_packets = stage.queue_packets.or(self.queues.packets);
            self.links.push(Link::new(stage.bits_per_second, queue_packets, schedule.cloned()));
            self.links.len() as u32 - 1
        });
        Hop { link, lost_before: stage.lost_before as f32, latency_left: stage.latency_left }
    }

    /// Sends a packet of this size, headers included.
    #[inline]
    pub fn send(&mut self, at: Nanos, route: Route, flow: Flow, bytes: usize, payload: P) {
        let fragments = u8::try_from(bytes.div_ceil(MTU_BYTES)).expect("an IP packet has at most 64 KiB");
        let packet = self.packets.insert(Packet {
            route,
            flow,
            delay: 0,
            copy: 0,
            end: NOWHERE,
            outcome: Outcome::Arrived,
            fragments,
            fragments_left: fragments,
            has_crossed: false,
            has_copy: false,
            is_copy: false,
            payload,
        });
        self.packets_address = (&raw const self.packets[packet]).addr() - packet * size_of::<Packet<P>>();
        for start in (0..bytes).step_by(MTU_BYTES) {
            let size = MTU_BYTES.min(bytes - start) as u16;
            let fragment = Fragment::new(packet as u32, size, start == 0, start + MTU_BYTES >= bytes);
            self.leaving.schedule(at.max(self.now), fragment);
        }
    }

    /// The time at which [`Links::advance`] has work to do.
    #[inline]
    pub fn next_event(&self) -> Option<Nanos> {
        if self.packets.is_empty() {
            return None;
        }
        let [finish, travel, leave] = self.next_events();
        Some(finish.min(travel).min(leave)).filter(|at| *at < Nanos::MAX)
    }

    #[inline]
    fn next_events(&self) -> [Nanos; 3] {
        let finish = self.finishes.peek().map_or(Nanos::MAX, |finish| finish.at());
        [finish, self.travelling.next().unwrap_or(Nanos::MAX), self.leaving.next().unwrap_or(Nanos::MAX)]
    }

    /// Moves packets until one of them leaves the links, or up to the time `until`. `cross` decides about each packet at its
    /// crossing, and returns `None` to drop it.
    pub fn advance(
        &mut self,
        until: Nanos,
        cross: &mut impl FnMut(&mut P) -> Option<Crossing>,
    ) -> Option<Exit<P>> {
        let until = until.min(Nanos::MAX - 1);
        loop {
            let [finish, travel, leave] = self.next_events();
            self.now = Some(finish.min(travel).min(leave)).filter(|at| *at <= until)?;
            // A link makes room before packets arrive at the same instant.
            let ended = if finish == self.now {
                let sent = self.finish()?;
                self.forward(sent.towards(sent.hop + 1), cross)
            } else if leave == self.now {
                let fragment = self.leaving.pop()?;
                self.forward(fragment, cross)
            } else {
                // Flows that reach a link together get their places by chance, not by their senders' positions.
                self.tie_key = self.tie_key.wrapping_add(1);
                let key = self.tie_key;
                let rank =
                    |one: &Fragment| SplitMix64::keyed(key, self.packets[one.packet as usize].flow.0).state();
                let fragment = self.travelling.take_ranked(self.travelling.first()?, rank)?;
                self.travelling.upcoming().into_iter().for_each(|upcoming| self.prefetch(*upcoming));
                self.enter(fragment)
            };
            if let Some(exit) = ended.and_then(|fragment| self.end(fragment)) {
                return Some(exit);
            }
        }
    }

    /// Takes a fragment whose way has ended. Returns its packet if it was the last.
    #[inline]
    fn end(&mut self, fragment: Fragment) -> Option<Exit<P>> {
        let packet = &mut self.packets[fragment.packet as usize];
        packet.fragments_left -= 1;
        let (left, outcome, copy) = (packet.fragments_left, packet.outcome, packet.copy);
        if packet.has_copy && fragment.hop < packet.route.uplinks() {
            // The duplicate was waiting for this fragment too.
            self.packets[copy as usize].spoil(outcome);
            self.travelling.schedule(self.now, fragment.of_packet(copy).towards(NOWHERE));
        }
        if left > 0 {
            return None;
        }
        let Packet { is_copy, payload, .. } = self.packets.remove(fragment.packet as usize);
        Some(Exit { at: self.now, outcome, is_copy, payload })
    }

    /// Sends a fragment towards its hop. Returns it if its way ends here.
    #[inline]
    fn forward(
        &mut self,
        fragment: Fragment,
        cross: &mut impl FnMut(&mut P) -> Option<Crossing>,
    ) -> Option<Fragment> {
        let packet = &mut self.packets[fragment.packet as usize];
        let is_at_crossing = fragment.hop == packet.route.uplinks();
        if is_at_crossing && !std::mem::replace(&mut packet.has_crossed, true) {
            match cross(&mut packet.payload) {
                Some(crossing) => self.apply_crossing(fragment.packet, crossing),
                None => packet.stop(fragment.hop, Outcome::Lost),
            }
        }
        let packet = &self.packets[fragment.packet as usize];
        let arrival = |packet: &Packet<P>| {
            self.now.saturating_add(packet.route.delay_before(fragment.hop, packet.delay))
        };
        if is_at_crossing && packet.has_copy {
            self.travelling
                .schedule(arrival(&self.packets[packet.copy as usize]), fragment.of_packet(packet.copy));
        }
        // Past the sender's own links, other flows may arrive at the same instant, and all have to wait for their ranks.
        let is_shared = fragment.hop >= packet.route.uplinks() && packet.route.link(fragment.hop).is_some();
        if arrival(packet) == self.now && !is_shared {
            return self.enter(fragment);
        }
        self.travelling.schedule(arrival(packet), fragment);
        None
    }

    #[inline]
    fn apply_crossing(&mut self, number: u32, Crossing { delay, copy, luck, throttle }: Crossing) {
        if let Some((id, rate)) = throttle {
            let link = self.hop(&Stage::new(id, rate)).link;
            self.packets[number as usize].route.insert_after_crossing(link);
        }
        let packet = &mut self.packets[number as usize];
        packet.delay = delay;
        if let Some(hop) = packet.route.place_of_loss(luck, packet.fragments.into()) {
            packet.stop(hop, Outcome::Lost);
        }
        if let Some(delay) = copy {
            let copy = Packet { delay, is_copy: true, ..packet.clone() };
            let copy = self.packets.insert(copy) as u32;
            let packet = &mut self.packets[number as usize];
            (packet.copy, packet.has_copy) = (copy, true);
        }
    }

    /// Hands a fragment to the link of its hop. Returns it if its way ends here.
    #[inline]
    fn enter(&mut self, fragment: Fragment) -> Option<Fragment> {
        let packet = &mut self.packets[fragment.packet as usize];
        let Some(index) = packet.route.link(fragment.hop).filter(|_| fragment.hop < packet.end) else {
            return Some(fragment);
        };
        let link = &mut self.links[index as usize];
        if link.sending.is_none() {
            self.finishes.push(Finish::new(link.start(self.now, fragment, self.script_lead), index));
        } else if self.queues.is_fifo {
            // The limit is in bytes, as in Linux's `bfifo`.
            let limit = u64::from(link.queue_packets.unwrap_or(DEFAULT_SEGMENTS)) * MTU_BYTES as u64;
            // Simulated senders keep exact time with the link, so the same one would get every place that becomes free: the
            // phase effect of Floyd and Jacobson (1992). Their remedy is noise of up to one packet's time. It costs nothing
            // here, because the segment would have waited longer anyway.
            if link.backlog > (limit / 2).max(MTU_BYTES as u64)
                && packet.flow.is_connection()
                && !fragment.is_jostled()
                && let Some(most) = link.packet_time(self.now, self.script_lead)
            {
                let noise = SplitMix64::keyed(self.noise_key ^ self.now, packet.flow.0).below_u64(most + 1);
                self.travelling.schedule_late(self.now + noise, fragment.jostled());
                return None;
            }
            if link.backlog >= limit {
                packet.spoil(Outcome::Overflowed);
                return Some(fragment);
            }
            link.queue.push(0, fragment, u32::MAX);
        } else {
            // A fair queue counts whole packets, so the first fragment decides for all.
            let limit = link.queue_packets.unwrap_or(packet.flow.default_queue_packets());
            if !link.queue.push(packet.flow.0, fragment, if fragment.is_first() { limit } else { u32::MAX }) {
                packet.stop(fragment.hop, Outcome::Overflowed);
                return Some(fragment);
            }
        }
        link.backlog += u64::from(fragment.bytes());
        None
    }

    /// Takes the fragment of the link that finishes first, and starts on its next one.
    #[inline]
    fn finish(&mut self) -> Option<Fragment> {
        let mut first = self.finishes.peek_mut()?;
        let link = &mut self.links[first.link() as usize];
        let sent = link.sending.take().expect("only a busy link finishes");
        let bytes = u64::from(sent.bytes());
        (link.backlog, link.sent_bytes) = (link.backlog - bytes, link.sent_bytes + bytes);
        link.end_fragment();
        if let Some(next) = link.queue.pop() {
            *first = Finish::new(link.start(self.now, next, self.script_lead), first.link());
            drop(first);
            self.prefetch(next);
        } else {
            PeekMut::pop(first);
        }
        // Little else happens before the next link finishes, which is just enough time to fetch its queue.
        if let Some(link) = self.finishes.peek().map(|next| &self.links[next.link() as usize]) {
            link.sending.into_iter().for_each(|fragment| self.prefetch(fragment));
            (self.prefetch)(link.queue.next_address(), 1);
        }
        Some(sent)
    }

    /// Loses the chosen packets that haven't left their sender's uplinks, as a power failure does.
    pub fn discard_unsent(&mut self, now: Nanos, is_chosen: impl Fn(&P) -> bool) {
        let packets = &self.packets;
        let is_unsent = |fragment: Fragment| {
            let packet = &packets[fragment.packet as usize];
            fragment.hop < packet.route.uplinks() && is_chosen(&packet.payload)
        };
        let mut lost = Vec::new();
        for link in self.links.iter_mut().filter(|link| link.sending.is_some()) {
            let first = lost.len();
            // The queues of other links stay exactly as they are.
            if link.sending.is_some_and(is_unsent) || link.queue.iter().any(is_unsent) {
                lost.extend(link.queue.extract(is_unsent));
            }
            if let Some(sending) = link.sending.take_if(|fragment| is_unsent(*fragment)) {
                lost.push(sending);
                link.busy_until = now;
                if let Some(next) = link.queue.pop() {
                    link.start(now, next, self.script_lead);
                }
            }
            link.backlog -= lost[first..].iter().map(|fragment| u64::from(fragment.bytes())).sum::<u64>();
        }
        // Those that are about to enter an uplink stop in front of it.
        let waiting = self.leaving.iter().chain(self.travelling.iter()).map(|(.., fragment)| *fragment);
        let waiting: Vec<Fragment> = waiting.filter(|fragment| is_unsent(*fragment)).collect();
        for fragment in waiting.iter().chain(&lost) {
            self.packets[fragment.packet as usize].stop(0, Outcome::Lost);
        }
        lost.into_iter().for_each(|fragment| self.travelling.schedule_late(now, fragment));
        self.reschedule();
    }

    /// Gives some links other rates at once. `rate` returns `None` for a link that keeps its own.
    pub fn change_rates(&mut self, now: Nanos, rate: impl Fn(LinkId) -> Option<u64>) {
        for (id, index) in &self.indices {
            if let Some(rate) = rate(*id) {
                self.links[*index as usize].change_rate(now, rate);
            }
        }
        self.reschedule();
    }

    fn reschedule(&mut self) {
        let busy = self.finishes.drain().map(|finish| (finish.link(), &self.links[finish.link() as usize]));
        let busy = busy.filter(|(_, link)| link.sending.is_some());
        self.finishes = busy.map(|(index, link)| Finish::new(link.busy_until, index)).collect();
    }

    /// Changes the rate of a link that a route uses, from its next fragment on.
    pub fn set_rate(&mut self, id: LinkId, bits_per_second: u64) {
        self.links[self.indices[&id] as usize].bits_per_second = bits_per_second.max(1);
    }

    /// Whether such a link follows a timetable.
    pub fn is_scheduled(&self, id: LinkId) -> bool {
        self.links[self.indices[&id] as usize].schedule.is_some()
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
