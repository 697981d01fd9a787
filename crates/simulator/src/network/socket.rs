//! A simulated socket: its state, its options, and whether it is readable or writable.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};

use splay_drivers::driver::{Family, Mark, OptionName, Owner, SocketId, SocketOption, Transport, WatchMode};
use splay_tcp_model::packet_size::{DEFAULT_BUFFER_BYTES, buffered_size};
use splay_tcp_model::tcp;

use super::addresses;
use super::connections::ConnectionEnd;
use super::endpoints::Endpoints;
use super::ideal::IdealEnd;
use crate::time::Time;

pub(super) fn error(code: i32) -> io::Error {
    io::Error::from_raw_os_error(code)
}

/// A socket and the generation of its number. Events can outlive their socket, whose number is then reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SocketRef {
    pub(super) id: SocketId,
    pub(super) generation: u32,
}

#[derive(Debug)]
#[repr(align(64))]
pub(super) struct Socket {
    pub(super) generation: u32,
    pub(super) owner: Owner,
    /// The owner's address, if it has one.
    pub(super) home: Option<IpAddr>,
    pub(super) family: Family,
    pub(super) local: Option<SocketAddr>,
    /// Its local address is bound in the port table.
    pub(super) claimed: bool,
    pub(super) watch: Option<WatchMode>,
    pub(super) report: PendingReadiness,
    /// A connection attempt has failed: reading returns the end.
    pub(super) failed: bool,
    /// Error that the next operation returns.
    pub(super) pending: Option<i32>,
    pub(super) options: SocketOptions,
    pub(super) state: SocketState,
}

// A simulation has millions of sockets, and each packet reads two.
const _: () = assert!(size_of::<Socket>() <= 128);

/// Readiness of a socket that `poll` has not reported yet.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PendingReadiness {
    pub(super) queued: bool,
    pub(super) readable: bool,
    pub(super) writable: bool,
}

impl PendingReadiness {
    /// Adds readiness. Returns true if the socket must be queued for a report.
    #[inline]
    pub(super) fn add(&mut self, readable: bool, writable: bool) -> bool {
        self.readable |= readable;
        self.writable |= writable;
        !std::mem::replace(&mut self.queued, true)
    }
}

#[derive(Debug)]
pub(super) enum SocketState {
    /// TCP, neither listening nor connected.
    Fresh,
    Connecting {
        peer: Box<SocketAddr>,
        /// `None`: the connection is an ideal one.
        end: Option<ConnectionEnd>,
    },
    Listening(Box<Listener>),
    Stream(Box<Stream>),
    Datagrams(Datagrams),
}

#[derive(Debug)]
pub(super) struct Listener {
    /// Connections that may wait to be accepted.
    pub(super) backlog: usize,
    pub(super) waiting: VecDeque<SocketId>,
    /// Arrival of the last of them.
    pub(super) last_arrival: Time,
    /// Clients on its own host whose handshakes are in flight. They have their places in the backlog, because Linux
    /// completes such a handshake within the call.
    pub(super) local_handshakes: usize,
}

impl Listener {
    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= self.backlog
    }
}

/// One end of a connection, as its program sees it.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) peer_address: SocketAddr,
    pub(super) carrier: Carrier,
    /// Bytes that wait to be read.
    pub(super) unread: usize,
    /// Bytes that can be sent.
    pub(super) room: usize,
    /// The connection exists, and no call of `connect` has reported that yet.
    pub(super) unconfirmed: bool,
    /// The peer sends no more.
    pub(super) ended: bool,
    /// The connection was reset: nothing can be sent.
    pub(super) reset: bool,
    pub(super) read_closed: bool,
    pub(super) write_closed: bool,
    /// A send has left no room: report when there is some.
    pub(super) blocked: bool,
}

/// The model that has the bytes of a stream.
#[derive(Debug)]
pub(super) enum Carrier {
    Linux(ConnectionEnd),
    Ideal(IdealEnd),
}

impl Stream {
    pub(super) fn new(peer_address: SocketAddr, carrier: Carrier, room: usize) -> Stream {
        Stream {
            peer_address,
            carrier,
            unread: 0,
            room,
            unconfirmed: false,
            ended: false,
            reset: false,
            read_closed: false,
            write_closed: false,
            blocked: false,
        }
    }

    /// Whether closing resets the connection, because unread bytes are lost or the program asked for it.
    pub(super) fn breaks_off(&self, options: &SocketOptions) -> bool {
        self.unread > 0 || options.linger == Some(0)
    }

    /// Whether the connection has ended: it was reset, or both directions are closed.
    pub(super) fn over(&self) -> bool {
        self.reset || (self.ended && self.write_closed)
    }

    pub(super) fn linux(&self) -> Option<ConnectionEnd> {
        match self.carrier {
            Carrier::Linux(end) => Some(end),
            Carrier::Ideal(_) => None,
        }
    }

    pub(super) fn ideal(&self) -> Option<&IdealEnd> {
        match &self.carrier {
            Carrier::Linux(_) => None,
            Carrier::Ideal(end) => Some(end),
        }
    }
}

/// The state of a UDP socket. Most sockets of a large simulation have neither part most of the time.
#[derive(Debug, Default)]
pub(super) struct Datagrams {
    pub(super) inbox: Inbox,
    peers: Option<Box<Peers>>,
}

#[derive(Debug, Default)]
pub(super) struct Peers {
    pub(super) connected: Option<SocketAddr>,
    pub(super) groups: BTreeSet<IpAddr>,
    /// Addresses whose closed ports have refused datagrams, if the option asks for them.
    pub(super) refusals: VecDeque<SocketAddr>,
}

impl Datagrams {
    /// The address that it is connected to.
    #[inline]
    pub(super) fn peer(&self) -> Option<SocketAddr> {
        self.peers.as_ref()?.connected
    }

    pub(super) fn is_member(&self, group: IpAddr) -> bool {
        self.peers.as_ref().is_some_and(|peers| peers.groups.contains(&group))
    }

    pub(super) fn peers(&mut self) -> &mut Peers {
        self.peers.get_or_insert_default()
    }

    pub(super) fn take_refusal(&mut self) -> Option<SocketAddr> {
        self.peers.as_mut()?.refusals.pop_front()
    }
}

/// A datagram that waits to be read.
#[derive(Debug)]
pub(super) struct ReceivedDatagram {
    pub(super) from: SocketAddr,
    pub(super) mark: Option<Mark>,
    pub(super) bytes: Box<[u8]>,
}

/// Datagrams that wait to be read.
#[derive(Debug, Default)]
pub(super) struct Inbox(pub(super) Option<Box<Waiting>>);

#[derive(Debug)]
pub(super) struct Waiting {
    since: Time,
    /// The inbox may exceed its limit until this time, because its program seems to be reading a burst.
    grace_until: Option<Time>,
    pub(super) first: ReceivedDatagram,
    pub(super) others: VecDeque<ReceivedDatagram>,
    /// Bytes of the receive buffer in use.
    pub(super) cost: usize,
}

impl Inbox {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |waiting| 1 + waiting.others.len())
    }

    /// Adds a datagram, unless the inbox would exceed `limit`. One datagram always has room.
    #[inline]
    pub(super) fn push(&mut self, arrived: ReceivedDatagram, limit: usize, now: Time) -> bool {
        let cost = buffered_size(arrived.bytes.len());
        match &mut self.0 {
            None => {
                self.0 = Some(Box::new(Waiting {
                    first: arrived,
                    others: VecDeque::new(),
                    cost,
                    since: now,
                    grace_until: None,
                }))
            }
            Some(waiting) if waiting.cost + cost > limit => return false,
            Some(waiting) => {
                waiting.cost += cost;
                waiting.others.push_back(arrived);
            }
        }
        true
    }

    /// The time at which it was last empty; `None`: it is empty.
    #[inline]
    pub(super) fn waits_since(&self) -> Option<Time> {
        self.0.as_ref().map(|waiting| waiting.since)
    }

    /// Whether a datagram of this length would exceed `limit`.
    pub(super) fn lacks_room(&self, length: usize, limit: usize) -> bool {
        self.0.as_ref().is_some_and(|waiting| waiting.cost + buffered_size(length) > limit)
    }

    #[inline]
    pub(super) fn grace_until(&self) -> Option<Time> {
        self.0.as_ref()?.grace_until
    }

    pub(super) fn set_grace_until(&mut self, until: Time) {
        if let Some(waiting) = &mut self.0 {
            waiting.grace_until = Some(until);
        }
    }

    /// Drops the newest datagrams until the others fit into `limit`, and returns their number.
    pub(super) fn end_grace(&mut self, limit: usize) -> usize {
        let Some(waiting) = &mut self.0 else { return 0 };
        waiting.grace_until = None;
        let before = waiting.others.len();
        while waiting.cost > limit
            && let Some(newest) = waiting.others.pop_back()
        {
            waiting.cost -= buffered_size(newest.bytes.len());
        }
        before - waiting.others.len()
    }

    /// The oldest datagram.
    #[inline]
    pub(super) fn next(&self) -> Option<&ReceivedDatagram> {
        self.0.as_ref().map(|waiting| &waiting.first)
    }

    /// Removes the oldest datagram.
    #[inline]
    pub(super) fn drop_next(&mut self) {
        let Some(waiting) = &mut self.0 else { return };
        waiting.cost -= buffered_size(waiting.first.bytes.len());
        match waiting.others.pop_front() {
            Some(next) => waiting.first = next,
            None => self.0 = None,
        }
    }
}

impl Socket {
    /// Returns the source address of a packet to `to`.
    #[inline]
    pub(super) fn source_for(&self, to: IpAddr) -> IpAddr {
        if to.is_loopback() {
            return match to {
                IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
                IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
            };
        }
        self.home.filter(|home| home.is_ipv4() == to.is_ipv4()).unwrap_or(to)
    }

    /// Returns source and destination of a datagram between the addresses of two instances, the usual case,
    /// which needs no further checks.
    #[inline]
    pub(super) fn plain_ends(&self, to: SocketAddr) -> Option<Endpoints> {
        let (SocketAddr::V4(to), Some(SocketAddr::V4(local)), Some(IpAddr::V4(home))) =
            (to, self.local, self.home)
        else {
            return None;
        };
        let is_plain = addresses::is_near(*to.ip())
            && to.port() != 0
            && self.pending.is_none()
            && matches!(self.state, SocketState::Datagrams(_));
        let ip = if local.ip().is_unspecified() { home } else { *local.ip() };
        is_plain.then(|| Endpoints::V4 { from: SocketAddrV4::new(ip, local.port()), to })
    }

    /// Its end of a connection of the Linux model.
    pub(super) fn connection(&self) -> Option<ConnectionEnd> {
        match &self.state {
            SocketState::Connecting { end, .. } => *end,
            SocketState::Stream(stream) => stream.linux(),
            _ => None,
        }
    }

    pub(super) fn transport(&self) -> Transport {
        match self.state {
            SocketState::Datagrams(_) => Transport::Udp,
            _ => Transport::Tcp,
        }
    }

    /// Whether the socket may send there: a broadcast needs an option.
    pub(super) fn may_reach(&self, to: SocketAddr) -> bool {
        self.options.broadcast || !matches!(to.ip(), IpAddr::V4(ip) if ip.is_broadcast())
    }

    pub(super) fn readable(&self) -> bool {
        self.pending.is_some()
            || match &self.state {
                SocketState::Fresh | SocketState::Connecting { .. } => false,
                SocketState::Listening(listener) => !listener.waiting.is_empty(),
                SocketState::Stream(stream) => {
                    stream.unread > 0 || stream.ended || stream.reset || stream.read_closed
                }
                SocketState::Datagrams(datagrams) => {
                    !datagrams.inbox.is_empty()
                        || datagrams.peers.as_ref().is_some_and(|peers| !peers.refusals.is_empty())
                }
            }
    }

    pub(super) fn writable(&self) -> bool {
        self.pending.is_some()
            || match &self.state {
                SocketState::Fresh | SocketState::Connecting { .. } | SocketState::Listening(_) => false,
                SocketState::Stream(stream) => stream.reset || stream.write_closed || stream.room > 0,
                SocketState::Datagrams(_) => true,
            }
    }

    /// Returns the pending error once.
    pub(super) fn check(&mut self) -> io::Result<()> {
        match self.pending.take() {
            Some(code) => Err(error(code)),
            None => Ok(()),
        }
    }
}

/// Options of a socket. Most are only stored.
#[derive(Debug, Clone)]
pub(super) struct SocketOptions {
    pub(super) keep_alive: bool,
    pub(super) reuse_address: bool,
    pub(super) reuse_port: bool,
    pub(super) no_delay: bool,
    pub(super) broadcast: bool,
    pub(super) dont_route: bool,
    pub(super) v6_only: bool,
    pub(super) refusals: bool,
    pub(super) multicast_loop: bool,
    pub(super) linger: Option<u16>,
    pub(super) multicast_ttl: u8,
    pub(super) unicast_hops: u8,
    pub(super) receive_buffer: u32,
    pub(super) send_buffer: u32,
    /// The program has set the size of the buffer.
    has_receive_buffer: bool,
    has_send_buffer: bool,
}

impl SocketOptions {
    pub(super) fn of_connection(&self) -> tcp::Options {
        tcp::Options {
            no_delay: self.no_delay,
            send_buffer_bytes: self.has_send_buffer.then_some(self.send_buffer),
            receive_buffer_bytes: self.has_receive_buffer.then_some(self.receive_buffer),
        }
    }
}

impl Default for SocketOptions {
    fn default() -> Self {
        SocketOptions {
            keep_alive: false,
            reuse_address: false,
            reuse_port: false,
            no_delay: false,
            broadcast: false,
            dont_route: false,
            v6_only: false,
            refusals: false,
            multicast_loop: true,
            linger: None,
            multicast_ttl: 1,
            unicast_hops: 64,
            receive_buffer: DEFAULT_BUFFER_BYTES,
            send_buffer: DEFAULT_BUFFER_BYTES,
            has_receive_buffer: false,
            has_send_buffer: false,
        }
    }
}

fn hops(count: u32) -> io::Result<u8> {
    u8::try_from(count).map_err(|_| error(libc::EINVAL))
}

impl Socket {
    pub(super) fn set_option(&mut self, option: &SocketOption) -> io::Result<()> {
        let is_v6 = self.family == Family::V6;
        let is_udp = self.transport() == Transport::Udp;
        let only_if = |fits: bool| if fits { Ok(()) } else { Err(error(libc::ENOPROTOOPT)) };
        let options = &mut self.options;
        match *option {
            SocketOption::KeepAlive(on) => options.keep_alive = on,
            SocketOption::ReuseAddr(on) => options.reuse_address = on,
            SocketOption::ReusePort(on) => options.reuse_port = on,
            SocketOption::NoDelay(on) => {
                only_if(!is_udp)?;
                options.no_delay = on;
            }
            SocketOption::Linger(seconds) => options.linger = seconds,
            SocketOption::Broadcast(on) => options.broadcast = on,
            SocketOption::DontRoute(on) => options.dont_route = on,
            SocketOption::V6Only(on) => {
                only_if(is_v6)?;
                if self.local.is_some() {
                    return Err(error(libc::EINVAL));
                }
                options.v6_only = on;
            }
            SocketOption::Refusals(on) => {
                only_if(is_udp)?;
                options.refusals = on;
            }
            SocketOption::ReceiveBuffer(bytes) => {
                (options.receive_buffer, options.has_receive_buffer) = (tcp::buffer_bytes(bytes), true)
            }
            SocketOption::SendBuffer(bytes) => {
                (options.send_buffer, options.has_send_buffer) = (tcp::buffer_bytes(bytes), true)
            }
            SocketOption::MulticastInterface(_) => {}
            SocketOption::MulticastTtl(count) => options.multicast_ttl = hops(count)?,
            SocketOption::MulticastLoop(on) => options.multicast_loop = on,
            SocketOption::UnicastHops(count) => {
                only_if(is_v6)?;
                options.unicast_hops = hops(count)?;
            }
            SocketOption::MulticastHops(count) => {
                only_if(is_v6)?;
                options.multicast_ttl = hops(count)?;
            }
            SocketOption::AddMembership(group, ..) => self.membership(group, true)?,
            SocketOption::DropMembership(group, ..) => self.membership(group, false)?,
        }
        Ok(())
    }

    fn membership(&mut self, group: IpAddr, joins: bool) -> io::Result<()> {
        let SocketState::Datagrams(datagrams) = &mut self.state else {
            return Err(error(libc::EPROTO));
        };
        if !group.is_multicast() {
            return Err(error(libc::EINVAL));
        }
        let groups = &mut datagrams.peers().groups;
        let changed = if joins { groups.insert(group) } else { groups.remove(&group) };
        match (changed, joins) {
            (true, _) => Ok(()),
            (false, true) => Err(error(libc::EADDRINUSE)),
            (false, false) => Err(error(libc::EADDRNOTAVAIL)),
        }
    }

    pub(super) fn option(&mut self, name: OptionName) -> io::Result<SocketOption> {
        let options = &self.options;
        Ok(match name {
            OptionName::KeepAlive => SocketOption::KeepAlive(options.keep_alive),
            OptionName::ReuseAddr => SocketOption::ReuseAddr(options.reuse_address),
            OptionName::ReusePort => SocketOption::ReusePort(options.reuse_port),
            OptionName::NoDelay if self.transport() == Transport::Udp => {
                return Err(error(libc::EOPNOTSUPP));
            }
            OptionName::NoDelay => SocketOption::NoDelay(options.no_delay),
            OptionName::Linger => SocketOption::Linger(options.linger),
            OptionName::Broadcast => SocketOption::Broadcast(options.broadcast),
            OptionName::DontRoute => SocketOption::DontRoute(options.dont_route),
            OptionName::V6Only if self.family == Family::V4 => return Err(error(libc::EOPNOTSUPP)),
            OptionName::V6Only => SocketOption::V6Only(options.v6_only),
            OptionName::ReceiveBuffer => SocketOption::ReceiveBuffer(options.receive_buffer as usize),
            OptionName::SendBuffer => SocketOption::SendBuffer(options.send_buffer as usize),
            OptionName::MulticastTtl => SocketOption::MulticastTtl(options.multicast_ttl.into()),
            OptionName::MulticastLoop => SocketOption::MulticastLoop(options.multicast_loop),
            OptionName::UnicastHops => SocketOption::UnicastHops(options.unicast_hops.into()),
            OptionName::MulticastHops => SocketOption::MulticastHops(options.multicast_ttl.into()),
            OptionName::Error => {
                self.check()?;
                SocketOption::KeepAlive(false)
            }
        })
    }
}
