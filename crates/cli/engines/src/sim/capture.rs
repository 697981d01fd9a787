//! Writes the capture of `--pcap` for Wireshark and tcpdump. The simulated network has no packet headers, so
//! this file creates them and splits writes into segments.
//!
//! The file is pcapng, with virtual times and an interface for each address.
//!
//! * The answer to a connection request appears when the connection is first used. A refused request has no
//!   answer in the capture. Retransmissions do not appear.
//! * Acknowledgements are rare, so a long stream seems to exceed its window.

use std::cell::RefCell;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use etherparse::err::packet::BuildWriteError;
use etherparse::{IpHeaders, PacketBuilder, PacketBuilderStep, TcpHeader};
use pcap_file::DataLink;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::pcapng::{PcapNgWriteError, PcapNgWriter};
use splay_common::failure::Failure;
use splay_simulator::EPOCH;
use splay_simulator::Time;
use splay_simulator::dissect::payload::address;
use splay_simulator::observer::{Observation, Observer};
use splay_simulator::recording::EntryKind;
use splay_tcp_model::tcp::SEGMENT_BYTES;

/// Initial values of Linux for the hop limit and the receive window.
const TIME_TO_LIVE: u8 = 64;
const WINDOW: u16 = 64_240;

/// The sending side of a connection.
#[derive(Debug, Clone, Copy, Default)]
struct Sender {
    /// Sequence number of the next byte.
    next: u32,
    /// It has sent its last segment.
    ended: bool,
    /// It has sent its first segment.
    connected: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flag {
    Syn,
    Push,
    Fin,
    Reset,
    Nothing,
}

pub struct Capture {
    path: PathBuf,
    writer: PcapNgWriter<BufWriter<File>>,
    /// Each host has an interface of its own.
    interfaces: HashMap<IpAddr, u32>,
    senders: HashMap<(SocketAddr, SocketAddr), Sender>,
    connections: u32,
    packet: Vec<u8>,
    failed: Option<PcapNgWriteError>,
}

impl Capture {
    pub fn create(path: &Path) -> Result<Rc<RefCell<Capture>>, Failure> {
        let wrong = |source| Failure::Write { path: path.to_owned(), source };
        let file = BufWriter::new(File::create(path).map_err(wrong)?);
        let writer = PcapNgWriter::new(file).map_err(|error| wrong(std::io::Error::other(error)))?;
        Ok(Rc::new(RefCell::new(Capture {
            path: path.to_owned(),
            writer,
            interfaces: HashMap::new(),
            senders: HashMap::new(),
            connections: 0,
            packet: Vec::new(),
            failed: None,
        })))
    }

    /// Returns the observer that fills a capture.
    pub fn observer(capture: &Rc<RefCell<Capture>>) -> Observer {
        let capture = capture.clone();
        Box::new(move |observation| {
            let mut capture = capture.borrow_mut();
            if capture.failed.is_none() {
                capture.failed = capture.observe(observation).err();
            }
        })
    }

    fn observe(&mut self, observation: Observation<'_>) -> Result<(), PcapNgWriteError> {
        let since = |at: Time| EPOCH + Duration::from_nanos(at);
        let (at, kind, parts) = match observation {
            Observation::Entry { at, kind, parts, .. } => (since(at), kind, parts),
            Observation::Closed { at, from, to, broken } => {
                let how = if broken { Flag::Reset } else { Flag::Fin };
                return self.end(since(at), from, to, how);
            }
            _ => return Ok(()),
        };
        let (what, ends, payload) = match (kind, parts) {
            (EntryKind::Datagram | EntryKind::Stream, [ends, payload]) => (&b""[..], ends, *payload),
            (EntryKind::Connection, [what, ends, _]) => (*what, ends, &b""[..]),
            _ => return Ok(()),
        };
        let (from, rest) = address(ends);
        let (Some(from), Some(to)) = (from, address(rest).0) else { return Ok(()) };
        match (kind, what) {
            (EntryKind::Datagram, _) => self.datagram(at, from, to, payload),
            (EntryKind::Stream, _) => self.write(at, from, to, payload),
            (_, b"c") => self.connect(at, from, to),
            _ => self.end(at, from, to, Flag::Fin),
        }
    }

    pub fn finish(&mut self) -> Result<(), Failure> {
        let failed = self.failed.take().map(std::io::Error::other);
        let flushed = self.writer.get_mut().flush();
        let result = failed.map_or(flushed, Err);
        result.map_err(|source| Failure::Write { path: self.path.clone(), source })
    }

    fn interface(&mut self, host: IpAddr) -> Result<u32, PcapNgWriteError> {
        if let Some(interface) = self.interfaces.get(&host) {
            return Ok(*interface);
        }
        self.writer.write_pcapng_block(InterfaceDescriptionBlock {
            linktype: DataLink::RAW,
            snaplen: 0,
            options: vec![
                InterfaceDescriptionOption::IfName(host.to_string().into()),
                InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO),
            ],
        })?;
        let interface = self.interfaces.len() as u32;
        self.interfaces.insert(host, interface);
        Ok(interface)
    }

    /// Adds a packet between two hosts. `fill` writes the part after the IP header.
    fn add(
        &mut self,
        at: Duration,
        (from, to): (SocketAddr, SocketAddr),
        fill: impl FnOnce(PacketBuilderStep<IpHeaders>, &mut Vec<u8>) -> Result<(), BuildWriteError>,
    ) -> Result<(), PcapNgWriteError> {
        self.packet.clear();
        fill(between(from, to), &mut self.packet).map_err(std::io::Error::other)?;
        let interface_id = self.interface(from.ip())?;
        let data = &self.packet[..];
        self.writer.write_pcapng_block(EnhancedPacketBlock {
            interface_id,
            timestamp: at,
            original_len: data.len() as u32,
            data: data.into(),
            options: Vec::new(),
        })?;
        Ok(())
    }

    fn datagram(
        &mut self,
        at: Duration,
        from: SocketAddr,
        to: SocketAddr,
        payload: &[u8],
    ) -> Result<(), PcapNgWriteError> {
        let (source, target) = (from.port(), to.port());
        self.add(at, (from, to), |packet, bytes| packet.udp(source, target).write(bytes, payload))
    }

    fn segment(
        &mut self,
        at: Duration,
        (from, to): (SocketAddr, SocketAddr),
        flag: Flag,
        payload: &[u8],
    ) -> Result<(), PcapNgWriteError> {
        let peer = self.senders.get(&(to, from)).copied().unwrap_or_default();
        let sender = self.senders.entry((from, to)).or_default();
        let mut header = TcpHeader::new(from.port(), to.port(), sender.next, WINDOW);
        header.syn = flag == Flag::Syn;
        header.psh = flag == Flag::Push;
        header.fin = flag == Flag::Fin;
        header.rst = flag == Flag::Reset;
        // All segments but the first acknowledge data of the other side.
        header.ack = peer.connected;
        header.acknowledgment_number = if peer.connected { peer.next } else { 0 };
        let counted = payload.len() as u32 + u32::from(matches!(flag, Flag::Syn | Flag::Fin));
        sender.next = sender.next.wrapping_add(counted);
        sender.connected |= flag == Flag::Syn;
        sender.ended |= matches!(flag, Flag::Fin | Flag::Reset);
        self.add(at, (from, to), |packet, bytes| packet.tcp_header(header).write(bytes, payload))
    }

    fn connect(&mut self, at: Duration, from: SocketAddr, to: SocketAddr) -> Result<(), PcapNgWriteError> {
        // Different sequence numbers distinguish connections between the same ports.
        self.connections += 1;
        let next = self.connections.wrapping_mul(0x9e37_79b9);
        self.senders.insert((from, to), Sender { next, ..Sender::default() });
        self.senders.insert((to, from), Sender { next: !next, ..Sender::default() });
        self.segment(at, (from, to), Flag::Syn, b"")
    }

    /// Adds the handshake of a connection before its first data: the simulator does not report the acceptance
    /// itself.
    fn establish(&mut self, at: Duration, from: SocketAddr, to: SocketAddr) -> Result<(), PcapNgWriteError> {
        let connected = |ends| self.senders.get(&ends).is_some_and(|sender| sender.connected);
        let (client, server) = match (connected((from, to)), connected((to, from))) {
            (true, false) => (from, to),
            (false, true) => (to, from),
            _ => return Ok(()),
        };
        self.segment(at, (server, client), Flag::Syn, b"")?;
        self.segment(at, (client, server), Flag::Nothing, b"")
    }

    fn write(
        &mut self,
        at: Duration,
        from: SocketAddr,
        to: SocketAddr,
        payload: &[u8],
    ) -> Result<(), PcapNgWriteError> {
        self.establish(at, from, to)?;
        for segment in payload.chunks(SEGMENT_BYTES) {
            self.segment(at, (from, to), Flag::Push, segment)?;
        }
        Ok(())
    }

    fn end(
        &mut self,
        at: Duration,
        from: SocketAddr,
        to: SocketAddr,
        how: Flag,
    ) -> Result<(), PcapNgWriteError> {
        self.establish(at, from, to)?;
        self.segment(at, (from, to), how, b"")?;
        if how == Flag::Reset || self.senders.get(&(to, from)).is_some_and(|peer| peer.ended) {
            self.senders.remove(&(from, to));
            self.senders.remove(&(to, from));
        }
        Ok(())
    }
}

/// Begins a packet between two hosts. Both addresses have the same family.
fn between(from: SocketAddr, to: SocketAddr) -> PacketBuilderStep<IpHeaders> {
    match (from.ip(), to.ip()) {
        (IpAddr::V4(from), IpAddr::V4(to)) => PacketBuilder::ipv4(from.octets(), to.octets(), TIME_TO_LIVE),
        (from, to) => {
            let wide = |ip: IpAddr| match ip {
                IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
                IpAddr::V6(ip) => ip.octets(),
            };
            PacketBuilder::ipv6(wide(from), wide(to), TIME_TO_LIVE)
        }
    }
}
