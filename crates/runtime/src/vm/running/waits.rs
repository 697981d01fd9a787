//! Waits of threads: for native requests, events and time.

use std::time::Duration;

use splay_scheduler::events::{Arguments, EventKey};
use splay_scheduler::threads::{ThreadId, ThreadStatus};

use super::coroutines::Coroutine;
use super::requests::Request;
use super::schedule::Postponed;
use super::steps::Effect;
use crate::vm::ctx::Ctx;
use crate::vm::parts::EventAnchors;
use crate::vm::raw::stack::Stack;

impl Ctx {
    // ---- requests -----------------------------------------------------------------------

    /// Polls the request of a waiting thread, and resumes the thread if the request is complete.
    pub fn poll_request(&self, id: ThreadId) {
        let Some((mut request, coroutine)) = self.take_request(id) else { return };
        self.restore_cause(Effect::Thread(id));
        match request.poll(self, coroutine.stack()) {
            Some(results) => self.finish_request(id, request, results),
            None => self.put_request_back(id, request),
        }
    }

    /// Ends a waiting thread's request from outside: `push` puts the results on its stack.
    pub fn complete(&self, id: ThreadId, push: impl FnOnce(Stack) -> i32) -> bool {
        let Some((request, coroutine)) = self.take_request(id) else { return false };
        let results = push(coroutine.stack());
        self.finish_request(id, request, results);
        true
    }

    pub(in crate::vm) fn take_request(&self, id: ThreadId) -> Option<(Box<dyn Request>, Coroutine)> {
        let mut threads = self.threads().borrow_mut();
        let thread = threads.get_mut(id)?;
        Some((thread.request.take()?, thread.coroutine))
    }

    pub(in crate::vm) fn put_request_back(&self, id: ThreadId, request: Box<dyn Request>) {
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            thread.request = Some(request);
        }
    }

    pub(in crate::vm) fn finish_request(&self, id: ThreadId, mut request: Box<dyn Request>, results: i32) {
        request.release(self, id);
        drop(request);
        self.end_activity();
        self.clear_timer(id);
        self.resume(id, results);
    }

    // ---- events -------------------------------------------------------------------------

    /// Suspends the running thread until the event is fired or the deadline passes.
    pub(crate) fn wait_event(
        &self,
        id: ThreadId,
        stack: Stack,
        index: i32,
        key: EventKey,
        deadline: Option<Duration>,
    ) {
        let slot = self.event_slot(stack, index, key);
        self.rare().events.borrow_mut().add_waiter(slot, id);
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            thread.status = ThreadStatus::Event(slot);
            thread.timed = deadline.is_some();
        }
        self.set_deadline(id, deadline);
    }

    /// Suspends the running thread until `deadline`, or for one pass.
    pub(crate) fn sleep(&self, id: ThreadId, deadline: Option<Duration>) {
        // With a free core, a loop that yields would otherwise put the instance's clock far ahead.
        let deadline = deadline.or_else(|| self.turn_end());
        if let Some(thread) = self.threads().borrow_mut().get_mut(id) {
            thread.status = if deadline.is_some() { ThreadStatus::Sleeping } else { ThreadStatus::Yielded };
        }
        match deadline {
            Some(_) => self.set_deadline(id, deadline),
            None => {
                self.mark_runnable();
                self.keep_cause(Effect::Thread(id));
                self.tasks().yielded.borrow_mut().push(id);
            }
        }
    }

    pub(in crate::vm) fn event_anchors(&self) -> EventAnchors {
        let (anchors, main) = (&self.rare().event_anchors, self.main_stack());
        let anchor = || {
            main.new_table(0, 0);
            main.store()
        };
        let made = anchors
            .get()
            .unwrap_or_else(|| EventAnchors { names: anchor(), arguments: [anchor(), anchor()] });
        anchors.set(Some(made));
        made
    }

    fn event_slot(&self, stack: Stack, index: i32, key: EventKey) -> u32 {
        let (slot, new) = self.rare().events.borrow_mut().slot(key);
        if new {
            let index = stack.absolute(index);
            stack.stored(self.event_anchors().names);
            stack.push_value(index);
            stack.raw_set_index(-2, slot as i32 + 1);
            stack.pop(1);
        }
        slot
    }

    /// Fires an event with the values after `index`. Returns false if it is already fired.
    pub(crate) fn fire_event(&self, stack: Stack, index: i32, key: EventKey) -> bool {
        let slot = self.event_slot(stack, index, key);
        if self.rare().events.borrow().is_fired(slot) {
            return false;
        }
        let count = stack.top() - index;
        let first = self.rare().fire_cursor.get();
        if count > 0 {
            stack.stored(self.event_anchors().arguments[0]);
            for n in 0..count {
                stack.push_value(index + 1 + n);
                stack.raw_set_index(-2, first as i32 + n + 1);
            }
            stack.pop(1);
            self.rare().fire_cursor.set(first + count as u32);
        }
        self.mark_runnable();
        self.keep_cause(Effect::Event(slot));
        self.follow_turn(Effect::Event(slot));
        self.rare().events.borrow_mut().fire(slot, Arguments { first, count: count as u32 });
        true
    }

    /// Fires the lock at `index` as an event. Waking all of its waiters would take quadratic time to drain their queue.
    pub(crate) fn fire_lock(&self, stack: Stack, index: i32, key: EventKey) {
        let slot = self.event_slot(stack, index, key);
        self.rare().events.borrow_mut().mark_as_lock(slot);
        self.fire_event(stack, index, key);
    }

    /// Resumes up to `waiting` waiters of a lock, while it has room. Returns the rest if no core is free for them. They stay in the
    /// lock's queue meanwhile, because a waiter that is chosen and then killed would leave the others waiting for a free lock.
    pub(super) fn admit_lock_waiters(&self, slot: u32, waiting: usize) -> Option<Postponed> {
        for waiting in (1..=waiting).rev() {
            if self.is_busy.get() {
                return Some(Postponed::LockWaiters { slot, waiting });
            }
            if self.exiting.get() || !self.lock_has_room(slot) {
                break;
            }
            let id = self.rare().events.borrow_mut().next_waiter(slot)?;
            self.restore_cause(Effect::Event(slot));
            self.resume_with_event(id, slot, Arguments::default());
            self.rare().events.borrow_mut().mark_idle(slot);
        }
        None
    }

    fn lock_has_room(&self, slot: u32) -> bool {
        if !self.rare().events.borrow().is_lock(slot) {
            return false;
        }
        let main = self.main_stack();
        main.stored(self.event_anchors().names);
        main.raw_get_index(-1, slot as i32 + 1);
        let [inside, max] = ["inside", "max"].map(|field| {
            main.push_str(field);
            main.raw_get(-2);
            let number = main.number(-1);
            main.pop(1);
            number
        });
        main.pop(2);
        inside.zip(max).is_none_or(|(inside, max)| inside < max)
    }

    pub(in crate::vm) fn deliver_events(&self) {
        let fired = self.rare().events.borrow_mut().take_fired();
        let mut anchors = self.event_anchors();
        anchors.arguments.swap(0, 1);
        self.rare().event_anchors.set(Some(anchors));
        let used = self.rare().fire_cursor.replace(0);
        for &slot in &fired {
            let (arguments, mut waiting) = self.rare().events.borrow_mut().deliver(slot);
            if self.rare().events.borrow().is_lock(slot) {
                if let Some(rest) = self.admit_lock_waiters(slot, std::mem::take(&mut waiting)) {
                    self.postpone(rest);
                }
                if self.exiting.get() {
                    return;
                }
            }
            for _ in 0..waiting {
                let Some(id) = self.rare().events.borrow_mut().next_waiter(slot) else { break };
                self.restore_cause(Effect::Event(slot));
                self.resume_with_event(id, slot, arguments);
                if self.exiting.get() {
                    return;
                }
            }
            self.rare().events.borrow_mut().mark_idle(slot);
        }
        self.rare().events.borrow_mut().recycle(fired);
        self.forget_arguments(anchors.arguments[1], used);
        let gone = self.rare().events.borrow_mut().sweep();
        if !gone.is_empty() {
            let main = self.main_stack();
            main.stored(anchors.names);
            for slot in gone {
                main.push_nil();
                main.raw_set_index(-2, slot as i32 + 1);
            }
            main.pop(1);
        }
    }

    fn resume_with_event(&self, id: ThreadId, slot: u32, arguments: Arguments) {
        self.follow_event(slot, id);
        let (coroutine, timed) = match self.threads().borrow().get(id) {
            Some(thread) => (thread.coroutine, thread.timed),
            None => return,
        };
        self.clear_timer(id);
        let stack = coroutine.stack();
        let count = arguments.count as i32;
        stack.reserve(count + 2);
        if timed {
            stack.push_bool(true);
        }
        if count > 0 {
            stack.stored(self.event_anchors().arguments[1]);
            let table = stack.top();
            for n in 0..count {
                stack.raw_get_index(table, arguments.first as i32 + n + 1);
            }
            stack.remove(table);
        }
        self.resume(id, count + i32::from(timed));
    }

    fn forget_arguments(&self, table: i32, used: u32) {
        if used == 0 {
            return;
        }
        let main = self.main_stack();
        main.stored(table);
        for n in 1..=used {
            main.push_nil();
            main.raw_set_index(-2, n as i32);
        }
        main.pop(1);
    }
}
