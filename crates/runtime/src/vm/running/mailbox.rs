//! The state of `splay.messages`. It is a part of the context, because each message needs it.

use std::cell::Cell;

use splay_drivers::driver::SocketId;

use crate::vm::raw::layout::Slot;
use crate::vm::raw::stack::Stack;

/// The state of `splay.messages` in an instance.
#[derive(Debug)]
pub struct Mailbox {
    /// The table `on`, which the registry keeps; nil: the program has not used it.
    handlers: Cell<Slot>,
    pub(crate) socket: Cell<SocketId>,
    /// Port of the socket; 0: it is closed.
    pub(crate) port: Cell<u16>,
    /// It keeps the instance alive, because it has handlers.
    pub(crate) is_serving: Cell<bool>,
}

impl Default for Mailbox {
    fn default() -> Self {
        Mailbox {
            handlers: Cell::new(Slot::NIL),
            socket: Cell::new(SocketId(0)),
            port: Cell::new(0),
            is_serving: Cell::new(false),
        }
    }
}

impl Mailbox {
    #[inline]
    pub fn socket(&self) -> Option<SocketId> {
        (self.port.get() != 0).then(|| self.socket.get())
    }

    /// The socket, if it has this port. A server of `splay.urpc` shares it.
    pub(crate) fn socket_on(&self, port: u16) -> Option<SocketId> {
        self.socket().filter(|_| self.port.get() == port)
    }

    #[inline]
    pub(crate) fn handlers(&self) -> Slot {
        self.handlers.get()
    }

    /// Keeps the table on top as that of the handlers.
    pub(crate) fn set_handlers(&self, stack: Stack) {
        self.handlers.set(stack.slot(-1).unwrap_or(Slot::NIL));
        stack.store();
    }
}
