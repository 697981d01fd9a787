//! Lets an instance outlive its program until a library has sent what the program gave it, as a kernel does for a closed socket.

use std::cell::Cell;
use std::time::Duration;

use splay_scheduler::threads::ThreadId;

use crate::host::EndReason;
use crate::vm::{Ctx, LuaType, Stack, ThreadEnd, ThreadOutcome};

/// Registry reference of the function of [`Ctx::set_end_hook`].
#[derive(Default)]
struct EndHook(Cell<i32>);

struct EndInstance(EndReason);

impl ThreadEnd for EndInstance {
    fn ended(self: Box<Self>, cx: &Ctx, _: ThreadOutcome<'_>) {
        cx.end(self.0);
    }
}

impl Ctx {
    /// Pops a function that is called at an orderly end. If data are unsent, it returns a function that waits for them. That one
    /// gets the seconds that are left, or nil.
    pub(crate) fn set_end_hook(&self, stack: Stack) {
        self.extension::<EndHook>().0.set(stack.store());
    }

    /// Declares that a thread only moves bytes, which the other transports do without a thread. Like them, it goes on after the
    /// end of the program, and the CPU model only charges for its messages.
    pub(crate) fn mark_as_transport(&self, id: ThreadId) {
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            thread.is_transport = true;
        }
    }

    pub(super) fn is_transport(&self, id: ThreadId) -> bool {
        self.threads().borrow().get(id).is_some_and(|thread| thread.is_transport)
    }

    /// Ends the program at once, and the instance when its data are sent.
    pub(crate) fn end_in_order(&self, reason: EndReason, time_left: Option<Duration>) {
        if self.is_lingering.get() || !self.linger(reason.clone(), time_left) {
            self.end(reason);
        }
    }

    /// As [`Ctx::end_in_order`]. Returns false and does nothing if all data are sent.
    pub(crate) fn linger(&self, reason: EndReason, time_left: Option<Duration>) -> bool {
        let (Some(hook), stack) = (self.existing_extension::<EndHook>(), self.main_stack()) else {
            return false;
        };
        stack.stored(hook.0.get());
        if !stack.protected_call(0, 1, 0) || stack.kind(-1) != LuaType::Function {
            stack.pop(1);
            return false;
        }
        time_left.iter().for_each(|time| stack.push_number(time.as_secs_f64()));
        let id = self.spawn_call(stack, time_left.is_some().into());
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            thread.end = Some(Box::new(EndInstance(reason)));
            thread.is_transport = true;
        }
        self.is_lingering.set(true);
        true
    }
}
