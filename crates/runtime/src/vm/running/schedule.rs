//! The passes of an instance's scheduler: runs the threads in their order, and hands wakes to their
//! receivers.

use std::time::Duration;

use splay_drivers::driver::{Step, Wake};
use splay_scheduler::threads::{ThreadId, ThreadStatus};
use splay_scheduler::timers::TimerId;

use super::requests::{DeadlineResult, Interest};
use super::run::NextRun;
use super::steps::Effect;
use crate::BUILTINS;
use crate::host::EndReason;
use crate::vm::ctx::{Ctx, MainChunk, TimerTarget};
use crate::vm::parts::Tasks;
use crate::vm::reporting::counters::add;

/// The parts of a pass, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    NewThreads,
    Yielded,
    Timers,
}

/// The point at which a charge has interrupted a pass. The pass continues there, so that charges do not change the order of
/// threads.
#[derive(Debug, Clone, Copy)]
pub(in crate::vm) struct PassPosition {
    stage: Stage,
    /// Later timers belong to the next pass.
    began: Duration,
}

/// What runs as soon as a core is free.
#[derive(Debug, Clone, Copy)]
pub(in crate::vm) enum Postponed {
    /// With the number of values that it gets.
    Thread(ThreadId, i32),
    /// Up to `waiting` threads that wait for a lock, which has this slot as an event.
    LockWaiters { slot: u32, waiting: usize },
}

impl Ctx {
    /// Runs one pass: new threads, fired events, yielded threads, and the timers up to `began`.
    pub(in crate::vm) fn run_pass(&self, began: Duration) -> NextRun {
        if self.is_busy.get() {
            return NextRun::Ready;
        }
        add(&self.counters.passes, 1);
        let start = PassPosition { stage: Stage::NewThreads, began };
        let position = if self.is_interrupted() { self.run_postponed().unwrap_or(start) } else { start };
        let stage = self.run_stages(position);
        if self.is_busy.get() {
            self.rare().interrupted_pass.set(Some(PassPosition { stage, ..position }));
            return NextRun::Ready;
        }
        if let Some(action) = self.after_pass().filter(|_| !self.is_lingering.get()) {
            action(self);
        }
        let next = self.next();
        // An instance ends only when its output has left.
        if self.is_charged.get() && (self.is_busy.get() || matches!(next, NextRun::Ended(_))) {
            self.interrupt_pass();
            return NextRun::Ready;
        }
        next
    }

    /// Runs the rest of a pass, up to a charge. Returns the stage at which it has stopped.
    #[inline]
    fn run_stages(&self, PassPosition { mut stage, began }: PassPosition) -> Stage {
        if stage == Stage::NewThreads {
            self.run_deferred();
            if self.is_unstarted() && !self.exiting.get() {
                self.start_main_chunk();
            }
            if self.maybe_runnable.get() {
                self.run_fresh();
                if self.is_busy.get() {
                    return stage;
                }
                if self.has_fired_events() && !self.exiting.get() {
                    self.deliver_events();
                }
                stage = Stage::Yielded;
            }
        }
        if stage == Stage::Yielded {
            if self.is_busy.get() {
                return stage;
            }
            self.run_yielded();
        }
        self.run_timers(began);
        self.run_deferred();
        Stage::Timers
    }

    /// Notes that a pass has to end before the instance takes another wake.
    pub(in crate::vm) fn interrupt_pass(&self) {
        let start = PassPosition { stage: Stage::NewThreads, began: self.clock.get() };
        self.rare().interrupted_pass.update(|position| position.or(Some(start)));
        self.mark_runnable();
    }

    /// Lets an interrupted pass include the timers up to this time.
    pub(super) fn extend_pass(&self, until: Duration) {
        let extend = |position: PassPosition| PassPosition { began: position.began.max(until), ..position };
        self.rare().interrupted_pass.update(|position| position.map(extend));
    }

    pub(super) fn postpone(&self, postponed: Postponed) {
        self.rare().postponed.borrow_mut().push_back(postponed);
        self.interrupt_pass();
    }

    #[inline]
    pub(crate) fn is_interrupted(&self) -> bool {
        self.rare.get().is_some_and(|rare| rare.interrupted_pass.get().is_some())
    }

    /// Runs the threads that a charge has held up, until the next charge. Returns the position of the pass.
    #[cold]
    fn run_postponed(&self) -> Option<PassPosition> {
        let position = self.rare().interrupted_pass.take()?;
        while self.may_run_threads()
            && let Some(postponed) = { self.rare().postponed.borrow_mut().pop_front() }
        {
            match postponed {
                Postponed::Thread(id, arguments) => {
                    self.restore_cause(Effect::Thread(id));
                    self.resume(id, arguments);
                }
                Postponed::LockWaiters { slot, waiting } => {
                    if let Some(rest) = self.admit_lock_waiters(slot, waiting) {
                        self.rare().postponed.borrow_mut().push_front(rest);
                    }
                }
            }
        }
        // Another core can be free before the driver has caught up with the instance's clock.
        Some(PassPosition { began: position.began.min(self.driver.borrow().now()), ..position })
    }

    #[inline]
    fn may_run_threads(&self) -> bool {
        !self.exiting.get() && !self.is_busy.get()
    }

    #[inline]
    fn run_deferred(&self) {
        let Some(tasks) = self.tasks.get().filter(|_| self.maybe_runnable.get()) else { return };
        while let Some(action) = { tasks.deferred.borrow_mut().pop_front() } {
            action(self);
        }
    }

    fn has_fired_events(&self) -> bool {
        self.rare.get().is_some_and(|rare| rare.events.borrow().pending())
    }

    fn run_fresh(&self) {
        while self.may_run_threads() {
            let Some(id) = self.tasks().fresh.borrow_mut().pop_front() else { return };
            let arguments = match self.threads().borrow().get(id) {
                // The values above the function are its arguments.
                Some(thread) if thread.escaped => thread.coroutine.stack().top().max(1) - 1,
                Some(thread) => thread.coroutine.stack().top() - 1,
                None => continue,
            };
            self.restore_cause(Effect::Thread(id));
            self.resume(id, arguments);
        }
    }

    fn run_yielded(&self) {
        if self.tasks().yielded.borrow().is_empty() {
            return;
        }
        let mut batch = self.tasks().yielded.take();
        for &id in &batch {
            if self.exiting.get() {
                break;
            }
            let coroutine = match self.threads().borrow().get(id) {
                Some(thread) if thread.status == ThreadStatus::Yielded => thread.coroutine,
                _ => continue,
            };
            let stack = coroutine.stack();
            stack.push_bool(true);
            stack.push_nil();
            self.restore_cause(Effect::Thread(id));
            self.resume(id, 2);
        }
        batch.clear();
        let mut yielded = self.tasks().yielded.borrow_mut();
        if yielded.is_empty() {
            *yielded = batch;
        }
    }

    fn run_timers(&self, now: Duration) {
        let due = |deadline: Option<Duration>| deadline.is_some_and(|deadline| deadline <= now);
        if !due(self.timers.borrow().next_deadline()) {
            return;
        }
        // Timers made from here on belong to the next pass, even if they are already due.
        let boundary = self.timers.borrow().next_id();
        while self.may_run_threads() {
            let Some(deadline) = self.timers.borrow().next_deadline() else { return };
            let Some((timer, target)) = self.timers.borrow_mut().pop_due_before(now, boundary) else {
                return;
            };
            match target {
                TimerTarget::Native(slot) => {
                    let action = self.tasks().native_timers.borrow_mut().remove(slot as usize);
                    self.native_timer_count.set(self.native_timer_count.get() - 1);
                    action(self);
                }
                TimerTarget::Function(function) => {
                    self.native_timer_count.set(self.native_timer_count.get() - 1);
                    function(self);
                }
                TimerTarget::Thread(id) => self.timer_fired(id, timer),
                TimerTarget::Periodic(periodic) => self.run_periodic(periodic, deadline),
            }
        }
    }

    fn timer_fired(&self, id: ThreadId, timer: TimerId) {
        let (status, coroutine, continues_step) = {
            let mut threads = self.threads().borrow_mut();
            match threads.get_mut(id) {
                Some(thread) if thread.timer == timer => {
                    thread.timer = TimerId::NONE;
                    let continues_step =
                        thread.request.as_ref().is_some_and(|request| request.continues_step());
                    (thread.status, thread.coroutine, continues_step)
                }
                _ => {
                    self.timers.borrow_mut().dropped_cancelled();
                    return;
                }
            }
        };
        if continues_step {
            self.restore_cause(Effect::Thread(id));
        } else {
            self.announce(Step::Timer);
        }
        let stack = coroutine.stack();
        match status {
            ThreadStatus::Sleeping => {
                stack.push_bool(true);
                self.resume(id, 1);
            }
            ThreadStatus::Event(slot) => {
                self.rare().events.borrow_mut().remove_waiter(slot, id);
                stack.push_bool(false);
                stack.push_str("timeout");
                self.resume(id, 2);
            }
            ThreadStatus::Request => {
                let Some((mut request, coroutine)) = self.take_request(id) else { return };
                match request.expired(self, coroutine.stack()) {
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
        if self.maybe_runnable.get() {
            if let Some(reason) = self.exit_reason() {
                return NextRun::Ended(reason);
            }
            if !self.is_alive() {
                return NextRun::Ended(EndReason::Finished);
            }
            if self.is_ready() {
                return NextRun::Ready;
            }
            self.maybe_runnable.set(self.after_pass().is_some());
        }
        if let Some(next) = self.next_wake() {
            if self.rare.get().is_some_and(|rare| rare.releases_lists.take()) {
                (BUILTINS.release_lists)(self);
            }
            self.collect_startup_garbage();
            return next;
        }
        // Nothing can run again: `events.run` returns to the main chunk.
        if self.end_run() {
            return self.exit_reason().map_or(NextRun::Ready, NextRun::Ended);
        }
        NextRun::Ended(EndReason::Finished)
    }

    fn exit_reason(&self) -> Option<EndReason> {
        self.rare.get()?.exit.borrow().clone()
    }

    /// Whether the main chunk has not ended, or the host keeps the instance alive without it.
    fn is_alive(&self) -> bool {
        self.main_chunk.get() != MainChunk::Ended || self.kept_alive.get()
    }

    /// Whether something can run at once.
    fn is_ready(&self) -> bool {
        let has_work = |tasks: &Tasks| {
            !tasks.fresh.borrow().is_empty()
                || !tasks.yielded.borrow().is_empty()
                || !tasks.deferred.borrow().is_empty()
        };
        self.tasks.get().is_some_and(|tasks| has_work(tasks))
            || self.has_fired_events()
            || self.is_unstarted()
    }

    /// Time of the next run, if there is anything to wait for.
    fn next_wake(&self) -> Option<NextRun> {
        let timers = self.timers.borrow();
        let waits = timers.live() > self.native_timer_count.get() as usize || self.activities.get() > 0;
        waits.then(|| timers.next_deadline().map_or(NextRun::Wake, NextRun::At))
    }

    /// Whether only messages can make the instance run again.
    pub(in crate::vm) fn waits_for_messages_alone(&self) -> bool {
        !self.is_ready() && self.timers.borrow().live() <= self.native_timer_count.get() as usize
    }

    /// Returns the result of [`Ctx::run_pass`] if the pass would run nothing, as after most wakes.
    pub(in crate::vm) fn next_if_idle(&self) -> Option<NextRun> {
        if self.maybe_runnable.get() {
            return None;
        }
        if splay_model::invariants::are_checked() {
            assert!(!self.exiting.get() && self.after_pass().is_none(), "it has not been stirred");
            assert!(!self.is_ready() && self.is_alive(), "it has not been stirred");
        }
        self.next_wake()
            .filter(|next| !matches!(next, NextRun::At(deadline) if *deadline <= self.clock.get()))
    }

    /// Collects the garbage of the start when the instance idles for the first time.
    fn collect_startup_garbage(&self) {
        if let Some(heap) = &self.heap
            && self.setup.compact
            && !self.startup_collected.replace(true)
        {
            heap.collect();
        }
    }

    /// Hands a wake to its receivers.
    pub(in crate::vm) fn wake(&self, wake: Wake) {
        match wake {
            Wake::Socket { socket, .. } if self.mailbox.socket() == Some(socket) => {
                (BUILTINS.receive)(self, socket)
            }
            Wake::Socket { socket, readable, writable, .. } => {
                let tell = |(id, interest)| match interest {
                    Interest::Read if readable => self.poll_request(id),
                    Interest::Write if writable => self.poll_request(id),
                    _ => {}
                };
                let watched = self.tasks().watched.borrow();
                let Some(watching) = watched.of(socket) else { return };
                if let Some(only) = watching.only() {
                    drop(watched);
                    return tell(only);
                }
                let mut watching = watching.clone();
                drop(watched);
                if let Some(service) = watching.service.take() {
                    service.ready(self, socket, readable, writable);
                }
                watching.threads().for_each(tell);
            }
            Wake::Resolved { query, answer, .. } => {
                if let Some(action) = { self.rare().answers.borrow_mut().remove(&query) } {
                    self.end_activity();
                    action(self, answer);
                }
            }
            Wake::Worked { query, .. } => {
                let done = { self.rare().works.borrow_mut().remove(&query) };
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
