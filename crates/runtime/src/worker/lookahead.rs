//! Prepares the processor's cache for the instances that run next. With thousands of simulated instances, each message meets
//! one whose memory is not there.

use std::cmp::Reverse;

use super::Worker;
use crate::driver::Wake;
use crate::scheduler::threads::ThreadStatus;
use crate::vm::prefetch::{Stage, fetch};

/// Fewer instances fit into the cache.
pub(super) const MIN_INSTANCES: usize = 2000;

const STAGES: [Stage; 5] = [Stage::Context, Stage::Threads, Stage::Coroutines, Stage::Stacks, Stage::Objects];

#[derive(Default)]
pub(super) struct Lookahead {
    /// By stage: the slot of a coming receiver.
    receivers: [Option<u32>; STAGES.len()],
    /// The slot with the next timer, and the index of its next stage.
    sleeper: (u32, usize),
}

impl Worker {
    /// Advances the coming instances by one stage. Called for each wake, with those that the driver has reported after it.
    pub(super) fn look_ahead(&mut self, later: &[Wake]) {
        let slots = &self.slots;
        let instance = |slot: u32| slots.get(slot as usize)?.instance.as_ref();
        let Lookahead { receivers, sleeper } = &mut self.lookahead;
        for (stage, slot) in STAGES.into_iter().zip(*receivers) {
            if let Some(instance) = slot.and_then(instance) {
                instance.prefetch(stage, ThreadStatus::Request);
            }
        }
        receivers.copy_within(..STAGES.len() - 1, 1);
        receivers[0] = match later.get(STAGES.len()) {
            Some(Wake::Socket { owner, .. }) => Some(owner.0),
            Some(_) => None,
            None => self.driver.borrow().coming_receiver(STAGES.len() - later.len()).map(|owner| owner.0),
        };
        receivers[0].and_then(|slot| slots.get(slot as usize)).into_iter().for_each(fetch);

        let Some(&Reverse((_, slot))) = self.deadlines.peek() else { return };
        if sleeper.0 != slot {
            *sleeper = (slot, 0);
            fetch(&slots[slot as usize]);
        } else if let (Some(&stage), Some(instance)) = (STAGES.get(sleeper.1), instance(slot)) {
            instance.prefetch(stage, ThreadStatus::Sleeping);
            sleeper.1 += 1;
        }
    }
}
