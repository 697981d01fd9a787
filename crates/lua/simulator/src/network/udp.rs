//! UDP of the simulated network: sending never blocks, and a datagram without room at its receiver is lost.

use std::io;
use std::net::SocketAddr;

use splay_drivers::driver::{Family, Mark, SocketId, Transport, WatchMode};
use splay_model::drops::DropCause;

use super::calls::{destination, unspecified};
use super::datagrams::Datagram;
use super::endpoints::Endpoints;
use super::multicast::is_for_many;
use super::socket::{Datagrams, ReceivedDatagram, SocketRef, SocketState, error};
use super::tcp::seen_by;
use super::{EntryKind, Event, HostId, Network};
use crate::model::NetworkModel;

/// Greatest payload of a datagram: 65,535 less the IPv4 and UDP headers.
const MAX_V4_BYTES: usize = 65_507;

/// The same over IPv6, whose own header does not count.
const MAX_V6_BYTES: usize = 65_527;

impl Network {
    fn datagrams(&mut self, id: SocketId) -> io::Result<&mut Datagrams> {
        match &mut self.entry(id)?.state {
            SocketState::Datagrams(datagrams) => Ok(datagrams),
            _ => Err(error(libc::EOPNOTSUPP)),
        }
    }

    /// Binds a socket to a free port, unless it is bound.
    fn bind_if_needed(&mut self, id: SocketId) -> io::Result<()> {
        let socket = self.get(id)?;
        match socket.local {
            Some(_) => Ok(()),
            None => self.bind(id, unspecified(socket.family)),
        }
    }

    pub(super) fn connect_datagrams(&mut self, id: SocketId, peer: SocketAddr) -> io::Result<()> {
        if !self.get(id)?.may_reach(peer) {
            return Err(error(libc::EACCES));
        }
        self.bind_if_needed(id)?;
        let socket = self.get(id)?;
        let (owner, source) = (socket.owner, socket.source_for(peer.ip()));
        // A connected socket shows the address that it sends from.
        let socket = self.entry(id)?;
        let Some(mut local) = socket.local else { return Err(error(libc::EINVAL)) };
        if local.ip().is_unspecified() {
            let wide = local;
            local.set_ip(source);
            socket.local = Some(local);
            if socket.claimed {
                let claim = self.claim_of(id)?;
                let side = (self.hosts.host_of(owner), Transport::Udp);
                self.ports.release(side, wide, id);
                self.ports.claim(side, local, claim);
            }
        }
        self.datagrams(id)?.peers().connected = Some(peer);
        Ok(())
    }

    /// See [`splay_drivers::driver::Driver::disconnect`].
    pub fn disconnect(&mut self, id: SocketId) -> io::Result<()> {
        self.datagrams(id)?.peers().connected = None;
        Ok(())
    }

    pub(super) fn send_to_peer(&mut self, id: SocketId, data: &[u8]) -> io::Result<usize> {
        // As on Linux, even a failed send binds the socket.
        self.bind_if_needed(id)?;
        match self.datagrams(id)?.peer() {
            Some(peer) => self.send_to(id, data, peer, None),
            None => Err(error(libc::EDESTADDRREQ)),
        }
    }

    /// Returns source and destination of a datagram of this length.
    #[inline(never)]
    fn address_datagram(
        &mut self,
        id: SocketId,
        length: usize,
        address: SocketAddr,
    ) -> io::Result<Endpoints> {
        self.bind_if_needed(id)?;
        let socket = self.entry(id)?;
        socket.check()?;
        let mut from = socket.local.unwrap_or_else(|| unspecified(socket.family));
        let to = destination(socket.family, address)?;
        if to.port() == 0 {
            return Err(error(libc::EINVAL));
        }
        if !socket.may_reach(to) {
            return Err(error(libc::EACCES));
        }
        let limit = match socket.family {
            Family::V4 => MAX_V4_BYTES,
            Family::V6 => MAX_V6_BYTES,
        };
        if length > limit {
            return Err(error(libc::EMSGSIZE));
        }
        if from.ip().is_unspecified() {
            from.set_ip(socket.source_for(to.ip()));
        }
        Ok(Endpoints::new(from, to))
    }

    /// See [`splay_drivers::driver::Driver::send_to`].
    pub fn send_to(
        &mut self,
        id: SocketId,
        data: &[u8],
        address: SocketAddr,
        mark: Option<Mark>,
    ) -> io::Result<usize> {
        let socket = self.get(id)?;
        let (owner, generation) = (socket.owner, socket.generation);
        let ends = match socket.plain_ends(address).filter(|_| data.len() <= MAX_V4_BYTES) {
            Some(ends) => ends,
            None if socket.transport() == Transport::Tcp => return self.send(id, data),
            None => self.address_datagram(id, data.len(), address)?,
        };
        let at = self.hosts.host_at(owner, ends.to().ip());
        let datagram =
            Datagram { sender: SocketRef { id, generation }, owner, ends, at, mark, bytes: data.into() };
        let is_copy = self.is_copying;
        self.depart(owner, move |network| {
            network.note(EntryKind::Datagram, owner, b"", &datagram.ends, &datagram.bytes);
            network.ledger.count_sent();
            if is_copy {
                network.counters.messages -= 1;
                network.counters.bytes -= datagram.bytes.len() as u64;
            }
            if at.is_none() && is_for_many(datagram.ends.to().ip()) {
                network.send_to_many(datagram);
            } else {
                network.send_datagram(datagram);
            }
        });
        Ok(data.len())
    }

    /// Handles the arrival of a datagram.
    pub(super) fn datagram(&mut self, datagram: Datagram) {
        let Some(host) = datagram.at.filter(|host| self.model.is_none() || !self.is_off(*host)) else {
            return self.count_drop(DropCause::Unreachable);
        };
        if self.model.is_some() && self.is_filtered(&datagram) {
            return self.count_drop(DropCause::Nat);
        }
        if is_for_many(datagram.ends.to().ip()) {
            return self.deliver_to_members(host, &datagram);
        }
        let Datagram { sender, ends, mark, bytes, .. } = datagram;
        let (from, to) = (ends.from(), ends.to());
        let sockets = &self.sockets;
        // A connected socket receives datagrams of its peer only.
        let hears = |id: SocketId| match sockets.get(id.0 as usize).map(|socket| &socket.state) {
            Some(SocketState::Datagrams(datagrams)) => datagrams.peer().is_none_or(|peer| peer == from),
            _ => false,
        };
        let spread = usize::from(from.port());
        let found = self.ports.find((host, Transport::Udp), to, spread, |claim| hears(claim.socket));
        match found {
            Some(id) => self.deliver(id, ReceivedDatagram { from, mark, bytes }),
            None => self.refuse_datagram(host, sender, to),
        }
    }

    /// Handles a datagram for a closed port: a connected sender gets an error, and one with the option a refusal.
    #[inline(never)]
    fn refuse_datagram(&mut self, host: HostId, sender: SocketRef, to: SocketAddr) {
        self.count_drop(DropCause::Unreachable);
        if let Some(socket) = self.get_mut(sender)
            && let SocketState::Datagrams(datagrams) = &socket.state
            && (datagrams.peer() == Some(to) || socket.options.refusals)
        {
            let owner = socket.owner;
            let back = self.hosts.host_of(owner);
            let (here, there) = self.model_ends(host, Some(back));
            if let Some(delivery) = self.delivery(here, there, &[]) {
                self.events.schedule(self.now + delivery.delay, Event::Unreachable { to: sender, port: to });
            }
        }
    }

    /// Handles the answer of a closed port.
    pub(super) fn refused(&mut self, sender: SocketRef, port: SocketAddr) {
        let Some(socket) = self.get_mut(sender) else { return };
        match &mut socket.state {
            SocketState::Datagrams(datagrams) if datagrams.peer().is_none() => {
                datagrams.peers().refusals.push_back(port)
            }
            _ => socket.pending = Some(libc::ECONNREFUSED),
        }
        self.mark(sender.id, sender.generation, true, true);
    }

    /// See [`splay_drivers::driver::Driver::take_refusal`].
    pub fn take_refusal(&mut self, id: SocketId) -> Option<SocketAddr> {
        self.datagrams(id).ok()?.take_refusal()
    }

    #[inline]
    pub(super) fn deliver(&mut self, id: SocketId, mut arrived: ReceivedDatagram) {
        let Some(socket) = self.sockets.get_mut(id.0 as usize) else { return };
        arrived.from = seen_by(socket.family, arrived.from);
        // Computing takes no time, so an idle server keeps up with any number of datagrams of one instant.
        let is_paused = |model: &NetworkModel| {
            model.has_pauses() && model.is_paused(self.hosts.owner_on(self.hosts.host_of(socket.owner)))
        };
        let keeps_up =
            socket.watch == Some(WatchMode::Readable) && !self.model.as_deref().is_some_and(is_paused);
        let limit = socket.options.receive_buffer as usize;
        let SocketState::Datagrams(datagrams) = &mut socket.state else { return };
        let limit =
            if keeps_up && datagrams.inbox.waits_since() == Some(self.now) { usize::MAX } else { limit };
        if !datagrams.inbox.push(arrived, limit, self.now) {
            return self.count_drop(DropCause::ReceiveBuffer);
        }
        self.ledger.count_delivered();
        if socket.watch.is_some() && socket.report.add(true, false) {
            self.reports.push(SocketRef { id, generation: socket.generation });
        }
    }

    /// See [`splay_drivers::driver::Driver::recv_from`].
    pub fn recv_from(&mut self, id: SocketId, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let socket = self.entry(id)?;
        let SocketState::Datagrams(datagrams) = &mut socket.state else {
            // As on Linux, a stream returns no address.
            return self.recv(id, buffer).and(Err(error(libc::ENOTCONN)));
        };
        if let Some(code) = socket.pending.take() {
            return Err(error(code));
        }
        let Some(ReceivedDatagram { from, bytes, .. }) = datagrams.inbox.next() else {
            return Err(error(libc::EAGAIN));
        };
        let length = bytes.len().min(buffer.len());
        buffer[..length].copy_from_slice(&bytes[..length]);
        let read = (length, *from);
        datagrams.inbox.drop_next();
        Ok(read)
    }
}
