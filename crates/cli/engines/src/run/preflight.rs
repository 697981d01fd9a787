//! Checks before the start whether this machine can host the run: file descriptors and ports.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;
use std::time::Duration;

use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, ipproto, socket_with, sockopt};
use splay_common::failure::{Failure, ReservedPorts};
use splay_drivers::system::port_claims::{PortClaims, Purpose};

use crate::run::reservation::{Reservation, Reservations};

/// File descriptors of the command itself: terminal, results, and two for each worker.
const OWN_DESCRIPTORS: u64 = 64;

/// The search for free ports continues at multiples of this number: programs may also use ports near those of
/// their instances.
const PORT_STEP: u32 = 100;

/// Raises the soft limit of file descriptors to the hard one. Fails if it is below one for each instance.
/// Returns the new limit (`None`: unlimited).
pub fn raise_descriptor_limit(instances: u32) -> Result<Option<u64>, Failure> {
    let now = splay_drivers::real::raise_descriptor_limit();
    let needed = u64::from(instances) + OWN_DESCRIPTORS;
    match now {
        Some(limit) if limit < needed => Err(Failure::Descriptors { instances, needed, limit }),
        _ => Ok(now),
    }
}

/// Checks that each instance can bind its port for TCP and UDP, and reserves the ports for `command`.
pub fn reserve(first_port: u16, instances: u32, command: &str) -> Result<Reservation, Failure> {
    let reservations = Reservations::open();
    let ports = block(first_port, instances);
    refuse_reserved(&reservations, &ports)?;
    check_each(first_port, instances, check)?;
    reservations.take(&ports, command)
}

/// Fails if another command has reserved one of these ports.
pub fn refuse_reserved(reservations: &Reservations, ports: &RangeInclusive<u16>) -> Result<(), Failure> {
    if let Some(reserved) = reservations.holder(ports) {
        return Err(reserved_by(ports, reserved.clone()));
    }
    let Some(claims) = open_claims()? else { return Ok(()) };
    refuse_claimed(ports, claims.of_other_instances(ports))
}

/// Keeps splayds and the runs of other users off the instances' ports, as long as the result lives.
pub fn claim(first_port: u16, count: u32) -> Result<Option<PortClaims>, Failure> {
    let Some(claims) = open_claims()? else { return Ok(None) };
    let ports = block(first_port, count);
    refuse_claimed(&ports, claims.take(Purpose::LocalRun, &ports)).map(|()| Some(claims))
}

/// Without `/proc`, there are no claims.
fn open_claims() -> Result<Option<PortClaims>, Failure> {
    match PortClaims::open() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        claims => claims.map(Some).map_err(Failure::system("claim the instances' ports")),
    }
}

fn refuse_claimed(
    wanted: &RangeInclusive<u16>,
    claimed: io::Result<Option<RangeInclusive<u16>>>,
) -> Result<(), Failure> {
    match claimed.map_err(Failure::system("look for the ports of other instances"))? {
        Some(ports) => {
            Err(reserved_by(wanted, ReservedPorts { ports, holder: "a splayd or another run".into() }))
        }
        None => Ok(()),
    }
}

fn reserved_by(wanted: &RangeInclusive<u16>, reserved: ReservedPorts) -> Failure {
    Failure::PortsReserved { wanted: format!("{} to {}", wanted.start(), wanted.end()), reserved }
}

/// The ports of this many instances.
fn block(first_port: u16, instances: u32) -> RangeInclusive<u16> {
    let last = u32::from(first_port) + instances.max(1) - 1;
    first_port..=u16::try_from(last).expect("lists checked the range")
}

fn check_each(
    first_port: u16,
    instances: u32,
    check: impl Fn(u16, SocketType) -> rustix::io::Result<()>,
) -> Result<(), Failure> {
    for instance in 1..=instances {
        let port = u16::try_from(u32::from(first_port) + instance - 1).expect("lists checked the range");
        for (transport, kind) in [("tcp", SocketType::STREAM), ("udp", SocketType::DGRAM)] {
            check(port, kind).map_err(|error| match error {
                rustix::io::Errno::ADDRINUSE => Failure::PortTaken { port, transport, instance },
                error => Failure::Port { port, transport, instance, source: io::Error::from(error) },
            })?;
        }
    }
    Ok(())
}

/// Finds and reserves free ports for this many instances: at `first_port`, or at the next multiple of a
/// hundred. If there are none, the error names the first port in use.
pub fn reserve_free(first_port: u16, instances: u32, command: &str) -> Result<(u16, Reservation), Failure> {
    let reservations = Reservations::open();
    let from = free_ports(first_port, instances, &reservations)?;
    Ok((from, reservations.take(&block(from, instances), command)?))
}

fn free_ports(first_port: u16, instances: u32, reservations: &Reservations) -> Result<u16, Failure> {
    let mut from = first_port;
    let mut first_failure = None;
    loop {
        let ports = block(from, instances);
        let free = refuse_reserved(reservations, &ports).and_then(|()| check_each(from, instances, try_bind));
        let (next, failure) = match free {
            Ok(()) => return Ok(from),
            Err(failure @ Failure::PortTaken { port, .. }) => (port, failure),
            Err(Failure::PortsReserved { wanted, reserved }) => {
                (*reserved.ports.end(), Failure::PortsReserved { wanted, reserved })
            }
            Err(failure) => return Err(failure),
        };
        let next = (u32::from(next) / PORT_STEP + 1) * PORT_STEP;
        if next + instances > u32::from(u16::MAX) {
            return Err(first_failure.unwrap_or(failure));
        }
        first_failure.get_or_insert(failure);
        from = u16::try_from(next).expect("below the largest port");
    }
}

/// Binds a port and releases it. Tries several times, because the check of another command may hold the port
/// for a moment.
fn check(port: u16, kind: SocketType) -> rustix::io::Result<()> {
    let mut result = try_bind(port, kind);
    for _ in 0..3 {
        if result != Err(rustix::io::Errno::ADDRINUSE) {
            break;
        }
        std::thread::sleep(Duration::from_millis(3));
        result = try_bind(port, kind);
    }
    result
}

fn try_bind(port: u16, kind: SocketType) -> rustix::io::Result<()> {
    let protocol = if kind == SocketType::STREAM { Some(ipproto::TCP) } else { None };
    let socket = socket_with(AddressFamily::INET, kind, SocketFlags::CLOEXEC, protocol)?;
    if kind == SocketType::STREAM {
        // Connections of an earlier run in TIME_WAIT do not block the port.
        sockopt::set_socket_reuseaddr(&socket, true)?;
    }
    bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_and_a_splayd_avoid_each_others_ports() {
        let splayd = PortClaims::open().unwrap();
        splayd.share(Purpose::Seat, &(18_302..=18_302)).unwrap();
        assert!(matches!(claim(18_300, 5), Err(Failure::PortsReserved { .. })));
        let (first, _reservation) = reserve_free(18_300, 5, "test").unwrap();
        assert!(first >= 18_400, "{first}");
        let _run = claim(first, 5).unwrap();
        assert!(splayd.take(Purpose::Seat, &(first + 4..=first + 4)).unwrap().is_some());
    }

    #[test]
    fn a_taken_port_is_named() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let error = check_each(port - 1, 2, check).unwrap_err();
        assert!(
            matches!(error, Failure::PortTaken { port: taken, transport: "tcp", instance: 2 } if taken == port)
                || matches!(error, Failure::PortTaken { instance: 1, .. }),
            "{error}"
        );
        // Another program may have the same port for TCP, which is checked first.
        let named = (0..20).any(|_| {
            let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
            let port = socket.local_addr().unwrap().port();
            let error = check_each(port, 1, check).unwrap_err();
            matches!(error, Failure::PortTaken { port: taken, transport: "udp", instance: 1 } if taken == port)
        });
        assert!(named);
    }

    #[test]
    fn without_a_wish_the_next_free_ports_are_taken() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (found, kept) = reserve_free(port.saturating_sub(2), 3, "a test").unwrap();
        assert!(found > port, "{found} after {port}");
        let (next, _kept) = reserve_free(found, 3, "a test").unwrap();
        assert!(next > found + 2, "{next} after {found}");
        let error = reserve(found + 2, 2, "a test").unwrap_err();
        assert!(error.to_string().contains("choose other ports with --first-port"), "{error}");
        assert_eq!(error.status(), 5);
        drop(kept);
        reserve(found, 3, "a test").unwrap();
    }

    #[test]
    fn too_many_instances_are_refused() {
        match raise_descriptor_limit(u32::MAX) {
            Err(Failure::Descriptors { needed, .. }) => assert_eq!(needed, u64::from(u32::MAX) + 64),
            Ok(limit) => assert!(limit.is_none_or(|limit| limit > u64::from(u32::MAX))),
            Err(other) => panic!("{other}"),
        }
    }
}
