//! The segments of one direction, from their sender through the limited links to their arrival.

use std::collections::VecDeque;

use super::segment::Segment;
use super::{Nanos, Path, Side};
use crate::link_queue::LinkQueue;

#[derive(Debug)]
pub(super) struct Wire {
    from: Side,
    queue: LinkQueue<Segment>,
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
        Wire { from, queue, flying: VecDeque::new(), last_delay: None, dropped: Vec::new() }
    }

    pub(super) fn send(&mut self, now: Nanos, segment: Segment, path: &mut impl Path) {
        match path.queue_limit(self.from) {
            None if self.queue.due_at().is_none() => self.depart(now, segment, path),
            Some(limit) if self.queue.is_full(now, limit) => self.lose(&segment, path),
            _ => {
                self.queue.push(segment.size(), segment);
                self.pass_links(now, path);
            }
        }
    }

    /// Time at which [`Wire::pass_links`] has work.
    pub(super) fn links_due_at(&self) -> Option<Nanos> {
        self.queue.due_at()
    }

    pub(super) fn pass_links(&mut self, now: Nanos, path: &mut impl Path) {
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
