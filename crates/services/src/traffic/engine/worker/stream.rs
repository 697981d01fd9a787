//! Connections with bytes in one direction, or both, as fast as possible.

use rustix::event::epoll;

use super::{IoResult, Worker, batch_size};
use crate::traffic::engine::error::Error;

impl Worker<'_> {
    /// Handles a readable or writable connection.
    pub(super) fn stream(&mut self, slot: usize, flags: epoll::EventFlags) -> Result<(), Error> {
        let mut more = false;
        if flags.intersects(epoll::EventFlags::IN | epoll::EventFlags::HUP) {
            match self.stream_in(slot)? {
                Some(left) => more |= left,
                None => return Ok(()),
            }
        }
        if flags.contains(epoll::EventFlags::OUT) {
            match self.stream_out(slot)? {
                Some(left) => more |= left,
                None => return Ok(()),
            }
        }
        if more && self.options.edge_trigger {
            // Setting the interest again makes epoll report the state again.
            let interest = self.flows[slot].interest;
            self.flows[slot].interest = epoll::EventFlags::empty();
            self.interest(slot, interest)?;
        }
        Ok(())
    }

    /// Reads. Returns whether there may be more; `None`: the flow has ended.
    fn stream_in(&mut self, slot: usize) -> Result<Option<bool>, Error> {
        let want = self.options.buffer_size;
        for _ in 0..batch_size(self.has_recvmsg) {
            match self.read(slot, want)? {
                IoResult::Bytes(count) => {
                    self.count(slot, count, 0);
                    // Less than requested: nothing is left to read.
                    if count < want && !self.options.edge_trigger {
                        return Ok(Some(false));
                    }
                }
                IoResult::Blocked => return Ok(Some(false)),
                IoResult::Over => {
                    self.remove(slot);
                    return Ok(None);
                }
            }
        }
        Ok(Some(true))
    }

    /// Writes. Returns whether there may be room for more; `None`: the flow has ended.
    fn stream_out(&mut self, slot: usize) -> Result<Option<bool>, Error> {
        for _ in 0..batch_size(self.has_sendmsg) {
            match self.write(slot, self.options.buffer_size, None)? {
                IoResult::Bytes(_) => {}
                IoResult::Blocked => return Ok(Some(false)),
                IoResult::Over => {
                    self.remove(slot);
                    return Ok(None);
                }
            }
            if !self.options.delay.is_zero() {
                std::thread::sleep(self.options.delay);
                return Ok(Some(true));
            }
        }
        Ok(Some(true))
    }
}
