//! Views of a network that stands still, for users: sockets and packets in flight. Each call scans everything
//! and changes nothing.

use std::net::SocketAddr;

use splay_drivers::driver::{Owner, SocketId};

use super::datagrams::Datagram;
use super::socket::{Socket, SocketRef, SocketState};
use super::{Event, Network, Request};
use crate::time::Time;

/// View of a socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SocketView {
    /// Identifier in the driver.
    pub socket: SocketId,
    /// "udp", "tcp", "tcp connecting", "tcp listening", "tcp connected" or "tcp broken".
    pub what: &'static str,
    /// Address that it is bound to.
    pub local: Option<SocketAddr>,
    /// Address that it is connected to.
    pub peer: Option<SocketAddr>,
    /// Number of datagrams, connections or bytes that wait to be read.
    pub waiting: usize,
}

/// View of a packet in flight or another future event.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PacketView {
    /// Time of the arrival or event; `None`: it depends on the queues of limited links.
    pub at: Option<Time>,
    /// "datagram", "bytes", "connect", "answer", "end", "reset", "ack", "room", "unreachable" or "name"; with a
    /// model also "departure".
    pub what: &'static str,
    /// Sender, where it is known.
    pub from: Option<SocketAddr>,
    /// Receiver.
    pub to: Option<SocketAddr>,
    /// Owner of the receiving socket, where it is known.
    pub receiver: Option<Owner>,
    /// Payload.
    pub bytes: Vec<u8>,
}

impl Network {
    /// Returns the sockets of an owner.
    pub fn sockets_of(&self, owner: Owner) -> Vec<SocketView> {
        let owned = self.owned.get(owner.0 as usize).into_iter().flatten();
        let view = |&key: &u32| {
            let socket = self.sockets.get(key as usize)?;
            let (what, peer, waiting) = match &socket.state {
                SocketState::Fresh => ("tcp", None, 0),
                SocketState::Connecting { peer, .. } => ("tcp connecting", Some(**peer), 0),
                SocketState::Listening(listener) => ("tcp listening", None, listener.waiting.len()),
                SocketState::Stream(stream) => {
                    let what = if stream.reset { "tcp broken" } else { "tcp connected" };
                    (what, Some(stream.peer_address), stream.unread)
                }
                SocketState::Datagrams(datagrams) => ("udp", datagrams.peer(), datagrams.inbox.len()),
            };
            Some(SocketView { socket: SocketId(key), what, local: socket.local, peer, waiting })
        };
        owned.filter_map(view).collect()
    }

    /// Returns all future events in their order.
    pub fn in_flight(&self) -> Vec<PacketView> {
        let mut all: Vec<_> = self.events.iter().collect();
        all.sort_by_key(|(at, planned, _)| (*at, *planned));
        let mut views: Vec<_> = all.into_iter().filter_map(|(at, _, event)| self.packet(at, event)).collect();
        views.extend(self.segments_in_flight());
        let unscheduled = PacketView { what: "datagram", ..PacketView::default() };
        views.extend(self.datagrams_in_links().map(|datagram| of_datagram(datagram, unscheduled.clone())));
        views.sort_by_key(|view| view.at.unwrap_or(Time::MAX));
        views
    }

    fn packet(&self, at: Time, event: &Event) -> Option<PacketView> {
        let mut view = PacketView { at: Some(at), ..PacketView::default() };
        let target = match event {
            Event::Connection(_) | Event::ResumeConnection(..) | Event::Overflow { .. } => return None,
            Event::Dial(Request { ends, .. }) | Event::Request(Request { ends, .. }) => {
                (view.what, view.from, view.to) = ("connect", Some(ends.from()), Some(ends.to()));
                None
            }
            Event::Answer { client, .. } => {
                view.what = "answer";
                Some(client)
            }
            Event::Data { to, bytes, .. } => {
                view.what = "bytes";
                view.bytes = bytes.to_vec();
                Some(to)
            }
            Event::End { to } => {
                view.what = "end";
                Some(to)
            }
            Event::Reset { to } => {
                view.what = "reset";
                Some(to)
            }
            Event::Room { to } => {
                view.what = "room";
                Some(to)
            }
            Event::Datagram(datagram) => {
                view.what = "datagram";
                return Some(of_datagram(datagram, view));
            }
            Event::Unreachable { to, .. } => {
                view.what = "unreachable";
                Some(to)
            }
            Event::Named(_) => {
                view.what = "name";
                None
            }
            Event::DepartDatagram(datagram) => {
                view.what = "departure";
                return Some(of_datagram(datagram, view));
            }
        };
        if let Some(socket) = target.and_then(|target| self.live_socket(*target)) {
            view.receiver = Some(socket.owner);
            view.to = socket.local;
            if let SocketState::Stream(stream) = &socket.state {
                view.from = Some(stream.peer_address);
            }
        }
        Some(view)
    }

    pub(super) fn live_socket(&self, which: SocketRef) -> Option<&Socket> {
        self.sockets.get(which.id.0 as usize).filter(|socket| socket.generation == which.generation)
    }
}

/// Adds the addresses and the payload of a datagram to a view.
fn of_datagram(datagram: &Datagram, view: PacketView) -> PacketView {
    let (from, to) = (Some(datagram.ends.from()), Some(datagram.ends.to()));
    PacketView { from, to, bytes: datagram.bytes.to_vec(), ..view }
}
