//! Driver calls that streams and datagrams share: opening, binding and closing sockets, addresses, options,
//! watches, names. `tcp.rs` and `udp.rs` have the others.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use splay_drivers::driver::{
    Family, OptionName, Owner, Query, Readiness, SocketId, SocketOption, Transport, Wake, WatchMode,
};
use splay_drivers::real::UNKNOWN_HOST;

use super::ports::Binding;
use super::socket::{Datagrams, SocketState, error};
use super::{Event, Network, ideal};
use crate::recording::EntryKind;

/// The unspecified address and port.
pub(super) fn unspecified(family: Family) -> SocketAddr {
    match family {
        Family::V4 => SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0),
        Family::V6 => SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), 0),
    }
}

/// Returns the destination of a packet. As on Linux, the unspecified address stands for this machine.
pub(super) fn destination(family: Family, mut to: SocketAddr) -> io::Result<SocketAddr> {
    if (family == Family::V4) != to.is_ipv4() {
        return Err(error(libc::EAFNOSUPPORT));
    }
    if to.ip().is_unspecified() {
        to.set_ip(match family {
            Family::V4 => Ipv4Addr::LOCALHOST.into(),
            Family::V6 => Ipv6Addr::LOCALHOST.into(),
        });
    }
    Ok(to)
}

impl Network {
    /// See [`splay_drivers::driver::Driver::open`].
    pub fn open(&mut self, owner: Owner, transport: Transport, family: Family) -> io::Result<SocketId> {
        if self.has_no_sockets(owner) {
            return Err(error(libc::EMFILE));
        }
        let state = match transport {
            Transport::Tcp => SocketState::Fresh,
            Transport::Udp => SocketState::Datagrams(Datagrams::default()),
        };
        Ok(self.insert(owner, family, state).id)
    }

    pub(super) fn claim_of(&self, id: SocketId) -> io::Result<Binding> {
        let socket = self.get(id)?;
        Ok(Binding {
            socket: id,
            reuse_address: socket.options.reuse_address,
            reuse_port: socket.options.reuse_port,
            v6_only: socket.options.v6_only,
            listening: false,
        })
    }

    /// See [`splay_drivers::driver::Driver::bind`].
    pub fn bind(&mut self, id: SocketId, mut address: SocketAddr) -> io::Result<()> {
        let socket = self.get(id)?;
        if socket.local.is_some() {
            return Err(error(libc::EINVAL));
        }
        match (socket.family, address) {
            (Family::V4, SocketAddr::V4(_)) | (Family::V6, SocketAddr::V6(_)) => {}
            (Family::V4, SocketAddr::V6(_)) => return Err(error(libc::EAFNOSUPPORT)),
            (Family::V6, SocketAddr::V4(_)) => return Err(error(libc::EINVAL)),
        }
        let ip = address.ip();
        let takes_groups = socket.transport() == Transport::Udp && ip.is_multicast();
        if !ip.is_unspecified()
            && !takes_groups
            && self.hosts.host_at(socket.owner, ip) != Some(self.hosts.host_of(socket.owner))
        {
            return Err(error(libc::EADDRNOTAVAIL));
        }
        let side = self.side(socket);
        let binding = self.claim_of(id)?;
        if address.port() == 0 {
            let port = self.ports.choose(side, ip, self.now).ok_or_else(|| error(libc::EADDRINUSE))?;
            address.set_port(port);
        } else if self.ports.is_free(side, address, &binding, self.now) {
            self.unheard_ports.open(address.port());
        } else {
            return Err(error(libc::EADDRINUSE));
        }
        self.ports.claim(side, address, binding);
        let socket = self.entry(id)?;
        socket.local = Some(address);
        socket.claimed = true;
        Ok(())
    }

    /// See [`splay_drivers::driver::Driver::close`].
    pub fn close(&mut self, id: SocketId) {
        let Ok(socket) = self.get(id) else { return };
        match socket.state {
            SocketState::Stream(_) | SocketState::Connecting { .. } => {
                self.depart(socket.owner, move |network| network.remove_socket(id));
            }
            _ => self.remove_socket(id),
        }
    }

    fn remove_socket(&mut self, id: SocketId) {
        let Some(socket) = self.take_out(id) else { return };
        if let Some(local) = socket.local.filter(|_| socket.claimed) {
            self.ports.release(self.side(&socket), local, id);
        }
        match socket.state {
            SocketState::Stream(ref stream) => {
                let here = socket.local.unwrap_or_else(|| unspecified(socket.family));
                self.observe_close(here, stream, &socket.options);
                let is_broken = stream.breaks_off(&socket.options);
                self.close_stream(socket, is_broken);
            }
            SocketState::Connecting { .. } => self.close_stream(socket, true),
            SocketState::Listening(listener) => {
                for waiting in listener.waiting {
                    self.abort(waiting);
                }
            }
            _ => {}
        }
    }

    /// See [`splay_drivers::driver::Driver::close_all`].
    pub fn close_all(&mut self, owner: Owner) {
        self.discard_held_packets(owner);
        let Some(owned) = self.owned.get(owner.0 as usize) else { return };
        // Connections that wait to be accepted close with their listener.
        for key in owned.clone() {
            self.close(SocketId(key));
        }
    }

    /// See [`splay_drivers::driver::Driver::local_address`].
    pub fn local_address(&self, id: SocketId) -> io::Result<SocketAddr> {
        let socket = self.get(id)?;
        Ok(socket.local.unwrap_or_else(|| unspecified(socket.family)))
    }

    /// See [`splay_drivers::driver::Driver::peer_address`].
    pub fn peer_address(&self, id: SocketId) -> io::Result<SocketAddr> {
        match &self.get(id)?.state {
            SocketState::Stream(stream) if !stream.over() => Ok(stream.peer_address),
            SocketState::Datagrams(datagrams) => datagrams.peer().ok_or_else(|| error(libc::ENOTCONN)),
            _ => Err(error(libc::ENOTCONN)),
        }
    }

    /// See [`splay_drivers::driver::Driver::set_option`].
    pub fn set_option(&mut self, id: SocketId, option: &SocketOption) -> io::Result<()> {
        let (is_ideal, socket) = (self.holds_messages(), self.entry(id)?);
        socket.set_option(option)?;
        if is_ideal {
            ideal::limit_buffers(&mut socket.options);
        }
        if let Some(end) = socket.connection() {
            let options = socket.options.of_connection();
            self.change_connection(end, |connection| *connection.options(end.side) = options);
        }
        Ok(())
    }

    /// See [`splay_drivers::driver::Driver::option`].
    pub fn option(&mut self, id: SocketId, name: OptionName) -> io::Result<SocketOption> {
        self.entry(id)?.option(name)
    }

    /// See [`splay_drivers::driver::Driver::readiness`].
    pub fn readiness(&self, id: SocketId) -> io::Result<Readiness> {
        let socket = self.get(id)?;
        // Without a connection an operation fails instead of blocking.
        let fails = matches!(socket.state, SocketState::Fresh);
        Ok(Readiness { readable: fails || socket.readable(), writable: fails || socket.writable() })
    }

    /// See [`splay_drivers::driver::Driver::watch`].
    pub fn watch(&mut self, id: SocketId, mode: WatchMode) -> io::Result<()> {
        let socket = self.entry(id)?;
        if socket.watch == Some(mode) {
            return Ok(());
        }
        socket.watch = Some(mode);
        let (generation, readable, writable) = (socket.generation, socket.readable(), socket.writable());
        if readable || writable {
            self.mark(id, generation, readable, writable);
        }
        Ok(())
    }

    /// See [`splay_drivers::driver::Driver::resolve`].
    pub fn resolve(&mut self, owner: Owner, query: u64, question: Query) {
        if let Some(recorder) = &self.recorder {
            let asked = match &question {
                Query::Addresses(name) => name.clone(),
                Query::Name(address) => address.to_string(),
            };
            let instance = self.hosts.position(owner);
            recorder.borrow_mut().record(self.now, EntryKind::Name, instance, &[asked.as_bytes()]);
        }
        let (late, known) = self.name_faults(owner);
        let answer = self.hosts.resolve(question).filter(|_| known).ok_or_else(|| UNKNOWN_HOST.to_owned());
        let wake = Wake::Resolved { owner, query, answer };
        self.events.schedule(self.now + self.name_latency + late, Event::Named(Box::new(wake)));
    }
}
