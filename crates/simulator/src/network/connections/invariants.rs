//! The invariants that tie connections to sockets, ports and events. They are part of the network's scan.

use splay_tcp_model::tcp::Side;

use super::{ConnectionEnd, Entry};
use crate::network::socket::SocketState;
use crate::network::{Event, Network};

impl Network {
    /// Returns the number of items that this has read.
    pub(in crate::network) fn check_connections(&self) -> usize {
        let mut scheduled = Vec::new();
        for (at, _, event) in self.events.iter() {
            if let Event::Connection(number) = event {
                scheduled.push((*number, at));
            }
        }
        scheduled.sort_unstable();
        let (mut sockets, mut ports) = (0, 0);
        for (number, entry) in self.connections.iter() {
            // A connection that has work to do has an event in the queue, no later than that work is due.
            if let Some(due) = entry.connection.next_urgent_at() {
                let event = entry.scheduled_at.filter(|at| scheduled.binary_search(&(number, *at)).is_ok());
                assert!(
                    event.is_some_and(|at| at <= due),
                    "invariant `connections have events`: \
                     connection {number} is due at {due}, with the event {event:?}"
                );
            }
            for (side, end) in Side::BOTH.into_iter().zip(&entry.attached.ends) {
                self.check_end(ConnectionEnd { number, side }, entry);
                sockets += usize::from(end.socket.is_some());
                ports += usize::from(end.port.is_some());
            }
        }
        // A socket's connection knows the socket, so it lasts at least as long.
        let connected = self.sockets.iter().filter(|(_, socket)| socket.connection().is_some()).count();
        assert!(
            connected == sockets,
            "invariant `connection ends`: \
             {connected} sockets have a connection, and {sockets} ends have a socket"
        );
        // Ports count as many open connections as use them.
        let (uses, entries) = self.ports.open_uses();
        assert!(
            uses == ports,
            "invariant `port uses`: ports count {uses} open connections, but {ports} use one"
        );
        self.connections.0.capacity() + scheduled.len() + entries
    }

    fn check_end(&self, end: ConnectionEnd, Entry { connection, attached, .. }: &Entry) {
        let attachment = &attached.ends[end.side as usize];
        // A stream delivers no more than its peer has written.
        let (read, unread) = (attachment.read_bytes, connection.unread(end.side));
        let written = connection.written(end.side.peer());
        assert!(
            read + unread as u64 <= written,
            "invariant `streams deliver what was written`: \
             {end:?} has read {read} and can read {unread} of {written}"
        );
        let Some(which) = attachment.socket else { return };
        // An end's socket is open, and belongs to that end.
        let socket = self.live_socket(which);
        let back = socket.and_then(|socket| socket.connection());
        assert!(
            back.is_some_and(|back| (back.number, back.side) == (end.number, end.side)),
            "invariant `connection ends`: {end:?} has {which:?}, which belongs to {back:?}"
        );
        // A socket offers exactly the bytes that have arrived.
        if let Some(SocketState::Stream(stream)) = socket.map(|socket| &socket.state) {
            assert!(
                stream.unread == unread,
                "invariant `unread bytes`: {which:?} offers {}, but {unread} have arrived",
                stream.unread
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Attachment;
    use crate::network::Network;
    use crate::network::invariants::tests::{CLIENT, Corruption, SERVER, assert_each_fires, stream};
    use crate::network::socket::SocketState;

    /// The server's end of the accepted connection.
    fn server(network: &mut Network) -> &mut Attachment {
        let end = network.get(SERVER).unwrap().connection().unwrap();
        &mut network.connections.entry(end).attached.ends[end.side as usize]
    }

    const CORRUPTIONS: &[Corruption] = &[
        ("connections have events", |network| {
            network.send(CLIENT, b"more").unwrap();
            let end = network.get(CLIENT).unwrap().connection().unwrap();
            network.connections.entry(end).scheduled_at = None;
        }),
        ("connection ends", |network| server(network).socket = None),
        ("connection ends", |network| network.entry(CLIENT).unwrap().state = SocketState::Fresh),
        ("port uses", |network| server(network).port = None),
        ("streams deliver what was written", |network| server(network).read_bytes += 1),
        ("unread bytes", |network| stream(network, SERVER).unread += 1),
    ];

    #[test]
    fn each_invariant_fires_when_it_is_broken() {
        assert_each_fires(|_| (), CORRUPTIONS);
    }
}
