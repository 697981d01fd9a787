//! Keeps a job away from the services of the machine that hosts it.
//!
//! A service on a loopback or link-local address trusts whoever is on the machine, but a testbed's users have no account there.
//! Their instances may use the very same addresses, though, so the port decides. A job may reach its own nodes, the ports that
//! any splayd or job has [claimed](crate::system::port_claims), whoever has sent it a datagram, and what the operator allows.
//!
//! A service that listens on all addresses is the same service at the machine's other addresses, where a job would also bypass
//! the firewall. So it's closed there too. One that is bound to such an address is meant for the network, and stays open.
//!
//! The rules hold for a whole process, because jobd hosts one job, and traffic threads have no driver.

mod local_service;
mod socket_tables;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use rustc_hash::{FxHashMap, FxHashSet};

pub use local_service::LocalService;
use socket_tables::{Binding, SocketTables};

use crate::driver::{Restricted, Transport};
use crate::real::perimeter::Perimeter;
use crate::system::port_claims::{PortClaims, Purpose};

/// Asking the kernel about each datagram would take as long as sending it.
const VERDICT_LIFETIME: Duration = Duration::from_secs(1);

/// Most addresses in each table. One machine can hardly have more sockets.
const MAX_ADDRESSES: usize = 100_000;

static JOB_MACHINE: OnceLock<JobMachine> = OnceLock::new();

/// The rules of this process; `None` outside jobd.
#[inline]
pub fn job_machine() -> Option<&'static JobMachine> {
    JOB_MACHINE.get()
}

/// Fails if this process hosts a job that may not contact the address.
#[inline]
pub fn check_destination(transport: Transport, to: SocketAddr) -> io::Result<()> {
    job_machine().map_or(Ok(()), |machine| machine.check_destination(transport, to))
}

/// Lets the job of this process answer the sender of a datagram.
#[inline]
pub(super) fn note_sender(from: SocketAddr) {
    if let Some(machine) = job_machine() {
        machine.note_sender(from);
    }
}

/// What the rules need to know about the machine. It has to be opened before the process is confined.
#[derive(Debug)]
pub struct Machine {
    list_addresses: fn() -> io::Result<Vec<IpAddr>>,
    claims: PortClaims,
    tables: Mutex<SocketTables>,
}

impl Machine {
    pub fn open() -> io::Result<Machine> {
        Ok(Machine {
            list_addresses: || Ok(if_addrs::get_if_addrs()?.iter().map(if_addrs::Interface::ip).collect()),
            claims: PortClaims::open()?,
            tables: Mutex::new(SocketTables::open()?),
        })
    }

    /// Applies the rules to all sockets that this process opens for instances. Only the first call counts.
    pub fn host(self, perimeter: Arc<Perimeter>, allowed: Vec<LocalService>) {
        let _ = JOB_MACHINE.set(JobMachine { machine: self, perimeter, allowed, known: Mutex::default() });
    }

    fn binding(&self, transport: Transport, port: u16) -> io::Result<Binding> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner).binding(transport, port)
    }
}

/// A machine as one job may use it.
#[derive(Debug)]
pub struct JobMachine {
    machine: Machine,
    perimeter: Arc<Perimeter>,
    allowed: Vec<LocalService>,
    known: Mutex<KnownSockets>,
}

#[derive(Debug, Default)]
struct KnownSockets {
    /// The machine's addresses, and when they were listed. It can get another at any time.
    addresses: Option<(Vec<IpAddr>, Instant)>,
    /// Sockets that have sent a datagram to the job.
    senders: FxHashSet<SocketAddr>,
    /// Destinations of datagrams that were allowed, and when.
    allowed_at: FxHashMap<SocketAddr, Instant>,
    /// The number of this process's UDP sockets on each port outside its seats.
    own: FxHashMap<u16, u32>,
}

/// Lets jobs reach a UDP port, until it's dropped.
pub(super) struct JobPort {
    host: &'static JobMachine,
    port: u16,
}

impl Drop for JobPort {
    fn drop(&mut self) {
        let mut known = self.host.known();
        let sockets = known.own.get_mut(&self.port).expect("each value has counted itself");
        *sockets -= 1;
        if *sockets == 0 {
            known.own.remove(&self.port);
            self.host.machine.claims.release(Purpose::JobSocket, &(self.port..=self.port));
        }
    }
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

/// The kernel takes the unspecified address for the machine itself.
fn is_loopback(ip: IpAddr) -> bool {
    ip.is_loopback() || ip.is_unspecified()
}

fn refusal(service: &dyn std::fmt::Display) -> io::Error {
    io::Error::other(format!(
        "{Restricted}: {service} is local to this machine (see splayd's `local_services`, or --local-service)"
    ))
}

impl JobMachine {
    fn known(&self) -> MutexGuard<'_, KnownSockets> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the machine has this address. Only datagrams rely on an earlier list.
    fn is_here(&self, transport: Transport, ip: IpAddr) -> io::Result<bool> {
        if is_loopback(ip) {
            return Ok(true);
        }
        let mut known = self.known();
        if let Some((addresses, listed_at)) = &known.addresses
            && transport == Transport::Udp
            && listed_at.elapsed() < VERDICT_LIFETIME
        {
            return Ok(addresses.contains(&ip));
        }
        let (addresses, _) = known.addresses.insert(((self.machine.list_addresses)()?, Instant::now()));
        Ok(addresses.contains(&ip))
    }

    /// Returns the canonical form of an address to which the rules apply.
    #[inline]
    fn local(&self, transport: Transport, address: SocketAddr) -> io::Result<Option<SocketAddr>> {
        let ip = address.ip().to_canonical();
        if self.perimeter.has_node_at(address) || !is_link_local(ip) && !self.is_here(transport, ip)? {
            return Ok(None);
        }
        Ok(Some(SocketAddr::new(ip, address.port())))
    }

    fn check_destination(&self, transport: Transport, to: SocketAddr) -> io::Result<()> {
        let Some(to) = self.local(transport, to)? else { return Ok(()) };
        if transport == Transport::Udp {
            let known = self.known();
            let is_recent = |at: &Instant| at.elapsed() < VERDICT_LIFETIME;
            if known.senders.contains(&to) || known.allowed_at.get(&to).is_some_and(is_recent) {
                return Ok(());
            }
        }
        if !self.is_open(transport, to)? {
            return Err(refusal(&to));
        }
        if transport == Transport::Udp {
            let allowed_at = &mut self.known().allowed_at;
            if allowed_at.len() >= MAX_ADDRESSES {
                allowed_at.clear();
            }
            allowed_at.insert(to, Instant::now());
        }
        Ok(())
    }

    fn is_open(&self, transport: Transport, to: SocketAddr) -> io::Result<bool> {
        let ip = to.ip();
        let is_here = self.is_here(transport, ip)?;
        if self.allowed.iter().any(|service| service.covers(to, is_here))
            || is_here && self.belongs_to_a_job(transport, to.port())?
        {
            return Ok(true);
        }
        // A testbed may run on link-local addresses, which are ordinary addresses of its machines then.
        if is_loopback(ip) || is_link_local(ip) && !self.perimeter.has_host_at(ip) {
            return Ok(false);
        }
        Ok(!is_here || self.machine.binding(transport, to.port())? != Binding::AllAddresses)
    }

    /// False for a UDP port of this machine that no job has claimed.
    pub(super) fn may_be_job_socket(&self, to: SocketAddr) -> bool {
        self.is_here(Transport::Udp, to.ip().to_canonical()).is_ok_and(|is_here| !is_here)
            || self.belongs_to_a_job(Transport::Udp, to.port()).is_ok_and(|is_job| is_job)
    }

    fn belongs_to_a_job(&self, transport: Transport, port: u16) -> io::Result<bool> {
        let is_claimed =
            |purpose| self.machine.claims.of_others(purpose, &(port..=port)).map(|by| by.is_some());
        Ok(is_claimed(Purpose::Seat)?
            || transport == Transport::Udp
                && (self.known().own.contains_key(&port) || is_claimed(Purpose::JobSocket)?))
    }

    fn note_sender(&self, from: SocketAddr) {
        // After an error here, the answer gets the same check as any other datagram.
        let Ok(Some(from)) = self.local(Transport::Udp, from) else { return };
        let senders = &mut self.known().senders;
        if senders.len() >= MAX_ADDRESSES {
            senders.clear();
        }
        senders.insert(from);
    }

    /// Claims a UDP port that the program has chosen, before it's bound. Sharing a service's port would open that service.
    pub(super) fn claim_chosen_port(&'static self, port: u16) -> io::Result<Option<JobPort>> {
        if self.perimeter.is_own_port(port) {
            return Ok(None);
        }
        if self.machine.claims.of_other_instances(&(port..=port))?.is_some() {
            return Err(io::Error::other(Restricted));
        }
        // In this order, because jobs claim a port before they bind it.
        if self.machine.binding(Transport::Udp, port)? != Binding::Unbound
            && !self.belongs_to_a_job(Transport::Udp, port)?
            && !self.allowed.contains(&LocalService::Port(port))
        {
            return Err(refusal(&format_args!("port {port}")));
        }
        self.claim_port(port).map(Some)
    }

    pub(super) fn claim_port(&'static self, port: u16) -> io::Result<JobPort> {
        let mut known = self.known();
        self.machine.claims.share(Purpose::JobSocket, &(port..=port))?;
        *known.own.entry(port).or_default() += 1;
        Ok(JobPort { host: self, port })
    }
}

#[cfg(test)]
mod tests;
