//! The workload `dummy_test`, which exercises the control connection and a script's hooks without sending any data.
//!
//! As in rushit, its sockets are never bound or connected. The first worker pretends that a flow without a socket becomes
//! ready three times, once for each packet hook.

use rustix::event::epoll::EventFlags;

use super::{Flow, SocketRole, Worker};
use crate::traffic::engine::error::Error;
use crate::traffic::engine::hooks::Hook;
use crate::traffic::engine::net;

/// The descriptor that packet hooks get.
const NO_SOCKET: i32 = -1;

impl Worker<'_> {
    pub(super) fn open_dummy(&mut self) -> Result<(), Error> {
        let options = self.options;
        let (address, count) = match &options.host {
            Some(host) if options.client => {
                (net::resolve(host, options.port, options.family)?, options.flows_of(self.index).len())
            }
            _ => (net::listening(options, options.port)?, 1),
        };
        for _ in 0..count {
            let (socket, address) = self.socket(address)?;
            let (kind, interest) = (SocketRole::Unused, EventFlags::empty());
            self.flows.insert(Flow { socket, address: Some(address), kind, counter: 0, interest });
        }
        Ok(())
    }

    pub(super) fn call_packet_hooks(&mut self) -> Result<(), Error> {
        let Some(hooks) = self.hooks.as_mut().filter(|_| self.index == 0) else { return Ok(()) };
        let order = if self.options.client {
            [Hook::Sendmsg, Hook::Recvmsg, Hook::Recverr]
        } else {
            [Hook::Recvmsg, Hook::Sendmsg, Hook::Recverr]
        };
        for hook in order {
            if !hooks.has(hook) {
                continue;
            }
            match hook {
                Hook::Sendmsg => self.message.for_sending(0, None),
                _ => self.message.for_receiving(0),
            }
            let flags = if hook == Hook::Recverr { libc::MSG_ERRQUEUE } else { 0 };
            // A hook that passes the call on gets EBADF, which doesn't fail the test.
            let _ = hooks.packet(hook, NO_SOCKET, &mut self.message, flags)?;
        }
        Ok(())
    }
}
