//! The queue of future events: the earliest first, at the same time in the order of scheduling or by the caller's ranks.

use std::collections::VecDeque;

use slab::Slab;
use splay_scheduler::calendar::{Calendar, PREFETCH_BATCH};

use crate::Nanos;

/// Time of an event and its number in the order of scheduling.
type Turn = (Nanos, u64);

/// The part of a queue that has an event.
#[derive(Debug, Clone, Copy)]
pub enum QueuePart {
    Lane,
    Calendar,
}

/// Events that wait for their time.
#[derive(Debug)]
pub struct EventQueue<E> {
    /// Events that were scheduled in the order of their times. Most are if packets have similar delays; they
    /// need no sorting and are adjacent in memory.
    lane: VecDeque<(Turn, E)>,
    /// Events of the lane that [`EventQueue::coming`] has returned.
    announced: usize,
    /// The other events by their number in the order of scheduling and in the slab, so that sorting moves only small entries.
    calendar: Calendar<(u64, u32)>,
    events: Slab<E>,
    planned: u64,
    /// The events at the front of the lane that [`EventQueue::take_ranked`] has put in order.
    ranked: usize,
    /// Its space for sorting them.
    tied: Vec<(u64, E)>,
}

impl<E> Default for EventQueue<E> {
    fn default() -> Self {
        EventQueue {
            lane: VecDeque::new(),
            announced: 0,
            calendar: Calendar::default(),
            events: Slab::new(),
            planned: 0,
            ranked: 0,
            tied: Vec::new(),
        }
    }
}

impl<E> EventQueue<E> {
    #[inline]
    pub fn schedule(&mut self, at: Nanos, event: E) {
        if self.lane.back().is_some_and(|(last, _)| last.0 > at) {
            return self.schedule_late(at, event);
        }
        self.lane.push_back(((at, self.planned), event));
        self.planned += 1;
    }

    /// Schedules an event that is later than most, which must not close the lane to them.
    pub fn schedule_late(&mut self, at: Nanos, event: E) {
        self.calendar.push(at, (self.planned, self.events.insert(event) as u32));
        self.planned += 1;
    }

    /// Time and part of the earliest event.
    #[inline]
    pub fn first(&self) -> Option<(Nanos, QueuePart)> {
        let lane = self.lane.front().map(|(turn, _)| *turn);
        match self.calendar.first() {
            Some((at, (planned, _))) if lane.is_none_or(|lane| (at, planned) < lane) => {
                Some((at, QueuePart::Calendar))
            }
            _ => lane.map(|(at, _)| (at, QueuePart::Lane)),
        }
    }

    #[inline]
    pub fn next(&self) -> Option<Nanos> {
        self.first().map(|(at, _)| at)
    }

    /// An event that is due soon, but not so soon that prefetching for it would come too late.
    #[inline]
    pub fn upcoming(&self) -> Option<&E> {
        self.lane.get(PREFETCH_BATCH).map(|(_, event)| event)
    }

    /// Whether [`EventQueue::coming`] has a batch.
    #[inline]
    pub fn has_coming(&self) -> bool {
        (self.announced == 0 && !self.lane.is_empty()) || self.calendar.has_coming()
    }

    /// Visits a batch of the next events, once the last batch has been removed.
    #[inline]
    pub fn coming<'a>(&'a mut self, mut visit: impl FnMut(&'a E)) {
        if self.announced == 0 {
            self.announced = self.lane.len().min(PREFETCH_BATCH);
            self.lane.range(..self.announced).for_each(|(_, event)| visit(event));
        }
        self.calendar.coming().iter().for_each(|(_, (_, number))| visit(&self.events[*number as usize]));
    }

    /// Removes the earliest event.
    #[inline]
    pub fn pop(&mut self) -> Option<E> {
        self.take(self.first()?.1)
    }

    /// The same, if the caller knows its part from [`EventQueue::first`].
    #[inline]
    pub fn take(&mut self, part: QueuePart) -> Option<E> {
        match part {
            QueuePart::Lane => {
                self.announced = self.announced.saturating_sub(1);
                self.lane.pop_front().map(|(_, event)| event)
            }
            QueuePart::Calendar => {
                self.calendar.pop().map(|(_, (_, number))| self.events.remove(number as usize))
            }
        }
    }

    /// The same, but of several events at one time, the lowest rank comes first. Equal ranks keep the order of scheduling.
    #[inline]
    pub fn take_ranked(&mut self, (at, part): (Nanos, QueuePart), rank: impl FnMut(&E) -> u64) -> Option<E> {
        let event = self.take(part)?;
        if self.ranked > 0 {
            self.ranked -= 1;
        } else if self.next() == Some(at) {
            return self.rank_ties(at, event, rank);
        }
        Some(event)
    }

    #[inline(never)]
    fn rank_ties(&mut self, at: Nanos, first: E, mut rank: impl FnMut(&E) -> u64) -> Option<E> {
        self.tied.push((rank(&first), first));
        while self.next() == Some(at) {
            let event = self.pop()?;
            self.tied.push((rank(&event), event));
        }
        self.tied.sort_by_key(|(rank, _)| *rank);
        self.ranked = self.tied.len() - 1;
        for (_, event) in self.tied.drain(..).rev() {
            self.lane.push_front(((at, 0), event));
        }
        self.take(QueuePart::Lane)
    }

    /// Iterates over all events in any order.
    pub fn iter(&self) -> impl Iterator<Item = (Nanos, u64, &E)> {
        let lane = self.lane.iter().map(|((at, planned), event)| (*at, *planned, event));
        let others =
            self.calendar.iter().map(|&(at, (planned, number))| (at, planned, &self.events[number as usize]));
        lane.chain(others)
    }
}

#[cfg(test)]
mod tests {
    use super::{EventQueue, Nanos};

    fn take<E>(events: &mut EventQueue<E>) -> Option<(Nanos, E)> {
        let (at, part) = events.first()?;
        events.take(part).map(|event| (at, event))
    }

    #[test]
    fn orders_by_time_then_by_planning() {
        let mut queue = EventQueue::default();
        for (at, name) in [(5, "c"), (1, "a"), (5, "d"), (3, "b")] {
            queue.schedule(at, name);
        }
        assert_eq!(queue.next(), Some(1));
        let mut seen = Vec::new();
        while let Some((_, name)) = take(&mut queue) {
            seen.push(name);
        }
        assert_eq!(seen, ["a", "b", "c", "d"]);
        queue.schedule(9, "late");
        assert_eq!(queue.iter().collect::<Vec<_>>(), [(9, 4, &"late")]);
    }

    #[test]
    fn ranks_only_order_the_events_of_one_time() {
        let mut queue = EventQueue::default();
        for (at, event) in
            [(5, (2, 'd')), (1, (9, 'a')), (5, (1, 'b')), (6, (0, 'g')), (5, (2, 'e')), (5, (1, 'c'))]
        {
            queue.schedule(at, event);
        }
        let mut seen = String::new();
        while let Some(first) = queue.first() {
            seen.push(queue.take_ranked(first, |event| event.0).unwrap().1);
            if seen == "ab" {
                queue.schedule(5, (0, 'f'));
            }
        }
        assert_eq!(seen, "abcdefg");
    }

    #[test]
    fn any_mixture_comes_out_sorted() {
        let mut queue = EventQueue::default();
        let mut random = 1_u64;
        let mut seen = Vec::new();
        let mut now = 0;
        for n in 0..5000_u64 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            queue.schedule(now + random % 97, n);
            if n % 3 != 0 {
                let (at, event) = take(&mut queue).unwrap();
                now = at;
                seen.push((at, event));
            }
        }
        seen.extend(std::iter::from_fn(|| take(&mut queue)));
        assert_eq!(seen.len(), 5000);
        assert!(seen.windows(2).all(|pair| pair[0].0 <= pair[1].0));
        // Events at the same time keep the order of scheduling.
        assert!(seen.windows(2).all(|pair| pair[0].0 < pair[1].0 || pair[0].1 < pair[1].1));
    }
}
