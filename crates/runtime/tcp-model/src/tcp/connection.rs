//! Both ends of a connection, their bytes, and the order of their events.

use std::ops::Range;

use super::endpoint::Endpoint;
use super::remote::RemoteEnd;
use super::segment::{Kind, Segment};
use super::wire::Wire;
use super::{Admission, Config, Failure, Handshake, Nanos, Options, Path, Side, State};
use crate::byte_queue::ByteQueue;
use crate::shared_bytes::SharedBytes;
use crate::{ends_of, release_if_empty};

/// Linux checks the limit of a send buffer only when it begins a block, and then fills the block.
const LAST_BLOCK_BYTES: usize = 64 << 10;

/// Something that happens to a connection by itself.
#[derive(Debug, Clone, Copy)]
pub(super) enum Event {
    Arrival,
    Timer,
    WindowProbe,
}

/// An end with everything that it sends.
#[derive(Debug)]
pub(super) struct Half {
    pub(super) end: Endpoint,
    pub(super) wire: Wire,
    /// Bytes that the program of this end has written, and that of the other end has not read.
    pub(super) bytes: ByteQueue,
}

/// A connection. The calls of its programs take effect with the next [`Connection::advance`].
#[derive(Debug)]
pub struct Connection {
    pub(super) halves: [Half; 2],
    pub(super) remote: Option<Box<RemoteEnd>>,
    pub(super) now: Nanos,
}

impl Connection {
    /// Makes a connection whose client, with these options, is about to send its request.
    pub fn new(now: Nanos, config: Config, options: Options) -> Connection {
        let half = |side| Half {
            end: Endpoint::new(side, config, options),
            wire: Wire::new(side),
            bytes: ByteQueue::default(),
        };
        Connection { halves: Side::BOTH.map(half), remote: None, now }
    }

    #[inline]
    pub(super) fn wire(&self, from: Side) -> &Wire {
        &self.halves[from as usize].wire
    }

    #[inline]
    pub(super) fn end(&self, side: Side) -> &Endpoint {
        &self.halves[side as usize].end
    }

    #[inline]
    pub(super) fn end_mut(&mut self, side: Side) -> &mut Endpoint {
        &mut self.halves[side as usize].end
    }

    /// The state of an end.
    pub fn state(&self, side: Side) -> State {
        self.end(side).state
    }

    /// The options of an end.
    pub fn options(&mut self, side: Side) -> &mut Options {
        &mut self.end_mut(side).options
    }

    /// Bytes in the send buffer of an end, and its size.
    #[inline]
    fn send_buffer(&self, side: Side) -> (usize, usize) {
        let end = self.end(side);
        (
            end.written.saturating_sub(end.sender.acknowledged()) as usize,
            end.sender.buffer_bytes(&end.options),
        )
    }

    /// Whether the peer has acknowledged all bytes that an end has written.
    pub fn is_acknowledged(&self, side: Side) -> bool {
        self.send_buffer(side).0 == 0
    }

    /// Bytes that an end can write.
    #[inline]
    pub fn room(&self, side: Side) -> usize {
        let (used, size) = self.send_buffer(side);
        if used < size { size - used + LAST_BLOCK_BYTES } else { 0 }
    }

    /// Whether a writer that found no room wakes. Linux waits until a third of the buffer is free.
    #[inline]
    pub fn wakes_writer(&self, side: Side) -> bool {
        let (used, size) = self.send_buffer(side);
        3 * used <= 2 * size
    }

    /// Bytes that an end has written.
    pub fn written(&self, side: Side) -> u64 {
        self.end(side).written
    }

    /// Adds bytes to the stream of an end, whatever its room.
    pub fn write(&mut self, side: Side, bytes: SharedBytes) {
        let half = &mut self.halves[side as usize];
        half.end.written += bytes.len() as u64;
        half.bytes.push(bytes);
    }

    /// Bytes that have arrived at an end and wait to be read.
    #[inline]
    pub fn unread(&self, side: Side) -> usize {
        self.end(side).receiver.unread()
    }

    /// Whether the whole stream of its peer has arrived at an end.
    #[inline]
    pub fn has_ended(&self, side: Side) -> bool {
        self.end(side).receiver.has_ended()
    }

    /// The first of the unread bytes of an end.
    pub fn peek(&self, side: Side) -> &[u8] {
        let first = self.halves[side.peer() as usize].bytes.first();
        &first[..first.len().min(self.unread(side))]
    }

    /// Removes bytes of [`Connection::peek`].
    pub fn consume(&mut self, now: Nanos, side: Side, bytes: usize) {
        self.read(now, side, bytes, |queue| queue.consume(bytes));
    }

    /// Lets `take` remove `count` of the unread bytes of an end. Returns whether the end has something to send because of
    /// that.
    pub fn read(&mut self, now: Nanos, side: Side, count: usize, take: impl FnOnce(&mut ByteQueue)) -> bool {
        take(&mut self.halves[side.peer() as usize].bytes);
        let end = self.end_mut(side);
        end.receiver.take(now, count, &end.options, &end.sender.round_trip);
        end.receiver.due_at == Some(now)
    }

    /// Ends the stream of an end.
    pub fn finish(&mut self, side: Side) {
        let end = self.end_mut(side);
        end.closes_first |= !end.is_finished && !end.receiver.has_ended();
        end.is_finished = true;
    }

    /// Ends the stream of an end, and makes it answer further bytes with a reset.
    pub fn shut_down(&mut self, side: Side) {
        self.finish(side);
        self.end_mut(side).is_deaf = true;
    }

    /// Closes the socket of an end. Its bytes still arrive, unless it leaves bytes unread: that resets the connection.
    pub fn close(&mut self, now: Nanos, side: Side) {
        if self.unread(side) > 0 || self.state(side) != State::Open {
            return self.abort(side);
        }
        self.shut_down(side);
        self.end_mut(side).orphaned_at = Some(now);
    }

    /// Resets the connection from an end.
    pub fn abort(&mut self, side: Side) {
        self.end_mut(side).abort();
    }

    /// Makes an end forget the connection, without a word to its peer.
    pub fn forget(&mut self, side: Side) {
        self.end_mut(side).fail(Failure::Reset);
    }

    /// Whether an end has finished an orderly close, or has no connection.
    #[inline]
    pub fn is_over(&self, side: Side) -> bool {
        let end = self.end(side);
        end.is_done() || matches!(end.state, State::Listening | State::Failed(_))
    }

    /// Whether an end has finished an orderly close that it began, which leaves it in the state TIME_WAIT.
    pub fn is_in_time_wait(&self, side: Side) -> bool {
        self.end(side).is_done() && self.end(side).closes_first
    }

    /// The segments in flight from an end: their arrival if it's known, a word for their kind, and their unread payload.
    pub fn in_flight(&self, from: Side) -> impl Iterator<Item = (Option<Nanos>, &'static str, Vec<u8>)> {
        let Half { end, wire, bytes } = &self.halves[from as usize];
        let read = end.written - bytes.len() as u64;
        let flying = wire.flying.iter().map(|(arrives, segment)| (Some(*arrives), segment));
        let in_links = wire.in_links.iter().filter(|(_, fate)| *fate != Some(false));
        flying.chain(in_links.map(|(segment, _)| (None, segment))).map(
            move |(arrives, Segment { kind, part, .. })| {
                let word = match kind {
                    Kind::Request => "connect",
                    Kind::Answer => "answer",
                    Kind::Reset => "reset",
                    Kind::Stream if part.length > 0 => "bytes",
                    Kind::Stream if part.is_last => "end",
                    Kind::Stream | Kind::WindowProbe => "ack",
                };
                let Range { start, end } = part.bytes();
                let index = |offset: u64| offset.saturating_sub(read) as usize;
                (arrives, word, bytes.copy(index(start)..index(end)))
            },
        )
    }

    /// Takes back a segment of [`Path::enter_links`], which has arrived or was dropped.
    pub fn leave_links(
        &mut self,
        now: Nanos,
        from: Side,
        ticket: u32,
        has_arrived: bool,
        path: &mut impl Path,
    ) {
        self.halves[from as usize].wire.leave_links(now, ticket, has_arrived, path);
    }

    /// Lists the addresses, outside the connection itself, that the arrival of a segment from one side will touch. Fetching them
    /// together waits for memory only once.
    #[inline]
    pub fn addresses_for_arrival(&self, from: Side) -> [usize; 6] {
        let (wire, back, flight) =
            (self.wire(from), self.wire(from.peer()), self.end(from.peer()).sender.scoreboard.ends());
        [
            ends_of(&wire.in_links)[0],
            ends_of(&wire.flying)[1],
            ends_of(&back.in_links)[1],
            ends_of(&back.flying)[1],
            flight[0],
            flight[1],
        ]
    }

    #[inline]
    pub fn has_segments_in_links(&self) -> bool {
        self.halves.iter().any(|half| !half.wire.in_links.is_empty())
    }

    /// Time at which [`Connection::advance`] has work; `None`: only the programs and the links can cause any.
    pub fn next_event_at(&self) -> Option<Nanos> {
        self.next_event(|from| self.first_arrival(from)).map(|(at, ..)| at)
    }

    #[inline]
    fn first_arrival(&self, from: Side) -> Option<Nanos> {
        self.wire(from).flying.front().map(|(arrives, _)| *arrives)
    }

    #[inline]
    pub(super) fn next_event(&self, arrival: impl Fn(Side) -> Option<Nanos>) -> Option<(Nanos, Side, Event)> {
        let mut next = (Nanos::MAX, Side::Client, Event::Timer);
        let mut consider = |at: Option<Nanos>, side, event| {
            if let Some(at) = at.filter(|at| *at < next.0) {
                next = (at, side, event);
            }
        };
        // An acknowledgement stops a timer that is due at the same time.
        for side in Side::BOTH {
            consider(arrival(side), side, Event::Arrival);
        }
        for side in Side::BOTH {
            let (end, peer) = (self.end(side), self.end(side.peer()));
            consider(end.deadline(), side, Event::Timer);
            // A probe that can learn nothing is left out, so that a simulation of stuck programs comes to rest.
            if peer.state != State::Open || peer.receiver.window_end() > end.sender.window_end() {
                consider(end.window_probe_after(self.now), side, Event::WindowProbe);
            }
        }
        Some(next).filter(|(at, ..)| *at < Nanos::MAX)
    }

    /// Handles all events up to `now`, each at its own time, and sends what the programs' calls have caused. Returns
    /// [`Connection::next_event_at`].
    pub fn advance(&mut self, now: Nanos, path: &mut impl Path) -> Option<Nanos> {
        self.handle_events(now, path);
        self.now = self.now.max(now);
        for side in Side::BOTH {
            self.transmit(side, path);
        }
        self.handle_events(now, path)
    }

    fn handle_events(&mut self, until: Nanos, path: &mut impl Path) -> Option<Nanos> {
        loop {
            let (at, side, event) = self.next_event(|from| self.first_arrival(from))?;
            if at > until {
                return Some(at);
            }
            self.now = self.now.max(at);
            let (now, Half { end, wire, .. }) = (self.now, &mut self.halves[side as usize]);
            match event {
                Event::Arrival => {
                    self.arrive(side, path);
                    self.transmit(side.peer(), path);
                }
                Event::Timer => end.expire(now, &mut |segment| wire.send(now, segment, path)),
                Event::WindowProbe => end.probe_window(),
            }
            self.transmit(side, path);
        }
    }

    fn transmit(&mut self, side: Side, path: &mut impl Path) {
        let (now, Half { end, wire, .. }) = (self.now, &mut self.halves[side as usize]);
        if let Some(remote) = self.remote.as_mut().filter(|remote| remote.side == side) {
            return wire.dropped.drain(..).for_each(|number| remote.report_dropped(number));
        }
        end.transmit(now, path.is_paused(side), &mut |segment| wire.send(now, segment, path));
        while let Some(number) = wire.dropped.pop() {
            end.sender.scoreboard.mark_dropped(number);
        }
    }

    /// Hands the first segment in flight from an end to the other.
    fn arrive(&mut self, from: Side, path: &mut impl Path) {
        let [client, server] = &mut self.halves;
        let (Half { wire, bytes, .. }, Half { end, wire: back, .. }) = match from {
            Side::Client => (client, server),
            Side::Server => (server, client),
        };
        let Some((_, segment)) = wire.flying.pop_front() else { return };
        release_if_empty(&mut wire.flying);
        back.heard = Some((*path.instant(self.now).end(), segment.train));
        if let Some(remote) = self.remote.as_mut().filter(|remote| remote.side != from) {
            return remote.export(&segment, bytes);
        }
        let step = match (from, end.state, segment.kind) {
            (Side::Client, State::Listening, Kind::Request) => Handshake::Request,
            (Side::Client, State::Opening, Kind::Stream | Kind::WindowProbe) => Handshake::Completion,
            _ => {
                end.receive(self.now, &segment);
                if end.receiver.is_expecting() && !path.is_paused(from.peer()) {
                    end.receiver.absorb(self.now, &end.options, &end.sender.round_trip);
                }
                return;
            }
        };
        match path.admit(step) {
            Admission::Accept(options) if step == Handshake::Request => end.accept_request(&segment, options),
            Admission::Accept(_) => {
                end.open(self.now, &segment);
                end.receive(self.now, &segment);
            }
            Admission::Refuse => end.refuse(),
            Admission::Drop => wire.dropped.push(segment.part.number),
            Admission::Defer(time) => wire.flying.push_front((self.now + time, segment)),
        }
    }
}
