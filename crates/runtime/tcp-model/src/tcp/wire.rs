//! The segments of one direction, from their sender through the limited links to their arrival.
//!
//! Segments never overtake each other, so if each drew its own random delay, all would wait for the slowest. Instead, a *train*
//! of segments shares one draw. A train consists of the segments that are sent at one instant, or in answer to one train of the
//! other direction. Without a bandwidth limit those are the same thing. With one, the second rule keeps a train together
//! although the links spread it out.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use super::segment::Segment;
use super::{Luck, Nanos, Path, Side};
use crate::release_if_empty;

#[derive(Debug, Default)]
struct Train {
    number: u32,
    begun_at: Nanos,
    /// When its latest segment was sent.
    sent_at: Option<Nanos>,
    /// The train that it answers.
    cause: Option<u32>,
    luck: Option<Luck>,
    /// The delay of that instant, if the path has no limited links.
    delay: Option<Nanos>,
}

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
    train: Train,
    /// When the sender last received a segment, and that segment's train.
    pub(super) heard: Option<(Nanos, u32)>,
    /// Numbers of the parts that the network has dropped since the sender last took them.
    pub(super) dropped: Vec<u64>,
}

impl Wire {
    pub(super) fn new(from: Side) -> Wire {
        let (in_links, flying) = (VecDeque::new(), VecDeque::new());
        Wire {
            from,
            in_links,
            first_ticket: 0,
            flying,
            train: Train::default(),
            heard: None,
            dropped: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_links.is_empty() && self.flying.is_empty()
    }

    pub(super) fn send(&mut self, now: Nanos, mut segment: Segment, path: &mut impl Path) {
        segment.train = self.join_train(now, path.instant(now));
        self.forward(now, segment, path);
    }

    /// Sends a segment that already belongs to a train.
    #[inline]
    pub(super) fn forward(&mut self, now: Nanos, segment: Segment, path: &mut impl Path) {
        if self.in_links.is_empty() && !path.is_limited(self.from) {
            return self.depart(now, segment, path);
        }
        path.enter_links(
            self.from,
            now,
            self.first_ticket.wrapping_add(self.in_links.len() as u32),
            segment.size(),
            &mut self.train.luck,
        );
        self.in_links.push_back((segment, None));
    }

    #[inline]
    fn join_train(&mut self, now: Nanos, instant: RangeInclusive<Nanos>) -> u32 {
        let (train, cause) =
            (&mut self.train, self.heard.filter(|(at, _)| instant.contains(at)).map(|(_, train)| train));
        if train.sent_at.replace(now) != Some(now) {
            train.delay = None;
            if (cause.is_none() || cause != train.cause) && !instant.contains(&train.begun_at) {
                train.begun_at = *instant.end();
                (train.number, train.luck) = (train.number.wrapping_add(1), None);
            }
        }
        train.cause = cause;
        train.number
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
        let delay = *self.train.delay.get_or_insert_with(|| path.delay(self.from, &mut self.train.luck));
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
