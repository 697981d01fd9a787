//! The addresses of simulated instances.

use std::net::{IpAddr, Ipv4Addr};

use splay_model::Node;

/// Greatest number of instances: the addresses of 10.0.0.0/8.
pub const MAX_INSTANCES: u32 = (1 << 24) - 2;

/// Address of the instance at a position: 10.0.0.1 and so on.
pub fn address(position: u32) -> Ipv4Addr {
    Ipv4Addr::from(0x0a00_0000 + position)
}

/// Position of the instance with an address; 0: none.
pub fn position(address: IpAddr) -> u32 {
    let IpAddr::V4(address) = address else { return 0 };
    let position = u32::from(address).wrapping_sub(u32::from(self::address(0)));
    if position <= MAX_INSTANCES { position } else { 0 }
}

/// Returns the addresses of all instances, by position.
pub fn nodes(instances: u32, port: u16) -> Vec<Node> {
    (1..=instances).map(|position| Node { ip: address(position).to_string(), port }).collect()
}
