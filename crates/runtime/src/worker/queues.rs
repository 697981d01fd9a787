//! The two queues of a worker: instances that can run, and those that wait for a time.

use std::time::Duration;

use splay_scheduler::timers::nanoseconds;

use super::{NO_DEADLINE, Worker};

impl Worker {
    /// Whether a wake can be handled at once: nothing limits or charges the instance's processor, and it is
    /// not queued.
    #[inline]
    pub(super) fn can_wake_directly(&self, slot: u32) -> bool {
        let slot = &self.slots[slot as usize];
        !slot.is_faulty
            && !slot.suspended
            && !slot.queued
            && slot.throttle.as_ref().is_none_or(|throttle| {
                throttle.share.is_none() && !throttle.has_work && throttle.deferred_wakes.is_empty()
            })
    }

    #[inline]
    pub(super) fn queue(&mut self, slot: u32) {
        let entry = &mut self.slots[slot as usize];
        if entry.queued || entry.instance.is_none() {
            return;
        }
        if let Some(rests_until) = entry.rests_until().filter(|until| *until > self.since) {
            if entry.deadline > nanoseconds(rests_until) {
                self.set_deadline(slot, rests_until);
            }
            return;
        }
        entry.queued = true;
        self.runnable.push_back(slot);
    }

    #[inline]
    pub(super) fn set_deadline(&mut self, slot: u32, deadline: Duration) {
        let deadline = nanoseconds(deadline).min(NO_DEADLINE - 1);
        if std::mem::replace(&mut self.slots[slot as usize].deadline, deadline) != deadline {
            self.deadlines.push(deadline, slot);
        }
    }

    fn is_valid(&self, (deadline, slot): (u64, u32)) -> bool {
        self.slots[slot as usize].deadline == deadline
    }

    /// The earliest valid deadline.
    #[inline]
    pub(super) fn next_deadline(&mut self) -> Option<Duration> {
        loop {
            let first = self.deadlines.first()?;
            if self.is_valid(first) {
                return Some(Duration::from_nanos(first.0));
            }
            self.deadlines.pop();
            self.look_ahead();
        }
    }

    #[inline]
    pub(super) fn queue_due(&mut self) {
        let now = nanoseconds(self.since);
        while let Some(first @ (_, slot)) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now) {
            self.deadlines.pop();
            if self.is_valid(first) {
                self.slots[slot as usize].deadline = NO_DEADLINE;
                self.queue(slot);
            }
        }
    }
}
