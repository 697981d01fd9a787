//! An emulated connection, as its dialling end keeps it. The model of TCP has both ends: the program is the client,
//! and the real socket stands in for the server. It takes the bytes that have arrived in the model, and supplies those
//! of the other direction.
//!
//! If the server's splayd applies its access link, each end runs its own half of the model instead, and the real connection is a
//! [`tunnel`] for their segments.

mod tunnel;

use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use splay_model::faults::Fault;
use splay_model::seed::SplitMix64;
use splay_tcp_model::Nanos;
use splay_tcp_model::tcp::Side::{Client, Server};
use splay_tcp_model::tcp::{self, Admission, Connection, Handshake, Luck, Options, Side, State};

use super::datagrams::{packet_latency, packet_loss};
use super::links::{Cargo, Tag};
use super::traffic::EmulatedNetwork;
use super::way::Way;
use super::{code, nanos, os, would_block};
use crate::driver::{Driver, OptionName, SocketId, SocketOption, WatchMode};
use tunnel::Tunnel;

/// A simulated program writes all pieces of a large message at one instant, but a real one needs some time for them. If each piece
/// drew its own random delay, the message would wait for the slowest, so calls within this time count as simultaneous.
const INSTANT: Duration = Duration::from_millis(2);

/// Progress of a connection attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DialState {
    /// The request or its answer is in flight in the model.
    Modelled,
    /// The system has the request. It gets it last, because the server accepts as soon as it does.
    Sent,
    Open,
    Failed,
}

/// Everything outside a connection that it needs for a step.
pub(super) struct Surroundings<'a> {
    pub(super) system: &'a mut dyn Driver,
    pub(super) socket: SocketId,
    pub(super) tag: &'a Tag,
    pub(super) network: &'a EmulatedNetwork,
    pub(super) faults: &'a [Fault],
    pub(super) scratch: &'a mut [u8],
    pub(super) now: Duration,
}

/// The two directions between two instances, by the side that sends.
#[derive(Debug)]
pub(super) struct Directions {
    pub(super) ways: [Rc<Way>; 2],
    pub(super) random: SplitMix64,
}

struct Route<'a> {
    directions: &'a mut Directions,
    tag: &'a Tag,
    network: &'a EmulatedNetwork,
    faults: &'a [Fault],
    server: Options,
    /// The real time, which is later than the model's events if the worker is behind.
    now: Nanos,
}

impl tcp::Path for Route<'_> {
    fn is_limited(&mut self, from: Side) -> bool {
        !self.directions.ways[from as usize].stages.is_empty()
    }

    fn enter_links(&mut self, from: Side, now: Nanos, ticket: u32, bytes: usize, luck: &mut Option<Luck>) {
        self.delay(from, luck);
        self.network.links().send(
            now,
            &self.directions.ways[from as usize],
            bytes,
            self.tag,
            Cargo::Segment(from, ticket, *luck),
        );
    }

    fn loses(&mut self, from: Side) -> bool {
        let way = &self.directions.ways[from as usize];
        let loss = way.latency.map_or(0.0, |_| packet_loss(way, self.faults));
        (loss > 0.0 && self.directions.random.unit() < loss)
            | self.network.loses_in_burst(self.faults, way, &[])
    }

    fn delay(&mut self, from: Side, luck: &mut Option<Luck>) -> Nanos {
        let Directions { ways, random } = self.directions;
        let way = &ways[from as usize];
        way.latency.map_or(0, |latency| {
            nanos(Luck::draw(luck, random, |random| packet_latency(latency, self.faults, way.ends, random)))
        })
    }

    fn instant(&self, _now: Nanos) -> RangeInclusive<Nanos> {
        self.now.saturating_sub(nanos(INSTANT))..=self.now
    }

    fn admit(&mut self, step: Handshake) -> Admission {
        let (from, to) = self.directions.ways[Client as usize].ends;
        let refuses = |fault: &Fault| matches!(fault, Fault::Refuse(between) if between.covers(from, to));
        if step == Handshake::Request
            && from != to
            && (self.network.is_behind_nat(to) || self.faults.iter().any(refuses))
        {
            Admission::Refuse
        } else {
            Admission::Accept(self.server)
        }
    }
}

/// The state of the real socket.
#[derive(Debug, Default)]
struct RealSocket {
    /// Its own address; `None`: it has not dialled yet.
    address: Option<SocketAddr>,
    /// It may have bytes to read.
    has_input: bool,
    /// It takes no more bytes for now.
    is_full: bool,
    input_has_ended: bool,
    /// It has passed on the end of the program's stream, or a reset.
    output_has_ended: bool,
    is_reset: bool,
}

/// A connection that an instance has dialled, or has accepted through a tunnel.
#[derive(Debug)]
pub(super) struct EmulatedStream {
    /// The program's end.
    side: Side,
    /// The real address of the peer.
    address: SocketAddr,
    /// `None`: the real connection carries the program's own bytes.
    tunnel: Option<Tunnel>,
    pub(super) dial: DialState,
    directions: Directions,
    connection: Connection,
    real: RealSocket,
    known_server_options: Option<Options>,
    /// Error that the program's next call gets.
    error: Option<i32>,
    is_broken: bool,
    read_closed: bool,
    write_closed: bool,
    /// The program waits for room, or for the result of its attempt.
    pub(super) waits_to_write: bool,
    /// The program knows that it can read.
    pub(super) read_reported: bool,
}

impl EmulatedStream {
    /// Starts a connection attempt, with the next [`EmulatedStream::step`].
    pub(super) fn new(
        now: Duration,
        address: SocketAddr,
        directions: Directions,
        options: Options,
    ) -> EmulatedStream {
        let (segment_bytes, timeout) = (tcp::SEGMENT_BYTES, nanos(tcp::CONNECTION_TIMEOUT));
        let config = tcp::Config { segment_bytes, timeout };
        EmulatedStream {
            side: Client,
            address,
            tunnel: None,
            dial: DialState::Modelled,
            directions,
            connection: Connection::new(nanos(now), config, options),
            real: RealSocket::default(),
            known_server_options: None,
            error: None,
            is_broken: false,
            read_closed: false,
            write_closed: false,
            waits_to_write: true,
            read_reported: false,
        }
    }

    /// Leaves the peer's half of a new connection to its splayd.
    pub(super) fn use_tunnel(&mut self, side: Side) {
        self.connection.make_remote(side.peer());
        (self.side, self.real.has_input) = (side, true);
        self.tunnel = Some(if side == Client { Tunnel::Unneeded } else { Tunnel::Open });
    }

    /// Positions of the dialling and of the accepting instance.
    pub(super) fn positions(&self) -> [u32; 2] {
        self.directions.ways[Client as usize].ends.into()
    }

    pub(super) fn is_dialling(&self) -> bool {
        matches!(self.dial, DialState::Modelled | DialState::Sent)
    }

    // ---- the program's calls; a step follows each ---------------------------------------

    pub(super) fn set_options(&mut self, options: Options) {
        *self.connection.options(self.side) = options;
    }

    /// Returns the pending error once.
    pub(super) fn check(&mut self) -> io::Result<()> {
        self.error.take().map_or(Ok(()), |code| Err(os(code)))
    }

    pub(super) fn send(&mut self, data: &[u8]) -> io::Result<usize> {
        self.check()?;
        if self.is_broken || self.write_closed {
            return Err(os(libc::EPIPE));
        }
        let room = if self.is_dialling() { 0 } else { self.connection.room(self.side) };
        self.waits_to_write |= room <= data.len();
        if room == 0 && !data.is_empty() {
            return would_block();
        }
        self.connection.write(self.side, data[..data.len().min(room)].into());
        Ok(data.len().min(room))
    }

    pub(super) fn receive(&mut self, now: Duration, buffer: &mut [u8]) -> io::Result<usize> {
        let unread = self.connection.unread(self.side);
        // Bytes or an end that this call leaves are reported again.
        self.read_reported &= unread == 0 && self.is_readable();
        if unread == 0 && !self.connection.has_ended(self.side) {
            self.check()?;
            return if self.is_broken || self.read_closed { Ok(0) } else { would_block() };
        }
        let count = unread.min(buffer.len());
        self.connection.read(nanos(now), self.side, count, |unread| _ = unread.read(&mut buffer[..count]));
        Ok(count)
    }

    pub(super) fn shutdown(&mut self, how: Shutdown) -> io::Result<()> {
        if self.is_broken || self.is_dialling() || self.connection.is_over(self.side) {
            return Err(os(libc::ENOTCONN));
        }
        self.read_closed |= how != Shutdown::Write;
        self.write_closed |= how != Shutdown::Read;
        match (self.read_closed, self.write_closed) {
            (true, true) => self.connection.shut_down(self.side),
            (false, true) => self.connection.finish(self.side),
            (_, false) => {}
        }
        Ok(())
    }

    /// `resets`: the program has asked for a reset.
    pub(super) fn close(&mut self, now: Duration, resets: bool) {
        if resets { self.connection.abort(self.side) } else { self.connection.close(nanos(now), self.side) }
    }

    /// Resets the connection at both ends at once.
    pub(super) fn reset(&mut self) {
        if self.dial == DialState::Open {
            Side::BOTH.into_iter().for_each(|side| self.connection.forget(side));
        }
    }

    // ---- readiness ----------------------------------------------------------------------

    pub(super) fn is_readable(&self) -> bool {
        self.is_broken
            || self.read_closed
            || self.connection.unread(self.side) > 0
            || self.connection.has_ended(self.side)
    }

    pub(super) fn is_writable(&self) -> bool {
        self.is_broken
            || self.write_closed
            || (self.dial == DialState::Open && self.connection.wakes_writer(self.side))
    }

    /// Whether the peer does not read the program's bytes.
    pub(super) fn is_stuck(&self) -> bool {
        if self.tunnel.is_some() { self.connection.is_blocked(self.side) } else { self.real.is_full }
    }

    pub(super) fn is_acknowledged(&self) -> bool {
        self.connection.is_acknowledged(self.side) && self.connection.unread(self.side.peer()) == 0
    }

    /// Whether the peer has learnt all that it will about a closed connection.
    pub(super) fn is_delivered(&self) -> bool {
        match self.tunnel {
            _ if self.dial != DialState::Open => true,
            Some(tunnel) => tunnel == Tunnel::Closed || self.connection.has_said_all(self.side),
            None => {
                self.real.output_has_ended
                    || (self.is_broken && self.next().is_none() && !self.connection.has_segments_in_links())
            }
        }
    }

    /// Whether closing the real socket must reset it, because the peer would take a part of the stream for all of it.
    pub(super) fn needs_reset(&self) -> bool {
        self.tunnel.is_none() && (self.real.is_reset || !self.real.output_has_ended)
    }

    /// Time of the next event that the system does not report.
    pub(super) fn next(&self) -> Option<Duration> {
        self.connection.next_event_at().filter(|_| self.dial != DialState::Failed).map(Duration::from_nanos)
    }

    // ---- the model and the real socket --------------------------------------------------

    /// Takes the system's report about the real socket.
    pub(super) fn note_readiness(&mut self, around: &mut Surroundings<'_>, readable: bool, writable: bool) {
        if self.dial == DialState::Sent {
            self.take_answer(around.system.connect_result(around.socket));
        }
        self.real.is_full &= !writable;
        self.real.has_input |= readable;
        // After the end of its stream, a peer may still report that it has stopped reading.
        if self.real.input_has_ended && around.system.option(around.socket, OptionName::Error).is_err() {
            self.connection.abort(Server);
        }
    }

    /// Advances the model, and exchanges bytes with the real socket.
    pub(super) fn step(&mut self, around: &mut Surroundings<'_>) {
        if self.tunnel.is_some() {
            return self.step_tunnel(around);
        }
        while self.dial != DialState::Failed {
            self.advance(around);
            match (self.dial, self.connection.state(Client)) {
                (_, State::Failed(failure)) => self.fail(failure.code()),
                (DialState::Modelled, State::Open) => {
                    self.dial = DialState::Sent;
                    let answer = self.dial_system(around);
                    self.take_answer(answer);
                }
                _ => {}
            }
            if self.dial != DialState::Open {
                return;
            }
            let has_read = self.read_system(around);
            if !self.write_system(around) && !has_read {
                return;
            }
        }
    }

    /// Handles the events of the model that are due.
    pub(super) fn advance(&mut self, around: &Surroundings<'_>) {
        if self.tunnel.is_none() {
            *self.connection.options(Server) = self.server_options(around.network);
        }
        let (connection, mut route) = self.with_route(around);
        connection.advance(nanos(around.now), &mut route);
    }

    /// Handles a segment that has left the limited links.
    pub(super) fn take_segment(
        &mut self,
        around: &Surroundings<'_>,
        from: Side,
        ticket: u32,
        has_arrived: bool,
    ) {
        let (connection, mut route) = self.with_route(around);
        connection.leave_links(nanos(around.now), from, ticket, has_arrived, &mut route);
        connection.advance(nanos(around.now), &mut route);
    }

    fn with_route<'a>(&'a mut self, around: &'a Surroundings<'_>) -> (&'a mut Connection, Route<'a>) {
        let (Surroundings { tag, network, faults, .. }, server) = (around, *self.connection.options(Server));
        let now = nanos(around.now);
        (&mut self.connection, Route { directions: &mut self.directions, tag, network, faults, server, now })
    }

    /// The options of the accepting end. They are unknown if it is on another machine, but protocols usually turn
    /// Nagle's algorithm off at both ends or at none.
    fn server_options(&mut self, network: &EmulatedNetwork) -> Options {
        let known = self.real.address.and_then(|from| network.accepted_options((from, self.address.port())));
        self.known_server_options = known.or(self.known_server_options);
        let no_delay = self.connection.options(Client).no_delay;
        self.known_server_options.unwrap_or(Options { no_delay, ..Options::default() })
    }

    fn fail(&mut self, code: i32) {
        if !std::mem::replace(&mut self.is_broken, true) {
            let has_ended = self.connection.has_ended(self.side) && code == libc::ECONNRESET;
            self.error = Some(if has_ended { libc::EPIPE } else { code });
            (self.read_reported, self.waits_to_write) = (false, true);
        }
        if self.is_dialling() {
            self.dial = DialState::Failed;
        }
    }

    fn dial_system(&mut self, around: &mut Surroundings<'_>) -> io::Result<()> {
        let (system, socket) = (&mut *around.system, around.socket);
        // The model has decided when bytes leave.
        let connected = system.set_option(socket, &SocketOption::NoDelay(true));
        let connected = connected.and_then(|()| system.connect(socket, self.address));
        self.real.address = system.local_address(socket).ok();
        system.watch(socket, WatchMode::Edge).and(connected)
    }

    fn take_answer(&mut self, answer: io::Result<()>) {
        match answer {
            Ok(()) => (self.dial, self.real.has_input) = (DialState::Open, true),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => self.fail(code(&error)),
        }
    }

    /// Moves bytes from the real socket into the model, once. Returns whether anything has changed.
    fn read_system(&mut self, around: &mut Surroundings<'_>) -> bool {
        let room = self.connection.room(Server).min(around.scratch.len());
        let can_read = self.real.has_input && !self.real.input_has_ended;
        if !can_read || self.connection.state(Server) != State::Open || !self.connection.wakes_writer(Server)
        {
            return false;
        }
        match around.system.recv(around.socket, &mut around.scratch[..room]) {
            Ok(0) => {
                self.real.input_has_ended = true;
                self.connection.finish(Server);
            }
            Ok(count) => self.connection.write(Server, around.scratch[..count].into()),
            Err(error) if error.kind() == ErrorKind::WouldBlock => self.real.has_input = false,
            Err(_) => self.connection.abort(Server),
        }
        true
    }

    /// Moves bytes that have arrived in the model to the real socket, and then their end. Returns whether the model
    /// has changed.
    fn write_system(&mut self, around: &mut Surroundings<'_>) -> bool {
        let (system, socket) = (&mut *around.system, around.socket);
        let mut has_changed = false;
        while !self.real.is_full && !self.real.is_reset && self.connection.unread(Server) > 0 {
            match system.send(socket, self.connection.peek(Server)) {
                Ok(count) => self.connection.consume(nanos(around.now), Server, count),
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.real.is_full = true,
                Err(_) => {
                    self.connection.abort(Server);
                    (self.real.is_reset, self.real.output_has_ended) = (true, true);
                }
            }
            has_changed = true;
        }
        // Errors mean that the real connection has ended already.
        if matches!(self.connection.state(Server), State::Failed(_) | State::Listening) && !self.real.is_reset
        {
            (self.real.is_reset, self.real.output_has_ended) = (true, true);
            let _ = system.disconnect(socket);
        }
        if self.connection.has_ended(Server)
            && self.connection.unread(Server) == 0
            && !self.real.output_has_ended
        {
            self.real.output_has_ended = true;
            let _ = system.shutdown(socket, Shutdown::Write);
        }
        has_changed
    }
}
