//! A model of Linux's TCP, segment by segment, for the simulated and the emulated network. Pure.
//!
//! A [`Connection`] has both ends and the segments between them. Its user plays the two programs, and supplies
//! the [`Path`]. The algorithms are those of the RFCs that each file names, with the constants of Linux.
//!
//! The segments of one direction never overtake each other. So an acknowledgement reveals the fate of all
//! earlier segments, and the model needs no heuristics for reordering.
//!
//! * handshake: `connect` returns after one round trip, and `accept` half a round trip later. A greeting of
//!   the server arrives after two.
//! * lost requests: the client asks again after 1, 2, 3, 4, 5, 7, 11 ... s. After 131 s `connect` fails with
//!   `timeout`.
//! * full backlog: the server drops the first or the third packet, which comes again. Its program can accept
//!   between packets that arrive together.
//! * segments: 1,448 bytes and 52 bytes of headers; 65,483 bytes within an instance.
//! * slow start: the window begins with 10 segments and doubles in each round trip, until HyStart finds the
//!   path full.
//! * loss: a later segment or a tail loss probe reveals it. The window shrinks to 70 %, and grows again by
//!   CUBIC's function.
//! * timeout: the round trip plus its variation, at least 200 ms more; it doubles up to 120 s. The window
//!   restarts with one segment.
//! * idle connection: the window halves for each timeout that passes, down to 10 segments.
//! * buffers: the send buffer grows from 87 kB to 4 MiB, and the receive window from 64 KiB to 6 MiB.
//!   `send-buffer-size` and `recv-buffer-size` fix them.
//! * small writes: a small segment waits until the previous small one is acknowledged (Nagle), unless
//!   `tcp-nodelay` is set. An acknowledgement waits up to 40 ms for an answer.
//! * silent peer: after 924.6 s without an acknowledgement the connection breaks at the sender. Its peer
//!   learns nothing.
//! * reset: a single packet, which can be lost. An end that missed it gets another one when it sends.
//! * TIME_WAIT: the end that closes first keeps its port for 60 s. `bind` then fails, unless the old and the
//!   new socket have `reuseaddr`, which `socket.bind` sets.
//!
//! The model follows the kernel of an idle machine. A busy machine leaves slow start later, which shortens
//! long transfers with rare losses. At 50 Mbit/s, 50 ms and 0.1 % loss, 10 MB took 2.7 s on a busy machine,
//! 3.8 s on an idle one, and 3.8 s in a simulation.

mod connection;
mod cubic;
mod endpoint;
mod long_transfer;
mod receiver;
mod remote;
mod round_trip;
mod scoreboard;
mod segment;
mod sender;
mod slow_start;
mod usage;
mod window;
mod wire;

use std::num::NonZeroU64;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use splay_model::seed::SplitMix64;

pub use connection::Connection;
pub use remote::MalformedFrame;
pub use window::Window;

use crate::Nanos;
use crate::packet_size::MTU_BYTES;

const MILLISECOND: Nanos = 1_000_000;

const SECOND: Nanos = 1_000_000_000;

/// Headers of IPv4 and TCP, with the option for timestamps.
pub const HEADER_BYTES: usize = 52;

/// Greatest payload of a segment on Ethernet.
pub const SEGMENT_BYTES: usize = MTU_BYTES - HEADER_BYTES;

/// Greatest payload of a segment on the loopback interface.
pub const LOOPBACK_SEGMENT_BYTES: usize = 65_535 - HEADER_BYTES;

/// Time without an acknowledgement after which an end gives up: Linux's 15 retransmissions.
pub const CONNECTION_TIMEOUT: Duration = Duration::from_millis(924_600);

/// Duration of the state TIME_WAIT, and the time that a closed socket waits for the end of its peer's stream.
pub const TIME_WAIT: Nanos = 60 * SECOND;

/// Returns the size of a socket's buffer for which a program asks. Linux doubles the request for its own overhead, within
/// the default of `net.core.rmem_max` and `wmem_max`.
pub fn buffer_bytes(requested: usize) -> u32 {
    2 * requested.clamp(1152, 4 << 20) as u32
}

/// An end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The end that connects.
    Client,
    /// The end that accepts.
    Server,
}

impl Side {
    /// Both ends, in the order of their indices.
    pub const BOTH: [Side; 2] = [Side::Client, Side::Server];

    /// The other end.
    pub fn peer(self) -> Side {
        match self {
            Side::Client => Side::Server,
            Side::Server => Side::Client,
        }
    }
}

/// Properties of a connection that no program sets.
#[derive(Debug, Clone, Copy)]
pub struct Config {
    /// Greatest payload of a segment.
    pub segment_bytes: usize,
    /// See [`CONNECTION_TIMEOUT`].
    pub timeout: Nanos,
}

/// The options of a socket that change the timing of its connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    /// `TCP_NODELAY`: Nagle's algorithm is off.
    pub no_delay: bool,
    /// `SO_SNDBUF` by [`buffer_bytes`]; `None`: the buffer grows.
    pub send_buffer_bytes: Option<u32>,
    /// The same for `SO_RCVBUF`.
    pub receive_buffer_bytes: Option<u32>,
}

/// State of one end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The server has no request.
    Listening,
    /// The end has sent its part of the handshake, and waits for the peer's.
    Opening,
    /// The handshake is complete. The state lasts through an orderly close.
    Open,
    /// The connection has ended in another way.
    Failed(Failure),
}

/// Reason why an end has no connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The server answered the request with a reset.
    Refused,
    /// No request got an answer.
    Unanswered,
    /// One of the ends reset the connection.
    Reset,
    /// The peer acknowledged nothing for too long.
    TimedOut,
}

impl Failure {
    /// The error that the program gets.
    pub fn code(self) -> i32 {
        match self {
            Failure::Refused => libc::ECONNREFUSED,
            Failure::Reset => libc::ECONNRESET,
            Failure::Unanswered | Failure::TimedOut => libc::ETIMEDOUT,
        }
    }
}

/// The two steps at which a server's machine decides about a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handshake {
    /// The first packet arrives.
    Request,
    /// The third packet arrives. An accepted connection enters the backlog.
    Completion,
}

/// The decision of a server's machine about a packet of the handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// A socket with these options listens.
    Accept(Options),
    /// The machine answers with a reset.
    Refuse,
    /// The machine drops the packet.
    Drop,
    /// The machine decides after this time.
    Defer(Nanos),
}

/// The random numbers from which the segments of a train draw their delay. They share these rather than the delay itself, so
/// that a fault still applies to each segment at its own time.
#[derive(Debug, Clone, Copy)]
pub struct Luck(NonZeroU64);

impl Luck {
    /// Calls `draw` with the numbers of a train. The first call takes them from `source`.
    #[inline]
    pub fn draw<T>(
        luck: &mut Option<Luck>,
        source: &mut SplitMix64,
        draw: impl FnOnce(&mut SplitMix64) -> T,
    ) -> T {
        match luck {
            Some(luck) => draw(&mut SplitMix64::new(luck.0.get())),
            None => {
                *luck = NonZeroU64::new(source.state()).map(Luck);
                draw(source)
            }
        }
    }
}

/// The network and the machines around a connection. `from` is the end that sends.
pub trait Path {
    /// Whether a direction has limited links. If it has none, [`Path::loses`] and [`Path::delay`] decide about its packets.
    fn is_limited(&mut self, from: Side) -> bool;

    /// Sends a packet through the [links](crate::links). The ticket must come back in [`Connection::leave_links`].
    /// `luck` is that of its train, as for [`Path::delay`].
    fn enter_links(&mut self, from: Side, now: Nanos, ticket: u32, bytes: usize, luck: &mut Option<Luck>);

    /// Draws whether a packet is lost.
    fn loses(&mut self, from: Side) -> bool;

    /// Draws the delay of a packet, with the `luck` of its train.
    fn delay(&mut self, from: Side, luck: &mut Option<Luck>) -> Nanos;

    /// Decides about a packet of the handshake at the server.
    fn admit(&mut self, step: Handshake) -> Admission;

    /// The times that count as the same instant as an event at `now`. Segments that are sent at one instant share their luck.
    #[inline]
    fn instant(&self, now: Nanos) -> RangeInclusive<Nanos> {
        now..=now
    }

    /// Whether a fault holds back what the program of an end sends.
    fn is_paused(&self, _side: Side) -> bool {
        false
    }

    /// Takes note of the fate of bytes, with their times of departure and arrival; `None`: they are lost.
    fn observe(&mut self, _from: Side, _bytes: Range<u64>, _left: Nanos, _arrives: Option<Nanos>) {}
}
