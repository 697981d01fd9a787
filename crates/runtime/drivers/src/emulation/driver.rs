//! [`Driver`] for [`EmulatedDriver`]: operations without rates, delays or faults go to the inner driver.

use std::any::Any;
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splay_model::drops::Drops;
use splay_model::faults::Fault;
use splay_tcp_model::tcp;

use super::datagrams::DatagramSocket;
use super::links::Tag;
use super::rate_limit::RateLimiter;
use super::stream::{DialState, EmulatedStream};
use super::traffic::Direction;
use super::way::Portion;
use super::{
    DRAIN_TIMEOUT, EmulatedDriver, EmulatedInstance, EmulatedSocket, LINGER_TIMEOUT, SocketKind, os,
    would_block,
};
use crate::driver::{
    Driver, Family, OptionName, Owner, OwnerLimits, Query, Readiness, SocketId, SocketOption, Transport,
    Wake, WatchMode,
};
use crate::real::UNKNOWN_HOST;

impl EmulatedDriver {
    pub(super) fn datagrams(&mut self, socket: SocketId) -> Option<&mut DatagramSocket> {
        match self.entry(socket).map(|entry| &mut entry.kind) {
            Some(SocketKind::Datagram(datagrams)) => Some(datagrams),
            _ => None,
        }
    }

    fn stream(&mut self, socket: SocketId) -> Option<&mut EmulatedStream> {
        match self.entry(socket).map(|entry| &mut entry.kind) {
            Some(SocketKind::Stream(stream)) => Some(stream),
            _ => None,
        }
    }

    /// Connects to another instance. Returns `None` if the address is not that of an instance, or if the path
    /// between the two has no effect.
    fn dial(&mut self, socket: SocketId, address: SocketAddr) -> Option<io::Result<()>> {
        let owner = self.entry(socket)?.owner;
        match self.stream(socket).map(|stream| stream.dial) {
            Some(DialState::Modelled | DialState::Sent) => return Some(Err(os(libc::EALREADY))),
            Some(DialState::Open) => return Some(Err(os(libc::EISCONN))),
            Some(DialState::Failed) => self.entry(socket)?.kind = SocketKind::Plain,
            None => {}
        }
        let (here, there) = self.peer_of(owner, address)?;
        let is_direct = [(here, there), (there, here)]
            .map(|ends| self.path_between(ends, Portion::Whole).way.is_direct());
        let network = self.traffic.emulation()?;
        let is_followed = network.has_own_links(there) || (here != there && network.follows_all_to(there));
        if is_direct == [true; 2] && !is_followed {
            return None;
        }
        let (now, options) = (self.time(), self.entry(socket)?.options);
        let stream = self.new_stream(tcp::Side::Client, (here, there), address, options, now);
        // The segments of an earlier attempt keep the old tag.
        let (tag, entry) = (Tag::new(self.worker, socket), self.entry(socket)?);
        (entry.kind, entry.tag) = (stream, tag);
        self.run_due_work(socket, now);
        Some(would_block())
    }

    pub(super) fn accept_from_system(&mut self, socket: SocketId) -> io::Result<(SocketId, SocketAddr)> {
        let (accepted, from) = self.inner.accept(socket)?;
        if let Some((owner, family)) = self.entry(socket).map(|entry| (entry.owner, entry.family)) {
            self.insert(accepted, owner, Transport::Tcp, family);
            let options = self.entry(socket).map(|listener| listener.options).unwrap_or_default();
            let port = self.inner.local_address(socket).map_or(0, |local| local.port());
            if let Some(entry) = self.entry(accepted) {
                (entry.options, entry.accepted) = (options, Some((from, port)));
            }
            self.apply_options(accepted);
        }
        Ok((accepted, from))
    }

    /// Handles a wake of the inner driver.
    fn handle_inner_wake(&mut self, wake: Wake, now: Duration, wakes: &mut Vec<Wake>) {
        let Wake::Socket { owner, socket, readable, writable } = wake else { return wakes.push(wake) };
        let Some(Some(entry)) = self.sockets.get_mut(socket.0 as usize) else { return wakes.push(wake) };
        let (lingers, entry_mode) = (entry.lingers.is_some(), entry.watch);
        match &mut entry.kind {
            SocketKind::Stream(_) => {
                self.with_stream(socket, |stream, around| stream.note_readiness(around, readable, writable));
            }
            SocketKind::Datagram(datagrams) if datagrams.watches_inbox && !lingers => {
                if readable {
                    self.receive_datagrams(socket, now);
                }
                self.run_due_work(socket, now);
                if writable && entry_mode != Some(WatchMode::Readable) {
                    wakes.push(Wake::Socket { owner, socket, readable: false, writable });
                }
            }
            // An error comes up again when the program accepts.
            SocketKind::Listener(_) => drop(self.take_connections(socket, now)),
            SocketKind::Unidentified(_) => self.run_due_work(socket, now),
            SocketKind::Plain | SocketKind::Datagram(_) if !lingers => wakes.push(wake),
            SocketKind::Plain | SocketKind::Datagram(_) => {}
        }
    }

    /// Passes the options of a socket to the model of its connection, which the dialling end has.
    fn apply_options(&mut self, socket: SocketId) {
        let Some(&mut EmulatedSocket { options, accepted, .. }) = self.entry(socket) else { return };
        if let (Some(key), Some(network)) = (accepted, self.traffic.emulation()) {
            network.set_accepted_options(key, Some(options));
        }
        self.with_stream(socket, |stream, _| stream.set_options(options));
    }

    /// Frees a port that a closed socket keeps for its datagrams in flight. The new socket sends them.
    fn take_over_port(&mut self, socket: SocketId, port: u16) {
        let keeps_port = |index: &usize| {
            let entry = self.sockets[*index].as_deref();
            matches!(entry, Some(EmulatedSocket { lingers: Some(_), kind: SocketKind::Datagram(_), .. }))
                && self.inner.local_address(SocketId(*index as u32)).is_ok_and(|local| local.port() == port)
        };
        let searched = if self.lingering > 0 { 0..self.sockets.len() } else { 0..0 };
        let Some(closed) = searched.into_iter().find(keeps_port).map(|index| SocketId(index as u32)) else {
            return;
        };
        if let Some(EmulatedSocket { kind: SocketKind::Datagram(old), tag: old_tag, .. }) =
            self.take(closed).map(|entry| *entry)
            && let Some(EmulatedSocket { kind: SocketKind::Datagram(new), tag, .. }) = self.entry(socket)
        {
            old_tag.redirect(socket);
            (new.out, *tag) = (old.out, old_tag);
        }
        self.lingering -= 1;
        self.inner.close(closed);
        self.schedule(socket);
    }

    /// Keeps a closed socket open while its data is in flight. Returns false if there is none.
    fn linger(&mut self, socket: SocketId) -> bool {
        let now = self.time();
        if self.stream(socket).is_some() {
            let resets =
                matches!(self.inner.option(socket, OptionName::Linger), Ok(SocketOption::Linger(Some(0))));
            self.with_stream(socket, |stream, around| stream.close(around.now, resets));
        }
        let Some(entry) = self.entry(socket) else { return false };
        let lingers = match &mut entry.kind {
            SocketKind::Plain | SocketKind::Listener(_) | SocketKind::Unidentified(_) => false,
            SocketKind::Stream(stream) => !stream.is_delivered(),
            SocketKind::Datagram(datagrams) => {
                datagrams.read_reported = true;
                !datagrams.out.is_empty() || entry.tag.has_packets()
            }
        };
        if lingers {
            (entry.send_at, entry.receive_at) = (None, None);
            entry.lingers = Some(now + LINGER_TIMEOUT);
            // Nobody reads the socket any more, so the system must not report it again and again.
            let _ = self.inner.watch(socket, WatchMode::Edge);
            self.lingering += 1;
            self.schedule(socket);
        }
        lingers
    }
}

impl Driver for EmulatedDriver {
    fn now(&self) -> Duration {
        self.inner.now()
    }

    fn wall(&self) -> Duration {
        self.inner.wall()
    }

    fn fill_random(&mut self, out: &mut [u8]) {
        self.inner.fill_random(out);
    }

    fn host_name(&self, owner: Owner) -> String {
        self.inner.host_name(owner)
    }

    fn is_virtual(&self) -> bool {
        self.inner.is_virtual()
    }

    fn latency(&mut self, from: u32, to: u32) -> Duration {
        let network =
            self.traffic.emulation().filter(|network| network.has_site(from) && network.has_site(to));
        network.map_or(Duration::ZERO, |network| network.path(from, to).latency)
    }

    fn processor_time(&self) -> Duration {
        self.inner.processor_time()
    }

    fn register_owner(&mut self, owner: Owner, tenant: &OwnerLimits) {
        let position = match self.traffic.emulation() {
            Some(network) if network.knows(tenant.position) => tenant.position,
            _ => 0,
        };
        let send = RateLimiter::new(Direction::Send, tenant.send_bytes_per_second);
        let receive = RateLimiter::new(Direction::Receive, tenant.receive_bytes_per_second);
        if position > 0 || !send.is_open(&self.traffic) || !receive.is_open(&self.traffic) {
            self.instances.insert(
                owner,
                EmulatedInstance { position, send, receive, reported_limits: Vec::new(), looped_port: None },
            );
        }
    }

    fn has_unsent_data(&self) -> bool {
        self.lingering > 0 || self.inner.has_unsent_data()
    }

    fn take_drops(&mut self) -> Drops {
        self.inner.take_drops().iter().for_each(|(cause, packets)| self.drops.add(cause, packets));
        std::mem::take(&mut self.drops)
    }

    fn warnings(&self) -> Vec<&'static str> {
        let network = self.traffic.emulation().filter(|_| self.uses_links);
        network.map_or(Vec::new(), |network| network.links().warnings())
    }

    fn is_private(&self) -> bool {
        self.inner.is_private()
    }

    fn check_recipient(&self, to: SocketAddr) -> io::Result<()> {
        self.inner.check_recipient(to)
    }

    fn has_ignored_outsiders(&self) -> bool {
        self.inner.has_ignored_outsiders()
    }

    fn keep_to_members(&mut self, socket: SocketId) {
        self.inner.keep_to_members(socket);
    }

    fn pause(&mut self, owner: Owner, until: Duration) {
        self.inner.pause(owner, until);
        let until = until + self.offset;
        // Readable sockets are reported again after the pause.
        let mut own: Vec<SocketId> = Vec::new();
        for socket in &self.readable {
            let entry = self.sockets.get(socket.0 as usize).and_then(Option::as_deref);
            own.extend(entry.filter(|entry| entry.owner == owner).map(|_| *socket));
        }
        for socket in own {
            self.readable.remove(&socket);
            if let Some(entry) = self.entry(socket) {
                entry.receive_at = Some(until);
                self.schedule(socket);
            }
        }
    }

    fn inspect(&self) -> Option<&dyn Any> {
        self.inner.inspect()
    }

    fn inspect_mut(&mut self) -> Option<&mut dyn Any> {
        Some(self)
    }

    fn open(&mut self, owner: Owner, transport: Transport, family: Family) -> io::Result<SocketId> {
        if self.has_fault(owner, |fault| matches!(fault, Fault::NoSockets(_))) {
            return Err(os(libc::EMFILE));
        }
        let socket = self.inner.open(owner, transport, family)?;
        self.insert(socket, owner, transport, family);
        Ok(socket)
    }

    fn bind(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()> {
        if self.datagrams(socket).is_some() {
            self.take_over_port(socket, address.port());
        }
        self.inner.bind(socket, address)
    }

    fn listen(&mut self, socket: SocketId, backlog: u32) -> io::Result<()> {
        self.inner.listen(socket, backlog)?;
        self.expect_tunnels(socket, backlog)
    }

    fn connect(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()> {
        if let Some(datagrams) = self.datagrams(socket) {
            datagrams.peer = Some(address);
        } else if let Some(dialled) = self.dial(socket, address) {
            return dialled;
        }
        self.inner.connect(socket, address)
    }

    fn connect_result(&mut self, socket: SocketId) -> io::Result<()> {
        if let Some(stream) = self.stream(socket) {
            stream.check()?;
            return if stream.dial == DialState::Open { Ok(()) } else { would_block() };
        }
        self.inner.connect_result(socket)
    }

    fn disconnect(&mut self, socket: SocketId) -> io::Result<()> {
        if let Some(datagrams) = self.datagrams(socket) {
            datagrams.peer = None;
        }
        self.inner.disconnect(socket)
    }

    fn accept(&mut self, socket: SocketId) -> io::Result<(SocketId, SocketAddr)> {
        if self.listener(socket).is_some() {
            self.accept_offered(socket)
        } else {
            self.accept_from_system(socket)
        }
    }

    fn open_unix(&mut self, owner: Owner, transport: Transport) -> io::Result<SocketId> {
        let socket = self.inner.open_unix(owner, transport)?;
        // It has no path through the network, but closes with its instance.
        self.insert(socket, owner, Transport::Tcp, Family::V4);
        Ok(socket)
    }

    fn bind_unix(&mut self, socket: SocketId, path: &Path) -> io::Result<()> {
        self.inner.bind_unix(socket, path)
    }

    fn connect_unix(&mut self, socket: SocketId, path: &Path) -> io::Result<()> {
        self.inner.connect_unix(socket, path)
    }

    fn send_to_unix(&mut self, socket: SocketId, data: &[u8], path: &Path) -> io::Result<usize> {
        self.inner.send_to_unix(socket, data, path)
    }

    fn recv_from_unix(
        &mut self,
        socket: SocketId,
        buffer: &mut [u8],
    ) -> io::Result<(usize, Option<PathBuf>)> {
        self.inner.recv_from_unix(socket, buffer)
    }

    fn unix_paths(&self, socket: SocketId) -> io::Result<[Option<PathBuf>; 2]> {
        self.inner.unix_paths(socket)
    }

    fn send(&mut self, socket: SocketId, data: &[u8]) -> io::Result<usize> {
        match self.datagrams(socket).map(|datagrams| datagrams.peer) {
            Some(Some(peer)) => self.send_datagram(socket, data, peer),
            Some(None) => self.inner.send(socket, data),
            None => self.send_stream(socket, data),
        }
    }

    fn recv(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<usize> {
        match self.datagrams(socket).map(|datagrams| datagrams.watches_inbox) {
            Some(true) => self.receive_datagram(socket, buffer).map(|(received, _)| received),
            Some(false) => self.inner.recv(socket, buffer),
            None => self.receive_stream(socket, buffer),
        }
    }

    fn send_to(&mut self, socket: SocketId, data: &[u8], address: SocketAddr) -> io::Result<usize> {
        self.send_datagram(socket, data, address)
    }

    fn recv_from(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        if self.datagrams(socket).is_some_and(|datagrams| datagrams.watches_inbox) {
            self.receive_datagram(socket, buffer)
        } else {
            self.inner.recv_from(socket, buffer)
        }
    }

    fn shutdown(&mut self, socket: SocketId, how: Shutdown) -> io::Result<()> {
        let emulated = self.with_stream(socket, |stream, _| stream.shutdown(how));
        emulated.unwrap_or_else(|| self.inner.shutdown(socket, how))
    }

    fn close(&mut self, socket: SocketId) {
        self.reset_unaccepted(socket);
        if self.linger(socket) {
            return;
        }
        // The instance has closed a lingering socket before.
        if self
            .sockets
            .get(socket.0 as usize)
            .is_none_or(|entry| entry.as_ref().is_none_or(|e| e.lingers.is_none()))
        {
            let entry = self.take(socket);
            self.close_inner(socket, entry);
        }
    }

    fn close_all(&mut self, owner: Owner) {
        if self.instances.remove(&owner).is_none() {
            return self.inner.close_all(owner);
        }
        for index in 0..self.sockets.len() {
            let own = |entry: &EmulatedSocket| entry.owner == owner && entry.lingers.is_none();
            if self.sockets[index].as_deref().is_some_and(own) {
                self.close(SocketId(index as u32));
            }
        }
    }

    fn local_address(&self, socket: SocketId) -> io::Result<SocketAddr> {
        match self.sockets.get(socket.0 as usize).and_then(Option::as_deref) {
            Some(entry) if entry.lingers.is_some() => Err(os(libc::EBADF)),
            _ => self.inner.local_address(socket),
        }
    }

    fn peer_address(&self, socket: SocketId) -> io::Result<SocketAddr> {
        let entry = self.sockets.get(socket.0 as usize).and_then(Option::as_deref);
        match entry.map(|entry| &entry.kind) {
            Some(SocketKind::Stream(stream)) if stream.dial != DialState::Open => Err(os(libc::ENOTCONN)),
            _ => self.inner.peer_address(socket),
        }
    }

    fn set_option(&mut self, socket: SocketId, option: &SocketOption) -> io::Result<()> {
        if matches!(option, SocketOption::Refusals(_)) && self.datagrams(socket).is_some() {
            // A refusal would arrive before its emulated delay.
            return Err(os(libc::EOPNOTSUPP));
        }
        // The real socket of an emulated connection never delays its bytes.
        if !matches!(option, SocketOption::NoDelay(_)) || self.stream(socket).is_none() {
            self.inner.set_option(socket, option)?;
        }
        let Some(options) = self.entry(socket).map(|entry| &mut entry.options) else { return Ok(()) };
        match *option {
            SocketOption::NoDelay(on) => options.no_delay = on,
            SocketOption::SendBuffer(bytes) => options.send_buffer_bytes = Some(tcp::buffer_bytes(bytes)),
            SocketOption::ReceiveBuffer(bytes) => {
                options.receive_buffer_bytes = Some(tcp::buffer_bytes(bytes))
            }
            _ => return Ok(()),
        }
        self.apply_options(socket);
        Ok(())
    }

    fn take_refusal(&mut self, socket: SocketId) -> Option<SocketAddr> {
        self.inner.take_refusal(socket)
    }

    fn option(&mut self, socket: SocketId, name: OptionName) -> io::Result<SocketOption> {
        match (self.entry(socket).map(|entry| (&mut entry.kind, entry.options)), name) {
            (Some((SocketKind::Stream(_), options)), OptionName::NoDelay) => {
                Ok(SocketOption::NoDelay(options.no_delay))
            }
            (Some((SocketKind::Stream(stream), _)), OptionName::Error) => {
                stream.check().map(|()| SocketOption::KeepAlive(false))
            }
            _ => self.inner.option(socket, name),
        }
    }

    fn descriptor(&self, socket: SocketId) -> Option<RawFd> {
        self.inner.descriptor(socket)
    }

    fn is_acknowledged(&self, socket: SocketId) -> bool {
        match self.sockets.get(socket.0 as usize).and_then(Option::as_deref) {
            Some(EmulatedSocket { kind: SocketKind::Stream(stream), .. }) => stream.is_acknowledged(),
            // The end that has dialled may still hold the bytes back.
            Some(EmulatedSocket { accepted: Some(_), .. }) if self.traffic.has_network() => false,
            _ => self.inner.is_acknowledged(socket),
        }
    }

    fn readiness(&mut self, socket: SocketId) -> io::Result<Readiness> {
        let now = self.time();
        if self.datagrams(socket).is_some_and(|datagrams| datagrams.watches_inbox) {
            self.receive_datagrams(socket, now);
        }
        let traffic = self.traffic.clone();
        let Some(owner) = self.entry(socket).map(|entry| entry.owner) else {
            return self.inner.readiness(socket);
        };
        let held = |limiter: &RateLimiter| limiter.pass(&traffic, now, 1).err().map(|held| held.until);
        let (send, receive) = match self.instances.get(&owner) {
            Some(instance) => (held(&instance.send), held(&instance.receive)),
            None => (None, None),
        };
        let mut ready = match &mut self.entry(socket).expect("it was there above").kind {
            SocketKind::Stream(stream) => {
                let ready = Readiness { readable: stream.is_readable(), writable: stream.is_writable() };
                stream.waits_to_write |= !ready.writable;
                ready
            }
            SocketKind::Datagram(datagrams) if datagrams.watches_inbox => {
                Readiness { readable: datagrams.readable(now), writable: true }
            }
            SocketKind::Datagram(_) => return self.inner.readiness(socket),
            SocketKind::Listener(listener) => {
                Readiness { readable: !listener.ready.is_empty(), writable: false }
            }
            SocketKind::Plain | SocketKind::Unidentified(_) => self.inner.readiness(socket)?,
        };
        let entry = self.entry(socket).expect("it was there above");
        ready.readable |= !entry.unread.is_empty();
        if !matches!(entry.kind, SocketKind::Datagram(_)) {
            // A socket that a rate blocks is reported when the rate allows more.
            entry.send_at = send.or(entry.send_at);
            entry.receive_at = receive.or(entry.receive_at);
            ready.writable &= send.is_none();
            ready.readable &= receive.is_none();
        }
        if let SocketKind::Datagram(datagrams) = &mut entry.kind {
            datagrams.read_reported = false;
        }
        self.schedule(socket);
        Ok(ready)
    }

    fn watch(&mut self, socket: SocketId, mode: WatchMode) -> io::Result<()> {
        let now = self.time();
        let Some(entry) = self.entry(socket) else { return self.inner.watch(socket, mode) };
        let first = entry.watch.replace(mode).is_none();
        match &mut entry.kind {
            // The system does not know this connection yet; see `EmulatedStream::dial_system`.
            SocketKind::Stream(stream) if stream.dial == DialState::Modelled => Ok(()),
            SocketKind::Stream(stream) => {
                // The socket is already watched, so its readiness is reported here.
                if first && !stream.is_dialling() {
                    stream.read_reported = false;
                    entry.send_at = Some(now);
                    self.schedule(socket);
                }
                self.inner.watch(socket, WatchMode::Edge)
            }
            SocketKind::Datagram(datagrams) if datagrams.watches_inbox => {
                self.inner.watch(socket, WatchMode::Edge)
            }
            SocketKind::Listener(_) | SocketKind::Unidentified(_) => {
                self.run_due_work(socket, now);
                Ok(())
            }
            // The search for a greeting has used up the system's first report.
            SocketKind::Plain if first && !entry.unread.is_empty() => {
                (entry.send_at, entry.receive_at) = (Some(now), Some(now));
                self.schedule(socket);
                self.inner.watch(socket, mode)
            }
            SocketKind::Plain | SocketKind::Datagram(_) => self.inner.watch(socket, mode),
        }
    }

    fn resolve(&mut self, owner: Owner, query: u64, question: Query) {
        if self.has_fault(owner, |fault| matches!(fault, Fault::NoNames(_))) {
            let answer = Err(UNKNOWN_HOST.to_owned());
            return self.pending.push(Wake::Resolved { owner, query, answer });
        }
        self.inner.resolve(owner, query, question);
    }

    fn poll(&mut self, until: Option<Duration>, wakes: &mut Vec<Wake>) -> io::Result<()> {
        let (owed, before) = (self.has_unsent_data(), wakes.len());
        loop {
            let now = self.time();
            self.run_timers(now);
            self.report_readable(now);
            wakes.append(&mut self.pending);
            let next =
                self.timers.peek().map(|timer| timer.0.0).into_iter().chain(self.next_link_event()).min();
            let next = next.map(|next| next.saturating_sub(self.offset));
            let is_drained = owed && !self.has_unsent_data();
            let limit = match (wakes.len() == before && !is_drained, next, until) {
                (false, ..) => Some(Duration::ZERO),
                (true, Some(next), Some(until)) => Some(next.min(until)),
                (true, next, until) => next.or(until),
            };
            let mut inner_wakes = std::mem::take(&mut self.inner_wakes);
            let was_sending = self.inner.has_unsent_data();
            self.inner.poll(limit, &mut inner_wakes)?;
            // Nothing can happen unless something has just begun.
            let nothing = limit.is_none() && inner_wakes.is_empty() && !was_sending;
            let now = self.time();
            self.run_links(now);
            for wake in inner_wakes.drain(..) {
                self.handle_inner_wake(wake, now, wakes);
            }
            self.inner_wakes = inner_wakes;
            self.run_timers(now);
            wakes.append(&mut self.pending);
            let over =
                until.is_some_and(|until| self.inner.now() >= until) || owed && !self.has_unsent_data();
            if wakes.len() > before || over || nothing {
                return Ok(());
            }
        }
    }
}

impl Drop for EmulatedDriver {
    /// Waits until data in flight has been sent.
    fn drop(&mut self) {
        let until = self.inner.now() + DRAIN_TIMEOUT;
        let mut wakes = Vec::new();
        while self.has_unsent_data() && self.inner.now() < until && !self.inner.is_virtual() {
            if self.poll(Some(until), &mut wakes).is_err() {
                return;
            }
            wakes.clear();
        }
    }
}
