//! The two queues of a worker: instances that can run, and those that wait for a time.

use std::cmp::Reverse;
use std::time::Duration;

use super::Worker;

impl Worker {
    /// Whether a wake can be handled at once: nothing limits or charges the instance's processor, and it is
    /// not queued.
    #[inline]
    pub(super) fn can_wake_directly(&self, slot: u32) -> bool {
        let slot = &self.slots[slot as usize];
        self.resume_cost.is_none()
            && !slot.has_costly_conditions
            && !slot.suspended
            && slot.share.is_none()
            && slot.deferred_wakes.is_empty()
            && !slot.queued
    }

    pub(super) fn queue(&mut self, slot: u32) {
        let entry = &mut self.slots[slot as usize];
        if entry.queued || entry.instance.is_none() {
            return;
        }
        let rests_until = entry.share.as_ref().map_or(Duration::ZERO, |share| share.paused_until());
        if rests_until > self.since {
            if entry.deadline.is_none_or(|deadline| deadline > rests_until) {
                entry.deadline = Some(rests_until);
                self.deadlines.push(Reverse((rests_until, slot)));
            }
            return;
        }
        entry.queued = true;
        self.runnable.push_back(slot);
    }

    pub(super) fn prune_deadlines(&mut self) {
        while let Some(Reverse((deadline, slot))) = self.deadlines.peek() {
            if self.slots[*slot as usize].deadline == Some(*deadline) {
                break;
            }
            self.deadlines.pop();
        }
    }

    pub(super) fn queue_due(&mut self) {
        if self.deadlines.is_empty() {
            return;
        }
        let now = self.since;
        while let Some(Reverse((deadline, slot))) = self.deadlines.peek().copied() {
            if deadline > now {
                break;
            }
            self.deadlines.pop();
            if self.slots[slot as usize].deadline == Some(deadline) {
                self.slots[slot as usize].deadline = None;
                self.queue(slot);
            }
        }
    }
}
