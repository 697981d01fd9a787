//! Hosts, their addresses, names and instances. Knows no socket.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use splay_drivers::driver::{Owner, Query, Resolved};

use super::addresses::Addresses;
use super::{NO_OWNER, NetworkConfig};
use crate::model::node;

/// A machine of the simulated network with its own ports. Owners without an address share number 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct HostId(pub(super) u32);

#[derive(Debug)]
pub(super) struct HostTable {
    /// Hosts by address, except the loopback addresses.
    addresses: Addresses,
    /// By owner: its host and the host's address.
    homes: Vec<Option<(HostId, IpAddr)>>,
    /// By host: the owner of its first instance, which identifies the host in the model.
    owners: Vec<Owner>,
    /// Number of first owners that are alone on the host after that of their predecessor. Packets between them need no look-up.
    in_row: u32,
    names: BTreeMap<String, Vec<IpAddr>>,
}

impl HostTable {
    /// Makes a table with one machine, which has the configured addresses and names.
    pub(super) fn new(config: &NetworkConfig) -> HostTable {
        let loopback = vec![IpAddr::V4(Ipv4Addr::LOCALHOST)];
        let mut names = BTreeMap::from([("localhost".to_owned(), loopback)]);
        names.extend(config.names.iter().map(|(name, list)| (name.to_ascii_lowercase(), list.clone())));
        let mut addresses = Addresses::default();
        for address in &config.addresses {
            addresses.add(*address, HostId::default());
        }
        HostTable { addresses, homes: Vec::new(), owners: Vec::new(), in_row: 0, names }
    }

    /// See [`super::Network::set_home`]. With [`NO_OWNER`] the machine has no instance.
    pub(super) fn add(&mut self, owner: Owner, address: IpAddr) {
        let new = HostId(u32::try_from(self.addresses.len()).expect("fewer than 2^32 addresses") + 1);
        let host = self.addresses.add(address, new);
        if owner != NO_OWNER {
            let index = owner.0 as usize;
            if self.homes.len() <= index {
                self.homes.resize(index + 1, None);
            }
            self.homes[index] = Some((host, address));
        }
        let index = host.0 as usize;
        if self.owners.len() <= index {
            self.owners.resize(index + 1, owner);
        }
        if host == new {
            self.owners[index] = owner;
        }
        let is_in_row = host.0 == node(owner) && self.owners[index] == owner;
        if is_in_row && owner.0 == self.in_row {
            self.in_row += 1;
        } else if !is_in_row {
            self.in_row = self.in_row.min(owner.0);
        }
    }

    /// The host of an owner and all others that have instances.
    pub(super) fn neighbours(&self, owner: Owner) -> Vec<HostId> {
        let all = (0..self.owners.len().max(1) as u32).map(HostId);
        all.filter(|host| *host == self.host_of(owner) || self.owner_on(*host) != NO_OWNER).collect()
    }

    /// Returns the owner that identifies a host in the model.
    pub(super) fn owner_on(&self, host: HostId) -> Owner {
        if (1..=self.in_row).contains(&host.0) {
            return Owner(host.0 - 1);
        }
        // Faults and topologies name only hosts with instances.
        self.owners.get(host.0 as usize).copied().filter(|_| host != HostId::default()).unwrap_or(NO_OWNER)
    }

    /// Returns the position of an owner's instance, which stays the same when the instance restarts; 0: the
    /// owner is no node.
    #[inline]
    pub(super) fn position(&self, owner: Owner) -> u32 {
        if owner.0 < self.in_row {
            return node(owner);
        }
        match self.home(owner) {
            Some((host, _)) => node(self.owner_on(host)),
            None => node(owner),
        }
    }

    #[inline]
    fn home(&self, owner: Owner) -> Option<(HostId, IpAddr)> {
        self.homes.get(owner.0 as usize).copied().flatten()
    }

    /// Returns the host of an owner.
    pub(super) fn host_of(&self, owner: Owner) -> HostId {
        if owner.0 < self.in_row {
            return HostId(node(owner));
        }
        self.home(owner).map_or(HostId::default(), |(host, _)| host)
    }

    /// Returns the host that a packet of `owner` to this address reaches.
    #[inline]
    pub(super) fn host_at(&self, owner: Owner, address: IpAddr) -> Option<HostId> {
        if let Some(host) = self.addresses.near(address) {
            return Some(host);
        }
        let address = address.to_canonical();
        if address.is_loopback() { Some(self.host_of(owner)) } else { self.addresses.get(address) }
    }

    /// Returns the address of an owner, if it has one.
    pub(super) fn address_of(&self, owner: Owner) -> Option<IpAddr> {
        self.home(owner).map(|(_, address)| address)
    }

    /// Answers a query of the name service; `None`: the name or address is unknown.
    pub(super) fn resolve(&self, question: Query) -> Option<Resolved> {
        match question {
            Query::Addresses(name) => self.addresses_of(name),
            Query::Name(address) => self.name_of(address),
        }
    }

    /// The name of an owner's host, which leads to its address.
    pub(super) fn name(&self, owner: Owner) -> String {
        self.address_of(owner).map_or_else(|| "localhost".to_owned(), name_for)
    }

    /// The address in a name that [`HostTable::name`] gives.
    fn named_address(&self, name: &str) -> Option<IpAddr> {
        let address = name.strip_prefix(NAME_PREFIX)?.replace('-', ".").parse().ok()?;
        self.addresses.get(address).map(|_| address)
    }

    fn addresses_of(&self, name: String) -> Option<Resolved> {
        let lower = name.to_ascii_lowercase();
        let addresses = match name.parse::<IpAddr>() {
            Ok(address) => vec![address],
            Err(_) => match self.named_address(&lower) {
                Some(address) => vec![address],
                None => self.names.get(&lower)?.clone(),
            },
        };
        Some(Resolved { name, aliases: Vec::new(), addresses })
    }

    fn name_of(&self, address: IpAddr) -> Option<Resolved> {
        let address = address.to_canonical();
        let named = self.names.iter().find(|(_, list)| list.contains(&address));
        let name = match named {
            Some((name, _)) => name.clone(),
            None if address.is_loopback() => "localhost".to_owned(),
            None if self.addresses.get(address).is_some() => name_for(address),
            None => return None,
        };
        Some(Resolved { name, aliases: Vec::new(), addresses: vec![address] })
    }
}

/// Beginning of the names of hosts with instances: `node-10-0-0-3`.
const NAME_PREFIX: &str = "node-";

fn name_for(address: IpAddr) -> String {
    format!("{NAME_PREFIX}{}", address.to_string().replace(['.', ':'], "-"))
}
