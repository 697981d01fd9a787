//! Multicast and broadcast. Each host gets a copy of the datagram, with a fate of its own.

use std::net::{IpAddr, SocketAddr};

use splay_drivers::driver::{SocketId, Transport};

use super::datagrams::Datagram;
use super::socket::{ReceivedDatagram, SocketState};
use super::{Event, HostId, Network};

/// Whether an address stands for a group, or for all hosts.
#[inline]
pub(super) fn is_for_many(ip: IpAddr) -> bool {
    ip.is_multicast() || matches!(ip, IpAddr::V4(ip) if ip.is_broadcast())
}

impl Network {
    /// Iterates over the sockets of a host that receive a datagram to a group, or to all.
    fn members(&self, host: HostId, to: SocketAddr) -> impl Iterator<Item = SocketId> {
        self.ports.all((host, Transport::Udp), to.port()).filter(move |id| {
            match self.get(*id).map(|socket| &socket.state) {
                Ok(SocketState::Datagrams(datagrams)) => {
                    !to.ip().is_multicast() || datagrams.is_member(to.ip())
                }
                _ => false,
            }
        })
    }

    #[inline(never)]
    pub(super) fn send_to_many(&mut self, datagram: Datagram) {
        self.ledger.count_replaced();
        let Some(options) = self.live_socket(datagram.sender).map(|socket| &socket.options) else { return };
        let (own, to) = (self.hosts.host_of(datagram.owner), datagram.ends.to());
        let is_broadcast = !to.ip().is_multicast();
        let (loops, leaves) =
            (is_broadcast || options.multicast_loop, is_broadcast || options.multicast_ttl > 0);
        for host in self.hosts.neighbours(datagram.owner) {
            let is_reached = if host == own { loops } else { leaves };
            if !is_reached {
                continue;
            }
            let copy = Datagram { at: Some(host), mark: None, ..datagram.clone() };
            if self.members(host, to).next().is_some() {
                self.ledger.count_copied();
                self.send_datagram(copy);
                continue;
            }
            // A socket may join before the copy arrives. Until then the copy takes no bandwidth and counts for nothing.
            let (here, there) = self.datagram_ends(&copy);
            if let Some(delivery) = self.delivery(here, there, &copy.bytes) {
                self.ledger.count_copied();
                self.events.schedule(self.now.saturating_add(delivery.delay), Event::Datagram(copy));
            }
        }
    }

    #[inline(never)]
    pub(super) fn deliver_to_members(&mut self, host: HostId, datagram: &Datagram) {
        let members: Vec<SocketId> = self.members(host, datagram.ends.to()).collect();
        self.ledger.count_replaced();
        for id in members {
            self.ledger.count_copied();
            let from = datagram.ends.from();
            self.deliver(id, ReceivedDatagram { from, mark: None, bytes: datagram.bytes.clone() });
        }
    }
}
