//! Sending on a connection. Long strings are copied once for all connections that send them.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::rc::Rc;

use splay_drivers::driver::{ByteQueue, Copies, SharedBytes};
use splay_scheduler::threads::ThreadId;

use super::guard::{self, RESTRICTED};
use super::object::{ConnectAttempt, Sock, SocketClass, fail, text, this_socket};
use super::stream::{return_later, unwatch, wait_for};
use crate::native;
use crate::vm::{Ctx, DeadlineResult, Interest, NativeResult, Request, Return, Stack, long_strings};

/// From this length on, sharing bytes is cheaper than copying them.
pub(crate) const LONG_BYTES: usize = 8 << 10;

thread_local! {
    static COPIES: RefCell<Copies> = RefCell::default();
}

pub(crate) fn keep(bytes: &[u8]) -> SharedBytes {
    if bytes.len() < LONG_BYTES { bytes.into() } else { COPIES.with_borrow_mut(|copies| copies.share(bytes)) }
}

/// A send operation.
struct StreamSend {
    sock: Rc<Sock>,
    unsent: ByteQueue,
    /// Position in the program's string of the last byte that was sent.
    last: usize,
}

impl StreamSend {
    /// Sends straight from the program's string, and keeps what doesn't fit.
    fn send_in_place(&mut self, cx: &Ctx, data: &[u8]) -> io::Result<()> {
        let mut done = 0;
        while done < data.len() {
            let sent = self.sock.send_some(cx, &data[done..]).inspect_err(|error| {
                if error.kind() == ErrorKind::WouldBlock && !self.sock.is_impatient() {
                    self.unsent.push(keep(data).slice(done..data.len()));
                }
            })?;
            (done, self.last) = (done + sent, self.last + sent);
        }
        self.sock.flush(cx)
    }

    /// Sends until the driver has all bytes.
    fn send_unsent(&mut self, cx: &Ctx) -> io::Result<()> {
        while !self.unsent.is_empty() {
            let sent = self.sock.send_queued(cx, &self.unsent)?;
            self.unsent.consume(sent);
            self.last += sent;
        }
        self.sock.flush(cx)
    }

    fn push_result(&self, stack: Stack, result: Result<(), &str>) -> i32 {
        if let Err(text) = result {
            fail(stack, text);
        }
        stack.push_int(self.last as i64);
        match result {
            Ok(()) if !self.sock.is_unix.get() => return 1,
            // LuaSocket always returns three values.
            Ok(()) => (0..2).for_each(|_| stack.push_nil()),
            Err(_) => {}
        }
        3
    }
}

impl Request for StreamSend {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        match self.send_unsent(cx) {
            Ok(()) => Some(self.push_result(stack, Ok(()))),
            Err(error) if error.kind() == ErrorKind::WouldBlock => None,
            Err(error) => Some(self.push_result(stack, Err(&text(&error)))),
        }
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        DeadlineResult::Over(self.push_result(stack, Err("timeout")))
    }

    fn release(&mut self, cx: &Ctx, thread: ThreadId) {
        unwatch(cx, &self.sock, thread);
    }
}

/// The part of a write to send, and whether to wait for room.
#[derive(Clone, Copy)]
pub(crate) enum Extent {
    /// Everything. This many bytes of the program's string precede it.
    All(usize),
    /// Whatever fits now. If that isn't everything, it fails with the reason "full".
    Beginning,
    /// What is left after a beginning of this length.
    After(usize),
}

/// Sends parts as one write on the connection that is the first argument.
pub(crate) fn send_parts(cx: &Ctx, stack: Stack, parts: &[&[u8]], extent: Extent) -> NativeResult {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let (offset, skipped) = match extent {
        Extent::All(offset) => (offset, 0),
        Extent::Beginning => (0, 0),
        Extent::After(sent) => (sent, sent.min(length)),
    };
    let sock = this_socket(stack, &[SocketClass::Client])?.clone();
    let mut request = StreamSend { sock: sock.clone(), unsent: ByteQueue::default(), last: 0 };
    if guard::may_send(cx, length - skipped).is_err() {
        return Ok(Return::Values(request.push_result(stack, Err(RESTRICTED))));
    }
    request.last = offset;
    // A connection attempt that began without waiting may have succeeded by now.
    if sock.attempt.get() == ConnectAttempt::Going
        && sock.open_id().is_ok_and(|id| cx.driver().connect_result(id).is_ok())
    {
        sock.attempt.set(ConnectAttempt::Done);
    }
    // A simulated network would copy whatever it takes from the string.
    let shares = |data: &[u8]| data.len() >= LONG_BYTES && cx.driver().is_virtual() && !sock.is_impatient();
    // A write that never waits may send any part of its bytes.
    let (is_charged, is_whole) = (cx.charges_messages() && !sock.carries_links.get(), !sock.is_impatient());
    if is_charged {
        cx.charge_send(if is_whole { length } else { 0 });
    }
    let result = match *parts {
        [data] if !shares(data) => request.send_in_place(cx, &data[skipped..]),
        _ => {
            for part in parts {
                match long_strings::contents(stack, part) {
                    Some(mut contents) => contents.move_to(&mut request.unsent, part.len()),
                    None => request.unsent.push(keep(part)),
                }
            }
            request.unsent.consume(skipped);
            request.send_unsent(cx)
        }
    };
    if is_charged && !is_whole {
        cx.charge_bytes(request.last - offset);
    }
    // A program's `send` is one message, however many writes it takes. Links count their own.
    let will_wait = is_whole && result.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
    if matches!(extent, Extent::All(_)) && !sock.carries_links.get() && (request.last > offset || will_wait) {
        cx.count_message();
    }
    match result {
        Ok(()) => Ok(Return::Values(request.push_result(stack, Ok(())))),
        Err(error) if matches!(extent, Extent::Beginning) => {
            let reason = if error.kind() == ErrorKind::WouldBlock { "full".to_owned() } else { text(&error) };
            Ok(Return::Values(request.push_result(stack, Err(&reason))))
        }
        Err(error) if error.kind() != ErrorKind::WouldBlock => {
            return_later(cx, stack, move |stack| request.push_result(stack, Err(&text(&error))))
        }
        Err(_) if sock.is_impatient() => Ok(Return::Values(request.push_result(stack, Err("timeout")))),
        Err(_) => wait_for(cx, stack, &sock, Interest::Write, Box::new(request), sock.deadline(cx)),
    }
}

/// Converts the positions `i` to `j` of a string of `length` to an offset and an end.
fn range(stack: Stack, length: usize) -> (usize, usize) {
    let size = length as f64;
    let mut first = stack.number(3).unwrap_or(1.0);
    let mut last = stack.number(4).unwrap_or(-1.0);
    if first < 0.0 {
        first = size + first + 1.0;
    }
    if last < 0.0 {
        last = size + last + 1.0;
    }
    // Beyond the end nothing is sent, and LuaSocket returns the position before the first byte.
    let first = first.clamp(1.0, 9e15) as usize;
    let last = last.clamp(0.0, size) as usize;
    (first - 1, last)
}

native! {
    /// `s:send(data[, i[, j]]) -> last index`
    pub(super) fn send(cx, stack) {
        this_socket(stack, &[SocketClass::Client])?;
        let data = stack.check_bytes(2)?;
        let (offset, end) = range(stack, data.len());
        send_parts(cx, stack, &[data.get(offset..end).unwrap_or_default()], Extent::All(offset))
    }
}
