//! [`Driver`] for [`EmulatedDriver`]: operations without rates, delays or faults go to the inner driver.

use std::any::Any;
use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr};
use std::os::fd::RawFd;
use std::time::Duration;

use splay_protocol::faults::Fault;
use splay_protocol::topology::tcp::CONNECTION_TIMEOUT;

use super::datagrams::DatagramSocket;
use super::rate_limit::RateLimiter;
use super::stream::{DialState, EmulatedStream, NEVER, OneWayStream, StreamEnd};
use super::traffic::Direction;
use super::{
    DRAIN_TIMEOUT, EmulatedDriver, EmulatedInstance, LINGER_TIMEOUT, SocketKind, code, os, would_block,
};
use crate::driver::{
    Driver, Family, OptionName, Owner, OwnerLimits, Query, Readiness, SocketId, SocketOption, Transport,
    Wake, WatchMode,
};
use crate::real::UNKNOWN_HOST;

impl EmulatedDriver {
    fn datagrams(&mut self, socket: SocketId) -> Option<&mut DatagramSocket> {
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
            Some(DialState::Requested(_) | DialState::Sent | DialState::Answered(..)) => {
                return Some(Err(os(libc::EALREADY)));
            }
            Some(DialState::Open) => return Some(Err(os(libc::EISCONN))),
            Some(DialState::Failed(_) | DialState::Over) | None => {}
        }
        let (here, there) = self.peer_of(owner, address)?;
        let forth = self.path_between(here, there).way.clone();
        let back = self.path_between(there, here).way.clone();
        let follows_all = self.traffic.emulation().is_some_and(|network| network.follows_all());
        if forth.is_direct() && back.is_direct() && !follows_all {
            return None;
        }
        let round_trip = forth.latency + back.latency;
        let out =
            OneWayStream::new((here, there), forth, round_trip, self.path_between(here, there).stream());
        let back =
            OneWayStream::new((there, here), back, round_trip, self.path_between(there, here).stream());
        let stream = EmulatedStream::dial(address, &self.faults, self.time(), out, back);
        self.entry(socket)?.kind = SocketKind::Stream(Box::new(stream));
        self.schedule(socket);
        Some(would_block())
    }

    /// Handles a wake of the inner driver.
    fn handle_inner_wake(&mut self, wake: Wake, now: Duration, wakes: &mut Vec<Wake>) {
        let Wake::Socket { owner, socket, readable, writable } = wake else { return wakes.push(wake) };
        let Some(Some(entry)) = self.sockets.get_mut(socket.0 as usize) else { return wakes.push(wake) };
        let (lingers, entry_mode) = (entry.lingers.is_some(), entry.watch);
        match &mut entry.kind {
            SocketKind::Stream(stream) => {
                if stream.dial == DialState::Sent {
                    match self.inner.connect_result(socket) {
                        Ok(()) => stream.take_answer(now, None),
                        Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                        Err(error) => stream.take_answer(now, Some(code(&error))),
                    }
                }
                stream.blocked &= !writable;
                stream.stalled |= readable;
                // After the end of its stream, a peer may still report that it has stopped reading.
                if stream.receive_end.is_some()
                    && stream.broken.is_none()
                    && self.inner.option(socket, OptionName::Error).is_err()
                {
                    stream.broken = Some(libc::EPIPE);
                }
                self.run_due_work(socket, now);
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
            SocketKind::Plain | SocketKind::Datagram(_) if !lingers => wakes.push(wake),
            SocketKind::Plain | SocketKind::Datagram(_) => {}
        }
    }

    /// Keeps a closed socket open while its data is in flight. Returns false if there is none.
    fn linger(&mut self, socket: SocketId) -> bool {
        let (now, faults) = (self.time(), self.faults.clone());
        let mut timeout = LINGER_TIMEOUT;
        let Some(entry) = self.entry(socket) else { return false };
        let lingers = match &mut entry.kind {
            SocketKind::Plain => false,
            SocketKind::Stream(stream) => {
                stream.back.clear();
                (stream.read_reported, stream.stalled, stream.receive_end) = (true, false, None);
                let at = stream.out.end(&faults, now);
                if at == NEVER {
                    timeout = CONNECTION_TIMEOUT;
                }
                stream.send_end = Some((at, StreamEnd::Close));
                stream.dial == DialState::Open
                    && stream.broken.is_none()
                    && (at > now || !stream.out.is_empty())
            }
            SocketKind::Datagram(datagrams) => {
                datagrams.read_reported = true;
                // A program that chose the port may want it again at once.
                !datagrams.out.is_empty() && !datagrams.bound
            }
        };
        if lingers {
            (entry.send_at, entry.receive_at) = (None, None);
            entry.lingers = Some(now + timeout);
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
            self.instances
                .insert(owner, EmulatedInstance { position, send, receive, reported_limits: Vec::new() });
        }
    }

    fn has_unsent_data(&self) -> bool {
        self.lingering > 0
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
        self.inner.bind(socket, address)?;
        if let Some(datagrams) = self.datagrams(socket) {
            datagrams.bound = address.port() > 0;
        }
        Ok(())
    }

    fn listen(&mut self, socket: SocketId, backlog: u32) -> io::Result<()> {
        self.inner.listen(socket, backlog)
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
            match stream.dial {
                DialState::Requested(_) | DialState::Sent | DialState::Answered(..) => return would_block(),
                DialState::Open => return Ok(()),
                DialState::Failed(code) => {
                    stream.dial = DialState::Over;
                    return Err(os(code));
                }
                DialState::Over => {}
            }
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
        let (accepted, from) = self.inner.accept(socket)?;
        if let Some((owner, family)) = self.entry(socket).map(|entry| (entry.owner, entry.family)) {
            self.insert(accepted, owner, Transport::Tcp, family);
        }
        Ok((accepted, from))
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
        let (now, faults) = (self.time(), self.faults.clone());
        let Some(stream) = self.stream(socket).filter(|stream| stream.dial == DialState::Open) else {
            return self.inner.shutdown(socket, how);
        };
        if how != Shutdown::Read && stream.send_end.is_none() {
            stream.send_end = Some((stream.out.end(&faults, now), StreamEnd::Shutdown));
        }
        if how != Shutdown::Write {
            stream.back.clear();
            stream.receive_end = Some((now, None));
            self.inner.shutdown(socket, Shutdown::Read)?;
        }
        self.schedule(socket);
        Ok(())
    }

    fn close(&mut self, socket: SocketId) {
        if self.linger(socket) {
            return;
        }
        if let Some(datagrams) = self.datagrams(socket) {
            let left: Vec<_> = datagrams.out.drain().collect();
            for packet in left {
                self.send_now(socket, packet.peer, &packet.bytes);
            }
        }
        // The instance has closed a lingering socket before.
        if self
            .sockets
            .get(socket.0 as usize)
            .is_none_or(|entry| entry.as_ref().is_none_or(|e| e.lingers.is_none()))
        {
            self.take(socket);
            self.inner.close(socket);
        }
    }

    fn close_all(&mut self, owner: Owner) {
        if self.instances.remove(&owner).is_none() {
            return self.inner.close_all(owner);
        }
        for index in 0..self.sockets.len() {
            let own = |entry: &super::EmulatedSocket| entry.owner == owner && entry.lingers.is_none();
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
        self.inner.set_option(socket, option)
    }

    fn take_refusal(&mut self, socket: SocketId) -> Option<SocketAddr> {
        self.inner.take_refusal(socket)
    }

    fn option(&mut self, socket: SocketId, name: OptionName) -> io::Result<SocketOption> {
        self.inner.option(socket, name)
    }

    fn descriptor(&self, socket: SocketId) -> Option<RawFd> {
        self.inner.descriptor(socket)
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
                let failed = matches!(stream.dial, DialState::Failed(_) | DialState::Over);
                let writable = stream.dial == DialState::Open && stream.out.room(now) > 0;
                Readiness { readable: failed || stream.readable(now), writable: failed || writable }
            }
            SocketKind::Datagram(datagrams) if datagrams.watches_inbox => {
                Readiness { readable: datagrams.readable(now), writable: true }
            }
            SocketKind::Datagram(_) => return self.inner.readiness(socket),
            SocketKind::Plain => self.inner.readiness(socket)?,
        };
        let entry = self.entry(socket).expect("it was there above");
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
            // The system does not know this connection yet; see `EmulatedDriver::dial_inner`.
            SocketKind::Stream(stream) if matches!(stream.dial, DialState::Requested(_)) => Ok(()),
            SocketKind::Stream(stream) => {
                // The socket is already watched, so its readiness is reported here.
                if first && stream.dial == DialState::Open {
                    stream.read_reported = false;
                    entry.send_at = Some(now);
                    self.schedule(socket);
                }
                self.inner.watch(socket, WatchMode::Edge)
            }
            SocketKind::Datagram(datagrams) if datagrams.watches_inbox => {
                self.inner.watch(socket, WatchMode::Edge)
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
            let next = self.timers.peek().map(|timer| timer.0.0.saturating_sub(self.offset));
            let limit = match (wakes.len() == before, next, until) {
                (false, ..) => Some(Duration::ZERO),
                (true, Some(next), Some(until)) => Some(next.min(until)),
                (true, next, until) => next.or(until),
            };
            let mut inner_wakes = std::mem::take(&mut self.inner_wakes);
            self.inner.poll(limit, &mut inner_wakes)?;
            // Nothing can happen unless something has just begun.
            let nothing = limit.is_none() && inner_wakes.is_empty();
            let now = self.time();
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
        while self.lingering > 0 && self.inner.now() < until && !self.inner.is_virtual() {
            if self.poll(Some(until), &mut wakes).is_err() {
                return;
            }
            wakes.clear();
        }
    }
}
