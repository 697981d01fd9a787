//! Messages between nodes that arrive when somebody chooses them, not after a latency. Messages of one stream keep
//! their order; datagrams have none.

use std::collections::BTreeMap;
use std::fmt;

use super::datagrams::Datagram;
use super::socket::SocketRef;
use super::{Event, Network};
use crate::model::node;
use crate::observer::{ConnectionId, Observation, Packet};
use crate::time::Time;

/// A message from one node to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId {
    pub from: u32,
    pub to: u32,
    /// Its number among all messages from one to the other, from 1.
    pub number: u32,
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} > {} #{}", self.from, self.to, self.number)
    }
}

#[derive(Debug)]
struct HeldMessage {
    id: MessageId,
    /// Time at which it was sent.
    left: Time,
    /// The receiving end of its stream; `None`: a datagram.
    stream: Option<SocketRef>,
    /// The connection whose bytes it has.
    connection: Option<ConnectionId>,
    event: Event,
}

impl HeldMessage {
    fn bytes(&self) -> &[u8] {
        match &self.event {
            Event::Datagram(datagram) => &datagram.bytes,
            Event::Data { bytes, .. } => bytes,
            _ => b"",
        }
    }
}

/// The messages that wait, in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct HeldMessages {
    waiting: Vec<HeldMessage>,
    /// By sender and receiver: the number of the last message.
    sent: BTreeMap<(u32, u32), u32>,
}

impl HeldMessages {
    pub(super) fn events(&self) -> impl Iterator<Item = &Event> {
        self.waiting.iter().map(|message| &message.event)
    }

    /// Whether a call or reply of `splay.urpc` waits already: it is sent again until it is answered. Both have the same
    /// key, and the receiver counts them once.
    fn has_copy(&self, from: u32, to: u32, bytes: &[u8]) -> bool {
        let is_copy = |message: &HeldMessage| {
            (message.id.from, message.id.to) == (from, to) && message.bytes() == bytes
        };
        bytes.windows(5).any(|window| window == b"3:key") && self.waiting.iter().any(is_copy)
    }
}

/// Whether a datagram only tells that a reply of `splay.urpc` has arrived. Its order never matters to a program.
fn is_acknowledgement(bytes: &[u8]) -> bool {
    bytes.starts_with(b"d4:free")
}

impl Network {
    /// Messages between nodes wait for [`Network::release`] from now on. The network must have neither a model nor
    /// faults. Its connections are [ideal](super::ideal) ones, in which a write is a message.
    pub fn hold_messages(&mut self) {
        assert!(self.model.is_none(), "a model decides about the time of arrival itself");
        self.held = Some(Box::default());
    }

    pub(super) fn holds_messages(&self) -> bool {
        self.held.is_some()
    }

    /// Schedules the arrival of a message, or holds it.
    pub(super) fn send_event(&mut self, at: Time, event: Event) {
        let Some(held) = &self.held else { return self.events.schedule(at, event) };
        let (from, to, stream) = match &event {
            Event::Datagram(Datagram { owner, at, bytes, .. }) if !is_acknowledgement(bytes) => {
                let to = at.map_or(0, |host| node(self.hosts.owner_on(host)));
                (self.hosts.position(*owner), to, None)
            }
            Event::Data { to, from, .. } => (self.node_of(*from), self.node_of(*to), Some(*to)),
            // They follow the bytes before them.
            Event::End { to } | Event::Reset { to } => {
                let before = held.waiting.iter().find(|message| message.stream == Some(*to));
                before.map_or((0, 0, None), |before| (before.id.from, before.id.to, Some(*to)))
            }
            _ => (0, 0, None),
        };
        if from == 0 || to == 0 || from == to {
            return self.events.schedule(at, event);
        }
        let left = self.now;
        let connection =
            if let Event::Data { from, .. } = &event { self.connection_of(from.id) } else { None };
        if let Some(held) = &mut self.held {
            if let Event::Datagram(datagram) = &event
                && held.has_copy(from, to, &datagram.bytes)
            {
                self.ledger.count_replaced();
                return;
            }
            let number = held.sent.entry((from, to)).or_default();
            *number += 1;
            let id = MessageId { from, to, number: *number };
            held.waiting.push(HeldMessage { id, left, stream, connection, event });
        }
    }

    fn node_of(&self, socket: SocketRef) -> u32 {
        self.get(socket.id).map_or(0, |socket| self.hosts.position(socket.owner))
    }

    /// The messages that can arrive next, in the order in which they were sent.
    pub fn deliverable(&self) -> Vec<MessageId> {
        let waiting = self.held.iter().flat_map(|held| &held.waiting);
        let mut streams = Vec::new();
        let mut is_next = |message: &&HeldMessage| match message.stream {
            Some(stream) if streams.contains(&stream) => false,
            Some(stream) => {
                streams.push(stream);
                true
            }
            None => true,
        };
        waiting.filter(|message| is_next(message)).map(|message| message.id).collect()
    }

    /// The messages that wait, with their payloads.
    pub fn held_messages(&self) -> impl Iterator<Item = (MessageId, &[u8])> {
        self.held.iter().flat_map(|held| &held.waiting).map(|message| (message.id, message.bytes()))
    }

    /// Lets a message arrive now. Does nothing if no such message waits.
    pub fn release(&mut self, id: MessageId) {
        let Some(held) = &mut self.held else { return };
        let Some(index) = held.waiting.iter().position(|message| message.id == id) else { return };
        let message = held.waiting.remove(index);
        if let Some(recorder) = &self.recorder {
            let packet = Packet {
                left: message.left,
                from: id.from,
                to: id.to,
                arrives: Some(self.now),
                faulted: false,
                connection: message.connection,
                bytes: message.bytes(),
            };
            recorder.borrow_mut().observe(Observation::Packet(packet));
        }
        self.events.schedule(self.now, message.event);
    }
}
