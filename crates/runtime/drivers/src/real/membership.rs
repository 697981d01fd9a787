//! Applies a [`Boundary`] to one socket: where it listens, and which peers reach it.
//!
//! A private job closes all of its sockets to outsiders. A local run only closes those of SPLAY's libraries, but moves every socket
//! from the wildcard address to loopback.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::BorrowedFd;

use rustix::io::Errno;
use rustix::net::{self, RecvFlags, SendFlags, sockopt};

use super::boundary::{Admission, Boundary, needs_public};
use super::datagrams::Datagrams;
use super::gate::Gate;
use super::local_run::on_loopback;
use super::streams::Stream;
use super::{inet, retry};
use crate::driver::Transport;

enum Kind {
    Stream(Stream),
    Listener(Gate),
    Datagrams(Datagrams),
}

/// See the module.
pub(super) struct Membership {
    kind: Kind,
    /// See [`crate::driver::Driver::keep_to_members`].
    pub is_for_members: bool,
    /// It's bound to loopback in place of a wildcard.
    is_moved: bool,
}

impl Membership {
    pub fn new(boundary: &Boundary, transport: Transport) -> Option<Box<Membership>> {
        let kind = match transport {
            Transport::Tcp if !boundary.is_private() => return None,
            Transport::Tcp => Kind::Stream(Stream::Plain),
            Transport::Udp => Kind::Datagrams(Datagrams::new(boundary)),
        };
        Some(Box::new(Membership { kind, is_for_members: false, is_moved: false }))
    }

    /// Calls `bind` with the address that the socket should have when the program asks for `asked`.
    pub fn bind(
        &mut self,
        boundary: &Boundary,
        fd: BorrowedFd<'_>,
        asked: SocketAddr,
        bind: impl FnOnce(SocketAddr) -> io::Result<()>,
    ) -> io::Result<()> {
        let (port, is_udp) = (asked.port(), matches!(self.kind, Kind::Datagrams(_)));
        let address = match boundary {
            Boundary::Job(job) => {
                let is_elsewhere = || port != 0 && !job.is_own_port(port) && !job.is_foreign_port(port);
                if is_udp && job.is_private() && is_elsewhere() {
                    return Err(needs_public("a UDP port outside the instance's --ports"));
                }
                asked
            }
            // A UDP client may have to reach other machines, so it filters its datagrams instead.
            Boundary::Run(_) if is_udp && port == 0 => asked,
            // Only a wildcard serves both families, and the nodes' addresses are IPv4.
            Boundary::Run(_)
                if asked.is_ipv6()
                    && asked.ip().is_unspecified()
                    && sockopt::ipv6_v6only(fd) == Ok(false) =>
            {
                (Ipv4Addr::LOCALHOST.to_ipv6_mapped(), port).into()
            }
            Boundary::Run(_) => on_loopback(asked),
        };
        bind(address)?;
        self.is_moved = address != asked;
        if let Kind::Datagrams(datagrams) = &mut self.kind {
            datagrams.set_role(boundary, fd, address, self.is_for_members)?;
        }
        Ok(())
    }

    pub fn listen(&mut self, boundary: &Boundary, fd: BorrowedFd<'_>, backlog: i32) -> io::Result<()> {
        let is_run = matches!(boundary, Boundary::Run(_));
        if matches!(self.kind, Kind::Stream(_)) {
            let address = inet(Some(net::getsockname(fd)?))?;
            // The kernel would choose the wildcard.
            if is_run && address.port() == 0 {
                self.bind(boundary, fd, address, |address| retry(|| net::bind(fd, &address)))?;
            }
            if self.is_for_members || !is_run {
                // In a local run, members must know of the gate before they can connect. In a job, `listen` may choose the port.
                if address.port() == 0 && !is_run {
                    retry(|| net::listen(fd, backlog))?;
                }
                self.kind = Kind::Listener(Gate::new(boundary, fd)?);
            }
        }
        retry(|| net::listen(fd, backlog))
    }

    pub fn gate(&self) -> Option<&Gate> {
        if let Kind::Listener(gate) = &self.kind { Some(gate) } else { None }
    }

    pub fn gate_mut(&mut self) -> Option<&mut Gate> {
        if let Kind::Listener(gate) = &mut self.kind { Some(gate) } else { None }
    }

    pub fn datagrams(&mut self) -> Option<&mut Datagrams> {
        if let Kind::Datagrams(datagrams) = &mut self.kind { Some(datagrams) } else { None }
    }

    /// Takes the result of connecting the socket to `to`.
    pub fn note_connect(
        &mut self,
        boundary: &Boundary,
        fd: BorrowedFd<'_>,
        to: SocketAddr,
        result: Result<(), Errno>,
    ) -> io::Result<()> {
        match (&mut self.kind, result) {
            (Kind::Datagrams(datagrams), Ok(())) => datagrams.peer = Some(to),
            (Kind::Stream(stream), Ok(())) => stream.send_proof(fd)?,
            (Kind::Stream(stream), Err(Errno::INPROGRESS | Errno::INTR)) => {
                *stream = boundary.proof_for(Transport::Tcp, to).map_or(Stream::Plain, Stream::Owes);
            }
            (_, Err(Errno::INVAL | Errno::NETUNREACH)) => self.refuse_other_machines(to)?,
            _ => {}
        }
        Ok(())
    }

    /// Explains why the kernel has refused to reach `to`, if that's the boundary's doing.
    fn refuse_other_machines(&self, to: SocketAddr) -> io::Result<()> {
        if self.is_moved && !to.ip().to_canonical().is_loopback() {
            return Err(needs_public("reaching another machine from a listening port"));
        }
        Ok(())
    }

    pub fn owes_proof(&self) -> bool {
        matches!(self.kind, Kind::Stream(Stream::Owes(_)))
    }

    /// See [`Stream::send_proof`].
    pub fn send_proof(&mut self, fd: BorrowedFd<'_>) -> io::Result<()> {
        if let Kind::Stream(stream) = &mut self.kind { stream.send_proof(fd) } else { Ok(()) }
    }

    pub fn send(&mut self, admission: &mut Admission, fd: BorrowedFd<'_>, data: &[u8]) -> io::Result<usize> {
        match &mut self.kind {
            Kind::Stream(stream) => stream.send(fd, data),
            Kind::Datagrams(datagrams) if let Some(peer) = datagrams.peer => {
                datagrams.send_to(admission, fd, data, peer)
            }
            _ => retry(|| net::send(fd, data, SendFlags::NOSIGNAL)),
        }
    }

    pub fn send_to(
        &mut self,
        admission: &mut Admission,
        fd: BorrowedFd<'_>,
        data: &[u8],
        to: SocketAddr,
    ) -> io::Result<usize> {
        let Kind::Datagrams(datagrams) = &mut self.kind else { return self.send(admission, fd, data) };
        let sent = datagrams.send_to(admission, fd, data, to);
        if let Err(error) = &sent
            && matches!(Errno::from_io_error(error), Some(Errno::INVAL | Errno::NETUNREACH))
        {
            self.refuse_other_machines(to)?;
        }
        sent
    }

    /// Succeeds if the program can accept or receive from a socket that the kernel calls readable.
    pub fn find_admitted(&mut self, admission: &mut Admission, fd: BorrowedFd<'_>) -> io::Result<()> {
        match &mut self.kind {
            Kind::Listener(gate) => gate.find_member(admission, fd),
            Kind::Datagrams(datagrams) if datagrams.is_selective() => {
                datagrams.receive(admission, fd, &mut [], RecvFlags::PEEK).map(drop)
            }
            _ => Ok(()),
        }
    }
}
