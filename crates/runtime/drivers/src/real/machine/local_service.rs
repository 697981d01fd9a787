//! A service of a machine that its operator lets jobs reach.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;

/// An entry of splayd's `local_services`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalService {
    /// A port at any address of the machine.
    Port(u16),
    /// All ports of an address.
    Host(IpAddr),
    Address(SocketAddr),
    /// A Unix socket, or a folder of them. Only native code can use one.
    Unix(PathBuf),
}

impl LocalService {
    /// `is_here`: the destination is an address of the machine.
    pub(super) fn covers(&self, to: SocketAddr, is_here: bool) -> bool {
        match self {
            LocalService::Port(port) => is_here && *port == to.port(),
            LocalService::Host(ip) => ip.to_canonical() == to.ip(),
            LocalService::Address(address) => {
                address.ip().to_canonical() == to.ip() && address.port() == to.port()
            }
            LocalService::Unix(_) => false,
        }
    }
}

impl FromStr for LocalService {
    type Err = String;

    fn from_str(text: &str) -> Result<LocalService, String> {
        if let Ok(port @ 1..) = text.parse::<u16>() {
            Ok(LocalService::Port(port))
        } else if let Ok(ip) = text.parse() {
            Ok(LocalService::Host(ip))
        } else if let Ok(address) = text.parse() {
            Ok(LocalService::Address(address))
        } else if text.starts_with('/') {
            Ok(LocalService::Unix(text.into()))
        } else {
            Err(format!(
                "`{text}` isn't a port, an IP address, ADDRESS:PORT or a Unix socket's absolute path"
            ))
        }
    }
}

impl fmt::Display for LocalService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LocalService::Port(port) => port.fmt(f),
            LocalService::Host(ip) => ip.fmt(f),
            LocalService::Address(address) => address.fmt(f),
            LocalService::Unix(path) => path.display().fmt(f),
        }
    }
}
