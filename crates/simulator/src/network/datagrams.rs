//! Sends a datagram from its host, and decides its fate unless it has to pass limited links.

use splay_drivers::driver::{Mark, Owner};
use splay_model::drops::DropCause;

use super::endpoints::Endpoints;
use super::socket::SocketRef;
use super::{Event, Fate, HostId, Network};
use crate::model::is_modelled;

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

impl Network {
    /// Returns the owners that identify the two hosts of a datagram in the model.
    pub(super) fn datagram_ends(&self, datagram: &Datagram) -> (Owner, Owner) {
        self.model_ends(self.hosts.host_of(datagram.owner), datagram.at)
    }

    /// Sends a datagram.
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

    pub(super) fn send_through_model(&mut self, datagram: Datagram) {
        let hosts @ (here, there) = self.datagram_ends(&datagram);
        self.open_mapping(hosts, &datagram);
        let is_paused = self.is_paused(here);
        let Some(model) = &mut self.model else { return };
        if !is_modelled(here, there) || !model.is_limited(here, there) {
            return self.datagram_leaves_host(datagram);
        }
        if is_paused {
            return self.paused.push((here, Event::DepartDatagram(Box::new(datagram))));
        }
        self.send_over_links(hosts, datagram);
    }

    /// Sends a datagram from its host, unless that is paused.
    fn datagram_leaves_host(&mut self, mut datagram: Datagram) {
        let hosts @ (here, there) = self.datagram_ends(&datagram);
        if self.is_paused(hosts.0) {
            return self.paused.push((hosts.0, Event::DepartDatagram(Box::new(datagram))));
        }
        let Some(delivery) = self.delivery(here, there, &datagram.bytes) else {
            self.observe_loss(hosts, None, &datagram.bytes);
            return self.count_drop(DropCause::Loss);
        };
        let mut faulted = delivery.faulted;
        if let Some(model) = self.model.as_mut().filter(|_| is_modelled(here, there)) {
            let changed = model.corrupt(here, there, &mut datagram.bytes);
            datagram.mark = datagram.mark.filter(|_| !changed);
            faulted |= changed;
        }
        let arrives = self.now.saturating_add(delivery.delay);
        self.observe(hosts, Fate { arrives: Some(arrives), faulted }, None, &datagram.bytes);
        if let Some(copy) = delivery.copy {
            self.ledger.count_copied();
            self.events.schedule(self.now.saturating_add(copy), Event::Datagram(datagram.clone()));
        }
        self.events.schedule(arrives, Event::Datagram(datagram));
    }
}
