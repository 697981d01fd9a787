//! The simulated network as one connection sees it: the fate of its packets, and the listener of its server.

use std::collections::VecDeque;
use std::ops::Range;

use splay_drivers::driver::Owner;
use splay_tcp_model::links::Flow;
use splay_tcp_model::shared_bytes::SharedBytes;
use splay_tcp_model::tcp::{Admission, Handshake, Luck, Path, Side};

use super::{Attachments, ConnectionEnd};
use crate::model::{KnownPath, NetworkModel, is_modelled};
use crate::network::limited::{Cargo, Parcel};
use crate::network::socket::{Carrier, SocketRef};
use crate::network::{Fate, Network};
use crate::observer::ConnectionId;
use crate::time::Time;

/// Real packets do not arrive at one instant: a server accepts between them. So a packet waits this long if
/// others have just filled the backlog.
const ARRIVAL_GAP: Time = 10_000;

/// The writes of one end that an observer has not seen leave, each with its offset. To an observer a write is one
/// packet, which leaves with its last byte.
#[derive(Debug, Default)]
pub(super) struct ObservedWrites(VecDeque<(u64, SharedBytes)>);

impl ObservedWrites {
    pub(super) fn add(&mut self, offset: u64, bytes: SharedBytes) {
        self.0.push_back((offset, bytes));
    }

    /// Indices of the writes that have some of these bytes.
    fn overlapping(&self, bytes: &Range<u64>) -> Range<usize> {
        let first = self.0.partition_point(|(offset, write)| offset + write.len() as u64 <= bytes.start);
        first..self.0.partition_point(|(offset, _)| *offset < bytes.end)
    }
}

pub(super) struct Route<'a> {
    network: &'a mut Network,
    number: u32,
    attached: &'a mut Attachments,
    hosts: [Owner; 2],
    /// By side: a fault has changed the last delay.
    pub(super) is_late: [bool; 2],
}

impl<'a> Route<'a> {
    pub(super) fn new(network: &'a mut Network, number: u32, attached: &'a mut Attachments) -> Route<'a> {
        let hosts = network.owners_of(attached);
        Route { network, number, attached, hosts, is_late: [false; 2] }
    }

    fn hosts(&self, from: Side) -> (Owner, Owner) {
        (self.hosts[from as usize], self.hosts[from.peer() as usize])
    }

    /// The model and the path of a direction, if a model decides about it.
    #[inline]
    fn model(&mut self, from: Side) -> Option<(&mut NetworkModel, &KnownPath)> {
        let (here, there) = self.hosts(from);
        let model = self.network.model.as_deref_mut().filter(|_| is_modelled(here, there))?;
        let path = &mut self.attached.ends[from as usize].path;
        model.refresh(path, here, there);
        Some((model, path))
    }

    fn admit_request(&mut self) -> Admission {
        let Attachments { addresses, ends: [client, server], .. } = &*self.attached;
        let (Some(from), Some(at)) = (client.host, server.host) else { return Admission::Drop };
        let Some(listener) = self.network.find_listener(from, at, addresses) else {
            return Admission::Refuse;
        };
        if self.network.is_flooded(at) {
            return Admission::Drop;
        }
        let admission = self.check_backlog(listener, Handshake::Request);
        if let (Admission::Accept(_), Some(state)) = (admission, self.network.listener(listener)) {
            (self.attached.listener, self.attached.is_local_handshake) = (Some(listener), from == at);
            state.local_handshakes += usize::from(from == at);
        }
        admission
    }

    fn admit_completion(&mut self) -> Admission {
        let Some(listener) = self.attached.listener else { return Admission::Refuse };
        let admission = self.check_backlog(listener, Handshake::Completion);
        if let Admission::Accept(_) = admission {
            let Attachments { addresses, ends: [_, server], .. } = &mut *self.attached;
            let carrier = Carrier::Linux(ConnectionEnd { number: self.number, side: Side::Server });
            server.socket = Some(self.network.enter_backlog(listener, addresses, carrier, 0));
            server.port = self.network.use_port(listener, addresses.to());
        }
        admission
    }

    fn check_backlog(&mut self, socket: SocketRef, step: Handshake) -> Admission {
        let now = self.network.now;
        let Some(listener) = self.network.listener(socket) else { return Admission::Refuse };
        let promised = if step == Handshake::Request { listener.local_handshakes } else { 0 };
        if listener.waiting.len() + promised < listener.backlog {
            Admission::Accept(self.network.sockets[socket.id.0 as usize].options.of_connection())
        } else if listener.is_full() && now >= listener.last_arrival + ARRIVAL_GAP {
            Admission::Drop
        } else {
            Admission::Defer(ARRIVAL_GAP)
        }
    }
}

impl Path for Route<'_> {
    fn is_limited(&mut self, from: Side) -> bool {
        self.model(from).is_some_and(|(_, path)| path.is_limited)
    }

    fn enter_links(&mut self, from: Side, _now: Time, ticket: u32, bytes: usize, luck: &mut Option<Luck>) {
        let hosts @ (here, there) = self.hosts(from);
        let Network { model: Some(model), links, now, .. } = self.network else {
            unreachable!("only a model has limited links")
        };
        let (port, path) =
            (self.attached.addresses.from().port(), &mut self.attached.ends[from as usize].path);
        if luck.is_none() && path.delay.is_none() {
            // Drawing now takes the same numbers as on a path without a limit.
            model.delay_in_train(here, there, &[], luck);
        }
        let route = path.route.get_or_insert_with(|| model.route(links, hosts, port));
        let cargo = Cargo::Segment { number: self.number, side: from, ticket, train: *luck };
        links.send(
            *now,
            route.clone(),
            Flow::of_connection(self.number.into()),
            bytes,
            Parcel { hosts, is_faulted: false, cargo },
        );
    }

    fn loses(&mut self, from: Side) -> bool {
        let (here, there) = self.hosts(from);
        self.model(from).is_some_and(|(model, path)| {
            model.draw_loss(here, there, path.loss)
                | (path.has_bursts && model.loses_in_burst(here, there, &[]))
        })
    }

    fn delay(&mut self, from: Side, luck: &mut Option<Luck>) -> Time {
        let (here, there) = self.hosts(from);
        let drawn = self.model(from).map(|(model, path)| match path.delay {
            Some(delay) => (delay, false),
            None => model.delay_in_train(here, there, &[], luck),
        });
        let (delay, is_late) = drawn.unwrap_or((self.network.plain_delay(here, there), false));
        self.is_late[from as usize] = is_late;
        delay
    }

    fn admit(&mut self, step: Handshake) -> Admission {
        match step {
            Handshake::Request => self.admit_request(),
            Handshake::Completion => self.admit_completion(),
        }
    }

    fn is_paused(&self, side: Side) -> bool {
        self.network.is_paused(self.hosts[side as usize])
    }

    fn observe(&mut self, from: Side, bytes: Range<u64>, left: Time, arrives: Option<Time>) {
        if self.attached.ends[from as usize].writes.0.is_empty() {
            return;
        }
        let (hosts, faulted) = (self.hosts(from), self.is_late[from as usize]);
        let addresses = &self.attached.addresses;
        let connection = Some(ConnectionId::of_ports(addresses.from().port(), addresses.to().port()));
        let writes = &mut self.attached.ends[from as usize].writes;
        let indices = writes.overlapping(&bytes);
        let mut complete = indices.start;
        for (offset, write) in writes.0.range(indices.clone()) {
            let end = (bytes.end - offset) as usize;
            if arrives.is_none() {
                let start = bytes.start.saturating_sub(*offset) as usize;
                self.network.observe_loss(hosts, connection, &write[start..end.min(write.len())]);
            } else if end >= write.len() {
                self.network.observe_since(left, hosts, Fate { arrives, faulted }, connection, write);
                complete += 1;
            }
        }
        writes.0.drain(indices.start..complete);
    }
}
