//! The calls of TCP sockets, and their results. The model of the connection has its bytes and decides their times:
//! `connections/` or `ideal.rs`.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, Shutdown, SocketAddr};

use smallvec::SmallVec;
use splay_drivers::driver::{ByteQueue, Family, SharedBytes, SocketId, Transport};

use super::calls::{destination, unspecified};
use super::endpoints::Endpoints;
use super::socket::{Carrier, Listener, Socket, SocketRef, SocketState, Stream, error};
use super::{EntryKind, HostId, Network};

/// Linux's default `net.core.somaxconn`.
pub(super) const MAX_BACKLOG: u32 = 4096;

impl Network {
    /// See [`splay_drivers::driver::Driver::listen`].
    pub fn listen(&mut self, id: SocketId, backlog: u32) -> io::Result<()> {
        let backlog = backlog.min(MAX_BACKLOG) as usize + 1;
        match &mut self.entry(id)?.state {
            SocketState::Fresh => {}
            SocketState::Listening(listener) => {
                listener.backlog = backlog;
                return Ok(());
            }
            SocketState::Datagrams(_) => return Err(error(libc::EOPNOTSUPP)),
            SocketState::Connecting { .. } | SocketState::Stream(_) => return Err(error(libc::EINVAL)),
        }
        if self.get(id)?.local.is_none() {
            self.bind(id, unspecified(self.get(id)?.family))?;
        }
        let local = self.local_address(id)?;
        let claim = self.claim_of(id)?;
        let host = self.hosts.host_of(self.get(id)?.owner);
        if !self.ports.is_free((host, Transport::Tcp), local, &claim, self.now) {
            return Err(error(libc::EADDRINUSE));
        }
        self.ports.set_listening(host, local, id);
        let listener = Listener { backlog, waiting: VecDeque::new(), last_arrival: 0, local_handshakes: 0 };
        self.entry(id)?.state = SocketState::Listening(Box::new(listener));
        Ok(())
    }

    /// See [`splay_drivers::driver::Driver::connect`].
    pub fn connect(&mut self, id: SocketId, address: SocketAddr) -> io::Result<()> {
        let socket = self.get(id)?;
        let to = destination(socket.family, address)?;
        match &socket.state {
            SocketState::Fresh => {}
            SocketState::Connecting { .. } => return Err(error(libc::EALREADY)),
            // As on Linux, the first call after the connection succeeded reports that.
            SocketState::Stream(stream) if stream.unconfirmed && !stream.reset => {
                if let SocketState::Stream(stream) = &mut self.entry(id)?.state {
                    stream.unconfirmed = false;
                }
                return Ok(());
            }
            SocketState::Listening(_) | SocketState::Stream(_) => return Err(error(libc::EISCONN)),
            SocketState::Datagrams(_) => return self.connect_datagrams(id, to),
        }
        let owner = socket.owner;
        let ip = match socket.local {
            Some(local) if !local.ip().is_unspecified() => local.ip(),
            _ => socket.source_for(to.ip()),
        };
        let port = match socket.local {
            Some(local) => local.port(),
            None => {
                let side = (self.hosts.host_of(owner), Transport::Tcp);
                self.ports.choose(side, ip, self.now).ok_or_else(|| error(libc::EADDRNOTAVAIL))?
            }
        };
        let from = SocketAddr::new(ip, port);
        let client = self.reference(id)?;
        let socket = self.entry(id)?;
        socket.pending = None;
        socket.failed = false;
        if !socket.claimed {
            socket.local = Some(from);
        }
        socket.state = SocketState::Connecting { peer: Box::new(to), end: None };
        let ends = Endpoints::new(from, to);
        self.depart(owner, move |network| {
            network.note(EntryKind::Connection, owner, b"c", &ends, b"");
            let at = network.hosts.host_at(owner, to.ip());
            if network.holds_messages() {
                network.open_ideal(client, ends, at);
            } else {
                network.open_connection(client, ends, at);
            }
        });
        Err(error(libc::EAGAIN))
    }

    /// Returns the socket of a host that takes a connection request; `None`: the host refuses it.
    pub(super) fn find_listener(&mut self, from: HostId, at: HostId, ends: &Endpoints) -> Option<SocketRef> {
        if self.refuses(from, at) {
            return None;
        }
        let spread = usize::from(ends.from().port());
        let found = self.ports.find((at, Transport::Tcp), ends.to(), spread, |claim| claim.listening)?;
        self.reference(found).ok()
    }

    pub(super) fn listener(&mut self, which: SocketRef) -> Option<&mut Listener> {
        match &mut self.get_mut(which)?.state {
            SocketState::Listening(listener) => Some(listener),
            _ => None,
        }
    }

    /// Puts a new connection into the backlog of a listener, and returns its socket.
    pub(super) fn enter_backlog(
        &mut self,
        listener: SocketRef,
        ends: &Endpoints,
        carrier: Carrier,
        room: usize,
    ) -> SocketRef {
        let Socket { owner, family, ref options, .. } = self.sockets[listener.id.0 as usize];
        let (options, now) = (options.clone(), self.now);
        let stream = Stream::new(seen_by(family, ends.from()), carrier, room);
        let accepted = self.insert(owner, family, SocketState::Stream(Box::new(stream)));
        let socket = &mut self.sockets[accepted.id.0 as usize];
        (socket.local, socket.options) = (Some(seen_by(family, ends.to())), options);
        if let Some(listener) = self.listener(listener) {
            listener.waiting.push_back(accepted.id);
            listener.last_arrival = now;
        }
        self.mark(listener.id, listener.generation, true, false);
        accepted
    }

    /// Ends a socket's attempt to connect with success. Returns false if it makes no attempt.
    pub(super) fn complete_connect(&mut self, client: SocketRef, carrier: Carrier, room: usize) -> bool {
        let Some(socket) = self.get_mut(client) else { return false };
        let SocketState::Connecting { peer, .. } = &socket.state else { return false };
        let stream = Stream { unconfirmed: true, ..Stream::new(**peer, carrier, room) };
        socket.state = SocketState::Stream(Box::new(stream));
        self.mark(client.id, client.generation, false, true);
        true
    }

    /// Ends a socket's attempt to connect with an error.
    pub(super) fn fail_connect(&mut self, client: SocketRef, code: i32) {
        let is_connecting = |socket: &&mut Socket| matches!(socket.state, SocketState::Connecting { .. });
        let Some(socket) = self.get_mut(client).filter(is_connecting) else { return };
        (socket.state, socket.pending, socket.failed) = (SocketState::Fresh, Some(code), true);
        if !socket.claimed {
            socket.local = None;
        }
        self.mark(client.id, client.generation, true, true);
    }

    /// Breaks a connection at one end, whose next call gets this error.
    pub(super) fn break_stream(&mut self, which: SocketRef, code: i32) {
        let Some(socket) = self.get_mut(which) else { return };
        let SocketState::Stream(stream) = &mut socket.state else { return };
        if !std::mem::replace(&mut stream.reset, true) {
            socket.pending = Some(if stream.ended && code == libc::ECONNRESET { libc::EPIPE } else { code });
            self.mark(which.id, which.generation, true, true);
        }
    }

    /// See [`splay_drivers::driver::Driver::connect_result`].
    pub fn connect_result(&mut self, id: SocketId) -> io::Result<()> {
        let socket = self.entry(id)?;
        socket.check()?;
        match &socket.state {
            SocketState::Stream(stream) if !stream.over() => Ok(()),
            SocketState::Datagrams(datagrams) if datagrams.peer().is_some() => Ok(()),
            _ => Err(error(libc::EAGAIN)),
        }
    }

    /// See [`splay_drivers::driver::Driver::accept`].
    pub fn accept(&mut self, id: SocketId) -> io::Result<(SocketId, SocketAddr)> {
        match &mut self.entry(id)?.state {
            SocketState::Listening(listener) => {
                let accepted = listener.waiting.pop_front().ok_or_else(|| error(libc::EAGAIN))?;
                match &self.get(accepted)?.state {
                    SocketState::Stream(stream) => Ok((accepted, stream.peer_address)),
                    _ => unreachable!("only streams wait to be accepted"),
                }
            }
            SocketState::Datagrams(_) => Err(error(libc::EOPNOTSUPP)),
            _ => Err(error(libc::EINVAL)),
        }
    }

    /// See [`splay_drivers::driver::Driver::send`].
    pub fn send(&mut self, id: SocketId, data: &[u8]) -> io::Result<usize> {
        if self.is_for_datagrams(id) {
            self.entry(id)?.check()?;
            return self.send_to_peer(id, data);
        }
        self.send_on_connection(id, data.len(), |count| [data[..count].into()])
    }

    /// See [`splay_drivers::driver::Driver::send_shared`].
    pub fn send_shared(&mut self, id: SocketId, data: &ByteQueue) -> io::Result<usize> {
        self.send_on_connection(id, data.len(), |count| data.pieces(count))
    }

    /// Sends as many of `length` bytes as there is room for. `take` returns that many.
    fn send_on_connection<P: IntoIterator<Item = SharedBytes>>(
        &mut self,
        id: SocketId,
        length: usize,
        take: impl FnOnce(usize) -> P,
    ) -> io::Result<usize> {
        let from = self.reference(id)?;
        let socket = self.entry(id)?;
        socket.check()?;
        let stream = match &mut socket.state {
            SocketState::Stream(stream) if !stream.write_closed && !stream.reset => stream,
            SocketState::Connecting { .. } => return Err(error(libc::EAGAIN)),
            _ => return Err(error(libc::EPIPE)),
        };
        let count = length.min(stream.room);
        stream.room -= count;
        stream.blocked |= stream.room == 0;
        if count == 0 {
            return if length == 0 { Ok(0) } else { Err(error(libc::EAGAIN)) };
        }
        let (owner, pieces) = (socket.owner, take(count).into_iter().collect::<SmallVec<_, 3>>());
        self.depart(owner, move |network| network.write_stream(from, &pieces));
        Ok(count)
    }

    /// Passes accepted bytes to the connection, unless that has broken since.
    fn write_stream(&mut self, from: SocketRef, pieces: &[SharedBytes]) {
        let Some(Socket { state: SocketState::Stream(stream), local, owner, .. }) = self.get_mut(from) else {
            return;
        };
        let here = local.unwrap_or_else(|| unspecified(Family::V4));
        let (owner, ends) = (*owner, Endpoints::new(here, stream.peer_address));
        let whole = SharedBytes::join(pieces);
        match stream.linux() {
            _ if stream.reset => return,
            Some(end) => self.write_connection(end, pieces, &whole),
            None => self.write_ideal(from, &whole),
        }
        self.note(EntryKind::Stream, owner, b"", &ends, &whole);
    }

    /// See [`splay_drivers::driver::Driver::recv`].
    pub fn recv(&mut self, id: SocketId, buffer: &mut [u8]) -> io::Result<usize> {
        if self.is_for_datagrams(id) {
            return self.recv_from(id, buffer).map(|(length, _)| length);
        }
        self.receive_on_connection(id, buffer.len(), |unread, count| _ = unread.read(&mut buffer[..count]))
    }

    /// See [`splay_drivers::driver::Driver::recv_shared`].
    pub fn recv_shared(&mut self, id: SocketId, most: usize, into: &mut ByteQueue) -> io::Result<usize> {
        self.receive_on_connection(id, most, |unread, count| unread.move_to(into, count))
    }

    /// See [`splay_drivers::driver::Driver::expect`].
    pub fn expect(&mut self, id: SocketId, bytes: usize) {
        if let Ok(Socket { state: SocketState::Stream(stream), .. }) = self.get(id)
            && let Some(end) = stream.linux()
        {
            self.change_connection(end, |connection| connection.expect(end.side, bytes));
        }
    }

    /// The bytes that have arrived on a stream, and wait to be received.
    pub fn unread(&self, id: SocketId) -> usize {
        match self.get(id) {
            Ok(Socket { state: SocketState::Stream(stream), .. }) => stream.unread,
            _ => 0,
        }
    }

    /// See [`splay_drivers::driver::Driver::is_acknowledged`].
    pub fn is_acknowledged(&self, id: SocketId) -> bool {
        let Ok(Socket { state: SocketState::Stream(stream), owner, .. }) = self.get(id) else { return false };
        !self.holds_packets(*owner)
            && match &stream.carrier {
                Carrier::Linux(end) => self.is_connection_acknowledged(*end),
                Carrier::Ideal(end) => stream.room == end.window,
            }
    }

    /// Receives up to `most` bytes. `take` removes that many from the queue that it gets.
    fn receive_on_connection(
        &mut self,
        id: SocketId,
        most: usize,
        take: impl FnOnce(&mut ByteQueue, usize),
    ) -> io::Result<usize> {
        let socket = self.entry(id)?;
        let stream = match &mut socket.state {
            SocketState::Stream(stream) => stream,
            SocketState::Connecting { .. } => return Err(error(libc::EAGAIN)),
            _ => {
                socket.check()?;
                return if socket.failed { Ok(0) } else { Err(error(libc::ENOTCONN)) };
            }
        };
        if stream.unread == 0 && !stream.ended {
            let over = stream.read_closed || stream.reset;
            socket.check()?;
            return if over { Ok(0) } else { Err(error(libc::EAGAIN)) };
        }
        let count = stream.unread.min(most);
        stream.unread -= count;
        match &mut stream.carrier {
            _ if count == 0 => {}
            &mut Carrier::Linux(end) => self.read_connection(end, count, |unread| take(unread, count)),
            Carrier::Ideal(end) => {
                take(&mut end.inbox, count);
                let (sender, owner, peer) = (end.peer, socket.owner, stream.peer_address);
                self.make_room(sender, count, self.ends(owner, peer));
            }
        }
        Ok(count)
    }

    /// See [`splay_drivers::driver::Driver::shutdown`].
    pub fn shutdown(&mut self, id: SocketId, how: Shutdown) -> io::Result<()> {
        let which = self.reference(id)?;
        let socket = self.entry(id)?;
        let stream = match &mut socket.state {
            SocketState::Listening(_) if how == Shutdown::Write => return Ok(()),
            SocketState::Listening(_) => return self.stop_listening(id),
            SocketState::Stream(stream) if !stream.over() => stream,
            SocketState::Datagrams(datagrams) if datagrams.peer().is_some() => return Ok(()),
            _ => return Err(error(libc::ENOTCONN)),
        };
        let closes_write = how != Shutdown::Read && !std::mem::replace(&mut stream.write_closed, true);
        let closes_read = how != Shutdown::Write && !std::mem::replace(&mut stream.read_closed, true);
        let owner = socket.owner;
        self.depart(owner, move |network| network.shut_down_stream(which, closes_read, closes_write));
        Ok(())
    }

    fn shut_down_stream(&mut self, which: SocketRef, closes_read: bool, closes_write: bool) {
        let Some(socket) = self.get_mut(which) else { return };
        let SocketState::Stream(stream) = &socket.state else { return };
        let here = socket.local.unwrap_or_else(|| unspecified(Family::V4));
        let (owner, ends) = (socket.owner, Endpoints::new(here, stream.peer_address));
        match stream.linux() {
            _ if stream.reset => return,
            Some(end) if stream.write_closed && stream.read_closed => {
                self.change_connection(end, |connection| connection.shut_down(end.side));
            }
            Some(end) if closes_write => {
                self.change_connection(end, |connection| connection.finish(end.side))
            }
            None if closes_write => self.finish_ideal(which),
            _ => {}
        }
        if closes_write {
            self.note(EntryKind::Connection, owner, b"e", &ends, b"");
        }
        if closes_read || closes_write {
            self.mark(which.id, which.generation, closes_read, closes_write);
        }
    }

    /// Stops listening as Linux does: waiting connections are reset, and the socket stays bound.
    fn stop_listening(&mut self, id: SocketId) -> io::Result<()> {
        let claim = self.claim_of(id)?;
        let socket = self.entry(id)?;
        let state = std::mem::replace(&mut socket.state, SocketState::Fresh);
        let (local, owner) = (socket.local, socket.owner);
        if let Some(local) = local {
            let side = (self.hosts.host_of(owner), Transport::Tcp);
            self.ports.release(side, local, id);
            self.ports.claim(side, local, claim);
        }
        if let SocketState::Listening(listener) = state {
            listener.waiting.into_iter().for_each(|waiting| self.abort(waiting));
        }
        Ok(())
    }

    /// Tells the peer that a socket is closed, which has been taken out. `is_broken`: by a reset.
    pub(super) fn close_stream(&mut self, socket: Socket, is_broken: bool) {
        match (socket.connection(), socket.state) {
            (Some(end), _) => self.close_connection(end, is_broken),
            (None, SocketState::Stream(stream)) => self.close_ideal(socket.owner, &stream, is_broken),
            (None, _) => {}
        }
    }

    /// Drops a connection that was never accepted.
    pub(super) fn abort(&mut self, id: SocketId) {
        if let Some(socket) = self.take_out(id) {
            self.close_stream(socket, true);
        }
    }
}

/// Returns an IPv4 address in the form that a socket of `family` shows.
pub(super) fn seen_by(family: Family, address: SocketAddr) -> SocketAddr {
    match (family, address.ip()) {
        (Family::V6, IpAddr::V4(ip)) => SocketAddr::new(ip.to_ipv6_mapped().into(), address.port()),
        _ => address,
    }
}
