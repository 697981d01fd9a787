//! Applies the [`Perimeter`] of a job, and the rules of its [machine](super::machine), to the addresses that one socket uses.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::sync::Arc;

use rustix::io::Errno;
use rustix::net;

use super::machine::{JobPort, check_destination, job_machine};
use super::{inet, retry};
use crate::driver::Restricted;
use crate::driver::{Family, Transport};
use crate::real::perimeter::Perimeter;

/// Option of Linux 6.3 that narrows the ephemeral ports of one socket (`man 7 ip`).
const IP_LOCAL_PORT_RANGE: libc::c_int = 51;

/// See the module.
pub(super) struct Guard {
    perimeter: Arc<Perimeter>,
    transport: Transport,
    family: Family,
    is_bound: bool,
    /// The port of a UDP socket outside the job's seats.
    claim: Option<JobPort>,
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
        Guard { perimeter, transport, family, is_bound: false, claim: None }
    }

    pub fn bind(&mut self, fd: BorrowedFd<'_>, address: SocketAddr) -> io::Result<()> {
        let (address, port) = (self.perimeter.local_address(address), address.port());
        if self.perimeter.is_foreign_port(port) {
            return Err(io::Error::other(Restricted));
        }
        let machine = if self.transport == Transport::Udp { job_machine() } else { None };
        let chosen = match machine {
            Some(machine) if port != 0 => machine.claim_chosen_port(port)?,
            _ => None,
        };
        match self.perimeter.ephemeral_ports().filter(|_| port == 0) {
            Some(ports) => bind_any(fd, address, ports)?,
            None => retry(|| net::bind(fd, &address))?,
        }
        self.is_bound = true;
        self.claim = match machine {
            Some(machine) if port == 0 => {
                Some(machine.claim_port(inet(Some(net::getsockname(fd)?))?.port())?)
            }
            _ => chosen,
        };
        Ok(())
    }

    /// Checks a destination. Binds a UDP socket before the kernel would, so that its port is claimed and outside the machine's range.
    pub fn prepare_to_reach(&mut self, fd: BorrowedFd<'_>, to: SocketAddr) -> io::Result<()> {
        check_destination(self.transport, to)?;
        if self.is_bound || self.transport == Transport::Tcp {
            return Ok(());
        }
        match self.family {
            Family::V4 => self.bind(fd, (Ipv4Addr::UNSPECIFIED, 0).into()),
            Family::V6 => self.bind(fd, (Ipv6Addr::UNSPECIFIED, 0).into()),
        }
    }
}
