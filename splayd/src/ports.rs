//! Assigns ports to the seats of jobs: consecutive, never twice, and only ports that can be bound and that no other
//! splayd or run on this machine has claimed.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, UdpSocket};

use splay_drivers::system::port_claims::{PortClaims, Purpose};

/// Ports of a splayd.
#[derive(Debug)]
pub struct PortAllocator {
    first: u16,
    last: u16,
    /// First port and length of each reserved range.
    reserved: BTreeMap<u16, u16>,
    /// Start of the next search. It moves on, so that freed ports are reused as late as possible.
    cursor: u16,
    claims: PortClaims,
}

impl PortAllocator {
    /// Starts with all ports from `first` to `last` free.
    pub fn new(first: u16, last: u16) -> io::Result<PortAllocator> {
        Ok(PortAllocator {
            first,
            last,
            reserved: BTreeMap::new(),
            cursor: first,
            claims: PortClaims::open()?,
        })
    }

    /// Reserves `count` consecutive ports that can be bound. Returns the first one.
    pub fn reserve(&mut self, count: u16) -> Option<u16> {
        self.reserve_if(count, can_bind)
    }

    /// Like [`PortAllocator::reserve`], but avoids these ranges, which other machines use at the same address.
    pub fn reserve_outside(&mut self, count: u16, taken: &[(u16, u16)]) -> Option<u16> {
        self.reserve_if(count, |port| is_outside(port, 1, taken) && can_bind(port))
    }

    /// Starts the next search anywhere, so that machines which have just chosen the same ports don't do so again.
    pub fn jump(&mut self) {
        self.cursor = rand::random_range(self.first..=self.last);
    }

    /// Reserves this many ranges of `count` ports, or none. Returns their first ports.
    pub fn reserve_all(&mut self, ranges: usize, count: u16) -> Option<Vec<u16>> {
        let mut reserved = Vec::new();
        for _ in 0..ranges {
            let Some(port) = self.reserve(count) else {
                reserved.into_iter().for_each(|port| self.release(port));
                return None;
            };
            reserved.push(port);
        }
        Some(reserved)
    }

    /// Reserves a range that was just released, unless some of it has been taken since.
    pub fn reserve_again(&mut self, first: u16, count: u16) -> bool {
        let last = first + (count - 1);
        let is_free = self.overlap(first, last).is_none() && self.claim(first, last).is_ok();
        if is_free {
            self.reserved.insert(first, count);
        }
        is_free
    }

    /// Starts the next search at the first port, which packs the ranges most tightly.
    pub fn rewind(&mut self) {
        self.cursor = self.first;
    }

    /// Frees the range that begins with this port.
    pub fn release(&mut self, first: u16) {
        if let Some(count) = self.reserved.remove(&first) {
            self.claims.release(Purpose::Seat, &(first..=first + (count - 1)));
        }
    }

    pub fn total(&self) -> usize {
        usize::from(self.last - self.first) + 1
    }

    pub fn unreserved(&self) -> usize {
        self.total() - self.reserved.values().map(|count| usize::from(*count)).sum::<usize>()
    }

    fn reserve_if(&mut self, count: u16, free: impl Fn(u16) -> bool) -> Option<u16> {
        let count = count.max(1);
        let length = u32::from(self.last - self.first) + 1;
        // Tries every first port once: from the cursor to the end, then from the beginning.
        let mut tried = 0;
        let mut at = u32::from(self.cursor);
        while tried < length {
            let end = at + u32::from(count) - 1;
            if end > u32::from(self.last) {
                tried += u32::from(self.last).saturating_sub(at) + 1;
                at = u32::from(self.first);
                continue;
            }
            let start = at as u16;
            let skip = match self.overlap(start, end as u16) {
                Some(after) => after - at,
                None => match self.claim_if(start, end as u16, &free) {
                    Err(busy) => u32::from(busy.min(self.last)) + 1 - at,
                    Ok(()) => {
                        self.reserved.insert(start, count);
                        self.cursor = if end as u16 == self.last { self.first } else { end as u16 + 1 };
                        return Some(start);
                    }
                },
            };
            tried += skip;
            at += skip;
            if at > u32::from(self.last) {
                at = u32::from(self.first);
            }
        }
        None
    }

    /// Claims ports for this splayd. The error is the last port of the obstacle.
    fn claim(&self, first: u16, last: u16) -> Result<(), u16> {
        match self.claims.take(Purpose::Seat, &(first..=last)) {
            Ok(None) => Ok(()),
            Ok(Some(taken)) => Err(*taken.end()),
            Err(error) => {
                tracing::warn!(%error, "ports cannot be claimed");
                Err(self.last)
            }
        }
    }

    /// The claim comes first, because trying a port could keep another splayd's instance from binding it.
    fn claim_if(&self, first: u16, last: u16, free: impl Fn(u16) -> bool) -> Result<(), u16> {
        self.claim(first, last)?;
        let Some(busy) = (first..=last).rev().find(|&port| !free(port)) else { return Ok(()) };
        self.claims.release(Purpose::Seat, &(first..=last));
        Err(busy)
    }

    /// Returns the port after a reserved range that overlaps.
    fn overlap(&self, start: u16, end: u16) -> Option<u32> {
        let (&first, &count) = self.reserved.range(..=end).next_back()?;
        let after = u32::from(first) + u32::from(count);
        (after > u32::from(start)).then_some(after)
    }
}

/// Returns the first and the last port from which the kernel chooses for port 0; Linux's default if it does not tell.
pub fn ephemeral_ports() -> (u16, u16) {
    let text = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut ports = text.split_whitespace().filter_map(|port| port.parse().ok());
    ports.next().zip(ports.next()).unwrap_or((32768, 60999))
}

/// True if none of `count` ports is in one of the ranges.
pub fn is_outside(first: u16, count: u16, ranges: &[(u16, u16)]) -> bool {
    ranges.iter().all(|range| first + (count - 1) < range.0 || range.1 < first)
}

/// True if a TCP and a UDP socket can both bind the port. Jobs can reach a seat's ports, so no service may have them in IPv6 either.
fn can_bind(port: u16) -> bool {
    let is_in_use =
        |bound: io::Result<()>| bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
        && UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
        && !is_in_use(TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).map(drop))
        && !is_in_use(UdpSocket::bind((Ipv6Addr::UNSPECIFIED, port)).map(drop))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn busy_ports_are_passed_over() {
        let mut ports = PortAllocator::new(400, 409).unwrap();
        assert_eq!(ports.reserve_if(3, |port| port != 401), Some(402));
        assert_eq!(ports.reserve_if(3, |_| true), Some(405));
        assert_eq!(ports.reserve_if(3, |_| true), None);
        assert_eq!(ports.reserve_if(2, |_| true), Some(408));
        assert_eq!(ports.reserve_if(2, |_| true), Some(400));
        ports.release(405);
        assert_eq!(ports.reserve_if(3, |_| true), Some(405));
        assert_eq!(ports.reserve_if(1, |_| true), None);
    }

    #[test]
    fn a_released_range_only_comes_back_if_all_of_it_is_still_free() {
        let mut ports = PortAllocator::new(500, 509).unwrap();
        for first in [500, 502, 504] {
            assert_eq!(ports.reserve_if(2, |_| true), Some(first));
            ports.release(first);
        }
        ports.rewind();
        assert_eq!(ports.reserve_if(3, |_| true), Some(500));
        assert_eq!([500, 502, 504].map(|first| ports.reserve_again(first, 2)), [false, false, true]);
        assert_eq!(ports.unreserved(), 5);
    }

    #[test]
    fn a_port_in_use_is_not_given() {
        let held = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let port = held.local_addr().unwrap().port();
        assert_eq!(PortAllocator::new(port, port).unwrap().reserve(1), None);
        drop(held);
    }

    proptest! {
        #[test]
        fn the_splayds_of_a_machine_give_no_port_twice(orders in prop::collection::vec((1u16..6, any::<bool>(), 0..3usize), 0..60)) {
            let mut splayds = [(); 3].map(|()| PortAllocator::new(65500, 65535).unwrap());
            let mut held: Vec<(u16, u16, usize)> = Vec::new();
            for (count, give_back, splayd) in orders {
                if give_back && !held.is_empty() {
                    let (first, _, holder) = held.remove(0);
                    splayds[holder].release(first);
                } else if let Some(first) = splayds[splayd].reserve_if(count, |port| port % 7 != 0) {
                    let range = first..=first + (count - 1);
                    prop_assert!(range.clone().all(|port| port >= 65500 && port % 7 != 0));
                    for (other, many, _) in &held {
                        prop_assert!(range.clone().all(|port| port < *other || port - other >= *many));
                    }
                    held.push((first, count, splayd));
                }
            }
        }
    }
}
