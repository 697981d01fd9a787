//! The connections of a network that [holds its messages](super::held).
//!
//! `splay explore` chooses the order in which messages arrive. With segments, acknowledgements and retransmissions, it would have
//! to order those too. So an ideal connection has a handshake of two packets and a fixed window, and each write travels as one
//! message. Such a network has no model and no faults, so nothing is ever lost.
//!
//! * `accept` returns when the request arrives. If no host has the address or the backlog is full, the client asks again after
//!   1, 3, 7 ... s, for 127 s.
//! * There is no congestion window, no delay of small writes, and no TIME_WAIT.

use splay_drivers::driver::{Owner, SocketId};
use splay_tcp_model::byte_queue::ByteQueue;
use splay_tcp_model::shared_bytes::SharedBytes;

use super::endpoints::Endpoints;
use super::socket::{Carrier, SocketOptions, SocketRef, SocketState, Stream};
use super::{Event, HostId, Network};
use crate::time::Time;

/// Time before the first retransmission of a connection request. It doubles each time.
const CONNECT_RETRY_DELAY: Time = 1_000_000_000;

/// Connection requests that are sent before giving up, after 127 seconds.
const MAX_CONNECT_ATTEMPTS: u32 = 7;

/// A connection request.
#[derive(Debug, Clone)]
pub(super) struct Request {
    client: SocketRef,
    pub(super) ends: Endpoints,
    /// The host of the address; `None`: no host has it.
    at: Option<HostId>,
    attempt: u32,
}

/// One end of an ideal connection.
#[derive(Debug)]
pub(super) struct IdealEnd {
    pub(super) peer: SocketRef,
    pub(super) inbox: ByteQueue,
    /// Greatest number of bytes that were sent and that the peer has not read.
    pub(super) window: usize,
    /// Arrival of the last transmission, which later ones may not overtake. The first is the server's answer.
    last_arrival: Time,
}

/// Applies Linux's traditional limit for buffers, which also bounds the window.
pub(super) fn limit_buffers(options: &mut SocketOptions) {
    const MAX_BUFFER_BYTES: u32 = 2 * 212_992;
    options.send_buffer = options.send_buffer.min(MAX_BUFFER_BYTES);
    options.receive_buffer = options.receive_buffer.min(MAX_BUFFER_BYTES);
}

fn carrier(peer: SocketRef, window: usize, last_arrival: Time) -> Carrier {
    Carrier::Ideal(IdealEnd { peer, inbox: ByteQueue::default(), window, last_arrival })
}

impl Network {
    pub(super) fn open_ideal(&mut self, client: SocketRef, ends: Endpoints, at: Option<HostId>) {
        self.dial(Request { client, ends, at, attempt: 1 });
    }

    /// Sends a connection request.
    pub(super) fn dial(&mut self, request: Request) {
        let Some(socket) = self.live_socket(request.client) else { return };
        let (here, there) = self.model_ends(self.hosts.host_of(socket.owner), request.at);
        self.events.schedule(self.now + self.plain_delay(here, there), Event::Request(request));
    }

    /// Handles the arrival of a connection request.
    pub(super) fn request(&mut self, request: Request) {
        let client = request.client;
        let Some(from) = self.live_socket(client).map(|socket| self.hosts.host_of(socket.owner)) else {
            return;
        };
        // A packet to an unknown address gets no answer.
        let Some(host) = request.at else { return self.retry_request(request) };
        let (here, there) = self.model_ends(host, Some(from));
        let back = self.now + self.plain_delay(here, there);
        let Some(listener) = self.find_listener(from, host, &request.ends) else {
            return self.events.schedule(back, Event::Answer { client, result: Err(libc::ECONNREFUSED) });
        };
        if self.listener(listener).is_some_and(|listener| listener.is_full()) {
            return self.retry_request(request);
        }
        let window = self.window(client.id, listener.id);
        let accepted = self.enter_backlog(listener, &request.ends, carrier(client, window, back), window);
        self.events.schedule(back, Event::Answer { client, result: Ok(accepted) });
    }

    /// Sends a connection request again later, or gives up.
    fn retry_request(&mut self, request: Request) {
        let again = self.now + (CONNECT_RETRY_DELAY << (request.attempt - 1));
        let event = if request.attempt == MAX_CONNECT_ATTEMPTS {
            Event::Answer { client: request.client, result: Err(libc::ETIMEDOUT) }
        } else {
            Event::Dial(Request { attempt: request.attempt + 1, ..request })
        };
        self.events.schedule(again, event);
    }

    /// Greatest number of bytes in flight between two sockets.
    fn window(&self, client: SocketId, server: SocketId) -> usize {
        let bytes = |id: SocketId| {
            self.sockets.get(id.0 as usize).map_or(0, |socket| {
                ((socket.options.send_buffer + socket.options.receive_buffer) / 2) as usize
            })
        };
        bytes(client) + bytes(server)
    }

    /// Handles the answer to a connection request.
    pub(super) fn answer(&mut self, client: SocketRef, result: Result<SocketRef, i32>) {
        match result {
            Ok(server) => {
                let window = self.window(client.id, server.id);
                // The client may have closed its socket meanwhile.
                if !self.complete_connect(client, carrier(server, window, 0), window) {
                    self.send_reset(server);
                }
            }
            Err(code) => self.fail_connect(client, code),
        }
    }

    /// Returns the peer of a stream and the arrival of a transmission that it sends now.
    fn next_arrival(&mut self, from: SocketRef) -> Option<(SocketRef, Time)> {
        let (owner, peer) = (self.live_socket(from)?.owner, self.stream_mut(from)?.peer_address);
        let (here, there) = self.ends(owner, peer);
        let arrives = self.now + self.plain_delay(here, there);
        let Carrier::Ideal(end) = &mut self.stream_mut(from)?.carrier else { return None };
        end.last_arrival = end.last_arrival.max(arrives);
        Some((end.peer, end.last_arrival))
    }

    pub(super) fn write_ideal(&mut self, from: SocketRef, bytes: &SharedBytes) {
        if let Some((to, at)) = self.next_arrival(from) {
            self.send_event(at, Event::Data { to, from, bytes: bytes.clone() });
        }
    }

    /// Ends a stream whose socket stays open.
    pub(super) fn finish_ideal(&mut self, from: SocketRef) {
        if let Some((to, at)) = self.next_arrival(from) {
            self.send_event(at, Event::End { to });
        }
    }

    /// Handles the arrival of bytes.
    pub(super) fn data(&mut self, to: SocketRef, from: SocketRef, bytes: SharedBytes) {
        match self.stream_mut(to).filter(|stream| !stream.reset) {
            // As on Linux, bytes for a socket that has shut down both directions cause a reset.
            Some(stream) if stream.read_closed && stream.write_closed => {
                self.reset(to);
                self.send_reset(from);
            }
            Some(Stream { carrier: Carrier::Ideal(end), unread, .. }) => {
                *unread += bytes.len();
                end.inbox.push(bytes);
                self.mark(to.id, to.generation, true, false);
            }
            _ => self.send_reset(from),
        }
    }

    /// Handles the end of the peer's direction.
    pub(super) fn end(&mut self, to: SocketRef) {
        if let Some(stream) = self.stream_mut(to) {
            stream.ended = true;
            self.mark(to.id, to.generation, true, false);
        }
    }

    /// Handles a reset.
    pub(super) fn reset(&mut self, to: SocketRef) {
        self.break_stream(to, libc::ECONNRESET);
    }

    /// Tells a sender that its peer has read bytes. The hosts are those of the reader and of the sender.
    pub(super) fn make_room(&mut self, sender: SocketRef, bytes: usize, (here, there): (Owner, Owner)) {
        let Some(Stream { carrier: Carrier::Ideal(end), room, blocked, .. }) = self.stream_mut(sender) else {
            return;
        };
        *room = end.window.min(*room + bytes);
        // As on Linux, a blocked sender becomes writable when a third of its window is free.
        if *blocked && *room >= end.window / 3 {
            *blocked = false;
            let delay = self.plain_delay(here, there);
            self.events.schedule(self.now + delay, Event::Room { to: sender });
        }
    }

    /// Tells the peer that this end is closed, after everything that is in flight.
    pub(super) fn close_ideal(&mut self, owner: Owner, stream: &Stream, is_broken: bool) {
        let Some(end) = stream.ideal().filter(|_| !stream.reset) else { return };
        if is_broken || !stream.write_closed {
            let (to, (here, there)) = (end.peer, self.ends(owner, stream.peer_address));
            let at = end.last_arrival.max(self.now + self.plain_delay(here, there));
            self.send_event(at, if is_broken { Event::Reset { to } } else { Event::End { to } });
        }
    }

    /// Sends a reset to `to`, whose peer does not exist.
    fn send_reset(&mut self, to: SocketRef) {
        let Some(socket) = self.live_socket(to) else { return };
        let SocketState::Stream(stream) = &socket.state else { return };
        let (here, there) = self.ends(socket.owner, stream.peer_address);
        self.events.schedule(self.now + self.plain_delay(there, here), Event::Reset { to });
    }
}
