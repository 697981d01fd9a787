//! Datagrams in one direction, and the server's side of requests in datagrams.

use rustix::event::epoll;

use super::{IoResult, Worker, batch_size};
use crate::traffic::engine::error::Error;

impl Worker<'_> {
    /// Handles a flow in one direction: a server's is readable, a client's writable.
    pub(super) fn datagrams(&mut self, slot: usize, flags: epoll::EventFlags) -> Result<(), Error> {
        let size = self.options.buffer_size;
        let reads = !self.options.client;
        if !flags.intersects(epoll::EventFlags::IN | epoll::EventFlags::OUT) {
            return Ok(());
        }
        for _ in 0..batch_size(if reads { self.has_recvmsg } else { self.has_sendmsg }) {
            let done = if reads { self.read(slot, size)? } else { self.write(slot, size, None)? };
            match done {
                IoResult::Bytes(count) => self.count(slot, count, 0),
                IoResult::Blocked | IoResult::Over => return Ok(()),
            }
            if !reads && !self.options.delay.is_zero() {
                std::thread::sleep(self.options.delay);
                break;
            }
        }
        if self.options.edge_trigger {
            let interest = self.flows[slot].interest;
            self.flows[slot].interest = epoll::EventFlags::empty();
            self.interest(slot, interest)?;
        }
        Ok(())
    }

    /// Answers requests, each at its source address.
    pub(super) fn answer_datagrams(&mut self, slot: usize) -> Result<(), Error> {
        // The source address is needed, which a plain read does not return.
        let plain = !self.has_recvmsg;
        for _ in 0..batch_size(self.has_recvmsg) {
            let done = if plain { self.receive(slot)? } else { self.read(slot, self.options.request_size)? };
            let IoResult::Bytes(count) = done else { return Ok(()) };
            let Some(name) = self.message.name else {
                return Err(Error::Hook(
                    "server_recvmsg: the hook must call recvmsg or recvfrom, which give the address to answer".to_owned(),
                ));
            };
            self.count(slot, count, 1);
            // A response that cannot be sent now is lost; the client sends its request again.
            self.write(slot, self.options.response_size, Some(name))?;
        }
        Ok(())
    }

    fn receive(&mut self, slot: usize) -> Result<IoResult, Error> {
        let fd = self.fd(slot);
        self.message.for_receiving(self.options.request_size);
        self.message.control_length = 0;
        match self.message.receive(fd, 0) {
            Ok(count) => {
                self.results.received_bytes += count as u64;
                if let Some(allowance) = &self.options.allowance {
                    allowance.received(count)?;
                }
                Ok(IoResult::Bytes(count))
            }
            Err(error) => self.failed("recvmsg", slot, error),
        }
    }
}
