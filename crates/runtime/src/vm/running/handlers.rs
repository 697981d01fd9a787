//! Runs the handlers of messages and periodic functions. Most of them return without waiting, so a handler becomes a thread
//! only when something asks for its thread.

use std::time::Duration;

use mlua::ffi;
use splay_drivers::driver::Step;
use splay_scheduler::threads::{ThreadId, ThreadStatus};
use splay_scheduler::timers::nanoseconds;

use crate::vm::ctx::{Ctx, Running, TimerTarget};
use crate::vm::raw::layout::Slot;
use crate::vm::raw::stack::Stack;
use crate::vm::reporting::counters::add;

/// A function that a timer calls again and again.
#[derive(Debug, Clone, Copy)]
#[repr(Rust, packed(4))]
pub(in crate::vm) struct Periodic {
    pub function: Slot,
    period_ns: u64,
    /// Registry reference of the function.
    anchor: i32,
}

impl Ctx {
    /// Calls a function at once, outside any running Lua code. `push` puts it and its arguments on a stack, and returns the
    /// number of arguments; `None`: nothing is to be called.
    #[inline]
    pub(crate) fn run_handler(&self, push: impl FnOnce(Stack) -> Option<i32>) {
        if self.is_lingering.get() {
            return;
        }
        let coroutine = self.take_coroutine();
        let Some(arguments) = push(coroutine.stack()) else { return self.release_coroutine(coroutine, true) };
        if self.is_busy.get() {
            let id = self.threads().borrow_mut().add(coroutine);
            return self.resume(id, arguments);
        }
        self.begin_turn(None);
        let previous = self.running.replace(Running::Handler(coroutine));
        let (code, cut) = self.resume_coroutine(coroutine, arguments);
        if code == ffi::LUA_OK && matches!(self.running.get(), Running::Handler(_)) {
            self.running.set(previous);
            add(&self.counters.ended, 1);
            self.release_coroutine(coroutine, true);
            return self.run_next_thread();
        }
        let id = self.current_thread().expect("the handler runs");
        self.running.set(previous);
        self.after_resume(id, coroutine, code, cut);
    }

    /// The thread that runs. A handler becomes one by this call.
    #[inline]
    pub(in crate::vm) fn current_thread(&self) -> Option<ThreadId> {
        if let Running::Handler(coroutine) = self.running.get() {
            let mut threads = self.threads().borrow_mut();
            let id = threads.add(coroutine);
            threads.get_mut(id)?.status = ThreadStatus::Running;
            self.running.set(Running::Thread(id));
        }
        self.listed_thread()
    }

    /// The thread that runs; `None` for a handler that is none.
    #[inline]
    pub(in crate::vm) fn listed_thread(&self) -> Option<ThreadId> {
        match self.running.get() {
            Running::Thread(id) => Some(id),
            Running::Nothing | Running::Handler(_) => None,
        }
    }

    /// Calls the function on top (popped) as a handler, at a time and after each period from then on. Returns the number for
    /// [`Ctx::stop_periodic`].
    pub(crate) fn start_periodic(&self, stack: Stack, first: Duration, period: Duration) -> i32 {
        let function = stack.slot(-1).expect("the function is on top");
        let periodic = Periodic { function, period_ns: nanoseconds(period), anchor: stack.store() };
        self.timers.borrow_mut().add(first, TimerTarget::Periodic(periodic));
        periodic.anchor
    }

    /// Ends a periodic function, once.
    pub(crate) fn stop_periodic(&self, stack: Stack, number: i32) {
        let is_meant =
            |target| matches!(target, TimerTarget::Periodic(periodic) if periodic.anchor == number);
        self.timers.borrow_mut().remove(is_meant);
        stack.forget(number);
    }

    /// Handles the timer of a periodic function that was due at this time.
    #[inline]
    pub(in crate::vm) fn run_periodic(&self, periodic: Periodic, due: Duration) {
        // After a pause, the missed calls are left out and the others keep their times.
        let (due, period_ns) = (nanoseconds(due), periodic.period_ns);
        let late_ns = nanoseconds(self.clock.get()) - due;
        let periods = if late_ns < period_ns { 1 } else { late_ns / period_ns + 1 };
        let next = Duration::from_nanos(due.saturating_add(periods * period_ns));
        self.timers.borrow_mut().add(next, TimerTarget::Periodic(periodic));
        self.announce(Step::Timer);
        self.run_handler(|stack| {
            // SAFETY: the registry keeps the function while it has a timer.
            unsafe { stack.push_slot(periodic.function) };
            Some(0)
        });
    }
}
