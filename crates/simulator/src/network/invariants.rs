//! The invariants that the network relies on. They are checked when `SPLAY_INVARIANTS=1` is set, so every
//! simulation in a test exercises them.
//!
//! The clock is checked at each event. The other invariants need a scan of the whole network, which happens
//! after 1, 2, 4 ... steps until the interval reaches a multiple of the network's size, and when the network is
//! dropped. A scan changes nothing, so it has no effect on a recording.

#[cfg(test)]
mod random;
#[cfg(test)]
pub(super) mod tests;

use splay_drivers::driver::SocketId;
use splay_model::invariants::are_checked;

use super::socket::{Socket, SocketRef, SocketState, Stream};
use super::tcp::MAX_BACKLOG;
use super::{Event, Network};
use crate::time::Time;

/// Steps between two scans for each socket, owner, event and queued datagram. Scanning one of them takes about as
/// long as a step, so the scans add a few percent to the network's work.
const STEPS_PER_ITEM: u64 = 32;

/// What a scan costs even in an empty network, in items.
const FIXED_ITEMS: usize = 8;

/// The bookkeeping that only the invariants need.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Datagrams that sockets have sent. A twin gets a datagram of its own.
    sent: u64,
    /// Copies that the network has made: duplicates, and one for each host and each socket that a multicast reaches.
    copied: u64,
    /// Datagrams that have entered a socket's inbox.
    delivered: u64,
    /// Datagrams that others stand for: a multicast that was copied, and a repetition of a held message.
    replaced: u64,
    /// The network's time at the last step.
    clock: Time,
    /// Events and moves of the clock so far.
    steps: u64,
    /// The step after which the next scan is due.
    next_scan: u64,
}

impl Ledger {
    pub(super) fn count_sent(&mut self) {
        self.sent += 1;
    }

    pub(super) fn count_copied(&mut self) {
        self.copied += 1;
    }

    pub(super) fn count_delivered(&mut self) {
        self.delivered += 1;
    }

    /// A datagram has left an inbox again, and counts as dropped.
    pub(super) fn take_back_delivered(&mut self) {
        self.delivered -= 1;
    }

    pub(super) fn count_replaced(&mut self) {
        self.replaced += 1;
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if are_checked() && !std::thread::panicking() {
            self.scan();
        }
    }
}

impl Network {
    /// Checks a step to the time `to`, which is that of an event or of the driver's clock.
    #[inline]
    pub(super) fn check_step(&mut self, to: Time) {
        let (before, now) = (self.ledger.clock, self.now);
        // Time never runs backwards.
        assert!(
            before <= now && now <= to,
            "invariant `time runs forwards`: it goes from {before} over {now} to {to}"
        );
        self.ledger.clock = to;
        self.ledger.steps += 1;
    }

    #[inline]
    pub(super) fn scan_if_due(&mut self) {
        let steps = self.ledger.steps;
        if steps >= self.ledger.next_scan {
            let items = (self.scan() + FIXED_ITEMS) as u64;
            self.ledger.next_scan = steps + steps.min(items * STEPS_PER_ITEM);
        }
    }

    /// Checks the whole network. Returns the number of items that this has read.
    #[cold]
    fn scan(&self) -> usize {
        let mut items = self.sockets.capacity() + self.owned.len() + self.links.capacity();
        items += self.check_events();
        items += self.check_datagrams();
        self.check_owners();
        self.check_ports();
        self.check_reports();
        assert!(
            self.model.as_ref().is_none_or(|model| model.has_consistent_faults()),
            "invariant `fault index`: at {}, the index or the counts differ from the active faults",
            self.now
        );
        for (number, socket) in &self.sockets {
            items += self.check_buffers(
                SocketRef { id: SocketId(number as u32), generation: socket.generation },
                socket,
            );
        }
        items + self.check_connections()
    }

    fn check_events(&self) -> usize {
        let mut count = self.paused.len();
        for (at, _, event) in self.events.iter() {
            // No event lies in the past.
            assert!(
                at >= self.now,
                "invariant `no event in the past`: at {}, {event:?} is due at {at}",
                self.now
            );
            count += 1;
        }
        for (host, event) in &self.paused {
            // An event is put aside only while its host is paused. Nothing else would bring it back.
            assert!(
                self.is_paused(*host),
                "invariant `paused events`: {event:?} waits for {host:?}, which runs"
            );
        }
        count
    }

    /// Every datagram that was sent or copied is delivered, dropped, replaced or in flight. Returns the number in flight.
    fn check_datagrams(&self) -> usize {
        let scheduled = self.events.iter().map(|(_, _, event)| event);
        let paused = self.paused.iter().map(|(_, event)| event);
        let held = self.held.iter().flat_map(|held| held.events());
        let is_datagram = |event: &&Event| matches!(event, Event::Datagram(_) | Event::DepartDatagram(_));
        let mut in_flight = scheduled.chain(paused).chain(held).filter(is_datagram).count();
        in_flight += self.datagrams_in_links().count();
        let Ledger { sent, copied, delivered, replaced, .. } = self.ledger;
        let dropped = self.counters.drops;
        assert!(
            sent + copied == delivered + dropped + replaced + in_flight as u64,
            "invariant `datagrams are conserved`: {sent} were sent and {copied} copied, but {delivered} are \
             delivered, {dropped} dropped, {replaced} replaced and {in_flight} in flight"
        );
        in_flight
    }

    /// `owned` lists each socket once, under its owner and in ascending order.
    fn check_owners(&self) {
        let mut listed = 0;
        for (owner, numbers) in (0..).zip(&self.owned) {
            let is_own =
                |number: &u32| self.get(SocketId(*number)).is_ok_and(|socket| socket.owner.0 == owner);
            assert!(
                numbers.is_sorted_by(|one, next| one < next) && numbers.iter().all(is_own),
                "invariant `socket owners`: \
                 owner {owner} lists {numbers:?}, which aren't its sockets in order"
            );
            listed += numbers.len();
        }
        let open = self.sockets.len();
        assert!(
            listed == open,
            "invariant `socket owners`: {open} sockets are open, and {listed} have an owner"
        );
    }

    fn check_ports(&self) {
        let mut bindings = 0;
        for (side, address, binding) in self.ports.bindings() {
            // A binding belongs to an open socket with that host, transport and address, and listens if the socket does.
            let socket = self.get(binding.socket).ok();
            let agrees = |socket: &Socket| {
                socket.claimed
                    && self.side(socket) == side
                    && socket.local.is_some_and(|local| (local.ip(), local.port()) == address)
                    && matches!(socket.state, SocketState::Listening(_)) == binding.listening
            };
            assert!(
                socket.is_some_and(agrees),
                "invariant `port bindings`: \
                 {address:?} of {side:?} has {binding:?}, whose socket is {socket:?}"
            );
            bindings += 1;
        }
        // Each bound socket has one binding.
        let bound = self.sockets.iter().filter(|(_, socket)| socket.claimed).count();
        assert!(
            bindings == bound,
            "invariant `port bindings`: {bound} sockets are bound, with {bindings} bindings"
        );
    }

    /// `reports` lists exactly the sockets that are marked as queued. A marked socket is never added again, so one
    /// that is missing would never wake its owner.
    fn check_reports(&self) {
        let listed = || self.reports.iter().filter_map(|which| self.live_socket(*which));
        let marked = self.sockets.iter().filter(|(_, socket)| socket.report.queued).count();
        assert!(
            listed().all(|socket| socket.report.queued) && listed().count() == marked,
            "invariant `readiness reports`: {marked} sockets are marked, and the list is {:?}",
            self.reports
        );
    }

    /// Checks what waits in a socket. Returns the number of datagrams or connections.
    fn check_buffers(&self, which: SocketRef, socket: &Socket) -> usize {
        match &socket.state {
            SocketState::Datagrams(datagrams) => {
                let Some(waiting) = &datagrams.inbox.0 else { return 0 };
                // The part of the receive buffer in use is what the waiting datagrams take.
                let all = waiting.others.iter().chain([&waiting.first]);
                let cost: usize = all
                    .map(|datagram| splay_tcp_model::packet_size::buffered_size(datagram.bytes.len()))
                    .sum();
                assert!(
                    waiting.cost == cost,
                    "invariant `receive buffers`: {which:?} counts {} bytes for datagrams that take {cost}",
                    waiting.cost
                );
                datagrams.inbox.len()
            }
            SocketState::Listening(listener) => {
                // A backlog has only open streams of the listener's owner, and no more than Linux allows. It can
                // exceed the present limit, which a second `listen` may have lowered.
                let is_own_stream = |id: &SocketId| {
                    let waiting = self.get(*id);
                    waiting.is_ok_and(|other| {
                        other.owner == socket.owner && matches!(other.state, SocketState::Stream(_))
                    })
                };
                let waiting = &listener.waiting;
                assert!(
                    waiting.len() <= MAX_BACKLOG as usize + 1 && waiting.iter().all(is_own_stream),
                    "invariant `backlogs`: \
                     {which:?} has {waiting:?}, which are too many or not its owner's streams"
                );
                waiting.len()
            }
            SocketState::Stream(stream) => {
                self.check_ideal_stream(which, stream);
                0
            }
            SocketState::Fresh | SocketState::Connecting { .. } => 0,
        }
    }

    fn check_ideal_stream(&self, which: SocketRef, stream: &Stream) {
        let Some(end) = stream.ideal() else { return };
        // A socket offers exactly the bytes that have arrived.
        assert!(
            stream.unread == end.inbox.len(),
            "invariant `unread bytes`: {which:?} offers {}, but {} have arrived",
            stream.unread,
            end.inbox.len()
        );
        // The window bounds the room of a stream, and its peer has no more to read than was written into the rest.
        let arrived = match self.live_socket(end.peer).map(|peer| &peer.state) {
            Some(SocketState::Stream(peer)) if peer.ideal().is_some_and(|back| back.peer == which) => {
                peer.unread
            }
            _ => 0,
        };
        assert!(
            stream.room + arrived <= end.window,
            "invariant `stream windows`: \
             {which:?} has {} bytes of room and {arrived} at its peer, in a window of {}",
            stream.room,
            end.window
        );
    }
}
