//! Sockets of the file system ("Unix sockets"), with the results of LuaSocket 3.1. They have the methods of other
//! sockets, except those that take or give addresses and those that move datagrams.

use std::ffi::{CStr, OsStr};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use splay_drivers::driver::{Family, SocketId, Transport};
use splay_scheduler::threads::ThreadId;

use super::datagram::DEFAULT_RECEIVE_BYTES;
use super::guard::{self, RESTRICTED};
use super::object::{ConnectAttempt, Sock, SocketClass, create, fail, one, sock_at, text, this_socket};
use super::stream::{return_later, unwatch, wait_for};
use super::{TCP_METHODS, UDP_METHODS, metatable};
use crate::host::InstanceMode;
use crate::native;
use crate::vm::{
    Ctx, DeadlineResult, Interest, NativeError, NativeFunction, NativeResult, Request, Return, Stack,
};

/// Connections that may wait to be accepted unless the program sets another number.
const DEFAULT_BACKLOG: f64 = 128.0;

/// Longest path: `sun_path` also holds a zero byte.
const MAX_PATH_BYTES: usize = 107;

/// More than the largest datagram, which Linux allocates in one piece of at most 4 MiB and a few pages.
const MAX_DATAGRAM_BYTES: f64 = (8 << 20) as f64;

/// Time between two attempts while the queue at a path is full. Linux reports free room only to a connected socket.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

const DATAGRAM: &[SocketClass] = &[SocketClass::Unconnected, SocketClass::Connected];
const WITHOUT_CONNECTION: &[SocketClass] =
    &[SocketClass::Master, SocketClass::Unconnected, SocketClass::Connected];

const ADDRESS_METHODS: &[(&CStr, NativeFunction)] = &[
    (c"bind", bind),
    (c"setsockname", bind),
    (c"connect", connect),
    (c"setpeername", connect),
    (c"getsockname", getsockname),
    (c"getpeername", getpeername),
    (c"getfamily", getfamily),
];

const DATAGRAM_METHODS: &[(&CStr, NativeFunction)] =
    &[(c"send", send), (c"sendto", sendto), (c"receive", receive), (c"receivefrom", receivefrom)];

/// Pushes an object for a new socket of the instance, which has been counted.
pub(super) fn create_unix(cx: &Ctx, stack: Stack, class: SocketClass, id: SocketId) {
    let sock = create(cx, stack, class, Some(Family::V4), Some(id));
    sock.is_unix.set(true);
    let (name, methods) = match sock.transport() {
        Transport::Tcp => ("unixstream", [TCP_METHODS, ADDRESS_METHODS].concat()),
        Transport::Udp => ("unixdgram", [UDP_METHODS, ADDRESS_METHODS, DATAGRAM_METHODS].concat()),
    };
    stack.stored(metatable::make(cx, stack, name, &methods));
    stack.set_metatable(-2);
}

/// Whether `setoption` accepts an option: those of LuaSocket, and the sizes of the buffers.
pub(super) fn has_option(sock: &Sock, name: &[u8]) -> bool {
    match name {
        b"reuseaddr" | b"send-buffer-size" | b"recv-buffer-size" => true,
        b"keepalive" | b"linger" => sock.transport() == Transport::Tcp,
        _ => false,
    }
}

/// LuaSocket's text for an error of `bind`, `listen` or `getsockname`.
pub(super) fn setup_text(error: &io::Error) -> String {
    match error.raw_os_error() {
        Some(libc::EAFNOSUPPORT) => "no Unix sockets here".to_owned(),
        Some(libc::EBADF) => "Bad file descriptor".to_owned(),
        _ => text(error),
    }
}

/// Makes a socket and prepares it with `begin`.
fn open(
    cx: &Ctx,
    stack: Stack,
    class: SocketClass,
    begin: impl FnOnce(SocketId) -> io::Result<()>,
) -> NativeResult {
    let transport = if class == SocketClass::Unconnected { Transport::Udp } else { Transport::Tcp };
    // A sandboxed program does not see the machine's file system.
    if matches!(cx.mode(), InstanceMode::Sandboxed(_)) || guard::open(cx, transport).is_err() {
        return Ok(fail(stack, RESTRICTED));
    }
    let opened = cx.driver().open_unix(cx.owner(), transport);
    let opened = opened.and_then(|id| match begin(id) {
        Ok(()) => Ok(id),
        Err(error) => {
            cx.driver().close(id);
            Err(error)
        }
    });
    match opened {
        Ok(id) => {
            create_unix(cx, stack, class, id);
            Ok(Return::Values(1))
        }
        Err(error) => {
            guard::closed(cx, transport);
            Ok(fail(stack, &setup_text(&error)))
        }
    }
}

/// Reads a path, which ends at its first zero byte.
fn path_at(stack: Stack, index: i32) -> Result<PathBuf, NativeError> {
    let name = stack.check_bytes(index)?;
    let name = name.split(|byte| *byte == 0).next().unwrap_or_default();
    Ok(OsStr::from_bytes(name).into())
}

fn checked(path: &Path) -> io::Result<&Path> {
    if path.as_os_str().len() > MAX_PATH_BYTES { Err(io::Error::other("path too long")) } else { Ok(path) }
}

/// Pushes a path, or `""` for none.
fn push_path(stack: Stack, path: Option<PathBuf>) {
    stack.push_bytes(path.unwrap_or_default().as_os_str().as_bytes());
}

/// The socket is connected, or has a peer.
fn mark_connected(sock: &Sock) {
    let is_stream = sock.transport() == Transport::Tcp;
    sock.class.set(if is_stream { SocketClass::Client } else { SocketClass::Connected });
    sock.attempt.set(ConnectAttempt::Done);
    sock.bound.set(true);
}

/// An operation that is repeated while it would block.
struct Operation<F> {
    sock: Rc<Sock>,
    /// Pushes the results and returns their number.
    attempt: F,
    deadline: Option<Duration>,
    /// Readiness that precedes success; `None`: there is none, and the operation is tried after each pause.
    interest: Option<Interest>,
}

impl<F: Fn(&Ctx, Stack, &Sock) -> io::Result<i32>> Operation<F> {
    fn next_timer(&self, cx: &Ctx) -> Option<Duration> {
        let retry = self.interest.is_none().then(|| cx.now() + RETRY_PAUSE);
        self.deadline.into_iter().chain(retry).min()
    }
}

impl<F: Fn(&Ctx, Stack, &Sock) -> io::Result<i32>> Request for Operation<F> {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        match (self.attempt)(cx, stack, &self.sock) {
            Ok(results) => Some(results),
            Err(error) if error.kind() == ErrorKind::WouldBlock => None,
            Err(error) => {
                fail(stack, &text(&error));
                Some(2)
            }
        }
    }

    fn expired(&mut self, cx: &Ctx, stack: Stack) -> DeadlineResult {
        if let Some(results) = self.poll(cx, stack) {
            return DeadlineResult::Over(results);
        }
        match self.next_timer(cx) {
            Some(next) if next > cx.now() => DeadlineResult::Until(next),
            _ => {
                fail(stack, "timeout");
                DeadlineResult::Over(2)
            }
        }
    }

    fn release(&mut self, cx: &Ctx, thread: ThreadId) {
        unwatch(cx, &self.sock, thread);
    }
}

/// Tries an operation at once, and suspends the thread if it would block.
fn perform(
    cx: &Ctx,
    stack: Stack,
    sock: &Rc<Sock>,
    interest: Option<Interest>,
    attempt: impl Fn(&Ctx, Stack, &Sock) -> io::Result<i32> + 'static,
) -> NativeResult {
    let mut operation = Operation { sock: sock.clone(), attempt, deadline: sock.deadline(cx), interest };
    if let Some(results) = operation.poll(cx, stack) {
        return Ok(Return::Values(results));
    }
    if sock.is_impatient() {
        return Ok(fail(stack, "timeout"));
    }
    let timer = operation.next_timer(cx);
    match interest {
        Some(interest) => wait_for(cx, stack, sock, interest, Box::new(operation), timer),
        None => cx.suspend(Box::new(operation), timer),
    }
}

/// Sends the datagram of argument 2 to a path or to the peer. A full queue makes the sender wait: nothing is lost.
fn send_datagram(cx: &Ctx, stack: Stack, sock: &Rc<Sock>, to: Option<PathBuf>) -> NativeResult {
    let data = stack.check_bytes(2)?.to_vec();
    if guard::may_send(cx, data.len()).is_err() {
        return Ok(fail(stack, RESTRICTED));
    }
    perform(cx, stack, sock, to.is_none().then_some(Interest::Write), move |cx, stack, sock| {
        let id = sock.id.get().ok_or_else(|| io::Error::other("refused"))?;
        let count = match &to {
            Some(path) => cx.driver().send_to_unix(id, &data, checked(path)?)?,
            None => cx.driver().send(id, &data)?,
        };
        sock.count_datagram(cx, count);
        stack.push_int(count as i64);
        Ok(1)
    })
}

fn receive_datagram(cx: &Ctx, stack: Stack, with_sender: bool) -> NativeResult {
    let sock = this_socket(stack, DATAGRAM)?;
    let size = if stack.is_nil(2) {
        DEFAULT_RECEIVE_BYTES
    } else {
        stack.check_number(2)?.clamp(0.0, MAX_DATAGRAM_BYTES) as usize
    };
    if sock.closed.get() || guard::may_receive(cx).is_err() {
        let reason = if sock.closed.get() { "closed" } else { RESTRICTED };
        return return_later(cx, stack, move |stack| {
            fail(stack, reason);
            2
        });
    }
    perform(cx, stack, sock, Some(Interest::Read), move |cx, stack, sock| {
        let mut buffer = vec![0; size];
        let (count, sender) = cx.driver().recv_from_unix(sock.open_id()?, &mut buffer)?;
        sock.count_received(cx, count);
        stack.push_bytes(&buffer[..count]);
        if !with_sender {
            return Ok(1);
        }
        push_path(stack, sender);
        Ok(2)
    })
}

/// Pushes the path of the socket (0) or of its peer (1).
fn push_name(cx: &Ctx, stack: Stack, side: usize) -> NativeResult {
    let sock = this_socket(stack, &[])?;
    Ok(match sock.open_id().and_then(|id| cx.driver().unix_paths(id)) {
        Ok(mut paths) => {
            push_path(stack, paths[side].take());
            Return::Values(1)
        }
        Err(error) => fail(stack, &setup_text(&error)),
    })
}

native! {
    /// `unix_listen(path[, backlog]) -> socket` that listens; the path must not exist.
    pub(super) fn unix_listen(cx, stack) {
        let path = path_at(stack, 1)?;
        let backlog = stack.number(2).unwrap_or(DEFAULT_BACKLOG).clamp(0.0, f64::from(i32::MAX)) as u32;
        open(cx, stack, SocketClass::Server, |id| {
            let mut driver = cx.driver();
            driver.bind_unix(id, checked(&path)?)?;
            driver.listen(id, backlog)
        })
    }

    /// `unix_connect(path) -> socket` that is connected.
    pub(super) fn unix_connect(cx, stack) {
        let path = path_at(stack, 1)?;
        let results = open(cx, stack, SocketClass::Client, |id| cx.driver().connect_unix(id, checked(&path)?))?;
        if let Some(sock) = sock_at(stack, -1) {
            mark_connected(sock);
        }
        Ok(results)
    }

    /// `unix_socket(kind) -> socket` without a path: "stream" or "dgram".
    pub(super) fn unix_socket(cx, stack) {
        let is_stream = &*stack.check_bytes(1)? == b"stream";
        open(cx, stack, if is_stream { SocketClass::Master } else { SocketClass::Unconnected }, |_| Ok(()))
    }

    /// `s:bind(path) -> 1`
    fn bind(cx, stack) {
        let sock = this_socket(stack, WITHOUT_CONNECTION)?;
        let path = path_at(stack, 2)?;
        Ok(match sock.open_id().and_then(|id| cx.driver().bind_unix(id, checked(&path)?)) {
            Ok(()) => {
                sock.bound.set(true);
                one(stack)
            }
            Err(error) => fail(stack, &setup_text(&error)),
        })
    }

    /// `s:connect(path) -> 1`
    fn connect(cx, stack) {
        let sock = this_socket(stack, WITHOUT_CONNECTION)?;
        let path = path_at(stack, 2)?;
        perform(cx, stack, sock, None, move |cx, stack, sock| {
            cx.driver().connect_unix(sock.open_id()?, checked(&path)?)?;
            mark_connected(sock);
            stack.push_int(1);
            Ok(1)
        })
    }

    /// `s:getsockname() -> path`
    fn getsockname(cx, stack) {
        push_name(cx, stack, 0)
    }

    /// `s:getpeername() -> path`
    fn getpeername(cx, stack) {
        push_name(cx, stack, 1)
    }

    /// `s:getfamily() -> "unix"`
    fn getfamily(cx, stack) {
        stack.push_str("unix");
        Ok(Return::Values(1))
    }

    /// `d:send(data) -> bytes`
    fn send(cx, stack) {
        send_datagram(cx, stack, this_socket(stack, &[SocketClass::Connected])?, None)
    }

    /// `d:sendto(data, path) -> bytes`
    fn sendto(cx, stack) {
        let sock = this_socket(stack, &[SocketClass::Unconnected])?;
        stack.check_bytes(2)?;
        send_datagram(cx, stack, sock, Some(path_at(stack, 3)?))
    }

    /// `d:receive([size]) -> data`
    fn receive(cx, stack) {
        receive_datagram(cx, stack, false)
    }

    /// `d:receivefrom([size]) -> data, path`
    fn receivefrom(cx, stack) {
        receive_datagram(cx, stack, true)
    }
}
