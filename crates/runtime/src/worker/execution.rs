//! One run of an instance: its cost, and the time of the next run.

use std::collections::VecDeque;
use std::time::Duration;

use splay_drivers::driver::{Owner, Wake};

use super::{NO_DEADLINE, Throttle, Worker};
use crate::host::{Event, EventKind};
use crate::vm::{Instance, NextRun, Workload};

/// Between two pieces of `cpu.spend`, an instance handles the messages that have waited. If their handlers take time, more keep
/// arriving, so the next piece begins after this many at the latest.
const MAX_WAKES_AHEAD: u32 = 64;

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
            (self.sink.borrow_mut())(Event { at, what: EventKind::Started { instance: entry.number } });
        }
        self.activity.begin(entry.number);
        let mut next = match &mut entry.throttle {
            Some(throttle) => run_throttled(instance, throttle, self.since),
            None => instance.run_pass(self.since),
        };
        self.activity.end();
        // On a machine with a wrong clock or a failing disk, each pass ends the instant. Recordings depend on that order.
        if entry.is_faulty && !instance.has_overheads() {
            next = not_before(next, self.since);
        }
        self.charge_share(slot, meter);
        if let Some(share) =
            self.slots[slot as usize].share().filter(|share| share.paused_until() > self.since)
        {
            next = not_before(next, share.paused_until());
        }
        self.schedule(slot, next);
    }

    /// Lets an instance run when its next piece of work ends, and no sooner if its cores are occupied.
    #[cold]
    fn after_work(&mut self, slot: u32, next: NextRun) -> NextRun {
        let entry = &mut self.slots[slot as usize];
        let workload = entry.instance.as_ref().and_then(Instance::workload);
        if matches!(next, NextRun::Ended(_)) || workload.is_none() && entry.throttle.is_none() {
            return next;
        }
        let is_interrupted = entry.is_interrupted();
        let throttle = entry.throttle();
        (throttle.has_work, throttle.works_until) = (workload.is_some(), Duration::ZERO);
        match (workload, next) {
            (Some(Workload { next_end, is_full }), _) if is_full || is_interrupted => {
                throttle.works_until = next_end;
                self.driver.borrow_mut().pause(Owner(slot), next_end);
                NextRun::At(next_end)
            }
            _ if !throttle.deferred_wakes.is_empty() => NextRun::Ready,
            (Some(Workload { next_end, .. }), NextRun::At(deadline)) => NextRun::At(deadline.min(next_end)),
            (Some(Workload { next_end, .. }), NextRun::Wake) => NextRun::At(next_end),
            (_, next) => next,
        }
    }

    /// Moves the next run of a working instance, after a fault has changed the end of its work.
    pub(super) fn reschedule_work(&mut self, slot: u32) {
        let throttle = self.slots[slot as usize].throttle.as_ref();
        if throttle.is_some_and(|throttle| {
            throttle.works_until > self.since || throttle.has_work && throttle.works_until.is_zero()
        }) {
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

/// Runs a pass of an instance that may have work or deferred wakes.
fn run_throttled(instance: &mut Instance, throttle: &mut Throttle, now: Duration) -> NextRun {
    instance.finish_work(now);
    loop {
        while !instance.context().is_interrupted()
            && let Some(wake) = throttle.deferred_wakes.pop_front()
        {
            instance.wake(now, wake);
        }
        let next = instance.run_pass(now);
        if instance.context().is_interrupted() {
            return next;
        }
        // The pass that a charge has interrupted is over. Each further wake would otherwise wait for a whole `cpu.spend`.
        let takes_wake = !throttle.deferred_wakes.is_empty()
            && throttle.wakes_ahead < MAX_WAKES_AHEAD
            && !matches!(next, NextRun::Ended(_))
            && instance.workload().is_some_and(|workload| workload.is_full);
        if !takes_wake {
            throttle.wakes_ahead = 0;
            return next;
        }
        throttle.wakes_ahead += 1;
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
