//! Sends the proof with which a member's TCP connection starts.
//!
//! Most clients write as soon as they're connected, so the proof waits for that write and shares its system call and its packet.
//! If the client does anything else, or its worker polls, the proof leaves alone.

use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;

use rustix::net::{self, SendAncillaryBuffer, SendFlags, sockopt};

use super::perimeter::{PROOF_BYTES, Proof};
use super::retry;

/// The progress of an outgoing connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    /// It needs no proof, or has sent data since.
    Plain,
    Owes(Proof),
    /// It has sent only its proof.
    Proven,
}

impl Stream {
    /// Sends the proof, once. Fails as `send` does while there is no connection.
    pub fn send_proof(&mut self, fd: BorrowedFd<'_>) -> io::Result<()> {
        if let Stream::Owes(proof) = self {
            // The buffer is empty, so it takes all bytes.
            retry(|| net::send(fd, proof, SendFlags::NOSIGNAL))?;
            *self = Stream::Proven;
        }
        Ok(())
    }

    pub fn send(&mut self, fd: BorrowedFd<'_>, data: &[u8]) -> io::Result<usize> {
        let sent = if let Stream::Owes(proof) = self {
            let parts = [IoSlice::new(proof), IoSlice::new(data)];
            let send = || net::sendmsg(fd, &parts, &mut SendAncillaryBuffer::default(), SendFlags::NOSIGNAL);
            // The buffer is empty, so it takes more than the proof.
            retry(send)?.saturating_sub(PROOF_BYTES)
        } else {
            retry(|| net::send(fd, data, SendFlags::NOSIGNAL))?
        };
        // Nagle's algorithm would hold the first data for a round trip, behind the proof. Turning it off sends them.
        if std::mem::replace(self, Stream::Plain) == Stream::Proven && sockopt::tcp_nodelay(fd) == Ok(false) {
            sockopt::set_tcp_nodelay(fd, true).and_then(|()| sockopt::set_tcp_nodelay(fd, false))?;
        }
        Ok(sent)
    }
}
