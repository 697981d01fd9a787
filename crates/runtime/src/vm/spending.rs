//! Work that a program declares with `cpu.spend`. The instance's processor does one piece after another, and the
//! worker runs the instance only between two pieces.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use super::{Ctx, Instance};

/// The end and the length of each unfinished piece, in order.
#[derive(Default)]
struct WorkQueue(RefCell<VecDeque<(Duration, Duration)>>);

impl Ctx {
    /// Queues a piece of work and returns the time of its end.
    pub(crate) fn spend(&self, work: Duration) -> Duration {
        let work = work.mul_f64(self.conditions().slowness.max(1.0));
        let queue = self.extension::<WorkQueue>();
        let mut ends = queue.0.borrow_mut();
        let end = ends.back().map_or(self.now(), |(last, _)| self.now().max(*last)) + work;
        ends.push_back((end, work));
        self.totals.spends.set(true);
        end
    }
}

impl Instance {
    /// End of the piece of work that the processor is doing.
    pub fn works_until(&self) -> Option<Duration> {
        self.context().existing_extension::<WorkQueue>()?.0.borrow().front().map(|(end, _)| *end)
    }

    /// Counts and forgets the pieces that have ended.
    pub fn finish_work(&self, now: Duration) {
        let Some(queue) = self.context().existing_extension::<WorkQueue>() else { return };
        let mut ends = queue.0.borrow_mut();
        while let Some((_, work)) = ends.pop_front_if(|(end, _)| *end <= now) {
            self.context().rare().cpu.update(|cpu| cpu + work);
        }
    }
}
