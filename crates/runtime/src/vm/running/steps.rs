//! Tells a simulator about the steps of an instance and their causes, and kills an instance between two steps.

use std::cell::RefCell;

use rustc_hash::FxHashMap;
use splay_drivers::driver::{CallEvent, Cause, SocketId, Step};
use splay_scheduler::threads::ThreadId;

use crate::host::EndReason;
use crate::vm::ctx::Ctx;
use crate::vm::instance::Instance;

/// Work that runs later than the code that caused it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::vm) enum Effect {
    Thread(ThreadId),
    /// The fired event in a slot.
    Event(u32),
}

#[derive(Default)]
struct Causes(RefCell<FxHashMap<Effect, Cause>>);

impl Ctx {
    /// Announces a step to the driver, if it follows them.
    #[inline]
    pub(crate) fn announce(&self, step: Step<'_>) {
        if self.follows_steps.get() {
            self.driver().announce(self.owner, step);
        }
    }

    /// See [`splay_drivers::driver::Driver::announce_call`].
    #[inline]
    pub(crate) fn announce_call(&self, thread: ThreadId, event: CallEvent) {
        if self.follows_steps.get() {
            self.driver().announce_call(self.owner, thread.to_bits(), event);
        }
    }

    /// See [`splay_drivers::driver::Driver::use_received`].
    #[inline]
    pub(crate) fn use_received(&self, socket: SocketId, unused: usize) {
        if self.follows_steps.get() {
            self.driver().use_received(socket, unused);
        }
    }

    /// Keeps the cause of the running code for one of its effects.
    #[inline]
    pub(in crate::vm) fn keep_cause(&self, effect: Effect) {
        if self.follows_steps.get() {
            self.with_causes(|causes, present| _ = causes.insert(effect, *present));
        }
    }

    /// Returns to the cause of an effect that is about to run.
    #[inline]
    pub(in crate::vm) fn restore_cause(&self, effect: Effect) {
        if self.follows_steps.get() {
            self.with_causes(|causes, present| *present = causes.get(&effect).copied().unwrap_or_default());
        }
    }

    #[inline]
    pub(in crate::vm) fn forget_cause(&self, effect: Effect) {
        if self.follows_steps.get() {
            self.with_causes(|causes, _| _ = causes.remove(&effect));
        }
    }

    #[cold]
    fn with_causes(&self, change: impl FnOnce(&mut FxHashMap<Effect, Cause>, &mut Cause)) {
        if let Some(present) = self.driver().cause() {
            change(&mut self.extension::<Causes>().0.borrow_mut(), present);
        }
    }

    /// Kills the instance while it runs. Its thread continues until it waits, but reports nothing and changes no file. The
    /// driver discards what it sends, and the host stops it.
    pub fn kill_at_step(&self) {
        self.killed.set(true);
        self.end(EndReason::Stopped);
    }
}

impl Instance {
    /// See [`crate::worker::Worker::follow_steps`].
    pub fn follow_steps(&self) {
        self.context().follows_steps.set(true);
    }

    /// See [`Ctx::kill_at_step`].
    pub fn is_killed(&self) -> bool {
        self.context().killed.get()
    }
}
