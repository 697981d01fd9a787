//! Recognizes members' datagrams, and who has sent them.
//!
//! A datagram's source address proves nothing, and a NAT router may change it. So datagrams between members start with a
//! [`Header`], which contains a proof and the sender's identity. For example, node 192.0.2.1:22000 may appear as 192.0.2.1:41234,
//! but its receiver still reports port 22000, and replies there.
//!
//! A socket outside its node's ports, such as the one that makes urpc calls, is a *client*. It can only be reached through the
//! address that the router has chosen, so its receiver reports that address. The receiver also remembers it, in order to add a header
//! to its replies, whose source the router may change too. In a private job, members can also send to a client that hasn't spoken to
//! them, with the proof for its ephemeral port.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::BorrowedFd;

use rustc_hash::{FxHashMap, FxHashSet};
use rustix::net::{self, RecvFlags, SendFlags};

use super::boundary::{Admission, Boundary, is_same};
use super::local_run::Registration;
use super::perimeter::{Perimeter, Proof, SHORT_PROOF_BYTES, ShortProof, canonical};
use super::{inet, machine, retry};
use crate::driver::{MAX_PRIVATE_DATAGRAM_BYTES, Transport, oversized_datagram};

const HEADER_BYTES: usize = SHORT_PROOF_BYTES + size_of::<u16>() + size_of::<u32>();

/// Most datagrams that one operation drops. It then fails with [`ErrorKind::Interrupted`], so that a flood cannot keep the worker.
const MAX_DROPPED: usize = 64;

/// Most addresses in one of a socket's tables, which then takes 4 MB. Beyond that it forgets all, and may lose the replies in flight.
const MAX_ADDRESSES: usize = 100_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Header {
    proof: ShortProof,
    sender: Sender,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sender {
    /// A socket on one of a node's ports. If `ip` is unspecified, the packet's source address stands.
    Node { port: u16, ip: Ipv4Addr },
    /// Any other socket. The proof for replies is derived from this random number, so it's useless at other sockets.
    Client(u32),
}

impl Header {
    fn to_bytes(self) -> [u8; HEADER_BYTES] {
        let (port, rest) = match self.sender {
            Sender::Node { port, ip } => (port, ip.to_bits()),
            Sender::Client(number) => (0, number),
        };
        let mut bytes = [0; HEADER_BYTES];
        bytes[..SHORT_PROOF_BYTES].copy_from_slice(&self.proof);
        bytes[SHORT_PROOF_BYTES..][..2].copy_from_slice(&port.to_be_bytes());
        bytes[SHORT_PROOF_BYTES + 2..].copy_from_slice(&rest.to_be_bytes());
        bytes
    }

    fn read(datagram: &[u8]) -> Option<Header> {
        let (&proof, rest) = datagram.split_first_chunk()?;
        let (&port, rest) = rest.split_first_chunk()?;
        let rest = u32::from_be_bytes(*rest.first_chunk()?);
        let sender = match u16::from_be_bytes(port) {
            0 => Sender::Client(rest),
            port => Sender::Node { port, ip: rest.into() },
        };
        Some(Header { proof, sender })
    }
}

impl Sender {
    /// The address to report for a packet that has come from `source`.
    fn address(self, source: SocketAddr) -> SocketAddr {
        let Sender::Node { port, ip } = self else { return source };
        let mut address = source;
        address.set_port(port);
        if !ip.is_unspecified() {
            address.set_ip(if source.is_ipv4() { ip.into() } else { ip.to_ipv6_mapped().into() });
        }
        address
    }
}

fn shorten(proof: Proof) -> ShortProof {
    *proof.first_chunk().expect("a short proof is shorter")
}

/// Returns a proof if `to` is taken to be a private job's own socket. On this machine, the claims tell. On the job's other machines,
/// any ephemeral port counts, because services have fixed ones.
fn proof_for_ephemeral_port(perimeter: &Perimeter, to: SocketAddr) -> Option<Proof> {
    if !perimeter.is_private() || !perimeter.is_ephemeral(to.port()) {
        return None;
    }
    let proof = perimeter.proof_for_host(to)?;
    machine::job_machine().is_none_or(|machine| machine.may_be_job_socket(to)).then_some(proof)
}

enum Role {
    /// A program's own socket in a local run, which gets no headers.
    Plain,
    /// A library's socket in a local run.
    Registered { _registration: Registration },
    /// A socket on one of a node's ports in a job.
    Node { port: u16, ip: Ipv4Addr },
    /// Any other socket in a job. Its port is 0 until it has been asked for.
    Client { number: u32, proof: ShortProof, port: u16 },
}

/// Whose datagrams a socket admits without a proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unproven {
    Anyone,
    /// This machine's loopback addresses, and those to which the socket has sent.
    LocalOrContacted,
    Contacted,
    Nobody,
}

/// The state of one UDP socket.
pub(super) struct Datagrams {
    role: Role,
    unproven: Unproven,
    contacted: FxHashSet<SocketAddr>,
    /// The last valid proof for its port, which saves computing it for each datagram.
    accepted: Option<ShortProof>,
    /// The clients that have sent to it, with their numbers.
    clients: FxHashMap<SocketAddr, u32>,
    /// The peer of a connected socket.
    pub peer: Option<SocketAddr>,
}

impl Datagrams {
    pub fn new(boundary: &Boundary) -> Datagrams {
        let (role, unproven) = match boundary {
            Boundary::Run(_) => (Role::Plain, Unproven::LocalOrContacted),
            Boundary::Job(perimeter) => {
                let number = rand::random();
                let role =
                    Role::Client { number, proof: shorten(perimeter.proof_for_client(number)), port: 0 };
                (role, if perimeter.is_private() { Unproven::Contacted } else { Unproven::Anyone })
            }
        };
        Datagrams {
            role,
            unproven,
            contacted: FxHashSet::default(),
            accepted: None,
            clients: FxHashMap::default(),
            peer: None,
        }
    }

    /// Chooses the role of a socket that has just been bound. `asked` has port 0 if the kernel has chosen one.
    pub fn set_role(
        &mut self,
        boundary: &Boundary,
        fd: BorrowedFd<'_>,
        asked: SocketAddr,
        is_for_members: bool,
    ) -> io::Result<()> {
        let (port, is_wildcard) = (asked.port(), asked.ip().is_unspecified());
        match boundary {
            Boundary::Job(perimeter) if perimeter.is_own_port(port) => {
                // A socket that the program has bound to another address can't be reached at its node's.
                let is_bound_there =
                    |ip: &Ipv4Addr| is_wildcard || asked.ip().to_canonical() == IpAddr::V4(*ip);
                let ip = perimeter.own_ipv4(port).filter(is_bound_there).unwrap_or(Ipv4Addr::UNSPECIFIED);
                self.role = Role::Node { port, ip };
                if perimeter.is_private() && is_for_members {
                    self.unproven = Unproven::Nobody;
                }
            }
            Boundary::Job(_) => {}
            Boundary::Run(run) if is_for_members => {
                self.unproven = if port == 0 { Unproven::Contacted } else { Unproven::Nobody };
                if !is_wildcard {
                    let address = inet(Some(net::getsockname(fd)?))?;
                    self.role = Role::Registered { _registration: run.register(Transport::Udp, address) };
                }
            }
            Boundary::Run(_) if is_wildcard => {}
            Boundary::Run(_) => self.unproven = Unproven::Anyone,
        }
        Ok(())
    }

    /// Returns the header that `to` expects from this socket, if it's a member.
    fn header_for(&self, boundary: &Boundary, to: SocketAddr) -> Option<Header> {
        let for_node = || boundary.proof_for(Transport::Udp, to);
        let proof = match boundary {
            Boundary::Job(perimeter) => {
                let for_client = self.clients.get(&to).map(|number| perimeter.proof_for_client(*number));
                for_client.or_else(for_node).or_else(|| proof_for_ephemeral_port(perimeter, to))?
            }
            Boundary::Run(_) => for_node()?,
        };
        let sender = match self.role {
            // No router is on the way to a loopback address, and the program expects the reply from there.
            Role::Node { port, .. } if canonical(to).ip().is_loopback() => {
                Sender::Node { port, ip: Ipv4Addr::UNSPECIFIED }
            }
            Role::Node { port, ip } => Sender::Node { port, ip },
            Role::Client { number, .. } => Sender::Client(number),
            Role::Plain | Role::Registered { .. } => Sender::Client(0),
        };
        Some(Header { proof: shorten(proof), sender })
    }

    pub fn send_to(
        &mut self,
        admission: &mut Admission,
        fd: BorrowedFd<'_>,
        data: &[u8],
        to: SocketAddr,
    ) -> io::Result<usize> {
        admission.boundary.check_recipient(to)?;
        let header = self.header_for(&admission.boundary, to);
        // Members' replies have a proof too, except to a local run's clients, so thousands of instances need no tables.
        let expects_proof = header.is_some() && !matches!(self.role, Role::Plain);
        if matches!(self.unproven, Unproven::Contacted | Unproven::LocalOrContacted) && !expects_proof {
            if self.contacted.len() >= MAX_ADDRESSES {
                self.contacted.clear();
            }
            self.contacted.insert(canonical(to));
        }
        let datagram = match (header, data.len().saturating_sub(MAX_PRIVATE_DATAGRAM_BYTES)) {
            (Some(header), 0) => {
                let datagram = &mut admission.scratch[..HEADER_BYTES + data.len()];
                datagram[..HEADER_BYTES].copy_from_slice(&header.to_bytes());
                datagram[HEADER_BYTES..].copy_from_slice(data);
                &*datagram
            }
            (Some(_), 1..=HEADER_BYTES) if admission.boundary.is_private() => {
                return Err(oversized_datagram());
            }
            _ => data,
        };
        retry(|| net::sendto(fd, datagram, SendFlags::NOSIGNAL, &to))?;
        Ok(data.len())
    }

    /// Returns the sender of a datagram that starts with a member's header.
    fn identify(&mut self, boundary: &Boundary, datagram: &[u8], source: SocketAddr) -> Option<SocketAddr> {
        let header = Header::read(datagram);
        let (perimeter, port, reply_proof) = match (&self.role, boundary) {
            (Role::Registered { .. }, Boundary::Run(run)) => {
                return is_same(&header?.proof, &shorten(*run.key())).then_some(source);
            }
            (Role::Node { port, .. }, Boundary::Job(perimeter)) => (perimeter, *port, None),
            (Role::Client { port, proof, .. }, Boundary::Job(perimeter)) => (perimeter, *port, Some(*proof)),
            _ => return None,
        };
        let header = header.filter(|Header { proof, .. }| {
            [reply_proof, self.accepted].iter().flatten().any(|known| is_same(proof, known))
                || perimeter.is_short_proof(proof, port)
        });
        let Some(Header { proof, sender }) = header else {
            // An outsider may have got the port of a client that is gone.
            self.clients.remove(&source);
            return None;
        };
        self.accepted = Some(proof);
        if let Sender::Client(number) = sender {
            if self.clients.len() >= MAX_ADDRESSES {
                self.clients.clear();
            }
            self.clients.insert(source, number);
        }
        Some(sender.address(source))
    }

    fn admits_unproven(&self, source: SocketAddr) -> bool {
        match self.unproven {
            Unproven::Anyone => true,
            Unproven::LocalOrContacted if source.ip().to_canonical().is_loopback() => true,
            Unproven::LocalOrContacted | Unproven::Contacted => self.contacted.contains(&canonical(source)),
            Unproven::Nobody => false,
        }
    }

    /// Whether the socket may drop some of the datagrams that the kernel has for it.
    pub fn is_selective(&self) -> bool {
        self.unproven != Unproven::Anyone
    }

    /// Drops the datagrams of outsiders, and receives the next other one.
    pub fn receive(
        &mut self,
        admission: &mut Admission,
        fd: BorrowedFd<'_>,
        buffer: &mut [u8],
        flags: RecvFlags,
    ) -> io::Result<(usize, SocketAddr)> {
        let Admission { boundary, scratch, has_ignored_outsiders, .. } = admission;
        if let Role::Client { port: port @ 0, .. } = &mut self.role {
            *port = inet(Some(net::getsockname(fd)?))?.port();
        }
        let room = scratch.len().min(HEADER_BYTES + buffer.len());
        for _ in 0..MAX_DROPPED {
            let (length, _, source) = retry(|| net::recvfrom(fd, &mut scratch[..room], flags))?;
            let (datagram, source) = (&scratch[..length], inet(source)?);
            let (payload, from) = match self.identify(boundary, datagram, source) {
                Some(sender) => (&datagram[HEADER_BYTES..], sender),
                None if self.admits_unproven(source) => (&datagram[..length.min(buffer.len())], source),
                None => {
                    // A member leaves out the proof if it sends just as this socket opens, or before it knows this node.
                    *has_ignored_outsiders |= boundary.proof_for(Transport::Udp, source).is_none();
                    if flags.contains(RecvFlags::PEEK) {
                        retry(|| net::recv(fd, &mut [0_u8; 0], RecvFlags::empty()))?;
                    }
                    continue;
                }
            };
            // Unlike the sender that a header names, the source is never the job's own choice.
            machine::note_sender(source);
            buffer[..payload.len()].copy_from_slice(payload);
            return Ok((payload.len(), from));
        }
        Err(ErrorKind::Interrupted.into())
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::os::fd::AsFd as _;
    use std::sync::Arc;

    use splay_model::Node;
    use splay_model::seed::SplitMix64;

    use super::*;
    use crate::real::perimeter::PerimeterConfig;

    const NODES: [&str; 2] = ["192.0.2.1:22010", "192.0.2.2:22010"];

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    /// One socket on the machine of a node. Its datagrams go through `carry`, not through the kernel.
    struct End(Boundary, Datagrams);

    impl End {
        fn new(key: &str, is_private: bool, own: usize, port: u16) -> End {
            let perimeter = Perimeter::new(PerimeterConfig { is_private, ..PerimeterConfig::example(key) });
            let nodes = NODES.map(|node| Node { ip: address(node).ip().to_string(), port: 22010 });
            perimeter.set_nodes(&nodes, &[&nodes[own]]);
            let boundary = Boundary::Job(Arc::new(perimeter));
            let (mut socket, unused) = (Datagrams::new(&boundary), UdpSocket::bind("127.0.0.1:0").unwrap());
            socket.set_role(&boundary, unused.as_fd(), (Ipv4Addr::UNSPECIFIED, port).into(), true).unwrap();
            End(boundary, socket)
        }

        /// Sends to `to`, which leads to `receiver`, and returns the sender that it reports for a packet from `source`.
        fn carry(&self, to: SocketAddr, receiver: &mut End, source: SocketAddr) -> Option<SocketAddr> {
            let header = self.1.header_for(&self.0, to)?;
            receiver.1.identify(&receiver.0, &header.to_bytes(), source)
        }
    }

    #[test]
    fn headers_are_golden() {
        let node = End::new("key", false, 0, 22010);
        let header = node.1.header_for(&node.0, address("192.0.2.2:22011")).unwrap();
        assert_eq!(hex::encode(header.to_bytes()), "45293e31a7a2e137635d55fac0000201");
        assert_eq!(Header::read(&header.to_bytes()), Some(header));
        assert_eq!(header.to_bytes().len() + MAX_PRIVATE_DATAGRAM_BYTES, 65_507);
    }

    #[test]
    fn members_of_a_private_job_reach_an_ephemeral_port_that_has_not_spoken_to_them() {
        let (to, from) = (address("192.0.2.2:40000"), address("192.0.2.1:50000"));
        let listener = |own_port| {
            let mut end = End::new("key", true, 1, 0);
            let Role::Client { port, .. } = &mut end.1.role else { unreachable!() };
            *port = own_port;
            end
        };
        assert_eq!(
            End::new("key", true, 0, 22010).carry(to, &mut listener(40000), from),
            Some(address(NODES[0]))
        );
        let (mut client, mut server) = (End::new("key", true, 0, 0), listener(40000));
        assert_eq!(client.carry(to, &mut server, from), Some(from));
        assert_eq!(server.carry(from, &mut client, to), Some(to));
        assert_eq!(client.carry(to, &mut listener(40001), from), None);
        assert_eq!(End::new("other", true, 0, 0).carry(to, &mut server, from), None);
        for service in ["192.0.2.2:53", "192.0.2.3:40000"] {
            assert_eq!(client.1.header_for(&client.0, address(service)), None, "{service}");
        }
    }

    #[test]
    fn senders_and_replies_survive_any_translation_of_the_source() {
        let mut random = SplitMix64::new(1);
        let mut translated = || {
            SocketAddr::from((
                Ipv4Addr::new(10, 0, 0, random.below(256) as u8),
                1 + random.below(65_535) as u16,
            ))
        };
        let [first, second] = NODES.map(address);
        for is_private in [false, true].repeat(20) {
            let (node, mut client) =
                (End::new("key", is_private, 0, 22010), End::new("key", is_private, 0, 0));
            let mut server = End::new("key", is_private, 1, 22010);
            assert_eq!(node.carry(second, &mut server, translated()), Some(first));

            let mapping = translated();
            assert_eq!(server.1.header_for(&server.0, mapping), None, "strangers get no proof");
            assert_eq!(client.carry(second, &mut server, mapping), Some(mapping));
            assert_eq!(server.carry(mapping, &mut client, translated()), Some(second));
            let mut other_client = End::new("key", is_private, 0, 0);
            assert_eq!(server.carry(mapping, &mut other_client, second), None);

            assert_eq!(End::new("other", is_private, 0, 0).carry(second, &mut server, mapping), None);
            assert_eq!(server.1.admits_unproven(mapping), !is_private);
            assert_eq!(server.1.header_for(&server.0, mapping), None, "an outsider has that port now");
        }
    }
}
