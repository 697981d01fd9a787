//! The boundary of a private local run.
//!
//! The run's remote calls and messages must only come from its own instances, while a web server in the same program should
//! answer any local browser. Both may use any port, so a port's number doesn't tell a sender whether to add a proof. All instances
//! are in one process, though, so each socket that expects a proof registers its address here. The key therefore only travels to
//! the run's own sockets, and can serve as the proof for all of them. It's never stored anywhere.

use std::collections::hash_map::Entry;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, PoisonError, RwLock};

use rustc_hash::FxHashMap;

use super::perimeter::Proof;
use crate::driver::Transport;

/// Every send takes a lock, so the table is split by port to keep the workers out of each other's way.
const SHARDS: usize = 64;

/// The number of sockets at each address. A second TCP socket can bind an address, and only fails to listen.
type Shard = RwLock<FxHashMap<(Transport, SocketAddr), u32>>;

/// See the module.
pub struct LocalRun {
    key: Proof,
    shards: [Shard; SHARDS],
}

impl std::fmt::Debug for LocalRun {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalRun").finish_non_exhaustive()
    }
}

/// An address expects proofs until this is dropped, which must happen before its socket is closed.
pub(super) struct Registration {
    run: Arc<LocalRun>,
    socket: (Transport, SocketAddr),
}

/// Returns the loopback address that stands in for a wildcard, and any other address as it is.
pub(super) fn on_loopback(address: SocketAddr) -> SocketAddr {
    let ip: IpAddr = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip if ip.to_canonical().is_unspecified() => Ipv4Addr::LOCALHOST.to_ipv6_mapped().into(),
        _ => return address,
    };
    SocketAddr::new(ip, address.port())
}

/// Gives one form to all the addresses that reach the same socket.
fn normalize(address: SocketAddr) -> SocketAddr {
    on_loopback(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

impl LocalRun {
    pub(super) fn new() -> LocalRun {
        LocalRun { key: rand::random(), shards: std::array::from_fn(|_| Shard::default()) }
    }

    pub(super) fn key(&self) -> &Proof {
        &self.key
    }

    fn shard(&self, address: SocketAddr) -> &Shard {
        &self.shards[usize::from(address.port()) % SHARDS]
    }

    pub(super) fn register(self: &Arc<Self>, transport: Transport, address: SocketAddr) -> Registration {
        let socket = (transport, normalize(address));
        *self.shard(address).write().unwrap_or_else(PoisonError::into_inner).entry(socket).or_default() += 1;
        Registration { run: self.clone(), socket }
    }

    pub(super) fn proof_for(&self, transport: Transport, to: SocketAddr) -> Option<Proof> {
        let shard = self.shard(to).read().unwrap_or_else(PoisonError::into_inner);
        shard.contains_key(&(transport, normalize(to))).then_some(self.key)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut shard = self.run.shard(self.socket.1).write().unwrap_or_else(PoisonError::into_inner);
        if let Entry::Occupied(mut sockets) = shard.entry(self.socket) {
            *sockets.get_mut() -= 1;
            if *sockets.get() == 0 {
                sockets.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_only_goes_to_a_registered_socket() {
        let run = Arc::new(LocalRun::new());
        let gets_key = |transport, to: &str| run.proof_for(transport, to.parse().unwrap()).is_some();
        let [first, second] = [(); 2].map(|()| run.register(Transport::Tcp, "127.0.0.1:80".parse().unwrap()));
        for same in ["127.0.0.1:80", "0.0.0.0:80", "[::ffff:127.0.0.1]:80"] {
            assert!(gets_key(Transport::Tcp, same), "{same}");
        }
        for other in ["127.0.0.1:144", "127.0.0.2:80", "[::1]:80", "192.0.2.1:80"] {
            assert!(!gets_key(Transport::Tcp, other), "{other}");
        }
        assert!(!gets_key(Transport::Udp, "127.0.0.1:80"));
        drop(first);
        assert!(gets_key(Transport::Tcp, "127.0.0.1:80"));
        drop(second);
        assert!(!gets_key(Transport::Tcp, "127.0.0.1:80"));
        assert_ne!(run.key(), LocalRun::new().key());
    }
}
