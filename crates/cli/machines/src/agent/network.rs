//! The agent's side of a testbed's network: its address and ports, and probes of the other machines.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::time::Duration;

use crossbeam_channel::Sender;
use splay_drivers::system::addresses;

use super::Input;
use crate::messages::Listening;

/// The default ports of splayd, which a firewall must allow.
const PORTS: Range<u16> = 22_000..32_000;

/// A testbed takes whole blocks of ports, and listens on the first port of each. So testbeds on one machine stay apart, also those
/// of different users.
const BLOCK_PORTS: u16 = 500;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_DATAGRAMS: u32 = 10;

/// Reserves ports, answers probes with `nonce`, and accepts the connections of the splayd.
pub fn listen(network: Option<&str>, seats: u32, nonce: u64, inputs: Sender<Input>) -> io::Result<Listening> {
    let ip = match network {
        Some(text) => {
            addresses::in_network(text.parse().map_err(io::Error::other)?).map_err(io::Error::other)?
        }
        None => addresses::usual(),
    };
    let (blocks, datagrams) = reserve_ports(seats)?;
    let first_port = datagrams.local_addr()?.port();
    let last_port = first_port + blocks.len() as u16 * BLOCK_PORTS - 1;
    // A prober notices an answer that fails.
    std::thread::spawn(move || {
        blocks[0].incoming().flatten().for_each(|mut stream| drop(stream.write_all(&nonce.to_be_bytes())));
    });
    std::thread::spawn(move || {
        let mut question = [0; 8];
        while let Ok((_, sender)) = datagrams.recv_from(&mut question) {
            if question == (!nonce).to_be_bytes() {
                let _ = datagrams.send_to(&nonce.to_be_bytes(), sender);
            }
        }
    });
    let tunnel = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let tunnel_port = tunnel.local_addr()?.port();
    std::thread::spawn(move || {
        tunnel.incoming().flatten().all(|stream| inputs.send(Input::Connection(stream)).is_ok())
    });
    Ok(Listening { address: SocketAddr::new(ip, first_port), last_port, tunnel_port })
}

/// Takes the highest free blocks, because permanent splayds begin with the lowest ports.
fn reserve_ports(seats: u32) -> io::Result<(Vec<TcpListener>, UdpSocket)> {
    let firsts: Vec<u16> = PORTS.step_by(BLOCK_PORTS.into()).collect();
    // Instances may use several ports, and other programs may use some.
    let count = (2 * seats as usize).div_ceil(BLOCK_PORTS.into()).min(firsts.len());
    let take = |firsts: &[u16]| {
        let blocks: Option<_> =
            firsts.iter().map(|port| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).ok()).collect();
        Some((blocks?, UdpSocket::bind((Ipv4Addr::UNSPECIFIED, firsts[0])).ok()?))
    };
    firsts.windows(count).rev().find_map(take).ok_or_else(|| {
        io::Error::other(format!(
            "too few ports from {} to {} are free for {seats} seats",
            PORTS.start,
            PORTS.end - 1
        ))
    })
}

/// Tries all addresses at once. Returns the index of each that fails, with the reason.
pub fn probe_all(addresses: &[(SocketAddr, u64)]) -> Vec<(usize, String)> {
    std::thread::scope(|scope| {
        let probes: Vec<_> =
            addresses.iter().map(|&(address, nonce)| scope.spawn(move || probe(address, nonce))).collect();
        let outcomes = probes.into_iter().map(|probe| probe.join().expect("a probe does not panic"));
        outcomes.enumerate().filter_map(|(index, outcome)| Some((index, outcome.err()?))).collect()
    })
}

fn probe(address: SocketAddr, nonce: u64) -> Result<(), String> {
    let check = |protocol: &str, answer: io::Result<[u8; 8]>| match answer {
        Ok(answer) if answer == nonce.to_be_bytes() => Ok(()),
        Ok(_) => Err(format!("{protocol}: another machine answers at this address")),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(format!("{protocol}: no answer")),
        Err(error) => Err(format!("{protocol}: {error}")),
    };
    check("TCP", ask_by_tcp(address))?;
    check("UDP", ask_by_udp(address, nonce))
}

fn ask_by_tcp(address: SocketAddr) -> io::Result<[u8; 8]> {
    let (mut stream, mut answer) = (TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?, [0; 8]);
    stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
    stream.read_exact(&mut answer).map(|()| answer)
}

fn ask_by_udp(address: SocketAddr, nonce: u64) -> io::Result<[u8; 8]> {
    let (socket, mut answer) = (UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?, [0; 8]);
    socket.connect(address)?;
    socket.set_read_timeout(Some(PROBE_TIMEOUT / MAX_DATAGRAMS))?;
    for _ in 0..MAX_DATAGRAMS {
        socket.send(&(!nonce).to_be_bytes())?;
        match socket.recv(&mut answer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            received => return received.map(|_| answer),
        }
    }
    Err(io::ErrorKind::WouldBlock.into())
}
