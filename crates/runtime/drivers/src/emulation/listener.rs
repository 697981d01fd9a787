//! Accepts connections for an instance whose splayd applies its access link.
//!
//! Other instances reach it through a *tunnel*: a real connection that begins with a greeting, and then carries the segments of an
//! emulated one. The program can accept that once its emulated handshake is complete. A client outside the job sends no greeting,
//! and gets an ordinary connection.
//!
//! The greeting is `MAGIC` and the client's position as four bytes. `tcp-model/src/tcp/remote.rs` describes
//! the frames that follow.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use splay_tcp_model::tcp::Side;

use super::{EmulatedDriver, EmulatedSocket, SocketKind, would_block};
use crate::driver::{Driver, SocketId, SocketOption, WatchMode};

/// A greeting consists of these bytes, and the position of the dialling instance as a big-endian 32-bit number.
const MAGIC: &[u8] = b"\xf5splay tunnel 1\n";
const GREETING_BYTES: usize = MAGIC.len() + size_of::<u32>();

/// A client that is silent for this long is taken to be outside the job, and waiting for the server to speak first. The greeting
/// from an overloaded splayd can take seconds.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn greeting(position: u32) -> Vec<u8> {
    [MAGIC, &position.to_be_bytes()].concat()
}

#[derive(Debug)]
pub(super) struct Listener {
    backlog: usize,
    /// Connections that the program can accept.
    pub(super) ready: VecDeque<SocketId>,
}

impl EmulatedDriver {
    /// Takes over a socket that has begun to listen, if tunnels will lead to it.
    pub(super) fn expect_tunnels(&mut self, socket: SocketId, backlog: u32) -> io::Result<()> {
        let owner = self
            .entry(socket)
            .filter(|entry| matches!(entry.kind, SocketKind::Plain))
            .map(|entry| entry.owner);
        let position = owner.map_or(0, |owner| self.position(owner));
        if let Some(network) = self.traffic.emulation().filter(|network| network.has_own_links(position))
            && self.inner.local_address(socket).is_ok_and(|local| network.is_own(position, local.port()))
            && let Some(entry) = self.entry(socket)
        {
            entry.kind = SocketKind::Listener(Listener { backlog: backlog as usize, ready: VecDeque::new() });
            self.inner.watch(socket, WatchMode::Edge)?;
        }
        Ok(())
    }

    pub(super) fn listener(&mut self, socket: SocketId) -> Option<&mut Listener> {
        match &mut self.entry(socket)?.kind {
            SocketKind::Listener(listener) => Some(listener),
            _ => None,
        }
    }

    /// Takes connections from the system until the backlog is full.
    pub(super) fn take_connections(&mut self, socket: SocketId, now: Duration) -> io::Result<()> {
        while self.listener(socket).is_some_and(|listener| listener.ready.len() <= listener.backlog) {
            let (accepted, _) = self.accept_from_system(socket)?;
            if let Some(entry) = self.entry(accepted) {
                (entry.kind, entry.listener) =
                    (SocketKind::Unidentified(now + GREETING_TIMEOUT), Some(socket));
            }
            self.inner.watch(accepted, WatchMode::Edge)?;
            self.run_due_work(accepted, now);
        }
        Ok(())
    }

    /// Reads the first bytes of a connection, and finds out whether it's a tunnel.
    pub(super) fn identify(&mut self, socket: SocketId, entry: &mut EmulatedSocket, now: Duration) {
        let (SocketKind::Unidentified(deadline), Some((from, _))) = (&entry.kind, entry.accepted) else {
            return;
        };
        let unread = &mut entry.unread;
        while unread.len() < GREETING_BYTES
            && unread.iter().zip(MAGIC).all(|(byte, expected)| byte == expected)
        {
            match self.inner.recv(socket, &mut self.scratch[..GREETING_BYTES - unread.len()]) {
                Ok(count @ 1..) => unread.extend_from_slice(&self.scratch[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock && now < *deadline => return,
                _ => break,
            }
        }
        let position =
            unread.strip_prefix(MAGIC).and_then(|rest| rest.try_into().ok()).map(u32::from_be_bytes);
        entry.kind = SocketKind::Plain;
        if let Some(there) =
            position.filter(|there| self.traffic.emulation().is_some_and(|network| network.has_site(*there)))
        {
            unread.clear();
            // The model decides when bytes leave. The option can't fail on a TCP socket.
            let _ = self.inner.set_option(socket, &SocketOption::NoDelay(true));
            entry.kind =
                self.new_stream(Side::Server, (self.position(entry.owner), there), from, entry.options, now);
        }
    }

    /// Lets the program accept a connection.
    pub(super) fn offer(&mut self, listener: SocketId, socket: SocketId, now: Duration) {
        if let Some(state) = self.listener(listener) {
            state.ready.push_back(socket);
            self.run_due_work(listener, now);
        }
    }

    pub(super) fn accept_offered(&mut self, listener: SocketId) -> io::Result<(SocketId, SocketAddr)> {
        let accepted = self.listener(listener).and_then(|listener| listener.ready.pop_front());
        let refilled = self.take_connections(listener, self.time());
        match accepted.and_then(|socket| Some((socket, self.entry(socket)?.accepted?.0))) {
            Some(accepted) => Ok(accepted),
            None => refilled.and(would_block()),
        }
    }

    /// Resets the connections that a closing listener hasn't handed out.
    pub(super) fn reset_unaccepted(&mut self, listener: SocketId) {
        let Some(mut sockets) = self.listener(listener).map(|listener| std::mem::take(&mut listener.ready))
        else {
            return;
        };
        for (index, entry) in (0..).zip(&mut self.sockets) {
            if entry.as_mut().is_some_and(|entry| entry.listener.take_if(|own| *own == listener).is_some()) {
                sockets.push_back(SocketId(index));
            }
        }
        for socket in sockets {
            // It may have been closed with its instance already.
            let _ = self.inner.set_option(socket, &SocketOption::Linger(Some(0)));
            self.close(socket);
        }
    }
}
