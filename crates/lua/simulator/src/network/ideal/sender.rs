//! The sender of an ideal stream on a network with a model: queues for limited links, losses, and retransmissions.
//!
//! A lost segment holds back all later ones until a retransmission arrives. Three later segments that arrive cause
//! a retransmission after a round trip; otherwise it happens after a timeout that doubles each time.

use std::collections::VecDeque;

use splay_drivers::driver::{Owner, SharedBytes};
use splay_model::drops::DropCause;
use splay_model::queues::DEFAULT_DATAGRAMS;

use super::IdealEnd;
use crate::model::flow_queue::Completion;
use crate::model::{Delivery, is_modelled};
use crate::network::datagrams::Datagram;
use crate::network::socket::{Carrier, SocketRef, SocketState, Stream};
use crate::network::{Event, Fate, Network};
use crate::observer::ConnectionId;
use crate::time::Time;

/// Payload of a segment: Ethernet's 1500 bytes less the IPv4 and TCP headers.
const SEGMENT_BYTES: usize = 1460;

/// Bytes that wait for a limited link together, so that the first ones arrive before all are sent.
const CHUNK_BYTES: usize = 8 * SEGMENT_BYTES;

/// Least retransmission timeout above a round trip.
const MIN_RETRANSMISSION_TIMEOUT: Time = 200_000_000;

/// Greatest time between two retransmissions.
const MAX_RETRANSMISSION_TIMEOUT: Time = 120_000_000_000;

/// Later segments that must arrive for a fast retransmission, before the timeout.
const FAST_RETRANSMIT_SEGMENTS: u32 = 3;

/// Something on its way through the model.
#[derive(Debug)]
pub(in crate::network) enum Transmission {
    /// Bytes of a stream.
    Bytes(SharedBytes),
    /// The end of a stream.
    End,
    /// A datagram.
    Datagram(Box<Datagram>),
}

/// A unit that gets one fair share of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::network) enum Flow {
    /// One direction of a connection.
    Stream(SocketRef),
    /// All datagrams from one host to another.
    Datagrams(Owner, Owner),
}

/// The sending end of one direction of a connection. It outlives its socket until all bytes have arrived.
#[derive(Debug)]
pub(in crate::network) struct StreamSender {
    to: SocketRef,
    here: Owner,
    there: Owner,
    connection: Option<ConnectionId>,
    /// Arrival of the last transmission, which later ones may not overtake.
    last_arrival: Time,
    /// Transmissions from the first lost one on, each with its arrival; `None`: it is lost.
    held: VecDeque<(Transmission, Option<Time>)>,
    /// Number of the newest timer, the only valid one.
    timer: u32,
    retries: u32,
    /// Time at which the first held transmission was lost.
    since: Time,
    /// Segments that arrived after the lost one.
    evidence: u32,
    /// The socket has been closed.
    finished: bool,
}

impl Network {
    /// Returns the time until the peer of a socket learns that bytes were read.
    pub(in crate::network) fn acknowledgement(&mut self, here: Owner, there: Owner) -> Time {
        match &mut self.model {
            Some(model) if is_modelled(here, there) => model.round_trip(here, there) / 2,
            _ => self.plain_delay(here, there),
        }
    }

    fn make_sender(&self, from: SocketRef, owner: Owner, stream: &Stream, end: &IdealEnd) -> StreamSender {
        let (here, there) = self.ends(owner, stream.peer_address);
        StreamSender {
            to: end.peer,
            here,
            there,
            connection: self.connection_of(from.id),
            last_arrival: end.last_arrival,
            held: VecDeque::new(),
            timer: 0,
            retries: 0,
            since: 0,
            evidence: 0,
            finished: false,
        }
    }

    /// Sends something on a stream.
    pub(in crate::network) fn send_on_stream(&mut self, from: SocketRef, transmission: Transmission) {
        if !self.senders.contains_key(&from) {
            let Ok(socket) = self.get(from.id) else { return };
            let SocketState::Stream(stream) = &socket.state else { return };
            let Some(end) = stream.ideal() else { return };
            let sender = self.make_sender(from, socket.owner, stream, end);
            self.senders.insert(from, sender);
        }
        self.queue_for_links(from, transmission);
    }

    /// Queues a transmission for the limited links of its path. Without such links it leaves at once.
    fn queue_for_links(&mut self, from: SocketRef, transmission: Transmission) {
        let Some(sender) = self.senders.get(&from) else { return };
        let (here, there, key) = (sender.here, sender.there, Flow::Stream(from));
        let Some(model) = self.model.as_mut().filter(|_| is_modelled(here, there)) else {
            return self.leave_host(from, transmission);
        };
        if self.queues.waiting(key) == 0 && !model.is_limited(here, there) {
            return self.leave_host(from, transmission);
        }
        let links = model.capacities(here, there);
        let mut due = Vec::new();
        match transmission {
            Transmission::Bytes(bytes) => {
                for start in (0..bytes.len()).step_by(CHUNK_BYTES) {
                    let piece = bytes.slice(start..bytes.len().min(start + CHUNK_BYTES));
                    self.queues.push(
                        self.now,
                        key,
                        &links,
                        piece.len(),
                        Transmission::Bytes(piece),
                        &mut due,
                    );
                }
            }
            transmission => self.queues.push(self.now, key, &links, 0, transmission, &mut due),
        }
        self.schedule_completions(due);
    }

    fn schedule_completions(&mut self, due: Vec<Completion<Flow>>) {
        for due in due {
            self.events.schedule(due.at.max(self.now), Event::Completed(due));
        }
    }

    /// Handles a completion: the first transmission of a flow leaves.
    pub(in crate::network) fn complete_transmission(&mut self, completion: Completion<Flow>) {
        let mut due = Vec::new();
        let transmission = self.queues.complete(self.now, completion, &mut due);
        self.schedule_completions(due);
        match (transmission, completion.key) {
            (Some(Transmission::Datagram(datagram)), _) => self.datagram_leaves_host(*datagram),
            (Some(transmission), Flow::Stream(from)) => self.leave_host(from, transmission),
            _ => {}
        }
    }

    /// Sends a transmission of a stream from its host.
    pub(in crate::network) fn leave_host(&mut self, from: SocketRef, transmission: Transmission) {
        let Some(sender) = self.senders.get(&from) else { return };
        let (here, there) = (sender.here, sender.there);
        if self.is_paused(here) {
            return self.paused.push((here, Event::Depart { from, transmission }));
        }
        let loses_some = self.model.as_mut().filter(|_| is_modelled(here, there)).is_some_and(|model| {
            let loss = model.loss(here, there, &[]);
            loss < 1.0 && (loss > 0.0 || model.has_bursts(here, there))
        });
        match transmission {
            // Each segment is lost or not. Segments between two lost ones stay together.
            Transmission::Bytes(bytes) if bytes.len() > SEGMENT_BYTES && loses_some => {
                let mut together: Option<(usize, Delivery)> = None;
                let mut start = 0;
                while start < bytes.len() {
                    let end = bytes.len().min(start + SEGMENT_BYTES);
                    match self.delivery(here, there, &[]) {
                        Some(delivery) => {
                            together = Some((together.map_or(start, |(first, _)| first), delivery))
                        }
                        None => {
                            if let Some((first, delivery)) = together.take() {
                                self.deliver_or_hold(
                                    from,
                                    Transmission::Bytes(bytes.slice(first..start)),
                                    Some(delivery),
                                );
                            }
                            self.deliver_or_hold(from, Transmission::Bytes(bytes.slice(start..end)), None);
                        }
                    }
                    start = end;
                }
                if let Some((first, delivery)) = together {
                    self.deliver_or_hold(
                        from,
                        Transmission::Bytes(bytes.slice(first..bytes.len())),
                        Some(delivery),
                    );
                }
            }
            transmission => {
                let delivery = self.delivery(here, there, &[]);
                self.deliver_or_hold(from, transmission, delivery);
            }
        }
        self.remove_if_done(from);
    }

    /// Schedules the arrival of a transmission, or holds it until a retransmission arrives.
    fn deliver_or_hold(&mut self, from: SocketRef, transmission: Transmission, delivery: Option<Delivery>) {
        let now = self.now;
        let Some(sender) = self.senders.get_mut(&from) else { return };
        let arrives = delivery.map(|delivery| now.saturating_add(delivery.delay));
        if let (None, Transmission::Bytes(bytes)) = (arrives, &transmission) {
            let (here, there, connection) = (sender.here, sender.there, sender.connection);
            self.observe_loss((here, there), connection, bytes);
        }
        let Some(sender) = self.senders.get_mut(&from) else { return };
        if let Some(at) = arrives.filter(|_| sender.held.is_empty()) {
            return self.schedule_arrival(
                from,
                transmission,
                at,
                delivery.is_some_and(|delivery| delivery.faulted),
            );
        }
        let segments = match &transmission {
            Transmission::Bytes(bytes) => bytes.len().div_ceil(SEGMENT_BYTES) as u32,
            _ => 1,
        };
        sender.held.push_back((transmission, arrives));
        if sender.held.len() == 1 {
            (sender.retries, sender.evidence, sender.since) = (0, 0, now);
            return self.start_retransmission_timer(from);
        }
        let known = sender.evidence >= FAST_RETRANSMIT_SEGMENTS;
        sender.evidence += if arrives.is_some() { segments } else { 0 };
        if !known && sender.evidence >= FAST_RETRANSMIT_SEGMENTS && sender.retries == 0 {
            let (here, there) = (sender.here, sender.there);
            let round_trip = self.model.as_mut().map_or(0, |model| model.round_trip(here, there));
            self.schedule_retransmission(from, now + round_trip);
        }
    }

    /// Schedules the arrival of a transmission. `faulted`: a fault has changed its time.
    fn schedule_arrival(&mut self, from: SocketRef, transmission: Transmission, at: Time, faulted: bool) {
        let Some(sender) = self.senders.get_mut(&from) else { return };
        let at = at.max(sender.last_arrival);
        sender.last_arrival = at;
        let StreamSender { to, here, there, connection, .. } = *sender;
        if let Some(Stream { carrier: Carrier::Ideal(end), .. }) = self.stream_mut(to) {
            end.last_due = at;
        }
        if let Transmission::Bytes(bytes) = &transmission {
            self.observe((here, there), Fate { arrives: Some(at), faulted }, connection, bytes);
        }
        match transmission {
            Transmission::Bytes(bytes) => self.events.schedule(at, Event::Data { to, from, bytes }),
            Transmission::End => self.events.schedule(at, Event::End { to }),
            Transmission::Datagram(_) => unreachable!("streams send none"),
        }
    }

    fn schedule_retransmission(&mut self, from: SocketRef, at: Time) {
        let Some(sender) = self.senders.get_mut(&from) else { return };
        sender.timer = sender.timer.wrapping_add(1);
        let timer = sender.timer;
        self.events.schedule(at, Event::Retransmit { from, timer });
    }

    /// Schedules the next retransmission, at the latest when the connection is given up.
    fn start_retransmission_timer(&mut self, from: SocketRef) {
        let Some(sender) = self.senders.get(&from) else { return };
        let (here, there, retries, since) = (sender.here, sender.there, sender.retries, sender.since);
        let Some(model) = &mut self.model else { return };
        let timeout = model.round_trip(here, there).saturating_add(MIN_RETRANSMISSION_TIMEOUT);
        let timeout = timeout.saturating_mul(1 << retries.min(20)).min(MAX_RETRANSMISSION_TIMEOUT);
        let last = since.saturating_add(model.give_up());
        self.schedule_retransmission(from, self.now.saturating_add(timeout).min(last));
    }

    /// Sends all lost transmissions again.
    pub(in crate::network) fn retransmit(&mut self, from: SocketRef, timer: u32) {
        let Some(sender) = self.senders.get(&from).filter(|sender| sender.timer == timer) else { return };
        let (here, there, since) = (sender.here, sender.there, sender.since);
        let given_up = self.model.as_ref().is_none_or(|model| self.now - since >= model.give_up());
        let lost = sender.held.iter().filter(|(_, arrives)| arrives.is_none()).count();
        let outcomes: Vec<Option<Delivery>> = (0..lost).map(|_| self.delivery(here, there, &[])).collect();
        let now = self.now;
        let Some(sender) = self.senders.get_mut(&from) else { return };
        let again = sender.held.iter_mut().filter(|(_, arrives)| arrives.is_none());
        for ((_, arrives), outcome) in again.zip(outcomes) {
            *arrives = outcome.map(|delivery| now.saturating_add(delivery.delay));
        }
        let mut arrived = Vec::new();
        while let Some((transmission, at)) = sender.held.pop_front() {
            match at {
                Some(at) => arrived.push((transmission, at)),
                None => {
                    sender.held.push_front((transmission, None));
                    break;
                }
            }
        }
        let progress = !arrived.is_empty();
        if progress {
            (sender.retries, sender.evidence, sender.since) = (0, 0, now);
        } else {
            sender.retries += 1;
        }
        let over = sender.held.is_empty();
        for (transmission, at) in arrived {
            self.schedule_arrival(from, transmission, at, false);
        }
        if over {
            self.remove_if_done(from);
        } else if given_up && !progress {
            self.remove_sender(from);
            self.break_stream(from, libc::ETIMEDOUT);
        } else {
            self.start_retransmission_timer(from);
        }
    }

    fn remove_if_done(&mut self, from: SocketRef) {
        let done = self.senders.get(&from).is_some_and(|sender| sender.finished && sender.held.is_empty());
        if done && self.queues.waiting(Flow::Stream(from)) == 0 {
            self.senders.remove(&from);
        }
    }

    /// Drops everything that a stream has not sent.
    pub(in crate::network) fn remove_sender(&mut self, from: SocketRef) {
        if self.senders.remove(&from).is_some() {
            let mut due = Vec::new();
            self.queues.drop(self.now, Flow::Stream(from), &mut due);
            self.schedule_completions(due);
        }
    }

    /// Handles the close of a stream's socket: its bytes still arrive, and then the end.
    pub(in crate::network) fn finish(
        &mut self,
        from: SocketRef,
        owner: Owner,
        stream: &Stream,
        end: &IdealEnd,
    ) {
        if !stream.write_closed {
            if !self.senders.contains_key(&from) {
                let sender = self.make_sender(from, owner, stream, end);
                self.senders.insert(from, sender);
            }
            self.queue_for_links(from, Transmission::End);
        }
        if let Some(sender) = self.senders.get_mut(&from) {
            sender.finished = true;
            self.remove_if_done(from);
        }
    }

    /// Queues a datagram for its limited links, unless their queue is full.
    pub(in crate::network) fn queue_ideal_datagram(
        &mut self,
        (here, there): (Owner, Owner),
        datagram: Datagram,
    ) {
        let Some(model) = &mut self.model else { return };
        let (links, queue) = (model.capacities(here, there), model.queue_packets(here, there));
        let key = Flow::Datagrams(here, there);
        // One datagram is being sent, the others wait.
        if self.queues.waiting(key) > queue.unwrap_or(DEFAULT_DATAGRAMS) as usize {
            return self.lose_datagram((here, there), &datagram, DropCause::Queue);
        }
        let (bytes, mut due) = (datagram.bytes.len(), Vec::new());
        self.queues.push(self.now, key, &links, bytes, Transmission::Datagram(Box::new(datagram)), &mut due);
        self.schedule_completions(due);
    }

    /// Queues waiting transmissions again after the links between some hosts have changed.
    pub(in crate::network) fn reroute(&mut self, changed: impl Fn(Owner, Owner) -> bool) {
        for key in self.queues.keys() {
            let ends = match key {
                Flow::Datagrams(here, there) => Some((here, there)),
                Flow::Stream(from) => self.senders.get(&from).map(|sender| (sender.here, sender.there)),
            };
            let Some((here, there)) = ends.filter(|(here, there)| changed(*here, *there)) else { continue };
            let mut due = Vec::new();
            let transmissions = self.queues.take(self.now, key, &mut due);
            let Some(model) = &mut self.model else { return };
            let links = model.capacities(here, there);
            for (bytes, transmission) in transmissions {
                self.queues.push(self.now, key, &links, bytes, transmission, &mut due);
            }
            self.schedule_completions(due);
        }
    }

    /// Returns the arrival of the last transmission that a stream has sent.
    pub(in crate::network) fn last_arrival(&self, from: SocketRef) -> Option<Time> {
        self.senders.get(&from).map(|sender| sender.last_arrival)
    }

    /// Returns the host of a stream's sending end.
    pub(in crate::network) fn sender_host(&self, from: SocketRef) -> Option<Owner> {
        self.senders.get(&from).map(|sender| sender.here)
    }
}
