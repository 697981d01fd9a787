//! The way of a datagram from its host to another: the queue for limited links, and its fate.

use rustc_hash::FxHashMap;
use splay_drivers::driver::{Mark, Owner};
use splay_model::topology::DEFAULT_QUEUE_PACKETS;
use splay_tcp_model::fifo::{Crossing, Passage};
use splay_tcp_model::link_queue::{LinkQueue, datagram_size};

use super::connections::TURN_BYTES;
use super::endpoints::Endpoints;
use super::socket::SocketRef;
use super::{Event, Fate, HostId, Network, TcpModel};
use crate::model::is_modelled;
use crate::time::Time;

/// A sent datagram.
#[derive(Debug, Clone)]
pub(super) struct Datagram {
    pub(super) sender: SocketRef,
    pub(super) owner: Owner,
    pub(super) ends: Endpoints,
    /// The host that it goes to; `None`: no host has its address.
    pub(super) at: Option<HostId>,
    pub(super) mark: Option<Mark>,
    pub(super) bytes: Box<[u8]>,
}

/// A datagram in the shared queues of links.
#[derive(Debug, Clone)]
pub(super) struct CrossingDatagram {
    crossing: Crossing,
    pub(super) datagram: Datagram,
}

/// The queues of datagrams from one host to another.
#[derive(Debug, Default)]
pub(super) struct DatagramQueues {
    /// The order of the map has no effect.
    queues: FxHashMap<(Owner, Owner), LinkQueue<Datagram>>,
    /// Number of queues at which the idle ones are removed.
    sweep_at: usize,
}

impl DatagramQueues {
    fn of(&mut self, hosts: (Owner, Owner), now: Time) -> &mut LinkQueue<Datagram> {
        if self.queues.len() > self.sweep_at {
            self.queues.retain(|_, queue| !queue.is_idle(now));
            self.sweep_at = 2 * self.queues.len() + self.queues.capacity() / 4 + 64;
        }
        self.queues.entry(hosts).or_insert_with(|| LinkQueue::new(TURN_BYTES))
    }

    /// Number of datagrams that wait for their turn.
    pub(super) fn waiting(&self) -> usize {
        // At the end of time no reservation is left, so only they fill a queue.
        let count = |queue: &LinkQueue<Datagram>| {
            (0..u32::MAX).take_while(|limit| queue.is_full(Time::MAX, *limit)).count()
        };
        self.queues.values().map(count).sum()
    }

    /// Room in the table of queues, all of which a scan reads.
    pub(super) fn capacity(&self) -> usize {
        self.queues.capacity()
    }
}

impl Network {
    /// Returns the owners that identify the two hosts of a datagram in the model.
    pub(super) fn datagram_ends(&self, datagram: &Datagram) -> (Owner, Owner) {
        self.model_ends(self.hosts.host_of(datagram.owner), datagram.at)
    }

    /// Sends a datagram. It leaves at once, waits for limited links, or is dropped because their queue is full.
    #[inline]
    pub(super) fn send_datagram(&mut self, datagram: Datagram) {
        if self.model.is_some() {
            return self.send_through_model(datagram);
        }
        let stays = datagram.at == Some(self.hosts.host_of(datagram.owner));
        let arrives = self.now + if stays { self.loopback } else { self.latency };
        if self.is_observed() {
            let fate = Fate { arrives: Some(arrives), faulted: false };
            self.observe(self.datagram_ends(&datagram), fate, None, &datagram.bytes);
        }
        self.send_event(arrives, Event::Datagram(datagram));
    }

    fn send_through_model(&mut self, datagram: Datagram) {
        let hosts @ (here, there) = self.datagram_ends(&datagram);
        self.open_mapping(hosts, &datagram);
        let (now, is_paused) = (self.now, self.is_paused(here));
        let Some(model) = &mut self.model else { return };
        if !is_modelled(here, there) || !model.is_limited(here, there) {
            return self.datagram_leaves_host(datagram);
        }
        if self.tcp == TcpModel::Ideal {
            return self.queue_ideal_datagram(hosts, datagram);
        }
        if is_paused {
            return self.paused.push((here, Event::DepartDatagram(Box::new(datagram))));
        }
        if model.is_fifo() {
            let crossing = Crossing::new(datagram_size(datagram.bytes.len()));
            return self.cross_links(Box::new(CrossingDatagram { crossing, datagram }));
        }
        let queue = self.datagram_queues.of(hosts, now);
        if queue.is_full(now, model.queue_packets(here, there).unwrap_or(DEFAULT_QUEUE_PACKETS)) {
            return self.lose_datagram(hosts, &datagram);
        }
        let has_turn_ahead = queue.due_at().is_some();
        queue.push(datagram_size(datagram.bytes.len()), datagram);
        if !has_turn_ahead {
            self.take_datagram_turn(hosts);
        }
    }

    pub(super) fn cross_links(&mut self, mut packet: Box<CrossingDatagram>) {
        let hosts @ (here, there) = self.datagram_ends(&packet.datagram);
        let Some(model) = &mut self.model else { return };
        match model.cross(here, there, self.now, &mut packet.crossing) {
            Passage::Dropped => self.lose_datagram(hosts, &packet.datagram),
            Passage::Waits(at) => self.events.schedule(at, Event::CrossLinks(packet)),
            Passage::Passed(at) => self.datagram_departs(hosts, at, packet.datagram),
        }
    }

    /// Sends a datagram that a pause has held back.
    pub(super) fn resume_datagram(&mut self, datagram: Datagram) {
        match self.tcp {
            TcpModel::Linux => self.send_through_model(datagram),
            // It has passed its links.
            TcpModel::Ideal => self.datagram_leaves_host(datagram),
        }
    }

    /// Passes datagrams from their queue to the limited links.
    pub(super) fn take_datagram_turn(&mut self, hosts @ (here, there): (Owner, Owner)) {
        let now = self.now;
        while let Some(model) = &mut self.model {
            let queue = self.datagram_queues.of(hosts, now);
            match (queue.pop(now, |bytes| model.reserve(here, there, now, bytes)), queue.due_at()) {
                (Some((departs, datagram)), _) => self.datagram_departs(hosts, departs, datagram),
                (None, Some(at)) => return self.events.schedule(at, Event::DatagramTurn(here, there)),
                (None, None) => return,
            }
        }
    }

    pub(super) fn lose_datagram(&mut self, hosts: (Owner, Owner), datagram: &Datagram) {
        self.observe_loss(hosts, None, &datagram.bytes);
        self.counters.drops += 1;
    }

    /// Sends a datagram from its host, unless that is paused.
    pub(super) fn datagram_leaves_host(&mut self, datagram: Datagram) {
        let hosts = self.datagram_ends(&datagram);
        if self.is_paused(hosts.0) {
            return self.paused.push((hosts.0, Event::DepartDatagram(Box::new(datagram))));
        }
        self.datagram_departs(hosts, self.now, datagram);
    }

    /// Decides the fate of a datagram that has passed its links at the time `departs`.
    fn datagram_departs(
        &mut self,
        hosts @ (here, there): (Owner, Owner),
        departs: Time,
        mut datagram: Datagram,
    ) {
        let Some(delivery) = self.delivery(here, there, &datagram.bytes) else {
            return self.lose_datagram(hosts, &datagram);
        };
        let mut faulted = delivery.faulted;
        if let Some(model) = self.model.as_mut().filter(|_| is_modelled(here, there)) {
            let changed = model.corrupt(here, there, &mut datagram.bytes);
            datagram.mark = datagram.mark.filter(|_| !changed);
            faulted |= changed;
        }
        let arrives = departs.saturating_add(delivery.delay);
        self.observe(hosts, Fate { arrives: Some(arrives), faulted }, None, &datagram.bytes);
        if let Some(copy) = delivery.copy {
            self.ledger.count_copied();
            self.events.schedule(departs.saturating_add(copy), Event::Datagram(datagram.clone()));
        }
        self.events.schedule(arrives, Event::Datagram(datagram));
    }
}
