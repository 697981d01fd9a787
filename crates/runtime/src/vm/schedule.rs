//! The passes of an instance's scheduler: runs the threads in their order, and hands wakes to their
//! receivers.

use std::time::Duration;

use super::counters::add;
use super::ctx::{Ctx, TimerTarget};
use super::requests::{DeadlineResult, Interest};
use super::run::{NextRun, view};
use super::steps::Effect;
use crate::driver::{Step, Wake};
use crate::host::EndReason;
use crate::scheduler::threads::{ThreadId, ThreadStatus};
use crate::scheduler::timers::TimerId;

impl Ctx {
    /// Runs one pass: new threads, fired events, yielded threads, expired timers.
    pub(super) fn run_pass(&self) -> NextRun {
        add(&self.counters.passes, 1);
        self.run_deferred();
        self.run_fresh();
        if self.events.borrow().pending() && self.exit.borrow().is_none() {
            self.deliver_events();
        }
        self.run_yielded();
        self.run_timers();
        self.run_deferred();
        if let Some(action) = self.after_pass.get() {
            action(self);
        }
        self.next()
    }

    fn run_deferred(&self) {
        while let Some(action) = { self.deferred.borrow_mut().pop_front() } {
            action(self);
        }
    }

    fn run_fresh(&self) {
        loop {
            if self.exit.borrow().is_some() {
                return;
            }
            let Some(id) = self.fresh.borrow_mut().pop_front() else { return };
            let arguments = match self.threads.borrow().get(id) {
                // The values above the function are its arguments.
                Some(thread) if thread.escaped => view(thread.coroutine).top().max(1) - 1,
                Some(thread) => view(thread.coroutine).top() - 1,
                None => continue,
            };
            self.restore_cause(Effect::Thread(id));
            self.resume(id, arguments);
        }
    }

    fn run_yielded(&self) {
        if self.yielded.borrow().is_empty() {
            return;
        }
        let mut batch = self.yielded.take();
        for &id in &batch {
            if self.exit.borrow().is_some() {
                break;
            }
            let coroutine = match self.threads.borrow().get(id) {
                Some(thread) if thread.status == ThreadStatus::Yielded => thread.coroutine,
                _ => continue,
            };
            let stack = view(coroutine);
            stack.push_bool(true);
            stack.push_nil();
            self.restore_cause(Effect::Thread(id));
            self.resume(id, 2);
        }
        batch.clear();
        let mut yielded = self.yielded.borrow_mut();
        if yielded.is_empty() {
            *yielded = batch;
        }
    }

    fn run_timers(&self) {
        let now = self.clock.get();
        let due = |deadline: Option<Duration>| deadline.is_some_and(|deadline| deadline <= now);
        if !due(self.timers.borrow().next_deadline()) {
            return;
        }
        // Timers made from here on belong to the next pass, even if they are already due.
        let boundary = self.timers.borrow().next_id();
        loop {
            if self.exit.borrow().is_some() {
                return;
            }
            let Some((timer, target)) = self.timers.borrow_mut().pop_due_before(now, boundary) else {
                return;
            };
            match target {
                TimerTarget::Native(slot) => {
                    let (action, keeps_alive) = self.native_timers.borrow_mut().remove(slot as usize);
                    if keeps_alive {
                        self.end_activity();
                    } else {
                        self.idle_natives.set(self.idle_natives.get() - 1);
                    }
                    action(self);
                }
                TimerTarget::Thread(id) => self.timer_fired(id, timer),
            }
        }
    }

    fn timer_fired(&self, id: ThreadId, timer: TimerId) {
        let (status, coroutine) = {
            let mut threads = self.threads.borrow_mut();
            match threads.get_mut(id) {
                Some(thread) if thread.timer == timer => {
                    thread.timer = TimerId::NONE;
                    (thread.status, thread.coroutine)
                }
                _ => {
                    self.timers.borrow_mut().dropped_cancelled();
                    return;
                }
            }
        };
        self.announce(Step::Timer);
        let stack = view(coroutine);
        match status {
            ThreadStatus::Sleeping => {
                stack.push_bool(true);
                self.resume(id, 1);
            }
            ThreadStatus::Event(slot) => {
                self.events.borrow_mut().remove_waiter(slot, id);
                stack.push_bool(false);
                stack.push_str("timeout");
                self.resume(id, 2);
            }
            ThreadStatus::Request => {
                let Some((mut request, coroutine)) = self.take_request(id) else { return };
                match request.expired(self, view(coroutine)) {
                    DeadlineResult::Over(results) => self.finish_request(id, request, results),
                    DeadlineResult::Until(deadline) => {
                        self.put_request_back(id, request);
                        self.set_deadline(id, Some(deadline));
                    }
                }
            }
            ThreadStatus::New | ThreadStatus::Running | ThreadStatus::Yielded => {}
        }
    }

    fn next(&self) -> NextRun {
        if let Some(reason) = self.exit.borrow().clone() {
            return NextRun::Ended(reason);
        }
        if !self.is_alive() {
            return NextRun::Ended(EndReason::Finished);
        }
        if self.is_ready() {
            return NextRun::Ready;
        }
        self.maybe_runnable.set(self.after_pass.get().is_some());
        if let Some(next) = self.next_wake() {
            self.collect_startup_garbage();
            return next;
        }
        if self.in_run.replace(false) {
            // Nothing can run again: `events.run` returns to the main chunk.
            let id = self.main_thread.get().expect("who is in `events.run` has a main thread");
            self.resume(id, 0);
            return self.next_after_main();
        }
        NextRun::Ended(EndReason::Finished)
    }

    /// Whether the main chunk has not ended, or the host keeps the instance alive without it.
    fn is_alive(&self) -> bool {
        let main = self.main_thread.get();
        main.is_some_and(|id| self.threads.borrow().get(id).is_some()) || self.kept_alive.get()
    }

    /// Whether something can run at once.
    fn is_ready(&self) -> bool {
        !self.fresh.borrow().is_empty()
            || !self.yielded.borrow().is_empty()
            || !self.deferred.borrow().is_empty()
            || self.events.borrow().pending()
    }

    /// Time of the next run, if there is anything to wait for.
    fn next_wake(&self) -> Option<NextRun> {
        let timers = self.timers.borrow();
        // Native timers that do not keep the program alive do not count.
        let waits = timers.live() > self.idle_natives.get() || self.activities.get() > 0;
        waits.then(|| timers.next_deadline().map_or(NextRun::Wake, NextRun::At))
    }

    /// Whether only messages can make the instance run again.
    pub(super) fn waits_for_messages_alone(&self) -> bool {
        !self.is_ready() && self.timers.borrow().live() <= self.idle_natives.get()
    }

    /// Returns the result of [`Ctx::run_pass`] if the pass would run nothing, as after most wakes.
    pub(super) fn next_if_idle(&self) -> Option<NextRun> {
        if self.maybe_runnable.get() {
            return None;
        }
        debug_assert!(
            self.exit.borrow().is_none() && self.after_pass.get().is_none(),
            "it has not been stirred"
        );
        debug_assert!(!self.is_ready() && self.is_alive(), "it has not been stirred");
        self.next_wake()
            .filter(|next| !matches!(next, NextRun::At(deadline) if *deadline <= self.clock.get()))
    }

    /// Collects the garbage of the start when the instance idles for the first time.
    fn collect_startup_garbage(&self) {
        if self.compact
            && !self.startup_collected.replace(true)
            && let Some(heap) = &self.heap
        {
            heap.collect();
        }
    }

    fn next_after_main(&self) -> NextRun {
        match self.exit.borrow().clone() {
            Some(reason) => NextRun::Ended(reason),
            None => NextRun::Ready,
        }
    }

    /// Hands a wake to its receivers.
    pub(super) fn wake(&self, wake: Wake) {
        match wake {
            Wake::Socket { socket, readable, writable, .. } => {
                let tell = |(id, interest)| match interest {
                    Interest::Read if readable => self.poll_request(id),
                    Interest::Write if writable => self.poll_request(id),
                    _ => {}
                };
                if let Some(only) = self.only_watcher_of(socket) {
                    return tell(only);
                }
                let watching = self.watchers_of(socket);
                if let Some(service) = &watching.service {
                    service.ready(self, socket, readable, writable);
                }
                watching.threads().for_each(tell);
            }
            Wake::Resolved { query, answer, .. } => {
                if let Some(action) = { self.answers.borrow_mut().remove(&query) } {
                    self.end_activity();
                    action(self, answer);
                }
            }
            Wake::Worked { query, .. } => {
                let done = { self.works.borrow_mut().remove(&query) };
                if let Some(action) = done {
                    self.end_activity();
                    action(self);
                }
            }
            Wake::Limit { limit, allowed, reached, .. } => self.limit_met(limit, allowed, reached),
            Wake::External => {}
        }
    }
}
