//! The host of each address.

use std::net::{IpAddr, Ipv4Addr};

use rustc_hash::FxHashMap;

use super::HostId;

/// A table of addresses. Every packet looks up the address of an instance, 10.0.0.1 and so on, so those are
/// found by index.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// Hosts of 10.0.0.0 and the following addresses.
    near: Vec<Option<HostId>>,
    /// Consecutive addresses with consecutive hosts, as instances have. They need no look-up.
    row: Row,
    /// Hosts of other addresses. The map is never iterated.
    far: FxHashMap<IpAddr, HostId>,
    count: usize,
}

/// A range of addresses whose hosts have consecutive numbers too.
#[derive(Debug, Default)]
struct Row {
    /// Index of the first address.
    first: usize,
    host: u32,
    length: usize,
}

impl Row {
    #[inline]
    fn get(&self, number: usize) -> Option<HostId> {
        let place = number.wrapping_sub(self.first);
        (place < self.length).then(|| HostId(self.host + place as u32))
    }

    /// Adds an address if it is the first one or continues the range.
    fn add(&mut self, number: usize, host: HostId) {
        if self.length == 0 {
            (self.first, self.host) = (number, host.0);
        }
        if number == self.first + self.length && host.0 as usize == self.host as usize + self.length {
            self.length += 1;
        }
    }
}

/// Whether an address is in the range of instances.
#[inline]
pub(super) fn is_near(ip: Ipv4Addr) -> bool {
    ip.octets()[0] == 10
}

/// Index of an address in the range of instances.
#[inline]
fn number(address: IpAddr) -> Option<usize> {
    match address {
        IpAddr::V4(ip) if is_near(ip) => Some((ip.to_bits() & 0x00ff_ffff) as usize),
        _ => None,
    }
}

impl Addresses {
    /// Returns the host of an address in the range of instances.
    #[inline]
    pub(super) fn near(&self, address: IpAddr) -> Option<HostId> {
        let number = number(address)?;
        self.row.get(number).or_else(|| self.near.get(number).copied().flatten())
    }

    pub(super) fn get(&self, address: IpAddr) -> Option<HostId> {
        self.near(address).or_else(|| self.far.get(&address).copied())
    }

    /// Adds an address and returns its host, which is an earlier one if the address is known.
    pub(super) fn add(&mut self, address: IpAddr, host: HostId) -> HostId {
        if let Some(there) = self.get(address) {
            return there;
        }
        self.count += 1;
        match number(address) {
            Some(number) => {
                if self.near.len() <= number {
                    self.near.resize(number + 1, None);
                }
                self.near[number] = Some(host);
                self.row.add(number, host);
            }
            None => drop(self.far.insert(address, host)),
        }
        host
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_host_keeps_an_address() {
        let mut addresses = Addresses::default();
        for (n, text) in (1..).zip(["10.0.0.7", "10.1.0.0", "198.18.0.1", "fd00::1"]) {
            let address = text.parse().unwrap();
            assert_eq!(addresses.get(address), None);
            assert_eq!(addresses.add(address, HostId(n)), HostId(n));
            assert_eq!(addresses.add(address, HostId(9)), HostId(n));
            assert_eq!((addresses.get(address), addresses.len()), (Some(HostId(n)), n as usize));
        }
        assert_eq!(addresses.get("10.0.0.6".parse().unwrap()), None);
    }

    #[test]
    fn consecutive_addresses_are_found_like_others() {
        let mut addresses = Addresses::default();
        // Four in a row, two whose hosts do not fit, and one that comes late.
        let all = [(5, 1), (6, 2), (7, 3), (8, 4), (9, 6), (10, 5), (4, 7), (11, 8)];
        for (number, host) in all {
            addresses.add([10, 0, 0, number].into(), HostId(host));
        }
        for (number, host) in all {
            assert_eq!(addresses.get([10, 0, 0, number].into()), Some(HostId(host)));
        }
        assert_eq!((addresses.row.length, addresses.get([10, 0, 0, 3].into())), (4, None));
    }
}
