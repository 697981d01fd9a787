//! A node: the address of an instance.

use serde::{Deserialize, Serialize};

/// Address of an instance. Lua sees `{ip = "...", port = n}`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Node {
    /// IPv4 or IPv6 address, or a host name.
    pub ip: String,
    /// First port of the instance.
    pub port: u16,
}

/// Whether a text can be an entry of a blacklist: a host name or address, in which `*` stands for any characters.
/// A network such as `192.0.2.0/24` would match no host.
pub fn is_host_pattern(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b".:*_-".contains(&byte);
    (1..=255).contains(&text.len()) && text.bytes().all(plain)
}

/// Whether a name or an address leads each machine to itself.
pub fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.parse().is_ok_and(|address: std::net::IpAddr| address.to_canonical().is_loopback())
}
