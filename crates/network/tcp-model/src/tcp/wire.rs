//! The segments of one direction, from their sender through the limited links to their arrival.

use std::collections::{BTreeMap, VecDeque};

use super::segment::Segment;
use super::{Nanos, Path, Side};
use crate::fifo::{Crossing, Passage};
use crate::link_queue::LinkQueue;

#[derive(Debug)]
pub(super) struct Wire {
    from: Side,
    queue: LinkQueue<Segment>,
    /// Segments in the shared queues of links, by the time at which they go on and by their number.
    crossing: BTreeMap<(Nanos, u64), Crossing>,
    /// The same segments by their number, with the time at which they have passed the links. They leave in this order, also
    /// if a fault changes the links.
    in_links: BTreeMap<u64, (Segment, Option<Nanos>)>,
    /// Segments with their arrivals, in order.
    pub(super) flying: VecDeque<(Nanos, Segment)>,
    /// The last departure and its delay. Segments that leave together share a delay, as one message.
    last_delay: Option<(Nanos, Nanos)>,
    /// Numbers of the parts that the network has dropped since the sender last took them.
    pub(super) dropped: Vec<u64>,
}

impl Wire {
    pub(super) fn new(from: Side, turn_bytes: usize) -> Wire {
        let queue = LinkQueue::new(turn_bytes);
        Wire {
            from,
            queue,
            crossing: BTreeMap::new(),
            in_links: BTreeMap::new(),
            flying: VecDeque::new(),
            last_delay: None,
            dropped: Vec::new(),
        }
    }

    /// `is_long`: the segment is part of a long transfer.
    pub(super) fn send(&mut self, now: Nanos, segment: Segment, is_long: bool, path: &mut impl Path) {
        if path.is_fifo(self.from) {
            let number = self.in_links.last_key_value().map_or(0, |(last, _)| last + 1);
            self.in_links.insert(number, (segment, None));
            return self.cross(now, number, Crossing::new(segment.size()), path);
        }
        match path.queue_limit(self.from) {
            None if self.queue.due_at().is_none() => self.depart(now, segment, path),
            Some(limit) if self.queue.is_full(now, limit) => self.lose(&segment, path),
            _ => {
                let waits_for_turn = is_long && self.has_waiting();
                self.queue.push(segment.size(), segment);
                if !waits_for_turn {
                    self.pass_links(now, path);
                }
            }
        }
    }

    /// Time at which [`Wire::pass_links`] has work.
    #[inline]
    pub(super) fn links_due_at(&self, is_long: bool) -> Option<Nanos> {
        let due_at = if is_long { self.queue.turn_ends_at() } else { self.queue.due_at() };
        due_at.or_else(|| self.crossing.first_key_value().map(|((at, _), _)| *at))
    }

    /// Whether segments wait for their turn on limited links.
    #[inline]
    pub(super) fn has_waiting(&self) -> bool {
        self.queue.due_at().is_some()
    }

    fn cross(&mut self, now: Nanos, number: u64, mut crossing: Crossing, path: &mut impl Path) {
        let (segment, passed_at) = self.in_links.get_mut(&number).expect("it is kept while it crosses");
        match path.cross(self.from, now, &mut crossing) {
            Passage::Waits(at) => drop(self.crossing.insert((at, number), crossing)),
            Passage::Passed(at) => *passed_at = Some(at),
            Passage::Dropped => {
                let segment = *segment;
                self.in_links.remove(&number);
                self.lose(&segment, path);
            }
        }
        while let Some((_, &(segment, Some(at)))) = self.in_links.first_key_value() {
            self.in_links.pop_first();
            self.depart(at.max(now), segment, path);
        }
    }

    pub(super) fn pass_links(&mut self, now: Nanos, path: &mut impl Path) {
        while let Some(first) = self.crossing.first_entry().filter(|first| first.key().0 <= now) {
            let ((_, number), crossing) = first.remove_entry();
            self.cross(now, number, crossing, path);
        }
        while let Some((departs, segment)) = self.queue.pop(now, |bytes| path.reserve(self.from, now, bytes))
        {
            self.depart(departs, segment, path);
        }
    }

    fn depart(&mut self, at: Nanos, segment: Segment, path: &mut impl Path) {
        if path.loses(self.from) {
            return self.lose(&segment, path);
        }
        let delay = match self.last_delay {
            Some((departed, delay)) if departed == at => delay,
            _ => path.delay(self.from),
        };
        self.last_delay = Some((at, delay));
        let arrives = at.saturating_add(delay).max(self.flying.back().map_or(0, |(arrives, _)| *arrives));
        self.flying.push_back((arrives, segment));
        if segment.part.length > 0 {
            path.observe(self.from, segment.part.bytes(), Some(arrives));
        }
    }

    fn lose(&mut self, segment: &Segment, path: &mut impl Path) {
        self.dropped.push(segment.part.number);
        if segment.part.length > 0 {
            path.observe(self.from, segment.part.bytes(), None);
        }
    }
}
