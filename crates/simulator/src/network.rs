//! The simulated network as a state machine: it takes calls and times, and returns changes of readiness. It
//! owns every socket, port and packet in flight, and knows neither clocks nor programs. The
//! [model](crate::model), if there is one, decides the fate of each packet; without one all packets have the
//! same delay.

mod addresses;
mod calls;
mod connections;
mod datagrams;
mod endpoints;
mod faults;
mod held;
mod hosts;
mod ideal;
pub mod inspect;
mod invariants;
mod limited;
mod local;
mod multicast;
mod nat;
mod outbox;
mod ports;
mod prefetch;
mod socket;
mod tcp;
mod ties;
mod udp;
mod unheard;

use std::cell::RefCell;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use slab::Slab;
use smallvec::SmallVec;
use splay_drivers::driver::{Family, Owner, SharedBytes, SocketId, Transport, Wake, WatchMode};
use splay_model::access::NatMappings;
use splay_model::drops::{DropCause, Drops};
use splay_model::queues::Queues;
use splay_model::seed::Seed;
use splay_runtime::vm::raw::prefetch::fetch_unaligned;
use splay_tcp_model::event_queue::EventQueue;
use splay_tcp_model::links::Links;

use connections::Connections;
use datagrams::Datagram;
use endpoints::Endpoints;
use held::HeldMessages;
pub use held::MessageId;
use hosts::{HostId, HostTable};
use ideal::Request;
use ports::{Ports, Side};

pub use crate::model::LOOPBACK_LATENCY;
pub(crate) use crate::model::NO_OWNER;
use crate::model::{Delivery, ModelConfig, NetworkModel, is_modelled, node};
use crate::observer::{ConnectionId, Observation, Packet};
use crate::recording::{EntryKind, Recorder};
use crate::time::{Time, nanoseconds};

use socket::{PendingReadiness, Socket, SocketOptions, SocketRef, SocketState, Stream, error};

/// Configuration of the simulated network.
#[derive(Debug, Clone)]
pub struct NetworkConfig {
    /// One-way delay between hosts; with a model, only if one of them has no instance.
    pub latency: Duration,
    /// Delay of packets that stay on their host.
    pub loopback: Duration,
    /// Model of the network between hosts; `None`: it only delays packets.
    pub model: Option<ModelConfig>,
    /// Time that the name service takes to answer.
    pub name_latency: Duration,
    /// Addresses besides the loopback ones that sockets may bind and that are reachable.
    pub addresses: Vec<IpAddr>,
    /// Names that resolve, besides `localhost`.
    pub names: Vec<(String, Vec<IpAddr>)>,
}

impl Default for NetworkConfig {
    fn default() -> Self {
        NetworkConfig {
            latency: Duration::from_micros(100),
            loopback: LOOPBACK_LATENCY,
            model: None,
            name_latency: Duration::from_millis(1),
            addresses: Vec::new(),
            names: Vec::new(),
        }
    }
}

/// A future event.
#[derive(Debug)]
enum Event {
    /// A datagram arrives.
    Datagram(Datagram),
    /// A datagram is sent after waiting for a paused host.
    DepartDatagram(Box<Datagram>),
    /// A UDP socket learns that a port is closed.
    Unreachable { to: SocketRef, port: SocketAddr },
    /// A UDP socket's time for reading a burst may be over.
    Overflow { to: SocketRef },
    /// The name service answers.
    Named(Box<Wake>),
    /// A segment or a timer of the connection with this number is due.
    Connection(u32),
    /// The calls that a paused host has made on the connection with this number take effect.
    ResumeConnection(Owner, u32),
    // The others belong to ideal connections.
    /// A connection request is sent.
    Dial(Request),
    /// A connection request arrives.
    Request(Request),
    /// The answer to a request arrives at the client: the server's socket, or an error.
    Answer { client: SocketRef, result: Result<SocketRef, i32> },
    /// Bytes of a stream arrive.
    Data { to: SocketRef, from: SocketRef, bytes: SharedBytes },
    /// The end of a stream arrives.
    End { to: SocketRef },
    /// A reset arrives.
    Reset { to: SocketRef },
    /// The receiver has made room for a sender that waits for it.
    Room { to: SocketRef },
}

/// All simulated sockets and packets in flight.
#[derive(Debug)]
pub struct Network {
    now: Time,
    sockets: Slab<Socket>,
    /// By owner: the numbers of its sockets, in ascending order.
    owned: Vec<SmallVec<u32, 4>>,
    generations: u32,
    ports: Ports,
    events: EventQueue<Event>,
    /// Sockets with a change of readiness to report, in order.
    reports: Vec<SocketRef>,
    answers: Vec<Wake>,
    latency: Time,
    loopback: Time,
    name_latency: Time,
    hosts: HostTable,
    counters: Counters,
    /// The drops that the driver has yet to report.
    pub(crate) drops: Drops,
    pub(crate) unheard_ports: unheard::UnheardPorts,
    /// The datagram that is being sent is the copy for a twin, which no program has sent.
    pub(crate) is_copying: bool,
    /// Records packets, if the run is recorded.
    recorder: Option<SharedRecorder>,
    seed: Seed,
    ties: ties::Ties,
    outboxes: outbox::Outboxes,
    model: Option<Box<NetworkModel>>,
    connections: Connections,
    links: Links<limited::Parcel>,
    /// The mappings of all hosts behind NAT, by inner address.
    mappings: NatMappings<SocketAddr>,
    /// Events that wait for paused hosts.
    paused: Vec<(Owner, Event)>,
    /// Messages that wait for an order to arrive; `None`: they arrive by themselves.
    held: Option<Box<HeldMessages>>,
    ledger: invariants::Ledger,
}

/// Counters of a network since its beginning.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Sent datagrams, and writes to streams.
    pub messages: u64,
    /// Their payload.
    pub bytes: u64,
    /// Lost datagrams: no receiver, no room, or dropped by the network.
    pub drops: u64,
}

/// What the network does with a packet.
#[derive(Debug, Clone, Copy)]
struct Fate {
    /// `None`: it is lost.
    arrives: Option<Time>,
    /// A fault has changed its way.
    faulted: bool,
}

/// A recorder that the driver and the host of a simulation share.
pub type SharedRecorder = Rc<RefCell<Recorder>>;

/// Records a packet.
#[inline(never)]
fn record(
    recorder: &mut Recorder,
    (at, kind, instance): (Time, EntryKind, u32),
    what: &[u8],
    ends: &Endpoints,
    payload: &[u8],
) {
    let ends = ends.encode();
    match what {
        b"" => recorder.record(at, kind, instance, &[ends.bytes(), payload]),
        _ => recorder.record(at, kind, instance, &[what, ends.bytes(), payload]),
    }
}

impl Network {
    /// Makes an empty network at time 0 with this seed.
    pub fn new(config: &NetworkConfig, seed: Seed) -> Network {
        let queues = config
            .model
            .as_ref()
            .map(|model| Queues { packets: model.queue_packets, is_fifo: model.is_fifo });
        Network {
            now: 0,
            sockets: Slab::new(),
            owned: Vec::new(),
            counters: Counters::default(),
            drops: Drops::default(),
            unheard_ports: unheard::UnheardPorts::default(),
            is_copying: false,
            generations: 0,
            ports: Ports::default(),
            events: EventQueue::default(),
            reports: Vec::new(),
            answers: Vec::new(),
            latency: nanoseconds(config.latency),
            loopback: nanoseconds(config.loopback),
            name_latency: nanoseconds(config.name_latency),
            hosts: HostTable::new(config),
            recorder: None,
            seed,
            ties: ties::Ties::new(seed),
            outboxes: outbox::Outboxes::default(),
            model: config.model.clone().map(|model| Box::new(NetworkModel::new(seed, model))),
            connections: Connections::default(),
            links: Links::new(queues.unwrap_or_default(), seed).with_prefetch(fetch_unaligned),
            mappings: NatMappings::default(),
            paused: Vec::new(),
            held: None,
            ledger: invariants::Ledger::default(),
        }
    }

    /// Records packets from this time on.
    pub fn record(&mut self, recorder: SharedRecorder) {
        self.recorder = Some(recorder);
    }

    /// Records that a socket sends a packet.
    #[inline]
    fn note(&mut self, kind: EntryKind, owner: Owner, what: &[u8], ends: &Endpoints, payload: &[u8]) {
        if matches!(kind, EntryKind::Datagram | EntryKind::Stream) {
            self.counters.messages += 1;
            self.counters.bytes += payload.len() as u64;
        }
        if let Some(recorder) = &self.recorder {
            let instance = self.hosts.position(owner);
            record(&mut recorder.borrow_mut(), (self.now, kind, instance), what, ends, payload);
        }
    }

    /// Whether there is an observer.
    fn is_observed(&self) -> bool {
        self.recorder.as_ref().is_some_and(|recorder| recorder.borrow().is_observed())
    }

    /// Passes the observer a packet that is sent between two hosts at this time, with its fate.
    fn observe(&self, hosts: (Owner, Owner), fate: Fate, connection: Option<ConnectionId>, bytes: &[u8]) {
        self.observe_since(self.now, hosts, fate, connection, bytes);
    }

    /// The same for a packet that was sent earlier. On limited links, its fate is only known at the end.
    fn observe_since(
        &self,
        left: Time,
        (here, there): (Owner, Owner),
        fate: Fate,
        connection: Option<ConnectionId>,
        bytes: &[u8],
    ) {
        // A message that waits is observed when it arrives.
        let is_known = self.is_observed() && !self.holds_messages();
        let Some(recorder) = self.recorder.as_ref().filter(|_| is_known) else { return };
        // These owners stand for hosts. As instances, they may live elsewhere if the nodes have started out of order.
        let (from, to) = (node(here), node(there));
        let Fate { arrives, faulted } = fate;
        let packet = Packet { left, from, to, arrives, faulted, connection, bytes };
        recorder.borrow_mut().observe(Observation::Packet(packet));
    }

    /// Passes the observer a packet that is sent at this time and lost.
    fn observe_loss(&self, (here, there): (Owner, Owner), connection: Option<ConnectionId>, bytes: &[u8]) {
        let faulted = self.model.as_ref().is_some_and(|model| model.is_losing(here, there, bytes));
        self.observe((here, there), Fate { arrives: None, faulted }, connection, bytes);
    }

    /// Passes the observer the close of a connection, if the other end learns of it by that.
    fn observe_close(&self, here: SocketAddr, stream: &Stream, options: &SocketOptions) {
        let broken = stream.breaks_off(options);
        if stream.reset || (stream.write_closed && !broken) {
            return;
        }
        if let Some(recorder) = &self.recorder {
            let (at, from, to) = (self.now, here, stream.peer_address);
            recorder.borrow_mut().observe(Observation::Closed { at, from, to, broken });
        }
    }

    /// Gives `owner` an address on a machine of its own, with its own ports and loopback. Sockets that it
    /// opens later send from there unless they are bound. Owners with the same address share the machine.
    pub fn set_home(&mut self, owner: Owner, address: IpAddr) {
        self.hosts.add(owner, address);
    }

    /// Adds a machine with an address and without instances.
    pub fn add_machine(&mut self, address: IpAddr) {
        self.hosts.add(NO_OWNER, address);
    }

    /// Position of an owner's node.
    pub(crate) fn position(&self, owner: Owner) -> u32 {
        self.hosts.position(owner)
    }

    pub(crate) fn owner_of(&self, socket: SocketId) -> Option<Owner> {
        self.get(socket).ok().map(|socket| socket.owner)
    }

    /// `None`: the socket is no stream.
    pub(crate) fn connection_of(&self, socket: SocketId) -> Option<ConnectionId> {
        self.ends_of_connection(socket).map(|(local, peer)| ConnectionId::of_ports(local.port(), peer.port()))
    }

    /// The addresses of a stream and of its peer, also after a reset.
    pub(crate) fn ends_of_connection(&self, socket: SocketId) -> Option<(SocketAddr, SocketAddr)> {
        let socket = self.get(socket).ok()?;
        let SocketState::Stream(stream) = &socket.state else { return None };
        Some((socket.local?, stream.peer_address))
    }

    pub(crate) fn is_for_datagrams(&self, socket: SocketId) -> bool {
        self.get(socket).is_ok_and(|socket| socket.transport() == Transport::Udp)
    }

    /// Name of an owner's host.
    pub(crate) fn host_name(&self, owner: Owner) -> String {
        self.hosts.name(owner)
    }

    /// The host and transport of a socket's ports.
    fn side(&self, socket: &Socket) -> Side {
        (self.hosts.host_of(socket.owner), socket.transport())
    }

    /// Returns the owners that identify two hosts in the model.
    fn model_ends(&self, from: HostId, to: Option<HostId>) -> (Owner, Owner) {
        (self.hosts.owner_on(from), to.map_or(NO_OWNER, |to| self.hosts.owner_on(to)))
    }

    /// The same for the host of an owner and that of an address.
    fn ends(&self, owner: Owner, peer: SocketAddr) -> (Owner, Owner) {
        self.model_ends(self.hosts.host_of(owner), self.hosts.host_at(owner, peer.ip()))
    }

    /// The mean delay between two different hosts, without faults.
    pub(crate) fn latency(&mut self, from: Owner, to: Owner) -> Duration {
        match &mut self.model {
            Some(model) => model.latency(from, to),
            None => Duration::from_nanos(self.latency),
        }
    }

    /// The delay of a packet about which no model decides.
    fn plain_delay(&self, here: Owner, there: Owner) -> Time {
        if here == there { self.loopback } else { self.latency }
    }

    /// Returns the fate of a packet that is sent between two hosts at this time; `None`: it is lost. `datagram` is
    /// empty for other packets.
    fn delivery(&mut self, here: Owner, there: Owner, datagram: &[u8]) -> Option<Delivery> {
        match &mut self.model {
            Some(model) if is_modelled(here, there) => model.pass(here, there, datagram),
            _ => Some(Delivery { delay: self.plain_delay(here, there), copy: None, faulted: false }),
        }
    }

    /// Time of the next event; `None`: nothing is in flight.
    #[inline]
    pub fn next_event(&self) -> Option<Time> {
        match (self.events.next(), self.links.next_event()) {
            (Some(event), Some(of_links)) => Some(event.min(of_links)),
            (event, of_links) => event.or(of_links),
        }
    }

    /// Handles all events up to `now`.
    pub fn advance(&mut self, now: Time) {
        let is_checked = splay_model::invariants::are_checked();
        loop {
            let first = self.events.first().filter(|(at, _)| *at <= now);
            let until = first.map_or(now, |(at, _)| at);
            if self.links.next_event().is_some_and(|at| at <= until) {
                self.advance_links(until);
                continue;
            }
            let Some((at, part)) = first else { break };
            let Some(event) = self.take_event(at, part) else { break };
            if is_checked {
                self.check_step(at);
            }
            self.now = self.now.max(at);
            match event {
                Event::Datagram(datagram) if self.model.is_none() => self.datagram(datagram),
                event => self.handle(event),
            }
        }
        self.sort_reports_after_ties();
        if is_checked {
            self.check_step(now);
        }
        self.now = self.now.max(now);
        if is_checked {
            self.scan_if_due();
        }
    }

    /// Ends the reports of a socket that its owner has just emptied, unless an event is due. [`Network::report`] would do the
    /// same in more steps.
    #[inline]
    pub(crate) fn forget_drained(&mut self) {
        let [which] = self.reports[..] else { return };
        if self.next_event().is_none_or(|at| at > self.now)
            && let Some(socket) = self.get_mut(which)
            && socket.watch == Some(WatchMode::Readable)
            && !socket.readable()
        {
            socket.report = PendingReadiness::default();
            self.reports.clear();
        }
    }

    /// Whether there is nothing to report up to `now`.
    pub(crate) fn is_quiet(&self, now: Time) -> bool {
        self.reports.is_empty() && self.answers.is_empty() && self.next_event().is_none_or(|at| at > now)
    }

    /// Appends the wakes since the last call. Busy owners (with the time until which they are) get theirs
    /// later.
    pub fn report(&mut self, wakes: &mut Vec<Wake>, busy: &[Time]) {
        let now = self.now;
        if !self.answers.is_empty() {
            wakes.append(&mut self.answers);
        }
        let mut left = 0;
        for place in 0..self.reports.len() {
            let which = self.reports[place];
            let Some(socket) = self
                .sockets
                .get_mut(which.id.0 as usize)
                .filter(|socket| socket.generation == which.generation)
            else {
                continue;
            };
            let (owner, id) = (socket.owner, which.id);
            let is_busy = busy.get(owner.0 as usize).is_some_and(|&until| until > now);
            let told_again = match socket.watch {
                _ if is_busy => true,
                Some(WatchMode::Readable) if socket.readable() => {
                    // A paused instance would get this wake in every microsecond.
                    let host = || self.hosts.owner_on(self.hosts.host_of(owner));
                    if !self.model.as_ref().is_some_and(|model| model.has_pauses() && model.is_paused(host()))
                    {
                        wakes.push(Wake::Socket { owner, socket: id, readable: true, writable: false });
                    }
                    true
                }
                Some(WatchMode::Edge) => {
                    let PendingReadiness { readable, writable, .. } = socket.report;
                    wakes.push(Wake::Socket { owner, socket: id, readable, writable });
                    false
                }
                _ => false,
            };
            if told_again {
                self.reports[left] = which;
                left += 1;
            } else {
                socket.report = PendingReadiness::default();
            }
        }
        self.reports.truncate(left);
    }

    /// Makes room for sockets. A table that grows would need twice its memory for a while.
    pub(crate) fn reserve_sockets(&mut self, count: usize) {
        self.sockets.reserve(count);
    }

    fn count_drop(&mut self, cause: DropCause) {
        self.counters.drops += 1;
        self.drops.add(cause, 1);
    }

    /// Counters since the beginning.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Open sockets, with connections that wait to be accepted.
    pub fn socket_count(&self) -> usize {
        self.sockets.len()
    }

    fn handle(&mut self, event: Event) {
        let Some(event) = self.unless_paused(event) else { return };
        match event {
            Event::Dial(request) => self.dial(request),
            Event::Request(request) => self.request(request),
            Event::Answer { client, result } => self.answer(client, result),
            Event::Data { to, from, bytes } => self.data(to, from, bytes),
            Event::End { to } => self.end(to),
            Event::Reset { to } => self.reset(to),
            Event::Room { to } => self.mark(to.id, to.generation, false, true),
            Event::Datagram(datagram) => self.datagram(datagram),
            Event::Unreachable { to, port } => self.refused(to, port),
            Event::Overflow { to } => self.overflow(to),
            Event::Named(wake) => self.answers.push(*wake),
            Event::DepartDatagram(datagram) => self.send_through_model(*datagram),
            Event::Connection(number) | Event::ResumeConnection(_, number) => self.run_connection(number),
        }
    }

    fn get(&self, id: SocketId) -> io::Result<&Socket> {
        self.sockets.get(id.0 as usize).ok_or_else(|| error(libc::EBADF))
    }

    fn entry(&mut self, id: SocketId) -> io::Result<&mut Socket> {
        self.sockets.get_mut(id.0 as usize).ok_or_else(|| error(libc::EBADF))
    }

    fn get_mut(&mut self, which: SocketRef) -> Option<&mut Socket> {
        self.sockets.get_mut(which.id.0 as usize).filter(|socket| socket.generation == which.generation)
    }

    fn stream_mut(&mut self, which: SocketRef) -> Option<&mut Stream> {
        match &mut self.get_mut(which)?.state {
            SocketState::Stream(stream) => Some(stream),
            _ => None,
        }
    }

    fn reference(&self, id: SocketId) -> io::Result<SocketRef> {
        Ok(SocketRef { id, generation: self.get(id)?.generation })
    }

    fn insert(&mut self, owner: Owner, family: Family, state: SocketState) -> SocketRef {
        self.generations = self.generations.wrapping_add(1);
        let generation = self.generations;
        let number = self.sockets.insert(Socket {
            generation,
            owner,
            home: self.hosts.address_of(owner),
            family,
            local: None,
            claimed: false,
            watch: None,
            report: PendingReadiness::default(),
            failed: false,
            pending: None,
            options: SocketOptions::default(),
            state,
        });
        let id = SocketId(u32::try_from(number).expect("fewer than 2^32 sockets are simulated at once"));
        let index = owner.0 as usize;
        if self.owned.len() <= index {
            self.owned.resize_with(index + 1, SmallVec::new);
        }
        let owned = &mut self.owned[index];
        owned.insert(owned.partition_point(|other| *other < id.0), id.0);
        SocketRef { id, generation }
    }

    /// Removes a socket from all tables except that of the ports.
    fn take_out(&mut self, id: SocketId) -> Option<Socket> {
        let socket = self.sockets.try_remove(id.0 as usize)?;
        let owned = &mut self.owned[socket.owner.0 as usize];
        owned.remove(owned.partition_point(|other| *other < id.0));
        Some(socket)
    }

    /// Queues a change of readiness for [`Network::report`].
    fn mark(&mut self, id: SocketId, generation: u32, readable: bool, writable: bool) {
        let Some(socket) = self.get_mut(SocketRef { id, generation }) else { return };
        let wanted = match socket.watch {
            None => false,
            Some(WatchMode::Edge) => true,
            Some(WatchMode::Readable) => readable,
        };
        if wanted && socket.report.add(readable, writable) {
            self.reports.push(SocketRef { id, generation });
        }
    }
}
