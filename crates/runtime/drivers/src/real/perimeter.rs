//! The boundary of a job on a testbed: its addresses, its ports, and the proof that a peer belongs to it. jobd has one for all
//! workers. It touches no socket of an instance: `real/guard.rs` and `real/membership.rs` apply it to sockets, and
//! `natives/rpc/caller.rs` to a public job's remote calls.
//!
//! An address does not identify a job: jobs share machines, clients have ephemeral ports, and translation changes both. So a
//! sender adds a proof, the HMAC of the receiver's address under the job's key. It is useless at any other address.
//!
//! The proof is the first 16 bytes of an HMAC-SHA256 of the receiver's port, as two big-endian bytes,
//! followed by its `ip` exactly as it appears in the node list.
//!
//! * In a private job, every TCP stream to one of a node's ports starts with the proof.
//! * In a public job, calls and pings to the job's machines have the proof in their `job` field instead.
//! * In both, every datagram to one of a node's ports starts with a 16-byte header, which also names the
//!   sender in case a router changes its address. A public job leaves it out if there's no room for it.
//!
//! The header starts with 10 bytes of the proof. From a socket on a node's port, it continues with that port,
//! big-endian, and the node's IPv4 address, or zero for the packet's source address. From any other socket,
//! it continues with two zero bytes and a random 32-bit number that identifies the socket. Replies to such a
//! socket have a header too, whose HMAC input is those six bytes. In a private job, so do other datagrams to
//! it, with the usual proof for its port.
//!
//! In a private local run, the proof is the run's 16-byte key. It only precedes streams and datagrams to the
//! sockets of the run's remote calls, messages and layers, and the rest of the header is zero.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use splay_model::Node;

use crate::driver::Query;
use crate::real::look_up;

pub const PROOF_BYTES: usize = 16;

/// Shows a receiver that the sender has the job's key.
pub type Proof = [u8; PROOF_BYTES];

/// A datagram only has room for the start of a proof. Each guess at these 80 bits costs an outsider a packet.
pub(super) const SHORT_PROOF_BYTES: usize = 10;
pub(super) type ShortProof = [u8; SHORT_PROOF_BYTES];

/// Most connections that wait for their proof at one private listener. Each takes a descriptor.
pub const MAX_UNPROVEN_CONNECTIONS: usize = 512;

/// Ports that need no privilege.
const USER_PORTS: RangeInclusive<u16> = 1024..=u16::MAX;

/// Fewest ephemeral ports that serve all jobs of a machine.
const MIN_EPHEMERAL_PORTS: usize = 1024;

/// Settings of a [`Perimeter`].
#[derive(Clone)]
pub struct PerimeterConfig {
    /// Secret of the job.
    pub key: String,
    /// Only members reach the job.
    pub is_private: bool,
    /// Consecutive ports of each node.
    pub ports_per_node: u16,
    /// Ports that this machine gives to jobs.
    pub machine_ports: RangeInclusive<u16>,
    /// Ports from which the kernel chooses for port 0.
    pub ephemeral_ports: RangeInclusive<u16>,
}

#[cfg(test)]
impl PerimeterConfig {
    pub(super) fn example(key: &str) -> PerimeterConfig {
        PerimeterConfig {
            key: key.to_owned(),
            is_private: false,
            ports_per_node: 2,
            machine_ports: 22000..=32000,
            ephemeral_ports: 32768..=60999,
        }
    }
}

/// See the module.
pub struct Perimeter {
    key: Hmac<Sha256>,
    is_private: bool,
    ports_per_node: u16,
    machine_ports: RangeInclusive<u16>,
    ephemeral_ports: Option<RangeInclusive<u16>>,
    kernel_ports: RangeInclusive<u16>,
    members: RwLock<Members>,
}

impl std::fmt::Debug for Perimeter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Perimeter").field("is_private", &self.is_private).finish_non_exhaustive()
    }
}

/// The nodes of the job. Proofs name a host as the node list does, because a name can have other addresses on other machines.
/// Hosts and addresses of earlier lists stay, because programs keep their lists.
#[derive(Default, Clone)]
struct Members {
    /// Host of each node, by [`canonical`] address and first port.
    hosts: BTreeMap<SocketAddr, Arc<str>>,
    addresses: HashMap<Arc<str>, Vec<IpAddr>>,
    own_hosts: Vec<Arc<str>>,
    /// First ports of the nodes on this machine.
    own_ports: BTreeSet<u16>,
    /// Addresses of the own hosts that this machine does not have.
    translated: Vec<IpAddr>,
}

impl Members {
    /// Returns the host of some node at an address.
    fn host_at(&self, ip: IpAddr) -> Option<&Arc<str>> {
        self.hosts.range(SocketAddr::new(ip, 0)..=SocketAddr::new(ip, u16::MAX)).next().map(|(_, host)| host)
    }
}

/// Gives all spellings of an address one form. Loopback and unspecified addresses all mean this machine.
pub(crate) fn canonical(address: SocketAddr) -> SocketAddr {
    let ip = address.ip().to_canonical();
    let is_here = ip.is_loopback() || ip.is_unspecified();
    SocketAddr::new(if is_here { Ipv4Addr::LOCALHOST.into() } else { ip }, address.port())
}

/// Returns the longer part of `all` that is outside of `taken`.
fn outside(all: &RangeInclusive<u16>, taken: &RangeInclusive<u16>) -> RangeInclusive<u16> {
    let below = *all.start()..=taken.start().saturating_sub(1).min(*all.end());
    let Some(next) = taken.end().checked_add(1) else { return below };
    let above = next.max(*all.start())..=*all.end();
    if above.len() > below.len() { above } else { below }
}

/// Returns the ports for port 0, if the kernel would choose some of the machine's range.
fn replace_ephemeral(config: &PerimeterConfig) -> Option<RangeInclusive<u16>> {
    let rest = outside(&config.ephemeral_ports, &config.machine_ports);
    if rest == config.ephemeral_ports {
        return None;
    }
    Some(if rest.len() >= MIN_EPHEMERAL_PORTS { rest } else { outside(&USER_PORTS, &config.machine_ports) })
}

fn resolve(host: &str) -> Vec<IpAddr> {
    match host.parse() {
        Ok(address) => vec![address],
        Err(_) => {
            look_up(&Query::Addresses(host.to_owned())).map(|found| found.addresses).unwrap_or_default()
        }
    }
}

/// Whether an address belongs to no interface of this machine, as behind address translation.
pub fn is_elsewhere(address: &IpAddr) -> bool {
    UdpSocket::bind((*address, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}

impl Perimeter {
    /// Makes a perimeter without nodes.
    pub fn new(config: PerimeterConfig) -> Perimeter {
        Perimeter {
            key: Hmac::new_from_slice(config.key.as_bytes()).expect("keys of any length are allowed"),
            is_private: config.is_private,
            ports_per_node: config.ports_per_node.max(1),
            ephemeral_ports: replace_ephemeral(&config),
            machine_ports: config.machine_ports,
            kernel_ports: config.ephemeral_ports,
            members: RwLock::default(),
        }
    }

    /// Takes a new node list; `own` are the nodes on this machine. Blocks while it looks up the names of new hosts.
    pub fn set_nodes(&self, nodes: &[Node], own: &[&Node]) {
        let mut members = self.members().clone();
        for node in nodes {
            let host: Arc<str> = node.ip.as_str().into();
            for address in members.addresses.entry(host.clone()).or_insert_with(|| resolve(&host)).iter() {
                members.hosts.insert(canonical(SocketAddr::new(*address, node.port)), host.clone());
            }
        }
        for node in own {
            let host: Arc<str> = node.ip.as_str().into();
            members.hosts.insert((Ipv4Addr::LOCALHOST, node.port).into(), host.clone());
            if !members.own_hosts.contains(&host) {
                members.translated.extend(members.addresses[&host].iter().copied().filter(is_elsewhere));
                members.own_hosts.push(host);
            }
        }
        members.own_ports = own.iter().map(|node| node.port).collect();
        // The next list tries names again that have no address.
        members.addresses.retain(|_, found| !found.is_empty());
        *self.members.write().unwrap_or_else(PoisonError::into_inner) = members;
    }

    fn members(&self) -> RwLockReadGuard<'_, Members> {
        self.members.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_private(&self) -> bool {
        self.is_private
    }

    /// Whether a node on this machine has the port.
    pub(crate) fn is_own_port(&self, port: u16) -> bool {
        self.members()
            .own_ports
            .range(..=port)
            .next_back()
            .is_some_and(|first| port - first < self.ports_per_node)
    }

    /// Whether the address is one of a node's ports.
    pub(crate) fn has_node_at(&self, address: SocketAddr) -> bool {
        self.host_of_node(&self.members(), address).is_some()
    }

    /// Whether a node has this address.
    pub(crate) fn has_host_at(&self, ip: IpAddr) -> bool {
        self.members().host_at(ip).is_some()
    }

    /// Whether the machine keeps the port for other jobs.
    pub(crate) fn is_foreign_port(&self, port: u16) -> bool {
        self.machine_ports.contains(&port) && !self.is_own_port(port)
    }

    /// Ports for port 0; `None`: those of the kernel are outside of the machine's range.
    pub(crate) fn ephemeral_ports(&self) -> Option<RangeInclusive<u16>> {
        self.ephemeral_ports.clone()
    }

    /// Whether a socket that asks for port 0 on this machine can get this one.
    pub(super) fn is_ephemeral(&self, port: u16) -> bool {
        self.ephemeral_ports.as_ref().unwrap_or(&self.kernel_ports).contains(&port)
    }

    /// Returns the address to bind. Behind address translation, that is any address in place of the job's own.
    pub(crate) fn local_address(&self, address: SocketAddr) -> SocketAddr {
        if !self.members().translated.contains(&address.ip()) {
            return address;
        }
        let any: IpAddr =
            if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        SocketAddr::new(any, address.port())
    }

    /// Whether a host of the node list is this machine behind address translation.
    pub fn is_translated(&self, host: &str) -> bool {
        let members = self.members();
        members.addresses.get(host).into_iter().flatten().any(|address| members.translated.contains(address))
    }

    fn mac(&self, host: &str, port: u16) -> Hmac<Sha256> {
        self.key.clone().chain_update(port.to_be_bytes()).chain_update(host)
    }

    fn proof(&self, host: &str, port: u16) -> Option<Proof> {
        self.mac(host, port).finalize().into_bytes().first_chunk().copied()
    }

    /// Returns the host of the node that has a port.
    fn host_of_node<'a>(&self, members: &'a Members, address: SocketAddr) -> Option<&'a str> {
        let address = canonical(address);
        let first = SocketAddr::new(address.ip(), address.port().saturating_sub(self.ports_per_node - 1));
        members.hosts.range(first..=address).next_back().map(|(_, host)| &**host)
    }

    /// Returns the proof for a port of one of the job's nodes; `None` for all other addresses.
    pub(crate) fn proof_for_node(&self, to: SocketAddr) -> Option<Proof> {
        self.proof(self.host_of_node(&self.members(), to)?, to.port())
    }

    /// Returns the proof for any port on a machine of the job, because UDP servers can have ports outside of its range.
    pub fn proof_for_host(&self, to: SocketAddr) -> Option<Proof> {
        self.proof_for_node(to).or_else(|| {
            let (members, ip) = (self.members(), canonical(to).ip());
            let host = if ip.is_loopback() { members.own_hosts.last()? } else { members.host_at(ip)? };
            self.proof(host, to.port())
        })
    }

    /// Returns the proof for replies to a member's UDP client, which has chosen a random number. No node has port 0.
    pub(super) fn proof_for_client(&self, number: u32) -> Proof {
        let mac = self.mac("", 0).chain_update(number.to_be_bytes());
        *mac.finalize().into_bytes().first_chunk().expect("a proof is half of a digest")
    }

    /// Returns the address of the node that has a port of this machine, if the node list gives it as an IPv4 address.
    pub(super) fn own_ipv4(&self, port: u16) -> Option<Ipv4Addr> {
        self.host_of_node(&self.members(), (Ipv4Addr::LOCALHOST, port).into())?.parse().ok()
    }

    /// Whether `proof` is that of a member for a port of this machine. The time does not depend on its bytes.
    pub fn is_proof(&self, proof: &[u8], port: u16) -> bool {
        proof.len() == PROOF_BYTES && self.starts_proof(proof, port)
    }

    pub(super) fn is_short_proof(&self, proof: &ShortProof, port: u16) -> bool {
        self.starts_proof(proof, port)
    }

    fn starts_proof(&self, bytes: &[u8], port: u16) -> bool {
        self.members().own_hosts.iter().any(|host| self.mac(host, port).verify_truncated_left(bytes).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The perimeter on the machine of one of two nodes, which have the same ports.
    fn perimeter(key: &str, own: usize) -> Perimeter {
        let nodes = ["192.0.2.1", "192.0.2.2"].map(|ip| Node { ip: ip.to_owned(), port: 22010 });
        let perimeter = Perimeter::new(PerimeterConfig::example(key));
        perimeter.set_nodes(&nodes, &[&nodes[own]]);
        perimeter
    }

    #[test]
    #[ignore = "full tier: runs in real time"]
    fn a_proof_holds_for_one_job_at_one_address() {
        let (here, there) = (perimeter("key", 0), perimeter("key", 1));
        let proof = here.proof_for_node("192.0.2.2:22011".parse().unwrap()).unwrap();
        assert!(there.is_proof(&proof, 22011));
        assert!(!there.is_proof(&proof, 22010));
        assert!(!there.is_proof(&proof[..1], 22011));
        assert!(!here.is_proof(&proof, 22011));
        assert!(!perimeter("other", 1).is_proof(&proof, 22011));
    }

    #[test]
    #[ignore = "full tier: runs in real time"]
    fn proofs_are_golden() {
        let proof = perimeter("key", 0).proof_for_node("192.0.2.2:22011".parse().unwrap()).unwrap();
        assert_eq!(hex::encode(proof), "45293e31a7a2e137635d1ac244269ba9");
    }

    #[test]
    #[ignore = "full tier: runs in real time"]
    fn proofs_go_to_the_job_by_any_spelling() {
        let here = perimeter("key", 0);
        for own in ["192.0.2.1:22010", "[::ffff:192.0.2.1]:22010", "127.0.0.1:22010", "[::1]:22010"] {
            assert!(here.is_proof(&here.proof_for_node(own.parse().unwrap()).unwrap(), 22010), "{own}");
        }
        for beside in ["192.0.2.1:22009", "192.0.2.1:22012"].map(|text| text.parse().unwrap()) {
            assert_eq!(here.proof_for_node(beside), None);
            assert!(here.is_proof(&here.proof_for_host(beside).unwrap(), beside.port()));
        }
        assert_eq!(here.proof_for_host("192.0.2.3:22010".parse().unwrap()), None);
    }

    #[test]
    #[ignore = "full tier: runs in real time"]
    fn a_machine_that_gets_another_address_accepts_the_proofs_for_both() {
        let (here, there) = (perimeter("key", 0), perimeter("key", 1));
        let nodes = ["192.0.2.1", "192.0.2.9"].map(|ip| Node { ip: ip.to_owned(), port: 22010 });
        here.set_nodes(&nodes, &[&nodes[0]]);
        there.set_nodes(&nodes, &[&nodes[1]]);
        for to in ["192.0.2.2:22010", "192.0.2.9:22010"] {
            assert!(there.is_proof(&here.proof_for_node(to.parse().unwrap()).unwrap(), 22010), "{to}");
        }
    }

    #[test]
    #[ignore = "full tier: runs in real time"]
    fn other_ports_of_the_range_are_foreign() {
        let here = perimeter("key", 0);
        let foreign =
            [21999, 22000, 22009, 22010, 22011, 22012, 32000, 32001].map(|port| here.is_foreign_port(port));
        assert_eq!(foreign, [false, true, true, false, false, true, true, false]);
    }

    #[test]
    #[ignore = "full tier: runs in real time"]
    fn ephemeral_ports_avoid_the_range() {
        let replaced = |machine_ports| {
            replace_ephemeral(&PerimeterConfig { machine_ports, ..PerimeterConfig::example("key") })
        };
        assert_eq!(replaced(22000..=32000), None);
        assert_eq!(replaced(61000..=65535), None);
        assert_eq!(replaced(22000..=40000), Some(40001..=60999));
        assert_eq!(replaced(50000..=51000), Some(32768..=49999));
        assert_eq!(replaced(20000..=65535), Some(1024..=19999));
        assert!(replaced(1024..=65535).unwrap().is_empty());
    }
}
