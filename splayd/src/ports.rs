//! Assigns ports to the seats of jobs: consecutive, never twice, and only ports that can be bound.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

/// Ports of a splayd.
#[derive(Debug)]
pub struct PortAllocator {
    first: u16,
    last: u16,
    /// First port and length of each reserved range.
    reserved: BTreeMap<u16, u16>,
    /// Start of the next search. It moves on, so that freed ports are reused as late as possible.
    cursor: u16,
}

impl PortAllocator {
    /// Starts with all ports from `first` to `last` free.
    pub fn new(first: u16, last: u16) -> PortAllocator {
        PortAllocator { first, last, reserved: BTreeMap::new(), cursor: first }
    }

    /// Reserves `count` consecutive ports that can be bound. Returns the first one.
    pub fn reserve(&mut self, count: u16) -> Option<u16> {
        self.reserve_if(count, can_bind)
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
        let is_free = self.overlap(first, first + (count - 1)).is_none();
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
        self.reserved.remove(&first);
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
                None => match (start..=end as u16).rev().find(|&port| !free(port)) {
                    Some(busy) => u32::from(busy) + 1 - at,
                    None => {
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

/// True if a TCP and a UDP socket can both bind the port.
fn can_bind(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
        && UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn busy_ports_are_passed_over() {
        let mut ports = PortAllocator::new(100, 109);
        assert_eq!(ports.reserve_if(3, |port| port != 101), Some(102));
        assert_eq!(ports.reserve_if(3, |_| true), Some(105));
        assert_eq!(ports.reserve_if(3, |_| true), None);
        assert_eq!(ports.reserve_if(2, |_| true), Some(108));
        assert_eq!(ports.reserve_if(2, |_| true), Some(100));
        ports.release(105);
        assert_eq!(ports.reserve_if(3, |_| true), Some(105));
        assert_eq!(ports.reserve_if(1, |_| true), None);
    }

    #[test]
    fn a_released_range_only_comes_back_if_all_of_it_is_still_free() {
        let mut ports = PortAllocator::new(100, 109);
        for first in [100, 102, 104] {
            assert_eq!(ports.reserve_if(2, |_| true), Some(first));
            ports.release(first);
        }
        ports.rewind();
        assert_eq!(ports.reserve_if(3, |_| true), Some(100));
        assert_eq!([100, 102, 104].map(|first| ports.reserve_again(first, 2)), [false, false, true]);
        assert_eq!(ports.unreserved(), 5);
    }

    #[test]
    fn a_port_in_use_is_not_given() {
        let held = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let port = held.local_addr().unwrap().port();
        assert_eq!(PortAllocator::new(port, port).reserve(1), None);
        drop(held);
    }

    proptest! {
        #[test]
        fn no_port_is_given_twice(orders in prop::collection::vec((1u16..6, any::<bool>()), 0..60)) {
            let mut ports = PortAllocator::new(65500, 65535);
            let mut held: Vec<(u16, u16)> = Vec::new();
            for (count, give_back) in orders {
                if give_back && !held.is_empty() {
                    let (first, _) = held.remove(0);
                    ports.release(first);
                } else if let Some(first) = ports.reserve_if(count, |port| port % 7 != 0) {
                    let range = first..=first + (count - 1);
                    prop_assert!(range.clone().all(|port| port >= 65500 && port % 7 != 0));
                    for (other, many) in &held {
                        prop_assert!(range.clone().all(|port| port < *other || port - other >= *many));
                    }
                    held.push((first, count));
                }
            }
        }
    }
}
