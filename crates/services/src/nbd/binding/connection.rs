//! One client: moves bytes between its socket and its [`Session`], and suspends the thread that waits for it.

use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind};
use std::rc::Rc;

use slab::Slab;
use splay_drivers::driver::{SocketId, SocketOption, WatchMode};
use splay_runtime::natives::socket::guard::{self, RESTRICTED};
use splay_runtime::natives::socket::{Sock, fail, text};
use splay_runtime::vm::{Ctx, DeadlineResult, NativeError, NativeResult, Request, SocketHandler, Stack};
use splay_scheduler::threads::ThreadId;

use super::busy_polling::{BusyPolling, MAX_ATTEMPTS, ReadGoal};
use crate::nbd::protocol::{Command, Config, Event, Request as Asked, Session, Ticket};

/// Unsent bytes beyond which requests wait, for clients that do not read their replies.
const MAX_UNSENT_BYTES: usize = 8 << 20;

pub(super) struct Connection {
    sock: RefCell<Rc<Sock>>,
    pub(super) session: RefCell<Session>,
    /// Requests that Lua has not answered.
    pub(super) tickets: RefCell<Slab<Ticket>>,
    /// The thread in `next` or `finish`.
    waiting: Cell<Option<ThreadId>>,
    /// The driver reports readiness once instead of continuously: see [`Connection::ready`].
    edge: Cell<bool>,
    /// The last receive emptied the socket.
    drained: Cell<bool>,
    requests_since_receive: Cell<u32>,
    busy_polling: BusyPolling,
    /// A deferred action will send the answers.
    flushing: Cell<bool>,
    /// Reason why the connection has failed.
    failed: RefCell<Option<String>>,
}

impl Connection {
    /// Takes over the socket of a client that has just connected.
    pub(super) fn new(cx: &Ctx, sock: Rc<Sock>, config: Config) -> io::Result<Rc<Connection>> {
        let id = sock.open_id()?;
        // A Unix socket does not have this option.
        let _ = cx.driver().set_option(id, &SocketOption::NoDelay(true));
        let connection = Rc::new(Connection {
            sock: RefCell::new(sock),
            session: RefCell::new(Session::new(config)),
            tickets: RefCell::default(),
            waiting: Cell::new(None),
            edge: Cell::new(false),
            drained: Cell::new(false),
            requests_since_receive: Cell::new(0),
            busy_polling: BusyPolling::default(),
            flushing: Cell::new(false),
            failed: RefCell::default(),
        });
        cx.watch_handler(id, WatchMode::Readable, connection.clone())?;
        Ok(connection)
    }

    /// Sends all answers. Returns the bytes behind the client's request for TLS to the socket, because the
    /// handshake begins with them.
    pub(super) fn plain(&self, cx: &Ctx) {
        self.flush(cx);
        let rest = self.session.borrow_mut().take_rest();
        self.sock.borrow().unread(rest);
    }

    /// Continues over the TLS connection that replaces the first socket.
    pub(super) fn secured(&self, cx: &Ctx, sock: Rc<Sock>) {
        self.sock.replace(sock);
        self.session.borrow_mut().secured();
        // The TLS layer may have bytes that the driver does not know.
        self.watch_once(cx);
    }

    pub(super) fn fail(&self, why: &str) {
        self.failed.borrow_mut().get_or_insert_with(|| why.to_owned());
    }

    /// Sends unsent bytes as far as there is room.
    fn flush(&self, cx: &Ctx) {
        let sock = self.sock.borrow().clone();
        let mut session = self.session.borrow_mut();
        let mut send = || {
            while !session.unsent().is_empty() {
                if guard::may_send(cx, session.unsent().len()).is_err() {
                    self.fail(RESTRICTED);
                    return Ok(());
                }
                let count = sock.send_some(cx, session.unsent())?;
                session.sent(count);
                if session.unsent().is_empty() {
                    cx.count_message();
                }
            }
            sock.flush(cx)
        };
        match send() {
            Ok(()) => {}
            // The driver reports new room only for edge-triggered sockets.
            Err(error) if error.kind() == ErrorKind::WouldBlock => self.watch_once(cx),
            Err(error) => self.fail(&text(&error)),
        }
    }

    fn watch_once(&self, cx: &Ctx) {
        if !self.edge.replace(true)
            && let Ok(id) = self.sock.borrow().open_id()
            && let Err(error) = cx.driver().watch(id, WatchMode::Edge)
        {
            self.fail(&text(&error));
        }
    }

    /// Receives. Returns false if nothing has arrived.
    fn receive(&self, cx: &Ctx) -> bool {
        if !self.drained.get() || self.edge.get() {
            return self.receive_once(cx);
        }
        // The driver would have reported further bytes.
        self.drained.set(false);
        let goal = if self.session.borrow().is_amid_request() {
            ReadGoal::Rest
        } else if self.requests_since_receive.get() == 1 {
            ReadGoal::Request
        } else {
            // A client with several requests in flight gets more answers together if the server waits.
            return false;
        };
        let begun = cx.driver().now();
        if cx.driver().is_virtual() || !self.busy_polling.should_poll(goal, begun) {
            return false;
        }
        let found = (0..MAX_ATTEMPTS).any(|_| self.receive_once(cx));
        self.busy_polling.record(goal, found, begun, cx.driver().now());
        found
    }

    fn receive_once(&self, cx: &Ctx) -> bool {
        if guard::may_receive(cx).is_err() {
            self.fail(RESTRICTED);
            return true;
        }
        let sock = self.sock.borrow().clone();
        let mut session = self.session.borrow_mut();
        let room = session.room();
        match sock.receive_some(cx, room) {
            Ok(0) => self.fail("closed"),
            Ok(count) => {
                self.drained.set(count < room.len());
                self.requests_since_receive.set(0);
                session.received(count);
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
            Err(error) => self.fail(&text(&error)),
        }
        true
    }

    /// Advances to the next event and pushes its results. Returns `None` if nothing can be done now.
    pub(super) fn advance(&self, cx: &Ctx, stack: Stack) -> Option<i32> {
        loop {
            if self.sock.borrow().open_id().is_err() {
                self.fail("closed");
            }
            if let Some(why) = &*self.failed.borrow() {
                fail(stack, why);
                return Some(2);
            }
            if self.session.borrow().unsent().len() > MAX_UNSENT_BYTES {
                self.flush(cx);
                if self.session.borrow().unsent().len() > MAX_UNSENT_BYTES {
                    return None;
                }
            }
            let event = self.session.borrow_mut().next_event();
            match event {
                Ok(Some(event)) => return Some(self.push_event(stack, event)),
                Ok(None) => {}
                Err(fault) => {
                    self.flush(cx);
                    self.fail(&fault.to_string());
                    continue;
                }
            }
            self.flush(cx);
            if self.failed.borrow().is_none() && !self.receive(cx) {
                return None;
            }
        }
    }

    fn push_event(&self, stack: Stack, event: Event) -> i32 {
        match event {
            Event::Open { name, only_info } => {
                stack.push_str("open");
                stack.push_bytes(&name);
                stack.push_bool(only_info);
                3
            }
            Event::Close => {
                stack.push_str("close");
                1
            }
            Event::StartTls => {
                stack.push_str("tls");
                1
            }
            Event::End => {
                stack.push_str("end");
                1
            }
            Event::Request(request) => self.push_request(stack, &request),
        }
    }

    fn push_request(&self, stack: Stack, asked: &Asked) -> i32 {
        self.requests_since_receive.set(self.requests_since_receive.get() + 1);
        stack.push_str(match asked.command {
            Command::Read => "read",
            Command::Write => "write",
            Command::Flush => "flush",
            Command::Trim => "trim",
            Command::Cache => "cache",
            Command::WriteZeroes { .. } => "zero",
            Command::Extents { .. } => "extents",
        });
        let ticket = self.tickets.borrow_mut().insert(asked.ticket);
        stack.push_int(ticket as i64);
        // The offset lies within the export, whose size is exact in a double.
        stack.push_int(asked.offset as i64);
        match asked.command {
            Command::Write => stack.push_bytes(self.session.borrow().payload(asked)),
            _ => stack.push_int(asked.length.into()),
        }
        stack.push_bool(asked.fua);
        match asked.command {
            Command::WriteZeroes { may_trim, fast } => {
                stack.push_bool(may_trim);
                stack.push_bool(fast);
                7
            }
            Command::Extents { one } => {
                stack.push_bool(one);
                6
            }
            _ => 5,
        }
    }

    pub(super) fn ticket(&self, stack: Stack, index: i32) -> Result<Ticket, NativeError> {
        let number = stack.check_number(index)? as usize;
        let ticket = self.tickets.borrow_mut().try_remove(number);
        ticket.ok_or_else(|| NativeError::Argument(index, "no such request".to_owned()))
    }

    fn wake(self: &Rc<Self>, cx: &Ctx) {
        if let Some(thread) = self.waiting.get() {
            cx.poll_request(thread);
        }
    }

    /// Sends the answers at the end of this pass, together with others. A thread outside `next` sends its
    /// answers itself before it waits.
    pub(super) fn answered(self: &Rc<Self>, cx: &Ctx) {
        if self.waiting.get().is_some() && !self.flushing.replace(true) {
            let connection = self.clone();
            cx.defer(Box::new(move |cx| {
                connection.flushing.set(false);
                connection.flush(cx);
                if connection.failed.borrow().is_some() {
                    connection.wake(cx);
                }
            }));
        }
    }

    pub(super) fn close(self: &Rc<Self>, cx: &Ctx) {
        self.fail("closed");
        let sock = self.sock.borrow().clone();
        sock.close(cx);
        let connection = self.clone();
        if self.waiting.get().is_some() {
            cx.defer(Box::new(move |cx| connection.wake(cx)));
        }
    }

    pub(super) fn suspend(self: &Rc<Self>, cx: &Ctx, last: bool) -> NativeResult {
        let thread = cx.waiter()?;
        if self.waiting.get().is_some() {
            return Err("another thread waits for this client".into());
        }
        self.waiting.set(Some(thread));
        cx.suspend(Box::new(NextRequest { connection: self.clone(), last }), None)
    }

    /// Sends the last bytes. Returns `None` while there is no room for them.
    pub(super) fn flush_last(&self, cx: &Ctx, stack: Stack) -> Option<i32> {
        if self.sock.borrow().open_id().is_ok() && self.failed.borrow().is_none() {
            self.flush(cx);
            if self.failed.borrow().is_none() && !self.session.borrow().unsent().is_empty() {
                return None;
            }
        }
        stack.push_bool(self.failed.borrow().is_none());
        Some(1)
    }
}

impl SocketHandler for Connection {
    /// The driver reports readable bytes continuously, which saves an attempt to receive after each request.
    /// If no thread waits, because a callback does something else, one report is enough.
    fn ready(self: Rc<Self>, cx: &Ctx, _: SocketId, _: bool, writable: bool) {
        if writable && !self.session.borrow().unsent().is_empty() {
            self.flush(cx);
        }
        match self.waiting.get() {
            Some(thread) => cx.poll_request(thread),
            None => self.watch_once(cx),
        }
    }
}

/// A thread in `next`, or in `finish`.
struct NextRequest {
    connection: Rc<Connection>,
    last: bool,
}

impl Request for NextRequest {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        if self.last {
            self.connection.flush_last(cx, stack)
        } else {
            self.connection.busy_polling.event_loop_ran();
            self.connection.advance(cx, stack)
        }
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        fail(stack, "timeout");
        DeadlineResult::Over(2)
    }

    fn release(&mut self, _: &Ctx, _: ThreadId) {
        self.connection.waiting.set(None);
    }
}
