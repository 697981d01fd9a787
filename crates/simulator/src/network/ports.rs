//! The sockets that are bound to each address and port, and the choice of the one that gets a packet.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};

use rustc_hash::FxHashMap;
use splay_runtime::driver::{SocketId, Transport};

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

#[derive(Debug, Default)]
pub(super) struct Ports {
    /// Bindings in the order in which they were made. The map is never iterated in its own order.
    bindings: FxHashMap<Key, Vec<(IpAddr, Binding)>>,
    /// Only their number counts, because a server can have many. The map is never iterated in its own order.
    connections: FxHashMap<Key, Vec<Users>>,
    /// By host: number of ports that were chosen for sockets.
    chosen: Vec<u16>,
    /// By host: the socket that got the last datagram. Small entries, so that those of many hosts fit into
    /// the processor's cache.
    receivers: Vec<Option<CachedReceiver>>,
}

/// The only socket on a UDP port of a host.
#[derive(Debug, Clone, Copy)]
struct CachedReceiver {
    /// Address that it is bound to; 0.0.0.0: all addresses.
    ip: Ipv4Addr,
    port: u16,
    socket: SocketId,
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
    fn claims(&self, side: Side, port: u16) -> impl Iterator<Item = (IpAddr, &Binding)> {
        let held = self.bindings.get(&key(side, port)).map_or(&[][..], Vec::as_slice);
        held.iter().map(|(ip, claim)| (*ip, claim))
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

    /// Whether `new` may bind `address` beside the present bindings and connections.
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

    fn forget_receiver(&mut self, host: HostId) {
        if let Some(receiver) = self.receivers.get_mut(host.0 as usize) {
            *receiver = None;
        }
    }

    /// Returns the cached receiver of a datagram, if it is the only socket on its port.
    #[inline]
    pub(super) fn receiver(&self, host: HostId, address: SocketAddrV4) -> Option<SocketId> {
        let receiver = self.receivers.get(host.0 as usize)?.as_ref()?;
        let fits =
            receiver.port == address.port() && (receiver.ip.is_unspecified() || receiver.ip == *address.ip());
        fits.then_some(receiver.socket)
    }

    /// Fetches what [`Ports::receiver`] needs into the processor's cache.
    #[inline]
    pub(super) fn prefetch(&self, host: HostId) {
        self.receivers.get(host.0 as usize).into_iter().for_each(splay_runtime::vm::prefetch::fetch);
    }

    pub(super) fn claim(&mut self, side: Side, address: SocketAddr, binding: Binding) {
        self.forget_receiver(side.0);
        let held = self.bindings.entry(key(side, address.port())).or_default();
        held.push((address.ip(), binding));
    }

    pub(super) fn set_listening(&mut self, host: HostId, address: SocketAddr, socket: SocketId) {
        self.forget_receiver(host);
        let held = self.bindings.entry(key((host, Transport::Tcp), address.port())).or_default();
        if let Some((_, claim)) = held.iter_mut().find(|(_, claim)| claim.socket == socket) {
            claim.listening = true;
        }
    }

    pub(super) fn release(&mut self, side: Side, address: SocketAddr, socket: SocketId) {
        self.forget_receiver(side.0);
        let key = key(side, address.port());
        if let Some(held) = self.bindings.get_mut(&key) {
            held.retain(|(ip, claim)| *ip != address.ip() || claim.socket != socket);
            if held.is_empty() {
                self.bindings.remove(&key);
            }
        }
    }

    /// Returns the socket that gets a packet for `address`: the one with the most specific binding that
    /// `wants` it. Among equal ones that share the port, `spread` chooses.
    pub(super) fn find(
        &mut self,
        side: Side,
        address: SocketAddr,
        spread: usize,
        wants: impl Fn(&Binding) -> bool,
    ) -> Option<SocketId> {
        let ip = address.ip().to_canonical();
        let held = self.bindings.get(&key(side, address.port()))?;
        if let ([(IpAddr::V4(ip), binding)], Transport::Udp) = (&held[..], side.1) {
            let index = side.0.0 as usize;
            if self.receivers.len() <= index {
                self.receivers.resize(index + 1, None);
            }
            self.receivers[index] =
                Some(CachedReceiver { ip: *ip, port: address.port(), socket: binding.socket });
        }
        let pick = |bound: IpAddr, v4_only: bool| {
            let fits = |(at, claim): &&(IpAddr, Binding)| {
                *at == bound && wants(claim) && !(v4_only && claim.v6_only)
            };
            let count = held.iter().filter(fits).count();
            match count {
                0 => None,
                _ => held.iter().filter(fits).nth(spread % count).map(|(_, claim)| claim.socket),
            }
        };
        let (any4, any6) = (Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into());
        let exact = pick(ip, false);
        match ip {
            IpAddr::V4(_) => exact.or_else(|| pick(any4, false)).or_else(|| pick(any6, true)),
            IpAddr::V6(_) => exact.or_else(|| pick(any6, false)),
        }
    }

    /// Iterates over the sockets of a host that are bound to a port, for a broadcast.
    pub(super) fn all(&self, side: Side, port: u16) -> impl Iterator<Item = SocketId> {
        self.claims(side, port).map(|(_, claim)| claim.socket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_binding_replaces_the_cached_receiver() {
        let side = (HostId(3), Transport::Udp);
        let claim = |socket| Binding {
            socket: SocketId(socket),
            reuse_address: true,
            reuse_port: true,
            v6_only: false,
            listening: false,
        };
        let any = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 7);
        let own = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 3), 7);
        let other = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 7);
        let mut ports = Ports::default();
        // The receiver of a datagram, and the cached receiver after that.
        let find = |ports: &mut Ports, at: SocketAddrV4| {
            let found = ports.find(side, at.into(), 0, |_| true).map(|socket| socket.0);
            (found, ports.receiver(side.0, at).map(|socket| socket.0))
        };
        ports.claim(side, any.into(), claim(1));
        assert_eq!(ports.receiver(side.0, own), None);
        assert_eq!(find(&mut ports, own), (Some(1), Some(1)));
        assert_eq!(ports.receiver(side.0, other), Some(SocketId(1)));
        assert_eq!(ports.receiver(side.0, SocketAddrV4::new(*own.ip(), 8)), None);
        assert_eq!(ports.find(side, own.into(), 0, |_| false), None);
        ports.claim(side, own.into(), claim(2));
        assert_eq!((find(&mut ports, own), find(&mut ports, other)), ((Some(2), None), (Some(1), None)));
        ports.release(side, any.into(), SocketId(1));
        assert_eq!((find(&mut ports, other), find(&mut ports, own)), ((None, None), (Some(2), Some(2))));
        assert_eq!(ports.receiver(side.0, other), None);
        ports.release(side, own.into(), SocketId(2));
        assert_eq!(find(&mut ports, own), (None, None));
    }
}
