//! The seam between an application and the world: a Lua program gets time, randomness, sockets and names only
//! through [`Driver`]. There are two kinds: [`crate::real::RealDriver`] (the machine's clock and sockets) and
//! the simulator's (virtual clock, in-memory network).
//!
//! Sockets are non-blocking. An operation is tried at once; `ErrorKind::WouldBlock` means "try again after a
//! [`Wake`]". Errors carry the operating system's code (`io::Error::from_raw_os_error`) in every driver, so
//! that Lua programs see the same texts.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr};
use std::os::fd::RawFd;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use splay_model::drops::Drops;
pub use splay_tcp_model::Nanos;
pub use splay_tcp_model::byte_queue::ByteQueue;
pub use splay_tcp_model::packet_size::datagram_size;
pub use splay_tcp_model::shared_bytes::{Copies, SharedBytes};
pub use splay_tcp_model::tcp::{HEADER_BYTES, SEGMENT_BYTES, Window};

use crate::disk::SimulatedDisk;
pub use trigger::Trigger;

mod local;
mod step;
mod trigger;

pub use local::{KnownMarks, LocalNetwork, Mark};
pub use step::{CallEvent, Cause, FileChange, Step};

/// A limit forbids the operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("restricted")]
pub struct Restricted;

/// A socket inside one driver. Never reused while open; may be reused after `close`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SocketId(pub u32);

/// The instance that owns a socket or a query: its index in the worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Owner(pub u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Transport {
    Tcp,
    Udp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    V4,
    V6,
}

/// The largest datagram that leaves room for a proof, which those between a private run's or job's instances need.
pub const MAX_PRIVATE_DATAGRAM_BYTES: usize = 65_491;

pub(crate) fn oversized_datagram() -> io::Error {
    io::Error::other("a datagram of more than 65,491 bytes needs --public")
}

/// Address of a peer that has none, as on a Unix socket.
pub const UNNAMED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// Mode in which readiness of a socket is reported. The first [`Driver::watch`] chooses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchMode {
    /// Reports that a socket became readable or writable (edge-triggered), for sockets on which a thread
    /// sometimes waits. A report follows every `WouldBlock`.
    Edge,
    /// Reports as long as a socket is readable (level-triggered, reading only), for servers that always want
    /// the next datagram or connection.
    Readable,
}

/// Position and rates of an owner, for a driver that emulates a network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OwnerLimits {
    /// Position of the instance in its job; 0: none.
    pub position: u32,
    /// Payload bytes sent a second; 0: no limit.
    pub send_bytes_per_second: u64,
    /// Payload bytes received a second; 0: no limit.
    pub receive_bytes_per_second: u64,
}

/// Owners that run next, by the reason.
#[derive(Debug, Default)]
pub struct Coming {
    pub timers: Vec<Owner>,
    pub receivers: Vec<(Owner, Trigger)>,
}

/// Readiness of a socket at one instant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Readiness {
    /// A read, accept or receive would not block.
    pub readable: bool,
    /// A write would not block, or a connection attempt has ended.
    pub writable: bool,
}

/// One socket option with its value, in the units of LuaSocket's manual.
#[derive(Debug, Clone, PartialEq)]
pub enum SocketOption {
    /// `keepalive`
    KeepAlive(bool),
    /// `reuseaddr`
    ReuseAddr(bool),
    /// `reuseport`
    ReusePort(bool),
    /// `tcp-nodelay`
    NoDelay(bool),
    /// `linger`: `None` is off, otherwise seconds
    Linger(Option<u16>),
    /// `broadcast`
    Broadcast(bool),
    /// `dontroute`
    DontRoute(bool),
    /// `ipv6-v6only`
    V6Only(bool),
    /// `recv-buffer-size`, bytes
    ReceiveBuffer(usize),
    /// `send-buffer-size`, bytes
    SendBuffer(usize),
    /// `ip-multicast-if`
    MulticastInterface(IpAddr),
    /// `ip-multicast-ttl` / `ipv6-unicast-hops`-like hop counts
    MulticastTtl(u32),
    /// `ip-multicast-loop` / `ipv6-multicast-loop`
    MulticastLoop(bool),
    /// [`Driver::take_refusal`] reports closed ports. Programs cannot set it.
    Refusals(bool),
    /// `ipv6-unicast-hops`
    UnicastHops(u32),
    /// `ipv6-multicast-hops`
    MulticastHops(u32),
    /// `ip-add-membership` / `ipv6-add-membership`: group, interface address (v4) or index (v6)
    AddMembership(IpAddr, Option<IpAddr>, u32),
    /// `ip-drop-membership` / `ipv6-drop-membership`
    DropMembership(IpAddr, Option<IpAddr>, u32),
}

/// Option that [`Driver::option`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionName {
    /// `keepalive`
    KeepAlive,
    /// `reuseaddr`
    ReuseAddr,
    /// `reuseport`
    ReusePort,
    /// `tcp-nodelay`
    NoDelay,
    /// `linger`
    Linger,
    /// `broadcast`
    Broadcast,
    /// `dontroute`
    DontRoute,
    /// `ipv6-v6only`
    V6Only,
    /// `recv-buffer-size`
    ReceiveBuffer,
    /// `send-buffer-size`
    SendBuffer,
    /// `ip-multicast-ttl`
    MulticastTtl,
    /// `ip-multicast-loop`
    MulticastLoop,
    /// `ipv6-unicast-hops`
    UnicastHops,
    /// `ipv6-multicast-hops`
    MulticastHops,
    /// `error`: the pending error is returned as `Err`
    Error,
}

/// Query to the name service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Query {
    /// Addresses of a host name, in the resolver's order.
    Addresses(String),
    /// Name (and aliases) of an address.
    Name(IpAddr),
}

/// Answer of the name service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolved {
    /// Canonical name.
    pub name: String,
    /// Other names.
    pub aliases: Vec<String>,
    /// Addresses in the resolver's order, without repetition.
    pub addresses: Vec<IpAddr>,
}

/// Event for which an instance may wait.
#[derive(Debug, Clone, PartialEq)]
pub enum Wake {
    /// A watched socket is readable or writable. A failed socket is both.
    Socket {
        owner: Owner,
        socket: SocketId,
        /// A read, accept or receive is worth trying.
        readable: bool,
        /// A write, or `connect_result`, is worth trying.
        writable: bool,
    },
    /// Answer to a [`Driver::resolve`]. `Err` is LuaSocket's text, for example `host or service not provided,
    /// or not known`.
    Resolved {
        owner: Owner,
        /// Number given to [`Driver::resolve`].
        query: u64,
        answer: Result<Resolved, String>,
    },
    /// The work given to [`Driver::work`] has ended.
    Worked {
        owner: Owner,
        /// Number given to [`Driver::work`].
        query: u64,
    },
    /// A rate limit has delayed an owner, or dropped one of its datagrams.
    Limit {
        owner: Owner,
        /// Name of the limit: a field of [`splay_model::Limits`].
        limit: &'static str,
        allowed: u64,
        /// Value that the waiting data would reach.
        reached: u64,
    },
    /// Another OS thread woke the worker to handle its commands.
    External,
}

/// Time, randomness, network and names for the instances of one worker.
///
/// Implementations are single-threaded; a worker owns exactly one.
pub trait Driver {
    /// Monotonic time since the driver was made.
    fn now(&self) -> Duration;
    /// Time since 1970-01-01T00:00:00Z.
    fn wall(&self) -> Duration;
    /// Fills `out` with unpredictable bytes (the simulator: from its seed).
    fn fill_random(&mut self, out: &mut [u8]);
    /// Name of the (possibly simulated) host of an owner.
    fn host_name(&self, owner: Owner) -> String;
    /// Whether time is virtual. All that a program can observe then follows from the driver's seed and the
    /// program.
    fn is_virtual(&self) -> bool {
        false
    }

    /// The mean one-way delay that the network is configured to add between two nodes of the job, given their positions. Faults
    /// and queues don't count.
    fn latency(&mut self, _from: u32, _to: u32) -> Duration {
        Duration::ZERO
    }

    /// The network, if its packets never leave the worker.
    fn local_network(&mut self) -> Option<&mut dyn LocalNetwork> {
        None
    }

    /// The simulated disk of an owner; `None`: its files are those of the machine.
    fn disk(&self, _owner: Owner) -> Option<Rc<SimulatedDisk>> {
        None
    }

    /// As [`Driver::disk`], if the owner has asked for it before.
    fn used_disk(&self, owner: Owner) -> Option<Rc<SimulatedDisk>> {
        self.disk(owner)
    }

    /// Adds the receivers of the next datagrams, each once, and prefetches the sockets of all coming owners.
    fn prefetch(&mut self, _coming: &mut Coming) {}

    /// Announces a step that uses no socket. Called only after `Worker::follow_steps` of the runtime.
    fn announce(&mut self, _owner: Owner, _step: Step<'_>) {}

    /// Like [`Driver::announce`], for the remote call of the thread with this number. It counts as no step.
    fn announce_call(&mut self, _owner: Owner, _thread: u64, _event: CallEvent) {}

    /// The cause of the running code, if the driver follows steps. The scheduler keeps it for threads that run later.
    fn cause(&mut self) -> Option<&mut Cause> {
        None
    }

    /// Tells that the program goes on with the last read of a connection, apart from its last `unused` bytes. The write that has
    /// brought the byte before these becomes the cause.
    fn use_received(&mut self, _socket: SocketId, _unused: usize) {}

    /// CPU time of this OS thread, or the best approximation.
    fn processor_time(&self) -> Duration {
        self.now()
    }

    /// Registers an owner before it opens anything.
    fn register_owner(&mut self, _owner: Owner, _tenant: &OwnerLimits) {}

    /// Whether sent data is still in the driver, so that it must be polled even if its owner has ended.
    fn has_unsent_data(&self) -> bool {
        false
    }

    /// Returns the packets that were dropped since the last call.
    fn take_drops(&mut self) -> Drops {
        Drops::default()
    }

    /// Reasons to distrust the results of this run.
    fn warnings(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Whether the instances belong to a run or a job that keeps outsiders out.
    fn is_private(&self) -> bool {
        false
    }

    /// Fails if no datagram may be sent to this address.
    fn check_recipient(&self, _to: SocketAddr) -> io::Result<()> {
        Ok(())
    }

    /// Whether a private run or job has dropped an outsider's connection or datagram.
    fn has_ignored_outsiders(&self) -> bool {
        false
    }

    /// Declares that a socket carries remote calls or messages, which even a local run only accepts from its own instances. Call it
    /// before binding a UDP socket, or before a TCP socket listens.
    fn keep_to_members(&mut self, _socket: SocketId) {}

    /// Marks an owner's processor as busy until a time. In virtual time its sockets become ready no sooner.
    /// On a real network, a socket in mode [`WatchMode::Readable`] is reported only once meanwhile.
    fn pause(&mut self, _owner: Owner, _until: Duration) {}

    /// Accepts the owner's further calls, but sends their packets only at the matching [`Driver::release_packets`]. Only
    /// drivers with virtual time need it.
    fn hold_packets(&mut self, _owner: Owner) {}

    /// Sends the packets between the oldest [`Driver::hold_packets`] and the next one.
    fn release_packets(&mut self, _owner: Owner) {}

    /// The driver itself, if its host may inspect it.
    fn inspect(&self) -> Option<&dyn std::any::Any> {
        None
    }

    /// As [`Driver::inspect`], to change it.
    fn inspect_mut(&mut self) -> Option<&mut dyn std::any::Any> {
        None
    }

    /// Creates a socket owned by `owner`.
    fn open(&mut self, owner: Owner, transport: Transport, family: Family) -> io::Result<SocketId>;
    /// Binds to a local address; port 0 chooses one.
    fn bind(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()>;
    /// Makes a TCP socket listen.
    fn listen(&mut self, socket: SocketId, backlog: u32) -> io::Result<()>;
    /// Starts connecting (TCP) or fixes the peer (UDP). TCP: `WouldBlock` means in progress:
    /// wait until writable, then call [`Driver::connect_result`].
    fn connect(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()>;
    /// Result of a connection attempt; `WouldBlock` while it is in progress.
    fn connect_result(&mut self, socket: SocketId) -> io::Result<()>;
    /// Removes the peer of a UDP socket.
    fn disconnect(&mut self, socket: SocketId) -> io::Result<()>;
    /// Accepts a connection; it belongs to the listener's owner.
    fn accept(&mut self, socket: SocketId) -> io::Result<(SocketId, SocketAddr)>;
    /// Creates a socket of the file system. Its accepted connections have the address [`UNNAMED`]. Some drivers have no
    /// file system.
    fn open_unix(&mut self, _owner: Owner, _transport: Transport) -> io::Result<SocketId> {
        Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT))
    }
    /// Binds a socket of the file system to a path, which must not exist yet.
    fn bind_unix(&mut self, _socket: SocketId, _path: &Path) -> io::Result<()> {
        Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT))
    }
    /// Connects a socket of the file system to the one at a path: at once, or with the error `EAGAIN` if the listener's
    /// queue is full.
    fn connect_unix(&mut self, _socket: SocketId, _path: &Path) -> io::Result<()> {
        Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT))
    }
    /// Sends a datagram to the socket at a path.
    fn send_to_unix(&mut self, _socket: SocketId, _data: &[u8], _path: &Path) -> io::Result<usize> {
        Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT))
    }
    /// Receives a datagram, with the path of its sender if that has one.
    fn recv_from_unix(
        &mut self,
        _socket: SocketId,
        _buffer: &mut [u8],
    ) -> io::Result<(usize, Option<PathBuf>)> {
        Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT))
    }
    /// Paths of a socket of the file system and of its peer.
    fn unix_paths(&self, _socket: SocketId) -> io::Result<[Option<PathBuf>; 2]> {
        Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT))
    }
    /// Sends on a connected socket; returns the bytes taken.
    fn send(&mut self, socket: SocketId, data: &[u8]) -> io::Result<usize>;
    /// Receives from a connected socket; 0 is the end of a stream.
    fn recv(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<usize>;
    /// Like [`Driver::send`] on a stream. A simulated network keeps references to the bytes instead of copying them.
    fn send_shared(&mut self, socket: SocketId, data: &ByteQueue) -> io::Result<usize> {
        self.send(socket, data.first())
    }
    /// Like [`Driver::recv`] on a stream, but appends the bytes to a queue. A simulated network only takes the length of
    /// `scratch` as its limit, and copies nothing.
    fn recv_shared(
        &mut self,
        socket: SocketId,
        scratch: &mut [u8],
        into: &mut ByteQueue,
    ) -> io::Result<usize> {
        self.recv(socket, scratch).inspect(|count| into.push(scratch[..*count].into()))
    }
    /// Announces that the reader of a stream needs no [`Wake`] until this many bytes can be received, or the stream ends; 0 takes
    /// that back. A simulated network then spends fewer events on them, and opens the window as if they were read at once.
    fn expect(&mut self, _socket: SocketId, _bytes: usize) {}
    /// The bytes that have arrived since [`Driver::expect`], and wait to be received.
    fn expected_so_far(&self, _socket: SocketId) -> usize {
        0
    }
    /// Whether the peer's machine is known to have all bytes that were sent on a stream.
    fn is_acknowledged(&self, socket: SocketId) -> bool;
    /// Sends a datagram.
    fn send_to(&mut self, socket: SocketId, data: &[u8], address: SocketAddr) -> io::Result<usize>;
    /// The same for a sender that can't wait: if the socket has no room, the driver keeps the datagram and sends it later.
    fn post_to(&mut self, socket: SocketId, data: &[u8], address: SocketAddr) -> io::Result<usize> {
        self.send_to(socket, data, address)
    }
    /// Receives a datagram; a longer one is cut.
    fn recv_from(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)>;
    /// Returns an address whose closed port has refused a datagram of this socket, once for each datagram. The socket is
    /// readable until then. Needs [`SocketOption::Refusals`].
    fn take_refusal(&mut self, _socket: SocketId) -> Option<SocketAddr> {
        None
    }
    /// Ends one or both directions of a stream.
    fn shutdown(&mut self, socket: SocketId, how: Shutdown) -> io::Result<()>;
    /// Closes the socket. Unknown ids are ignored.
    fn close(&mut self, socket: SocketId);
    /// Closes all sockets of an owner, and drops its queries.
    fn close_all(&mut self, owner: Owner);
    fn local_address(&self, socket: SocketId) -> io::Result<SocketAddr>;
    fn peer_address(&self, socket: SocketId) -> io::Result<SocketAddr>;
    fn set_option(&mut self, socket: SocketId, option: &SocketOption) -> io::Result<()>;
    fn option(&mut self, socket: SocketId, name: OptionName) -> io::Result<SocketOption>;
    /// The operating system's descriptor, if there is one.
    fn descriptor(&self, socket: SocketId) -> Option<RawFd>;
    /// Readiness of the socket now: for reading (accepting) and for writing (a finished connect).
    fn readiness(&mut self, socket: SocketId) -> io::Result<Readiness>;
    /// Starts to report readiness. Repeated calls with the same mode cost nothing.
    fn watch(&mut self, socket: SocketId, mode: WatchMode) -> io::Result<()>;

    /// Starts a query; a [`Wake::Resolved`] brings the answer. Never blocks.
    fn resolve(&mut self, owner: Owner, query: u64, question: Query);

    /// Runs blocking work on an OS thread of its own; a [`Wake::Worked`] reports its end. In virtual time the
    /// error is `Unsupported`.
    fn work(&mut self, _owner: Owner, _query: u64, _work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Waits for wakes until `until`, in the time of [`Driver::now`], and appends them to `wakes`. `None`
    /// waits without limit, and a time in the past only polls. A virtual clock moves only here.
    fn poll(&mut self, until: Option<Duration>, wakes: &mut Vec<Wake>) -> io::Result<()>;
}
