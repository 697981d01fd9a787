//! One run of an instance: its cost, and the time of the next run.

use std::collections::VecDeque;
use std::time::Duration;

use splay_drivers::driver::{Owner, Wake};
use splay_model::scenario::MachineConditions;

use super::{NO_DEADLINE, Worker};
use crate::host::Report;
use crate::vm::{Instance, NextRun};

/// Cost of resuming a coroutine on a slow machine, before the factor of slowness, if no other cost is set.
const SLOWED_RESUME_COST: Duration = Duration::from_micros(10);

/// Time after which a real network reports the readable sockets of a paused instance again.
const PAUSED_RECHECK_INTERVAL: Duration = Duration::from_millis(10);

impl Worker {
    /// Charges the running instance for its time, and notes which one runs next.
    #[inline]
    pub(super) fn account_cpu(&mut self, slot: Option<u32>) {
        // Programs take no virtual time, except for explicit costs.
        if self.is_virtual || self.running == slot {
            return;
        }
        if let Some(before) = self.running {
            let now = self.driver.borrow().now();
            // An instance with a share of its own is measured exactly.
            if self.slots[before as usize].share().is_none() {
                self.add_run(before, now.saturating_sub(self.since));
            }
            self.since = now;
        }
        self.running = slot;
    }

    /// Whether an instance is suspended, works, or has used up its CPU share.
    pub(super) fn is_paused(&self, slot: u32) -> bool {
        let entry = &self.slots[slot as usize];
        entry.suspended
            || entry.is_interrupted()
            || entry.rests_until().is_some_and(|until| until > self.since)
    }

    /// Keeps a real network from reporting readable sockets of a suspended instance continuously.
    pub(super) fn mute_sockets(&self, slot: u32) {
        let mut driver = self.driver.borrow_mut();
        if self.slots[slot as usize].suspended && !driver.is_virtual() {
            driver.pause(Owner(slot), self.since + PAUSED_RECHECK_INTERVAL);
        }
    }

    /// Returns the value that [`Worker::charge_share`] needs after the run.
    pub(super) fn start_metering(&self, slot: u32) -> Option<Duration> {
        let limited = self.slots[slot as usize].share().is_some();
        limited.then(|| self.driver.borrow().processor_time())
    }

    /// Charges an instance with a CPU share for the CPU time that it really used.
    #[inline]
    pub(super) fn charge_share(&mut self, slot: u32, meter: Option<Duration>) {
        let entry = &mut self.slots[slot as usize];
        let (Some(share), Some(before)) =
            (entry.throttle.as_mut().and_then(|throttle| throttle.share.as_mut()), meter)
        else {
            return;
        };
        let (now, after) = {
            let driver = self.driver.borrow();
            (driver.now(), driver.processor_time())
        };
        let used = after.saturating_sub(before);
        let pause_end = share.charge(now, used);
        let Some(instance) = &entry.instance else { return };
        instance.charge(used);
        if let Some(until) = pause_end {
            let (permille, reached) = (share.permille(), share.reached(now));
            if permille > 0 {
                instance.limit_met("cpu_permille", permille.into(), reached.max(permille + 1).into());
            }
            self.driver.borrow_mut().pause(Owner(slot), until);
        }
    }

    pub(super) fn run_instance(&mut self, slot: u32) {
        self.account_cpu(Some(slot));
        self.expose_again(slot);
        let meter = self.start_metering(slot);
        let entry = &mut self.slots[slot as usize];
        entry.queued = false;
        let Some(instance) = &mut entry.instance else { return };
        if entry.suspended {
            entry.throttle().missed_run = true;
            return;
        }
        if std::mem::take(&mut entry.start_unreported) {
            let at = self.driver.borrow().wall();
            (self.sink.borrow_mut())(Report::Started { instance: entry.number, at });
        }
        self.activity.begin(entry.number);
        if let Some(throttle) = &mut entry.throttle {
            instance.finish_work(self.since);
            while !instance.context().is_interrupted()
                && let Some(wake) = throttle.deferred_wakes.pop_front()
            {
                instance.wake(self.since, wake);
            }
        }
        let mut next = instance.run_pass(self.since);
        self.activity.end();
        if self.resume_cost.is_some() || entry.has_costly_conditions {
            let MachineConditions { slowness, .. } = instance.conditions();
            let slowed = if slowness > 1.0 { SLOWED_RESUME_COST } else { Duration::ZERO };
            let cost = self.resume_cost.unwrap_or(slowed).mul_f64(slowness);
            let resumes = u32::try_from(instance.take_resumes()).unwrap_or(u32::MAX);
            let spent = cost * resumes;
            instance.charge(spent);
            let busy_until = entry.throttle().busy_until.max(self.since) + spent;
            entry.throttle().busy_until = busy_until;
            self.driver.borrow_mut().pause(Owner(slot), busy_until);
            next = not_before(next, busy_until);
        }
        self.charge_share(slot, meter);
        if let Some(share) =
            self.slots[slot as usize].share().filter(|share| share.paused_until() > self.since)
        {
            next = not_before(next, share.paused_until());
        }
        self.schedule(slot, next);
    }

    /// Delays the next run of an instance until its processor has done the present piece of work.
    #[cold]
    fn after_work(&mut self, slot: u32, next: NextRun) -> NextRun {
        let entry = &mut self.slots[slot as usize];
        let end = entry.instance.as_ref().and_then(Instance::works_until);
        if matches!(next, NextRun::Ended(_)) || end.is_none() && entry.throttle.is_none() {
            return next;
        }
        let throttle = entry.throttle();
        throttle.works_until = end.unwrap_or_default();
        match end.map(|end| end.max(throttle.busy_until)) {
            Some(end) => {
                self.driver.borrow_mut().pause(Owner(slot), end);
                NextRun::At(end)
            }
            None if throttle.deferred_wakes.is_empty() => next,
            None => NextRun::Ready,
        }
    }

    /// Moves the next run of a working instance, after a fault has changed the end of its work.
    pub(super) fn reschedule_work(&mut self, slot: u32) {
        let throttle = self.slots[slot as usize].throttle.as_ref();
        if throttle.is_some_and(|throttle| throttle.works_until > self.since) {
            self.schedule(slot, NextRun::Ready);
        }
    }

    /// Schedules the next run of an instance.
    #[inline]
    pub(super) fn schedule(&mut self, slot: u32, next: NextRun) {
        let next = if self.totals.spends.get() { self.after_work(slot, next) } else { next };
        let entry = &mut self.slots[slot as usize];
        match next {
            NextRun::Ready => self.queue(slot),
            NextRun::At(deadline) => self.set_deadline(slot, deadline),
            NextRun::Wake => entry.deadline = NO_DEADLINE,
            // The host stops it, with the effects of a crash on its files and sockets.
            NextRun::Ended(_) if entry.instance.as_ref().is_some_and(Instance::is_killed) => {
                entry.suspended = true
            }
            NextRun::Ended(reason) => self.close(slot, reason),
        }
    }
}

fn not_before(next: NextRun, time: Duration) -> NextRun {
    match next {
        NextRun::Ready => NextRun::At(time),
        NextRun::At(deadline) => NextRun::At(deadline.max(time)),
        other => other,
    }
}

/// Keeps a wake for later. Wakes of the same socket are merged.
pub(super) fn defer(deferred: &mut VecDeque<Wake>, wake: Wake) {
    if let Wake::Socket { socket: new, readable: reads, writable: writes, .. } = &wake {
        for before in deferred.iter_mut() {
            if let Wake::Socket { socket, readable, writable, .. } = before
                && socket == new
            {
                *readable |= reads;
                *writable |= writes;
                return;
            }
        }
    }
    deferred.push_back(wake);
}
