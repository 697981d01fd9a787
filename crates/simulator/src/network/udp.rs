//! UDP of the simulated network: sending never blocks, and a datagram without room at its receiver is lost.
//!
//! Without a bandwidth limit, a whole burst arrives at one instant, before its receiver can run. Computing takes no time, so a
//! receiver that is waiting must get all of it. A server always is. But the network can't tell whether one of the program's own
//! threads still waits for a socket, or will read more than once. So such a socket keeps the burst for as long as the program goes on
//! reading, and then loses what doesn't fit.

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
use crate::time::Time;

/// A program that hasn't read for this many nanoseconds has stopped reading a burst. It's more than the 31 µs that a run of
/// yields takes, and less than any usual sleep.
const BURST_GRACE: Time = 100_000;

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
        self.unheard_ports.refuse(to.port());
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
        let is_paused = |model: &NetworkModel| {
            model.has_pauses() && model.is_paused(self.hosts.owner_on(self.hosts.host_of(socket.owner)))
        };
        let reader = if self.model.as_deref().is_some_and(is_paused) { None } else { socket.watch };
        let mut limit = socket.options.receive_buffer as usize;
        let SocketState::Datagrams(datagrams) = &mut socket.state else { return };
        let is_burst = datagrams.inbox.waits_since() == Some(self.now);
        match reader {
            Some(WatchMode::Readable) if is_burst => limit = usize::MAX,
            Some(WatchMode::Edge) if datagrams.inbox.grace_until().is_some() => limit = usize::MAX,
            Some(WatchMode::Edge) if is_burst && datagrams.inbox.lacks_room(arrived.bytes.len(), limit) => {
                let (until, to) = (self.now + BURST_GRACE, SocketRef { id, generation: socket.generation });
                datagrams.inbox.set_grace_until(until);
                self.events.schedule(until, Event::Overflow { to });
                limit = usize::MAX;
            }
            _ => {}
        }
        if !datagrams.inbox.push(arrived, limit, self.now) {
            return self.count_drop(DropCause::ReceiveBuffer);
        }
        self.ledger.count_delivered();
        if socket.watch.is_some() && socket.report.add(true, false) {
            self.reports.push(SocketRef { id, generation: socket.generation });
        }
    }

    /// Drops the part of a burst that exceeds a socket's buffer, unless the program is still reading.
    pub(super) fn overflow(&mut self, to: SocketRef) {
        let now = self.now;
        let Some(socket) = self.get_mut(to) else { return };
        let SocketState::Datagrams(datagrams) = &mut socket.state else { return };
        match datagrams.inbox.grace_until() {
            Some(until) if until > now => self.events.schedule(until, Event::Overflow { to }),
            Some(_) => {
                for _ in 0..datagrams.inbox.end_grace(socket.options.receive_buffer as usize) {
                    self.ledger.take_back_delivered();
                    self.count_drop(DropCause::ReceiveBuffer);
                }
            }
            None => {}
        }
    }

    /// See [`splay_drivers::driver::Driver::recv_from`].
    pub fn recv_from(&mut self, id: SocketId, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let now = self.now;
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
        if datagrams.inbox.grace_until().is_some() {
            datagrams.inbox.set_grace_until(now + BURST_GRACE);
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use splay_drivers::driver::Owner;
    use splay_model::seed::Seed;
    use splay_tcp_model::packet_size::{DEFAULT_BUFFER_BYTES, buffered_size};

    use super::*;
    use crate::network::NetworkConfig;

    const BURST: usize = 500;

    /// How much of a burst reaches a thread that first reads after `delay`, and then at this interval.
    fn received(delay: Time, interval: Time) -> usize {
        let config = NetworkConfig::default();
        let mut network = Network::new(&config, Seed::new(1));
        let address = |owner: u8| SocketAddr::from(([10, 0, 0, owner + 1], 5000));
        let [sender, receiver] = [0, 1].map(|owner: u8| {
            network.set_home(Owner(owner.into()), address(owner).ip());
            network.open(Owner(owner.into()), Transport::Udp, Family::V4).unwrap()
        });
        network.bind(receiver, address(1)).unwrap();
        network.watch(receiver, WatchMode::Edge).unwrap();
        for _ in 0..BURST {
            network.send_to(sender, &[0; 1000], address(1), None).unwrap();
        }
        let (mut now, mut count) = (config.latency.as_nanos() as Time + delay, 0);
        network.advance(now);
        while network.recv_from(receiver, &mut [0; 1000]).is_ok() {
            (now, count) = (now + interval, count + 1);
            network.advance(now);
        }
        assert_eq!(network.counters().drops as usize, BURST - count);
        count
    }

    #[test]
    fn a_burst_only_overflows_a_receiver_that_stops_reading() {
        let fitting = DEFAULT_BUFFER_BYTES as usize / buffered_size(1000);
        assert_eq!([received(0, 0), received(0, 31_000)], [BURST; 2]);
        assert_eq!([received(1_000_000, 0), received(0, 1_000_000)], [fitting, fitting + 1]);
    }
}
