//! Connections: connecting, listening, accepting and shutting down. Every operation is tried at once and
//! suspends its thread if it cannot finish.

use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use splay_drivers::driver::{Query, Transport};
use splay_drivers::real::UNKNOWN_HOST;
use splay_scheduler::threads::ThreadId;

use super::guard;
use super::names::{
    Destination, PendingAnswer, ask_name_service, family_of, literal, permitted, target, usable,
    with_addresses,
};
use super::object::{ConnectAttempt, Sock, SocketClass, create, fail, one, refuse, text, this_socket};
use super::{local, receive};
use crate::native;
use crate::vm::{Ctx, DeadlineResult, Interest, NativeResult, Request, Return, Stack};

/// Connections that may wait to be accepted unless the program sets another number. LuaSocket's 32 overflow
/// in a ring of 50 nodes, and the next connections stall for a second.
const DEFAULT_BACKLOG: f64 = 4096.0;

/// Suspends a thread until `interest` in the socket is met; `request` is polled then.
pub(super) fn wait_for(
    cx: &Ctx,
    stack: Stack,
    sock: &Sock,
    interest: Interest,
    request: Box<dyn Request>,
    deadline: Option<Duration>,
) -> NativeResult {
    let thread = cx.waiter()?;
    let watched = sock.open_id().and_then(|id| cx.watch_thread(id, interest, thread));
    match watched {
        Ok(()) => cx.suspend(request, deadline),
        Err(error) => Ok(fail(stack, &text(&error))),
    }
}

/// Undoes [`wait_for`].
pub(super) fn unwatch(cx: &Ctx, sock: &Sock, thread: ThreadId) {
    if let Some(id) = sock.id.get() {
        cx.unwatch_thread(id, thread);
    }
}

/// An error that a thread gets in the next pass, so that a program that retries in a loop does not block
/// others.
struct DelayedResult {
    push: Option<Box<dyn FnOnce(Stack) -> i32>>,
}

impl Request for DelayedResult {
    fn poll(&mut self, _: &Ctx, _: Stack) -> Option<i32> {
        None
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        DeadlineResult::Over(self.push.take().map_or(0, |push| push(stack)))
    }

    fn release(&mut self, _: &Ctx, _: ThreadId) {}
}

/// Returns what `push` pushes, after a pass of the scheduler if there is a thread to suspend.
pub(super) fn return_later(
    cx: &Ctx,
    stack: Stack,
    push: impl FnOnce(Stack) -> i32 + 'static,
) -> NativeResult {
    if cx.waiter().is_err() {
        return Ok(Return::Values(push(stack)));
    }
    cx.suspend(Box::new(DelayedResult { push: Some(Box::new(push)) }), Some(cx.now()))
}

/// A connection attempt: the name, then one address after the other.
struct Connect {
    sock: Rc<Sock>,
    port: u16,
    /// Pending answer of the name service.
    answer: Option<PendingAnswer>,
    addresses: std::vec::IntoIter<SocketAddr>,
    thread: Option<ThreadId>,
}

impl Connect {
    /// Continues as far as possible. Returns `None` if it has to wait until the socket is writable.
    fn step(&mut self, cx: &Ctx) -> Option<Result<(), String>> {
        if self.sock.closed.get() {
            return Some(Err("closed".to_owned()));
        }
        if let Some(answer) = &self.answer {
            let found = answer.borrow_mut().take()?.map(|resolved| resolved.addresses);
            self.answer = None;
            match permitted(cx, found) {
                Ok(found) => {
                    self.addresses = usable(&found, self.port, self.sock.only_family()).into_iter();
                }
                Err(text) => return Some(Err(text)),
            }
        }
        let mut last = UNKNOWN_HOST.to_owned();
        if self.sock.attempt.get() == ConnectAttempt::Going {
            match self.result(cx) {
                Ok(()) => return Some(self.connected()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
                Err(error) => last = text(&error),
            }
        }
        while let Some(address) = self.addresses.next() {
            if let Err(refused) = guard::may_dial(cx, address) {
                last = refused.to_string();
                continue;
            }
            match self.begin(cx, address) {
                Ok(()) => return Some(self.connected()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.sock.attempt.set(ConnectAttempt::Going);
                    match self.watch(cx) {
                        Ok(()) => return None,
                        Err(error) => last = text(&error),
                    }
                }
                Err(error) => last = text(&error),
            }
        }
        Some(Err(last))
    }

    fn connected(&self) -> Result<(), String> {
        self.sock.attempt.set(ConnectAttempt::Done);
        Ok(())
    }

    fn result(&self, cx: &Ctx) -> io::Result<()> {
        let id = self.sock.open_id()?;
        let result = cx.driver().connect_result(id);
        match &result {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            _ => self.sock.attempt.set(ConnectAttempt::None),
        }
        result
    }

    fn begin(&self, cx: &Ctx, address: SocketAddr) -> io::Result<()> {
        let id = self.sock.ensure(cx, family_of(address))?;
        cx.count_connect();
        cx.driver().connect(id, address)
    }

    fn watch(&self, cx: &Ctx) -> io::Result<()> {
        match self.thread {
            Some(thread) => cx.watch_thread(self.sock.open_id()?, Interest::Write, thread),
            None => Ok(()),
        }
    }
}

impl Request for Connect {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        let result = self.step(cx)?;
        Some(push_result(stack, result))
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        fail(stack, "timeout");
        DeadlineResult::Over(2)
    }

    fn release(&mut self, cx: &Ctx, thread: ThreadId) {
        unwatch(cx, &self.sock, thread);
    }
}

fn push_result(stack: Stack, result: Result<(), String>) -> i32 {
    match result {
        Ok(()) => {
            stack.push_int(1);
            1
        }
        Err(text) => {
            fail(stack, &text);
            2
        }
    }
}

fn connect_to(cx: &Ctx, stack: Stack, sock: &Rc<Sock>, to: Destination) -> NativeResult {
    if sock.closed.get() {
        return Ok(fail(stack, "closed"));
    }
    let Some(port) = to.port else { return Ok(fail(stack, UNKNOWN_HOST)) };
    let own = guard::is_own_store(cx, &to.host, port);
    if let Err(refused) = guard::may_contact(cx, &to.host)
        && !own
    {
        return Ok(refuse(stack, refused));
    }
    let going = match sock.attempt.get() {
        ConnectAttempt::None => false,
        ConnectAttempt::Going => true,
        ConnectAttempt::Done => return Ok(fail(stack, "already connected")),
    };
    sock.class.set(SocketClass::Client);
    let thread = cx.waiter().ok();
    let mut request =
        Connect { sock: sock.clone(), port, answer: None, addresses: Vec::new().into_iter(), thread };
    if !going {
        match literal(&to.host) {
            Some(found) if own => request.addresses = usable(&found, port, sock.only_family()).into_iter(),
            Some(found) => match permitted(cx, Ok(found)) {
                Ok(found) => request.addresses = usable(&found, port, sock.only_family()).into_iter(),
                Err(text) => return Ok(fail(stack, &text)),
            },
            None => request.answer = Some(ask_name_service(cx, Query::Addresses(to.host), cx.waiter()?)),
        }
    }
    if let Some(result) = request.step(cx) {
        return Ok(Return::Values(push_result(stack, result)));
    }
    if sock.is_impatient() && request.answer.is_none() {
        if let Some(thread) = thread {
            unwatch(cx, sock, thread);
        }
        return Ok(fail(stack, "timeout"));
    }
    let deadline = sock.deadline(cx);
    if request.answer.is_none() {
        cx.waiter()?;
        request.watch(cx).map_err(|error| text(&error))?;
    }
    cx.suspend(Box::new(request), deadline)
}

/// Binds a socket to the first address of a host that belongs to this machine.
pub(super) fn bind_to_first(
    cx: &Ctx,
    sock: &Rc<Sock>,
    found: Result<Vec<std::net::IpAddr>, String>,
    port: u16,
) -> Result<(), String> {
    if sock.closed.get() {
        return Err("closed".to_owned());
    }
    let found = match guard::local_ip(cx) {
        Some(address) => vec![address],
        None => found?,
    };
    let mut last = UNKNOWN_HOST.to_owned();
    for address in usable(&found, port, sock.only_family()) {
        let opened = sock.id.get().is_none();
        let bound = sock.ensure(cx, family_of(address)).and_then(|id| cx.driver().bind(id, address));
        match bound {
            Ok(()) => {
                sock.bound.set(true);
                return Ok(());
            }
            Err(error) => {
                last = text(&error);
                let elsewhere = matches!(
                    error.raw_os_error(),
                    Some(libc::EADDRNOTAVAIL | libc::EAFNOSUPPORT | libc::EINVAL)
                );
                // The port is in use. The same port of another family is not what the program asked for.
                if !(elsewhere && opened) {
                    break;
                }
                sock.forget_socket(cx);
            }
        }
    }
    Err(last)
}

/// Accepting: one more connection of a listening socket.
struct Accept {
    sock: Rc<Sock>,
}

/// Accepts a connection. Returns `None` if no client has connected yet.
fn try_accept(cx: &Ctx, stack: Stack, sock: &Sock) -> Option<i32> {
    let accepted = sock.open_id().and_then(|id| cx.driver().accept(id));
    match accepted {
        Ok((id, peer)) => {
            super::dropped::make_room(cx, stack, Transport::Tcp);
            if let Err(refused) = guard::open(cx, Transport::Tcp) {
                cx.driver().close(id);
                refuse(stack, refused);
                return Some(2);
            }
            if sock.is_unix.get() {
                local::create_unix(cx, stack, SocketClass::Client, id);
            } else {
                cx.count_accept();
                create(cx, stack, SocketClass::Client, Some(family_of(peer)), Some(id));
            }
            Some(1)
        }
        Err(error) if error.kind() == ErrorKind::WouldBlock => None,
        Err(error) => {
            fail(stack, &text(&error));
            Some(2)
        }
    }
}

impl Request for Accept {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        try_accept(cx, stack, &self.sock)
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        fail(stack, "timeout");
        DeadlineResult::Over(2)
    }

    fn release(&mut self, cx: &Ctx, thread: ThreadId) {
        unwatch(cx, &self.sock, thread);
    }
}

native! {
    /// `s:connect(ip, port | node) -> 1`
    pub(super) fn connect(cx, stack) {
        let sock = this_socket(stack, &[SocketClass::Master, SocketClass::Client])?.clone();
        let (to, _) = target(stack, 2)?;
        connect_to(cx, stack, &sock, to)
    }

    /// `s:bind(ip, port | node) -> 1`
    pub(super) fn bind(cx, stack) {
        let sock = this_socket(stack, &[SocketClass::Master])?.clone();
        let (at, _) = target(stack, 2)?;
        let Some(port) = at.port else { return Ok(fail(stack, UNKNOWN_HOST)) };
        if let Err(refused) = guard::may_bind(cx, port) {
            return Ok(refuse(stack, refused));
        }
        let deadline = sock.deadline(cx);
        with_addresses(cx, stack, &at.host, deadline, move |cx, stack, found| {
            push_result(stack, bind_to_first(cx, &sock, found, port))
        })
    }

    /// `s:listen([backlog]) -> 1`
    pub(super) fn listen(cx, stack) {
        let sock = this_socket(stack, &[SocketClass::Master, SocketClass::Server])?;
        let backlog = stack.number(2).unwrap_or(DEFAULT_BACKLOG).clamp(0.0, f64::from(i32::MAX)) as u32;
        if !sock.bound.get()
            && let Err(refused) = guard::may_bind(cx, 0)
        {
            return Ok(refuse(stack, refused));
        }
        let listening = sock.ensure(cx, sock.usual_family()).and_then(|id| cx.driver().listen(id, backlog));
        Ok(match listening {
            Ok(()) => {
                sock.class.set(SocketClass::Server);
                one(stack)
            }
            Err(error) if sock.is_unix.get() => fail(stack, &local::setup_text(&error)),
            Err(error) => fail(stack, &text(&error)),
        })
    }

    /// `s:accept() -> socket`
    pub(super) fn accept(cx, stack) {
        let sock = this_socket(stack, &[SocketClass::Server])?.clone();
        if let Some(results) = try_accept(cx, stack, &sock) {
            return Ok(Return::Values(results));
        }
        if sock.is_impatient() {
            return Ok(fail(stack, "timeout"));
        }
        let deadline = sock.deadline(cx);
        let request = Box::new(Accept { sock: sock.clone() });
        wait_for(cx, stack, &sock, Interest::Read, request, deadline)
    }

    /// `s:receive([pattern[, prefix]]) -> data`
    pub(super) fn receive_(cx, stack) {
        let sock = this_socket(stack, &[SocketClass::Client])?.clone();
        receive::begin(cx, stack, sock)
    }

    /// `s:shutdown([how]) -> 1`: "receive", "send" or "both".
    pub(super) fn shutdown(cx, stack) {
        let sock = this_socket(stack, &[SocketClass::Client])?;
        let how = match stack.bytes(2).as_deref() {
            None | Some(b"both") => Shutdown::Both,
            Some(b"receive") => Shutdown::Read,
            Some(b"send") => Shutdown::Write,
            Some(_) => return Err(crate::vm::NativeError::Argument(2, "invalid shutdown method".into())),
        };
        // As in LuaSocket, shutting down a closed socket is no error.
        let _ = sock.open_id().and_then(|id| cx.driver().shutdown(id, how));
        Ok(one(stack))
    }
}
