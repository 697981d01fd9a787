//! Receiving from a connection: a line, a number of bytes or everything, across as many pieces
//! as the network makes of it.

use std::cell::Cell;
use std::io::ErrorKind;
use std::rc::Rc;

use splay_scheduler::threads::ThreadId;

use super::guard::{self, RESTRICTED};
use super::object::{Sock, fail, text};
use super::stream::{return_later, unwatch, wait_for};
use crate::vm::{Ctx, DeadlineResult, Interest, NativeError, NativeResult, Request, Return, Stack};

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
}

/// Result of a step.
enum ReceiveStep {
    /// `data` is complete.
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

    fn step(&mut self, cx: &Ctx) -> ReceiveStep {
        if self.sock.is_dirty() {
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
            let mut scratch = Scratch::lend();
            match self.sock.receive_some(cx, &mut scratch) {
                Ok(0) if self.pattern == ReceivePattern::All && self.data.len() > self.prefix => {
                    return ReceiveStep::Done;
                }
                Ok(0) => return ReceiveStep::Failed("closed".to_owned()),
                Ok(count) => {
                    let (used, over) = self.take(&scratch[..count]);
                    if used < count {
                        self.sock.put_back(scratch[used..count].to_vec(), 0);
                    }
                    if over {
                        self.sock.use_received(cx);
                        return ReceiveStep::Done;
                    }
                }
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
                stack.push_bytes(&self.data);
                Some(1)
            }
            ReceiveStep::Blocked => None,
            ReceiveStep::Failed(text) => Some(push_partial(stack, &text, &self.data)),
        }
    }

    fn expired(&mut self, _: &Ctx, stack: Stack) -> DeadlineResult {
        DeadlineResult::Over(push_partial(stack, "timeout", &self.data))
    }

    fn release(&mut self, cx: &Ctx, thread: ThreadId) {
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
    match stack.bytes(2) {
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
    let prefix = if stack.is_nil(3) { &[] } else { stack.check_bytes(3)? };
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
    let mut receive = StreamReceive { sock, pattern, data: prefix.to_vec(), prefix: prefix.len() };
    match receive.step(cx) {
        ReceiveStep::Done => {
            stack.push_bytes(&receive.data);
            Ok(Return::Values(1))
        }
        ReceiveStep::Failed(text) => {
            return_later(cx, stack, move |stack| push_partial(stack, &text, &receive.data))
        }
        ReceiveStep::Blocked if receive.sock.is_impatient() => {
            Ok(Return::Values(push_partial(stack, "timeout", &receive.data)))
        }
        ReceiveStep::Blocked => {
            if let Err(outside) = cx.waiter() {
                // The caller cannot wait: the received bytes are buffered.
                let StreamReceive { sock, data, prefix, .. } = receive;
                sock.unread(data[prefix..].to_vec());
                return Err(outside);
            }
            let deadline = receive.sock.deadline(cx);
            let sock = receive.sock.clone();
            wait_for(cx, stack, &sock, Interest::Read, Box::new(receive), deadline)
        }
    }
}
