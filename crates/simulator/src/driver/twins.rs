//! Twins: two instances with the address of one node. On the network the twin has an address of its own, so that faults and
//! recordings tell the two apart. The driver translates it at the sockets, and programs see only the node's address.
//!
//! If a connection can reach both instances, even nodes connect to the first one, and odd nodes to the twin.

use std::io;
use std::net::{IpAddr, SocketAddr};

use splay_drivers::driver::SocketId;
use splay_model::scenario::Twin;

use super::VirtualDriver;
use crate::addresses::{address, position};

/// The address with the same port and family at another instance.
fn at_instance(mut socket: SocketAddr, instance: u32) -> SocketAddr {
    let ip = address(instance);
    socket.set_ip(if socket.is_ipv4() { ip.into() } else { IpAddr::V6(ip.to_ipv6_mapped()) });
    socket
}

impl VirtualDriver {
    /// The address that a program sees in place of one of the network.
    #[inline]
    pub(super) fn seen(&self, real: SocketAddr) -> SocketAddr {
        let is_there = |pair: &&Twin| pair.twin == position(real.ip().to_canonical());
        self.twins.iter().find(is_there).map_or(real, |pair| at_instance(real, pair.node))
    }

    /// The twinned node at an address, and the instance that has the socket.
    #[inline]
    fn twinned(&self, socket: SocketId, seen: SocketAddr) -> Option<(Twin, u32)> {
        let pair = self.twins.iter().find(|pair| pair.node == position(seen.ip().to_canonical()))?;
        Some((*pair, self.network.position(self.network.owner_of(socket)?)))
    }

    /// Translates the node's own address. Each of two twins reaches only itself there.
    pub(super) fn own_address(&self, socket: SocketId, seen: SocketAddr) -> SocketAddr {
        match self.twinned(socket, seen) {
            Some((pair, own)) if own == pair.twin => at_instance(seen, own),
            _ => seen,
        }
    }

    /// The one of two twins to which a socket connects: one that it can reach, and otherwise by the parity of its node.
    pub(super) fn connected_address(&self, socket: SocketId, seen: SocketAddr) -> SocketAddr {
        let Some((pair, own)) = self.twinned(socket, seen).filter(|(pair, own)| !pair.has(*own)) else {
            return self.own_address(socket, seen);
        };
        let choices = if own % 2 == 0 { [pair.node, pair.twin] } else { [pair.twin, pair.node] };
        let reached = choices.into_iter().find(|&other| !self.network.is_cut_between(own, other));
        at_instance(seen, reached.unwrap_or(choices[0]))
    }

    /// Sends a datagram, to both twins if its receiver has one.
    #[inline]
    pub(super) fn send_to_twins(
        &mut self,
        socket: SocketId,
        data: &[u8],
        seen: SocketAddr,
    ) -> io::Result<usize> {
        match self.twinned(socket, seen) {
            None => self.send_datagram(socket, data, seen),
            Some((pair, own)) if pair.has(own) || !self.network.is_for_datagrams(socket) => {
                self.send_datagram(socket, data, at_instance(seen, own))
            }
            Some((pair, _)) => {
                self.send_datagram(socket, data, seen)?;
                self.network.is_copying = true;
                let sent = self.send_datagram(socket, data, at_instance(seen, pair.twin));
                self.network.is_copying = false;
                sent
            }
        }
    }

    #[inline]
    fn send_datagram(&mut self, socket: SocketId, data: &[u8], to: SocketAddr) -> io::Result<usize> {
        if self.may_send(socket, Some(to), data) {
            self.network.send_to(socket, data, to, None)
        } else {
            Ok(data.len())
        }
    }
}
