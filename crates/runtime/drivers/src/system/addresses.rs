//! Finds the address at which other machines reach this one.

use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs, UdpSocket};

use ipnet::IpNet;

/// An address for documentation (RFC 5737). Only the default route leads there.
const FAR_AWAY: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 1);

/// The addresses of this machine with the names of their interfaces, those of IPv4 first.
pub fn all() -> Vec<(String, IpAddr)> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let mut all: Vec<_> =
        interfaces.iter().map(|interface| (interface.name.clone(), interface.ip())).collect();
    all.sort_by_key(|(_, address)| address.is_ipv6());
    all
}

/// The address of this machine in a network. The error lists the addresses that it has.
pub fn in_network(network: IpNet) -> Result<IpAddr, String> {
    let own: Vec<IpAddr> = all().into_iter().map(|(_, address)| address).collect();
    own.iter().copied().find(|address| network.contains(address)).ok_or_else(|| {
        let own: Vec<String> = own.iter().map(IpAddr::to_string).collect();
        format!("the machine has no address in {network}, only {}", own.join(", "))
    })
}

/// The IPv4 address that others most likely reach: that of the SSH login, of the host name, of the default route, or the first
/// one. It is the loopback address only if there is no other.
pub fn usual() -> IpAddr {
    let own = all().into_iter().map(|(_, address)| address);
    let own: Vec<IpAddr> = own.filter(|address| address.is_ipv4() && !address.is_loopback()).collect();
    let is_own = |address: &IpAddr| own.contains(address);
    let of_login = || std::env::var("SSH_CONNECTION").ok()?.split(' ').nth(2)?.parse().ok().filter(is_own);
    let of_name = || {
        let system = rustix::system::uname();
        (system.nodename().to_str().ok()?, 0).to_socket_addrs().ok()?.map(|found| found.ip()).find(is_own)
    };
    let of_route = || {
        // This sends no packet.
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
        socket.connect((FAR_AWAY, 9)).ok()?;
        Some(socket.local_addr().ok()?.ip()).filter(is_own)
    };
    match own[..] {
        [] => Ipv4Addr::LOCALHOST.into(),
        [only] => only,
        [first, ..] => of_login().or_else(of_name).or_else(of_route).unwrap_or(first),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_selects_an_address() {
        assert_eq!(in_network("127.0.0.0/8".parse().unwrap()), Ok(Ipv4Addr::LOCALHOST.into()));
        let error = in_network("203.0.113.0/24".parse().unwrap()).unwrap_err();
        assert!(error.contains("no address in 203.0.113.0/24") && error.contains("127.0.0.1"), "{error}");
    }
}
