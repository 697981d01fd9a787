//! Datagrams: sending waits only for names, receiving waits for data.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;

use splay_drivers::driver::Mark;
use splay_drivers::real::UNKNOWN_HOST;
use splay_scheduler::threads::ThreadId;

use super::guard;
use super::names::{family_of, permitted, plain_target, target, usable, with_addresses};
use super::object::{Sock, SocketClass, fail, one, push_host, refuse, text, this_socket};
use super::receive::Scratch;
use super::stream::{bind_to_first, return_later, unwatch, wait_for};
use crate::native;
use crate::vm::{Ctx, DeadlineResult, Interest, NativeResult, Request, Return, Stack};

/// LuaSocket's `_DATAGRAMSIZE`: most bytes of a receive without a size.
pub(super) const DEFAULT_RECEIVE_BYTES: usize = 8192;

/// Size of the largest datagram.
const MAX_BYTES: usize = 65_535;

const UNCONNECTED: &[SocketClass] = &[SocketClass::Unconnected];
const CONNECTED: &[SocketClass] = &[SocketClass::Connected];
const ANY: &[SocketClass] = &[SocketClass::Unconnected, SocketClass::Connected];

/// One receive operation.
struct DatagramReceive {
    sock: Rc<Sock>,
    size: usize,
    /// The results include the sender's address.
    with_sender: bool,
}

impl DatagramReceive {
    /// Pushes the results of a received datagram or returns the error. Returns `None` if nothing has arrived.
    fn step(&self, cx: &Ctx, stack: Stack) -> Option<Result<i32, String>> {
        if guard::may_receive(cx).is_err() {
            return Some(Err(guard::RESTRICTED.to_owned()));
        }
        let size = self.size.min(MAX_BYTES);
        if let Some(results) = self.receive_marked(cx, stack, size) {
            return Some(Ok(results));
        }
        let mut scratch = Scratch::lend();
        match self.receive(cx, scratch.get_mut(..size).unwrap_or_default()) {
            Ok((count, sender)) => {
                self.sock.count_received(cx, count);
                stack.push_bytes(&scratch[..count]);
                Some(Ok(match sender {
                    Some(sender) => {
                        push_host(stack, sender.ip());
                        stack.push_int(sender.port().into());
                        3
                    }
                    None => 1,
                }))
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => None,
            Err(error) => Some(Err(text(&error))),
        }
    }

    /// Receives a string that another instance of the same Lua state has sent.
    fn receive_marked(&self, cx: &Ctx, stack: Stack, size: usize) -> Option<i32> {
        let sent = Ctx::shared_instance_of(stack)?.sent();
        let (mark, count, sender) =
            cx.driver().local_network()?.recv_marked(self.sock.id.get()?, sent.known(), size)?;
        self.sock.count_received(cx, count);
        sent.push(stack, mark);
        if !self.with_sender {
            return Some(1);
        }
        push_host(stack, sender.ip());
        stack.push_int(sender.port().into());
        Some(3)
    }

    fn receive(&self, cx: &Ctx, buffer: &mut [u8]) -> io::Result<(usize, Option<SocketAddr>)> {
        let id = self.sock.open_id()?;
        if self.with_sender {
            let (count, sender) = cx.driver().recv_from(id, buffer)?;
            Ok((count, Some(sender)))
        } else {
            Ok((cx.driver().recv(id, buffer)?, None))
        }
    }
}

impl Request for DatagramReceive {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        match self.step(cx, stack)? {
            Ok(results) => Some(results),
            Err(text) => {
                fail(stack, &text);
                Some(2)
            }
        }
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        fail(stack, "timeout");
        DeadlineResult::Over(2)
    }

    fn release(&mut self, cx: &Ctx, thread: ThreadId) {
        unwatch(cx, &self.sock, thread);
    }
}

fn begin_receive(cx: &Ctx, stack: Stack, sock: Rc<Sock>, with_sender: bool) -> NativeResult {
    let size = stack.number(2).map_or(DEFAULT_RECEIVE_BYTES, |size| size.clamp(0.0, 1e9) as usize);
    if !sock.closed.get() && sock.id.get().is_none() {
        // No other node can know the port yet, but the program may publish it later.
        sock.ensure(cx, sock.usual_family()).map_err(|error| text(&error))?;
    }
    // A program that has received a datagram usually asks for the next one, which has seldom come.
    let drained = !cx.limited.get()
        && sock
            .id
            .get()
            .is_some_and(|id| cx.driver().local_network().is_some_and(|network| network.is_drained(id)));
    let request = DatagramReceive { sock: sock.clone(), size, with_sender };
    match if drained { None } else { request.step(cx, stack) } {
        Some(Ok(results)) => return Ok(Return::Values(results)),
        Some(Err(reason)) => {
            return return_later(cx, stack, move |stack| {
                fail(stack, &reason);
                2
            });
        }
        None => {}
    }
    if sock.is_impatient() {
        return Ok(fail(stack, "timeout"));
    }
    let deadline = sock.deadline(cx);
    wait_for(cx, stack, &sock, Interest::Read, Box::new(request), deadline)
}

/// Sends one datagram, unless a limit forbids it or the drop ratio applies.
fn transmit(
    cx: &Ctx,
    sock: &Rc<Sock>,
    data: &[u8],
    to: Option<SocketAddr>,
    mark: Option<Mark>,
) -> Result<usize, String> {
    guard::may_send(cx, data.len()).map_err(|refused| refused.to_string())?;
    let family = to.map_or(sock.usual_family(), family_of);
    let id = sock.ensure(cx, family).map_err(|error| text(&error))?;
    cx.charge_send(data.len());
    if guard::drops_datagram(cx) {
        sock.count_datagram(cx, data.len());
        return Ok(data.len());
    }
    let mut driver = cx.driver();
    let sent = match (to, mark, driver.local_network()) {
        (Some(to), Some(mark), Some(network)) => network.send_marked(id, data, to, mark),
        (Some(to), ..) => driver.send_to(id, data, to),
        (None, ..) => driver.send(id, data),
    };
    drop(driver);
    match sent {
        Ok(count) => {
            sock.count_datagram(cx, count);
            Ok(count)
        }
        // The system's queue is full: the datagram counts as lost.
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(data.len()),
        Err(error) => Err(text(&error)),
    }
}

fn push_sent(stack: Stack, sent: Result<usize, String>) -> i32 {
    match sent {
        Ok(count) => {
            stack.push_int(count as i64);
            1
        }
        Err(text) => {
            fail(stack, &text);
            2
        }
    }
}

native! {
    /// `u:sendto(data, ip, port | node) -> bytes`
    pub(super) fn sendto(cx, stack) {
        let sock = this_socket(stack, UNCONNECTED)?;
        let data = stack.check_bytes(2)?;
        // Limits apply to hosts as the program names them.
        if !cx.limited.get() && let Some(to) = plain_target(stack, 3) {
            let mark = Ctx::shared_instance_of(stack).and_then(|member| member.sent().add(stack, 2));
            return Ok(Return::Values(push_sent(stack, transmit(cx, sock, &data, Some(to), mark))));
        }
        let sock = sock.clone();
        let (to, _) = target(stack, 3)?;
        let Some(port) = to.port else { return Ok(fail(stack, UNKNOWN_HOST)) };
        if let Err(refused) = guard::may_contact(cx, &to.host) {
            return Ok(refuse(stack, refused));
        }
        if let Ok(ip) = to.host.parse() {
            if let Err(refused) = guard::may_reach(cx, ip) {
                return Ok(refuse(stack, refused));
            }
            let address = SocketAddr::new(ip, port);
            return Ok(Return::Values(push_sent(stack, transmit(cx, &sock, &data, Some(address), None))));
        }
        let data = data.to_vec();
        with_addresses(cx, stack, &to.host, None, move |cx, stack, found| {
            let sent = permitted(cx, found).and_then(|found| {
                let address = usable(&found, port, sock.only_family()).first().copied();
                transmit(cx, &sock, &data, Some(address.ok_or(UNKNOWN_HOST)?), None)
            });
            push_sent(stack, sent)
        })
    }

    /// `u:send(data) -> bytes`
    pub(super) fn send(cx, stack) {
        let sock = this_socket(stack, CONNECTED)?.clone();
        let data = stack.check_bytes(2)?;
        Ok(Return::Values(push_sent(stack, transmit(cx, &sock, &data, None, None))))
    }

    /// `u:receive([size]) -> data`
    pub(super) fn receive(cx, stack) {
        let sock = this_socket(stack, ANY)?.clone();
        begin_receive(cx, stack, sock, false)
    }

    /// `u:receivefrom([size]) -> data, ip, port`
    pub(super) fn receivefrom(cx, stack) {
        let sock = this_socket(stack, UNCONNECTED)?.clone();
        begin_receive(cx, stack, sock, true)
    }

    /// `u:setpeername(ip, port | node) -> 1`; `"*"` forgets the peer.
    pub(super) fn setpeername(cx, stack) {
        let sock = this_socket(stack, ANY)?.clone();
        if stack.bytes(2).as_deref() == Some(b"*") {
            if let Some(id) = sock.id.get() {
                let _ = cx.driver().disconnect(id);
            }
            sock.class.set(SocketClass::Unconnected);
            return Ok(one(stack));
        }
        let (to, _) = target(stack, 2)?;
        let Some(port) = to.port else { return Ok(fail(stack, UNKNOWN_HOST)) };
        if let Err(refused) = guard::may_contact(cx, &to.host) {
            return Ok(refuse(stack, refused));
        }
        let deadline = sock.deadline(cx);
        with_addresses(cx, stack, &to.host, deadline, move |cx, stack, found| {
            let connected = permitted(cx, found).and_then(|found| {
                let address = usable(&found, port, sock.only_family()).first().copied();
                let address = address.ok_or(UNKNOWN_HOST)?;
                let id = sock.ensure(cx, family_of(address)).map_err(|error| text(&error))?;
                cx.driver().connect(id, address).map_err(|error| text(&error))
            });
            match connected {
                Ok(()) => {
                    sock.class.set(SocketClass::Connected);
                    stack.push_int(1);
                    1
                }
                Err(text) => {
                    fail(stack, &text);
                    2
                }
            }
        })
    }

    /// `u:setsockname(ip, port | node) -> 1`
    pub(super) fn setsockname(cx, stack) {
        let sock = this_socket(stack, UNCONNECTED)?.clone();
        let (at, _) = target(stack, 2)?;
        let Some(port) = at.port else { return Ok(fail(stack, UNKNOWN_HOST)) };
        let deadline = sock.deadline(cx);
        with_addresses(cx, stack, &at.host, deadline, move |cx, stack, found| {
            match bind_to_first(cx, &sock, found, port) {
                Ok(()) => {
                    stack.push_int(1);
                    1
                }
                Err(text) => {
                    fail(stack, &text);
                    2
                }
            }
        })
    }
}
