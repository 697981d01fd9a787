//! Interfaces between the scheduler and native modules: requests that threads wait for, and actions at the end of a thread.

use std::rc::Rc;
use std::time::Duration;

use splay_drivers::driver::{SocketId, Trigger};
use splay_scheduler::threads::ThreadId;

use crate::vm::ctx::Ctx;
use crate::vm::raw::stack::Stack;

/// Result of a request whose deadline has passed.
pub enum DeadlineResult {
    /// The request has ended, and has pushed N results.
    Over(i32),
    /// The request continues until a new deadline.
    Until(Duration),
}

/// A native operation for which a thread waits.
///
/// `stack` is the waiting thread's own, for the results. They go above the arguments of the call, which stay alive.
pub trait Request {
    /// Tries to finish, because a watched socket is ready. `Some(n)`: it has pushed n results.
    fn poll(&mut self, cx: &Ctx, stack: Stack) -> Option<i32>;
    /// Handles the end of its deadline.
    fn expired(&mut self, cx: &Ctx, stack: Stack) -> DeadlineResult;
    /// Undoes registrations, because the request has ended for any reason (done, expired, thread killed).
    fn release(&mut self, cx: &Ctx, thread: ThreadId);
    /// Whether its deadline is no timer of the program: the thread continues the step in which it began to wait.
    fn continues_step(&self) -> bool {
        false
    }
}

/// Result of a thread.
pub enum ThreadOutcome<'a> {
    /// It returned, with N results on its stack.
    Returned(Stack<'a>, i32),
    /// It raised an error: the message without traceback.
    Error(&'a str),
    /// It was killed.
    Killed,
}

/// Action at the end of a thread, for example to send its results to a remote caller.
pub trait ThreadEnd {
    fn ended(self: Box<Self>, cx: &Ctx, outcome: ThreadOutcome<'_>);
}

/// A native server or client that handles the readiness of its sockets itself.
pub trait SocketHandler {
    /// Handles the readiness of one of its sockets.
    fn ready(self: Rc<Self>, cx: &Ctx, socket: SocketId, readable: bool, writable: bool);

    /// [Fetches](crate::vm::raw::prefetch) those parts of its state that it needs for this event.
    fn prefetch(&self, _trigger: Trigger) {}

    /// The second step of that, when the first has arrived.
    fn prefetch_further(&self, _trigger: Trigger) {}
}

/// Readiness for which a thread waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interest {
    /// Reading, accepting.
    Read,
    /// Writing, connecting.
    Write,
}

/// A deferred native action.
pub type DeferredAction = Box<dyn FnOnce(&Ctx)>;
