//! Keeps datagrams for which a socket's send buffer has no room.
//!
//! Linux gives a socket room for about a hundred datagrams, however fast the link is, and a blocking sender would simply wait.
//! Sending a message never waits, so the rest of a burst waits here instead, even after its socket has been closed.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use rustix::net::SocketType;
use rustix::net::sockopt::socket_type;
use splay_model::drops::DropCause;

use super::RealDriver;
use crate::driver::{Driver, SocketId};

/// The memory that all backlogs of a worker may take together.
const MAX_BYTES: usize = 32 << 20;

/// The memory that a datagram takes besides its payload.
const OVERHEAD_BYTES: usize = 64;

/// A full send buffer lasts about four times as long at 1 Gbit/s, so the link doesn't run dry.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_micros(250);

#[derive(Debug, Default)]
pub(super) struct Backlog {
    datagrams: VecDeque<(SocketAddr, Box<[u8]>)>,
    pub(super) is_closed: bool,
}

impl RealDriver {
    pub(super) fn send_or_keep(
        &mut self,
        socket: SocketId,
        data: &[u8],
        to: SocketAddr,
    ) -> io::Result<usize> {
        if !self.backlogs.contains_key(&socket) || self.flush_backlog(socket) {
            match self.send_to(socket, data, to) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
        if self.backlog_bytes < MAX_BYTES {
            self.backlog_bytes += data.len() + OVERHEAD_BYTES;
            self.backlogs.entry(socket).or_default().datagrams.push_back((to, data.into()));
        } else {
            self.drops.add(DropCause::SendBuffer, 1);
        }
        Ok(data.len())
    }

    pub(super) fn flush_backlogs(&mut self) {
        for socket in Vec::from_iter(self.backlogs.keys().copied()) {
            self.flush_backlog(socket);
        }
    }

    /// Returns whether the socket has taken everything.
    fn flush_backlog(&mut self, socket: SocketId) -> bool {
        let Some(mut backlog) = self.backlogs.remove(&socket) else { return true };
        while let Some((to, data)) = backlog.datagrams.front() {
            match self.send_to(socket, data, *to).map_err(|error| error.kind()) {
                // A refusal is the answer to an earlier datagram.
                Err(ErrorKind::WouldBlock | ErrorKind::ConnectionRefused) => {
                    self.backlogs.insert(socket, backlog);
                    return false;
                }
                Err(_) => self.drops.add(DropCause::Unreachable, 1),
                Ok(_) => {}
            }
            self.backlog_bytes -= data.len() + OVERHEAD_BYTES;
            backlog.datagrams.pop_front();
        }
        if backlog.is_closed {
            self.close(socket);
        }
        true
    }

    /// Frees a port that a closed socket keeps for its backlog. The new socket sends the rest.
    pub(super) fn take_over_backlog(&mut self, socket: SocketId, port: u16) {
        let keeps_port = |(closed, backlog): &(&SocketId, &Backlog)| {
            backlog.is_closed && self.local_address(**closed).is_ok_and(|local| local.port() == port)
        };
        if let Some((&closed, _)) = self.backlogs.iter().find(keeps_port)
            && self.fd(socket).is_ok_and(|fd| socket_type(fd) == Ok(SocketType::DGRAM))
            && let Some(backlog) = self.backlogs.remove(&closed)
        {
            self.backlogs.insert(socket, Backlog { is_closed: false, ..backlog });
            self.close(closed);
        }
    }
}
