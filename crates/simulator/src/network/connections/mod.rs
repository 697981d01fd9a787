//! Connections of the Linux model ([`splay_tcp_model::tcp`]) in the simulated network: their table, their events,
//! and their effects on sockets and ports. A connection outlives its sockets until both ends are done.

mod invariants;
mod route;

use std::net::SocketAddr;

use slab::Slab;
use splay_drivers::driver::Owner;
use splay_model::faults::NodeSet;
use splay_runtime::vm::raw::prefetch::{fetch, fetch_bytes};
use splay_tcp_model::byte_queue::ByteQueue;
use splay_tcp_model::shared_bytes::SharedBytes;
use splay_tcp_model::tcp::{self, Connection, Failure, Side, State};

use super::endpoints::Endpoints;
use super::inspect::PacketView;
use super::ports::PortUse;
use super::prefetch::fetch_socket;
use super::socket::{Carrier, SocketRef, SocketState};
use super::{Event, HostId, Network};
use crate::model::{KnownPath, node};
use crate::time::{Time, nanoseconds};
use route::{ObservedWrites, Route};

/// One end of the connection with a number.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionEnd {
    pub(super) number: u32,
    pub(super) side: Side,
}

/// The place of one end in the network.
#[derive(Debug, Default)]
struct Attachment {
    /// `None`: no host has the server's address.
    host: Option<HostId>,
    /// `None`: the socket is closed, or does not exist yet.
    socket: Option<SocketRef>,
    /// The port, if a program has bound it.
    port: Option<PortUse>,
    /// The path of what it sends.
    path: KnownPath,
    writes: ObservedWrites,
    /// Bytes that its program has read.
    read_bytes: u64,
}

/// The places of both ends.
#[derive(Debug)]
struct Attachments {
    addresses: Endpoints,
    ends: [Attachment; 2],
    /// The socket that has taken the request.
    listener: Option<SocketRef>,
    /// That socket counts the connection among its local handshakes.
    is_local_handshake: bool,
}

#[derive(Debug)]
struct Entry {
    connection: Connection,
    attached: Attachments,
    /// Time of the earliest event in the network's queue.
    scheduled_at: Option<Time>,
    /// Segments of a long transfer may have arrived without being handled.
    is_behind: bool,
}

/// All connections. An entry is `None` while it runs.
#[derive(Debug, Default)]
pub(super) struct Connections(Slab<Option<Box<Entry>>>);

impl Connections {
    fn entry(&mut self, end: ConnectionEnd) -> &mut Entry {
        self.0[end.number as usize].as_mut().expect("a connection lasts as long as its sockets")
    }

    /// The hosts of a connection's two ends, if it still exists.
    pub(super) fn hosts(&self, number: u32) -> Option<[Option<HostId>; 2]> {
        Some(self.0.get(number as usize)?.as_ref()?.attached.ends.each_ref().map(|end| end.host))
    }

    fn iter(&self) -> impl Iterator<Item = (u32, &Entry)> {
        self.0.iter().filter_map(|(number, entry)| Some((number as u32, entry.as_deref()?)))
    }
}

impl Network {
    /// Connections that have a socket, or packets to exchange.
    pub fn connection_count(&self) -> usize {
        self.connections.0.len()
    }

    pub(super) fn open_connection(&mut self, client: SocketRef, addresses: Endpoints, at: Option<HostId>) {
        let socket = &self.sockets[client.id.0 as usize];
        let host = self.hosts.host_of(socket.owner);
        let config = tcp::Config {
            segment_bytes: if at == Some(host) { tcp::LOOPBACK_SEGMENT_BYTES } else { tcp::SEGMENT_BYTES },
            timeout: self
                .model
                .as_ref()
                .map_or(nanoseconds(tcp::CONNECTION_TIMEOUT), |model| model.give_up()),
        };
        let connection = Connection::new(self.now, config, socket.options.of_connection());
        let port = if socket.claimed { self.use_port(client, addresses.from()) } else { None };
        let ends = [
            Attachment { host: Some(host), socket: Some(client), port, ..Attachment::default() },
            Attachment { host: at, ..Attachment::default() },
        ];
        let attached = Attachments { addresses, ends, listener: None, is_local_handshake: false };
        let entry = Entry { connection, attached, scheduled_at: None, is_behind: false };
        let number = self.connections.0.insert(Some(Box::new(entry))) as u32;
        let opened = ConnectionEnd { number, side: Side::Client };
        if let SocketState::Connecting { end, .. } = &mut self.sockets[client.id.0 as usize].state {
            *end = Some(opened);
        }
        self.change_connection(opened, |_| {});
    }

    fn use_port(&mut self, socket: SocketRef, address: SocketAddr) -> Option<PortUse> {
        let socket = self.live_socket(socket)?;
        let (reuse_address, reuse_port) = (socket.options.reuse_address, socket.options.reuse_port);
        let port = PortUse { host: self.hosts.host_of(socket.owner), address, reuse_address, reuse_port };
        self.ports.begin_use(port);
        Some(port)
    }

    /// Handles the segments that a long transfer has put off, because they must not see a later call. Returns whether there
    /// may have been any. The caller then runs the connection.
    fn catch_up(&mut self, end: ConnectionEnd) -> bool {
        let Some(mut entry) = self.connections.0[end.number as usize].take_if(|entry| entry.is_behind) else {
            return false;
        };
        let (now, Entry { connection, attached, .. }) = (self.now, &mut *entry);
        connection.advance(now, &mut Route::new(self, end.number, attached));
        self.connections.0[end.number as usize] = Some(entry);
        true
    }

    /// Applies a call of the program at one end.
    pub(super) fn change_connection(&mut self, end: ConnectionEnd, change: impl FnOnce(&mut Connection)) {
        self.catch_up(end);
        let entry = self.connections.entry(end);
        change(&mut entry.connection);
        if let Some(host) = entry.attached.ends[end.side as usize].host.map(|host| self.hosts.owner_on(host))
            && self.is_paused(host)
        {
            self.paused.push((host, Event::ResumeConnection(host, end.number)));
        }
        self.run_connection(end.number);
    }

    /// Makes one write of several pieces. `whole` has the same bytes.
    pub(super) fn write_connection(
        &mut self,
        end: ConnectionEnd,
        pieces: &[SharedBytes],
        whole: &SharedBytes,
    ) {
        if self.is_observed() {
            let entry = self.connections.entry(end);
            entry.attached.ends[end.side as usize]
                .writes
                .add(entry.connection.written(end.side), whole.clone());
        }
        self.change_connection(end, |connection| {
            pieces.iter().for_each(|piece| connection.write(end.side, piece.clone()));
        });
    }

    /// Lets `take` remove `count` bytes that have arrived.
    pub(super) fn read_connection(
        &mut self,
        end: ConnectionEnd,
        count: usize,
        take: impl FnOnce(&mut ByteQueue),
    ) {
        let was_behind = self.catch_up(end);
        let entry = self.connections.entry(end);
        entry.attached.ends[end.side as usize].read_bytes += count as u64;
        if entry.connection.read(self.now, end.side, count, take) || was_behind {
            self.run_connection(end.number);
        }
    }

    pub(super) fn is_connection_acknowledged(&self, end: ConnectionEnd) -> bool {
        self.connections.0[end.number as usize]
            .as_ref()
            .is_some_and(|entry| entry.connection.is_acknowledged(end.side))
    }

    pub(super) fn close_connection(&mut self, end: ConnectionEnd, is_broken: bool) {
        self.connections.entry(end).attached.ends[end.side as usize].socket = None;
        let now = self.now;
        self.change_connection(end, |connection| {
            if is_broken { connection.abort(end.side) } else { connection.close(now, end.side) }
        });
    }

    /// Hands a segment that has left the limited links back to its connection.
    pub(super) fn take_segment(
        &mut self,
        from: ConnectionEnd,
        ticket: u32,
        has_arrived: bool,
        is_faulted: bool,
    ) {
        let mut entry =
            self.connections.0[from.number as usize].take().expect("a connection outlives its segments");
        self.fetch_entry(&entry);
        entry
            .connection
            .addresses_for_arrival(from.side)
            .into_iter()
            .for_each(|address| fetch_bytes(address, 128));
        let (now, mut route) = (self.now, Route::new(self, from.number, &mut entry.attached));
        route.is_late[from.side as usize] = is_faulted;
        entry.connection.leave_links(now, from.side, ticket, has_arrived, &mut route);
        self.run_entry(from.number, entry);
    }

    /// Does the work that is due on a connection, and schedules its next event. An event that a call has made
    /// needless finds no work.
    pub(super) fn run_connection(&mut self, number: u32) {
        let Some(entry) = self.connections.0.get_mut(number as usize).and_then(Option::take) else {
            return;
        };
        self.fetch_entry(&entry);
        self.run_entry(number, entry);
    }

    #[inline]
    fn fetch_entry(&self, entry: &Entry) {
        fetch(entry);
        entry
            .attached
            .ends
            .iter()
            .filter_map(|end| end.socket)
            .for_each(|socket| fetch_socket(&self.sockets, socket.id));
    }

    fn run_entry(&mut self, number: u32, mut entry: Box<Entry>) {
        let (now, Entry { connection, attached, scheduled_at, is_behind }) = (self.now, &mut *entry);
        let mut next_event_at = connection.advance(now, &mut Route::new(self, number, attached));
        // On limited links, acknowledgements have to take their places on time.
        let is_limited =
            connection.has_segments_in_links() || attached.ends.iter().any(|end| end.path.is_limited);
        *is_behind = !is_limited && connection.has_long_transfer();
        if *is_behind {
            next_event_at = connection.next_urgent_at();
        }
        if attached.is_local_handshake && connection.state(Side::Server) != State::Opening {
            attached.is_local_handshake = false;
            if let Some(listener) = attached.listener.and_then(|listener| self.listener(listener)) {
                listener.local_handshakes = listener.local_handshakes.saturating_sub(1);
            }
        }
        let mut is_over = !connection.has_segments_in_links();
        for (side, attachment) in Side::BOTH.into_iter().zip(&mut attached.ends) {
            self.update_end(ConnectionEnd { number, side }, connection, attachment);
            is_over &= attachment.socket.is_none() && connection.is_over(side);
        }
        scheduled_at.take_if(|at| *at <= now);
        match next_event_at {
            None if is_over => return drop(self.connections.0.remove(number as usize)),
            Some(at) if scheduled_at.is_none_or(|scheduled| at < scheduled) => {
                *scheduled_at = Some(at);
                if at - now == self.latency {
                    self.events.schedule(at, Event::Connection(number));
                } else {
                    self.events.schedule_late(at, Event::Connection(number));
                }
            }
            _ => {}
        }
        self.connections.0[number as usize] = Some(entry);
    }

    /// Shows the state of an end in its socket and its port.
    fn update_end(&mut self, end: ConnectionEnd, connection: &Connection, attachment: &mut Attachment) {
        let side = end.side;
        if let Some(port) = attachment.port.take_if(|_| connection.is_over(side)) {
            let wait = if connection.is_in_time_wait(side) { tcp::TIME_WAIT } else { 0 };
            self.ports.end_use(port, self.now + wait);
        }
        let Some(socket) = attachment.socket else { return };
        let broken = match connection.state(side) {
            State::Listening | State::Opening => return,
            State::Failed(failure @ (Failure::Refused | Failure::Unanswered)) => {
                attachment.socket = None;
                return self.fail_connect(socket, failure.code());
            }
            State::Failed(failure) => Some(failure.code()),
            State::Open => None,
        };
        self.complete_connect(socket, Carrier::Linux(end), 0);
        let Some(stream) = self.stream_mut(socket) else { return };
        let (unread, ended) = (connection.unread(side), connection.has_ended(side));
        let readable = unread > stream.unread && connection.needs_reader(side) || ended != stream.ended;
        let writable = stream.blocked && connection.wakes_writer(side);
        (stream.unread, stream.ended, stream.room) = (unread, ended, connection.room(side));
        stream.blocked = (stream.blocked && !writable) || stream.room == 0;
        if readable || writable {
            self.mark(socket.id, socket.generation, readable, writable);
        }
        if let Some(code) = broken {
            self.break_stream(socket, code);
        }
    }

    /// Makes the chosen ends forget their connections, without a packet.
    fn forget_ends(&mut self, is_chosen: impl Fn(&Connection, [Owner; 2], Side) -> bool) {
        let mut chosen = Vec::new();
        for (number, Entry { connection, attached, .. }) in self.connections.iter() {
            let hosts = self.owners_of(attached);
            let sides = Side::BOTH.into_iter().filter(|side| is_chosen(connection, hosts, *side));
            chosen.extend(sides.map(|side| ConnectionEnd { number, side }));
        }
        for &end in &chosen {
            self.connections.entry(end).connection.forget(end.side);
        }
        chosen.into_iter().for_each(|end| self.run_connection(end.number));
    }

    /// Removes all traces of connections from machines that have lost power.
    pub(super) fn forget_connections(&mut self, nodes: &NodeSet) {
        self.forget_ends(|_, hosts, side| nodes.contains(node(hosts[side as usize])));
        self.ports.forget_closed(|host| nodes.contains(node(self.hosts.owner_on(host))));
    }

    /// Resets the connections between the covered hosts at both ends.
    pub(super) fn reset_connections(&mut self, covered: impl Fn(Owner, Owner) -> bool) {
        self.forget_ends(|connection, [client, server], _| {
            covered(client, server) && connection.state(Side::Client) != State::Opening
        });
    }

    /// The owners that identify the hosts of client and server in the model.
    fn owners_of(&self, attached: &Attachments) -> [Owner; 2] {
        attached.ends.each_ref().map(|end| end.host.map_or(super::NO_OWNER, |host| self.hosts.owner_on(host)))
    }

    pub(super) fn segments_in_flight(&self) -> Vec<PacketView> {
        let mut views = Vec::new();
        for (_, Entry { connection, attached, .. }) in self.connections.iter() {
            let addresses = [attached.addresses.from(), attached.addresses.to()];
            for side in Side::BOTH {
                let (from, to) = (Some(addresses[side as usize]), Some(addresses[side.peer() as usize]));
                let socket = attached.ends[side.peer() as usize].socket;
                let receiver = socket.and_then(|socket| self.owner_of(socket.id));
                let view = |(at, what, bytes)| PacketView { at, what, from, to, receiver, bytes };
                views.extend(connection.in_flight(side).map(view));
            }
        }
        views
    }
}
