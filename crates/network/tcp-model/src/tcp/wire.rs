//! The segments of one direction, from their sender through the limited links to their arrival.

use std::collections::VecDeque;

use super::segment::Segment;
use super::{Nanos, Path, Side};
use crate::release_if_empty;

#[derive(Debug)]
pub(super) struct Wire {
    from: Side,
    /// Segments in limited links, and whether each has arrived, once that's known. They leave in this order, even if jitter or
    /// a fault has let one overtake another.
    pub(super) in_links: VecDeque<(Segment, Option<bool>)>,
    /// The ticket of the first of them.
    first_ticket: u32,
    /// Segments with their arrivals, in order.
    pub(super) flying: VecDeque<(Nanos, Segment)>,
    /// The last departure and its delay. Segments that leave together share a delay, as one message.
    last_delay: Option<(Nanos, Nanos)>,
    /// Numbers of the parts that the network has dropped since the sender last took them.
    pub(super) dropped: Vec<u64>,
}

impl Wire {
    pub(super) fn new(from: Side) -> Wire {
        let (in_links, flying) = (VecDeque::new(), VecDeque::new());
        Wire { from, in_links, first_ticket: 0, flying, last_delay: None, dropped: Vec::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_links.is_empty() && self.flying.is_empty()
    }

    pub(super) fn send(&mut self, now: Nanos, segment: Segment, path: &mut impl Path) {
        if self.in_links.is_empty() && !path.is_limited(self.from) {
            return self.depart(now, segment, path);
        }
        path.enter_links(
            self.from,
            now,
            self.first_ticket.wrapping_add(self.in_links.len() as u32),
            segment.size(),
        );
        self.in_links.push_back((segment, None));
    }

    pub(super) fn leave_links(&mut self, now: Nanos, ticket: u32, has_arrived: bool, path: &mut impl Path) {
        self.in_links[ticket.wrapping_sub(self.first_ticket) as usize].1 = Some(has_arrived);
        while let Some((segment, fate)) = self.in_links.pop_front_if(|(_, fate)| fate.is_some()) {
            self.first_ticket = self.first_ticket.wrapping_add(1);
            if fate == Some(true) { self.fly(now, segment, path) } else { self.lose(&segment, path) }
        }
        release_if_empty(&mut self.in_links);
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
        self.fly(at.saturating_add(delay), segment, path);
    }

    #[inline]
    fn fly(&mut self, arrives: Nanos, segment: Segment, path: &mut impl Path) {
        let arrives = arrives.max(self.flying.back().map_or(0, |(arrives, _)| *arrives));
        self.flying.push_back((arrives, segment));
        if segment.part.length > 0 {
            path.observe(self.from, segment.part.bytes(), segment.sent_at, Some(arrives));
        }
    }

    fn lose(&mut self, segment: &Segment, path: &mut impl Path) {
        self.dropped.push(segment.part.number);
        if segment.part.length > 0 {
            path.observe(self.from, segment.part.bytes(), segment.sent_at, None);
        }
    }
}
