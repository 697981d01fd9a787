//! Carries the frames of a connection with a remote end over the real socket.

use std::io::ErrorKind;
use std::rc::Rc;

use splay_tcp_model::tcp::{Failure, State};

use super::{DialState, EmulatedStream, Surroundings};
use crate::emulation::nanos;
use crate::emulation::way::{Portion, Way};

/// The state of the real connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tunnel {
    /// No request has crossed the emulated network yet.
    Unneeded,
    Connecting,
    Open,
    Closed,
}

impl EmulatedStream {
    pub(super) fn step_tunnel(&mut self, around: &mut Surroundings<'_>) {
        self.advance(around);
        while self.dial != DialState::Failed && self.exchange_frames(around) {
            self.advance(around);
        }
        match self.connection.state(self.side) {
            State::Failed(failure) => {
                // Only a connection that was open can be reset, and Linux still lets the server accept it.
                if self.side == super::Server && failure == Failure::Reset && self.is_dialling() {
                    self.dial = DialState::Open;
                }
                self.fail(failure.code());
            }
            State::Open if self.is_dialling() => self.dial = DialState::Open,
            State::Listening if self.side == super::Server && self.tunnel == Some(Tunnel::Closed) => {
                self.fail(libc::ECONNRESET)
            }
            _ => {}
        }
        if self.dial == DialState::Failed && self.tunnel.replace(Tunnel::Closed) != Some(Tunnel::Closed) {
            // The program may try again with the same socket. An error means that there is no real connection.
            let _ = around.system.disconnect(around.socket);
        }
    }

    /// Does one thing with the real socket. Returns false if there is nothing to do.
    fn exchange_frames(&mut self, around: &mut Surroundings<'_>) -> bool {
        let exports = self.connection.exports();
        let result = match self.tunnel {
            Some(Tunnel::Unneeded) if !exports.is_empty() => {
                self.tunnel = Some(Tunnel::Connecting);
                self.dial_system(around)
            }
            Some(Tunnel::Connecting) if !self.real.is_full => {
                self.real.is_full = true;
                let connected = around.system.connect_result(around.socket);
                let greeting = crate::emulation::listener::greeting(self.positions()[0]);
                // A new connection always has room for these few bytes.
                connected.and_then(|()| around.system.send(around.socket, &greeting)).map(|_| {
                    (self.tunnel, self.real.is_full, self.real.has_input) = (Some(Tunnel::Open), false, true);
                })
            }
            Some(Tunnel::Open) if self.real.has_input => {
                let received = around.system.recv(around.socket, around.scratch);
                self.real.has_input = received.is_ok();
                received.and_then(|count| {
                    let (connection, mut route) = self.with_route(around);
                    let is_valid =
                        connection.import(nanos(around.now), &around.scratch[..count], &mut route).is_ok();
                    if count > 0 && is_valid { Ok(()) } else { Err(ErrorKind::UnexpectedEof.into()) }
                })
            }
            Some(Tunnel::Open) if !exports.is_empty() && !self.real.is_full => {
                // If the peer is gone, its last frames may still be unread, so only reading closes the tunnel.
                match around.system.send(around.socket, exports) {
                    Ok(count) => self.connection.consume_exports(count),
                    Err(_) => (self.real.is_full, self.real.has_input) = (true, true),
                }
                Ok(())
            }
            _ => return false,
        };
        if result.is_err_and(|error| error.kind() != ErrorKind::WouldBlock) {
            self.tunnel = Some(Tunnel::Closed);
            self.connection.replace_remote_end();
            // The peer's resets now start here, so they have yet to meet latency and faults.
            let way = &mut self.directions.ways[self.side.peer() as usize];
            *way = Rc::new(Way::new(around.network, way.ends, Portion::AfterUplink, 0));
        }
        true
    }
}
