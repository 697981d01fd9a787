//! Bounds the open connections. A connection counts for its address until a request shows a token, and then for that user.
//! Users share addresses, so a full address loses its oldest connection: a refusal would let one client keep out the others.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

/// One host can choose among the addresses of its IPv6 network.
const IPV6_NETWORK_MASK: u128 = !0 << 64;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Owner {
    Address(IpAddr),
    User(String),
}

impl Owner {
    fn of(address: IpAddr) -> Owner {
        Owner::Address(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & IPV6_NETWORK_MASK).into(),
            address @ IpAddr::V4(_) => address,
        })
    }
}

/// The connections of each owner, by their numbers, with the means to close them.
type Owners = HashMap<Owner, BTreeMap<u64, watch::Sender<bool>>>;

/// All open connections of a controller.
pub struct Connections {
    max_of_address: usize,
    max_of_user: usize,
    next_number: AtomicU64,
    owners: Mutex<Owners>,
}

/// A connection counts until this is dropped. Its requests have it as an extension.
pub struct Connection {
    all: Arc<Connections>,
    number: u64,
    owner: Mutex<Owner>,
    is_displaced: watch::Sender<bool>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Connections {
    /// Further connections of a user count for their address.
    pub fn new(max_of_address: usize, max_of_user: usize) -> Arc<Connections> {
        let (next_number, owners) = Default::default();
        Arc::new(Connections { max_of_address, max_of_user, next_number, owners })
    }

    /// Counts a new connection.
    pub fn open(self: &Arc<Self>, address: IpAddr) -> Arc<Connection> {
        let connection = Connection {
            all: self.clone(),
            number: self.next_number.fetch_add(1, Ordering::Relaxed),
            owner: Mutex::new(Owner::of(address)),
            is_displaced: watch::Sender::new(false),
        };
        connection.count_for_address(address);
        Arc::new(connection)
    }
}

impl Connection {
    /// Counts it for the address of a client, also of one whose requests another controller forwards.
    pub fn count_for_address(&self, address: IpAddr) {
        let (mut owners, owner) = (lock(&self.all.owners), Owner::of(address));
        self.change_owner(&mut owners, owner.clone());
        if let Some(own) = owners.get_mut(&owner).filter(|own| own.len() > self.all.max_of_address)
            && let Some((_, oldest)) = own.pop_first()
        {
            oldest.send_replace(true);
        }
    }

    /// Counts it for a user, unless that user has too many.
    pub fn count_for_user(&self, name: &str) {
        let (mut owners, owner) = (lock(&self.all.owners), Owner::User(name.to_owned()));
        if owners.get(&owner).map_or(0, BTreeMap::len) < self.all.max_of_user {
            self.change_owner(&mut owners, owner);
        }
    }

    /// Returns the user for whom it counts.
    pub fn user(&self) -> Option<String> {
        match &*lock(&self.owner) {
            Owner::User(name) => Some(name.clone()),
            Owner::Address(_) => None,
        }
    }

    /// Waits until later connections of its address have taken its place.
    pub async fn displaced(&self) {
        let _ = self.is_displaced.subscribe().wait_for(|is_displaced| *is_displaced).await;
    }

    fn change_owner(&self, owners: &mut Owners, owner: Owner) {
        self.leave(owners);
        owners.entry(owner.clone()).or_default().insert(self.number, self.is_displaced.clone());
        *lock(&self.owner) = owner;
    }

    fn leave(&self, owners: &mut Owners) {
        let owner = lock(&self.owner);
        if let Some(own) = owners.get_mut(&owner) {
            own.remove(&self.number);
            if own.is_empty() {
                owners.remove(&owner);
            }
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.leave(&mut lock(&self.all.owners));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn addresses_count_apart_and_an_ipv6_network_counts_as_one() {
        let all = Connections::new(1, 1);
        let addresses =
            ["192.0.2.1", "192.0.2.2", "::ffff:192.0.2.2", "2001:db8::1", "2001:db8::2", "2001:db8:0:1::1"];
        let open = addresses.map(|address| all.open(address.parse().unwrap()));
        let displaced = open.each_ref().map(|connection| connection.displaced().now_or_never().is_some());
        assert_eq!(displaced, [false, true, false, true, false, false]);
        drop(open);
        assert!(lock(&all.owners).is_empty());
    }
}
