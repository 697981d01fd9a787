//! Receiving from a connection: a line, a number of bytes or everything, across as many pieces
//! as the network makes of it.

use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::rc::Rc;

use splay_drivers::driver::ByteQueue;
use splay_scheduler::threads::ThreadId;

use super::guard::{self, RESTRICTED};
use super::object::{Sock, fail, text};
use super::send::LONG_BYTES;
use super::stream::{return_later, unwatch, wait_for};
use crate::vm::{
    Ctx, DeadlineResult, Interest, LuaBytes, NativeError, NativeResult, Request, Return, Stack, long_strings,
};

/// Bytes read from the system at once. One buffer per worker serves all sockets.
const SCRATCH_BYTES: usize = 64 * 1024;

thread_local! {
    static SCRATCH: Cell<Option<Box<[u8; SCRATCH_BYTES]>>> = const { Cell::new(None) };
}

/// The worker's buffer, lent for one call of the driver and the use of its result. A nested borrower gets a
/// new buffer.
pub(super) struct Scratch(Option<Box<[u8; SCRATCH_BYTES]>>);

impl Scratch {
    #[inline]
    pub(super) fn lend() -> Scratch {
        Scratch(SCRATCH.take().or_else(Scratch::make))
    }

    #[cold]
    fn make() -> Option<Box<[u8; SCRATCH_BYTES]>> {
        vec![0; SCRATCH_BYTES].into_boxed_slice().try_into().ok()
    }
}

impl std::ops::Deref for Scratch {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.0.as_deref().map_or(&[], |bytes| bytes)
    }
}

impl std::ops::DerefMut for Scratch {
    fn deref_mut(&mut self) -> &mut [u8] {
        self.0.as_deref_mut().map_or(&mut [], |bytes| bytes)
    }
}

impl Drop for Scratch {
    #[inline]
    fn drop(&mut self) {
        SCRATCH.set(self.0.take());
    }
}

/// Amount of data to receive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReceivePattern {
    Line,
    All,
    /// N more bytes.
    Count(usize),
}

/// One receive operation.
struct StreamReceive {
    sock: Rc<Sock>,
    pattern: ReceivePattern,
    /// The prefix and the bytes received so far.
    data: Vec<u8>,
    /// Length of the prefix in `data`.
    prefix: usize,
    /// In a simulation, the further bytes of a long receive. They stay shared with their sender until all have arrived.
    shared: Option<ByteQueue>,
    /// The driver is told how many bytes it waits for.
    is_announced: bool,
}

/// Result of a step.
enum ReceiveStep {
    /// All bytes are there.
    Done,
    /// Nothing more has arrived.
    Blocked,
    /// The connection failed, or a limit forbids more.
    Failed(String),
}

impl StreamReceive {
    /// Takes the bytes that the operation needs. Returns how many it used, and whether it is complete.
    fn take(&mut self, bytes: &[u8]) -> (usize, bool) {
        match &mut self.pattern {
            ReceivePattern::All => {
                self.data.extend_from_slice(bytes);
                (bytes.len(), false)
            }
            ReceivePattern::Count(missing) => {
                let used = bytes.len().min(*missing);
                self.data.extend_from_slice(&bytes[..used]);
                *missing -= used;
                (used, *missing == 0)
            }
            ReceivePattern::Line => {
                let end = bytes.iter().position(|&byte| byte == b'\n');
                let line = &bytes[..end.unwrap_or(bytes.len())];
                if line.contains(&b'\r') {
                    self.data.extend(line.iter().filter(|&&byte| byte != b'\r'))
                } else {
                    self.data.extend_from_slice(line)
                }
                (end.map_or(bytes.len(), |end| end + 1), end.is_some())
            }
        }
    }

    /// Receives once from the driver. Returns the number of bytes, and whether the operation is complete.
    fn receive_more(&mut self, cx: &Ctx) -> io::Result<(usize, bool)> {
        let mut scratch = Scratch::lend();
        if let (Some(shared), ReceivePattern::Count(missing)) = (&mut self.shared, &mut self.pattern) {
            let count = cx.driver().recv_shared(self.sock.open_id()?, &mut scratch, shared)?;
            self.sock.count_received(cx, count);
            let excess = count.saturating_sub(*missing);
            *missing -= count - excess;
            if *missing == 0 {
                let used = shared.len() - excess;
                self.sock.put_back(shared.copy(used..shared.len()), 0);
                *shared = shared.pieces(used).collect();
            }
            return Ok((count, *missing == 0));
        }
        let count = self.sock.receive_some(cx, &mut scratch)?;
        let (used, over) = self.take(&scratch[..count]);
        if used < count {
            self.sock.put_back(scratch[used..count].to_vec(), 0);
        }
        Ok((count, over))
    }

    /// Tells the driver to wake it only for a whole buffer, which keeps the counters of received bytes moving.
    fn announce(&self, cx: &Ctx, most: usize) {
        if let (true, ReceivePattern::Count(missing), Ok(id)) =
            (self.is_announced, self.pattern, self.sock.open_id())
        {
            self.sock.is_expecting.set(most > 0);
            cx.driver().expect(id, missing.min(most));
        }
    }

    /// The prefix and the bytes received so far.
    fn received(&mut self) -> &[u8] {
        if let Some(shared) = &mut self.shared {
            shared.drain_into(&mut self.data);
        }
        &self.data
    }

    fn push_complete(&mut self, stack: Stack) {
        let Some(shared) = self.shared.take() else { return stack.push_bytes(&self.data) };
        let head = std::iter::once(std::mem::take(&mut self.data).into());
        long_strings::push(stack, head.chain(shared.pieces(shared.len())).collect());
    }

    fn step(&mut self, cx: &Ctx) -> ReceiveStep {
        if self.sock.is_dirty() {
            self.received();
            let (bytes, head) = self.sock.take_buffer();
            let (used, over) = self.take(&bytes[head..]);
            self.sock.put_back(bytes, head + used);
            if over {
                self.sock.use_received(cx);
                return ReceiveStep::Done;
            }
        }
        loop {
            if guard::may_receive(cx).is_err() {
                return ReceiveStep::Failed(RESTRICTED.to_owned());
            }
            match self.receive_more(cx) {
                Ok((0, _)) if self.pattern == ReceivePattern::All && self.data.len() > self.prefix => {
                    return ReceiveStep::Done;
                }
                Ok((0, _)) => return ReceiveStep::Failed("closed".to_owned()),
                Ok((_, true)) => {
                    self.sock.use_received(cx);
                    return ReceiveStep::Done;
                }
                Ok((_, false)) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return ReceiveStep::Blocked,
                Err(error) => return ReceiveStep::Failed(text(&error)),
            }
        }
    }
}

fn push_partial(stack: Stack, text: &str, partial: &[u8]) -> i32 {
    fail(stack, text);
    stack.push_bytes(if text == RESTRICTED { b"" } else { partial });
    3
}

impl Request for StreamReceive {
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32> {
        match self.step(cx) {
            ReceiveStep::Done => {
                self.push_complete(stack);
                Some(1)
            }
            ReceiveStep::Blocked => {
                self.announce(cx, SCRATCH_BYTES);
                None
            }
            ReceiveStep::Failed(text) => Some(push_partial(stack, &text, self.received())),
        }
    }

    fn expired(&mut self, cx: &Ctx, stack: Stack) -> DeadlineResult {
        if self.is_announced {
            // Bytes may have arrived without a wake.
            self.announce(cx, 0);
            self.is_announced = false;
            if let Some(results) = self.poll(cx, stack) {
                return DeadlineResult::Over(results);
            }
        }
        DeadlineResult::Over(push_partial(stack, "timeout", self.received()))
    }

    fn release(&mut self, cx: &Ctx, thread: ThreadId) {
        self.announce(cx, 0);
        unwatch(cx, &self.sock, thread);
    }
}

fn pattern(stack: Stack) -> Result<ReceivePattern, NativeError> {
    if let Some(count) = stack.number(2) {
        if count.is_nan() || count < 0.0 {
            return Err(NativeError::Argument(2, "invalid receive pattern".to_owned()));
        }
        return Ok(ReceivePattern::Count(count.clamp(0.0, 1e15) as usize));
    }
    match stack.bytes(2).as_deref() {
        None if stack.is_nil(2) => Ok(ReceivePattern::Line),
        Some(name) => match name.strip_prefix(b"*").unwrap_or(name).first() {
            Some(b'l') => Ok(ReceivePattern::Line),
            Some(b'a') => Ok(ReceivePattern::All),
            _ => Err(NativeError::Argument(2, "invalid receive pattern".to_owned())),
        },
        None => Err(stack.wrong_type(2, "string")),
    }
}

/// The body of `receive`: pattern and prefix are arguments 2 and 3.
pub(super) fn begin(cx: &Ctx, stack: Stack, sock: Rc<Sock>) -> NativeResult {
    let mut pattern = pattern(stack)?;
    let prefix = if stack.is_nil(3) { LuaBytes::default() } else { stack.check_bytes(3)? };
    if let ReceivePattern::Count(count) = &mut pattern {
        if *count <= prefix.len() && !prefix.is_empty() {
            stack.push_value(3);
            return Ok(Return::Values(1));
        }
        *count -= prefix.len();
    }
    if guard::may_receive(cx).is_err() {
        return Ok(Return::Values(push_partial(stack, RESTRICTED, b"")));
    }
    let is_long = matches!(pattern, ReceivePattern::Count(LONG_BYTES..));
    let shared = (is_long && cx.driver().is_virtual() && sock.layer().is_none()).then(ByteQueue::default);
    let is_announced = shared.is_some() && matches!(pattern, ReceivePattern::Count(SCRATCH_BYTES..));
    let mut receive =
        StreamReceive { sock, pattern, data: prefix.to_vec(), prefix: prefix.len(), shared, is_announced };
    match receive.step(cx) {
        ReceiveStep::Done => {
            receive.push_complete(stack);
            Ok(Return::Values(1))
        }
        ReceiveStep::Failed(text) => {
            return_later(cx, stack, move |stack| push_partial(stack, &text, receive.received()))
        }
        ReceiveStep::Blocked if receive.sock.is_impatient() => {
            Ok(Return::Values(push_partial(stack, "timeout", receive.received())))
        }
        ReceiveStep::Blocked => {
            if let Err(outside) = cx.waiter() {
                // The caller cannot wait: the received bytes are buffered.
                let received = receive.received()[prefix.len()..].to_vec();
                receive.sock.unread(received);
                return Err(outside);
            }
            receive.announce(cx, SCRATCH_BYTES);
            let deadline = receive.sock.deadline(cx);
            let sock = receive.sock.clone();
            wait_for(cx, stack, &sock, Interest::Read, Box::new(receive), deadline)
        }
    }
}
