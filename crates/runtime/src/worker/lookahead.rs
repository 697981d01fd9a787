//! Prepares the processor's cache for the instances that run next. With thousands of simulated instances, each message meets
//! one whose memory is not there.

use splay_drivers::driver::Trigger;
use splay_drivers::driver::{Coming, Owner};

use super::Worker;
use crate::vm::raw::prefetch::Prefetcher;

/// Fewer instances fit into the cache.
const MIN_INSTANCES: usize = 2000;

#[derive(Default)]
pub(super) struct Lookahead {
    coming: Coming,
    prefetcher: Prefetcher,
}

impl Worker {
    /// Fetches the instances of the next timers and datagrams, once those of the last batch have run.
    #[inline]
    pub(super) fn look_ahead(&mut self) {
        if !self.is_virtual || self.live < MIN_INSTANCES {
            return;
        }
        let coming = &mut self.lookahead.coming;
        let valid = self
            .deadlines
            .coming()
            .iter()
            .filter(|(deadline, slot)| self.slots[*slot as usize].deadline == *deadline);
        coming.timers.extend(valid.map(|(_, slot)| Owner(*slot)));
        self.driver.borrow_mut().prefetch(coming);
        if !coming.timers.is_empty() || !coming.receivers.is_empty() {
            self.fetch_coming();
        }
    }

    #[inline(never)]
    fn fetch_coming(&mut self) {
        let Lookahead { coming, prefetcher } = &mut *self.lookahead;
        let timers = coming.timers.drain(..).map(|owner| (owner, Trigger::Timer));
        let all = timers.chain(coming.receivers.drain(..));
        prefetcher.fetch(
            all.filter_map(|(owner, trigger)| {
                Some((self.slots[owner.0 as usize].instance.as_ref()?, trigger))
            }),
        );
    }
}
