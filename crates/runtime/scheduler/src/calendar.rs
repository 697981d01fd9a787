//! A priority queue for millions of future events. A binary heap of that size misses the cache at each of its lower levels.
//! The calendar appends an event to the bucket of its time, and sorts a bucket when its time has come. So it also knows the
//! next events, whose memory can be prefetched. Pure data.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;

/// A bucket spans 2^22 ns, about 4 ms.
const BUCKET_BITS: u32 = 22;

/// With up to this number of events, a heap is faster than buckets.
const HEAP_EVENTS: usize = 128;

/// Events that are prefetched together: enough to hide the latency of memory, and few enough for the cache.
pub const PREFETCH_BATCH: usize = 24;

/// Events as pairs of nanoseconds and a key, in their order.
#[derive(Debug)]
pub struct Calendar<K> {
    first: Option<(u64, K)>,
    /// The present bucket, in descending order.
    present: Vec<(u64, K)>,
    /// Its number.
    present_bucket: u64,
    /// Index in `present` from which [`Calendar::coming`] has returned the events.
    announced: usize,
    /// Events that were added while there were few, or after their bucket was sorted.
    heap: BinaryHeap<Reverse<(u64, K)>>,
    /// Later buckets by number. The order of the map has no effect.
    later: FxHashMap<u64, Vec<(u64, K)>>,
    later_numbers: BinaryHeap<Reverse<u64>>,
    first_later: Option<(u64, K)>,
}

impl<K> Default for Calendar<K> {
    fn default() -> Self {
        Calendar {
            first: None,
            present: Vec::new(),
            present_bucket: 0,
            announced: 0,
            heap: BinaryHeap::new(),
            later: FxHashMap::default(),
            later_numbers: BinaryHeap::new(),
            first_later: None,
        }
    }
}

#[inline]
fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}

impl<K: Copy + Ord> Calendar<K> {
    #[inline]
    pub fn first(&self) -> Option<(u64, K)> {
        self.first
    }

    #[inline]
    pub fn push(&mut self, at: u64, key: K) {
        let (event, bucket) = ((at, key), at >> BUCKET_BITS);
        self.first = earlier(self.first, Some(event));
        if bucket <= self.present_bucket || (self.later.is_empty() && self.heap.len() < HEAP_EVENTS) {
            return self.heap.push(Reverse(event));
        }
        self.first_later = earlier(self.first_later, Some(event));
        let events = self.later.entry(bucket).or_default();
        if events.is_empty() {
            self.later_numbers.push(Reverse(bucket));
        }
        events.push(event);
    }

    #[inline]
    pub fn pop(&mut self) -> Option<(u64, K)> {
        let first = self.first?;
        if self.first == self.first_later {
            self.open_next_bucket();
        }
        if self.present.pop_if(|last| *last == first).is_none() {
            self.heap.pop();
        }
        let bucketed = self.present.last().copied().or(self.first_later);
        self.first = earlier(bucketed, self.heap.peek().map(|top| top.0));
        Some(first)
    }

    /// The present bucket is empty, because its events are before those of the next one.
    #[cold]
    fn open_next_bucket(&mut self) {
        let Some(Reverse(number)) = self.later_numbers.pop() else { return };
        self.present = self.later.remove(&number).unwrap_or_default();
        self.present.sort_unstable_by(|one, other| other.cmp(one));
        (self.present_bucket, self.announced) = (number, self.present.len());
        let next = self.later_numbers.peek().and_then(|Reverse(number)| self.later.get(number));
        self.first_later = next.and_then(|events| events.iter().min().copied());
    }

    /// Whether [`Calendar::coming`] has a batch.
    #[inline]
    pub fn has_coming(&self) -> bool {
        (1..=self.announced).contains(&self.present.len())
    }

    /// Returns a batch of the next events, once the last batch has been removed.
    #[inline]
    pub fn coming(&mut self) -> &[(u64, K)] {
        if !self.has_coming() {
            return &[];
        }
        self.announced = self.present.len().saturating_sub(PREFETCH_BATCH);
        &self.present[self.announced..]
    }

    /// Iterates over all events in any order.
    pub fn iter(&self) -> impl Iterator<Item = &(u64, K)> {
        self.present.iter().chain(self.heap.iter().map(|event| &event.0)).chain(self.later.values().flatten())
    }
}

#[cfg(test)]
mod tests {
    use splay_model::seed::SplitMix64;

    use super::*;

    #[test]
    fn has_the_order_of_a_heap() {
        for seed in 0..20 {
            let mut random = SplitMix64::new(seed);
            let (mut calendar, mut heap, mut now) = (Calendar::default(), BinaryHeap::new(), 0_u64);
            let mut announced = 0;
            for step in 0..20_000 {
                if random.below(100) < if step < 10_000 { 60 } else { 35 } {
                    // Some events are equal, and some are in the past.
                    let delay = random.below_u64(1 << [1, 20, 26, 30][step % 4]);
                    let event = ((now + delay).saturating_sub(step as u64 % 2), random.below(3));
                    calendar.push(event.0, event.1);
                    heap.push(Reverse(event));
                } else {
                    let expected = heap.pop().map(|event| event.0);
                    assert_eq!((calendar.first(), calendar.pop()), (expected, expected), "seed {seed}");
                    now = expected.map_or(now, |event| event.0);
                    announced += calendar.coming().len();
                }
            }
            assert_eq!(calendar.iter().count(), heap.len());
            assert!(announced > 1000, "seed {seed}: the buckets are in use");
        }
    }
}
