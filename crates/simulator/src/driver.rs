//! The virtual clock and the seeded random numbers of a simulated worker, in front of its network.

mod steps;
mod twins;

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::net::{IpAddr, Shutdown, SocketAddr};
use std::num::NonZeroU32;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};
use splay_drivers::disk::SimulatedDisk;
use splay_drivers::driver::{
    ByteQueue, CallEvent, Cause, Coming, Driver, Family, LocalNetwork, OptionName, Owner, Query, Readiness,
    SharedBytes, SocketId, SocketOption, Step, Transport, Wake, WatchMode,
};
use splay_model::drops::Drops;
use splay_model::scenario::Twin;
use splay_model::seed::{Purpose, Seed};

use crate::disks::InstanceDisks;
use crate::network::{Network, NetworkConfig, SharedRecorder};
use crate::recording::EntryKind;
use crate::steps::StepTracker;
use crate::time::{Time, nanoseconds};

/// Virtual time begins at 2000-01-01T00:00:00Z.
pub const EPOCH: Duration = Duration::from_secs(946_684_800);

/// Time of a pass of a program that only yields. Without it a loop that waits for the clock by yielding would
/// never end.
const PASS_TIME: Time = 1_000;

/// Makes the `poll` of a [`VirtualDriver`] report [`Wake::External`], from any thread.
#[derive(Debug, Clone, Default)]
pub struct VirtualWaker(Arc<AtomicBool>);

impl VirtualWaker {
    /// Asks the worker to handle its commands at its next `poll`.
    pub fn wake(&self) {
        self.0.store(true, Ordering::Release);
    }
}

/// The driver of a simulated worker. All instances of the worker share one network.
///
/// `poll` never waits: it moves the clock to the next packet or to `until`. With `until` = `None` and no
/// packet in flight it returns at once without wakes: only the host can make anything happen.
pub struct VirtualDriver {
    now: Time,
    network: Network,
    random: Xoshiro256PlusPlus,
    waker: VirtualWaker,
    /// The last `poll` found something without moving the clock.
    clock_stood: bool,
    /// By owner: time until which it gets no wakes.
    busy: Vec<Time>,
    /// Times at which busy owners get wakes again.
    free: BinaryHeap<Reverse<Time>>,
    recorder: Option<SharedRecorder>,
    pub(crate) disks: Rc<RefCell<InstanceDisks>>,
    /// By owner.
    disk_positions: Vec<Option<NonZeroU32>>,
    /// An address whose owner starts at the first connection, and whether there was one.
    awaited: Option<(SocketAddr, Rc<Cell<bool>>)>,
    /// `None`: nobody follows the steps of the nodes.
    steps: Option<Box<StepTracker>>,
    /// A node has reached the step of a fault, which the simulation has to begin.
    pub(crate) reached_fault: Rc<Cell<bool>>,
    pub(crate) twins: Vec<Twin>,
}

impl VirtualDriver {
    /// Makes a driver at time 0. Two drivers with the same seed and the same calls behave the same.
    pub fn new(seed: Seed, config: &NetworkConfig) -> VirtualDriver {
        VirtualDriver {
            now: 0,
            network: Network::new(config, seed),
            random: Xoshiro256PlusPlus::seed_from_u64(seed.derive(Purpose::RandomBytes)),
            waker: VirtualWaker::default(),
            clock_stood: false,
            busy: Vec::new(),
            free: BinaryHeap::new(),
            recorder: None,
            disks: Rc::new(RefCell::new(InstanceDisks::new(seed, None))),
            disk_positions: Vec::new(),
            awaited: None,
            steps: None,
            reached_fault: Rc::default(),
            twins: Vec::new(),
        }
    }

    /// Returns a handle with which any thread makes `poll` report [`Wake::External`].
    pub fn waker(&self) -> VirtualWaker {
        self.waker.clone()
    }

    /// Gives `owner` an address of its own on the simulated network.
    pub fn set_home(&mut self, owner: Owner, address: IpAddr) {
        self.network.set_home(owner, address);
    }

    /// See [`Network::reserve_sockets`].
    pub(crate) fn reserve_sockets(&mut self, count: usize) {
        self.network.reserve_sockets(count);
    }

    /// Gives `owner` the disk of a position, which keeps its files from one start of an instance to the next.
    pub(crate) fn set_disk(&mut self, owner: Owner, position: u32) {
        let index = owner.0 as usize;
        if self.disk_positions.len() <= index {
            self.disk_positions.resize(index + 1, None);
        }
        self.disk_positions[index] = NonZeroU32::new(position);
    }

    fn disk_position(&self, owner: Owner) -> Option<u32> {
        Some(self.disk_positions.get(owner.0 as usize).copied()??.get())
    }

    /// Sets the returned flag at the first connection to an address. The clock then stands still until
    /// [`VirtualDriver::serve_awaited`], so that the server exists when the request arrives.
    pub fn pause_on_connect(&mut self, address: SocketAddr) -> Rc<Cell<bool>> {
        // Packets that arrive earlier reach a machine that no fault can name.
        self.network.add_machine(address.ip());
        let connected = Rc::new(Cell::new(false));
        self.awaited = Some((address, connected.clone()));
        connected
    }

    /// Makes `owner` the server at the awaited address.
    pub fn serve_awaited(&mut self, owner: Owner) {
        if let Some((address, _)) = self.awaited.take() {
            self.network.set_home(owner, address.ip());
        }
    }

    /// Records the packets and random numbers of instances from this time on.
    pub fn record(&mut self, recorder: SharedRecorder) {
        self.network.record(recorder.clone());
        self.recorder = Some(recorder);
    }

    /// The network, for changes such as [`Network::begin_fault`].
    pub fn network_mut(&mut self) -> &mut Network {
        &mut self.network
    }

    /// Whether no packet is in flight: only a timer or the host can make something happen.
    pub fn is_idle(&self) -> bool {
        self.network.next_event().is_none()
    }

    /// Open sockets of all owners.
    pub fn socket_count(&self) -> usize {
        self.network.socket_count()
    }

    /// Time of the next event that moves the clock.
    fn next_event(&self) -> Option<Time> {
        let free = self.free.peek().map(|Reverse(at)| *at);
        match (self.network.next_event(), free) {
            (Some(event), Some(free)) => Some(event.min(free)),
            (event, free) => event.or(free),
        }
    }

    /// The network.
    pub fn network(&self) -> &Network {
        &self.network
    }

    fn advance_to(&mut self, now: Time, wakes: &mut Vec<Wake>) -> bool {
        self.now = self.now.max(now);
        self.network.advance(self.now);
        let before = wakes.len();
        while self.free.peek().is_some_and(|Reverse(at)| *at <= self.now) {
            self.free.pop();
        }
        self.network.report(wakes, &self.busy);
        wakes.len() > before
    }
}

impl Driver for VirtualDriver {
    fn now(&self) -> Duration {
        Duration::from_nanos(self.now)
    }

    fn wall(&self) -> Duration {
        EPOCH + self.now()
    }

    fn fill_random(&mut self, out: &mut [u8]) {
        self.random.fill_bytes(out);
        if let Some(recorder) = &self.recorder {
            recorder.borrow_mut().record(self.now, EntryKind::Random, 0, &[out]);
        }
    }

    fn host_name(&self, owner: Owner) -> String {
        self.network.host_name(owner)
    }

    fn is_virtual(&self) -> bool {
        true
    }

    fn latency(&mut self, from: u32, to: u32) -> Duration {
        self.network.latency(Owner(from - 1), Owner(to - 1))
    }

    fn local_network(&mut self) -> Option<&mut dyn LocalNetwork> {
        if !self.twins.is_empty() {
            // Their addresses need the translation of the ordinary calls.
            return None;
        }
        if self.steps.is_some() { Some(self) } else { Some(&mut self.network) }
    }

    fn disk(&self, owner: Owner) -> Option<Rc<SimulatedDisk>> {
        Some(self.disks.borrow_mut().of(self.disk_position(owner)?))
    }

    fn used_disk(&self, owner: Owner) -> Option<Rc<SimulatedDisk>> {
        self.disks.borrow().get(self.disk_position(owner)?)
    }

    fn prefetch(&mut self, coming: &mut Coming) {
        self.network.prefetch(coming);
    }

    fn announce(&mut self, owner: Owner, step: Step<'_>) {
        self.begin_step(owner, step, None);
    }

    fn announce_call(&mut self, owner: Owner, thread: u64, event: CallEvent) {
        self.observe_call(owner, thread, event);
    }

    fn cause(&mut self) -> Option<&mut Cause> {
        self.steps.as_mut().map(|steps| &mut steps.cause)
    }

    fn use_received(&mut self, socket: SocketId, unused: usize) {
        if let Some(direction) = self.incoming(socket) {
            let steps = self.step_tracker();
            steps.cause = steps.streams.cause(direction, unused).unwrap_or(steps.cause);
        }
    }

    fn pause(&mut self, owner: Owner, until: Duration) {
        let index = owner.0 as usize;
        if self.busy.len() <= index {
            self.busy.resize(index + 1, 0);
        }
        let until = nanoseconds(until);
        if std::mem::replace(&mut self.busy[index], until) != until && until > self.now {
            self.free.push(Reverse(until));
        }
    }

    fn hold_packets(&mut self, owner: Owner) {
        self.network.hold_packets(owner);
    }

    fn release_packets(&mut self, owner: Owner) {
        self.network.release_packets(owner);
    }

    fn inspect(&self) -> Option<&dyn std::any::Any> {
        Some(self)
    }

    fn inspect_mut(&mut self) -> Option<&mut dyn std::any::Any> {
        Some(self)
    }

    fn open(&mut self, owner: Owner, transport: Transport, family: Family) -> io::Result<SocketId> {
        self.network.open(owner, transport, family)
    }

    fn bind(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()> {
        self.network.bind(socket, self.own_address(socket, address))
    }

    fn listen(&mut self, socket: SocketId, backlog: u32) -> io::Result<()> {
        self.network.listen(socket, backlog)
    }

    fn connect(&mut self, socket: SocketId, address: SocketAddr) -> io::Result<()> {
        if self.is_killed(socket) {
            return Ok(());
        }
        if let Some((_, connected)) = self.awaited.as_ref().filter(|(at, _)| *at == address) {
            connected.set(true);
        }
        let peer = self.connected_address(socket, address);
        let result = self.network.connect(socket, peer);
        // An earlier connection between these ports may have ended with unread bytes.
        if let (Some(steps), Ok(local), Ok(())) =
            (&mut self.steps, self.network.local_address(socket), &result)
        {
            steps.streams.forget((local, peer));
            steps.streams.forget((peer, local));
        }
        result
    }

    fn connect_result(&mut self, socket: SocketId) -> io::Result<()> {
        self.network.connect_result(socket)
    }

    fn disconnect(&mut self, socket: SocketId) -> io::Result<()> {
        self.network.disconnect(socket)
    }

    fn accept(&mut self, socket: SocketId) -> io::Result<(SocketId, SocketAddr)> {
        self.network.accept(socket).map(|(accepted, peer)| (accepted, self.seen(peer)))
    }

    fn send(&mut self, socket: SocketId, data: &[u8]) -> io::Result<usize> {
        if self.may_send(socket, None, data) {
            let sent = self.network.send(socket, data)?;
            if let Some((peer, local)) = self.incoming(socket) {
                self.step_tracker().streams.write((local, peer), sent);
            }
            Ok(sent)
        } else {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }

    fn recv(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<usize> {
        let peer = self.steps.as_ref().and_then(|_| Some(self.network.next_datagram(socket)?.0));
        let length = self.network.recv(socket, buffer)?;
        if self.steps.is_some() && length > 0 {
            match self.incoming(socket) {
                Some(direction) => self.begin_read(socket, direction, &buffer[..length]),
                None => {
                    _ = self.begin_socket_step(socket, peer, |from| Step::Receive(from, &buffer[..length]))
                }
            }
        }
        Ok(length)
    }

    // Steps show their bytes, so these have to be in one piece.

    fn send_shared(&mut self, socket: SocketId, data: &ByteQueue) -> io::Result<usize> {
        match self.steps {
            None => self.network.send_shared(socket, data),
            Some(_) => self.send(socket, &SharedBytes::join(&Vec::from_iter(data.pieces(data.len())))),
        }
    }

    fn recv_shared(
        &mut self,
        socket: SocketId,
        scratch: &mut [u8],
        into: &mut ByteQueue,
    ) -> io::Result<usize> {
        match self.steps {
            None => self.network.recv_shared(socket, scratch.len(), into),
            Some(_) => self.recv(socket, scratch).inspect(|count| into.push(scratch[..*count].into())),
        }
    }

    fn expect(&mut self, socket: SocketId, bytes: usize) {
        self.network.expect(socket, bytes);
    }

    fn expected_so_far(&self, socket: SocketId) -> usize {
        self.network.unread(socket)
    }

    fn is_acknowledged(&self, socket: SocketId) -> bool {
        self.network.is_acknowledged(socket)
    }

    fn send_to(&mut self, socket: SocketId, data: &[u8], address: SocketAddr) -> io::Result<usize> {
        self.send_to_twins(socket, data, address)
    }

    fn recv_from(&mut self, socket: SocketId, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (length, peer) = self.network.recv_from(socket, buffer)?;
        if self.steps.is_some() {
            self.begin_socket_step(socket, Some(peer), |from| Step::Receive(from, &buffer[..length]));
        }
        Ok((length, self.seen(peer)))
    }

    fn take_refusal(&mut self, socket: SocketId) -> Option<SocketAddr> {
        self.network.take_refusal(socket).map(|peer| self.seen(peer))
    }

    fn shutdown(&mut self, socket: SocketId, how: Shutdown) -> io::Result<()> {
        if self.is_killed(socket) { Ok(()) } else { self.network.shutdown(socket, how) }
    }

    fn close(&mut self, socket: SocketId) {
        if let Some(direction) = self.incoming(socket) {
            self.step_tracker().streams.forget(direction);
        }
        if !self.is_killed(socket) {
            self.network.close(socket);
        }
    }

    fn close_all(&mut self, owner: Owner) {
        if let Some(steps) = &mut self.steps {
            steps.killed.remove(&owner);
            steps.running.remove(&owner);
        }
        self.network.close_all(owner);
    }

    fn local_address(&self, socket: SocketId) -> io::Result<SocketAddr> {
        self.network.local_address(socket).map(|local| self.seen(local))
    }

    fn peer_address(&self, socket: SocketId) -> io::Result<SocketAddr> {
        self.network.peer_address(socket).map(|peer| self.seen(peer))
    }

    fn set_option(&mut self, socket: SocketId, option: &SocketOption) -> io::Result<()> {
        self.network.set_option(socket, option)
    }

    fn option(&mut self, socket: SocketId, name: OptionName) -> io::Result<SocketOption> {
        self.network.option(socket, name)
    }

    fn descriptor(&self, _socket: SocketId) -> Option<RawFd> {
        None
    }

    fn readiness(&mut self, socket: SocketId) -> io::Result<Readiness> {
        self.network.readiness(socket)
    }

    fn watch(&mut self, socket: SocketId, mode: WatchMode) -> io::Result<()> {
        self.network.watch(socket, mode)
    }

    fn resolve(&mut self, owner: Owner, query: u64, question: Query) {
        self.network.resolve(owner, query, question);
    }

    fn take_drops(&mut self) -> Drops {
        std::mem::take(&mut self.network.drops)
    }

    fn poll(&mut self, until: Option<Duration>, wakes: &mut Vec<Wake>) -> io::Result<()> {
        // A load is cheaper than a swap.
        if self.waker.0.load(Ordering::Relaxed) && self.waker.0.swap(false, Ordering::AcqRel) {
            wakes.push(Wake::External);
        }
        if self.steps.is_some() {
            self.end_steps();
            if self.reached_fault.get() {
                return Ok(());
            }
        }
        if self.awaited.as_ref().is_some_and(|(_, connected)| connected.get()) {
            return Ok(());
        }
        let limit = until.map_or(Time::MAX, nanoseconds);
        if limit <= self.now {
            self.advance_to(self.now + PASS_TIME, wakes);
            return Ok(());
        }
        // A program that never reads a watched socket must not stop the clock for the others.
        let at_once = if self.clock_stood { self.now + PASS_TIME } else { self.now };
        let quiet = !self.clock_stood && self.free.is_empty() && {
            self.network.forget_drained();
            self.network.is_quiet(self.now)
        };
        let mut woken = !quiet && self.advance_to(at_once.min(limit), wakes) || !wakes.is_empty();
        self.clock_stood = woken;
        while !woken {
            match self.next_event() {
                Some(at) if at <= limit => woken = self.advance_to(at, wakes),
                _ => {
                    if until.is_some() {
                        self.advance_to(limit, wakes);
                    }
                    break;
                }
            }
        }
        Ok(())
    }
}
