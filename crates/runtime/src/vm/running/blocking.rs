//! Waits where LuaJIT cannot suspend the running code, because a hook or a native function such as `string.gsub`
//! called it. `splay lua` then blocks, as LuaSocket does, if no other thread is left to run or a debugger has set
//! a hook. Everywhere else such a wait is an error.

use std::ffi::c_int;

use splay_drivers::driver::Wake;
use splay_scheduler::threads::{ThreadId, ThreadStatus};

use super::requests::DeadlineResult;
use crate::host::InstanceMode;
use crate::vm::ctx::{Ctx, MainChunk};
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::stack::{Stack, State};

unsafe extern "C" {
    /// LuaJIT's `coroutine.isyieldable` (lua.h).
    fn lua_isyieldable(state: State) -> c_int;
}

impl Ctx {
    /// Whether the scheduler can suspend the running code, whose innermost coroutine is `state`.
    pub(crate) fn can_suspend(&self, state: State) -> bool {
        let thread =
            self.current_thread().and_then(|id| self.threads().borrow().get(id).map(|t| t.coroutine.state));
        // SAFETY: both coroutines run, so they are alive.
        unsafe { lua_isyieldable(state) != 0 && thread.is_none_or(|thread| lua_isyieldable(thread) != 0) }
    }

    /// Ends the wait that the running thread has just begun and that cannot suspend it: by blocking until it is
    /// over, whose results are then on `stack`, or by giving it up, with `None`.
    pub(in crate::vm) fn block(&self, stack: Stack) -> Option<i32> {
        let id = self.current_thread()?;
        let interpreter = matches!(self.mode(), InstanceMode::Interpreter) && !self.driver().is_virtual();
        let waits =
            self.threads().borrow().get(id).is_some_and(|thread| thread.status == ThreadStatus::Request);
        let alone = self.threads().borrow().live() <= 1;
        let results = if interpreter && waits && (alone || self.hooked.get()) {
            self.wait_blocking(id, stack)
        } else {
            None
        };
        self.give_up_wait(id);
        results
    }

    fn wait_blocking(&self, id: ThreadId, stack: Stack) -> Option<i32> {
        let timer = self.threads().borrow().get(id)?.timer;
        let mut deadline =
            self.timers.borrow().iter().find(|(other, ..)| *other == timer).map(|(_, deadline, _)| deadline);
        // The thread does not have its request meanwhile, so that no wake resumes it.
        let (mut request, _) = self.take_request(id)?;
        let mut wakes = Vec::new();
        let results = loop {
            if let Some(results) = request.poll(self, stack) {
                break Some(results);
            }
            if deadline.is_some_and(|deadline| deadline <= self.now()) {
                match request.expired(self, stack) {
                    DeadlineResult::Over(results) => break Some(results),
                    DeadlineResult::Until(later) => deadline = Some(later),
                }
            }
            if let Some(watch) = &self.watch {
                watch.end(self.main);
            }
            let polled = self.driver().poll(deadline, &mut wakes);
            if let Some(watch) = &self.watch {
                watch.begin();
            }
            if polled.is_err() || self.is_halted() {
                break None;
            }
            for wake in wakes.drain(..) {
                match wake {
                    Wake::Resolved { .. } => self.wake(wake),
                    // Other threads run when this one has ended its wait.
                    _ => self.defer(Box::new(move |cx| cx.wake(wake))),
                }
            }
        };
        self.put_request_back(id, request);
        self.clock.set(self.now());
        results
    }

    /// Forgets for what the running thread waits.
    fn give_up_wait(&self, id: ThreadId) {
        if let Some((mut request, _)) = self.take_request(id) {
            request.release(self, id);
            self.end_activity();
        }
        self.clear_timer(id);
        let Some(status) = self.threads().borrow().get(id).map(|thread| thread.status) else { return };
        if let ThreadStatus::Event(slot) = status {
            self.rare().events.borrow_mut().remove_waiter(slot, id);
        }
        if id == MAIN_THREAD {
            self.main_chunk.set(MainChunk::Started);
        }
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            thread.status = ThreadStatus::Running;
        }
    }
}
