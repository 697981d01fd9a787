//! Information about threads for libraries: names, counts, the main chunk's wait.

use std::cell::Cell;

use splay_scheduler::threads::ThreadId;

use crate::host::{EndReason, NO_FAILURE};
use crate::vm::ctx::{Ctx, Running};
use crate::vm::parts::MAIN_THREAD;
use crate::vm::raw::stack::{Stack, State};

/// Threads, runnable, created, ended, killed, passes, fires, event names, waiting, timers.
type Counts = [usize; 10];

impl Ctx {
    /// The live thread of a coroutine.
    pub(crate) fn thread_of(&self, coroutine: State) -> Option<ThreadId> {
        let (current, threads) = (self.current_thread(), self.threads().borrow());
        let runs = |id: &ThreadId| threads.get(*id).is_some_and(|thread| thread.coroutine.state == coroutine);
        current.filter(runs).or_else(|| threads.find(|candidate| candidate.state == coroutine))
    }

    /// Notes that Lua has the object of the running coroutine. Returns false in the main chunk.
    pub(crate) fn mark_escaped(&self, stack: Stack) -> bool {
        let Some(id) = self.current_thread() else { return false };
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            if thread.coroutine.state != stack.raw() {
                return true;
            }
            thread.escaped = true;
        }
        id != MAIN_THREAD
    }

    /// Notes a new thread, if it is the first that the main chunk creates.
    pub(crate) fn note_created(&self, id: ThreadId) {
        if self.tasks().first_created.get().is_none()
            && !matches!(self.running.get(), Running::Handler(_))
            && self.thread().is_err()
        {
            self.tasks().first_created.set(Some(id));
        }
    }

    /// The first thread that the main chunk created.
    pub(crate) fn first_created(&self) -> Option<ThreadId> {
        self.tasks().first_created.get()
    }

    /// Pushes the table in which library functions keep values of the instance.
    pub(crate) fn push_own(&self, stack: Stack) {
        if self.own.get() == 0 {
            self.make_own_tables(stack);
        }
        stack.stored(self.own.get());
    }

    /// Pushes the table of the loaded modules.
    pub(crate) fn push_modules(&self, stack: Stack) {
        if self.modules.get() == 0 {
            self.make_own_tables(stack);
        }
        stack.stored(self.modules.get());
    }

    /// Registry reference of LuaJIT's `math.randomseed`, which makes states for [`Ctx::generator`].
    pub(crate) fn seeder(&self) -> &Cell<i32> {
        self.member.as_ref().map_or_else(|| &self.rare().seeder, |member| member.seeder())
    }

    /// Digest of the random numbers before the last seed.
    pub(crate) fn drawn(&self) -> u64 {
        self.rare.get().map_or(0, |rare| rare.drawn.get())
    }

    pub(crate) fn set_drawn(&self, digest: u64) {
        if digest != self.drawn() {
            self.rare().drawn.set(digest);
        }
    }

    /// Pushes the table of the program's globals.
    pub(crate) fn push_globals(&self, stack: Stack) {
        let main = self.main_stack();
        main.push_value(mlua::ffi::LUA_GLOBALSINDEX);
        main.move_to(stack, 1);
    }

    /// Sets the thread that `events.run` was given.
    pub(crate) fn set_first_thread(&self, id: ThreadId) {
        self.tasks().first_thread.set(Some(id));
    }

    /// Whether the whole run ends, and slices are cut for that.
    pub(crate) fn is_halted(&self) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.is_halted())
    }

    /// Whether the instance ends after the running code.
    #[inline]
    pub(crate) fn is_exiting(&self) -> bool {
        self.exiting.get()
    }

    /// Whether it's exiting, or will once its links have sent their data.
    pub(crate) fn has_ended_program(&self) -> bool {
        self.exiting.get() || self.is_lingering.get()
    }

    /// Ends the instance after the running code.
    pub(crate) fn end(&self, reason: EndReason) {
        if !matches!(reason, EndReason::Exit(0) | EndReason::Finished | EndReason::Stopped) {
            self.trace_violation(NO_FAILURE);
        }
        self.mark_runnable();
        self.exiting.set(true);
        self.rare().exit.borrow_mut().get_or_insert(reason);
    }

    /// Makes the scheduler call `splay.events` when the running thread ends.
    pub(crate) fn mark_lock_holder(&self) {
        if let Some(id) = self.current_thread()
            && let Some(thread) = self.threads().borrow_mut().get_mut(id)
        {
            thread.holds_lock = true;
        }
    }

    /// Sets the registry reference of the function that is called when a lock holder ends.
    pub(crate) fn set_ended_hook(&self, reference: i32) {
        self.rare().ended_hook.set(reference);
    }

    /// Counters for `events.infos`.
    pub(crate) fn counts(&self) -> Counts {
        // A handler counts as a thread.
        self.current_thread();
        let threads = self.threads().borrow();
        let events = self.rare().events.borrow();
        let (fires, names, waiting) = events.counts();
        let ended = self.counters.ended.get() as usize;
        let killed = self.tasks().killed_threads.get() as usize;
        let errors = self.tasks().thread_errors.get() as usize;
        let runnable = self.tasks().fresh.borrow().len() + events.deliverable_threads();
        [
            threads.live(),
            runnable,
            threads.live() + ended + killed + errors,
            ended + errors,
            killed,
            self.counters.passes.get() as usize,
            fires as usize,
            names,
            waiting,
            self.timers.borrow().live(),
        ]
    }
}
