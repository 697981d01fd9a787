//! The sockets that are bound to each address and port, and the choice of the one that gets a packet.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use splay_drivers::driver::{SocketId, Transport};
use splay_runtime::vm::raw::prefetch::fetch;

use super::HostId;
use crate::time::Time;

/// Ports for sockets that do not choose one, Linux's default range.
const EPHEMERAL: std::ops::RangeInclusive<u16> = 32768..=60999;

/// The binding of a socket to a port.
#[derive(Debug, Clone, Copy)]
pub(super) struct Binding {
    pub(super) socket: SocketId,
    /// May share the port with others that set this option too, as long as none listens.
    pub(super) reuse_address: bool,
    /// May share the port with others that set this option too, also while listening.
    pub(super) reuse_port: bool,
    /// For `[::]`: does not cover IPv4.
    pub(super) v6_only: bool,
    pub(super) listening: bool,
}

/// A port that a connection uses, even after its socket and its listener are closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PortUse {
    pub(super) host: HostId,
    pub(super) address: SocketAddr,
    pub(super) reuse_address: bool,
    pub(super) reuse_port: bool,
}

/// The connections with the same [`PortUse`].
#[derive(Debug)]
struct Users {
    of: PortUse,
    open: u32,
    /// End of the state TIME_WAIT of the closed ones.
    until: Time,
}

/// A host and a transport, which have their own ports.
pub(super) type Side = (HostId, Transport);

/// Host, whether it is TCP, port.
type Key = (HostId, bool, u16);

/// A binding with its address.
#[derive(Debug, Clone, Copy)]
struct Claim {
    is_tcp: bool,
    port: u16,
    ip: IpAddr,
    binding: Binding,
}

/// The bindings of a host by transport and port, and then in the order in which they were made. The bindings of most hosts in a
/// large simulation fit into one cache line.
#[derive(Debug, Default)]
#[repr(align(64))]
struct HostClaims(SmallVec<Claim, 2>);

impl HostClaims {
    #[inline]
    fn range(&self, transport: Transport, port: u16) -> Range<usize> {
        let wanted = (transport == Transport::Tcp, port);
        let first = self.0.partition_point(|claim| (claim.is_tcp, claim.port) < wanted);
        first..first + self.0[first..].iter().take_while(|claim| (claim.is_tcp, claim.port) == wanted).count()
    }
}

#[derive(Debug, Default)]
pub(super) struct Ports {
    /// By host.
    bindings: Vec<HostClaims>,
    /// Only their number counts, because a server can have many. The map is never iterated in its own order.
    connections: FxHashMap<Key, Vec<Users>>,
    /// By host: number of ports that were chosen for sockets.
    chosen: Vec<u16>,
}

fn key((host, transport): Side, port: u16) -> Key {
    (host, transport == Transport::Tcp, port)
}

/// Whether two bound addresses cover a common packet.
fn overlap(a: IpAddr, a_v6_only: bool, b: IpAddr, b_v6_only: bool) -> bool {
    match (a, b) {
        (IpAddr::V4(a), IpAddr::V4(b)) => a == b || a.is_unspecified() || b.is_unspecified(),
        (IpAddr::V6(a), IpAddr::V6(b)) => a == b || a.is_unspecified() || b.is_unspecified(),
        (IpAddr::V6(six), IpAddr::V4(_)) => six.is_unspecified() && !a_v6_only,
        (IpAddr::V4(_), IpAddr::V6(six)) => six.is_unspecified() && !b_v6_only,
    }
}

impl Ports {
    /// Iterates over the bindings to a port, for any address.
    fn claims(&self, (host, transport): Side, port: u16) -> impl Iterator<Item = (IpAddr, &Binding)> + Clone {
        let held =
            self.bindings.get(host.0 as usize).map_or(&[][..], |all| &all.0[all.range(transport, port)]);
        held.iter().map(|claim| (claim.ip, &claim.binding))
    }

    fn of_host(&mut self, host: HostId) -> &mut HostClaims {
        let index = host.0 as usize;
        if self.bindings.len() <= index {
            self.bindings.resize_with(index + 1, HostClaims::default);
        }
        &mut self.bindings[index]
    }

    /// Iterates over the uses of a port by connections.
    fn uses(&self, side: Side, port: u16, now: Time) -> impl Iterator<Item = &PortUse> {
        let users = self.connections.get(&key(side, port)).into_iter().flatten();
        users.filter(move |users| users.open > 0 || users.until > now).map(|users| &users.of)
    }

    fn users(&mut self, of: PortUse) -> &mut Users {
        let all = self.connections.entry(key((of.host, Transport::Tcp), of.address.port())).or_default();
        let index = all.iter().position(|users| users.of == of).unwrap_or_else(|| {
            all.push(Users { of, open: 0, until: 0 });
            all.len() - 1
        });
        &mut all[index]
    }

    pub(super) fn begin_use(&mut self, of: PortUse) {
        self.users(of).open += 1;
    }

    /// Ends the use of a port by one connection, at the time `until`.
    pub(super) fn end_use(&mut self, of: PortUse, until: Time) {
        let users = self.users(of);
        (users.open, users.until) = (users.open - 1, users.until.max(until));
    }

    /// Ends the state TIME_WAIT on the hosts that have lost power.
    pub(super) fn forget_closed(&mut self, has_lost_power: impl Fn(HostId) -> bool) {
        let all = self.connections.values_mut().flatten();
        all.filter(|users| has_lost_power(users.of.host)).for_each(|users| users.until = 0);
    }

    /// Whether `new` may bind `address` next to the present bindings and connections.
    pub(super) fn is_free(&self, side: Side, address: SocketAddr, new: &Binding, now: Time) -> bool {
        let allows = |used: &PortUse| {
            !overlap(used.address.ip().to_canonical(), false, address.ip(), new.v6_only)
                || (used.reuse_port && new.reuse_port)
                || (used.reuse_address && new.reuse_address)
        };
        if !self.uses(side, address.port(), now).all(allows) {
            return false;
        }
        self.claims(side, address.port())
            .filter(|(ip, held)| {
                held.socket != new.socket && overlap(*ip, held.v6_only, address.ip(), new.v6_only)
            })
            .all(|(_, held)| {
                let listens = side.1 == Transport::Tcp && held.listening;
                (held.reuse_port && new.reuse_port) || (held.reuse_address && new.reuse_address && !listens)
            })
    }

    /// Chooses a port that is free on an address.
    pub(super) fn choose(&mut self, side: Side, ip: IpAddr, now: Time) -> Option<u16> {
        let host = side.0.0 as usize;
        if self.chosen.len() <= host {
            self.chosen.resize(host + 1, 0);
        }
        let amount = EPHEMERAL.end() - EPHEMERAL.start() + 1;
        for _ in EPHEMERAL {
            let port = EPHEMERAL.start() + self.chosen[host];
            self.chosen[host] = (self.chosen[host] + 1) % amount;
            let is_bound = self.claims(side, port).any(|(held, _)| overlap(held, false, ip, false));
            if !is_bound && self.uses(side, port, now).next().is_none() {
                return Some(port);
            }
        }
        None
    }

    /// Prefetches the bindings of a host.
    #[inline]
    pub(super) fn prefetch(&self, host: HostId) {
        self.bindings.get(host.0 as usize).into_iter().for_each(fetch);
    }

    /// Iterates over the first bound sockets of a host: UDP before TCP.
    #[inline]
    pub(super) fn first_sockets(&self, host: HostId) -> impl Iterator<Item = SocketId> {
        let claims = self.bindings.get(host.0 as usize).map_or(&[][..], |claims| &claims.0);
        claims.iter().take(2).map(|claim| claim.binding.socket)
    }

    pub(super) fn claim(&mut self, (host, transport): Side, address: SocketAddr, binding: Binding) {
        let (claims, port) = (self.of_host(host), address.port());
        let claim = Claim { is_tcp: transport == Transport::Tcp, port, ip: address.ip(), binding };
        claims.0.insert(claims.range(transport, port).end, claim);
    }

    pub(super) fn set_listening(&mut self, host: HostId, address: SocketAddr, socket: SocketId) {
        let claims = self.of_host(host);
        let mut range = claims.range(Transport::Tcp, address.port());
        if let Some(index) = range.find(|index| claims.0[*index].binding.socket == socket) {
            claims.0[index].binding.listening = true;
        }
    }

    pub(super) fn release(&mut self, (host, transport): Side, address: SocketAddr, socket: SocketId) {
        let claims = self.of_host(host);
        for index in claims.range(transport, address.port()).rev() {
            if (claims.0[index].ip, claims.0[index].binding.socket) == (address.ip(), socket) {
                claims.0.remove(index);
            }
        }
    }

    /// Returns the socket that gets a packet for `address`: the one with the most specific binding that
    /// `wants` it. Among equal ones that share the port, `spread` chooses.
    #[inline]
    pub(super) fn find(
        &self,
        side: Side,
        address: SocketAddr,
        spread: usize,
        wants: impl Fn(&Binding) -> bool,
    ) -> Option<SocketId> {
        let (ip, held) = (address.ip().to_canonical(), self.claims(side, address.port()));
        // Zero for the most specific binding; `None`: it does not cover the address.
        let distance = |(bound, binding): (IpAddr, &Binding)| match bound {
            _ if !wants(binding) => None,
            _ if bound == ip => Some(0),
            IpAddr::V4(bound) => (bound.is_unspecified() && ip.is_ipv4()).then_some(1),
            IpAddr::V6(bound) => (bound.is_unspecified() && !(ip.is_ipv4() && binding.v6_only)).then_some(2),
        };
        if held.size_hint() == (1, Some(1)) {
            return held
                .into_iter()
                .find(|claim| distance(*claim).is_some())
                .map(|(_, binding)| binding.socket);
        }
        let least = held.clone().filter_map(distance).min()?;
        let mut best = held.filter(|claim| distance(*claim) == Some(least));
        let count = best.clone().count();
        best.nth(spread % count).map(|(_, binding)| binding.socket)
    }

    /// Iterates over the sockets of a host that are bound to a port, for a broadcast.
    pub(super) fn all(&self, side: Side, port: u16) -> impl Iterator<Item = SocketId> {
        self.claims(side, port).map(|(_, claim)| claim.socket)
    }
}

/// What the invariants read.
impl Ports {
    pub(super) fn bindings(&self) -> impl Iterator<Item = (Side, (IpAddr, u16), &Binding)> {
        self.bindings.iter().enumerate().flat_map(|(host, claims)| {
            claims.0.iter().map(move |claim| {
                let transport = if claim.is_tcp { Transport::Tcp } else { Transport::Udp };
                ((HostId(host as u32), transport), (claim.ip, claim.port), &claim.binding)
            })
        })
    }

    /// Returns the number of open connections that use ports, and the size of their table.
    pub(super) fn open_uses(&self) -> (usize, usize) {
        let open = self.connections.values().flatten().map(|users| users.open as usize).sum();
        (open, self.connections.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_specific_binding_gets_a_packet() {
        let side = (HostId(3), Transport::Udp);
        let claim = |socket| Binding {
            socket: SocketId(socket),
            reuse_address: true,
            reuse_port: true,
            v6_only: false,
            listening: false,
        };
        let [any, own, other, beside] =
            ["0.0.0.0:7", "10.0.0.3:7", "127.0.0.1:7", "10.0.0.3:6"].map(|text| text.parse().unwrap());
        let mut ports = Ports::default();
        let find =
            |ports: &Ports| [own, other].map(|at| ports.find(side, at, 0, |_| true).map(|socket| socket.0));
        ports.claim(side, any, claim(1));
        ports.claim(side, beside, claim(3));
        ports.claim((side.0, Transport::Tcp), own, claim(4));
        assert_eq!(find(&ports), [Some(1), Some(1)]);
        assert_eq!(ports.find(side, own, 0, |_| false), None);
        ports.claim(side, own, claim(2));
        assert_eq!(find(&ports), [Some(2), Some(1)]);
        ports.release(side, any, SocketId(1));
        assert_eq!(find(&ports), [Some(2), None]);
        ports.release(side, own, SocketId(2));
        assert_eq!(find(&ports), [None, None]);
    }
}
