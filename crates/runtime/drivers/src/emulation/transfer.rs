//! Sending and receiving on emulated sockets.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use splay_model::access::NatMappings;
use splay_model::drops::DropCause;
use splay_tcp_model::packet_size::{DEFAULT_BUFFER_BYTES, datagram_size};

use super::datagrams::Delivery;
use super::links::Cargo;
use super::traffic::Direction;
use super::way::Portion;
use super::{EmulatedDriver, EmulatedSocket, SCRATCH_BYTES, SocketKind, nanos, os, would_block};
use crate::driver::{Family, MAX_PRIVATE_DATAGRAM_BYTES, Owner, SocketId, oversized_datagram};

/// Size of the largest datagram of IPv4. The system itself refuses larger ones.
const MAX_DATAGRAM_BYTES: usize = 65_507;

fn family_of(address: &SocketAddr) -> Family {
    if address.is_ipv4() { Family::V4 } else { Family::V6 }
}

impl EmulatedSocket {
    /// Moves the datagrams that have arrived into its receive buffer. Returns the number that didn't fit.
    pub(super) fn fill_receive_buffer(&mut self, now: Duration) -> u64 {
        let SocketKind::Datagram(datagrams) = &mut self.kind else { return 0 };
        datagrams.fill_buffer(now, self.options.receive_buffer_bytes.unwrap_or(DEFAULT_BUFFER_BYTES) as usize)
    }
}

impl EmulatedDriver {
    /// The NAT mappings of a socket, if a NAT stands between it and this address.
    fn nat_towards(&mut self, socket: SocketId, peer: SocketAddr) -> Option<&mut NatMappings<()>> {
        let owner = self.entry(socket)?.owner;
        let (here, network) = (self.instances.get(&owner)?.position, self.traffic.emulation()?);
        if !network.is_behind_nat(here) || network.position_of(peer, here) == Some(here) {
            return None;
        }
        match &mut self.entry(socket)?.kind {
            SocketKind::Datagram(datagrams) => Some(&mut datagrams.mappings),
            _ => None,
        }
    }

    /// Handles a datagram from the system. It waits for rates, and for the part of its path that the sender has left out.
    pub(super) fn accept_datagram(
        &mut self,
        socket: SocketId,
        now: Duration,
        from: SocketAddr,
        bytes: &[u8],
    ) {
        if self.nat_towards(socket, from).is_some_and(|mappings| !mappings.admits((), from, now)) {
            return self.drops.add(DropCause::Nat, 1);
        }
        let Some(owner) = self.entry(socket).map(|entry| entry.owner) else { return };
        let Some(instance) = self.instances.get_mut(&owner) else { return };
        let (at, held) = match instance.receive.datagram(&self.traffic, now, bytes.len()) {
            Ok((at, held)) => (Some(at), held),
            Err(held) => (None, Some(held)),
        };
        if let Some(held) = held {
            self.report_limit(owner, &held, bytes.len());
        }
        let Some(due) = at else { return self.drops.add(DropCause::RateLimit, 1) };
        let (here, there) = self.datagram_ends(owner, from);
        let port = || self.inner.local_address(socket).map_or(0, |local| local.port());
        let was_hidden =
            there > 0 && self.traffic.emulation().is_some_and(|network| !network.is_own(here, port()));
        let portion = if was_hidden { Portion::AfterUplink } else { Portion::Downlink };
        if let Some(delivery) =
            self.pass_datagram(socket, ((there, here), portion), (Direction::Receive, from), due, bytes)
            && let Some(datagrams) = self.datagrams(socket)
        {
            datagrams.inbox.take(&delivery, from);
        }
    }

    /// The positions of an instance and of the peer of its datagram; 0: unknown.
    fn datagram_ends(&self, owner: Owner, peer: SocketAddr) -> (u32, u32) {
        let is_itself =
            || self.instances.get(&owner).is_some_and(|instance| instance.looped_port == Some(peer.port()));
        self.peer_of(owner, peer).unwrap_or_else(|| {
            let here = self.position(owner);
            (here, if is_itself() { here } else { 0 })
        })
    }

    /// Sends a datagram along a way. Returns `None` if it's lost, or if limited links will hand it to its socket later.
    fn pass_datagram<'a>(
        &mut self,
        socket: SocketId,
        (ends, portion): ((u32, u32), Portion),
        (direction, peer): (Direction, SocketAddr),
        at: Duration,
        bytes: &'a [u8],
    ) -> Option<Delivery<'a>> {
        if ends.0 == ends.1 {
            return Some(Delivery::at(at, bytes));
        }
        let faults = self.faults.clone();
        let path = self.path_between(ends, portion);
        if path.way.stages.is_empty() {
            let (delivery, way) = (path.pass(&faults, at, bytes), path.way.clone());
            let is_lost = self.traffic.emulation()?.loses_in_burst(&faults, &way, bytes);
            let delivery = delivery.filter(|_| !is_lost);
            self.drops.add(DropCause::Loss, delivery.is_none().into());
            return delivery;
        }
        let (way, cargo) = (path.way.clone(), Cargo::Datagram(direction, peer, bytes.into()));
        let tag = &self.sockets[socket.0 as usize].as_ref()?.tag;
        self.traffic.emulation()?.links().send(nanos(at), &way, datagram_size(bytes.len()), tag, cargo);
        None
    }

    // ---- sending ------------------------------------------------------------------------

    pub(super) fn send_datagram(
        &mut self,
        socket: SocketId,
        data: &[u8],
        to: SocketAddr,
    ) -> io::Result<usize> {
        let now = self.time();
        if let Some(mappings) = self.nat_towards(socket, to) {
            mappings.open((), to, now);
        }
        let Some((owner, family)) = self.entry(socket).map(|entry| (entry.owner, entry.family)) else {
            return self.inner.post_to(socket, data, to);
        };
        // Once the datagram has been delayed or lost, its sender can no longer get these errors.
        self.inner.check_recipient(to)?;
        if (MAX_PRIVATE_DATAGRAM_BYTES + 1..=MAX_DATAGRAM_BYTES).contains(&data.len())
            && self.inner.is_private()
            && self.datagram_ends(owner, to).1 > 0
        {
            return Err(oversized_datagram());
        }
        let Some(instance) = self.instances.get_mut(&owner) else {
            return self.inner.post_to(socket, data, to);
        };
        let (at, held) = match instance.send.datagram(&self.traffic, now, data.len()) {
            Ok((at, held)) => (Some(at), held),
            Err(held) => (None, Some(held)),
        };
        if let Some(held) = held {
            self.report_limit(owner, &held, data.len());
        }
        let Some(due) = at else {
            self.drops.add(DropCause::RateLimit, 1);
            return Ok(data.len());
        };
        // The system refuses an invalid datagram at once.
        if data.len() > MAX_DATAGRAM_BYTES || family != family_of(&to) {
            return self.inner.send_to(socket, data, to);
        }
        // The system assigns a port with the first datagram, and the sender can read it from then on.
        if self.inner.local_address(socket).is_ok_and(|local| local.port() == 0) {
            let any: IpAddr = match family {
                Family::V4 => Ipv4Addr::UNSPECIFIED.into(),
                Family::V6 => Ipv6Addr::UNSPECIFIED.into(),
            };
            self.inner.bind(socket, SocketAddr::new(any, 0))?;
        }
        let ends @ (here, there) = self.datagram_ends(owner, to);
        if here > 0
            && here == there
            && let (Some(instance), Some(network)) =
                (self.instances.get_mut(&owner), self.traffic.emulation())
        {
            let port = self.inner.local_address(socket).ok().map(|local| local.port());
            instance.looped_port = port.filter(|port| !network.is_own(here, *port)).or(instance.looped_port);
        }
        let portion = if there > 0 { Portion::BeforeDownlink } else { Portion::Uplink };
        let Some(delivery) = self.pass_datagram(socket, (ends, portion), (Direction::Send, to), due, data)
        else {
            return Ok(data.len());
        };
        if delivery.due <= now && delivery.copy.is_none() {
            return self.inner.post_to(socket, &delivery.bytes, to);
        }
        if let Some(datagrams) = self.datagrams(socket) {
            datagrams.out.take(&delivery, to);
        }
        self.schedule(socket);
        Ok(data.len())
    }

    pub(super) fn send_stream(&mut self, socket: SocketId, data: &[u8]) -> io::Result<usize> {
        let now = self.time();
        let traffic = self.traffic.clone();
        let Some(owner) = self.entry(socket).map(|entry| entry.owner) else {
            return self.inner.send(socket, data);
        };
        let Some(instance) = self.instances.get_mut(&owner) else { return self.inner.send(socket, data) };
        let allowed = match instance.send.pass(&traffic, now, data.len()) {
            Ok(allowed) => allowed,
            Err(held) => {
                if let Some(entry) = self.entry(socket) {
                    entry.send_at = Some(held.until);
                }
                self.report_limit(owner, &held, data.len());
                self.schedule(socket);
                return would_block();
            }
        };
        let data = &data[..allowed];
        let emulated = self.with_stream(socket, |stream, _| stream.send(data));
        let sent = emulated.unwrap_or_else(|| self.inner.send(socket, data))?;
        if let Some(instance) = self.instances.get_mut(&owner) {
            instance.send.take(&traffic, now, sent);
        }
        self.schedule(socket);
        Ok(sent)
    }

    // ---- receiving ----------------------------------------------------------------------

    pub(super) fn receive_stream(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<usize> {
        let now = self.time();
        let traffic = self.traffic.clone();
        let Some(owner) = self.entry(socket).map(|entry| entry.owner) else {
            return self.inner.recv(socket, buffer);
        };
        let Some(instance) = self.instances.get_mut(&owner) else { return self.inner.recv(socket, buffer) };
        let allowed = match instance.receive.pass(&traffic, now, buffer.len()) {
            Ok(allowed) => allowed,
            Err(held) => {
                self.entry(socket).expect("it was there above").receive_at = Some(held.until);
                self.report_limit(owner, &held, buffer.len());
                self.schedule(socket);
                return would_block();
            }
        };
        let (whole, buffer) = (allowed == buffer.len(), &mut buffer[..allowed]);
        let emulated =
            match self.entry(socket).map(|entry| &mut entry.unread).filter(|unread| !unread.is_empty()) {
                Some(unread) => {
                    let count = unread.len().min(buffer.len());
                    buffer[..count].copy_from_slice(unread.drain(..count).as_slice());
                    // Callers take a short read to mean that nothing else has arrived.
                    Some(Ok(count + self.inner.recv(socket, &mut buffer[count..]).unwrap_or(0)))
                }
                None => self.with_stream(socket, |stream, around| stream.receive(around.now, buffer)),
            };
        let received = emulated.unwrap_or_else(|| self.inner.recv(socket, buffer))?;
        let Some(instance) = self.instances.get_mut(&owner) else { return Ok(received) };
        instance.receive.take(&traffic, now, received);
        // There may be more data, which no event reports.
        if !whole && received == allowed {
            let at =
                instance.receive.pass(&traffic, now, SCRATCH_BYTES).map_or_else(|held| held.until, |_| now);
            self.entry(socket).expect("it was there above").receive_at = Some(at);
            self.schedule(socket);
        }
        Ok(received)
    }

    pub(super) fn receive_datagram(
        &mut self,
        socket: SocketId,
        buffer: &mut [u8],
    ) -> io::Result<(usize, SocketAddr)> {
        let now = self.time();
        self.receive_datagrams(socket, now);
        let dropped = self.entry(socket).map_or(0, |entry| entry.fill_receive_buffer(now));
        self.drops.add(DropCause::ReceiveBuffer, dropped);
        let Some(EmulatedSocket { kind: SocketKind::Datagram(datagrams), .. }) = self.entry(socket) else {
            return self.inner.recv_from(socket, buffer);
        };
        datagrams.read_reported = false;
        let received = match (datagrams.read(), datagrams.error.take()) {
            (Some(packet), error) => {
                datagrams.error = error;
                let count = packet.bytes.len().min(buffer.len());
                buffer[..count].copy_from_slice(&packet.bytes[..count]);
                Ok((count, packet.peer))
            }
            (None, Some(code)) => Err(os(code)),
            (None, None) => would_block(),
        };
        self.schedule(socket);
        received
    }
}
