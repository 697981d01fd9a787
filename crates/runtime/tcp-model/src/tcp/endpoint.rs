//! One end of a connection: the handshake, the close and resets (RFC 9293), around a sender and a receiver.

use super::receiver::Receiver;
use super::round_trip::back_off;
use super::segment::{Kind, Part, Segment};
use super::sender::Sender;
use super::{Config, Failure, Nanos, Options, SECOND, Side, State, TIME_WAIT};

/// Requests after which a client's timeout of 1 s begins to double: `net.ipv4.tcp_syn_linear_timeouts` plus 1.
const LINEAR_REQUESTS: u32 = 5;

/// Requests that a client sends before it gives up, after 131 s.
const MAX_REQUESTS: u32 = 11;

/// Probes of a closed window that may stay unanswered.
const MAX_WINDOW_PROBES: u32 = 15;

#[derive(Debug)]
pub(super) struct Endpoint {
    side: Side,
    timeout: Nanos,
    pub(super) state: State,
    pub(super) options: Options,
    pub(super) sender: Sender,
    pub(super) receiver: Receiver,
    /// Bytes that the program has written, and whether it has ended its stream. A pause keeps them from the sender.
    pub(super) written: u64,
    pub(super) is_finished: bool,
    /// The program reads no more, so further bytes cause a reset.
    pub(super) is_deaf: bool,
    /// Time at which the program closed the socket, or of the last segment after that.
    pub(super) orphaned_at: Option<Nanos>,
    /// This end has ended its stream before the peer did.
    pub(super) closes_first: bool,
    /// Packets of the handshake that this end has sent, and the times of the first and of the next one.
    attempts: u32,
    first_attempt_at: Nanos,
    next_attempt_at: Nanos,
    window_probes: u32,
    /// A segment that has to leave besides those of the sender and the receiver.
    owed: Option<Kind>,
}

impl Endpoint {
    pub(super) fn new(side: Side, config: Config, options: Options) -> Endpoint {
        Endpoint {
            side,
            timeout: config.timeout,
            state: if side == Side::Client { State::Opening } else { State::Listening },
            options,
            sender: Sender::new(config),
            receiver: Receiver::default(),
            written: 0,
            is_finished: false,
            is_deaf: false,
            orphaned_at: None,
            closes_first: false,
            attempts: 0,
            first_attempt_at: 0,
            next_attempt_at: 0,
            window_probes: 0,
            owed: None,
        }
    }

    /// Whether both streams have ended, as far as this end knows.
    pub(super) fn is_done(&self) -> bool {
        self.sender.is_done() && self.receiver.has_ended()
    }

    /// Whether an acknowledgement could let more of the stream leave.
    pub(super) fn has_unsent(&self) -> bool {
        self.sender.has_unsent(self.written + u64::from(self.is_finished))
    }

    /// Ends the connection at this end. The peer gets a reset if it can know the connection.
    pub(super) fn abort(&mut self) {
        if self.state == State::Open && !self.is_done() {
            self.owed = Some(Kind::Reset);
        }
        self.fail(Failure::Reset);
    }

    /// Ends the connection at this end, without a word to the peer.
    pub(super) fn fail(&mut self, failure: Failure) {
        if !matches!(self.state, State::Failed(_)) {
            self.state = State::Failed(failure);
        }
    }

    /// Takes a request that a listener with these options has admitted.
    pub(super) fn accept_request(&mut self, segment: &Segment, options: Options) {
        (self.state, self.options) = (State::Opening, options);
        self.receiver.echo(segment);
    }

    /// Answers a packet of the handshake that no listener takes.
    pub(super) fn refuse(&mut self) {
        (self.state, self.attempts, self.owed) = (State::Listening, 0, Some(Kind::Reset));
    }

    /// Completes the handshake with this segment.
    pub(super) fn open(&mut self, now: Nanos, segment: &Segment) {
        self.state = State::Open;
        self.sender.open(now, &segment.acknowledgement, self.attempts);
    }

    pub(super) fn receive(&mut self, now: Nanos, segment: &Segment) {
        match (self.state, segment.kind) {
            (State::Opening, Kind::Reset) if self.side == Side::Client => self.fail(Failure::Refused),
            (State::Opening, Kind::Reset) => (self.state, self.attempts) = (State::Listening, 0),
            (State::Open, Kind::Reset) if !self.is_done() => self.fail(Failure::Reset),
            (_, Kind::Reset) => {}
            (State::Listening | State::Failed(_), _) => self.owed = Some(Kind::Reset),
            (State::Opening, Kind::Request) => {
                self.receiver.echo(segment);
                self.owed = Some(Kind::Answer);
            }
            (State::Opening | State::Open, Kind::Answer) => {
                if self.state == State::Opening {
                    self.open(now, segment);
                }
                self.receiver.echo(segment);
                self.receiver.due_at = Some(now);
            }
            (State::Open, Kind::Request | Kind::WindowProbe) => self.receiver.due_at = Some(now),
            (State::Open, Kind::Stream) => self.receive_stream(now, segment),
            // Only a peer that has completed the handshake sends these, and the connection admits them first.
            (State::Opening, Kind::Stream | Kind::WindowProbe) => {}
        }
    }

    fn receive_stream(&mut self, now: Nanos, segment: &Segment) {
        let part = segment.part;
        if self.is_deaf && part.length > 0 && part.bytes().end > self.receiver.arrived() {
            return self.abort();
        }
        self.window_probes = 0;
        self.orphaned_at = self.orphaned_at.map(|_| now);
        self.sender.acknowledge(now, &segment.acknowledgement);
        if !part.is_empty() {
            self.receiver.receive(now, segment, &self.sender.round_trip);
        }
    }

    fn segment(&mut self, now: Nanos, kind: Kind, part: Part) -> Segment {
        Segment {
            kind,
            part,
            acknowledgement: self.receiver.acknowledge(&self.options),
            sent_at: now,
            train: 0,
        }
    }

    /// Sends everything that may leave. `is_paused`: the program's latest calls have no effect yet.
    pub(super) fn transmit(&mut self, now: Nanos, is_paused: bool, send: &mut impl FnMut(Segment)) {
        if self.state == State::Opening && self.attempts == 0 && !(is_paused && self.side == Side::Client) {
            self.first_attempt_at = now;
            self.attempt(now);
        }
        if let Some(kind) = self.owed.take() {
            send(self.segment(now, kind, Part::default()));
        }
        if self.state != State::Open {
            return;
        }
        if !is_paused {
            self.sender.submit(now, self.written, self.is_finished);
        }
        let (receiver, options) = (&mut self.receiver, &self.options);
        self.sender.transmit(now, options, &mut |part| {
            receiver.note_answer(now);
            send(Segment {
                kind: Kind::Stream,
                part,
                acknowledgement: receiver.acknowledge(options),
                sent_at: now,
                train: 0,
            });
        });
        if self.receiver.due_at.is_some_and(|at| at <= now) {
            send(self.segment(now, Kind::Stream, Part::default()));
        }
    }

    /// Sends this end's packet of the handshake, for the first time or again.
    fn attempt(&mut self, now: Nanos) {
        self.attempts += 1;
        let (kind, linear) = match self.side {
            Side::Client => (Kind::Request, LINEAR_REQUESTS),
            Side::Server => (Kind::Answer, 1),
        };
        self.owed = Some(kind);
        self.next_attempt_at = now + back_off(SECOND, self.attempts.saturating_sub(linear));
    }

    /// Time at which a closed socket stops waiting for the end of its peer's stream.
    #[inline]
    fn orphan_deadline(&self) -> Option<Nanos> {
        self.orphaned_at
            .filter(|_| self.sender.is_done() && !self.receiver.has_ended())
            .map(|at| at + TIME_WAIT)
    }

    /// Time of the next timer, except for probes of a closed window.
    #[inline]
    pub(super) fn deadline(&self) -> Option<Nanos> {
        let earlier = |one: Option<Nanos>, other: Option<Nanos>| match (one, other) {
            (Some(one), Some(other)) => Some(one.min(other)),
            _ => one.or(other),
        };
        match self.state {
            State::Opening => (self.attempts > 0).then_some(self.next_attempt_at),
            State::Open => {
                earlier(earlier(self.sender.deadline(), self.receiver.due_at), self.orphan_deadline())
            }
            State::Listening | State::Failed(_) => None,
        }
    }

    /// Handles the timers that are due.
    pub(super) fn expire(&mut self, now: Nanos, send: &mut impl FnMut(Segment)) {
        let is_due = |deadline: Option<Nanos>| deadline.is_some_and(|at| at <= now);
        if self.state == State::Opening {
            match self.side {
                Side::Client if self.attempts == MAX_REQUESTS => self.fail(Failure::Unanswered),
                Side::Server if now - self.first_attempt_at >= self.timeout => self.fail(Failure::TimedOut),
                _ => self.attempt(now),
            }
        } else if self.sender.has_timed_out(now) || is_due(self.orphan_deadline()) {
            self.fail(Failure::TimedOut);
        } else if is_due(self.receiver.due_at) {
            self.receiver.note_silence();
        } else if let Some(part) = self.sender.expire(now) {
            send(self.segment(now, Kind::Stream, part));
        }
    }

    /// Time of the first probe of the peer's closed window after `now`.
    #[inline]
    pub(super) fn window_probe_after(&self, now: Nanos) -> Option<Nanos> {
        let mut at = self.sender.blocked_since().filter(|_| self.state == State::Open)?;
        let mut times = 0;
        while at <= now {
            at += back_off(self.sender.round_trip.timeout(), times);
            times += 1;
        }
        Some(at)
    }

    pub(super) fn probe_window(&mut self) {
        self.window_probes += 1;
        if self.window_probes > MAX_WINDOW_PROBES {
            self.fail(Failure::TimedOut);
        } else {
            self.owed = Some(Kind::WindowProbe);
        }
    }
}
