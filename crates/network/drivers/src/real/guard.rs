//! Applies the [`Perimeter`] of a job to one socket: the addresses that it binds and, in a private job, the peers that reach it.
//!
//! In a private job, each connection and each datagram to a node's port begins with a proof. A UDP socket on another port is a
//! client: it receives only from addresses to which it has sent. Programs and the emulated network never see a proof.

use std::io::{self, ErrorKind, IoSlice, IoSliceMut};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::sync::Arc;

use rustc_hash::FxHashSet;
use rustix::io::Errno;
use rustix::net::{self, RecvAncillaryBuffer, RecvFlags, SendAncillaryBuffer, SendFlags, sockopt};

use super::gate::Gate;
use super::{inet, retry};
use crate::driver::Restricted;
use crate::driver::{Family, Transport};
use crate::real::perimeter::{PROOF_BYTES, Perimeter, Proof, canonical};

/// Most datagrams that one operation drops. It then fails with [`ErrorKind::Interrupted`], so that a flood cannot keep the worker.
const MAX_DROPPED: usize = 64;

/// Most addresses that a UDP client remembers, in 4 MB. Beyond that it forgets all, and loses the answers in flight.
const MAX_CONTACTED: usize = 100_000;

/// Option of Linux 6.3 that narrows the ephemeral ports of one socket (`man 7 ip`).
const IP_LOCAL_PORT_RANGE: libc::c_int = 51;

/// Part that a socket has in a private job.
enum Role {
    /// The job is not private, or nothing is left to do.
    Plain,
    /// A connection to a node, whose proof is not sent yet.
    Dialling(Proof),
    /// A connection that has sent only its proof.
    Proven,
    Listener(Gate),
    /// A UDP socket on this port of a node.
    Server(u16),
    /// Any other UDP socket, with the addresses to which it has sent.
    Client(FxHashSet<SocketAddr>),
}

/// See the module.
pub(super) struct Guard {
    perimeter: Arc<Perimeter>,
    transport: Transport,
    family: Family,
    is_bound: bool,
    /// Peer of a connected UDP socket.
    peer: Option<SocketAddr>,
    role: Role,
}

/// Keeps the ports of outgoing connections within `ports`. Older kernels ignore that.
fn narrow_ephemeral_ports(fd: BorrowedFd<'_>, ports: &RangeInclusive<u16>) {
    let value = u32::from(*ports.end()) << 16 | u32::from(*ports.start());
    let size = size_of::<u32>() as libc::socklen_t;
    // SAFETY: pointer and length describe `value`.
    unsafe {
        libc::setsockopt(fd.as_raw_fd(), libc::SOL_IP, IP_LOCAL_PORT_RANGE, (&raw const value).cast(), size)
    };
}

/// Binds the first free port of `ports`, from a random one on.
fn bind_any(fd: BorrowedFd<'_>, mut address: SocketAddr, ports: RangeInclusive<u16>) -> io::Result<()> {
    let skipped = rand::random_range(0..ports.len().max(1));
    for port in ports.clone().skip(skipped).chain(ports.take(skipped)) {
        address.set_port(port);
        match net::bind(fd, &address) {
            Err(Errno::ADDRINUSE) => {}
            bound => return Ok(bound?),
        }
    }
    Err(Errno::ADDRINUSE.into())
}

impl Guard {
    pub fn new(perimeter: Arc<Perimeter>, fd: BorrowedFd<'_>, transport: Transport, family: Family) -> Guard {
        if let Some(ports) = perimeter.ephemeral_ports() {
            narrow_ephemeral_ports(fd, &ports);
        }
        let is_client = perimeter.is_private() && transport == Transport::Udp;
        let role = if is_client { Role::Client(FxHashSet::default()) } else { Role::Plain };
        Guard { perimeter, transport, family, is_bound: false, peer: None, role }
    }

    pub fn bind(&mut self, fd: BorrowedFd<'_>, address: SocketAddr) -> io::Result<()> {
        let (address, port) = (self.perimeter.local_address(address), address.port());
        if self.perimeter.is_foreign_port(port) {
            return Err(io::Error::other(Restricted));
        }
        match self.perimeter.ephemeral_ports().filter(|_| port == 0) {
            Some(ports) => bind_any(fd, address, ports)?,
            None => retry(|| net::bind(fd, &address))?,
        }
        self.is_bound = true;
        if matches!(self.role, Role::Client(_)) && self.perimeter.is_own_port(port) {
            self.role = Role::Server(port);
        }
        Ok(())
    }

    /// Binds a UDP socket before the kernel would choose a port of the machine's range.
    fn bind_before_use(&mut self, fd: BorrowedFd<'_>) -> io::Result<()> {
        if self.is_bound || self.transport == Transport::Tcp || self.perimeter.ephemeral_ports().is_none() {
            return Ok(());
        }
        match self.family {
            Family::V4 => self.bind(fd, (Ipv4Addr::UNSPECIFIED, 0).into()),
            Family::V6 => self.bind(fd, (Ipv6Addr::UNSPECIFIED, 0).into()),
        }
    }

    /// Puts a gate before a listener of a private job. Returns whether the gate is new.
    pub fn add_gate(&mut self, fd: BorrowedFd<'_>) -> io::Result<bool> {
        let is_needed = self.perimeter.is_private() && self.gate().is_none();
        if is_needed {
            self.role = Role::Listener(Gate::new(self.perimeter.clone(), fd)?);
        }
        Ok(is_needed)
    }

    pub fn gate(&self) -> Option<&Gate> {
        if let Role::Listener(gate) = &self.role { Some(gate) } else { None }
    }

    pub fn gate_mut(&mut self) -> Option<&mut Gate> {
        if let Role::Listener(gate) = &mut self.role { Some(gate) } else { None }
    }

    /// Calls `connect`, which connects to `to`, and returns its result.
    pub fn connect(
        &mut self,
        fd: BorrowedFd<'_>,
        to: SocketAddr,
        connect: impl FnOnce() -> Result<(), Errno>,
    ) -> io::Result<Result<(), Errno>> {
        self.bind_before_use(fd)?;
        let result = connect();
        match (self.transport, result) {
            (Transport::Udp, Ok(())) => self.peer = Some(to),
            (Transport::Tcp, Ok(())) => self.send_proof(fd)?,
            (Transport::Tcp, Err(Errno::INPROGRESS | Errno::INTR)) if self.perimeter.is_private() => {
                self.role = self.perimeter.proof_for_node(to).map_or(Role::Plain, Role::Dialling);
            }
            _ => {}
        }
        Ok(result)
    }

    pub fn forget_peer(&mut self) {
        self.peer = None;
    }

    /// Sends the proof of a connection, once. Fails as `send` does while there is no connection.
    pub fn send_proof(&mut self, fd: BorrowedFd<'_>) -> io::Result<()> {
        if let Role::Dialling(proof) = &self.role {
            // The buffer is empty, so it takes all bytes.
            retry(|| net::send(fd, proof, SendFlags::NOSIGNAL))?;
            self.role = Role::Proven;
        }
        Ok(())
    }

    pub fn send(&mut self, fd: BorrowedFd<'_>, data: &[u8]) -> io::Result<usize> {
        if let Some(peer) = self.peer.filter(|_| self.perimeter.is_private()) {
            return self.send_to(fd, data, peer);
        }
        self.send_proof(fd)?;
        let sent = retry(|| net::send(fd, data, SendFlags::NOSIGNAL))?;
        if matches!(self.role, Role::Proven) {
            self.role = Role::Plain;
            // Nagle's algorithm would hold the first data for a round trip, behind the proof. Turning it off sends them.
            if sockopt::tcp_nodelay(fd) == Ok(false) {
                sockopt::set_tcp_nodelay(fd, true).and_then(|()| sockopt::set_tcp_nodelay(fd, false))?;
            }
        }
        Ok(sent)
    }

    pub fn send_to(&mut self, fd: BorrowedFd<'_>, data: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.bind_before_use(fd)?;
        if let Role::Client(contacted) = &mut self.role {
            if contacted.len() >= MAX_CONTACTED {
                contacted.clear();
            }
            contacted.insert(canonical(to));
        }
        let Some(proof) = self.perimeter.is_private().then(|| self.perimeter.proof_for_node(to)).flatten()
        else {
            return retry(|| net::sendto(fd, data, SendFlags::NOSIGNAL, &to));
        };
        let parts = [IoSlice::new(&proof), IoSlice::new(data)];
        retry(|| {
            net::sendmsg_addr(fd, &to, &parts, &mut SendAncillaryBuffer::default(), SendFlags::NOSIGNAL)
        })?;
        Ok(data.len())
    }

    /// Whether datagrams must pass [`Guard::receive_admitted`].
    pub fn filters_datagrams(&self) -> bool {
        matches!(self.role, Role::Server(_) | Role::Client(_))
    }

    /// Drops the datagrams of outsiders, and receives the next other one.
    pub fn receive_admitted(
        &self,
        fd: BorrowedFd<'_>,
        buffer: &mut [u8],
        flags: RecvFlags,
    ) -> io::Result<(usize, SocketAddr)> {
        let proof_bytes = if matches!(self.role, Role::Server(_)) { PROOF_BYTES } else { 0 };
        for _ in 0..MAX_DROPPED {
            let mut proof = Proof::default();
            let mut parts = [IoSliceMut::new(&mut proof[..proof_bytes]), IoSliceMut::new(buffer)];
            let message = retry(|| net::recvmsg(fd, &mut parts, &mut RecvAncillaryBuffer::default(), flags))?;
            let from = inet(message.address)?;
            let is_admitted = match &self.role {
                Role::Server(port) => message.bytes >= PROOF_BYTES && self.perimeter.is_proof(&proof, *port),
                Role::Client(contacted) => contacted.contains(&canonical(from)),
                _ => true,
            };
            if is_admitted {
                return Ok((message.bytes - proof_bytes, from));
            }
            if matches!(self.role, Role::Server(_)) {
                self.perimeter.note_unproven(from);
            }
            if flags.contains(RecvFlags::PEEK) {
                retry(|| net::recv(fd, &mut [0_u8; 0], RecvFlags::empty()))?;
            }
        }
        Err(ErrorKind::Interrupted.into())
    }

    /// Succeeds if the program can accept or receive from a socket that the kernel calls readable.
    pub fn find_admitted(&mut self, fd: BorrowedFd<'_>) -> io::Result<()> {
        match &mut self.role {
            Role::Listener(gate) => gate.find_proven(fd).map(drop),
            Role::Server(_) | Role::Client(_) => {
                self.receive_admitted(fd, &mut [], RecvFlags::PEEK).map(drop)
            }
            Role::Plain | Role::Dialling(_) | Role::Proven => Ok(()),
        }
    }
}
