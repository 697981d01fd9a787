//! Functions that only a network inside one worker can offer: payloads that are not copied.

use std::io;
use std::net::SocketAddr;

use splay_drivers::driver::{KnownMarks, LocalNetwork, Mark, SocketId};

use super::Network;
use super::socket::{ReceivedDatagram, SocketState};

impl Network {
    /// Sender and payload of the datagram that a socket receives next.
    pub(crate) fn next_datagram(&mut self, id: SocketId) -> Option<(SocketAddr, &[u8])> {
        let SocketState::Datagrams(datagrams) = &mut self.entry(id).ok()?.state else { return None };
        datagrams.inbox.next().map(|datagram| (datagram.from, &datagram.bytes[..]))
    }
}

impl LocalNetwork for Network {
    fn send_marked(
        &mut self,
        socket: SocketId,
        data: &[u8],
        address: SocketAddr,
        mark: Mark,
    ) -> io::Result<usize> {
        self.send_to(socket, data, address, Some(mark))
    }

    fn recv_marked(
        &mut self,
        id: SocketId,
        known: KnownMarks,
        most: usize,
    ) -> Option<(Mark, usize, SocketAddr)> {
        let socket = self.sockets.get_mut(id.0 as usize).filter(|socket| socket.pending.is_none())?;
        let SocketState::Datagrams(datagrams) = &mut socket.state else { return None };
        let ReceivedDatagram { from, mark, bytes } = datagrams.inbox.next()?;
        let length = bytes.len();
        let read = (mark.filter(|mark| known.contains(*mark) && length <= most)?, length, *from);
        datagrams.inbox.drop_next();
        Some(read)
    }

    #[inline]
    fn is_drained(&self, id: SocketId) -> bool {
        self.sockets.get(id.0 as usize).is_some_and(|socket| match &socket.state {
            SocketState::Datagrams(datagrams) => datagrams.inbox.is_empty() && socket.pending.is_none(),
            _ => false,
        })
    }
}
