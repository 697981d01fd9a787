//! What the model says about one direction of a connection. A long transfer would otherwise look this up for every segment.

use smallvec::SmallVec;
use splay_drivers::driver::Owner;
use splay_tcp_model::tcp::DEFAULT_QUEUE_SEGMENTS;

use super::NetworkModel;
use crate::time::Time;

/// The properties of a path. They hold until a fault begins or ends.
#[derive(Debug, Default)]
pub(crate) struct KnownPath {
    /// The model's version when they were looked up.
    version: u32,
    /// Segments that may wait for the limited links; `None` if there is no such link.
    pub(crate) queue_limit: Option<u32>,
    /// The slots and rates of the limited links.
    links: SmallVec<[(u32, u64); 2]>,
    /// The probability that a segment is lost.
    pub(crate) loss: f64,
    /// `None` if each segment draws its own.
    pub(crate) delay: Option<Time>,
}

impl NetworkModel {
    /// Brings a path up to date.
    #[inline]
    pub(crate) fn refresh(&mut self, path: &mut KnownPath, from: Owner, to: Owner) {
        if path.version != self.version {
            *path = self.look_up(from, to);
        }
    }

    fn look_up(&mut self, from: Owner, to: Owner) -> KnownPath {
        let (latency, route) = (self.way(from, to).latency, self.route(from, to));
        KnownPath {
            version: self.version,
            queue_limit: (!route.is_empty())
                .then(|| self.queue_packets(from, to).unwrap_or(DEFAULT_QUEUE_SEGMENTS)),
            links: route.into_iter().map(|(link, rate)| (self.reservations.slot(link), rate)).collect(),
            loss: self.loss(from, to, &[]),
            delay: self.constant_delay(latency),
        }
    }

    /// Like [`NetworkModel::reserve`].
    #[inline]
    pub(crate) fn reserve_on(&mut self, path: &KnownPath, now: Time, bytes: usize) -> Time {
        let passed = path.links.iter().map(|&(slot, rate)| self.reservations.reserve(slot, rate, now, bytes));
        passed.fold(now, Time::max)
    }
}
