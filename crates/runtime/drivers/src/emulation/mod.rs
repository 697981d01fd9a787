//! A driver in front of another one. It applies rates, and the delays, losses and capacities of a topology,
//! to everything that instances send and receive, whichever library they use.
//!
//! * **Streams** wait: a write takes the bytes that may pass, and blocks until more may. Received data stays
//!   with the system, whose window slows the sender down.
//! * **Datagrams** are delayed. They are dropped if a queue is full, as in a router.
//! * The end that **dials** a connection to another instance emulates both directions, because the accepting
//!   end cannot tell whose port it sees. For the same reason the sender emulates datagrams to an instance's
//!   own ports, and the receiver emulates answers to other ports.
//!
//! On a testbed, a node's access link is the exception: its own splayd applies it (`way.rs`).
//!
//! Data in flight arrives even if its sender has ended: the sockets linger.
//!
//! This driver also applies faults between instances (`faults.rs`).
//!
//! Nothing is emulated between two ports that the system chose. An accepting end on another machine counts as
//! having the `tcp-nodelay` of the dialling end, and buffers that grow. A testbed sends its splayds the
//! parsed topology, so all machines emulate the same network, whatever their release.
//!
//! * An instance that moves to another splayd keeps its site. The others know its new address as soon as
//!   `job.nodes()` has it.
//! * Data that an instance sent before it ended is still delivered, unless the whole job is stopped. A closed
//!   UDP socket keeps its port for that time, but gives it to a new socket of its instance.

mod datagrams;
mod driver;
mod faults;
mod links;
mod listener;
mod rate_limit;
mod shares;
mod stream;
mod traffic;
mod transfer;
mod way;

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rustc_hash::FxHashMap;
use splay_model::drops::{DropCause, Drops};
use splay_model::faults::Fault;
use splay_tcp_model::Nanos;
use splay_tcp_model::tcp::{self, CONNECTION_TIMEOUT, Side};

use crate::driver::{Driver, Family, Owner, SocketId, SocketOption, Transport, Wake, WatchMode};
use datagrams::{DatagramPath, DatagramSocket};
use links::Tag;
use listener::Listener;
use rate_limit::{RateLimiter, RateWait};
use stream::{DialState, Directions, EmulatedStream, Surroundings};
use traffic::ConnectionKey;
pub use traffic::{EmulatedNetwork, JobTraffic};
use way::{Portion, Way};

/// Bytes read from the system at once: the largest datagram.
const SCRATCH_BYTES: usize = 64 << 10;

/// The receive buffer in front of an emulated downlink.
const BURST_BYTES: usize = 4 << 20;

/// Datagrams read from a socket before others have their turn.
const MAX_DATAGRAMS_PER_READ: usize = 256;

/// Longest time that a closed socket lingers with datagrams, or with bytes that its peer does not read.
const LINGER_TIMEOUT: Duration = Duration::from_secs(60);

/// Longest time that the end of a worker waits for lingering sockets.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// An instance whose traffic passes the emulation.
#[derive(Debug)]
struct EmulatedInstance {
    /// Position in the emulated network; 0: outside.
    position: u32,
    send: RateLimiter,
    receive: RateLimiter,
    /// Limits that were reported for it.
    reported_limits: Vec<&'static str>,
    /// The port that the system chose for its latest datagram to itself. The reply must not use its access link.
    looped_port: Option<u16>,
}

#[derive(Debug)]
enum SocketKind {
    /// A connection, or a future one, that has only rates.
    Plain,
    /// A connection to another instance that this end emulates.
    Stream(Box<EmulatedStream>),
    Datagram(Box<DatagramSocket>),
    /// A listener that accepts tunnels.
    Listener(Listener),
    /// A connection to such a listener, whose greeting is awaited until this time.
    Unidentified(Duration),
}

#[derive(Debug)]
struct EmulatedSocket {
    owner: Owner,
    family: Family,
    stamp: u64,
    tag: Tag,
    watch: Option<WatchMode>,
    timer: Option<Duration>,
    /// Time at which a blocked writer may try again.
    send_at: Option<Duration>,
    /// Time at which a blocked reader may try again.
    receive_at: Option<Duration>,
    /// The options that the program has set for a connection.
    options: tcp::Options,
    /// `None`: it is no accepted connection.
    accepted: Option<ConnectionKey>,
    /// The listener at which it will be offered to the program.
    listener: Option<SocketId>,
    /// The bytes that were read in search of a greeting.
    unread: Vec<u8>,
    /// The instance has closed the socket, which closes at this time in any case.
    lingers: Option<Duration>,
    kind: SocketKind,
}

/// Applies rates and an emulated network to the instances of one worker.
pub struct EmulatedDriver {
    inner: Box<dyn Driver>,
    traffic: Arc<JobTraffic>,
    /// Time of the traffic minus that of the inner driver.
    offset: Duration,
    instances: FxHashMap<Owner, EmulatedInstance>,
    sockets: Vec<Option<Box<EmulatedSocket>>>,
    paths: FxHashMap<((u32, u32), Portion), DatagramPath>,
    /// One of these paths has limited links.
    uses_links: bool,
    /// The number by which the links know this worker.
    worker: usize,
    drops: Drops,
    /// Active faults.
    faults: Rc<[Fault]>,
    timers: BinaryHeap<Reverse<(Duration, u32, u64)>>,
    stamps: u64,
    /// Readable UDP sockets and listeners in mode [`WatchMode::Readable`].
    readable: BTreeSet<SocketId>,
    lingering: usize,
    pending: Vec<Wake>,
    inner_wakes: Vec<Wake>,
    scratch: Vec<u8>,
}

fn code(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or(libc::EIO)
}

fn nanos(time: Duration) -> Nanos {
    Nanos::try_from(time.as_nanos()).unwrap_or(Nanos::MAX)
}

fn os(code: i32) -> io::Error {
    io::Error::from_raw_os_error(code)
}

fn would_block<T>() -> io::Result<T> {
    Err(os(libc::EAGAIN))
}

impl EmulatedDriver {
    /// Puts the emulation in front of `inner`. The workers of a job share the traffic.
    pub fn new(inner: Box<dyn Driver>, traffic: Arc<JobTraffic>) -> EmulatedDriver {
        let offset = traffic.elapsed().saturating_sub(inner.now());
        EmulatedDriver {
            inner,
            uses_links: false,
            worker: traffic.emulation().map_or(0, |network| network.links().add_worker()),
            drops: Drops::default(),
            traffic,
            offset,
            instances: FxHashMap::default(),
            sockets: Vec::new(),
            paths: FxHashMap::default(),
            faults: Rc::new([]),
            timers: BinaryHeap::new(),
            stamps: 0,
            readable: BTreeSet::new(),
            lingering: 0,
            pending: Vec::new(),
            inner_wakes: Vec::new(),
            scratch: vec![0; SCRATCH_BYTES],
        }
    }

    /// Time of the shared traffic.
    fn time(&self) -> Duration {
        self.inner.now() + self.offset
    }

    fn entry(&mut self, socket: SocketId) -> Option<&mut EmulatedSocket> {
        self.sockets.get_mut(socket.0 as usize)?.as_deref_mut().filter(|entry| entry.lingers.is_none())
    }

    fn take(&mut self, socket: SocketId) -> Option<Box<EmulatedSocket>> {
        self.sockets.get_mut(socket.0 as usize)?.take()
    }

    fn put(&mut self, socket: SocketId, entry: Box<EmulatedSocket>) {
        let index = socket.0 as usize;
        if self.sockets.len() <= index {
            self.sockets.resize_with(index + 1, || None);
        }
        self.sockets[index] = Some(entry);
        self.schedule(socket);
    }

    fn insert(&mut self, socket: SocketId, owner: Owner, transport: Transport, family: Family) {
        let Some(instance) = self.instances.get(&owner) else { return };
        let kind = match transport {
            Transport::Tcp => SocketKind::Plain,
            Transport::Udp => {
                let watches_inbox = instance.position > 0 || !instance.receive.is_open(&self.traffic);
                if self.traffic.emulation().is_some_and(|network| network.has_own_links(instance.position)) {
                    // Bursts reach the real socket before the downlink has spread them out. A smaller buffer works too.
                    let _ = self.inner.set_option(socket, &SocketOption::ReceiveBuffer(BURST_BYTES));
                }
                SocketKind::Datagram(Box::new(DatagramSocket { watches_inbox, ..DatagramSocket::default() }))
            }
        };
        self.stamps += 1;
        let entry = EmulatedSocket {
            owner,
            family,
            stamp: self.stamps,
            watch: None,
            timer: None,
            send_at: None,
            receive_at: None,
            options: tcp::Options::default(),
            tag: Tag::new(self.worker, socket),
            accepted: None,
            listener: None,
            unread: Vec::new(),
            lingers: None,
            kind,
        };
        self.put(socket, Box::new(entry));
    }

    /// Schedules the next event of a socket.
    fn schedule(&mut self, socket: SocketId) {
        let Some(entry) = self.sockets[socket.0 as usize].as_mut() else { return };
        let own = match &entry.kind {
            SocketKind::Plain | SocketKind::Listener(_) => None,
            SocketKind::Unidentified(deadline) => Some(*deadline),
            SocketKind::Stream(stream) => stream.next(),
            SocketKind::Datagram(datagrams) => datagrams.next(),
        };
        let next = [own, entry.send_at, entry.receive_at, entry.lingers].into_iter().flatten().min();
        if let Some(next) = next.filter(|next| entry.timer.is_none_or(|timer| *next < timer)) {
            entry.timer = Some(next);
            self.timers.push(Reverse((next, socket.0, entry.stamp)));
        }
    }

    /// Reports a limit that blocks an instance, the first time.
    fn report_limit(&mut self, owner: Owner, held: &RateWait, bytes: usize) {
        let Some(instance) = self.instances.get_mut(&owner) else { return };
        if !instance.reported_limits.contains(&held.limit) {
            instance.reported_limits.push(held.limit);
            let (limit, allowed, reached) = (held.limit, held.rate, held.rate + bytes as u64);
            self.pending.push(Wake::Limit { owner, limit, allowed, reached });
        }
    }

    fn path_between(&mut self, ends: (u32, u32), portion: Portion) -> &mut DatagramPath {
        let network = self.traffic.emulation().expect("only a network has positions");
        let path =
            self.paths.entry((ends, portion)).or_insert_with(|| DatagramPath::new(network, ends, portion));
        self.uses_links |= !path.way.stages.is_empty();
        path
    }

    /// Makes the end of a connection that belongs to the instance `here`.
    fn new_stream(
        &mut self,
        side: Side,
        (here, there): (u32, u32),
        peer: SocketAddr,
        options: tcp::Options,
        now: Duration,
    ) -> SocketKind {
        let server = if side == Side::Server { here } else { there };
        let is_tunnel = self.traffic.emulation().is_some_and(|network| network.has_own_links(server));
        let [forth, back] =
            if is_tunnel { [Portion::BeforeDownlink, Portion::Downlink] } else { [Portion::Whole; 2] };
        let random = self.path_between((here, there), forth).stream();
        let ways = Side::BOTH.map(|from| {
            let (ends, portion) = if from == side { ((here, there), forth) } else { ((there, here), back) };
            let of_datagrams = self.path_between(ends, portion).way.clone();
            let network = self.traffic.emulation().filter(|_| of_datagrams.is_multipath);
            let Some(network) = network else { return of_datagrams };
            self.uses_links = true;
            Rc::new(Way::new(network, ends, portion, random.state()))
        });
        let mut stream = EmulatedStream::new(now, peer, Directions { ways, random }, options);
        if is_tunnel {
            stream.use_tunnel(side);
            self.uses_links = true;
        }
        SocketKind::Stream(Box::new(stream))
    }

    fn position(&self, owner: Owner) -> u32 {
        self.instances.get(&owner).map_or(0, |instance| instance.position)
    }

    /// The positions of an instance and of the one at an address, which may be the same.
    fn peer_of(&self, owner: Owner, address: SocketAddr) -> Option<(u32, u32)> {
        let here = self.instances.get(&owner)?.position;
        let there = self.traffic.emulation().filter(|_| here > 0)?.position_of(address, here)?;
        Some((here, there))
    }

    /// Reports the readable sockets in mode [`WatchMode::Readable`].
    fn report_readable(&mut self, now: Duration) {
        let (sockets, pending) = (&self.sockets, &mut self.pending);
        self.readable.retain(|socket| {
            let entry = sockets.get(socket.0 as usize).and_then(Option::as_deref);
            let Some(EmulatedSocket { owner, lingers: None, kind, .. }) = entry else {
                return false;
            };
            let readable = match kind {
                SocketKind::Datagram(datagrams) => datagrams.readable(now),
                SocketKind::Listener(listener) => !listener.ready.is_empty(),
                _ => false,
            };
            if readable {
                let (owner, socket) = (*owner, *socket);
                pending.push(Wake::Socket { owner, socket, readable, writable: false });
            }
            readable
        });
    }

    // ---- timers -------------------------------------------------------------------------

    fn run_timers(&mut self, now: Duration) {
        self.run_links(now);
        while let Some(&Reverse((at, socket, stamp))) = self.timers.peek() {
            if at > now {
                return;
            }
            self.timers.pop();
            let Some(Some(entry)) = self.sockets.get_mut(socket as usize) else { continue };
            if entry.stamp == stamp && entry.timer == Some(at) {
                entry.timer = None;
                self.run_due_work(SocketId(socket), now);
            }
        }
    }

    /// Calls a function with the emulated connection of a socket, and then does the work that follows from that. Returns
    /// `None` if the socket has no such connection.
    fn with_stream<T>(
        &mut self,
        socket: SocketId,
        call: impl FnOnce(&mut EmulatedStream, &mut Surroundings<'_>) -> T,
    ) -> Option<T> {
        let now = self.time();
        self.run_links(now);
        let EmulatedSocket { kind: SocketKind::Stream(stream), tag, .. } =
            self.sockets.get_mut(socket.0 as usize)?.as_deref_mut()?
        else {
            return None;
        };
        let (system, network) = (&mut *self.inner, self.traffic.emulation()?);
        let (faults, scratch) = (&self.faults, &mut self.scratch);
        let around = &mut Surroundings { system, socket, tag, network, faults, scratch, now };
        // Earlier events must not see the call.
        stream.advance(around);
        let result = call(stream, around);
        self.run_due_work(socket, now);
        Some(result)
    }

    /// Does the work that is due on a socket.
    fn run_due_work(&mut self, socket: SocketId, now: Duration) {
        let Some(mut entry) = self.take(socket) else { return };
        let mut readable = entry.receive_at.take_if(|at| *at <= now).is_some();
        let mut writable = entry.send_at.take_if(|at| *at <= now).is_some();
        let mut gone = entry.lingers.is_some_and(|at| at <= now);
        let lingers = entry.lingers.is_some();
        self.identify(socket, &mut entry, now);
        self.drops.add(DropCause::ReceiveBuffer, entry.fill_receive_buffer(now));
        let mut offered_at = None;
        match &mut entry.kind {
            SocketKind::Plain => offered_at = entry.listener.take(),
            SocketKind::Unidentified(_) => {}
            SocketKind::Listener(listener) => {
                readable = !listener.ready.is_empty();
                if readable && entry.watch == Some(WatchMode::Readable) {
                    self.readable.insert(socket);
                }
            }
            SocketKind::Stream(stream) => {
                let network = self.traffic.emulation().expect("only a network has emulated streams");
                let (system, faults, scratch) = (&mut *self.inner, &self.faults, &mut self.scratch);
                stream.step(&mut Surroundings {
                    system,
                    socket,
                    tag: &entry.tag,
                    network,
                    faults,
                    scratch,
                    now,
                });
                if entry.listener.is_some() && stream.dial == DialState::Failed {
                    return self.close_inner(socket, Some(entry));
                }
                offered_at = entry.listener.take_if(|_| stream.dial == DialState::Open);
                gone |= stream.is_delivered();
                // The model ends a connection over which nothing passes.
                let stuck_until =
                    entry.lingers.filter(|_| stream.is_stuck()).map(|at| at.min(now + LINGER_TIMEOUT));
                entry.lingers = entry.lingers.map(|_| stuck_until.unwrap_or(now + CONNECTION_TIMEOUT));
                writable |= stream.is_writable() && std::mem::take(&mut stream.waits_to_write);
                readable |= stream.is_readable() && !std::mem::replace(&mut stream.read_reported, true);
            }
            SocketKind::Datagram(datagrams) => {
                while let Some(packet) = datagrams.out.pop(now) {
                    let refused = self.send_now(socket, packet.peer, &packet.bytes);
                    // Only a socket with a fixed peer learns the fate of an earlier datagram.
                    datagrams.error = refused.filter(|_| datagrams.peer.is_some()).or(datagrams.error);
                }
                gone |= lingers && datagrams.out.is_empty() && !entry.tag.has_packets();
                if !datagrams.read_reported && datagrams.readable(now) {
                    datagrams.read_reported = true;
                    readable = true;
                    if entry.watch == Some(WatchMode::Readable) {
                        self.readable.insert(socket);
                    }
                }
            }
        }
        if gone && lingers {
            self.lingering -= 1;
            return self.close_inner(socket, Some(entry));
        }
        writable &= entry.watch != Some(WatchMode::Readable);
        if (readable || writable) && !lingers && entry.watch.is_some() {
            self.pending.push(Wake::Socket { owner: entry.owner, socket, readable, writable });
        }
        self.put(socket, entry);
        if let Some(listener) = offered_at {
            self.offer(listener, socket, now);
        }
    }

    /// Closes the system's socket, whose entry has been taken out.
    fn close_inner(&mut self, socket: SocketId, entry: Option<Box<EmulatedSocket>>) {
        if let (Some(key), Some(network)) =
            (entry.as_ref().and_then(|entry| entry.accepted), self.traffic.emulation())
        {
            network.set_accepted_options(key, None);
        }
        if entry
            .is_some_and(|entry| matches!(&entry.kind, SocketKind::Stream(stream) if stream.needs_reset()))
        {
            // The option cannot fail on a TCP socket.
            let _ = self.inner.set_option(socket, &SocketOption::Linger(Some(0)));
        }
        self.inner.close(socket);
    }

    /// Passes a datagram to the system. If that fails, the datagram is lost. Returns the code if the peer
    /// refused it.
    fn send_now(&mut self, socket: SocketId, peer: SocketAddr, bytes: &[u8]) -> Option<i32> {
        let error = self.inner.post_to(socket, bytes, peer).err()?;
        tracing::debug!(%peer, %error, "datagram lost");
        (error.kind() == ErrorKind::ConnectionRefused).then(|| code(&error))
    }

    /// Reads datagrams from the system.
    fn receive_datagrams(&mut self, socket: SocketId, now: Duration) {
        for _ in 0..MAX_DATAGRAMS_PER_READ {
            let mut scratch = std::mem::take(&mut self.scratch);
            let received = self.inner.recv_from(socket, &mut scratch);
            let more = match received {
                Ok((bytes, from)) => {
                    self.accept_datagram(socket, now, from, &scratch[..bytes]);
                    true
                }
                Err(error) => {
                    if error.kind() != ErrorKind::WouldBlock
                        && let Some(EmulatedSocket { kind: SocketKind::Datagram(datagrams), .. }) =
                            self.entry(socket)
                    {
                        datagrams.error = Some(code(&error));
                    }
                    false
                }
            };
            self.scratch = scratch;
            if !more {
                return;
            }
        }
        // The system does not report the rest again.
        if let Some(entry) = self.entry(socket) {
            entry.receive_at = Some(now);
        }
    }
}
